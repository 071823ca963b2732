//! Reads any number of error rows in bounded memory. Their IDs are consecutive, so each page is a lookup by key.

use std::ops::Range;
use std::sync::Arc;

use stoa_columnstore::TableDef;

use super::rows::{Entry, Row};
use super::{CHUNK_BYTES, ErrorRow, look_up, read_totals};
use crate::{Result, Store, Transaction};

/// The rows of the first page, and the most of any.
const PAGE_ROWS: (usize, usize) = (16, 2048);

/// The errors of a pipeline in one snapshot, oldest first.
pub(crate) struct ErrorPages {
    transaction: Box<dyn Transaction>,
    def: Arc<TableDef>,
    ids: Range<u64>,
    page_rows: usize,
}

impl ErrorPages {
    /// `None` if the pipeline has been dropped. No privileges are checked.
    pub fn open(store: &dyn Store, table: &str) -> Result<Option<ErrorPages>> {
        let transaction = store.separate()?.map_or_else(|| store.begin(), |separate| separate.begin())?;
        let Some(def) = transaction.table(table) else { return Ok(None) };
        let totals = match read_totals(&*transaction, &def) {
            Err(error) if error.cause() == stoa_error::Cause::NoTable => return Ok(None),
            totals => totals?,
        };
        Ok(Some(ErrorPages { transaction, def, ids: totals.cleared + 1..totals.errors + 1, page_rows: PAGE_ROWS.0 }))
    }

    fn read(&mut self) -> Result<Vec<ErrorRow>> {
        let keys: Vec<Row<'_>> =
            self.ids.by_ref().take(self.page_rows).map(|id| Row::key(ErrorRow::KIND, ErrorRow::name(id))).collect();
        let mut page = look_up::<ErrorRow>(&*self.transaction, &self.def, &keys)?;
        page.sort_unstable_by_key(|error| error.id);
        let widest = page.iter().map(|error| error.record.len() + error.message.len()).max().unwrap_or(0);
        self.page_rows = (CHUNK_BYTES / widest.max(1)).clamp(1, PAGE_ROWS.1).min(self.page_rows * 4);
        Ok(page)
    }
}

impl Iterator for ErrorPages {
    type Item = Result<Vec<ErrorRow>>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.ids.is_empty()).then(|| self.read())
    }
}
