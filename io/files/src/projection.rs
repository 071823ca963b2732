//! Skips the struct fields of a file that the column of a table lacks. A file may gain fields before its table does.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StructArray, make_array};
use arrow::datatypes::{DataType, Field, FieldRef};
use arrow::error::ArrowError;

/// The array with only the fields that `target` has. A struct without any of them stays whole, so that its cast fails.
pub(crate) fn project(array: &ArrayRef, target: &DataType) -> Result<ArrayRef, ArrowError> {
    match (array.data_type(), element(target)) {
        (own, _) if own == target => Ok(array.clone()),
        (DataType::Struct(own), _) if let DataType::Struct(wanted) = target => {
            let (mut fields, mut columns) = (vec![], vec![]);
            for (field, column) in own.iter().zip(array.as_struct().columns()) {
                let Some(same) = wanted.iter().find(|other| other.name().to_lowercase() == field.name().to_lowercase()) else {
                    continue;
                };
                let column = project(column, same.data_type())?;
                fields.push(retyped(field, &column));
                columns.push(column);
            }
            if fields.is_empty() {
                return Ok(array.clone());
            }
            Ok(Arc::new(StructArray::try_new(fields.into(), columns, array.nulls().cloned())?))
        }
        (own, Some(wanted)) if let Some(field) = element(own) => {
            let data = array.to_data();
            let elements = project_elements(&make_array(data.child_data()[0].clone()), own, wanted.data_type())?;
            let field = retyped(field, &elements);
            let ty = match own {
                DataType::LargeList(_) => DataType::LargeList(field),
                DataType::FixedSizeList(_, length) => DataType::FixedSizeList(field, *length),
                DataType::Map(_, sorted) => DataType::Map(field, *sorted),
                _ => DataType::List(field),
            };
            if ty == *own {
                return Ok(array.clone());
            }
            Ok(make_array(data.into_builder().data_type(ty).child_data(vec![elements.to_data()]).build()?))
        }
        _ => Ok(array.clone()),
    }
}

/// Writers give the keys and values of a map various names, so these match by position.
fn project_elements(elements: &ArrayRef, container: &DataType, target: &DataType) -> Result<ArrayRef, ArrowError> {
    match (container, elements.data_type(), target) {
        (DataType::Map(..), DataType::Struct(own), DataType::Struct(wanted)) if own.len() == wanted.len() => {
            let renamed = own.iter().zip(wanted).map(|(own, wanted)| Field::new(own.name(), wanted.data_type().clone(), true));
            project(elements, &DataType::Struct(renamed.collect()))
        }
        (DataType::Map(..), ..) => Ok(elements.clone()),
        _ => project(elements, target),
    }
}

fn element(ty: &DataType) -> Option<&FieldRef> {
    match ty {
        DataType::List(field) | DataType::LargeList(field) | DataType::FixedSizeList(field, _) | DataType::Map(field, _) => {
            Some(field)
        }
        _ => None,
    }
}

fn retyped(field: &Field, values: &ArrayRef) -> FieldRef {
    Arc::new(field.clone().with_data_type(values.data_type().clone()))
}
