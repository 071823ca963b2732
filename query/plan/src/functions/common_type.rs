//! The type in which values of several types meet.

use crate::{DataType, StructType};

/// The most digits of a DECIMAL.
const MAX_PRECISION: u8 = 38;

/// The type that holds the values of all types; `None` if there is none. A text takes the type of the others: it is read as that.
#[must_use]
pub fn common_type(types: &[DataType]) -> Option<DataType> {
    types.iter().copied().try_fold(DataType::Null, pair)
}

fn pair(a: DataType, b: DataType) -> Option<DataType> {
    use DataType::{Collated, Date, Enum, Float32, Float64, Instant, Json, JsonArray, JsonMember, Null, Timestamp, Utf8, Uuid};
    Some(match (a, b) {
        _ if a == b => a,
        (Null, ty) | (ty, Null) => ty,
        (DataType::Bit(a), DataType::Bit(b)) => DataType::Bit(a.max(b)),
        (DataType::Bit(_), ty) | (ty, DataType::Bit(_)) => return pair(DataType::UInt64, ty),
        (Enum(_), ty) | (ty, Enum(_)) => return pair(Utf8, ty),
        (Collated(a), Collated(b)) => Collated(a.combine(b)?),
        (ty @ Collated(_), Utf8) | (Utf8, ty @ Collated(_)) => ty,
        (Collated(_), ty) | (ty, Collated(_)) => return pair(Utf8, ty),
        // Not every string is a valid value of these types.
        (Utf8, ty) | (ty, Utf8) if ty == Uuid || is_document(ty) => Utf8,
        (JsonMember, _) | (_, JsonMember) => JsonMember,
        _ if is_document(a) || is_document(b) => {
            let is_array = |ty: DataType| ty == JsonArray || ty.element().is_some();
            nested(a, b).unwrap_or(if is_array(a) && is_array(b) { JsonArray } else { Json })
        }
        (Utf8, ty) | (ty, Utf8) => ty,
        (Date, Timestamp) | (Timestamp, Date) => Timestamp,
        (Date | Timestamp, Instant) | (Instant, Date | Timestamp) => Instant,
        _ if !a.is_numeric() || !b.is_numeric() => return None,
        (Float32 | Float64, _) | (_, Float32 | Float64) => Float64,
        _ if a.is_integer() && b.is_integer() => integers(a, b),
        _ => {
            let ((whole_a, scale_a), (whole_b, scale_b)) = (digits(a), digits(b));
            let scale = scale_a.max(scale_b);
            DataType::Decimal {
                precision: (whole_a.max(whole_b) + scale).min(MAX_PRECISION),
                scale: scale.min(MAX_PRECISION) as i8,
            }
        }
    })
}

/// Whether values of the type are JSON or convert to it implicitly.
fn is_document(ty: DataType) -> bool {
    ty.is_json() || ty.is_nested()
}

/// Whether `row` has the fields `f1`, `f2`, ... of a row constructor, which correspond to those of `named` by position.
#[must_use]
pub fn matches_by_position(row: StructType, named: StructType) -> bool {
    row.fields().len() == named.fields().len()
        && row.fields().iter().zip(1..).all(|((name, _), at)| named.position(name).is_none() && *name == format!("f{at}"))
}

/// Unifies two nested types of the same shape. Struct fields are matched by name and keep the order of `a`.
fn nested(a: DataType, b: DataType) -> Option<DataType> {
    match (a, b) {
        (DataType::Struct(row), DataType::Struct(named)) | (DataType::Struct(named), DataType::Struct(row))
            if matches_by_position(row, named) =>
        {
            let fields = named.fields().iter().zip(row.fields()).map(|((name, a), (_, b))| Some((name.clone(), child(*a, *b)?)));
            DataType::structure(fields.collect::<Option<_>>()?).ok()
        }
        (DataType::Struct(a), DataType::Struct(b)) if a.fields().len() == b.fields().len() => {
            let fields = a.fields().iter().enumerate().map(|(at, (name, ty))| {
                let (other_name, other) = &b.fields()[b.position(name)?];
                (a.position(other_name) == Some(at)).then_some((name.clone(), child(*ty, *other)?))
            });
            DataType::structure(fields.collect::<Option<_>>()?).ok()
        }
        (DataType::Map(a), DataType::Map(b)) => DataType::map(child(a.key(), b.key())?, child(a.value(), b.value())?).ok(),
        _ => DataType::list(child(a.element()?, b.element()?)?).check_limits().ok(),
    }
}

/// As [`pair`], but a string inside a nested value is not parsed implicitly.
fn child(a: DataType, b: DataType) -> Option<DataType> {
    let is_string = |ty: DataType| ty.stored() == DataType::Utf8 && !ty.is_json();
    pair(a, b).filter(|_| a == DataType::Null || b == DataType::Null || is_string(a) == is_string(b))
}

/// Digits before and behind the point.
fn digits(ty: DataType) -> (u8, u8) {
    match ty {
        DataType::Decimal { precision, scale } => (precision - scale.unsigned_abs(), scale.unsigned_abs()),
        DataType::Int8 | DataType::UInt8 => (3, 0),
        DataType::Int16 | DataType::UInt16 => (5, 0),
        DataType::Int32 | DataType::UInt32 => (10, 0),
        _ => (20, 0),
    }
}

/// The narrowest type of both; of the largest unsigned integers and signed ones it is a DECIMAL.
fn integers(a: DataType, b: DataType) -> DataType {
    use DataType::{Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64};
    let rank = |ty: DataType| match ty {
        Int8 => (true, 1),
        UInt8 => (false, 1),
        Int16 => (true, 2),
        UInt16 => (false, 2),
        Int32 => (true, 3),
        UInt32 => (false, 3),
        UInt64 => (false, 4),
        _ => (true, 4),
    };
    let ((signed_a, a), (signed_b, b)) = (rank(a), rank(b));
    let width = match (signed_a, signed_b) {
        (true, false) => a.max(b + 1),
        (false, true) => b.max(a + 1),
        _ => a.max(b),
    };
    match (width, signed_a || signed_b) {
        (1, true) => Int8,
        (1, false) => UInt8,
        (2, true) => Int16,
        (2, false) => UInt16,
        (3, true) => Int32,
        (3, false) => UInt32,
        (4, true) => Int64,
        (4, false) => UInt64,
        _ => DataType::Decimal { precision: 20, scale: 0 },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_type_holds_both() {
        use DataType::{Bool, Date, Float64, Int8, Int32, Int64, Null, Timestamp, UInt8, UInt32, UInt64, Utf8};
        let decimal = |precision, scale| DataType::Decimal { precision, scale };
        let cases = [
            (Int8, UInt8, Some(DataType::Int16)),
            (Int32, UInt32, Some(Int64)),
            (Int64, UInt64, Some(decimal(20, 0))),
            (Int64, decimal(4, 2), Some(decimal(22, 2))),
            (decimal(10, 0), decimal(5, 4), Some(decimal(14, 4))),
            (decimal(38, 0), Float64, Some(Float64)),
            (Date, Timestamp, Some(Timestamp)),
            (Date, Utf8, Some(Date)),
            (Null, Utf8, Some(Utf8)),
            (Null, Bool, Some(Bool)),
            (DataType::list(Int32), DataType::list(Int64), Some(DataType::list(Int64))),
            (DataType::list(Null), DataType::list(Utf8), Some(DataType::list(Utf8))),
            (DataType::list(Int32), DataType::list(Utf8), Some(DataType::JsonArray)),
            (DataType::list(Int32), DataType::Json, Some(DataType::Json)),
            (Date, Int32, None),
            (Bool, Int32, None),
        ];
        for (a, b, expected) in cases {
            assert_eq!((common_type(&[a, b]), common_type(&[b, a])), (expected, expected), "{a:?} and {b:?}");
        }
    }
}
