//! Values as they look in every textual format.

use std::io;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Date32Type, TimeUnit, TimestampMicrosecondType};
use arrow::util::display::{ArrayFormatter, FormatOptions};

use crate::printable;

const FORMAT: FormatOptions<'static> = FormatOptions::new().with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));
/// Dates within so many days of 1970 are inside the calendar of the formatter, which reports the others.
const NEAR_DAYS: u64 = 90_000_000;
const MICROS_PER_DAY: u64 = 86_400_000_000;

/// The values of a batch as texts.
pub struct Texts<'a> {
    batch: &'a RecordBatch,
    columns: Vec<ColumnTexts<'a>>,
}

enum ColumnTexts<'a> {
    Formatter(ArrayFormatter<'a>, Option<NullBuffer>),
    Strings(StringViewArray),
}

impl<'a> Texts<'a> {
    /// The texts of a batch.
    ///
    /// # Errors
    /// If a type has no text.
    pub fn new(batch: &'a RecordBatch) -> io::Result<Texts<'a>> {
        let printed = printable(batch).map_err(io::Error::other)?;
        let columns = batch.columns().iter().zip(printed.columns()).map(|(column, printed)| {
            if *printed.data_type() == DataType::Utf8View || has_fast_cast(printed) {
                Ok(ColumnTexts::Strings(stoa_functions::cast(printed, &DataType::Utf8View, false)?.as_string_view().clone()))
            } else {
                ArrayFormatter::try_new(column.as_ref(), &FORMAT).map(|own| ColumnTexts::Formatter(own, column.logical_nulls()))
            }
        });
        Ok(Texts { batch, columns: columns.collect::<Result<_, _>>().map_err(io::Error::other)? })
    }

    /// Writes a value behind what `out` has; false if it is NULL.
    ///
    /// # Errors
    /// If it has no text.
    pub fn write(&self, row: usize, column: usize, out: &mut String) -> io::Result<bool> {
        Ok(self.get(row, column, &mut String::new())?.map(|text| out.push_str(text)).is_some())
    }

    /// A value, which may be written to `scratch`; `None` if it is NULL.
    #[inline]
    pub(super) fn get<'t>(&'t self, row: usize, column: usize, scratch: &'t mut String) -> io::Result<Option<&'t str>> {
        match &self.columns[column] {
            ColumnTexts::Strings(strings) => Ok(strings.is_valid(row).then(|| strings.value(row))),
            ColumnTexts::Formatter(_, Some(nulls)) if nulls.is_null(row) => Ok(None),
            ColumnTexts::Formatter(formatter, _) => {
                scratch.clear();
                formatter.value(row).write(scratch).map_err(|_| self.out_of_range(column))?;
                Ok(Some(scratch))
            }
        }
    }

    /// Only dates and timestamps reach further than what can be written.
    fn out_of_range(&self, column: usize) -> io::Error {
        let name = self.batch.schema_ref().field(column).name();
        io::Error::other(format!("column '{name}' has a date out of range: the limit is 262,142 years from year 0"))
    }
}

/// Whether the cast to text, which works on whole columns, gives the texts of the formatter.
fn has_fast_cast(column: &ArrayRef) -> bool {
    match column.data_type() {
        DataType::Date32 => {
            column.as_primitive::<Date32Type>().values().iter().all(|day| u64::from(day.unsigned_abs()) < NEAR_DAYS)
        }
        DataType::Timestamp(TimeUnit::Microsecond, None) => {
            let times = column.as_primitive::<TimestampMicrosecondType>().values();
            times.iter().all(|micros| micros.unsigned_abs() < NEAR_DAYS * MICROS_PER_DAY)
        }
        ty => ty.is_signed_integer() || matches!(ty, DataType::Decimal64(..)),
    }
}

/// Whether a text has one of some bytes. It has no early exit, so that the compiler can vectorize it.
#[inline]
pub(super) fn has_any(text: &str, is_special: impl Fn(u8) -> bool) -> bool {
    text.bytes().fold(false, |found, byte| found | is_special(byte))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Date32Array, Decimal64Array, Int8Array, Int64Array, TimestampMicrosecondArray};

    use super::*;

    #[test]
    fn casts_and_the_formatter_agree() {
        let numbers = [0, 1, -1, 1000, 1_500_000, -719_529, 2_932_897, 89_999_999, -89_999_999];
        let values = |scale: i64| numbers.into_iter().map(move |number: i64| Some(number * scale)).chain([None]);
        let columns: [ArrayRef; 7] = [
            Arc::new(Int64Array::from_iter(values(1))),
            Arc::new(Int64Array::from_iter(values(100_000_000_000))),
            Arc::new(Int8Array::from_iter(values(1).map(|value| value.map(|value| value as i8)))),
            Arc::new(Date32Array::from_iter(values(1).map(|day| day.map(|day| day as i32)))),
            Arc::new(Decimal64Array::from_iter(values(1)).with_precision_and_scale(18, 4).unwrap()),
            Arc::new(TimestampMicrosecondArray::from_iter(values(1))),
            Arc::new(TimestampMicrosecondArray::from_iter(values(86_399_999_000))),
        ];
        for column in columns {
            assert!(has_fast_cast(&column));
            let batch = RecordBatch::try_from_iter([("x", column.clone())]).unwrap();
            let (texts, formatter) = (Texts::new(&batch).unwrap(), ArrayFormatter::try_new(&column, &FORMAT).unwrap());
            for row in 0..column.len() {
                let expected = column.is_valid(row).then(|| formatter.value(row).to_string());
                assert_eq!(texts.get(row, 0, &mut String::new()).unwrap(), expected.as_deref());
            }
        }
    }
}
