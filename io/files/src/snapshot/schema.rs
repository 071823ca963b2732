//! The schema of a snapshot, which says how each field is found in a data file.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType as Arrow, Field};
use stoa_plan::DataType;

use crate::arrays::{Meaning, Stored};
use crate::interchange::UUID_EXTENSION;
use crate::names::unique;

/// A column, or a field of a struct.
#[derive(Clone, Debug)]
pub struct TableField {
    /// Its name in queries.
    pub name: String,
    /// Identifies it in files that have field IDs.
    pub id: Option<i32>,
    /// The names that it may have in other files.
    pub stored_names: Vec<String>,
    /// Its type.
    pub ty: FieldType,
    /// Its value in files that lack it, as an array of one row; `None`: NULL.
    pub default: Option<ArrayRef>,
}

/// The type of a field.
#[derive(Clone, Debug)]
pub enum FieldType {
    /// Files may have a narrower one.
    Scalar(Arrow),
    /// Stored as 16 bytes.
    Uuid,
    /// A struct.
    Struct(Vec<TableField>),
    /// A list.
    List(Box<FieldType>),
    /// A map, with its key and value.
    Map(Box<[FieldType; 2]>),
    /// One that cannot be read, by its name.
    Unsupported(String),
}

impl TableField {
    /// A field that files have under its own name.
    #[must_use]
    pub fn named(name: &str, ty: FieldType) -> TableField {
        TableField { name: name.to_owned(), id: None, stored_names: vec![name.to_owned()], ty, default: None }
    }
}

impl FieldType {
    /// The name of a type in it that cannot be read.
    #[must_use]
    pub fn unsupported(&self) -> Option<&str> {
        match self {
            FieldType::Scalar(_) | FieldType::Uuid => None,
            FieldType::Struct(fields) => fields.iter().find_map(|field| field.ty.unsupported()),
            FieldType::List(element) => element.unsupported(),
            FieldType::Map(sides) => sides.iter().find_map(FieldType::unsupported),
            FieldType::Unsupported(name) => Some(name),
        }
    }

    pub(crate) fn to_field(&self, name: &str) -> Field {
        let ty = match self {
            FieldType::Scalar(ty) => ty.clone(),
            FieldType::Uuid => {
                let extension = [("ARROW:extension:name".to_owned(), UUID_EXTENSION.to_owned())];
                return Field::new(name, Arrow::FixedSizeBinary(16), true).with_metadata(extension.into());
            }
            FieldType::Struct(fields) => Arrow::Struct(fields.iter().map(|field| field.ty.to_field(&field.name)).collect()),
            FieldType::List(element) => Arrow::List(Arc::new(element.to_field("element"))),
            FieldType::Map(sides) => {
                let entry = vec![sides[0].to_field("key").with_nullable(false), sides[1].to_field("value")];
                Arrow::Map(Arc::new(Field::new_struct("key_value", entry, false)), false)
            }
            FieldType::Unsupported(_) => Arrow::Utf8,
        };
        Field::new(name, ty, true)
    }
}

/// The columns of a snapshot, followed by dropped ones that equality deletes may still use.
#[derive(Debug)]
pub struct TableSchema {
    fields: Vec<TableField>,
    /// The same fields as a file would declare them.
    pub(crate) stored: Vec<Stored>,
    visible: usize,
}

impl TableSchema {
    /// Queries see the first `visible` fields. Of names that differ only in case, the later ones get a number.
    #[must_use]
    pub fn new(mut fields: Vec<TableField>, visible: usize) -> Arc<TableSchema> {
        let names = unique(&fields.iter().map(|field| field.name.as_str()).collect::<Vec<_>>());
        fields.iter_mut().zip(names).for_each(|(field, name)| field.name = name);
        let stored = |field: &TableField| Stored {
            field: Arc::new(field.ty.to_field(&field.name)),
            meaning: if matches!(field.ty, FieldType::Uuid) { Meaning::Uuid } else { Meaning::Plain },
        };
        Arc::new(TableSchema { stored: fields.iter().map(stored).collect(), fields, visible })
    }

    /// All fields.
    #[must_use]
    pub fn fields(&self) -> &[TableField] {
        &self.fields
    }

    /// The position of the field that filters call by a name.
    #[must_use]
    pub fn position(&self, name: &str) -> Option<usize> {
        self.fields.iter().position(|field| field.name == name)
    }

    /// The names of the visible columns, and their types without and with `native_types`.
    ///
    /// # Errors
    /// If the process has too many nested types.
    pub fn columns(&self) -> crate::Result<Vec<(String, DataType, DataType)>> {
        let column = |stored: &Stored| (stored.field.name().clone(), stored.sql_type(), stored.native_type());
        crate::error::inferring("the schema".as_ref(), || self.stored.iter().take(self.visible).map(column).collect())
    }
}
