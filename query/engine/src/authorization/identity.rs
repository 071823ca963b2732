//! Whose sessions, statements and idempotency keys these are. A name does not tell, because a later user can have it.

use serde::{Deserialize, Serialize};

use crate::ClusterStore;

/// One account. It travels between coordinators as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// In lower case.
    pub name: String,
    /// [`stoa_catalog::User::created`]; 0 without accounts.
    pub account: u64,
}

impl Identity {
    pub fn new(name: &str, account: u64) -> Identity {
        Identity { name: name.to_lowercase(), account }
    }

    /// The account that has opened a session.
    pub fn of(deployment: &dyn ClusterStore) -> Identity {
        deployment.auth_context().map_or_else(|| Identity::new(&deployment.user_name(), 0), |auth| auth.identity())
    }

    /// Whether this is the same account. An older coordinator reports only the name.
    pub fn is(&self, name: &str, account: Option<u64>) -> bool {
        account.is_none_or(|account| account == self.account) && name.to_lowercase() == self.name
    }

    /// A text that no other account has. Names have no control characters.
    pub fn key(&self) -> String {
        if self.account == 0 { self.name.clone() } else { format!("{}\n{}", self.name, self.account) }
    }
}
