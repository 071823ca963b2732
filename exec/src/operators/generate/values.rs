//! The values of a set-returning function on their way into a column.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int64Array, StringViewArray, StringViewBuilder, TimestampMicrosecondArray, new_null_array};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::datatypes::DataType as Arrow;
use stoa_plan::DataType;

use super::{Args, Cursor};
use crate::Result;

/// See the module.
pub(super) enum Values<'a> {
    Integers(Vec<i64>),
    Times(Vec<i64>),
    /// Argument and row of each.
    Elements(&'a [ArrayRef], DataType, Vec<(usize, usize)>),
    Texts(StringViewBuilder),
    /// Views of substrings.
    Pieces(&'a StringViewArray, Vec<u128>),
}

impl<'a> Values<'a> {
    pub fn numbers(ty: &Arrow, room: usize) -> Values<'a> {
        if *ty == Arrow::Int64 { Values::Integers(Vec::with_capacity(room)) } else { Values::Times(Vec::with_capacity(room)) }
    }

    pub fn elements(elements: &'a [ArrayRef], ty: DataType) -> Values<'a> {
        Values::Elements(elements, ty, vec![])
    }

    pub fn texts(room: usize) -> Values<'a> {
        Values::Texts(StringViewBuilder::with_capacity(room))
    }

    /// Adds the next values of a row, at most `most`; returns how many.
    pub fn take(&mut self, args: &Args, row: usize, cursor: &mut Cursor, most: usize) -> usize {
        match (self, cursor, args) {
            (Values::Integers(out) | Values::Times(out), Cursor::Series(series), _) => series.take(out, most),
            (Values::Elements(elements, _, out), Cursor::Element(next), _) => {
                let count = most.min(elements.len() - *next);
                out.extend((*next..*next + count).map(|element| (element, row)));
                *next += count;
                count
            }
            (Values::Pieces(texts, out), Cursor::Pieces(pieces), Args::Texts { .. }) => {
                let before = out.len();
                pieces.take(texts, row, most, out);
                out.len() - before
            }
            (Values::Texts(out), Cursor::Made(values), _) => values.take(most).map(|value| out.append_value(value)).count(),
            _ => 0,
        }
    }

    /// Adds a place without a value.
    pub fn push_null(&mut self) {
        match self {
            Values::Integers(out) | Values::Times(out) => out.push(0),
            Values::Elements(elements, _, out) => out.push((elements.len(), 0)),
            Values::Texts(out) => out.append_null(),
            Values::Pieces(_, out) => out.push(0),
        }
    }

    /// The column; `nulls` are its places without a value.
    pub fn finish(self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        Ok(match self {
            Values::Integers(out) => Arc::new(Int64Array::new(out.into(), nulls)),
            Values::Times(out) => Arc::new(TimestampMicrosecondArray::new(out.into(), nulls)),
            Values::Elements(elements, ty, out) => {
                let missing = new_null_array(&ty.to_arrow(), 1);
                let arrays: Vec<&dyn Array> = elements.iter().chain([&missing]).map(AsRef::as_ref).collect();
                arrow::compute::interleave(&arrays, &out)?
            }
            Values::Texts(mut out) => Arc::new(out.finish()),
            Values::Pieces(texts, out) => {
                let are_inline = out.iter().all(|view| *view as u32 <= stoa_kernels::views::INLINE);
                let buffers = if are_inline { vec![] } else { texts.data_buffers().to_vec() };
                // SAFETY: each view is empty, or of a part of a string in these buffers that is cut between characters.
                Arc::new(unsafe { StringViewArray::new_unchecked(out.into(), buffers, nulls) })
            }
        })
    }
}

/// Of `rows` places all but the missing ones.
pub(super) fn without(missing: &[usize], rows: usize) -> Option<NullBuffer> {
    let mut is_there = vec![true; if missing.is_empty() { 0 } else { rows }];
    missing.iter().for_each(|at| is_there[*at] = false);
    (!missing.is_empty()).then(|| NullBuffer::new(BooleanBuffer::from(is_there)))
}
