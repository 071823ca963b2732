//! Statements and loads that change rows.

pub(crate) mod compile;
pub(crate) mod copy;
mod direct_sink;
pub(crate) mod host;
pub(crate) mod leaf_write;
#[cfg(test)]
mod literal_tests;
pub(crate) mod load;
pub(crate) mod numbers;
pub(crate) mod returning;
pub(crate) mod row_check;
pub(crate) mod rules;
pub(crate) mod run;
mod safeguards;
mod sequence_source;
pub(crate) mod sequences;
pub(crate) mod stream;
pub(crate) mod streamed;
pub(crate) mod target;
mod withheld;

use std::sync::Arc;

use parking_lot::Mutex;

use self::sequences::{Numbering, SessionNumbers};
use crate::Store;
use crate::context::Context;
use crate::names::Namespace;
use crate::statements::Queries;
use crate::transaction::Transactions;

/// Runs the writes of a session.
#[derive(Clone)]
pub(crate) struct Writes {
    pub queries: Queries,
    /// The values that the session has taken from sequences.
    numbers: Arc<Mutex<SessionNumbers>>,
}

impl Writes {
    pub fn new(names: Namespace) -> Writes {
        Writes { queries: Queries::new(Transactions::new(names)), numbers: Arc::default() }
    }

    /// For the engine's own statements, which create no temporary tables.
    pub fn internal(store: Arc<dyn Store>) -> Writes {
        Writes::new(Namespace::new(Context::internal(store), |_, _| ()))
    }

    pub fn queries(&self) -> &Queries {
        &self.queries
    }

    pub fn transactions(&self) -> &Transactions {
        self.queries.transactions()
    }

    pub fn names(&self) -> &Namespace {
        self.queries.names()
    }

    pub fn cx(&self) -> &Context {
        self.queries.cx()
    }

    pub fn store(&self) -> &dyn Store {
        &*self.cx().store
    }

    pub fn names_mut(&mut self) -> &mut Namespace {
        self.queries.names_mut()
    }

    /// A copy for a statement that sees other names or settings. It shares all state.
    pub fn scoped(&self, change: impl FnOnce(&mut Namespace)) -> Writes {
        let mut scoped = self.clone();
        change(scoped.names_mut());
        scoped
    }

    pub fn numbering(&self) -> Numbering<'_> {
        Numbering { writes: self }
    }

    /// The same session with a transaction of its own.
    pub fn with_own_transaction(&self) -> Writes {
        let mut own = self.clone();
        own.queries.transactions = self.transactions().with_own_transaction();
        own
    }
}
