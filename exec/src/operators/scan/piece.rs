//! Reads the columns of some blocks of a segment.

use std::borrow::Cow;
use std::cell::{OnceCell, RefCell};
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use stoa_columnstore::encoding::Selection;
use stoa_columnstore::encoding::shredded::RowSpan;
use stoa_columnstore::{Column, Scanned, Segment};
use stoa_plan::ROW_ADDRESS;

use super::paths::{Paths, SegmentPaths};
use crate::Result;
use crate::batch::columns::gather;

/// Some blocks that are read together. Each read selects a subset of the rows of the previous one.
pub(super) struct Piece<'a> {
    pub scanned: &'a Scanned,
    pub first_row: usize,
    pub rows: usize,
    /// See [`super::ScanInput::selective`].
    pub selective: bool,
    /// The rows that passed the predicates, unless all did.
    pub passed: Option<&'a Selection>,
    /// `None`: each read pins its column.
    pub pins: Option<&'a Pins>,
    pub paths: &'a Paths,
    pub segment_paths: &'a SegmentPaths,
    /// Stored columns that several paths may need.
    pub decoded: RefCell<Vec<Decoded>>,
}

/// The columns that a worker has used in its current segment. Workers that pinned them for each use would contend for their locks.
#[derive(Default)]
pub(super) struct Pins {
    segment: usize,
    /// By ordinal. Empty in a scan of one morsel.
    columns: Vec<OnceCell<Arc<Column>>>,
}

impl Pins {
    /// Releases the columns of another segment.
    pub fn enter(&mut self, segment: usize, columns: usize) {
        if std::mem::replace(&mut self.segment, segment) != segment {
            self.columns.clear();
        }
        self.columns.resize(columns, OnceCell::new());
    }

    /// A column of the segment that was entered last.
    pub fn column(&self, segment: &Segment, ordinal: usize) -> stoa_columnstore::Result<Cow<'_, Arc<Column>>> {
        let Some(pin) = self.columns.get(ordinal) else { return segment.pin(ordinal).map(Cow::Owned) };
        Ok(Cow::Borrowed(match pin.get() {
            Some(column) => column,
            None => segment.pin(ordinal).map(|column| pin.get_or_init(|| column))?,
        }))
    }
}

pub(super) struct Decoded {
    ordinal: usize,
    selection: Option<Vec<u32>>,
    values: ArrayRef,
}

impl Piece<'_> {
    /// Reads the selected rows, or all.
    pub fn read(&self, ordinal: usize, selection: Option<&[u32]>) -> Result<ArrayRef> {
        let selection = selection.filter(|selection| selection.len() < self.rows);
        if ordinal == ROW_ADDRESS as usize {
            let first = self.scanned.address + self.first_row as u64;
            return Ok(Arc::new(match selection {
                Some(rows) => UInt64Array::from_iter_values(rows.iter().map(|row| first + u64::from(*row))),
                None => UInt64Array::from_iter_values(first..first + self.rows as u64),
            }));
        }
        let Some(path) = self.paths.get(ordinal) else { return self.stored(ordinal, selection) };
        let span = RowSpan { first: self.first_row, rows: self.rows, selection };
        self.segment_paths.read(self.paths, ordinal, &self.scanned.segment, span, &|| self.stored(path.ordinal, selection))
    }

    /// Reads rows in memory, or a single row, without the set-up of a decoder.
    fn few_rows(&self, ordinal: usize, selection: Option<&[u32]>) -> Option<Result<ArrayRef>> {
        let (segment, first) = (&self.scanned.segment, self.first_row);
        Some(match selection {
            Some([row]) if segment.is_scalar(ordinal) => segment.value_array(ordinal, first + *row as usize).map_err(Into::into),
            Some(rows) => gather(segment.unencoded(ordinal)?, &Vec::from_iter(rows.iter().map(|row| row + first as u32)).into()),
            None if self.rows == segment.rows() => Ok(segment.unencoded(ordinal)?.clone()),
            // A slice would keep the bytes of other rows, which a cast from binary to text validates too.
            None => gather(segment.unencoded(ordinal)?, &Vec::from_iter(first as u32..(first + self.rows) as u32).into()),
        })
    }

    fn stored(&self, ordinal: usize, selection: Option<&[u32]>) -> Result<ArrayRef> {
        if self.selective
            && let Some(values) = self.few_rows(ordinal, selection)
        {
            return values;
        }
        let mut decoded = self.decoded.borrow_mut();
        let Some(known) = decoded.iter().find(|known| known.ordinal == ordinal) else {
            let none = Pins::default();
            let pinned = self.pins.unwrap_or(&none).column(&self.scanned.segment, ordinal)?;
            let column = pinned.encoded();
            let values = match self.passed.filter(|passed| selection.is_some_and(|rows| rows.len() == passed.rows().len())) {
                Some(passed) => column.read_selected(self.first_row, self.rows, passed)?,
                None => column.read(self.first_row, self.rows, selection)?,
            };
            if self.paths.reads(ordinal) {
                decoded.push(Decoded { ordinal, selection: selection.map(Vec::from), values: values.clone() });
            }
            return Ok(values);
        };
        let Some(rows) = selection.filter(|rows| rows.len() < known.values.len()) else { return Ok(known.values.clone()) };
        let position = |row: &u32| known.selection.as_ref().map_or(*row, |all| all.partition_point(|own| own < row) as u32);
        gather(&known.values, &rows.iter().map(position).collect::<Vec<_>>().into())
    }
}
