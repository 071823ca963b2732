//! Files that a fragment scans beside the tables of its query: this leaf's share of them.

use std::path::PathBuf;
use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::Table;
use stoa_exec::{ExternalRows, ExternalTable, Storage};
use stoa_files::{Files, Filters, Stream, read_share};
use stoa_plan::Scan;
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
    pub fn new(tables: &'a Tables, share: &[u8], folders: &[PathBuf]) -> Result<WithFiles<'a>> {
        let refused = |error: stoa_files::Error| Failure::new(FailureKind::User, error.to_string()).because(error.cause());
        let files = if share.is_empty() { vec![] } else { read_share(share, folders).map_err(refused)? };
        Ok(WithFiles { tables, files })
    }
}

impl Storage for WithFiles<'_> {
    fn table(&self, name: &str) -> stoa_exec::Result<Arc<Table>> {
        Storage::table(self.tables, name)
    }

    fn external(&self, name: &str) -> Option<Arc<dyn ExternalTable>> {
        let (_, files) = self.files.iter().find(|(known, _)| known == name)?;
        Some(Arc::new(Rows(files.clone())))
    }
}

/// Files as the executor reads them.
struct Rows(Arc<Files>);

struct Reading(Stream);

impl ExternalTable for Rows {
    fn open(&self, columns: &[u32]) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        Ok(Box::new(Reading(self.0.stream(columns, Filters::default(), rayon::current_num_threads()))))
    }

    fn open_for(&self, columns: &[u32], scan: &Scan) -> stoa_exec::Result<Box<dyn ExternalRows>> {
        let names: Vec<String> = self.0.columns().iter().map(|(name, _)| name.clone()).collect();
        Ok(Box::new(Reading(self.0.stream(columns, Filters::of(scan, &names), rayon::current_num_threads()))))
    }
}

impl ExternalRows for Reading {
    fn next(&self) -> stoa_exec::Result<Option<RecordBatch>> {
        self.0.next().map_err(|error| stoa_exec::Error::Known(error.cause(), error.to_string()))
    }

    fn any(&self) -> stoa_exec::Result<Option<RecordBatch>> {
        self.0.any().map_err(|error| stoa_exec::Error::Known(error.cause(), error.to_string()))
    }
}
