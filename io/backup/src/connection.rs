//! Keeps the client of a location between uses, because a new one costs a TLS handshake and a request for credentials.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{Client, Error, Place};

/// Credentials and keys are read again after this time, or after an error.
const LIFETIME: Duration = Duration::from_secs(600);

/// See the module.
#[derive(Default)]
pub struct Connection(Mutex<Option<(Client, Instant)>>);

impl Connection {
    /// Runs a function on a location, which must exist.
    ///
    /// # Errors
    /// Those of the function and of [`Place::open`].
    pub fn with<T, E: From<Error>>(
        &self,
        location: &str,
        cancelled: &dyn Fn() -> bool,
        run: impl FnOnce(&Place<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let kept = self.0.lock().take().filter(|(client, since)| client.name == location && since.elapsed() < LIFETIME);
        let (client, since) = match kept {
            Some(kept) => kept,
            None => (Client::open(location, false)?, Instant::now()),
        };
        let place = Place::over(client, cancelled);
        let done = run(&place)?;
        *self.0.lock() = Some((place.client, since));
        Ok(done)
    }
}
