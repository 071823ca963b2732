//! MySQL's column types that admit only some values of their stored type. Every write checks and normalizes values here.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Int16Array, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Float64Type, Int16Type, UInt64Type};
use stoa_types::internal::sql_type;
use stoa_types::{Declaration, EnumType};

use super::ColumnDef;

/// The values of a column.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Domain {
    Labels(EnumType),
    Bits(u64),
    /// Inclusive bounds.
    Range(f64, f64),
    /// `FLOAT(digits, scale)`.
    Rounded {
        digits: i32,
        scale: i32,
        unsigned: bool,
    },
    Year,
    /// Strings without trailing spaces.
    Trimmed,
    /// Bytes, padded with zeros to a length.
    Padded(usize),
    Geometry {
        code: u32,
        srid: Option<u32>,
    },
}

impl ColumnDef {
    /// The parts of its declared type.
    #[must_use]
    pub fn declaration(&self) -> Declaration<'_> {
        sql_type::form(&self.sql_type)
    }

    /// Whether it checks or normalizes values by a rule that those of `other` have not passed.
    #[must_use]
    pub fn restricts(&self, other: &ColumnDef) -> bool {
        self.domain().is_some_and(|domain| other.domain() != Some(domain))
    }

    /// The value, one row, of a column without a DEFAULT: the first label of a NOT NULL ENUM in declared order.
    #[must_use]
    pub fn implicit_default(&self) -> Option<ArrayRef> {
        let Domain::Labels(labels) = self.domain()? else { return None };
        let first = labels.labels().first().filter(|_| !self.nullable && !labels.is_set())?;
        Some(Arc::new(StringViewArray::from(vec![first.as_str()])))
    }

    pub(super) fn domain(&self) -> Option<Domain> {
        let declared = self.declaration();
        let Declaration { length, unsigned, strict, srid, .. } = declared;
        Some(match &self.ty {
            Arrow::Utf8View if strict && declared.is("CHAR") => Domain::Trimmed,
            Arrow::Utf8View if strict || declared.is("SET") => Domain::Labels(self.enum_type()?),
            Arrow::Binary if strict => Domain::Padded(usize::from(u8::try_from(length?).ok()?)),
            Arrow::Binary => Domain::Geometry { code: declared.geometry()?, srid },
            Arrow::UInt64 if declared.is("BIT") => Domain::Bits(length?),
            Arrow::Int16 if strict => Domain::Year,
            Arrow::Int32 if strict => Domain::Range(-8_388_608.0, 8_388_607.0),
            Arrow::UInt32 if strict => Domain::Range(0.0, 16_777_215.0),
            Arrow::Float32 | Arrow::Float64 if strict => {
                Domain::Rounded { digits: length?.min(255) as i32, scale: declared.scale?.min(255) as i32, unsigned }
            }
            ty if unsigned && (ty.is_floating() || ty.is_decimal()) => Domain::Range(0.0, f64::INFINITY),
            _ => return None,
        })
    }
}

impl Domain {
    /// Values of the column's Arrow type as they are stored, or the first row that has no such form.
    pub(super) fn apply(self, array: ArrayRef) -> Result<ArrayRef, usize> {
        match self {
            Domain::Labels(labels) => {
                mapped::<StringViewArray, _, _>(array.as_string_view().iter(), |text| labels.canonical(text))
            }
            Domain::Bits(width) => {
                check(array.as_primitive::<UInt64Type>().iter(), |bits| u64::from(64 - bits.leading_zeros()) <= width)?;
                Ok(array)
            }
            Domain::Range(least, most) => {
                let numbers = cast(&array, &Arrow::Float64).map_err(|_| 0usize)?;
                check(numbers.as_primitive::<Float64Type>().iter(), |number| (least..=most).contains(&number))?;
                Ok(array)
            }
            Domain::Rounded { digits, scale, unsigned } => {
                let (unit, limit) = (10f64.powi(scale), 10f64.powi(digits - scale));
                let round = |number: f64| number.floor() + ((number - number.floor()) * unit).round_ties_even() / unit;
                let numbers = cast(&array, &Arrow::Float64).map_err(|_| 0usize)?;
                let numbers = numbers.as_primitive::<Float64Type>();
                check(numbers.iter(), |number| round(number).abs() < limit && (!unsigned || number >= 0.0))?;
                cast(&numbers.unary::<_, Float64Type>(round), array.data_type()).map_err(|_| 0)
            }
            Domain::Year => mapped::<Int16Array, i16, i16>(array.as_primitive::<Int16Type>().iter(), |year| match year {
                1..=69 => Some(year + 2000),
                70..=99 => Some(year + 1900),
                0 | 1901..=2155 => Some(year),
                _ => None,
            }),
            Domain::Trimmed if !array.as_string_view().iter().flatten().any(|text| text.ends_with(' ')) => Ok(array),
            Domain::Trimmed => {
                mapped::<StringViewArray, _, _>(array.as_string_view().iter(), |text| Some(text.trim_end_matches(' ')))
            }
            Domain::Padded(length) => mapped::<BinaryArray, _, _>(array.as_binary::<i32>().iter(), |bytes| {
                let mut padded = bytes.to_vec();
                padded.resize(length.max(bytes.len()), 0);
                Some(padded)
            }),
            Domain::Geometry { code, srid } => {
                let fits = |(system, own): (u32, u32)| (code == 0 || code == own) && srid.is_none_or(|srid| srid == system);
                check(array.as_binary::<i32>().iter(), |bytes| geometry_header(bytes).is_some_and(fits))?;
                Ok(array)
            }
        }
    }
}

fn check<T>(mut values: impl Iterator<Item = Option<T>>, fits: impl Fn(T) -> bool) -> Result<(), usize> {
    values.position(|value| value.is_some_and(|value| !fits(value))).map_or(Ok(()), Err)
}

fn mapped<A: Array + FromIterator<Option<U>> + 'static, T, U>(
    values: impl Iterator<Item = Option<T>>,
    map: impl Fn(T) -> Option<U>,
) -> Result<ArrayRef, usize> {
    let values = values.enumerate().map(|(row, value)| value.map(|value| map(value).ok_or(row)).transpose());
    Ok(Arc::new(values.collect::<Result<Vec<_>, usize>>()?.into_iter().collect::<A>()))
}

/// The SRID and the type code of a geometry in MySQL's format: the SRID, then well-known binary.
fn geometry_header(bytes: &[u8]) -> Option<(u32, u32)> {
    let word = |at: usize| <[u8; 4]>::try_from(bytes.get(at..at + 4)?).ok();
    let code = match *bytes.get(4)? {
        0 => u32::from_be_bytes(word(5)?),
        1 => u32::from_le_bytes(word(5)?),
        _ => return None,
    };
    (1..=7).contains(&code).then_some((u32::from_le_bytes(word(0)?), code))
}
