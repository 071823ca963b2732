//! Files that a fragment scans beside the tables of its query: this leaf's share of them.

use std::path::PathBuf;
use std::sync::Arc;

use stoa_columnstore::Table;
use stoa_exec::{CancelToken, ExternalTable, Storage};
use stoa_files::internal::Snapshot;
use stoa_files::{Cancel, Files, ShareReader};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::tables::Tables;

/// The tables of a query, and files.
pub(crate) struct WithFiles<'a> {
    tables: &'a Tables,
    /// By their names in the plan.
    files: Vec<(String, Arc<Files>)>,
}

impl<'a> WithFiles<'a> {
    /// With the files of a share, below these folders; none if it is empty.
    pub fn new(tables: &'a Tables, share: &[u8], folders: &[PathBuf], cancel: &CancelToken) -> Result<WithFiles<'a>> {
        let refused = |error: stoa_files::Error| Failure::new(FailureKind::User, error.to_string()).because(error.cause());
        let target = |name: &str| stoa_exec::load_target(&Storage::table(tables, name).ok()?.def, false).ok();
        let reader = ShareReader { folders, tables: &target, cancel: Cancel(cancel.flag().clone()) };
        let open = |identity: &[u8]| open_snapshot(identity, folders, &reader.cancel);
        let files = if share.is_empty() { vec![] } else { reader.read_with(share, &open).map_err(refused)? };
        Ok(WithFiles { tables, files })
    }
}

impl Storage for WithFiles<'_> {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<Table>> {
        Storage::table(self.tables, name)
    }

    fn external(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        let (_, files) = self.files.iter().find(|(known, _)| known == name)?;
        Some(match files.loaded_into() {
            Some(table) => stoa_exec::loaded_files(files.clone(), self.table(table).ok()?.def.clone()),
            None => stoa_exec::file_table(files.clone()),
        })
    }
}

/// Whether this leaf can read the files of a share.
pub(crate) fn has_files(share: &[u8], folders: &[PathBuf]) -> bool {
    let probed = ShareReader::probe_with(share, folders, &|identity| open_snapshot(identity, folders, &Cancel::default()));
    probed.inspect_err(|error| tracing::info!(%error, "this leaf cannot read shared files")).is_ok()
}

fn open_snapshot(identity: &[u8], folders: &[PathBuf], cancel: &Cancel) -> stoa_files::Result<Arc<dyn Snapshot>> {
    stoa_lake::internal::reopen(&stoa_lake::internal::Storage { folders: Some(folders.into()), cancel: cancel.clone() }, identity)
}
