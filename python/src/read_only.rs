//! Connections with `read_only=True`. The engine's session refuses their writes.

use stoa_client::Cancelled;
use stoa_error::{Failure, FailureKind};
use stoa_sql::{Access, Statement};

use crate::place::Place;

/// Makes a new session read-only.
pub fn enable(place: &Place) -> Result<(), Failure> {
    match place {
        Place::Here { session, .. } => {
            session.set_read_only(true);
            Ok(())
        }
        Place::There(client) => match client.execute("SET transaction_read_only = ON", &Cancelled::default(), &mut |_| Ok(())) {
            // An older server does not have the setting.
            Err(failure) if failure.kind == FailureKind::User => Ok(()),
            done => done,
        },
    }
}

/// Sends a server nothing that writes or changes the session: SET could undo [`enable`], and an older server does not enforce it.
pub fn check(place: &Place, sql: &str) -> Result<(), Failure> {
    let reads = |statement: &Statement| matches!(statement.access(), Access::Read | Access::Transaction);
    // A syntax error is reported when the text runs.
    if matches!(place, Place::Here { .. }) || stoa_sql::parse(sql).iter().flatten().all(reads) {
        return Ok(());
    }
    Err(Failure::new(FailureKind::Denied, "this connection is read-only: connect without read_only to write"))
}
