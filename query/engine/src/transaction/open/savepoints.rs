//! The statements on the savepoints of the open transaction.

use stoa_sql::Savepoint;

use crate::transaction::Transactions;
use crate::{Error, Result};

/// SAVEPOINT, ROLLBACK TO, RELEASE.
pub(crate) fn savepoint(transactions: &Transactions, savepoint: &Savepoint) -> Result<String> {
    let mut open = transactions.open.lock();
    let outside = "no transaction is open: savepoints can only be used inside a transaction";
    if open.is_none()
        && transactions.cx().client.mysql
        && transactions.autocommit()
        && !matches!(savepoint, Savepoint::RollBackTo(_))
    {
        transactions.cx().diagnostics.warn("no transaction is open: nothing to roll back".to_owned());
        return Ok(String::new());
    }
    let open = open.as_mut().ok_or_else(|| Error::Invalid(outside.into()))?.going()?;
    let names = &mut open.savepoints;
    let place = |name: &String| {
        let found = names.iter().rposition(|known| known.as_ref() == Some(name));
        found.ok_or_else(|| Error::Invalid(format!("savepoint '{name}' does not exist")))
    };
    match savepoint {
        Savepoint::Set(name) => {
            open.set_savepoint(Some(name.clone()));
            Ok(format!("savepoint {name} set"))
        }
        Savepoint::RollBackTo(name) => {
            let place = place(name)?;
            names.truncate(place + 1);
            open.undo_to(place as u32);
            open.transaction.release_unused_locks();
            Ok(format!("rolled back to savepoint {name}"))
        }
        Savepoint::Release(name) => {
            let place = place(name)?;
            names.truncate(place);
            Ok(format!("savepoint {name} released"))
        }
    }
}
