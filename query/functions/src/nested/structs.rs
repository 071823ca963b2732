//! Functions of structs. They share the arrays of the fields.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, StructArray};
use arrow::buffer::NullBuffer;
use arrow::compute::nullif;
use arrow::datatypes::{DataType as Arrow, FieldRef, Int64Type};
use stoa_plan::DataType;

use super::gather::{canonical, take};
use crate::arguments::Arguments;
use crate::{Result, refused};

/// An array of a struct type.
pub(crate) fn struct_array(ty: &Arrow, columns: &[ArrayRef], nulls: Option<NullBuffer>) -> Result<ArrayRef> {
    match ty {
        Arrow::Struct(fields) if fields.len() == columns.len() => {
            let columns = columns.iter().zip(fields).map(|(column, field)| canonical(column, field.data_type()));
            Ok(Arc::new(StructArray::try_new(fields.clone(), columns.collect::<Result<_>>()?, nulls)?))
        }
        _ => refused(format!("{} fields are not a value of type {ty}", columns.len())),
    }
}

/// A field and its values, which are NULL where the struct is.
pub(super) fn field(array: &ArrayRef, at: usize) -> Result<(FieldRef, ArrayRef)> {
    let Some(structs) = array.as_struct_opt().filter(|structs| at < structs.num_columns()) else {
        return refused(format!("type {} has no field {at}", array.data_type()));
    };
    let column = structs.column(at);
    let is_covered =
        |nulls: &NullBuffer| nulls.null_count() == 0 || column.logical_nulls().is_some_and(|own| own.contains(nulls));
    let values = match structs.nulls() {
        Some(nulls) if !is_covered(nulls) => nullif(column, &BooleanArray::new(!nulls.inner(), None))?,
        _ => column.clone(),
    };
    Ok((structs.fields()[at].clone(), values))
}

/// An argument with one value per row.
pub(super) fn column(call: &Arguments<'_>, at: usize) -> Result<ArrayRef> {
    if call.array(at).len() == call.rows { Ok(call.array(at).clone()) } else { take(call.array(at), vec![0; call.rows]) }
}

pub(super) fn pack(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    struct_array(&ty.to_arrow(), &(0..call.len()).map(|at| column(call, at)).collect::<Result<Vec<_>>>()?, None)
}

pub(super) fn extract(call: &Arguments<'_>) -> Result<ArrayRef> {
    if call.is_column(1) {
        return refused("struct_extract requires a constant field");
    }
    Ok(field(&column(call, 0)?, call.values::<Int64Type>(1).at(0) as usize)?.1)
}

/// Takes each field of the result from the last argument that has it.
pub(super) fn concat(call: &Arguments<'_>, ty: DataType) -> Result<ArrayRef> {
    let mut fields: Vec<(FieldRef, ArrayRef)> = Vec::new();
    for at in 0..call.len() {
        let structs = column(call, at)?;
        for at in 0..structs.as_struct().num_columns() {
            let (field, values) = field(&structs, at)?;
            match fields.iter_mut().find(|(known, _)| known.name().eq_ignore_ascii_case(field.name())) {
                Some(known) => known.1 = values,
                None => fields.push((field, values)),
            }
        }
    }
    struct_array(&ty.to_arrow(), &fields.into_iter().map(|(_, values)| values).collect::<Vec<_>>(), None)
}
