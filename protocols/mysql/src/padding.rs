//! The zeros that declarations add to values in text rows: ZEROFILL, `DATETIME(3)`, `DOUBLE(8,2)`.

use std::iter::repeat_n;

use arrow::datatypes::{Field, Schema};
use stoa_types::ColumnDescription;

use crate::{Cell, Column};

/// The longest value whose length takes one byte.
const MAX_WIDTH: u32 = 250;

/// The padding of the columns of a result. By default there is none.
#[derive(Clone, Debug, Default)]
pub struct Padding(Vec<Zeros>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Zeros {
    width: usize,
    decimals: usize,
}

impl Padding {
    /// The padding that the descriptions of these columns ask for.
    #[must_use]
    pub fn of(schema: &Schema) -> Padding {
        let mut columns = vec![];
        for (at, field) in schema.fields().iter().enumerate() {
            if let Some(zeros) = Zeros::of(field) {
                columns.resize(at, Zeros::default());
                columns.push(zeros);
            }
        }
        Padding(columns)
    }

    /// Writes the value of a column as text.
    #[inline(always)]
    pub(crate) fn write(&self, column: usize, cell: Cell<'_>, out: &mut Vec<u8>) {
        if let Some(zeros) = self.0.get(column)
            && *zeros != Zeros::default()
            && !matches!(cell, Cell::Null | Cell::Bytes(_))
        {
            let start = out.len();
            zeros.rounded(cell).text(out);
            zeros.pad(out, start);
        } else {
            cell.text(out);
        }
    }
}

impl Zeros {
    fn of(field: &Field) -> Option<Zeros> {
        let description = ColumnDescription::of(field)?;
        let width =
            if description.flags & ColumnDescription::ZEROFILL == 0 { 0 } else { Column::of(field).length.min(MAX_WIDTH) };
        let zeros = Zeros { width: width as usize, decimals: description.decimals.map_or(0, |digits| digits.min(30).into()) };
        (zeros != Zeros::default()).then_some(zeros)
    }

    /// A sum of rounded numbers has more digits than they have.
    fn rounded(self, cell: Cell<'_>) -> Cell<'_> {
        match cell {
            Cell::Float64(value) if self.decimals > 0 => {
                Cell::Float64(format!("{value:.0$}", self.decimals).parse().unwrap_or(value))
            }
            other => other,
        }
    }

    /// Pads the last value, whose length is at `start`. No digit other than zero is ever removed.
    fn pad(self, out: &mut Vec<u8>, start: usize) {
        let first = start + 1;
        // An exponent, infinity or NaN.
        if out[first..].iter().any(u8::is_ascii_alphabetic) {
            return;
        }
        if self.decimals > 0 {
            let point = out[first..].iter().position(|byte| *byte == b'.').map_or(out.len(), |at| first + at);
            if point == out.len() {
                out.push(b'.');
            }
            let end = point + 1 + self.decimals;
            if out.iter().skip(end).all(|byte| *byte == b'0') {
                out.resize(end, b'0');
            }
        }
        if out[first] != b'-' {
            let missing = self.width.saturating_sub(out.len() - first);
            out.extend(repeat_n(b'0', missing));
            out[first..].rotate_right(missing);
        }
        out[start] = (out.len() - first) as u8;
    }
}
