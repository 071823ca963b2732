//! Finds the fields of a snapshot's schema in a file, by ID or by stored name, at every depth. Cached footers stay as the file has them.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, StructArray, UInt32Array, new_null_array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType as Arrow, Field, Fields, TimeUnit, TimestampMicrosecondType};
use arrow::error::ArrowError;
use parquet::arrow::{PARQUET_FIELD_ID_META_KEY, parquet_to_arrow_schema};

use super::File;
use crate::arrays::{Meaning, Stored};
use crate::snapshot::{FieldType, TableField, TableSchema};
use crate::{Result, fitted};

const NO_IDS: &str = "the file has no field IDs, and the table has no name mapping (schema.name-mapping.default)";

/// How the columns of a file become those of a schema.
pub(super) struct Mapping {
    /// For each column of the file that is nested in the schema.
    shapes: Vec<Option<Shape>>,
    leaves: Vec<Leaf>,
}

/// What a leaf column of the file is needed for.
#[derive(Clone, PartialEq)]
enum Leaf {
    Nothing,
    /// Any use of its column.
    Column,
    /// A field of its struct column, by its name in the schema.
    Field(String),
}

/// Where the parts of a value are in the arrays of the file.
enum Shape {
    Scalar,
    Struct(Vec<Child>),
    List(Box<Shape>),
    Map(Box<[Shape; 2]>),
}

enum Child {
    Stored(String, Shape),
    /// With its default.
    Missing(Option<ArrayRef>),
}

fn id(field: &Field) -> Option<i32> {
    field.metadata().get(PARQUET_FIELD_ID_META_KEY)?.parse().ok()
}

/// The position of each wanted field among those of the file.
fn positions(wanted: &[TableField], own: &Fields) -> Vec<Option<usize>> {
    let ids: HashMap<i32, usize> = own.iter().enumerate().filter_map(|(at, field)| Some((id(field)?, at))).collect();
    let names: HashMap<&str, usize> = own.iter().enumerate().map(|(at, field)| (field.name().as_str(), at)).collect();
    let position = |field: &TableField| match field.id {
        _ if matches!(field.ty, FieldType::Unsupported(_)) => None,
        Some(id) if !ids.is_empty() => ids.get(&id).copied(),
        id => field.stored_names.iter().find_map(|name| {
            // Only formats without IDs ignore the case of names.
            let similar = || own.iter().position(|own| id.is_none() && own.name().eq_ignore_ascii_case(name));
            names.get(name.as_str()).copied().or_else(similar)
        }),
    };
    wanted.iter().map(position).collect()
}

fn leaf_count(ty: &Arrow) -> usize {
    match ty {
        Arrow::Struct(fields) => fields.iter().map(|field| leaf_count(field.data_type())).sum(),
        Arrow::List(child) | Arrow::Map(child, _) => leaf_count(child.data_type()),
        _ => 1,
    }
}

/// The first leaf of each field.
fn leaf_offsets(fields: &Fields) -> Vec<usize> {
    fields.iter().scan(0, |next, field| Some(std::mem::replace(next, *next + leaf_count(field.data_type())))).collect()
}

fn mark(leaves: &mut [Leaf], own: &Arrow, usage: Option<&Leaf>) {
    leaves[..leaf_count(own)].fill(usage.cloned().unwrap_or(Leaf::Column));
}

impl Shape {
    /// Marks the leaves that are needed with `usage`, which a column does not have yet. They start with those of `own`.
    fn new(wanted: &FieldType, own: &Arrow, leaves: &mut [Leaf], usage: Option<&Leaf>) -> Shape {
        let whole = Some(usage.unwrap_or(&Leaf::Column));
        match (wanted, own) {
            (FieldType::Struct(wanted), Arrow::Struct(fields)) => {
                let offsets = leaf_offsets(fields);
                let child = |(field, at): (&TableField, Option<usize>)| {
                    let Some(at) = at else { return Child::Missing(field.default.clone()) };
                    let usage = usage.cloned().unwrap_or_else(|| Leaf::Field(field.name.clone()));
                    let shape = Shape::new(&field.ty, fields[at].data_type(), &mut leaves[offsets[at]..], Some(&usage));
                    Child::Stored(fields[at].name().clone(), shape)
                };
                let children: Vec<Child> = wanted.iter().zip(positions(wanted, fields)).map(child).collect();
                // Some leaf has to say which structs are NULL.
                if children.iter().all(|child| matches!(child, Child::Missing(_))) {
                    mark(leaves, own, usage);
                }
                Shape::Struct(children)
            }
            (FieldType::List(element), Arrow::List(item)) => {
                Shape::List(Box::new(Shape::new(element, item.data_type(), leaves, whole)))
            }
            (FieldType::Map(sides), Arrow::Map(entry, _))
                if let Arrow::Struct(fields) = entry.data_type()
                    && let [key, value] = &fields[..] =>
            {
                let keys = Shape::new(&sides[0], key.data_type(), leaves, whole);
                let values = Shape::new(&sides[1], value.data_type(), &mut leaves[leaf_count(key.data_type())..], whole);
                Shape::Map(Box::new([keys, values]))
            }
            _ => {
                mark(leaves, own, usage);
                Shape::Scalar
            }
        }
    }

    /// An array of the file in the type of the schema. Struct fields that were not decoded are NULL.
    fn apply(&self, array: &ArrayRef, ty: &Arrow) -> std::result::Result<ArrayRef, ArrowError> {
        let nulls = array.nulls().cloned();
        Ok(match (self, ty) {
            (Shape::Struct(children), Arrow::Struct(fields)) if let Some(own) = array.as_struct_opt() => {
                let column = |(child, field): (&Child, &Arc<Field>)| match child {
                    Child::Stored(name, shape) if let Some(values) = own.column_by_name(name) => {
                        shape.apply(values, field.data_type())
                    }
                    Child::Missing(Some(value)) => {
                        take(&scalars(value, field.data_type())?, &UInt32Array::from(vec![0; array.len()]), None)
                    }
                    _ => Ok(new_null_array(field.data_type(), array.len())),
                };
                let columns = children.iter().zip(fields).map(column).collect::<std::result::Result<_, _>>()?;
                Arc::new(StructArray::try_new_with_length(fields.clone(), columns, nulls, array.len())?)
            }
            (Shape::List(element), Arrow::List(item))
                if let Arrow::List(own) | Arrow::LargeList(own) | Arrow::FixedSizeList(own, _) = array.data_type() =>
            {
                let lists = cast(array, &Arrow::List(own.clone()))?;
                let (offsets, values) = (lists.as_list::<i32>().offsets(), lists.as_list::<i32>().values());
                Arc::new(ListArray::try_new(item.clone(), offsets.clone(), element.apply(values, item.data_type())?, nulls)?)
            }
            (Shape::Map(sides), Arrow::Map(entry, _))
                if let (Some(own), Arrow::Struct(fields)) = (array.as_map_opt(), entry.data_type()) =>
            {
                let keys = sides[0].apply(own.keys(), fields[0].data_type())?;
                let values = sides[1].apply(own.values(), fields[1].data_type())?;
                let entries = StructArray::try_new(fields.clone(), vec![keys, values], None)?;
                Arc::new(MapArray::try_new(entry.clone(), own.offsets().clone(), entries, nulls, false)?)
            }
            (Shape::Scalar, _) if !ty.is_nested() && !array.data_type().is_nested() => scalars(array, ty)?,
            _ => return Err(ArrowError::CastError(format!("the table has {ty} where the file has {}", array.data_type()))),
        })
    }
}

/// Scalars in the type of the schema. Timestamps are in UTC whether or not the file says so, as those of 96 bits do not.
fn scalars(array: &ArrayRef, ty: &Arrow) -> std::result::Result<ArrayRef, ArrowError> {
    let Arrow::Timestamp(TimeUnit::Microsecond, Some(zone)) = ty else { return fitted(array, ty) };
    let times = fitted(array, &Arrow::Timestamp(TimeUnit::Microsecond, None))?;
    Ok(Arc::new(times.as_primitive::<TimestampMicrosecondType>().clone().with_timezone(zone.clone())))
}

impl Mapping {
    /// Whether a scan decodes a leaf. `paths`: the struct fields that it uses of the leaf's column; `None`: all that the schema has.
    pub fn needs(&self, leaf: usize, paths: Option<&[Vec<String>]>) -> bool {
        match &self.leaves[leaf] {
            Leaf::Nothing => false,
            Leaf::Column => true,
            Leaf::Field(name) => paths
                .is_none_or(|paths| paths.iter().any(|path| path.first().is_none_or(|first| first.eq_ignore_ascii_case(name)))),
        }
    }

    /// A batch with its nested columns in the types of the schema. `read`: the positions of its columns in the file.
    pub fn apply(&self, batch: RecordBatch, read: &[usize], stored: &[Stored]) -> std::result::Result<RecordBatch, ArrowError> {
        if read.iter().all(|root| self.shapes[*root].is_none()) {
            return Ok(batch);
        }
        let column = |(array, root): (&ArrayRef, &usize)| match &self.shapes[*root] {
            Some(shape) => Ok(("", shape.apply(array, stored[*root].field.data_type())?)),
            None => Ok(("", array.clone())),
        };
        RecordBatch::try_from_iter(
            batch.columns().iter().zip(read).map(column).collect::<std::result::Result<Vec<_>, ArrowError>>()?,
        )
    }
}

impl File {
    /// Gives the columns the names that they have in a schema, and hides the others. Returns the position in the file of each field.
    pub fn map_to(&mut self, schema: &TableSchema) -> Result<Vec<Option<usize>>> {
        // An embedded Arrow schema would replace the metadata that has the IDs.
        let own =
            parquet_to_arrow_schema(self.metadata.parquet_schema(), None).map_err(|error| self.error(&error.to_string()))?;
        let (own, wanted, leaves) = (own.fields(), schema.fields(), self.metadata.parquet_schema().num_columns());
        if own.len() != self.stored.len() || leaf_count(&Arrow::Struct(own.clone())) != leaves {
            return Err(self.error("the file has an empty group, which is not supported"));
        }
        let needs_ids = |field: &TableField| field.id.is_some() && field.stored_names.is_empty();
        if own.iter().all(|field| id(field).is_none()) && wanted.iter().all(needs_ids) {
            return Err(self.error(NO_IDS));
        }
        let (found, offsets) = (positions(wanted, own), leaf_offsets(own));
        let mut mapping = Mapping { shapes: own.iter().map(|_| None).collect(), leaves: vec![Leaf::Nothing; leaves] };
        let hidden = Stored { field: Arc::new(Field::new("", Arrow::Null, true)), meaning: Meaning::Plain };
        let mut stored = vec![hidden; own.len()];
        for ((field, declared), root) in wanted.iter().zip(&schema.stored).zip(&found) {
            let Some(root) = *root else { continue };
            let ty = self.stored[root].field.data_type();
            let shape = Shape::new(&field.ty, own[root].data_type(), &mut mapping.leaves[offsets[root]..], None);
            stored[root] = declared.clone();
            if ty.is_nested() || declared.field.data_type().is_nested() {
                mapping.shapes[root] = Some(shape);
            } else {
                stored[root].field = Arc::new(Field::clone(&declared.field).with_data_type(ty.clone()));
            }
        }
        (self.stored, self.mapping) = (stored, Some(mapping));
        Ok(found)
    }
}
