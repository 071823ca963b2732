//! Files as an external table.
//!
//! Workers share the stream of rows, and read it in file order if the sink preserves order.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_files::{ColumnRequest, Files, Filters, Stream};
use stoa_plan::Scan;

use super::external::{ExternalRows, ExternalTable};
use crate::{Error, Result};

/// The table whose rows are those of files.
#[must_use]
pub fn file_table(files: Arc<Files>) -> Arc<dyn ExternalTable> {
    Arc::new(FileTable(files))
}

struct FileTable(Arc<Files>);

impl FileTable {
    fn read(&self, columns: &[u32], filters: Filters) -> Box<dyn ExternalRows> {
        Box::new(self.0.stream(columns, filters, rayon::current_num_threads()))
    }
}

impl ExternalTable for FileTable {
    fn open(&self, columns: &[u32]) -> Result<Box<dyn ExternalRows>> {
        Ok(self.read(columns, Filters::default()))
    }

    fn open_as(&self, columns: Vec<ColumnRequest>, scan: Option<&Scan>) -> Result<Box<dyn ExternalRows>> {
        let names: Vec<String> = self.0.columns().iter().map(|(name, _)| name.clone()).collect();
        let ordinals: Vec<u32> = columns.iter().map(|column| column.ordinal).collect();
        Ok(self.read(&ordinals, scan.map(|scan| Filters::of(scan, &names)).unwrap_or_default().with_requests(columns)))
    }
}

impl ExternalRows for Stream {
    fn next(&self) -> Result<Option<RecordBatch>> {
        Stream::next(self).map_err(|error| Error::Known(error.cause(), error.to_string()))
    }

    fn any(&self) -> Result<Option<RecordBatch>> {
        Stream::any(self).map_err(|error| Error::Known(error.cause(), error.to_string()))
    }
}
