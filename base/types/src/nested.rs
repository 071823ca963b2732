//! Recursive types: their constructors, parts and limits.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_schema::{DataType as Arrow, Field, FieldRef, Fields};

use crate::DataType;
use crate::registry::quota::{PROCESS_MIB, SESSION_MIB, USER_MIB};
use crate::registry::{Entry, Extent, Registry};

/// The most levels of lists, structs and maps in a type.
pub const MAX_TYPE_DEPTH: usize = 32;
/// The most scalar fields in a type, at all levels together.
pub const MAX_TYPE_LEAVES: usize = 4096;
/// The most dimensions of a `VECTOR`.
pub const MAX_VECTOR_DIMENSIONS: u32 = 16_384;
/// The most labels of an `ENUM`, as in MySQL.
pub const MAX_ENUM_LABELS: usize = 65_535;

/// Why a type cannot be built.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum TypeError {
    #[error("type is nested more than {MAX_TYPE_DEPTH} levels deep")]
    TooDeep,
    #[error("type has more than {MAX_TYPE_LEAVES} fields")]
    TooWide,
    #[error("STRUCT must have at least one field")]
    EmptyStruct,
    #[error("duplicate STRUCT field '{0}'")]
    DuplicateField(String),
    #[error("ENUM has more than {MAX_ENUM_LABELS} labels")]
    TooManyLabels,
    #[error("SET can have at most 64 labels, which must not contain commas")]
    InvalidSet,
    #[error("VECTOR must have between 1 and {MAX_VECTOR_DIMENSIONS} dimensions, not {0}")]
    Dimensions(u64),
    #[error(
        "too many distinct STRUCT, MAP and ENUM types: the limit is {SESSION_MIB} MiB per session, and {USER_MIB} MiB per user and \
         {PROCESS_MIB} MiB per process until a restart"
    )]
    TooManyTypes,
}

type NamedFields = Vec<(String, DataType)>;

static LISTS: Registry<DataType, FieldRef> = Registry::new();
static STRUCTS: Registry<NamedFields, Fields> = Registry::new();
static MAPS: Registry<[DataType; 2], FieldRef> = Registry::new();

const SCALAR: Extent = Extent { depth: 0, leaves: 1 };
/// The approximate memory of a child in a definition and in its Arrow form, without its name.
const CHILD_BYTES: usize = size_of::<(String, DataType)>() + size_of::<Field>();

/// The definition of a list type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ListType(&'static Entry<DataType, FieldRef>);

/// The definition of a struct type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StructType(&'static Entry<NamedFields, Fields>);

/// The definition of a map type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MapType(&'static Entry<[DataType; 2], FieldRef>);

impl ListType {
    /// The type of the elements.
    #[must_use]
    pub fn element(self) -> DataType {
        self.0.definition
    }

    /// The child field of its Arrow arrays.
    #[must_use]
    pub fn arrow_field(self) -> FieldRef {
        Arc::clone(self.0.cache.get_or_init(|| Arc::new(self.element().to_field("item"))))
    }
}

impl StructType {
    /// The names and types of the fields.
    #[must_use]
    pub fn fields(self) -> &'static [(String, DataType)] {
        &self.0.definition
    }

    /// The index of the field with exactly this name, or else of the first that differs only in case.
    #[must_use]
    pub fn position(self, name: &str) -> Option<usize> {
        let names = || self.fields().iter().map(|(own, _)| own);
        names().position(|own| own == name).or_else(|| names().position(|own| own.eq_ignore_ascii_case(name)))
    }

    /// The child fields of its Arrow arrays.
    #[must_use]
    pub fn arrow_fields(self) -> Fields {
        self.0.cache.get_or_init(|| self.fields().iter().map(|(name, ty)| ty.to_field(name)).collect()).clone()
    }
}

impl MapType {
    /// The type of the keys.
    #[must_use]
    pub fn key(self) -> DataType {
        self.0.definition[0]
    }

    /// The type of the values.
    #[must_use]
    pub fn value(self) -> DataType {
        self.0.definition[1]
    }

    /// The child field of its Arrow arrays: a struct of `key` and `value`.
    #[must_use]
    pub fn arrow_field(self) -> FieldRef {
        Arc::clone(self.0.cache.get_or_init(|| {
            let entry = vec![self.key().to_field("key").with_nullable(false), self.value().to_field("value")];
            Arc::new(Field::new("entries", Arrow::Struct(entry.into()), false))
        }))
    }
}

impl DataType {
    /// `element[]`. Callers that nest as deep as their input asks must call [`DataType::check_limits`].
    #[must_use]
    pub fn list(element: DataType) -> DataType {
        let element = element.as_child();
        DataType::List(ListType(
            LISTS.find(&element).unwrap_or_else(|| LISTS.add(element, parent_extent([element]), CHILD_BYTES)),
        ))
    }

    /// `MAP(key, value)`.
    ///
    /// # Errors
    /// If it exceeds a limit.
    pub fn map(key: DataType, value: DataType) -> Result<DataType, TypeError> {
        let children = [key.as_child(), value.as_child()];
        let entry = match MAPS.find(&children) {
            Some(entry) => entry,
            None => MAPS.try_add(children, checked(parent_extent(children))?, 3 * CHILD_BYTES)?,
        };
        Ok(DataType::Map(MapType(entry)))
    }

    /// `STRUCT(name type, ...)`.
    ///
    /// # Errors
    /// If it has no field, repeats a name or exceeds a limit.
    pub fn structure(mut fields: Vec<(String, DataType)>) -> Result<DataType, TypeError> {
        fields.iter_mut().for_each(|(_, ty)| *ty = ty.as_child());
        if let Some(entry) = STRUCTS.find(&fields) {
            return Ok(DataType::Struct(StructType(entry)));
        }
        if fields.is_empty() {
            return Err(TypeError::EmptyStruct);
        }
        let extent = checked(parent_extent(fields.iter().map(|(_, ty)| *ty)))?;
        let mut seen = HashSet::new();
        if let Some((name, _)) = fields.iter().find(|(name, _)| !seen.insert(name)) {
            return Err(TypeError::DuplicateField(name.clone()));
        }
        let bytes = fields.iter().map(|(name, _)| 2 * name.len() + CHILD_BYTES).sum();
        Ok(DataType::Struct(StructType(STRUCTS.try_add(fields, extent, bytes)?)))
    }

    /// Inside nested types, MySQL's column types are their stored types.
    fn as_child(self) -> DataType {
        if self.has_numbered_labels() || matches!(self, DataType::Bit(_)) { self.stored() } else { self }
    }

    /// `VECTOR(dimensions)`.
    ///
    /// # Errors
    /// If the number of dimensions is out of range.
    pub fn vector(dimensions: u64) -> Result<DataType, TypeError> {
        let valid = u32::try_from(dimensions).ok().filter(|n| (1..=MAX_VECTOR_DIMENSIONS).contains(n));
        valid.map(DataType::Vector).ok_or(TypeError::Dimensions(dimensions))
    }

    /// The type itself.
    ///
    /// # Errors
    /// If it is too deep or too wide.
    pub fn check_limits(self) -> Result<DataType, TypeError> {
        match self {
            DataType::Vector(dimensions) => DataType::vector(dimensions.into()),
            _ => checked(self.extent()).map(|_| self),
        }
    }

    /// Whether it is a list, struct, map or vector.
    #[must_use]
    pub fn is_nested(self) -> bool {
        matches!(self, DataType::List(_) | DataType::Struct(_) | DataType::Map(_) | DataType::Vector(_))
    }

    /// The element type of a list or vector.
    #[must_use]
    pub fn element(self) -> Option<DataType> {
        match self {
            DataType::List(list) => Some(list.element()),
            DataType::Vector(_) => Some(DataType::Float32),
            _ => None,
        }
    }

    /// The types one level down: the element, the fields, or the key and the value.
    #[must_use]
    pub fn children(self) -> Vec<DataType> {
        match self {
            DataType::Struct(ty) => ty.fields().iter().map(|(_, ty)| *ty).collect(),
            DataType::Map(map) => vec![map.key(), map.value()],
            _ => self.element().into_iter().collect(),
        }
    }

    /// Whether `test` holds for this type or any type inside it.
    #[must_use]
    pub fn contains(self, test: &dyn Fn(DataType) -> bool) -> bool {
        test(self) || self.children().into_iter().any(|child| child.contains(test))
    }

    /// The same tree with each scalar or vector type replaced.
    ///
    /// # Errors
    /// If the result exceeds a limit.
    pub fn map_leaves(self, replace: &dyn Fn(DataType) -> DataType) -> Result<DataType, TypeError> {
        match self {
            DataType::List(list) => DataType::list(list.element().map_leaves(replace)?).check_limits(),
            DataType::Map(map) => DataType::map(map.key().map_leaves(replace)?, map.value().map_leaves(replace)?),
            DataType::Struct(ty) => {
                let fields = ty.fields().iter().map(|(name, ty)| Ok((name.clone(), ty.map_leaves(replace)?)));
                DataType::structure(fields.collect::<Result<_, _>>()?)
            }
            leaf => Ok(replace(leaf)),
        }
    }

    fn extent(self) -> Extent {
        match self {
            DataType::List(ty) => ty.0.extent,
            DataType::Struct(ty) => ty.0.extent,
            DataType::Map(ty) => ty.0.extent,
            _ => SCALAR,
        }
    }
}

fn parent_extent(children: impl IntoIterator<Item = DataType>) -> Extent {
    children.into_iter().map(DataType::extent).fold(Extent { depth: 1, leaves: 0 }, |parent, child| Extent {
        depth: parent.depth.max(child.depth + 1),
        leaves: parent.leaves + child.leaves,
    })
}

fn checked(extent: Extent) -> Result<Extent, TypeError> {
    if extent.depth > MAX_TYPE_DEPTH {
        Err(TypeError::TooDeep)
    } else if extent.leaves > MAX_TYPE_LEAVES {
        Err(TypeError::TooWide)
    } else {
        Ok(extent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(ty: DataType) -> Result<DataType, TypeError> {
        DataType::structure(vec![("a".into(), ty), ("b c".into(), ty)])
    }

    #[test]
    fn arrow_fields_keep_logical_types() {
        let labels = DataType::enumeration(vec!["1:é".into(), String::new(), "a b".into()]).unwrap();
        for leaf in [labels, DataType::Uuid, DataType::Instant, DataType::Json, DataType::JsonArray, DataType::Vector(3)] {
            for ty in [leaf, DataType::map(leaf, DataType::list(pair(leaf).unwrap())).unwrap()] {
                assert_eq!(DataType::from_field(&ty.to_field("x")), Some(ty));
            }
        }
    }

    #[test]
    fn limits_are_enforced() {
        let deepest = (0..MAX_TYPE_DEPTH).fold(DataType::Int32, |ty, _| DataType::list(ty));
        assert_eq!(DataType::from_arrow(&deepest.to_arrow()), Some(deepest));
        assert_eq!(DataType::list(deepest).check_limits(), Err(TypeError::TooDeep));
        assert_eq!(DataType::from_arrow(&DataType::list(deepest).to_arrow()), None);
        assert_eq!((0..13).try_fold(DataType::Int32, |ty, _| pair(ty)), Err(TypeError::TooWide));
        assert_eq!(DataType::structure(vec![("a".into(), DataType::Bool); 2]), Err(TypeError::DuplicateField("a".into())));
        assert_eq!(DataType::vector(0), Err(TypeError::Dimensions(0)));
    }

    #[test]
    fn names_quote_fields() {
        assert_eq!(DataType::list(pair(DataType::Date).unwrap()).name(), r#"STRUCT(a DATE, "b c" DATE)[]"#);
    }
}
