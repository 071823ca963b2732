//! The files that a session may use, and those that a statement reads as tables.

use std::sync::Arc;

use stoa_error::FailureKind;
use stoa_exec::CancelToken;
use stoa_files::Cancel;
use stoa_sql::FileTable;

use super::Namespace;
use crate::file_access::FileAccess;
use crate::file_tables::FileTables;
use crate::{Error, Result, SourceAccess};

impl Namespace {
    pub(crate) fn open_files(&self, tables: &[FileTable], cancel: &CancelToken) -> Result<FileTables> {
        // System tables and the tables of catalogs need no FILE privilege.
        let opened = match tables {
            [] => Ok(self.files.clone()),
            _ => FileTables::open_cancellable(
                tables,
                &self.file_access()?,
                self.cx().variables.zone(),
                &Cancel(cancel.flag().clone()),
            ),
        };
        let opened = opened.and_then(|files| self.with_catalog_files(files, cancel));
        Ok(opened.map_err(|error| or_cancelled(error, cancel))?.with_given((*self.files.given).clone()).with_streaming())
    }

    /// The files that the session's user may use.
    pub(crate) fn file_access(&self) -> Result<FileAccess> {
        self.store().deployment().file_access(&self.cx().file_access())
    }

    /// The sources that the session's pipelines may read. A confined session does not inherit the access of an unrestricted store.
    pub(crate) fn source_access(&self) -> Result<SourceAccess> {
        let allowed = self.store().source_access();
        Ok(match &self.cx().client.file_access {
            FileAccess::Below(folders) if allowed.is_unrestricted() => SourceAccess::only(folders.clone(), Arc::default()),
            FileAccess::BackupsOnly if allowed.is_unrestricted() => SourceAccess::default(),
            _ => allowed,
        })
    }
}

/// File readers report a cancellation as a failed read.
pub(crate) fn or_cancelled(error: Error, cancel: &CancelToken) -> Error {
    cancel.check().err().filter(|_| error.kind() == FailureKind::User).map_or(error, Error::from)
}
