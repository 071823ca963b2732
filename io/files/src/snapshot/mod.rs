//! What the metadata of an Iceberg or Delta Lake table tells a scan: a schema, and Parquet files with their bounds and deleted rows.

mod schema;

use std::path::PathBuf;
use std::sync::Arc;

use arrow::array::ArrayRef;
use roaring::RoaringBitmap;

pub use self::schema::{FieldType, TableField, TableSchema};
use crate::filter::Bounds;
use crate::{Filters, Result, RowFilter};

/// One version of a table.
pub trait Snapshot: Send + Sync {
    /// Its columns.
    fn schema(&self) -> &Arc<TableSchema>;

    /// An estimate of its rows, which is the same in every process.
    fn rows(&self) -> u64;

    /// The size of its data files, if the metadata has it.
    fn file_bytes(&self) -> Option<u64>;

    /// The bytes from which another process opens the same snapshot.
    fn encode(&self) -> Vec<u8>;

    /// Visits the manifests that the filters do not exclude, in order.
    ///
    /// # Errors
    /// If one cannot be read, or the visitor fails.
    fn visit(&self, filters: &Filters, visitor: &mut dyn FnMut(&dyn Manifest) -> Result<()>) -> Result<()>;
}

/// Some data files of a snapshot.
pub trait Manifest {
    /// The rows of each file, before deletes. They may be estimates.
    fn rows(&self) -> &[u64];

    /// For each file, whether it is part of the snapshot and its partition may pass the filters.
    fn candidates(&self) -> Vec<bool>;

    /// The bounds of a field in each file.
    fn bounds(&self, field: usize) -> Option<Bounds>;

    /// A number for the first file that does not depend on the filters. The others follow it.
    fn first_number(&self) -> usize;

    /// Where a file is.
    ///
    /// # Errors
    /// If it may not be read, or is no Parquet file.
    fn path(&self, file: usize) -> Result<PathBuf>;

    /// What a scan needs besides the file itself.
    ///
    /// # Errors
    /// If its deletes cannot be determined.
    fn data_file(&self, file: usize) -> Result<Arc<dyn DataFile>>;
}

/// The part of a data file's rows that the metadata decides.
pub trait DataFile: Send + Sync {
    /// The partition value of a field that the file lacks, as an array of one row.
    ///
    /// # Errors
    /// If it is malformed.
    fn constant(&self, field: usize) -> Result<Option<ArrayRef>>;

    /// The positions of its deleted rows.
    ///
    /// # Errors
    /// If they cannot be read.
    fn deleted_rows(&self) -> Result<RoaringBitmap>;

    /// Filters that drop the rows with deleted keys. Their columns are positions in the schema.
    ///
    /// # Errors
    /// If the keys cannot be read.
    fn deleted_keys(&self) -> Result<Vec<Arc<dyn RowFilter>>> {
        Ok(vec![])
    }
}
