//! Excludes manifests and files by their partition values. A transform that keeps the order turns them into bounds of its source column,
//! and a bucket is compared with the hashes of the values that a filter lists. Other transforms exclude nothing.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringArray};
use arrow::datatypes::{DataType, Date32Type};
use stoa_files::Filters;
use stoa_files::internal::{Bounds, FieldType, TableSchema};
use stoa_plan::{DataType as SqlType, Literal, Value};

use super::binary::{self, MICROS_PER_DAY};
use super::metadata::PartitionSpec;
use crate::values::{above_prefix, bounds, integers, value_type};

const MICROS_PER_HOUR: i128 = MICROS_PER_DAY / 24;
/// Larger offsets from 1970 are outside the range of dates.
const MAX_MONTHS: i128 = 12 * 200_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transform {
    Identity,
    Bucket(u32),
    Truncate(u32),
    Year,
    Month,
    Day,
    Hour,
    Void,
    Unknown,
}

impl Transform {
    fn named(name: &str) -> Transform {
        let argument =
            |prefix: &str| name.strip_prefix(prefix)?.strip_suffix(']')?.parse::<u32>().ok().filter(|value| *value > 0);
        match name {
            "identity" => Transform::Identity,
            "year" => Transform::Year,
            "month" => Transform::Month,
            "day" => Transform::Day,
            "hour" => Transform::Hour,
            "void" => Transform::Void,
            _ if let Some(count) = argument("bucket[") => Transform::Bucket(count),
            _ if let Some(width) = argument("truncate[") => Transform::Truncate(width),
            _ => Transform::Unknown,
        }
    }

    /// The first microsecond of a unit of time.
    fn start(self, unit: i128) -> Option<i128> {
        let months = match self {
            Transform::Hour => return Some(unit * MICROS_PER_HOUR),
            Transform::Day => return Some(unit * MICROS_PER_DAY),
            Transform::Month => unit,
            _ => unit * 12,
        };
        let days = Date32Type::add_year_months_opt(0, (months.abs() < MAX_MONTHS).then_some(months as i32)?)?;
        Some(i128::from(days) * MICROS_PER_DAY)
    }
}

/// The values of a partition field in a manifest or a file.
#[derive(Clone, Copy)]
pub(super) struct Values<'a> {
    /// `None`: unknown, or there are none.
    pub range: Option<(&'a [u8], &'a [u8])>,
    pub may_have_nulls: bool,
    pub is_all_null: bool,
}

impl<'a> Values<'a> {
    pub const UNKNOWN: Values<'static> = Values { range: None, may_have_nulls: true, is_all_null: false };

    pub fn single(value: Option<&'a [u8]>) -> Values<'a> {
        Values { range: value.zip(value), may_have_nulls: value.is_none(), is_all_null: value.is_none() }
    }
}

/// A partition spec for one schema.
pub(super) struct Spec {
    /// With the position of the source, if that is a top-level field.
    fields: Vec<(Transform, Option<usize>)>,
}

impl Spec {
    pub fn new(spec: &PartitionSpec, schema: &TableSchema) -> Spec {
        let source = |id: Option<i32>| schema.fields().iter().position(|field| field.id == id);
        Spec { fields: spec.fields.iter().map(|field| (Transform::named(&field.transform), source(field.source_id))).collect() }
    }

    pub fn len(&self) -> usize {
        self.fields.len()
    }

    pub fn is_unpartitioned(&self) -> bool {
        self.fields.iter().all(|(transform, _)| *transform == Transform::Void)
    }

    /// The partition field that has the values of a field of the schema.
    pub fn identity_of(&self, field: usize) -> Option<usize> {
        self.fields.iter().position(|own| *own == (Transform::Identity, Some(field)))
    }

    /// For each part, whether its rows may pass. `values` has those of a partition field in each part.
    pub fn keep<'a>(
        &self,
        schema: &TableSchema,
        filters: &Filters,
        parts: usize,
        values: &dyn Fn(usize) -> Vec<Values<'a>>,
    ) -> Vec<bool> {
        let of_column = |name: &str| {
            let source = schema.position(name);
            self.fields.iter().enumerate().filter(move |(_, (_, own))| source.is_some() && *own == source)
        };
        let mut kept = vec![true; parts];
        // A column with several partition fields takes a round for each.
        let rounds = self.fields.iter().map(|(_, source)| self.fields.iter().filter(|(_, other)| other == source).count()).max();
        for round in 0..rounds.unwrap_or(0) {
            let passing = filters.keep(parts, &|name| {
                let (at, (transform, source)) = of_column(name).nth(round)?;
                source_bounds(*transform, &schema.fields()[(*source)?].ty, &values(at))
            });
            kept.iter_mut().zip(passing).for_each(|(kept, passes)| *kept &= passes);
        }
        for (name, keys) in filters.equalities() {
            for (at, (transform, source)) in of_column(name) {
                let (Transform::Bucket(count), Some(source)) = (transform, source) else { continue };
                let bucket = |key| Some(i64::from((hash(key, &schema.fields()[*source].ty)? & 0x7fff_ffff) % count));
                let Some(buckets) = keys.iter().map(bucket).collect::<Option<Vec<_>>>() else { continue };
                for (kept, values) in kept.iter_mut().zip(values(at)) {
                    let range = values.range.and_then(|(low, high)| Some(binary::long(low)?..=binary::long(high)?));
                    *kept &= !values.is_all_null && range.is_none_or(|range| buckets.iter().any(|bucket| range.contains(bucket)));
                }
            }
        }
        kept
    }
}

/// The bounds of a source column in parts with these partition values.
fn source_bounds(transform: Transform, ty: &FieldType, values: &[Values<'_>]) -> Option<Bounds> {
    let (FieldType::Scalar(declared), target) = (ty, value_type(ty)?) else { return None };
    let (lows, highs) = (values.iter().map(|part| Some(part.range?.0)), values.iter().map(|part| Some(part.range?.1)));
    let (min, max): (ArrayRef, ArrayRef) = match (transform, &target) {
        (Transform::Identity, _) => (binary::decode(ty, lows)?, binary::decode(ty, highs)?),
        (Transform::Truncate(width), DataType::Utf8) => {
            let above =
                |text: &str| if text.chars().count() < width as usize { Some(text.to_owned()) } else { above_prefix(text) };
            (
                binary::decode(ty, lows)?,
                Arc::new(highs.map(|bytes| above(std::str::from_utf8(bytes?).ok()?)).collect::<StringArray>()),
            )
        }
        (Transform::Void | Transform::Unknown | Transform::Bucket(_), _) => return None,
        _ => {
            let ranges: Vec<_> = values.iter().map(|part| integer_range(transform, declared, part.range?)).collect();
            let side = |pick: fn((i128, i128)) -> i128| integers(&target, ranges.iter().map(|range| range.map(pick)));
            (side(|range| range.0), side(|range| range.1))
        }
    };
    let nulls = values.iter().map(|part| u64::from(part.may_have_nulls)).collect::<Vec<_>>().into();
    bounds(min, max, nulls, |part| values[part].is_all_null)
}

/// The values of a source column that is stored as integers, for a range of partition values.
fn integer_range(transform: Transform, ty: &DataType, (low, high): (&[u8], &[u8])) -> Option<(i128, i128)> {
    if let Transform::Truncate(width) = transform {
        let (low, high) = (binary::integer(ty, low)?, binary::integer(ty, high)?);
        let end = high.checked_add(i128::from(width) - 1)?;
        // Java's truncation wraps around from the smallest integers to the largest ones.
        let may_have_wrapped = [i128::from(i32::MAX), i64::MAX.into()].iter().any(|max| (high..=end).contains(max));
        return ((ty.is_signed_integer() || matches!(ty, DataType::Decimal128(..))) && !may_have_wrapped).then_some((low, end));
    }
    let (low, high) = (i128::from(binary::long(low)?), i128::from(binary::long(high)?));
    // Early Java releases rounded times before 1970 up.
    let (start, end) = (transform.start(if low <= 0 { low - 1 } else { low })?, transform.start(high + 1)? - 1);
    match ty {
        DataType::Date32 => Some((start.div_euclid(MICROS_PER_DAY), end.div_euclid(MICROS_PER_DAY))),
        DataType::Timestamp(..) => Some((start, end)),
        _ => None,
    }
}

/// The Murmur3 hash of a constant in a column, if equal values are certain to have it too.
fn hash(key: &Literal, ty: &FieldType) -> Option<u32> {
    let FieldType::Scalar(ty) = ty else { return None };
    let bytes = match (&key.value, key.ty, ty) {
        (Value::Int(value), own, DataType::Int32 | DataType::Int64) if own.is_integer() => value.to_le_bytes().to_vec(),
        (Value::Int(value), SqlType::Date, DataType::Date32)
        | (Value::Int(value), SqlType::Timestamp | SqlType::Instant, DataType::Timestamp(..)) => value.to_le_bytes().to_vec(),
        (Value::Str(text), SqlType::Utf8, DataType::Utf8) => text.as_bytes().to_vec(),
        (Value::Decimal(value), SqlType::Decimal { scale, .. }, DataType::Decimal128(_, own)) if scale == *own => {
            let sign_bits = if *value < 0 { value.leading_ones() } else { value.leading_zeros() };
            value.to_be_bytes()[(sign_bits as usize - 1) / 8..].to_vec()
        }
        _ => return None,
    };
    Some(murmur3::murmur3_32_of_slice(&bytes, 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::TIMESTAMP;

    /// The examples are those of the specification's appendix B.
    #[test]
    fn hashes_are_those_of_the_specification() {
        for (ty, value, stored, expected) in [
            (SqlType::Int32, Value::Int(34), DataType::Int32, 2_017_239_379),
            (SqlType::Decimal { precision: 9, scale: 2 }, Value::Decimal(1420), DataType::Decimal128(9, 2), -500_754_589),
            (SqlType::Date, Value::Int(17_486), DataType::Date32, -653_330_422),
            (SqlType::Timestamp, Value::Int(1_510_871_468_000_000), TIMESTAMP, -2_047_944_441),
            (SqlType::Utf8, Value::Str("iceberg".into()), DataType::Utf8, 1_210_000_089),
        ] {
            assert_eq!(hash(&Literal { ty, value }, &FieldType::Scalar(stored)).map(u32::cast_signed), Some(expected), "{ty:?}");
        }
    }

    #[test]
    fn partition_values_bound_their_source() {
        let range =
            |transform, ty: &DataType, value: i32| integer_range(transform, ty, (&value.to_le_bytes(), &value.to_le_bytes()));
        assert_eq!(range(Transform::Month, &DataType::Date32, 1), Some((31, 58)));
        assert_eq!(range(Transform::Year, &DataType::Date32, -1), Some((-731, -1)));
        assert_eq!(range(Transform::Hour, &TIMESTAMP, 2), Some((2 * MICROS_PER_HOUR, 3 * MICROS_PER_HOUR - 1)));
        assert_eq!(range(Transform::Truncate(10), &DataType::Int64, -10), Some((-10, -1)));
        assert_eq!(range(Transform::Truncate(10), &DataType::Int64, i32::MAX - 1), None);
        assert_eq!(range(Transform::Year, &DataType::Date32, i32::MAX), None);
    }
}
