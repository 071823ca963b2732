//! Runs an [`Upload`] as a COPY statement, with its privileges, locks, limits and history.

use std::io::Read;
use std::sync::Arc;

use parking_lot::Mutex;
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_sql::{Copy, CopyFrom, Statement, quote_identifier};

use crate::context::upload::{Upload, Uploaded, Uploading};
use crate::{Error, Result, Session};

/// The name of the file in messages.
const NAME: &str = "request body";

impl Upload {
    /// Its text in the process list and the history.
    #[must_use]
    pub fn sql(&self) -> String {
        format!("COPY {} FROM '{NAME}'", quote_identifier(&self.table))
    }

    /// Loads all rows of a body or none, in a transaction of its own. The body may be compressed.
    ///
    /// # Errors
    /// Those of COPY, and of reading the body.
    pub fn run(self, session: &Session, body: Box<dyn Read + Send>, cancel: &CancelToken) -> Result<Uploaded> {
        if self.table.contains(char::is_control) {
            return Err(Error::Known(Cause::NoTable, format!("invalid table name {:?}", self.table)));
        }
        let (Upload { table, columns, options, on_duplicate, .. }, text) = (self.clone(), self.sql());
        let copy = CopyFrom { table, columns, path: NAME.to_owned(), options, load_data: false, local: true, on_duplicate };
        let uploading = Arc::new(Uploading { upload: self, body: Mutex::new(Some(body)), outcome: Mutex::default() });
        let session = session.with_own_transaction().changed(|names| names.cx.client.upload = Some(uploading.clone()));
        session.set_autocommit(true, cancel)?;
        let statement = Statement::Copy(Copy::From(copy));
        session.run_statement(&statement, &text, cancel, &Progress::default(), &mut |_| Ok::<_, Error>(()))?;
        let outcome = uploading.outcome.lock().take();
        outcome.ok_or_else(|| Error::Known(Cause::Defect, "internal error: the upload was not read".into()))
    }
}
