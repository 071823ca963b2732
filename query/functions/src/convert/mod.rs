//! Casts from and to nested types.
//!
//! A cast converts one level at a time, with one call of a scalar kernel per leaf column. Values below a NULL are removed first, so they
//! cannot fail. The path of a bad value is assembled while its error returns through the levels.

mod leaves;
mod mismatch;
mod read;
mod tokens;
mod write;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, FixedSizeListArray, MapArray, StructArray, UInt32Array};
use arrow::array::{make_comparator, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::compute::{SortOptions, nullif, take};
use arrow::datatypes::DataType as Arrow;
use stoa_plan::functions::matches_by_position;
use stoa_plan::{DataType, MapType, StructType};

use crate::arguments::Arguments;
use crate::flattened::Flattened;
use crate::{Result, Zone, refused};
use mismatch::{Converted, Mismatch};

/// The options of a cast.
#[derive(Clone, Copy, Debug)]
pub struct Conversion<'a> {
    /// TRY_CAST: the innermost nullable value that does not fit becomes NULL.
    pub safe: bool,
    /// The column that errors name.
    pub column: Option<&'a str>,
    /// The zone in which TIMESTAMPTZ values are printed, and read if they have no offset.
    pub zone: Zone,
    /// Writes NaN and infinities as strings even in JSON, and TIMESTAMPTZ with an offset, so that they read back unchanged.
    pub lossless: bool,
}

impl Default for Conversion<'_> {
    fn default() -> Self {
        Conversion { safe: false, column: None, zone: Zone::UTC, lossless: false }
    }
}

/// Casts between logical types, in UTC. The result has the type `to.to_arrow()`.
///
/// # Errors
/// The first value that does not fit, with its path, and casts that do not exist.
pub fn convert(array: &ArrayRef, from: DataType, to: DataType, safe: bool, column: Option<&str>) -> Result<ArrayRef> {
    Conversion { safe, column, ..Conversion::default() }.apply(array, from, to)
}

/// Nested values as JSON text.
///
/// # Errors
/// If the array has no logical type, or memory runs out.
pub fn to_json_text(array: &ArrayRef) -> Result<ArrayRef> {
    convert(array, logical_type(array.data_type())?, DataType::Json, false, None)
}

/// Parses JSON, or the text forms of PostgreSQL and DuckDB, as nested values.
///
/// # Errors
/// As [`convert`].
pub fn from_json_text(array: &ArrayRef, to: DataType, safe: bool, column: Option<&str>) -> Result<ArrayRef> {
    convert(array, DataType::Utf8, to, safe, column)
}

pub(crate) fn cast_in_zone(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if (1..arguments.len()).any(|at| arguments.is_column(at)) {
        return refused("the options of a cast must be constants");
    }
    let flag = |at| arguments.values::<arrow::datatypes::Int64Type>(at).at(0) != 0;
    let (zone, safe, to_text) = (Zone::parse(arguments.texts(2).at(0))?, flag(3), flag(4));
    let from = logical_type(arguments.array(0).data_type())?;
    let to = if to_text { DataType::Utf8 } else { target_type(arguments.array(1).data_type())? };
    Conversion { safe, zone, ..Conversion::default() }.apply(arguments.array(0), from, to)
}

pub(crate) fn logical_type(ty: &Arrow) -> Result<DataType> {
    DataType::from_arrow(ty).map_or_else(|| refused(format!("values of type {ty} cannot be cast")), Ok)
}

/// The target of a nested cast in a plan, where TEXT and JSON have one Arrow type. It stands for JSON.
pub(crate) fn target_type(ty: &Arrow) -> Result<DataType> {
    logical_type(ty).map(|ty| if ty == DataType::Utf8 { DataType::Json } else { ty })
}

/// Whether a cast exists. It may still fail for some values.
#[must_use]
pub fn can_convert(from: DataType, to: DataType) -> bool {
    use DataType as T;
    match (from, to) {
        (T::Null, _) => true,
        _ if from == to || is_text(from) || is_text(to) => true,
        _ if let (Some(from), Some(to)) = (from.element(), to.element()) => can_convert(from, to),
        (T::Struct(from), T::Struct(to)) => field_sources(from, to).is_some_and(|sources| {
            sources.iter().zip(to.fields()).all(|(source, (_, to))| source.is_none_or(|at| can_convert(from.fields()[at].1, *to)))
        }),
        (T::Map(from), T::Map(to)) => can_convert(from.key(), to.key()) && can_convert(from.value(), to.value()),
        (T::Struct(from), T::Map(to)) => from.fields().iter().all(|(_, from)| can_convert(*from, to.value())),
        (T::Map(from), T::Struct(to)) => to.fields().iter().all(|(_, to)| can_convert(from.value(), *to)),
        _ if from.is_nested() || to.is_nested() => false,
        (_, T::Date | T::Time | T::Timestamp | T::Instant | T::Interval) if from.is_numeric() => false,
        (T::Bool, T::Decimal { .. }) | (T::Decimal { .. }, T::Bool) => true,
        (T::Date, _) if to.is_integer() => true,
        _ => arrow::compute::can_cast_types(&from.to_arrow(), &to.to_arrow()),
    }
}

/// Whether a cast discards a field of a struct at any level.
#[must_use]
pub fn drops_fields(from: DataType, to: DataType) -> bool {
    let (DataType::Struct(own), DataType::Struct(target)) = (from, to) else {
        let same_kind = std::mem::discriminant(&from) == std::mem::discriminant(&to);
        return same_kind && from.children().into_iter().zip(to.children()).any(|(from, to)| drops_fields(from, to));
    };
    let sources = field_sources(own, target).unwrap_or_default();
    own.fields().iter().enumerate().any(|(at, (_, from))| {
        sources.iter().position(|source| *source == Some(at)).is_none_or(|field| drops_fields(*from, target.fields()[field].1))
    })
}

fn is_text(ty: DataType) -> bool {
    ty.is_json() || matches!(ty, DataType::Utf8 | DataType::Collated(_))
}

/// The source of each target field: by name, or by position for the fields `f1`, `f2`, ... of a row constructor.
fn field_sources(from: StructType, to: StructType) -> Option<Vec<Option<usize>>> {
    let by_name: Vec<_> = to.fields().iter().map(|(name, _)| from.position(name)).collect();
    if by_name.iter().any(Option::is_some) {
        return Some(by_name);
    }
    (matches_by_position(from, to) || matches_by_position(to, from)).then(|| (0..by_name.len()).map(Some).collect())
}

/// A field of a struct array, with NULL where the struct is NULL.
fn field_values(structs: &StructArray, at: usize) -> Result<ArrayRef> {
    let field = structs.column(at);
    match structs.nulls().filter(|nulls| nulls.null_count() > 0 && *field.data_type() != Arrow::Null) {
        Some(nulls) => nullif(field, &BooleanArray::from(!nulls.inner())),
        None => Ok(field.clone()),
    }
}

impl Conversion<'_> {
    /// Casts an array whose logical type is `from`.
    ///
    /// # Errors
    /// As [`convert`].
    pub fn apply(self, array: &ArrayRef, from: DataType, to: DataType) -> Result<ArrayRef> {
        self.apply_with_row(array, from, to).map_err(|(_, error)| error)
    }

    /// As [`Conversion::apply`], for callers that report the row.
    ///
    /// # Errors
    /// The error, with the index of the row if a value caused it.
    pub fn apply_with_row(
        self,
        array: &ArrayRef,
        from: DataType,
        to: DataType,
    ) -> std::result::Result<ArrayRef, (Option<usize>, arrow::error::ArrowError)> {
        self.values(array, from, to).map_err(|mismatch| mismatch.into_error(self.column))
    }

    fn values(self, array: &ArrayRef, from: DataType, to: DataType) -> Converted {
        use DataType as T;
        if from == to && *array.data_type() == to.to_arrow() {
            return Ok(array.clone());
        }
        match (from, to) {
            _ if *array.data_type() == Arrow::Null => Ok(new_null_array(&to.to_arrow(), array.len())),
            _ if !from.is_nested() && !to.is_nested() => self.scalars(array, from, to),
            _ if is_text(to) => Ok(self.write(array, from, to)?),
            _ if is_text(from) => self.read(array, to),
            _ if let (Some(own), Some(element)) = (from.element(), to.element()) => {
                let lists = Flattened::new(array)?;
                let elements = self.values(&lists.elements, own, element).map_err(|bad| bad.in_list(&lists.offsets))?;
                self.lists(Flattened { elements, ..lists }, element, to)
            }
            (T::Struct(own), T::Struct(target))
                if let (Some(structs), Some(sources)) = (array.as_struct_opt(), field_sources(own, target)) =>
            {
                let field = |((name, ty), source): (&(String, DataType), Option<usize>)| match source {
                    Some(at) => {
                        self.values(&field_values(structs, at)?, own.fields()[at].1, *ty).map_err(|bad| bad.in_field(name))
                    }
                    None => Ok(new_null_array(&ty.to_arrow(), array.len())),
                };
                let fields = target.fields().iter().zip(sources).map(field).collect::<Converted<_>>()?;
                Ok(Arc::new(StructArray::try_new(target.arrow_fields(), fields, array.nulls().cloned())?))
            }
            (T::Map(own), T::Map(target)) if array.as_map_opt().is_some() => {
                let maps = Flattened::new(array)?;
                let entries = maps.elements.as_struct();
                let located = |bad: Mismatch| bad.in_map(&maps.offsets, entries.column(0));
                let keys = self.values(entries.column(0), own.key(), target.key()).map_err(located)?;
                let values = self.values(entries.column(1), own.value(), target.value()).map_err(located)?;
                self.maps(Flattened { elements: keys, ..maps }, values, target)
            }
            // Both are JSON objects.
            (T::Struct(_), T::Map(_)) | (T::Map(_), T::Struct(_)) => {
                self.read(&Conversion { lossless: true, ..self }.write(array, from, T::Json)?, to)
            }
            _ => Ok(refused(format!("cannot cast {} to {}", from.name(), to.name()))?),
        }
    }

    /// Fails for a row, unless the cast is safe and the caller makes the row NULL.
    fn reject(self, row: usize, message: impl FnOnce() -> String) -> Converted<()> {
        if self.safe { Ok(()) } else { Err(Mismatch::new(row, message())) }
    }

    /// Assembles lists or vectors from converted elements.
    fn lists(self, lists: Flattened, element: DataType, to: DataType) -> Converted {
        let Arrow::FixedSizeList(item, dimensions) = to.to_arrow() else { return Ok(lists.into_list(element)?) };
        let mut valid = vec![false; lists.rows()];
        for row in (0..lists.rows()).filter(|row| lists.is_valid(*row)) {
            let mut range = lists.range(row);
            if range.len() != dimensions as usize {
                self.reject(row, || format!("cannot cast a list of length {} to {}", range.len(), to.name()))?;
            } else if lists.elements.null_count() > 0 && range.any(|at| lists.elements.is_null(at)) {
                self.reject(row, || format!("cannot cast a list that contains NULL to {}", to.name()))?;
            } else {
                valid[row] = true;
            }
        }
        if !valid.contains(&false) {
            return Ok(Arc::new(FixedSizeListArray::try_new(item, dimensions, lists.elements, None)?));
        }
        crate::budget::reserve(valid.len() * dimensions as usize * size_of::<f32>())?;
        let source = lists.elements.as_primitive::<arrow::datatypes::Float32Type>().values();
        let mut padded = vec![0.0; valid.len() * dimensions as usize];
        for (row, vector) in padded.chunks_exact_mut(dimensions as usize).enumerate().filter(|(row, _)| valid[*row]) {
            vector.copy_from_slice(&source[lists.range(row)]);
        }
        let padded = Arc::new(arrow::array::Float32Array::from(padded));
        Ok(Arc::new(FixedSizeListArray::try_new(item, dimensions, padded, Some(valid.into()))?))
    }

    /// Assembles maps from converted keys and values. A cast can make keys NULL or equal.
    fn maps(self, mut keys: Flattened, mut values: ArrayRef, to: MapType) -> Converted {
        let compared = crate::keys::comparable(&keys.elements)?;
        let compare = make_comparator(&compared, &compared, SortOptions::default())?;
        let null_keys = keys.elements.logical_nulls();
        let (mut valid, mut sorted) = (vec![true; keys.rows()], vec![]);
        for (row, is_valid) in valid.iter_mut().enumerate() {
            sorted.clear();
            sorted.extend(keys.range(row));
            sorted.sort_unstable_by(|a, b| compare(*a, *b));
            if null_keys.as_ref().is_some_and(|nulls| sorted.iter().any(|at| nulls.is_null(*at))) {
                self.reject(row, || "a map key cannot be NULL".to_owned())?;
                *is_valid = false;
            } else if let Some(pair) = sorted.windows(2).find(|pair| compare(pair[0], pair[1]).is_eq()) {
                self.reject(row, || format!("duplicate map key {}", mismatch::value_text(&keys.elements, pair[0])))?;
                *is_valid = false;
            }
        }
        if valid.contains(&false) {
            let ranges = || valid.iter().enumerate().map(|(row, is_valid)| if *is_valid { keys.range(row) } else { 0..0 });
            let kept = UInt32Array::from(ranges().flatten().map(|at| at as u32).collect::<Vec<_>>());
            let offsets = arrow::buffer::OffsetBuffer::from_lengths(ranges().map(|range| range.len()));
            let nulls = NullBuffer::union(keys.nulls.as_ref(), Some(&valid.into()));
            keys = Flattened { offsets, elements: take(&keys.elements, &kept, None)?, nulls };
            values = take(&values, &kept, None)?;
        }
        let entry = to.arrow_field();
        let Arrow::Struct(fields) = entry.data_type() else { return Ok(refused("map entries must be structs")?) };
        let entries = StructArray::try_new(fields.clone(), vec![keys.elements, values], None)?;
        Ok(Arc::new(MapArray::try_new(entry, keys.offsets, entries, keys.nulls, false)?))
    }
}
