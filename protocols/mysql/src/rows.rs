//! Rows from Arrow columns, as texts or in the binary form of prepared statements.

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BinaryViewArray, BooleanArray, Date32Array, Decimal32Array, Decimal64Array,
    Decimal128Array, Float32Array, Float64Array, Int8Array, Int16Array, Int32Array, Int64Array, RecordBatch, StringArray,
    StringViewArray, Time64MicrosecondArray, TimestampMicrosecondArray, UInt8Array, UInt16Array, UInt32Array, UInt64Array,
};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema, SchemaRef, TimeUnit};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use stoa_types::Charset;

use crate::{Cell, Error, Outgoing, Padding, Result};

/// How values are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// As texts: the results of queries.
    Text,
    /// Little-endian numbers: the results of prepared statements.
    Binary,
}

/// The rows of a batch.
#[derive(Debug)]
pub struct Rows {
    schema: SchemaRef,
    columns: Vec<Column>,
    rows: usize,
    form: Form,
    padding: Padding,
}

#[derive(Debug)]
struct Column {
    nulls: Option<NullBuffer>,
    values: Values,
}

/// The values of a column, by their type.
#[derive(Debug)]
enum Values {
    Null,
    Bool(BooleanArray),
    Int8(Int8Array),
    Int16(Int16Array),
    Int32(Int32Array),
    Int64(Int64Array),
    UInt8(UInt8Array),
    UInt16(UInt16Array),
    UInt32(UInt32Array),
    UInt64(UInt64Array),
    Float32(Float32Array),
    Float64(Float64Array),
    Decimal32(Decimal32Array, i8),
    Decimal64(Decimal64Array, i8),
    Decimal128(Decimal128Array, i8),
    Date(Date32Array),
    Time(Time64MicrosecondArray),
    Timestamp(TimestampMicrosecondArray),
    Text(StringArray),
    TextView(StringViewArray),
    Binary(BinaryArray),
    BinaryView(BinaryViewArray),
}

impl Rows {
    /// The rows of a batch in a form.
    ///
    /// # Errors
    /// If a column has values that have no text.
    pub fn new(batch: &RecordBatch, form: Form) -> Result<Rows> {
        let (schema, mut columns) = (batch.schema(), Vec::with_capacity(batch.num_columns()));
        for (field, array) in schema.fields().iter().zip(batch.columns()) {
            let values = values(array).map_err(|what| Error::Value { column: field.name().clone(), what })?;
            columns.push(Column { nulls: array.logical_nulls(), values });
        }
        Ok(Rows { schema, columns, rows: batch.num_rows(), form, padding: Padding::default() })
    }

    /// The same rows with padding, which applies to the text form.
    #[must_use]
    pub fn with_padding(self, padding: &Padding) -> Rows {
        Rows { padding: padding.clone(), ..self }
    }

    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// The values of a row.
    #[doc(hidden)]
    pub fn cells(&self, row: usize) -> impl Iterator<Item = Cell<'_>> {
        self.columns.iter().map(move |column| column.cell(row))
    }

    /// Writes a row.
    ///
    /// # Errors
    /// If a value has no form in the protocol: a year beyond 9999 in a binary row.
    pub fn write(&self, row: usize, out: &mut Outgoing) -> Result<()> {
        if out.charset == Charset::Utf8 {
            return write_padded_row(out, &self.schema, self.form, &self.padding, |column| self.columns[column].cell(row));
        }
        let converted = self.columns.iter().map(|column| match (&column.values, column.cell(row)) {
            (Values::Text(_) | Values::TextView(_), Cell::Bytes(text)) => Some(out.charset.encode(text)),
            _ => None,
        });
        let converted: Vec<_> = converted.collect();
        write_padded_row(out, &self.schema, self.form, &self.padding, |at| {
            converted[at].as_deref().map_or_else(|| self.columns[at].cell(row), Cell::Bytes)
        })
    }
}

/// Writes a row that has this value for each column of a schema.
///
/// # Errors
/// As [`Rows::write`].
pub fn write_row<'a>(out: &mut Outgoing, schema: &Schema, form: Form, cell: impl Fn(usize) -> Cell<'a>) -> Result<()> {
    write_padded_row(out, schema, form, &Padding::default(), cell)
}

/// The same with padding.
///
/// # Errors
/// As [`Rows::write`].
pub fn write_padded_row<'a>(
    out: &mut Outgoing,
    schema: &Schema,
    form: Form,
    padding: &Padding,
    cell: impl Fn(usize) -> Cell<'a>,
) -> Result<()> {
    let columns = schema.fields().len();
    out.try_packet(|out| {
        if form == Form::Text {
            (0..columns).for_each(|at| padding.write(at, cell(at), out));
            return Ok(());
        }
        let nulls = out.len() + 1;
        out.resize(nulls + (columns + 9) / 8, 0);
        for at in 0..columns {
            match cell(at) {
                Cell::Null => out[nulls + (at + 2) / 8] |= 1 << ((at + 2) % 8),
                value => value.binary(out).map_err(|what| Error::Value { column: schema.field(at).name().clone(), what })?,
            }
        }
        Ok(())
    })
}

/// The values of an array. What the protocol has no type for becomes text.
fn values(array: &ArrayRef) -> std::result::Result<Values, String> {
    macro_rules! primitive {
        ($variant:ident) => {
            Values::$variant(array.as_primitive().clone())
        };
    }
    Ok(match array.data_type() {
        DataType::Null => Values::Null,
        DataType::Boolean => Values::Bool(array.as_boolean().clone()),
        DataType::Int8 => primitive!(Int8),
        DataType::Int16 => primitive!(Int16),
        DataType::Int32 => primitive!(Int32),
        DataType::Int64 => primitive!(Int64),
        DataType::UInt8 => primitive!(UInt8),
        DataType::UInt16 => primitive!(UInt16),
        DataType::UInt32 => primitive!(UInt32),
        DataType::UInt64 => primitive!(UInt64),
        DataType::Float32 => primitive!(Float32),
        DataType::Float64 => primitive!(Float64),
        DataType::Decimal32(_, scale) => Values::Decimal32(array.as_primitive().clone(), *scale),
        DataType::Decimal64(_, scale) => Values::Decimal64(array.as_primitive().clone(), *scale),
        DataType::Decimal128(_, scale) => Values::Decimal128(array.as_primitive().clone(), *scale),
        DataType::Date32 => primitive!(Date),
        DataType::Time64(TimeUnit::Microsecond) => primitive!(Time),
        DataType::Timestamp(TimeUnit::Microsecond, _) => primitive!(Timestamp),
        DataType::Utf8 => Values::Text(array.as_string().clone()),
        DataType::Utf8View => Values::TextView(array.as_string_view().clone()),
        DataType::Binary => Values::Binary(array.as_binary().clone()),
        DataType::BinaryView => Values::BinaryView(array.as_binary_view().clone()),
        other => return values(&simpler(array, other)?),
    })
}

/// The same values in a type that has a form.
fn simpler(array: &ArrayRef, ty: &DataType) -> std::result::Result<ArrayRef, String> {
    let to = match ty {
        DataType::Dictionary(_, values) => (**values).clone(),
        DataType::LargeUtf8 => DataType::Utf8View,
        DataType::LargeBinary | DataType::FixedSizeBinary(_) => DataType::BinaryView,
        DataType::Date64 => DataType::Date32,
        DataType::Float16 => DataType::Float32,
        DataType::Time32(_) | DataType::Time64(_) => DataType::Time64(TimeUnit::Microsecond),
        DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Microsecond, zone.clone()),
        _ => {
            let options = FormatOptions::new();
            let texts = ArrayFormatter::try_new(array, &options).map_err(|e| e.to_string())?;
            let text = |row| array.is_valid(row).then(|| texts.value(row).try_to_string()).transpose();
            let texts: std::result::Result<StringArray, _> = (0..array.len()).map(text).collect();
            return Ok(std::sync::Arc::new(texts.map_err(|e| e.to_string())?));
        }
    };
    cast(array, &to).map_err(|e| e.to_string())
}

impl Column {
    #[inline(always)]
    fn cell(&self, row: usize) -> Cell<'_> {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return Cell::Null;
        }
        match &self.values {
            Values::Null => Cell::Null,
            Values::Bool(values) => Cell::Integer(values.value(row).into(), 1),
            Values::Int8(values) => Cell::Integer(values.value(row).into(), 1),
            Values::Int16(values) => Cell::Integer(values.value(row).into(), 2),
            Values::Int32(values) => Cell::Integer(values.value(row).into(), 4),
            Values::Int64(values) => Cell::Integer(values.value(row).into(), 8),
            Values::UInt8(values) => Cell::Integer(values.value(row).into(), 1),
            Values::UInt16(values) => Cell::Integer(values.value(row).into(), 2),
            Values::UInt32(values) => Cell::Integer(values.value(row).into(), 4),
            Values::UInt64(values) => Cell::Integer(values.value(row).into(), 8),
            Values::Float32(values) => Cell::Float32(values.value(row)),
            Values::Float64(values) => Cell::Float64(values.value(row)),
            Values::Decimal32(values, scale) => Cell::Decimal(values.value(row).into(), *scale),
            Values::Decimal64(values, scale) => Cell::Decimal(values.value(row).into(), *scale),
            Values::Decimal128(values, scale) => Cell::Decimal(values.value(row), *scale),
            Values::Date(values) => Cell::Date(values.value(row)),
            Values::Time(values) => Cell::Time(values.value(row)),
            Values::Timestamp(values) => Cell::Timestamp(values.value(row)),
            Values::Text(values) => Cell::Bytes(values.value(row).as_bytes()),
            Values::TextView(values) => Cell::Bytes(values.value(row).as_bytes()),
            Values::Binary(values) => Cell::Bytes(values.value(row)),
            Values::BinaryView(values) => Cell::Bytes(values.value(row)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{DictionaryArray, IntervalMonthDayNanoArray, LargeStringArray, TimestampSecondArray};
    use arrow::datatypes::{Int32Type, IntervalMonthDayNano};
    use proptest::prelude::*;

    use super::*;
    use crate::wire::{NULL, Reader};

    /// The payload of a row of one column.
    fn row(array: ArrayRef, row: usize, form: Form) -> Result<Vec<u8>> {
        let batch = RecordBatch::try_from_iter([("x", array)]).unwrap();
        let mut out = Outgoing::new(0);
        Rows::new(&batch, form)?.write(row, &mut out)?;
        Ok(out.take().split_off(4))
    }

    /// The value of a row of texts.
    fn text(array: ArrayRef, at: usize) -> Option<String> {
        let payload = row(array, at, Form::Text).unwrap();
        (payload != [NULL]).then(|| String::from_utf8(Reader(&payload).bytes().unwrap().to_vec()).unwrap())
    }

    #[test]
    fn every_type_has_a_text() {
        let decimals = Decimal128Array::from(vec![Some(-1250), None]).with_precision_and_scale(10, 2).unwrap();
        let small = Decimal64Array::from(vec![5]).with_precision_and_scale(10, 1).unwrap();
        let interval = IntervalMonthDayNanoArray::from(vec![IntervalMonthDayNano::new(1, 2, 0)]);
        let codes: DictionaryArray<Int32Type> = ["ada"].into_iter().collect();
        let columns: [(ArrayRef, &str); 14] = [
            (Arc::new(BooleanArray::from(vec![true])), "1"),
            (Arc::new(Int8Array::from(vec![-128])), "-128"),
            (Arc::new(UInt64Array::from(vec![u64::MAX])), "18446744073709551615"),
            (Arc::new(Float32Array::from(vec![0.1])), "0.1"),
            (Arc::new(Float64Array::from(vec![-1e300])), "-1e300"),
            (Arc::new(decimals.clone()), "-12.50"),
            (Arc::new(small), "0.5"),
            (Arc::new(Date32Array::from(vec![19_782])), "2024-02-29"),
            (Arc::new(Time64MicrosecondArray::from(vec![3_723_000_001])), "01:02:03.000001"),
            (Arc::new(TimestampSecondArray::from(vec![1])), "1970-01-01 00:00:01"),
            (Arc::new(LargeStringArray::from(vec!["é"])), "é"),
            (Arc::new(BinaryArray::from(vec![&b"raw"[..]])), "raw"),
            (Arc::new(interval), "1 mons 2 days"),
            (Arc::new(codes), "ada"),
        ];
        for (array, expected) in columns {
            assert_eq!(text(array.clone(), 0).as_deref(), Some(expected), "{}", array.data_type());
        }
        assert_eq!(text(Arc::new(decimals), 1), None);
        assert_eq!(text(Arc::new(arrow::array::NullArray::new(1)), 0), None);
    }

    #[test]
    fn binary_rows_have_little_endian_numbers() {
        let of = |array: ArrayRef| row(array, 0, Form::Binary).unwrap();
        assert_eq!(of(Arc::new(Int16Array::from(vec![-2]))), [0, 0, 0xfe, 0xff]);
        assert_eq!(of(Arc::new(Int16Array::from(vec![None]))), [0, 0b100]);
        assert_eq!(of(Arc::new(Date32Array::from(vec![19_782]))), [0, 0, 4, 0xe8, 0x07, 2, 29]);
        let time = |micros| of(Arc::new(TimestampMicrosecondArray::from(vec![micros])));
        assert_eq!(time(0), [0, 0, 4, 0xb2, 0x07, 1, 1]);
        assert_eq!(time(1_000_000), [0, 0, 7, 0xb2, 0x07, 1, 1, 0, 0, 1]);
        assert_eq!(time(1_000_002), [0, 0, 11, 0xb2, 0x07, 1, 1, 0, 0, 1, 2, 0, 0, 0]);
        let clock = |micros| of(Arc::new(Time64MicrosecondArray::from(vec![micros])));
        assert!(clock(-48 * 3_600_000_000).ends_with(&[8, 1, 2, 0, 0, 0, 0, 0, 0]));
        assert_eq!((clock(0), clock(3_723_000_000)), (vec![0, 0, 0], vec![0, 0, 8, 0, 0, 0, 0, 0, 1, 2, 3]));
        assert_eq!(clock(1), [0, 0, 12, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0]);
        let far = row(Arc::new(Date32Array::from(vec![i32::MAX])), 0, Form::Binary).unwrap_err();
        assert!(far.to_string().contains("column 'x' has a date in the year 5881580"), "{far}");
    }

    #[test]
    fn the_bitmap_of_nulls_has_room_for_every_column() {
        for columns in 1..20usize {
            let all = (0..columns).map(|at| (at.to_string(), Arc::new(Int8Array::from(vec![None::<i8>])) as ArrayRef));
            let batch = RecordBatch::try_from_iter(all).unwrap();
            let mut out = Outgoing::new(0);
            Rows::new(&batch, Form::Binary).unwrap().write(0, &mut out).unwrap();
            let payload = out.take().split_off(4);
            assert_eq!(payload.len(), 1 + (columns + 7 + 2) / 8);
            assert_eq!(payload.iter().map(|byte| byte.count_ones() as usize).sum::<usize>(), columns);
        }
    }

    proptest! {
        #[test]
        fn texts_read_as_their_values(ints in prop::collection::vec(any::<Option<i64>>(), 1..20), floats in prop::collection::vec(any::<f64>(), 1..20),
                                      texts in prop::collection::vec(".{0,300}", 1..5)) {
            let array: ArrayRef = Arc::new(Int64Array::from(ints.clone()));
            for (at, value) in ints.iter().enumerate() {
                prop_assert_eq!(text(array.clone(), at), value.map(|value| value.to_string()));
            }
            let array: ArrayRef = Arc::new(Float64Array::from(floats.clone()));
            for (at, value) in floats.iter().enumerate() {
                prop_assert_eq!(text(array.clone(), at).unwrap().parse::<f64>().unwrap().to_bits(), value.to_bits());
            }
            let array: ArrayRef = Arc::new(StringViewArray::from_iter_values(&texts));
            for (at, value) in texts.iter().enumerate() {
                prop_assert_eq!(text(array.clone(), at), Some(value.clone()));
            }
        }
    }
}
