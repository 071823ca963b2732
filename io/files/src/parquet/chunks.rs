//! Hands the pages of a row group to the library's decoders, after [`deltas::prepare`].

use std::sync::Arc;

use parquet::arrow::arrow_reader::RowGroups;
use parquet::column::page::{Page, PageIterator, PageMetadata, PageReader};
use parquet::errors::Result;
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::schema::types::ColumnDescPtr;

use super::validate::Pages;
use super::{File, deltas};

/// The column chunks of one row group.
pub(super) struct Chunks<'a> {
    pages: Arc<Pages>,
    metadata: &'a ParquetMetaData,
    group: usize,
}

impl Chunks<'_> {
    pub fn new(file: &File, group: usize) -> Chunks<'_> {
        let metadata = file.metadata.metadata();
        Chunks { pages: Arc::new(Pages::new(file.bytes.clone(), metadata, group)), metadata, group }
    }
}

impl RowGroups for Chunks<'_> {
    fn num_rows(&self) -> usize {
        self.metadata.row_group(self.group).num_rows() as usize
    }

    fn column_chunks(&self, leaf: usize) -> Result<Box<dyn PageIterator>> {
        let chunk = self.metadata.row_group(self.group).column(leaf);
        let index = self.metadata.offset_index().and_then(|index| index.get(self.group)?.get(leaf));
        let locations = index.map(|index| index.page_locations().clone());
        let pages = SerializedPageReader::new(self.pages.clone(), chunk, self.num_rows(), locations)?;
        Ok(Box::new(OneChunk(Some(Box::new(Chunk { pages, column: chunk.column_descr_ptr() })))))
    }

    fn row_groups(&self) -> Box<dyn Iterator<Item = &RowGroupMetaData> + '_> {
        Box::new(std::iter::once(self.metadata.row_group(self.group)))
    }

    fn metadata(&self) -> &ParquetMetaData {
        self.metadata
    }
}

struct OneChunk(Option<Box<dyn PageReader>>);

impl Iterator for OneChunk {
    type Item = Result<Box<dyn PageReader>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.take().map(Ok)
    }
}

impl PageIterator for OneChunk {}

struct Chunk {
    pages: SerializedPageReader<Pages>,
    column: ColumnDescPtr,
}

impl Iterator for Chunk {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}

impl PageReader for Chunk {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        self.pages.get_next_page()?.map(|page| deltas::prepare(page, &self.column)).transpose()
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.pages.peek_next_page()
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.pages.skip_next_page()
    }

    fn at_record_boundary(&mut self) -> Result<bool> {
        self.pages.at_record_boundary()
    }
}
