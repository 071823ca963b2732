//! A file that a client sends for a table, outside any SQL statement.

use std::io::Read;
use std::path::PathBuf;

use parking_lot::Mutex;
use stoa_sql::{FileOptions, OnDuplicate};

/// What a client wants loaded.
#[derive(Clone, Debug, Default)]
pub struct Upload {
    /// The table, in the current database.
    pub table: String,
    /// The column list of COPY.
    pub columns: Vec<String>,
    /// The options of COPY.
    pub options: FileOptions,
    /// What happens to a row whose unique key exists.
    pub on_duplicate: OnDuplicate,
    /// Identifies the upload among those of its user to this table, so that a retry loads nothing.
    pub idempotency_key: Option<String>,
    /// Where a Parquet file is stored until it is complete.
    pub spool_folder: PathBuf,
}

impl Upload {
    /// The size limit of a body, and of a Parquet file after decompression.
    pub const MAX_BYTES: u64 = 4 << 30;
}

/// The outcome of an [`Upload`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uploaded {
    /// So many rows were loaded.
    Loaded(u64),
    /// Nothing was loaded, because the same request with the same key has loaded so many rows before.
    Duplicate(u64),
    /// Nothing was loaded, because another request has used the key.
    KeyReused,
}

/// The state of an upload during its statement.
pub(crate) struct Uploading {
    pub upload: Upload,
    /// Only the first attempt of the statement to read it gets it.
    pub body: Mutex<Option<Box<dyn Read + Send>>>,
    pub outcome: Mutex<Option<Uploaded>>,
}
