//! The rows of one partition that are not in a segment yet.
//!
//! Rows that a shard key picks from a batch stay where they are: the buffer keeps the batch and their numbers, and each column is
//! gathered once, when the segment is built.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, NullBufferBuilder, PrimitiveArray, StringViewArray, UInt32Array,
};
use arrow::buffer::{Buffer, ScalarBuffer};
use arrow::compute::{concat, take};
use arrow::datatypes::DataType;
use parking_lot::Mutex;

use super::origin::Origin;
use crate::disk::mapped::compact_strings;
use crate::values::native::with_primitive;
use crate::values::sizes::row_bytes;
use crate::{Error, Result};

/// Some rows of a batch of canonical columns.
pub(crate) struct BufferedRows {
    columns: Arc<[ArrayRef]>,
    /// Their numbers, ascending; all rows if there are none.
    picked: Option<Vec<u32>>,
    /// About how large they are.
    pub(super) bytes: usize,
    /// Their origin, if errors have to name it.
    origin: Option<Origin>,
}

impl BufferedRows {
    pub(crate) fn all(columns: Arc<[ArrayRef]>, origin: Option<Origin>) -> BufferedRows {
        let bytes = row_bytes(&columns, None);
        BufferedRows { columns, picked: None, bytes, origin }
    }

    /// The picked rows. If they are few beside the batch, they are copied, so that they do not keep all of it in memory.
    pub(crate) fn picked(
        columns: &Arc<[ArrayRef]>,
        picked: Vec<u32>,
        partitions: usize,
        origin: Option<&Origin>,
    ) -> Result<BufferedRows> {
        let rows = columns.first().map_or(0, Array::len);
        if picked.len() == rows {
            return Ok(BufferedRows::all(Arc::clone(columns), origin.cloned()));
        }
        let origin = origin.map(|origin| origin.picked(&picked));
        if picked.len() * 2 * partitions >= rows {
            let bytes = row_bytes(columns, Some(&picked));
            return Ok(BufferedRows { columns: Arc::clone(columns), picked: Some(picked), bytes, origin });
        }
        let picked = UInt32Array::from(picked);
        let copied = columns.iter().map(|c| compact_strings(&take(c, &picked, None)?)).collect::<Result<Vec<_>>>()?;
        Ok(BufferedRows::all(copied.into(), origin))
    }

    /// Their number and origin, if that is known.
    pub(crate) fn origin(&self) -> Option<(usize, Origin)> {
        Some((self.len(), self.origin.clone()?))
    }

    fn len(&self) -> usize {
        self.picked.as_ref().map_or_else(|| self.columns.first().map_or(0, Array::len), Vec::len)
    }

    /// Splits off the rows from `at` on.
    fn split_off(&mut self, at: usize) -> BufferedRows {
        let origin = self.origin.as_ref().map(|origin| origin.after(at));
        if let Some(picked) = &mut self.picked {
            let rest = picked.split_off(at);
            let bytes = row_bytes(&self.columns, Some(&rest));
            self.bytes -= bytes;
            return BufferedRows { columns: Arc::clone(&self.columns), picked: Some(rest), bytes, origin };
        }
        let length = self.len();
        let rest = self.columns.iter().map(|c| c.slice(at, length - at)).collect();
        self.columns = self.columns.iter().map(|c| c.slice(0, at)).collect();
        let rest = BufferedRows::all(rest, origin);
        self.bytes -= rest.bytes;
        rest
    }
}

/// The buffer.
#[derive(Default)]
pub(crate) struct RowBuffer {
    parts: VecDeque<BufferedRows>,
    rows: usize,
    bytes: usize,
}

impl RowBuffer {
    pub(crate) fn push(&mut self, rows: BufferedRows) {
        if rows.len() > 0 {
            self.rows += rows.len();
            self.bytes += rows.bytes;
            self.parts.push_back(rows);
        }
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// About how large they are.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes the first rows: at most `most_rows`, and no more batches than `most_bytes` allow, but at least one.
    pub(crate) fn take(&mut self, most_rows: usize, most_bytes: usize) -> Vec<BufferedRows> {
        let (mut taken, mut rows, mut bytes) = (Vec::new(), 0, 0);
        while rows < most_rows {
            let Some(mut part) = self.parts.pop_front() else { break };
            if part.len() > most_rows - rows {
                self.parts.push_front(part.split_off(most_rows - rows));
            }
            if bytes + part.bytes > most_bytes && rows > 0 {
                self.parts.push_front(part);
                break;
            }
            (rows, bytes) = (rows + part.len(), bytes + part.bytes);
            taken.push(part);
        }
        (self.rows, self.bytes) = (self.rows - rows, self.bytes - bytes);
        taken
    }
}

/// The rows of one segment by column, so that the memory of each column is freed when it is taken.
pub(crate) struct BufferedColumns {
    rows: usize,
    /// For each batch, as [`BufferedRows::picked`].
    picked: Vec<Option<Vec<u32>>>,
    /// For each column, its array in each batch.
    arrays: Vec<Mutex<Vec<ArrayRef>>>,
}

impl BufferedColumns {
    pub(crate) fn new(batches: Vec<BufferedRows>) -> BufferedColumns {
        let column = |ordinal: usize| Mutex::new(batches.iter().map(|batch| Arc::clone(&batch.columns[ordinal])).collect());
        let arrays = (0..batches.first().map_or(0, |batch| batch.columns.len())).map(column).collect();
        let rows = batches.iter().map(BufferedRows::len).sum();
        BufferedColumns { rows, picked: batches.into_iter().map(|batch| batch.picked).collect(), arrays }
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Removes a column, and returns it as one array.
    pub(crate) fn take(&self, ordinal: usize) -> Result<ArrayRef> {
        let arrays = self.arrays.get(ordinal).map(|arrays| std::mem::take(&mut *arrays.lock())).unwrap_or_default();
        let parts = arrays.into_iter().zip(&self.picked).map(|(array, picked)| Part { array, picked: picked.as_deref() });
        gather(&parts.collect::<Vec<_>>())
    }
}

/// Some rows of one column of a batch.
struct Part<'a> {
    array: ArrayRef,
    picked: Option<&'a [u32]>,
}

impl Part<'_> {
    fn len(&self) -> usize {
        self.picked.map_or(self.array.len(), <[u32]>::len)
    }
}

fn gather(parts: &[Part<'_>]) -> Result<ArrayRef> {
    let first = match parts {
        [] => return Err(Error::Invalid("internal error: a buffered column is missing".into())),
        [Part { array, picked: None }] => return Ok(Arc::clone(array)),
        [first, ..] => &first.array,
    };
    let ty = first.data_type();
    if *ty == DataType::Utf8View {
        return Ok(Arc::new(gather_strings(parts)));
    }
    with_primitive!(first, typed => Ok(Arc::new(gather_primitive(parts, typed))), _ => {
        let taken = parts.iter().map(|part| match part.picked {
            None => Ok(Arc::clone(&part.array)),
            Some(picked) => take(&part.array, &UInt32Array::from(picked.to_vec()), None),
        });
        let taken = taken.collect::<std::result::Result<Vec<_>, _>>()?;
        Ok(concat(&taken.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?)
    })
}

/// `like` is only there for the type.
fn gather_primitive<T: ArrowPrimitiveType>(parts: &[Part<'_>], like: &PrimitiveArray<T>) -> PrimitiveArray<T> {
    let mut values: Vec<T::Native> = Vec::with_capacity(parts.iter().map(Part::len).sum());
    for part in parts {
        let from = part.array.as_primitive::<T>().values();
        match part.picked {
            None => values.extend_from_slice(from),
            Some(picked) => values.extend(picked.iter().map(|row| from[*row as usize])),
        }
    }
    PrimitiveArray::new(values.into(), gather_nulls(parts)).with_data_type(like.data_type().clone())
}

fn gather_strings(parts: &[Part<'_>]) -> StringViewArray {
    let mut views: Vec<u128> = Vec::with_capacity(parts.iter().map(Part::len).sum());
    let mut buffers: Vec<Buffer> = Vec::new();
    for part in parts {
        let array = part.array.as_string_view();
        // Bits 0..32 of a view are the length; of a string longer than 12 bytes, bits 64..96 are the number of its buffer.
        let shift = (buffers.len() as u128) << 64;
        let moved = |view: &u128| if *view as u32 > 12 { view.wrapping_add(shift) } else { *view };
        match part.picked {
            None => views.extend(array.views().iter().map(moved)),
            Some(picked) => views.extend(picked.iter().map(|row| moved(&array.views()[*row as usize]))),
        }
        buffers.extend(array.data_buffers().iter().cloned());
    }
    let nulls = gather_nulls(parts);
    if let Some(nulls) = &nulls {
        // What stands for NULL may be anything; here it is the empty string.
        views.iter_mut().zip(nulls).filter(|(_, valid)| !valid).for_each(|(view, _)| *view = 0);
    }
    // SAFETY: each view is of a valid array, with its buffer's new number. Numbers do not overflow: all buffers are in memory, and
    // even of one byte each there cannot be 2^32 of them with a segment's rows.
    unsafe { StringViewArray::new_unchecked(ScalarBuffer::from(views), buffers, nulls) }
}

fn gather_nulls(parts: &[Part<'_>]) -> Option<arrow::buffer::NullBuffer> {
    let mut nulls = NullBufferBuilder::new(parts.iter().map(Part::len).sum());
    for part in parts {
        match (part.array.nulls(), part.picked) {
            (None, _) => nulls.append_n_non_nulls(part.len()),
            (Some(valid), None) => nulls.append_buffer(valid),
            (Some(valid), Some(picked)) => picked.iter().for_each(|row| nulls.append(valid.is_valid(*row as usize))),
        }
    }
    nulls.finish()
}
