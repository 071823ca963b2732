//! Texts as values in the types of a table.
//!
//! The parsers here decode the notations of files, and are fast paths of the assignment cast for the usual forms of values. The cast itself
//! gets every text that they decline.

mod dates;
mod declined;
mod forms;
mod numbers;
mod strings;
pub(crate) mod temporal;
mod years;

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, BinaryBuilder, BooleanArray, BooleanBufferBuilder, PrimitiveArray, StringViewArray,
    StringViewBuilder, UInt64Array,
};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{
    DataType, Date32Type, Decimal64Type, Decimal128Type, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type,
    Time64MicrosecondType, TimeUnit, TimestampMicrosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use stoa_functions::internal::mysql::is_year;
use stoa_kernels::calendar::{ZERO_DAY, ZERO_TIMESTAMP};

use stoa_error::Cause;
use stoa_functions::Conversion;
pub(crate) use stoa_functions::internal::Misfit as TypeMismatch;
use stoa_plan::types::internal::sql_type;

pub(crate) use self::dates::orders;
pub(crate) use self::forms::{Forms, is_null_word, unsigned, without_currency};
pub(crate) use self::numbers::{float, integer, is_code, keeps_digits};
pub(crate) use self::temporal::{date, timestamp};
pub use self::years::{year_text, year_values};
use crate::Column as Target;
use crate::arrays::convert_rows;
use crate::json::JsonShape;
use crate::mysql_times::{is_zero_date, long_time};

/// Characters of `YYYY-MM-DD`.
const DATE: usize = 10;
/// Characters of a value that a message shows.
const SHOWN: usize = 60;
/// Ends the message about a date in another format.
pub(crate) const DATE_FORMAT_HINT: &str = ": use --date-format to set the order of day and month";

/// The texts of one column.
pub(crate) trait Column<'a>: Copy {
    /// Number of rows.
    fn rows(self) -> usize;

    /// The text of a row; `None`: NULL.
    fn get(self, row: usize) -> Option<&'a [u8]>;

    /// The same with any bytes that follow it in memory, which allow loads of a fixed size, and its length.
    #[inline]
    fn with_rest(self, row: usize) -> Option<(&'a [u8], usize)> {
        self.get(row).map(|text| (text, text.len()))
    }

    /// Whether the text of a row was in quotes.
    fn is_quoted(self, _row: usize) -> bool {
        false
    }
}

impl<'a> Column<'a> for &[Option<&'a [u8]>] {
    fn rows(self) -> usize {
        self.len()
    }

    fn get(self, row: usize) -> Option<&'a [u8]> {
        self[row]
    }
}

impl<'a> Column<'a> for &'a StringViewArray {
    fn rows(self) -> usize {
        self.len()
    }

    fn get(self, row: usize) -> Option<&'a [u8]> {
        self.is_valid(row).then(|| self.value(row).as_bytes())
    }
}

/// Fails at the first NULL of a NOT NULL column.
pub(crate) fn check_nulls(array: ArrayRef, column: &Target) -> Result<ArrayRef, TypeMismatch> {
    if !column.nullable && array.null_count() > 0 {
        let row = (0..array.len()).find(|row| array.is_null(*row)).unwrap_or(0);
        return Err(TypeMismatch { row, what: "NULL in a NOT NULL column".into(), cause: Cause::NullValue });
    }
    Ok(array)
}

/// How texts become values.
#[derive(Clone, Copy)]
pub(crate) struct Texts<C> {
    pub column: C,
    /// An empty text is NULL where the type has no empty value.
    pub empty_is_null: bool,
    /// The type was inferred from other rows: what it would change without a word does not fit.
    pub inferred: bool,
    /// How numbers and dates are written.
    pub forms: Forms,
}

impl<'a, C: Column<'a>> Texts<C> {
    /// The texts of which values are made that are neither texts nor bytes.
    fn values(self) -> impl Iterator<Item = Option<&'a [u8]>> {
        (0..self.column.rows()).map(move |row| self.column.get(row).filter(|text| !(self.empty_is_null && text.is_empty())))
    }

    /// The values of a column of a table.
    pub fn array_of(self, column: &Target) -> Result<ArrayRef, TypeMismatch> {
        let array = match column.nested_type() {
            Some(ty) => self.nested(ty, column)?,
            None if self.forms.raw_bytes.is_some()
                && column.ty == DataType::UInt64
                && sql_type::form(&column.sql_type).is("BIT") =>
            {
                self.bits().map_err(|row| TypeMismatch { cause: Cause::OutOfRange, ..self.mismatch(row, column) })?
            }
            None if is_year(&column.ty, &column.sql_type) => self.years(column)?,
            None => self.array(&column.ty, column.is_instant()).or_else(|row| self.with_cast(row, column))?,
        };
        let array = check_nulls(array, column)?;
        if let Some(limit) = column.max_length.filter(|_| column.ty == DataType::Utf8View)
            && let Some((row, length)) = self.too_long(limit)
        {
            let what = format!("a value of length {length} is too long for {}", column.column_type());
            return Err(TypeMismatch { row, what, cause: Cause::TooLong });
        }
        Ok(array)
    }

    /// The values of a YEAR column. In MySQL's format, which has raw bytes, every field is a string.
    fn years(self, column: &Target) -> Result<ArrayRef, TypeMismatch> {
        let Texts { column: fields, empty_is_null, inferred, forms } = self;
        let year = |row: usize| fields.get(row).map(|text| year_text(text, forms.raw_bytes.is_some() || fields.is_quoted(row)));
        let years: Vec<Option<&[u8]>> = (0..fields.rows()).map(year).collect();
        let texts = Texts { column: years.as_slice(), empty_is_null, inferred, forms };
        texts.array(&column.ty, false).or_else(|row| texts.with_cast(row, column))
    }

    /// Parses JSON as lists, structs or maps.
    fn nested(self, ty: stoa_plan::DataType, column: &Target) -> Result<ArrayRef, TypeMismatch> {
        // A cast would round numbers and convert strings.
        let mut inferred = self.inferred.then(|| JsonShape::of(ty));
        let mut texts = StringViewBuilder::with_capacity(self.column.rows());
        for (row, text) in self.values().enumerate() {
            let checked =
                |text| std::str::from_utf8(text).ok().filter(|_| !inferred.as_mut().is_some_and(|shape| shape.widen(text)));
            texts.append_option(text.map(checked).map(|text| text.ok_or_else(|| self.mismatch(row, column))).transpose()?);
        }
        let texts: ArrayRef = Arc::new(texts.finish());
        let conversion = Conversion { zone: self.forms.casts.zone, ..Conversion::default() };
        convert_rows(&texts, |rows| conversion.apply(rows, stoa_plan::DataType::Utf8, ty))
    }

    /// The first text of more than `limit` characters, and how many it has.
    fn too_long(self, limit: usize) -> Option<(usize, usize)> {
        // No text has more characters than bytes, so that few are counted.
        let texts = (0..self.column.rows()).filter_map(|row| Some((row, self.column.get(row)?)));
        let long = texts.filter(|(_, text)| text.len() > limit);
        long.map(|(row, text)| (row, String::from_utf8_lossy(text).chars().count())).find(|(_, length)| *length > limit)
    }

    fn mismatch(self, row: usize, column: &Target) -> TypeMismatch {
        let text = self.column.get(row).unwrap_or_default();
        let Ok(value) = std::str::from_utf8(text) else {
            return TypeMismatch { row, what: crate::input::not_utf8(text), cause: Cause::NoText };
        };
        let more = if value.chars().nth(SHOWN).is_some() { "..." } else { "" };
        let shown: String = value.chars().take(SHOWN).collect();
        let way_out = match &column.ty {
            DataType::Binary => ": binary values must be hexadecimal",
            _ if self.inferred => ", the type inferred from the first rows",
            DataType::Date32 | DataType::Timestamp(..) if !dates::orders(text).orders.is_empty() => DATE_FORMAT_HINT,
            _ => "",
        };
        let what = format!("'{shown}{more}' is not a valid {}{way_out}", column.column_type());
        TypeMismatch { row, what, cause: Cause::of_value(value, column.ty.is_numeric()) }
    }

    /// The column's values, or the first row that does not fit. `moments`: the zones behind times count.
    fn array(self, ty: &DataType, moments: bool) -> Result<ArrayRef, usize> {
        let exact = self.inferred;
        let decimal = |precision: u8, scale: i8| move |text: &[u8]| numbers::decimal(text, (precision, scale), exact);
        Ok(match ty {
            DataType::Boolean => self.booleans()?,
            DataType::Int8 => self.integers::<Int8Type>()?,
            DataType::Int16 => self.integers::<Int16Type>()?,
            DataType::Int32 => self.integers::<Int32Type>()?,
            DataType::Int64 => self.integers::<Int64Type>()?,
            DataType::UInt8 => self.integers::<UInt8Type>()?,
            DataType::UInt16 => self.integers::<UInt16Type>()?,
            DataType::UInt32 => self.integers::<UInt32Type>()?,
            DataType::UInt64 => self.integers::<UInt64Type>()?,
            DataType::Float32 => Arc::new(self.numbers::<Float32Type>(|text| numbers::float(text, |v: &f32| v.is_infinite()))?),
            DataType::Float64 => {
                let is_small = |value: f64| value.abs() < numbers::EXACT || !self.inferred;
                let keeps = |text: &[u8], value: f64| is_small(value) || keeps_digits(text, value);
                Arc::new(self.numbers::<Float64Type>(|text| numbers::double(text).filter(|value| keeps(text, *value)))?)
            }
            DataType::Decimal64(p, s) => {
                let read = decimal(*p, *s);
                let values = self.numbers::<Decimal64Type>(|text| read(text)?.try_into().ok())?;
                Arc::new(values.with_precision_and_scale(*p, *s).map_err(|_| 0usize)?)
            }
            DataType::Decimal128(p, s) => {
                let values = self.numbers::<Decimal128Type>(decimal(*p, *s))?;
                Arc::new(values.with_precision_and_scale(*p, *s).map_err(|_| 0usize)?)
            }
            DataType::Date32 => {
                let has_time = |text: &[u8]| self.inferred && temporal::has_time(text, self.forms.dates);
                let read =
                    |text: &[u8]| temporal::stored_date(text, &self.forms).filter(|_| text.len() <= DATE || !has_time(text));
                let zero = |text: &[u8]| (!self.inferred && is_zero_date(text)).then_some(ZERO_DAY as i32);
                Arc::new(self.primitive::<Date32Type>(|text| read(text).or_else(|| zero(text)))?)
            }
            DataType::Time64(TimeUnit::Microsecond) => {
                let read = |text: &[u8]| {
                    temporal::stored_time(text, self.forms.casts).or_else(|| long_time(text).filter(|_| !self.inferred))
                };
                Arc::new(self.primitive::<Time64MicrosecondType>(read)?)
            }
            DataType::Timestamp(TimeUnit::Microsecond, None) => {
                let read = |text: &[u8]| {
                    temporal::stored_timestamp(text, &self.forms, moments, self.inferred)
                        .or_else(|| (!self.inferred && is_zero_date(text)).then_some(ZERO_TIMESTAMP))
                };
                Arc::new(self.primitive::<TimestampMicrosecondType>(read)?)
            }
            DataType::Binary if self.forms.raw_bytes.is_some() => self.raw_bytes(),
            DataType::Binary => self.bytes()?,
            DataType::Interval(_) => {
                let (values, Texts { empty_is_null, inferred, forms, .. }) = (Vec::from_iter(self.values()), self);
                Texts { column: values.as_slice(), empty_is_null, inferred, forms }.texts()?
            }
            // Types that are none of these are cast by the writer.
            _ => self.texts()?,
        })
    }

    /// Whether a text that is no value stands for NULL.
    #[cold]
    fn null(self, text: &[u8]) -> bool {
        self.forms.null_words && is_null_word(text.trim_ascii())
    }

    fn integers<T>(self) -> Result<ArrayRef, usize>
    where
        T: ArrowPrimitiveType,
        T::Native: TryFrom<i64> + TryFrom<i128>,
    {
        Ok(Arc::new(self.numbers::<T>(numbers::integer)?))
    }

    fn numbers<T: ArrowPrimitiveType>(
        self,
        read: impl Fn(&[u8]) -> Option<T::Native> + Copy,
    ) -> Result<PrimitiveArray<T>, usize> {
        match self.bare_numbers(read) {
            // Only a declared type drops currency symbols.
            Err(row) if !self.inferred && self.column.get(row).and_then(without_currency).is_some() => {
                let mut plain = Vec::new();
                self.primitive(|text| read(self.forms.plain(without_currency(text).as_deref().unwrap_or(text), &mut plain)?))
            }
            numbers => numbers,
        }
    }

    fn bare_numbers<T: ArrowPrimitiveType>(self, read: impl Fn(&[u8]) -> Option<T::Native>) -> Result<PrimitiveArray<T>, usize> {
        let mut plain = Vec::new();
        if !self.forms.has_plain_numbers() {
            return self.primitive(|text| read(self.forms.plain(text, &mut plain)?).filter(|_| !self.inferred || !is_code(text)));
        }
        if self.inferred {
            return self.primitive(|text| {
                read(text)
                    .filter(|_| !is_code(text))
                    .or_else(|| read(self.forms.plain(unsigned(text).map(|_| text)?, &mut plain)?))
            });
        }
        self.primitive(|text| read(text).or_else(|| read(self.forms.plain(unsigned(text).map(|_| text)?, &mut plain)?)))
    }

    fn primitive<T: ArrowPrimitiveType>(
        self,
        mut read: impl FnMut(&[u8]) -> Option<T::Native>,
    ) -> Result<PrimitiveArray<T>, usize> {
        let (mut values, mut nulls) = (vec![T::Native::default(); self.column.rows()], Vec::new());
        for (row, value) in values.iter_mut().enumerate() {
            match self.column.get(row).filter(|text| !(self.empty_is_null && text.is_empty())) {
                Some(text) if let Some(read) = read(text) => *value = read,
                Some(text) if !self.null(text) => return Err(row),
                _ => nulls.push(row),
            }
        }
        Ok(PrimitiveArray::new(values.into(), null_buffer(self.column.rows(), &nulls)))
    }

    fn booleans(self) -> Result<ArrayRef, usize> {
        let value = |text: &[u8]| numbers::boolean(text).map(Some).or_else(|| self.null(text).then_some(None));
        let read = |(row, text): (usize, Option<&[u8]>)| text.map_or(Ok(None), |text| value(text).ok_or(row));
        Ok(Arc::new(self.values().enumerate().map(read).collect::<Result<BooleanArray, usize>>()?))
    }

    fn texts(self) -> Result<ArrayRef, usize> {
        Ok(Arc::new(strings::array(self.column)?))
    }

    fn raw_bytes(self) -> ArrayRef {
        let mut values = BinaryBuilder::new();
        for row in 0..self.column.rows() {
            values.append_option(self.column.get(row).map(|field| self.forms.undecoded(field)));
        }
        Arc::new(values.finish())
    }

    /// Big-endian bytes as numbers.
    fn bits(self) -> Result<ArrayRef, usize> {
        let number = |field: &[u8]| {
            self.forms.undecoded(field).iter().try_fold(0u64, |bits, byte| Some(bits.checked_mul(256)? | u64::from(*byte)))
        };
        let values = self.values().enumerate().map(|(row, field)| field.map(|field| number(field).ok_or(row)).transpose());
        Ok(Arc::new(values.collect::<Result<UInt64Array, usize>>()?))
    }

    fn bytes(self) -> Result<ArrayRef, usize> {
        let (mut values, mut value) = (BinaryBuilder::new(), Vec::new());
        for row in 0..self.column.rows() {
            value.clear();
            let read = self.column.get(row).map(|text| numbers::bytes(text, &mut value).ok_or(row)).transpose()?;
            values.append_option(read.map(|()| &value));
        }
        Ok(Arc::new(values.finish()))
    }
}

/// The validity of `rows` rows, given the numbers of those that are NULL.
fn null_buffer(rows: usize, nulls: &[usize]) -> Option<NullBuffer> {
    nulls.first()?;
    let mut valid = BooleanBufferBuilder::new(rows);
    valid.append_n(rows, true);
    nulls.iter().for_each(|row| valid.set_bit(*row, false));
    Some(valid.finish().into())
}
