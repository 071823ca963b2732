//! Keeps the OAUTHBEARER token of a consumer fresh. After a refusal the pool replaces the consumer, and with it the token.

use std::time::Instant;

use stoa_ingest::source::kafka::Cancelled;
use stoa_ingest::{Error, Result};

use crate::POLL_INTERVAL;
use crate::native::Consumer;

/// When a token must be replaced.
pub(crate) struct Renewal {
    due: Instant,
    expiry: Instant,
}

/// Gets a token if the consumer has none, or if half of its lifetime has passed.
pub(crate) fn renew(consumer: &Consumer, cancelled: Cancelled<'_>) -> Result<()> {
    let Some(oauth) = consumer.settings().oauth() else { return Ok(()) };
    let mut renewal = loop {
        match consumer.renewal.try_lock_for(POLL_INTERVAL) {
            Some(renewal) => break renewal,
            None if cancelled() => return Err(Error::Cancelled),
            None => {}
        }
    };
    let asked = Instant::now();
    if renewal.as_ref().is_some_and(|renewal| asked < renewal.due) {
        return Ok(());
    }
    match oauth.token(consumer.settings(), cancelled) {
        Ok(token) => {
            consumer.set_token(&token.value, oauth.extensions.as_flattened())?;
            *renewal = Some(Renewal { due: asked + token.lifetime / 2, expiry: asked + token.lifetime });
        }
        Err(error) => {
            // The old token bridges an outage of its issuer.
            let now = Instant::now();
            let old = renewal.as_mut().filter(|old| now < old.expiry).ok_or(error)?;
            old.due = now + (old.expiry - now) / 4;
        }
    }
    Ok(())
}
