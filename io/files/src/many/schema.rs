//! The columns of several files by their names, in types that keep the values of all.

use stoa_plan::DataType;

/// A column of a file; no type: the rows that were looked at have no value in it.
pub(crate) type Found = (String, Option<DataType>);

/// Adds the columns of another file.
pub(super) fn unite(columns: &mut Vec<Found>, others: Vec<Found>) {
    unite_with(columns, others, wider);
}

/// The same for the types of `native_types`.
pub(super) fn unite_native(columns: &mut Vec<Found>, others: Vec<Found>) {
    unite_with(columns, others, |one, other| {
        let is_document = |ty: DataType| ty.is_nested() || ty.is_json();
        common(one, other).unwrap_or(if is_document(one) && is_document(other) { DataType::Json } else { DataType::Utf8 })
    });
}

/// A type that has the values of both without printing them. Struct fields are matched by name.
fn common(one: DataType, other: DataType) -> Option<DataType> {
    let child = |one, other| common(one, other).unwrap_or(DataType::Json);
    let is_text = |ty: DataType| ty.stored() == DataType::Utf8 && !ty.is_json();
    match (one, other) {
        _ if one == other => Some(one),
        _ if is_text(one) && is_text(other) => Some(DataType::Utf8),
        _ if let (Some(one), Some(other)) = (one.element(), other.element()) => Some(DataType::list(child(one, other))),
        (DataType::Map(one), DataType::Map(other)) => {
            DataType::map(common(one.key(), other.key())?, child(one.value(), other.value())).ok()
        }
        (DataType::Struct(one), DataType::Struct(other)) => {
            let mut fields = one.fields().to_vec();
            for (name, ty) in other.fields() {
                match fields.iter_mut().find(|(known, _)| known == name) {
                    Some((_, known)) => *known = child(*known, *ty),
                    None => fields.push((name.clone(), *ty)),
                }
            }
            DataType::structure(fields).ok()
        }
        _ => Some(wider(one.stored(), other.stored())).filter(|ty| *ty != DataType::Utf8),
    }
}

fn unite_with(columns: &mut Vec<Found>, others: Vec<Found>, wider: fn(DataType, DataType) -> DataType) {
    for (name, ty) in others {
        match columns.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(&name)) {
            Some((_, known)) => {
                *known = match (*known, ty) {
                    (Some(one), Some(other)) => Some(wider(one, other)),
                    (one, other) => one.or(other),
                };
            }
            None => columns.push((name, ty)),
        }
    }
}

/// A type that has the values of both.
pub(super) fn wider(one: DataType, other: DataType) -> DataType {
    const EXACT: u8 = 38;
    if one == other {
        return one;
    }
    // Digits in front of the point, and behind it.
    let digits = |ty: DataType| match ty {
        DataType::Int8 | DataType::UInt8 => Some((3, 0)),
        DataType::Int16 | DataType::UInt16 => Some((5, 0)),
        DataType::Int32 | DataType::UInt32 => Some((10, 0)),
        DataType::Int64 => Some((19, 0)),
        DataType::UInt64 => Some((20, 0)),
        DataType::Decimal { precision, scale } => Some((precision.saturating_sub(scale.unsigned_abs()), scale.unsigned_abs())),
        _ => None,
    };
    match (one, other) {
        (DataType::Null, ty) | (ty, DataType::Null) => ty,
        (DataType::Date, DataType::Timestamp) | (DataType::Timestamp, DataType::Date) => DataType::Timestamp,
        (one, other) if one.is_integer() && other.is_integer() && one != DataType::UInt64 && other != DataType::UInt64 => {
            DataType::Int64
        }
        (one, other) if one.is_numeric() && other.is_numeric() => match (digits(one), digits(other)) {
            (Some((whole, behind)), Some((others, fraction))) if whole.max(others) + behind.max(fraction) <= EXACT => {
                let scale = behind.max(fraction);
                DataType::Decimal { precision: whole.max(others) + scale, scale: scale as i8 }
            }
            _ => DataType::Float64,
        },
        _ => DataType::Utf8,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_keep_the_values_of_all_files() {
        let decimal = |precision, scale| DataType::Decimal { precision, scale };
        for (one, other, both) in [
            (DataType::Int64, DataType::Float64, DataType::Float64),
            (DataType::Int32, DataType::UInt32, DataType::Int64),
            (DataType::Int64, DataType::UInt64, decimal(20, 0)),
            (decimal(15, 2), DataType::Int32, decimal(15, 2)),
            (decimal(15, 2), decimal(10, 4), decimal(17, 4)),
            (decimal(38, 0), decimal(10, 4), DataType::Float64),
            (DataType::Date, DataType::Timestamp, DataType::Timestamp),
            (DataType::Int64, DataType::Utf8, DataType::Utf8),
            (DataType::Date, DataType::Int64, DataType::Utf8),
        ] {
            assert_eq!((wider(one, other), wider(other, one)), (both, both), "{one:?} {other:?}");
        }
        let mut columns = vec![("a".to_owned(), None), ("b".to_owned(), Some(DataType::Date))];
        unite(&mut columns, vec![("B".into(), None), ("c".into(), None), ("A".into(), Some(DataType::Bool))]);
        assert_eq!(columns, [("a".into(), Some(DataType::Bool)), ("b".into(), Some(DataType::Date)), ("c".into(), None)]);
    }
}
