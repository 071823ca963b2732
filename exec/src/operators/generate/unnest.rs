//! `unnest` of lists, vectors and maps. The values of a single list column are slices of its elements.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StructArray, UInt32Array, new_null_array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use stoa_functions::flattened::{Flattened, element_indexes, parent_rows};
use stoa_plan::DataType;

use super::Generator;
use crate::batch::columns::{gather, gather_batch};
use crate::{Batch, Error, Result};

/// The output for one input batch.
pub(super) struct Unnest<'a> {
    generator: &'a Generator,
    /// The input columns that are passed on.
    kept: Batch,
    lists: Vec<Flattened>,
    /// The output rows of each input row.
    offsets: OffsetBuffer<i32>,
}

impl<'a> Unnest<'a> {
    pub(super) fn new(generator: &'a Generator, args: &[ArrayRef], kept: Batch) -> Result<Unnest<'a>> {
        let lists = args.iter().map(|arg| Ok(Flattened::new(arg)?)).collect::<Result<Vec<_>>>()?;
        let offsets = match &lists[..] {
            [only] if !generator.outer => only.offsets.clone(),
            _ => {
                let length = |row| lists.iter().map(|list| list.range(row).len()).fold(generator.outer.into(), usize::max);
                if i32::try_from((0..kept.rows).map(length).sum::<usize>()).is_err() {
                    return Err(Error::User("the lists of unnest() have too many elements".to_owned()));
                }
                OffsetBuffer::from_lengths((0..kept.rows).map(length))
            }
        };
        Ok(Unnest { generator, kept, lists, offsets })
    }

    /// The rows in batches of at most `limit`.
    pub(super) fn batches(self, limit: usize) -> impl Iterator<Item = Result<Batch>> + 'a {
        let total = self.total();
        // Equal batches avoid a small last one, which would be copied to coalesce it.
        let step = total.div_ceil(total.div_ceil(limit).max(1)).max(1);
        (0..total).step_by(step).map(move |first| self.batch(first, step.min(total - first)))
    }

    fn total(&self) -> usize {
        self.offsets[self.kept.rows] as usize
    }

    fn batch(&self, first: usize, rows: usize) -> Result<Batch> {
        let (wants_values, wants_indexes) = self.generator.columns;
        let is_padded = |list: &Flattened| list.elements.len() < self.total();
        let needs_indexes = wants_indexes || self.lists.iter().any(is_padded);
        let needs_parents = needs_indexes || !self.kept.columns.is_empty();
        let parents = UInt32Array::from(if needs_parents { parent_rows(&self.offsets, first..first + rows) } else { vec![] });
        let indexes = if needs_indexes { element_indexes(&self.offsets, first, parents.values()) } else { vec![] };
        let mut columns = gather_batch(&self.kept, &parents)?.columns;
        let has_elements = |row: &u32| self.lists.iter().any(|list| !list.range(*row as usize).is_empty());
        let matched = (self.generator.outer && needs_indexes).then(|| parents.values().iter().map(has_elements).collect());
        if wants_values {
            let values = self.lists.iter().map(|list| {
                if is_padded(list) { padded(list, parents.values(), &indexes) } else { Ok(list.elements.slice(first, rows)) }
            });
            columns.push(self.value_column(values.collect::<Result<_>>()?, matched.clone())?);
        }
        if wants_indexes {
            columns.push(Arc::new(Int64Array::new(indexes.into(), matched)));
        }
        Ok(Batch { columns, rows })
    }

    fn value_column(&self, mut values: Vec<ArrayRef>, matched: Option<NullBuffer>) -> Result<ArrayRef> {
        match self.generator.ty {
            DataType::Struct(row) if values.len() > 1 => {
                let fields = values.into_iter().zip(row.fields()).map(|(values, (_, ty))| with_type(values, *ty));
                Ok(Arc::new(StructArray::try_new(row.arrow_fields(), fields.collect::<Result<_>>()?, matched)?))
            }
            ty => with_type(values.swap_remove(0), ty),
        }
    }
}

/// The elements at 1-based indexes of rows; NULL beyond the end of a list.
fn padded(list: &Flattened, parents: &[u32], indexes: &[i64]) -> Result<ArrayRef> {
    if list.elements.is_empty() {
        return Ok(new_null_array(list.elements.data_type(), parents.len()));
    }
    let place = |(row, index): (&u32, &i64)| list.range(*row as usize).nth(*index as usize - 1).map(|at| at as u32);
    gather(&list.elements, &parents.iter().zip(indexes).map(place).collect())
}

/// Map entries differ from ordinary structs in that their key field is not nullable.
fn with_type(values: ArrayRef, ty: DataType) -> Result<ArrayRef> {
    let (DataType::Struct(ty), Some(entries)) = (ty, values.as_struct_opt()) else { return Ok(values) };
    Ok(Arc::new(StructArray::try_new(ty.arrow_fields(), entries.columns().to_vec(), entries.nulls().cloned())?))
}
