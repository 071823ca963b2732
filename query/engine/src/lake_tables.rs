//! Iceberg tables whose metadata a catalog has supplied.

use stoa_error::Cause;
use stoa_plan::DataType;

use crate::file_access::FileAccess;
use crate::file_tables::FileTables;
use crate::{Error, Result};

/// Adds the current snapshot of an Iceberg table, given its metadata as JSON, under a name by which `FileTables::opened` finds it.
pub(crate) fn with_iceberg_table(
    files: FileTables,
    name: &str,
    metadata: &[u8],
    access: &FileAccess,
    cancel: &stoa_files::Cancel,
) -> Result<FileTables> {
    drop((files, name, metadata, access, cancel));
    Err(unsupported())
}

/// The columns of an Iceberg table: name, type without and type with `native_types`. Reads no file.
pub(crate) fn iceberg_columns(metadata: &[u8]) -> Result<Vec<(String, DataType, DataType)>> {
    let _ = metadata;
    Err(unsupported())
}

fn unsupported() -> Error {
    Error::Known(Cause::NotSupported, "reading Iceberg metadata is not supported".into())
}
