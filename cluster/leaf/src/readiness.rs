//! The facts from which a leaf's readiness is decided.

use stoa_rpc::{Failure, FailureKind, Result};

use crate::Leaf;

impl Leaf {
    /// The catalog versions of its orders and of its catalog copy; 0: it has none.
    #[doc(hidden)]
    #[must_use]
    pub fn catalog_versions(&self) -> (u64, u64) {
        (self.heard.lock().version, self.kept.version())
    }

    /// Checks that a copy can act in its role.
    ///
    /// # Errors
    /// If it is missing, has no role yet, or is a master that cannot serve.
    #[doc(hidden)]
    pub fn check_role(&self, database: &str, ordinal: u32) -> Result<()> {
        let missing =
            || Failure::new(FailureKind::Retryable, format!("partition {ordinal} of '{database}' is missing on this leaf"));
        let copy = self.databases.find(database, ordinal).ok_or_else(missing)?;
        // While there is a leader, a lost lease is the fault of a replica that is about to be removed.
        if copy.if_master()?.is_some() && self.identity.misses_leader() {
            copy.master()?;
        }
        Ok(())
    }
}
