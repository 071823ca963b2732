//! Logins that clients repeat by a random token in place of a password: those of the console and of Arrow Flight SQL.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Logins by token. One that is not used for a while is over, and of too many the one that was not used for the longest time.
pub struct Tokens<T> {
    idle: Duration,
    most: usize,
    /// With the time when each was used last.
    logins: Mutex<HashMap<String, (Arc<T>, Instant)>>,
}

impl<T> Tokens<T> {
    /// Logins that last for `idle` without use; there are `most` of them at once.
    #[must_use]
    pub fn new(idle: Duration, most: usize) -> Tokens<T> {
        Tokens { idle, most, logins: Mutex::default() }
    }

    /// The login of a token. Logins that do not last any longer end for good.
    pub fn find(&self, token: &str, lasts: impl Fn(&T) -> bool) -> Option<Arc<T>> {
        let (now, mut logins) = (Instant::now(), self.logins.lock());
        let is_over = |(login, used): &(Arc<T>, Instant)| now.duration_since(*used) >= self.idle || !lasts(login);
        let _over: Vec<_> = logins.extract_if(|_, login| is_over(login)).collect();
        let found = logins.get_mut(token).map(|(login, used)| {
            *used = now;
            login.clone()
        });
        // What the others hold is given up without the lock.
        drop(logins);
        found
    }

    /// The login of a token, without counting as a use or checking its expiry.
    #[doc(hidden)]
    pub fn peek(&self, token: &str) -> Option<Arc<T>> {
        self.logins.lock().get(token).map(|(login, _)| login.clone())
    }

    /// Takes a login, and gives it a token.
    pub fn add(&self, login: T) -> (Arc<T>, String) {
        let (login, token) = (Arc::new(login), token());
        let mut logins = self.logins.lock();
        if logins.len() >= self.most {
            let oldest = logins.iter().min_by_key(|(_, (_, used))| *used).map(|(token, _)| token.clone());
            oldest.and_then(|token| logins.remove(&token));
        }
        logins.insert(token.clone(), (login.clone(), Instant::now()));
        (login, token)
    }

    /// All logins.
    pub fn all(&self) -> Vec<Arc<T>> {
        self.logins.lock().values().map(|(login, _)| login.clone()).collect()
    }

    /// Ends a login.
    pub fn end(&self, login: &Arc<T>) {
        self.logins.lock().retain(|_, (known, _)| !Arc::ptr_eq(known, login));
    }
}

/// 256 random bits.
fn token() -> String {
    stoa_plan::types::internal::to_hex(&rand::random::<[u8; 32]>(), false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_login_is_over_for_good() {
        let tokens = Tokens::new(Duration::ZERO, 2);
        let (_, token) = tokens.add(1);
        assert!(tokens.find(&token, |_| true).is_none() && tokens.all().is_empty());
    }

    #[test]
    fn the_login_that_was_used_first_makes_room() {
        let tokens = Tokens::new(Duration::MAX, 2);
        let [a, b] = [1, 2].map(|login| tokens.add(login).1);
        assert_eq!(tokens.find(&a, |_| true).as_deref(), Some(&1));
        tokens.add(3);
        assert!(tokens.find(&b, |_| true).is_none() && tokens.find(&a, |_| true).is_some());
        assert!(tokens.find(&a, |login| *login > 1).is_none() && tokens.all().len() == 1);
    }
}
