//! The parts of a data directory's store that depend on accounts.

use std::sync::Arc;

use stoa_admin::PoolCommand;
use stoa_catalog::Scope;
use stoa_catalog::internal::{AccountChange, Accounts};
use stoa_columnstore::TableDef;

use crate::authorization::ROOT;
use crate::authorization::account::Account;
use crate::authorization::principal::Principal;
use crate::{Embedded, Error, Outcome, Result, Store, databases};

impl Embedded {
    pub(super) fn visible_databases(&self) -> Vec<String> {
        let auth = self.node.auth();
        databases::all(&self.database).into_iter().filter(|name| auth.sees(&Scope::Database(name.clone()))).collect()
    }

    /// The same with all privileges, unless it has them. Inserting into an AUTO_INCREMENT column needs no grant on its sequence.
    pub(super) fn as_owner(&self) -> Option<Arc<dyn Store>> {
        if self.node.auth().may_everything() { None } else { self.for_principal(ROOT, Principal::owner()) }
    }

    /// A table that may have grants, which must change in the same commit as it does.
    pub(super) fn with_grants(&self, name: &str) -> Option<Arc<TableDef>> {
        self.table(name).filter(|def| !def.is_temporary() && *self.accounts.current() != Accounts::default())
    }

    pub(super) fn change_pools(&self, command: &PoolCommand) -> Result<Outcome> {
        let pools = &self.accounts.pools;
        let PoolCommand::Assign { user, pool } = command else {
            return pools.update(|pools| pools.apply(command).map_err(Error::Invalid)).map(Outcome::Done);
        };
        let message = (*pools.current()).clone().apply(command).map_err(Error::Invalid)?;
        self.accounts.change(&[AccountChange::AssignPool(user.clone(), pool.clone())]).map(|()| Outcome::Done(message))
    }
}
