//! A column that is in no file: of rows in memory, or added after the segment was written.

use std::sync::{Arc, OnceLock};

use super::column::Column;
use super::file::Blob;
use super::footer::ColumnFooter;
use super::sketch::FooterSketch;
use crate::definition::TableDef;
use crate::encoding::Encoding;
use crate::index::frequent::Frequent;
use crate::index::sketch::Sketch;
use crate::index::summary::{Summary, summarize};
use crate::{Error, Result};

/// The column, and the footer entry that it would have.
pub(super) struct HeapColumn {
    pub(super) footer: ColumnFooter,
    pub(super) column: Arc<Column>,
    pub(super) children: Vec<HeapColumn>,
    /// The footer of rows in memory lacks these, because only the optimizer needs them.
    pub(super) counts: OnceLock<(Sketch, Frequent)>,
}

impl HeapColumn {
    /// The initial value of an added column, for a segment of `rows` rows. Its cost does not depend on them.
    pub(super) fn initial(def: &TableDef, ordinal: usize, rows: usize) -> Result<HeapColumn> {
        let (value, blob) = (def.initial_value(ordinal)?, def.initial_blob(ordinal)?);
        let Summary { mut zone, sketch, frequent, raw_bytes, .. } = summarize(&value, 0);
        (zone.nulls, zone.rows) = (zone.nulls * rows as u64, rows as u64);
        let footer = ColumnFooter {
            ty: def.columns[ordinal].ty.clone(),
            encoding: Encoding::Constant,
            is_cascaded: false,
            data: Blob { length: blob.len() as u64, ..Blob::default() },
            block_zones: Blob::default(),
            bitmap_index: Blob::default(),
            key_zones: Blob::default(),
            collated: None,
            zone,
            distinct: sketch.estimate(),
            sketch: FooterSketch::Encoded(sketch.to_bytes()),
            frequent,
            raw_bytes: raw_bytes * rows as u64,
            children: Vec::new(),
        };
        let column = Column::from_blobs(&footer, &[], blob, None, None).map_err(Error::Invalid)?;
        Ok(HeapColumn { footer, column: Arc::new(column), children: Vec::new(), counts: OnceLock::new() })
    }
}
