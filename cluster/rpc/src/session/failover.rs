//! Chooses the coordinator of a client.

use super::Login;
use super::client::SessionClient;
use crate::{Failure, FailureKind, Io, Result, Security};

impl SessionClient {
    /// Enters the first coordinator of these that answers, in their order.
    ///
    /// # Errors
    /// If none can be reached, or the first that can refuses.
    pub fn connect(io: &Io, addresses: &[String], security: &Security, login: &Login) -> Result<SessionClient> {
        SessionClient::connect_with(io, addresses, security, login, false)
    }

    /// The same. With `last_resort`, it asks those that refused for a diagnostic session before it gives up.
    ///
    /// # Errors
    /// As [`SessionClient::connect`].
    #[doc(hidden)]
    pub fn connect_with(
        io: &Io,
        addresses: &[String],
        security: &Security,
        login: &Login,
        last_resort: bool,
    ) -> Result<SessionClient> {
        let (mut failed, mut refusing) = (None::<Failure>, vec![]);
        for address in addresses {
            let failure = match SessionClient::enter(io, address, security, login, false) {
                Ok(Ok(session)) => return Ok(session),
                Ok(Err(refusal)) if refusal.kind != FailureKind::Retryable => return Err(refusal),
                Ok(Err(refusal)) => {
                    refusing.extend(last_resort.then_some(address));
                    refusal
                }
                Err(failure) => failure,
            };
            // A failure that needs a repair, of a certificate for example, comes before that of a node that is only away.
            if failed.as_ref().is_none_or(|before| before.kind == FailureKind::Retryable) {
                failed = Some(failure);
            }
        }
        let session =
            refusing.into_iter().find_map(|address| SessionClient::enter(io, address, security, login, true).ok()?.ok());
        session.ok_or_else(|| failed.unwrap_or_else(|| Failure::new(FailureKind::User, "no coordinator was specified")))
    }
}
