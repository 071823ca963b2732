//! Fast path for INSERT of plain literals: its rows without a plan.
//!
//! The fast path declines what it does not cover exactly (expressions, conversions that round or may fail, names in another
//! case), and [`crate::bind_insert`] decides. Otherwise its rows are those that the plan would yield.

mod reader;

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, ArrowPrimitiveType, BinaryArray, BooleanArray, Decimal64Array, Decimal128Array, NullBufferBuilder, PrimitiveArray,
    RecordBatch, StringViewBuilder, UInt32Array,
};
use arrow::compute::take;
use arrow::datatypes::{
    Date32Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, Time64MicrosecondType,
    TimestampMicrosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use arrow::datatypes::{Field, Schema, SchemaRef};
use chrono::{Datelike, NaiveDate, NaiveDateTime, NaiveTime, Timelike};
use stoa_plan::{DataType, Literal, ParameterId, Value};

pub(crate) use self::reader::Literals;
use self::reader::{Constant, Word};
use crate::lexeme::ClockCall;
use crate::{Catalog, Insert, TableColumn, TableInfo};

/// Numbers of up to this many digits are exact as DOUBLE.
const MAX_DIGITS: usize = 15;
/// Timestamps of these years have a form in nanoseconds too, which the front end may use.
const YEARS: std::ops::RangeInclusive<i32> = 1700..=2200;

/// Decodes the literals of a VALUES list straight into the columns of a table. Each cell is converted from its own type.
pub struct LiteralRows {
    table: TableInfo,
    /// For each column of the table.
    from: Vec<Origin>,
    /// The number of literals in a row.
    width: usize,
    is_utc: bool,
    schema: SchemaRef,
}

/// Where the values of a column come from.
pub(crate) enum Origin {
    Omitted,
    /// The literal at this position among those of a row.
    Cell(usize),
    /// The time of the statement, and the parameter that has it in later executions.
    Clock(Literal, Option<ParameterId>),
}

impl LiteralRows {
    /// As [`LiteralRows::of`]. `bind` evaluates a call for a column of a type.
    pub(crate) fn new(
        insert: &Insert,
        catalog: &dyn Catalog,
        bind: &mut dyn FnMut(ClockCall, DataType) -> Option<Origin>,
    ) -> Option<(LiteralRows, RecordBatch)> {
        let mut literals = Literals::read(insert.source.lexemes())?;
        if !literals.rest.next().is_none_or(|next| next.is("ON") || next.is("RETURNING")) {
            return None;
        }
        let table = catalog.table(&insert.table)?;
        if insert.source.dialect().has(crate::dialect::SqlMode::LATIN1)
            && table.columns.iter().any(|column| column.ty == DataType::Binary)
        {
            return None;
        }
        let from = sources(&table, &literals.columns)?;
        let width = if literals.columns.is_empty() { table.columns.len() } else { literals.columns.len() };
        if literals.rows.iter().any(|row| row.len() != width) {
            return None;
        }
        let first = &literals.rows[0];
        let cells: Vec<usize> = (0..width).filter(|at| !matches!(first[*at], Constant::Clock(_))).collect();
        // If the shape has no rows, only the binder's plan can be cached.
        let takes_calls = insert.source.shape().is_none_or(|shape| shape.cells > 0);
        let origin = |(from, column): (Option<usize>, &TableColumn)| match from.map(|at| (at, first[at])) {
            None => Some(Origin::Omitted),
            Some((at, Constant::Clock(call))) if takes_calls && literals.rows.iter().all(|row| row[at] == first[at]) => {
                bind(call, column.ty)
            }
            Some((at, _)) => cells.binary_search(&at).ok().map(Origin::Cell),
        };
        let from = from.into_iter().zip(&table.columns).map(origin).collect::<Option<_>>()?;
        let fields = table.columns.iter().map(|own| Field::new(&own.name, own.ty.to_arrow(), own.nullable || own.filled));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let is_utc =
            table.columns.iter().any(|own| own.ty == DataType::Instant) && catalog.session().zone == stoa_functions::Zone::UTC;
        let decoder = LiteralRows { table, from, width: cells.len(), is_utc, schema };
        let rows = decoder.decode(literals.rows.len(), &[], |row, at| literals.rows[row][cells[at]])?;
        Some((decoder, rows))
    }

    /// The rows of another VALUES list for the same columns, from its cells in the order of the text. `None` if the binder has to decide.
    #[must_use]
    pub fn read(&self, cells: &[Literal], parameters: &[(ParameterId, Literal)]) -> Option<RecordBatch> {
        let rows = cells.len().checked_div(self.width).filter(|rows| rows * self.width == cells.len())?;
        self.decode(rows, parameters, |row, at| Constant::of(&cells[row * self.width + at]))
    }

    fn decode<'a>(
        &self,
        rows: usize,
        parameters: &[(ParameterId, Literal)],
        cell: impl Fn(usize, usize) -> Constant<'a>,
    ) -> Option<RecordBatch> {
        let mut arrays = Vec::with_capacity(self.from.len());
        let repeated = |value: &ArrayRef| take(value, &UInt32Array::from(vec![0; rows]), None).ok();
        for (column, from) in self.table.columns.iter().zip(&self.from) {
            let values: Vec<Constant<'_>> = match (from, &column.default) {
                (Origin::Cell(at), _) => (0..rows).map(|row| cell(row, *at)).collect(),
                (Origin::Omitted, None) => vec![Constant::Null; rows],
                (Origin::Omitted, Some(default)) => {
                    arrays.push(repeated(default)?);
                    continue;
                }
                (Origin::Clock(first, id), _) => {
                    let time = parameters.iter().find(|(own, _)| Some(*own) == *id).map_or(first, |(_, time)| time);
                    arrays.push(repeated(&stoa_functions::array_of(time).ok()?)?);
                    continue;
                }
            };
            if !column.nullable && !column.filled && values.contains(&Constant::Null) {
                return None;
            }
            let is_utc = column.ty == DataType::Instant && self.is_utc;
            arrays.push(array(if is_utc { DataType::Timestamp } else { column.ty }, &values)?);
        }
        RecordBatch::try_new(self.schema.clone(), arrays).ok()
    }
}

/// For each column of the table, which of the given values it takes.
fn sources(table: &TableInfo, columns: &[Word<'_>]) -> Option<Vec<Option<usize>>> {
    if columns.is_empty() {
        return Some((0..table.columns.len()).map(Some).collect());
    }
    let mut from = vec![None; table.columns.len()];
    for (at, word) in columns.iter().enumerate() {
        let name = word.folded()?;
        let column = table.columns.iter().position(|column| column.name == name)?;
        if from[column].replace(at).is_some() {
            return None;
        }
    }
    // Unquoted names may mean a column whose name is not in lower case.
    let lower = |name: &str| !name.contains(|c: char| !c.is_ascii() || c.is_ascii_uppercase());
    table.columns.iter().all(|column| lower(&column.name)).then_some(from)
}

/// Values as a column of a type; `None` if one is not exactly a value of it.
fn array(ty: DataType, values: &[Constant<'_>]) -> Option<ArrayRef> {
    Some(match ty {
        DataType::Bool => Arc::new(BooleanArray::from(all(values, |value| match value {
            Constant::Bool(value) => Some(value),
            _ => None,
        })?)),
        DataType::Int8 => integers::<Int8Type>(values)?,
        DataType::Int16 => integers::<Int16Type>(values)?,
        DataType::Int32 => integers::<Int32Type>(values)?,
        DataType::Int64 => integers::<Int64Type>(values)?,
        DataType::UInt8 => integers::<UInt8Type>(values)?,
        DataType::UInt16 => integers::<UInt16Type>(values)?,
        DataType::UInt32 => integers::<UInt32Type>(values)?,
        DataType::UInt64 => integers::<UInt64Type>(values)?,
        DataType::Float32 => primitive::<Float32Type>(values, |value| Some(float(value)? as f32).filter(|v| v.is_finite()))?,
        DataType::Float64 => primitive::<Float64Type>(values, float)?,
        DataType::Decimal { precision, scale } => {
            let decimals = all(values, |value| decimal(value, precision, scale))?;
            if precision > 18 {
                Arc::new(Decimal128Array::from(decimals).with_precision_and_scale(precision, scale).ok()?)
            } else {
                let small = |value: Option<i128>| value.map(i64::try_from).transpose().ok();
                let decimals = decimals.into_iter().map(small).collect::<Option<Vec<Option<i64>>>>()?;
                Arc::new(Decimal64Array::from(decimals).with_precision_and_scale(precision, scale).ok()?)
            }
        }
        // The binder reads PostgreSQL's array literals.
        DataType::JsonArray
            if values.iter().any(|value| matches!(value, Constant::Text(text, _) if text.trim_start().starts_with('{'))) =>
        {
            return None;
        }
        DataType::Utf8 | DataType::Collated(_) | DataType::Json | DataType::JsonArray | DataType::Enum(_) | DataType::Uuid => {
            strings(all(values, |value| match value {
                Constant::Text(text, false) => Some(Cow::Borrowed(text)),
                Constant::Text(text, true) => Some(Cow::Owned(text.replace("''", "'"))),
                _ => None,
            })?)
        }
        DataType::Date => primitive::<Date32Type>(values, |value| match value {
            Constant::Text(text, false) | Constant::Date(text) => days(date(text)?),
            Constant::Typed(Literal { ty: DataType::Date, value: Value::Int(days) }) => (*days).try_into().ok(),
            _ => None,
        })?,
        DataType::Timestamp => primitive::<TimestampMicrosecondType>(values, |value| match value {
            Constant::Text(text, false) | Constant::Timestamp(text) => Some(timestamp(text)?.and_utc().timestamp_micros()),
            Constant::Typed(Literal { ty: DataType::Timestamp, value: Value::Int(micros) }) => Some(*micros),
            _ => None,
        })?,
        DataType::Time => primitive::<Time64MicrosecondType>(values, |value| match value {
            Constant::Text(text, false) | Constant::Time(text) => {
                let time = clock(text)?;
                Some(i64::from(time.num_seconds_from_midnight()) * 1_000_000 + i64::from(time.nanosecond()) / 1000)
            }
            _ => None,
        })?,
        DataType::Binary => Arc::new(BinaryArray::from_iter(all(values, |value| match value {
            Constant::Bytes(digits) => crate::constants::bytes(digits),
            Constant::Typed(Literal { ty: DataType::Binary, value: Value::Bytes(bytes) }) => Some(bytes.clone()),
            _ => None,
        })?)),
        DataType::Interval => stoa_functions::cast(&array(DataType::Utf8, values)?, &ty.to_arrow(), false).ok()?,
        _ if ty.is_nested() && !ty.contains(&|leaf| leaf == DataType::Instant) => {
            stoa_functions::from_json_text(&array(DataType::Utf8, values)?, ty, false, None).ok()?
        }
        _ => return None,
    })
}

/// The default builder would allocate 16 KiB for the first long string.
fn strings(texts: Vec<Option<Cow<'_, str>>>) -> ArrayRef {
    let bytes = texts.iter().flatten().map(|text| text.len()).sum::<usize>().clamp(1, 2 << 20);
    let mut builder = StringViewBuilder::with_capacity(texts.len()).with_fixed_block_size(bytes as u32);
    builder.extend(texts);
    Arc::new(builder.finish())
}

/// The values of what is not NULL; `None` if one has none.
fn all<'a, T>(values: &[Constant<'a>], value: impl Fn(Constant<'a>) -> Option<T>) -> Option<Vec<Option<T>>> {
    let one = |constant: &Constant<'a>| match constant {
        Constant::Null => Some(None),
        constant => value(*constant).map(Some),
    };
    values.iter().map(one).collect()
}

fn primitive<T: ArrowPrimitiveType>(
    values: &[Constant<'_>],
    value: impl Fn(Constant<'_>) -> Option<T::Native>,
) -> Option<ArrayRef> {
    let (mut natives, mut nulls) = (Vec::with_capacity(values.len()), NullBufferBuilder::new(values.len()));
    for constant in values {
        let is_valid = !matches!(constant, Constant::Null);
        natives.push(if is_valid { value(*constant)? } else { T::Native::default() });
        nulls.append(is_valid);
    }
    Some(Arc::new(PrimitiveArray::<T>::new(natives.into(), nulls.finish())))
}

fn integers<T: ArrowPrimitiveType<Native: TryFrom<i128>>>(values: &[Constant<'_>]) -> Option<ArrayRef> {
    primitive::<T>(values, |value| T::Native::try_from(integer(value)?).ok())
}

fn integer(value: Constant<'_>) -> Option<i128> {
    let (digits, negative) = match value {
        Constant::Number(digits, negative) => (digits, negative),
        Constant::Typed(Literal { ty, value: Value::Int(number) }) if ty.is_integer() => return Some((*number).into()),
        Constant::Typed(Literal { ty, value: Value::UInt(number) }) if ty.is_integer() => return Some((*number).into()),
        _ => return None,
    };
    if !is_digits(digits) {
        return None;
    }
    let number = i128::from(digits.parse::<u64>().ok()?);
    Some(if negative { -number } else { number })
}

/// A number of few digits: without its point, and how many digits follow that.
fn scaled(value: Constant<'_>) -> Option<(i64, u32)> {
    let Constant::Number(digits, negative) = value else {
        let (number, scale) = match value {
            Constant::Typed(Literal { ty: DataType::Decimal { scale, .. }, value: Value::Decimal(number) }) => (*number, *scale),
            _ => (integer(value)?, 0),
        };
        let scale = u32::try_from(scale).ok().filter(|scale| (*scale as usize) < MAX_DIGITS)?;
        return (number.unsigned_abs() < 10u128.pow(MAX_DIGITS as u32)).then_some((number as i64, scale));
    };
    let (whole, fraction) = match digits.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (digits, None),
    };
    if !is_digits(whole) || !fraction.is_none_or(is_digits) {
        return None;
    }
    let fraction = fraction.unwrap_or_default();
    if whole.len() + fraction.len() > MAX_DIGITS {
        return None;
    }
    let number = whole.bytes().chain(fraction.bytes()).fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
    Some((if negative { -number } else { number }, fraction.len() as u32))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The number that is written at a place of a text.
fn number_at(text: &str, place: std::ops::Range<usize>) -> Option<u32> {
    text.get(place).filter(|part| is_digits(part))?.parse().ok()
}

/// A number with an exponent is a DOUBLE. Of others, both parts are exact, so that the quotient is the nearest DOUBLE.
fn float(value: Constant<'_>) -> Option<f64> {
    if let Constant::Typed(Literal { ty: DataType::Float64, value: Value::Float(number) }) = value {
        return number.is_finite().then_some(*number);
    }
    if let Constant::Number(digits, negative) = value
        && digits.contains(['e', 'E'])
    {
        let number = digits.parse::<f64>().ok().filter(|number| number.is_finite())?;
        return Some(if negative { -number } else { number });
    }
    let (number, scale) = scaled(value)?;
    Some(number as f64 / 10i64.pow(scale) as f64)
}

fn decimal(value: Constant<'_>, precision: u8, scale: i8) -> Option<i128> {
    let (number, given) = scaled(value)?;
    let more = u32::try_from(scale).ok()?.checked_sub(given)?;
    let number = i128::from(number).checked_mul(10i128.checked_pow(more)?)?;
    (number.unsigned_abs() < 10u128.checked_pow(precision.into())?).then_some(number)
}

/// `YYYY-MM-DD`.
fn date(text: &str) -> Option<NaiveDate> {
    let bytes = text.as_bytes();
    if bytes.len() != 10 || bytes[4] != b'-' || bytes[7] != b'-' {
        return None;
    }
    let year = number_at(text, 0..4)?.try_into().ok()?;
    let date = NaiveDate::from_ymd_opt(year, number_at(text, 5..7)?, number_at(text, 8..10)?)?;
    YEARS.contains(&date.year()).then_some(date)
}

fn days(date: NaiveDate) -> Option<i32> {
    i32::try_from(date.signed_duration_since(NaiveDate::from_ymd_opt(1970, 1, 1)?).num_days()).ok()
}

/// `YYYY-MM-DD HH:MM:SS`, with up to six digits of a second.
fn timestamp(text: &str) -> Option<NaiveDateTime> {
    let (day, time) = text.split_once(' ')?;
    Some(date(day)?.and_time(clock(time)?))
}

/// `HH:MM:SS`, with up to six digits of a second.
fn clock(text: &str) -> Option<NaiveTime> {
    let bytes = text.as_bytes();
    if bytes.len() < 8 || bytes[2] != b':' || bytes[5] != b':' {
        return None;
    }
    let micros = match text.get(8..)? {
        "" => 0,
        rest => {
            let fraction = rest.strip_prefix('.').filter(|digits| is_digits(digits) && digits.len() <= 6)?;
            fraction.parse::<u32>().ok()? * 10u32.pow(6 - u32::try_from(fraction.len()).ok()?)
        }
    };
    NaiveTime::from_hms_micro_opt(number_at(text, 0..2)?, number_at(text, 3..5)?, number_at(text, 6..8)?, micros)
}
