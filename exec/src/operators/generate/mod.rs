//! Set-returning functions: for each row the values that a function gives, in batches of a bounded length.
//!
//! A long series is never there as a whole. That of a single row, `FROM generate_series(1, 1000000000)`, is a source of its own
//! ([`LaterSeries`]), whose parts several workers make.

mod later;
mod series;
mod text;
mod unnest;
mod values;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, UInt32Array};
use arrow::datatypes::Int64Type;
use stoa_functions::Zone;
use stoa_plan::{DataType, TableFunction};

use crate::batch::columns::gather_batch;
use crate::batch::repeats::max_repeats;
use crate::expression::Expression;
use crate::{Batch, Result};
pub(crate) use later::LaterSeries;
use series::Series;
use text::Pieces;
use unnest::Unnest;
use values::Values;

/// A function with compiled arguments, and which columns its node hands on.
pub(crate) struct Generator {
    pub function: TableFunction,
    pub args: Vec<Expression>,
    /// Of a value.
    pub ty: DataType,
    pub outer: bool,
    /// Of the input's columns, those that are read above.
    pub keep: Vec<usize>,
    /// Whether the values are read above, and their numbers.
    pub columns: (bool, bool),
}

impl Generator {
    /// The rows for a batch, in batches of at most `limit`.
    pub fn batches(&self, batch: &Batch, limit: usize) -> Result<Box<dyn Iterator<Item = Result<Batch>> + '_>> {
        let args = self.args.iter().map(|arg| arg.evaluate(batch)).collect::<Result<Vec<_>>>()?;
        let kept = batch.columns_at(&self.keep);
        let limit = limit.clamp(1, max_repeats(&kept.columns));
        if self.function == TableFunction::Unnest {
            return Ok(Box::new(Unnest::new(self, &args, kept)?.batches(limit)));
        }
        let args = Args::new(self.function, &args, self.ty)?;
        let mut rows = Rows { args, batch: batch.rows, outer: self.outer, limit, row: 0, given: 0, cursor: None };
        Ok(Box::new(std::iter::from_fn(move || rows.next().transpose()).map(move |piece| self.batch(&kept, piece?))))
    }

    /// The columns of the node for some of the values.
    fn batch(&self, kept: &Batch, piece: Piece) -> Result<Batch> {
        let mut batch = gather_batch(kept, &piece.rows)?;
        batch.columns.extend(self.columns.0.then_some(piece.values));
        batch.columns.extend(self.columns.1.then(|| std::sync::Arc::new(piece.numbers) as ArrayRef));
        Ok(batch)
    }
}

/// Values with the row of each and its number among those of that row.
struct Piece {
    rows: UInt32Array,
    values: ArrayRef,
    numbers: Int64Array,
}

/// The arguments of the rows of a batch.
enum Args {
    Series { start: ArrayRef, stop: ArrayRef, step: ArrayRef, zone: Zone, whole: bool },
    Elements(Vec<ArrayRef>, DataType),
    Texts { texts: ArrayRef, by: text::By },
    Json { documents: ArrayRef, entries: bool },
}

impl Args {
    fn new(function: TableFunction, args: &[ArrayRef], ty: DataType) -> Result<Args> {
        let canonical = |at: usize, ty| match args.get(at) {
            Some(array) => crate::batch::canonical(array, ty),
            None => Err(crate::Error::Internal(format!("{function:?} lacks an argument"))),
        };
        Ok(match function {
            TableFunction::Series | TableFunction::Range => {
                let step = if ty == DataType::Timestamp { DataType::Interval } else { ty };
                let whole = function == TableFunction::Series;
                let zone = match args.get(3).filter(|names| !names.is_empty()) {
                    Some(names) => {
                        Zone::parse(crate::batch::canonical(&names.slice(0, 1), DataType::Utf8)?.as_string_view().value(0))?
                    }
                    None => Zone::UTC,
                };
                Args::Series { start: canonical(0, ty)?, stop: canonical(1, ty)?, step: canonical(2, step)?, zone, whole }
            }
            TableFunction::Unnest => return Err(crate::Error::Internal("unnest is not evaluated by row".to_owned())),
            TableFunction::Elements => Args::Elements((0..args.len()).map(|at| canonical(at, ty)).collect::<Result<_>>()?, ty),
            TableFunction::StringToTable | TableFunction::StringSplit | TableFunction::RegexpSplitToTable => {
                let arguments = (0..args.len()).map(|at| canonical(at, DataType::Utf8)).collect::<Result<Vec<_>>>()?;
                Args::Texts { texts: canonical(0, DataType::Utf8)?, by: text::By::new(function, &arguments)? }
            }
            TableFunction::JsonElements | TableFunction::JsonEntries => {
                Args::Json { documents: canonical(0, DataType::Utf8)?, entries: function == TableFunction::JsonEntries }
            }
        })
    }

    fn values(&self, room: usize) -> Values<'_> {
        match self {
            Args::Series { start, .. } => Values::numbers(start.data_type(), room),
            Args::Elements(elements, ty) => Values::elements(elements, *ty),
            Args::Texts { texts, .. } => Values::Pieces(texts.as_string_view(), Vec::with_capacity(room)),
            Args::Json { .. } => Values::texts(room),
        }
    }

    /// The values of a row, none of which has been given out.
    fn cursor(&self, row: usize) -> Result<Cursor> {
        Ok(match self {
            Args::Series { start, stop, step, zone, whole } => {
                Cursor::Series(Series::of_row(start, stop, step, *zone, row, *whole)?)
            }
            Args::Elements(..) => Cursor::Element(0),
            Args::Texts { texts, by } => Cursor::Pieces(by.pieces(texts.as_string_view(), row)?),
            Args::Json { documents, entries } => {
                let (documents, mut values) = (documents.as_string_view(), vec![]);
                if documents.is_valid(row) {
                    // Each element becomes a string of its own.
                    let document = documents.value(row).as_bytes();
                    let elements = memchr::memchr_iter(b',', document).count();
                    stoa_functions::budget::check_available(document.len() + elements * 2 * size_of::<String>())?;
                    let each = &mut |value: &str| values.push(value.to_owned());
                    let parts = if *entries { stoa_functions::json::entries } else { stoa_functions::json::elements };
                    parts(documents.value(row), each)?;
                }
                Cursor::Made(values.into_iter())
            }
        })
    }
}

/// Which values of a row are still to be given out.
enum Cursor {
    Series(Series),
    Element(usize),
    Pieces(Pieces),
    Made(std::vec::IntoIter<String>),
}

/// The values of a batch, row by row.
struct Rows {
    args: Args,
    /// Rows of the batch.
    batch: usize,
    outer: bool,
    limit: usize,
    row: usize,
    /// How many values the row has given out.
    given: i64,
    cursor: Option<Cursor>,
}

impl Rows {
    /// The next values; `None` at the end.
    fn next(&mut self) -> Result<Option<Piece>> {
        let room = self.limit.min(self.batch.saturating_sub(self.row).max(1024));
        let mut values = self.args.values(room);
        let (mut rows, mut numbers): (Vec<u32>, Vec<i64>) = (Vec::with_capacity(room), Vec::with_capacity(room));
        // Where rows without a value stand.
        let mut missing = Vec::new();
        while self.row < self.batch && rows.len() < self.limit {
            let mut cursor = match self.cursor.take() {
                Some(cursor) => cursor,
                None => self.args.cursor(self.row)?,
            };
            let wanted = self.limit - rows.len();
            let count = values.take(&self.args, self.row, &mut cursor, wanted);
            rows.resize(rows.len() + count, self.row as u32);
            numbers.extend((1..=count as i64).map(|number| self.given + number));
            self.given += count as i64;
            if count == wanted {
                self.cursor = Some(cursor);
                continue;
            }
            if self.outer && self.given == 0 {
                missing.push(rows.len());
                rows.push(self.row as u32);
                numbers.push(0);
                values.push_null();
            }
            (self.row, self.given) = (self.row + 1, 0);
        }
        if rows.is_empty() {
            return Ok(None);
        }
        let nulls = values::without(&missing, rows.len());
        let values = values.finish(nulls.clone())?;
        let numbers = arrow::array::PrimitiveArray::<Int64Type>::new(numbers.into(), nulls);
        Ok(Some(Piece { rows: rows.into(), values, numbers }))
    }
}

#[cfg(test)]
mod tests;
