//! Tells the copy of REFERENCE tables to a joining leaf from ALTER TABLE.
//!
//! The copy gives these tables a new version, so that no earlier transaction commits without the leaf. Storage reports that as an alteration.

use stoa_columnstore::TableDef;

use super::open::rolled_back;
use crate::{Error, Store, Transaction};

pub(super) const RECOPIED: &str = "the REFERENCE tables were copied to a joining leaf";

/// The error of a transaction that saw a table before such a copy.
#[must_use]
pub fn recopied_error(seen: &TableDef, now: &TableDef) -> Option<Error> {
    let is_recopied = now.reference && seen.version() < now.version() && seen.clone().with_version(now.version()) == *now;
    is_recopied.then(|| rolled_back(RECOPIED, None))
}

/// The same, if no other change of a table explains why a statement found one altered.
pub(super) fn explain(store: &dyn Store, transaction: &dyn Transaction) -> Option<Error> {
    let mut error = None;
    for now in store.tables() {
        if let Some(seen) = transaction.table(&now.name).filter(|seen| seen.revision() != now.revision()) {
            error = Some(recopied_error(&seen, &now)?);
        }
    }
    error.filter(|_| store.deployment().has_leaves())
}
