//! Lists, maps, structs, vectors and intervals, as trees of ordinary blobs.
//!
//! ```text
//! nested = ends:child chunks            lists and maps: the end offset of each row, and the elements
//!        | chunks                       vectors: one chunk of plain floats
//!        | { chunks }                   structs: each field; intervals: months, days, nanoseconds
//! chunks = count:u32 { child }          consecutive values, each chunk with its own encoding
//! struct =                              no payload: the fields are child columns of the segment
//! ```
//! Offsets make any row seekable. Chunks keep the number of values within the limit of the other encodings.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float32Array, Int32Array, new_empty_array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, Float32Type, Int32Type, UInt32Type};

use super::layout::{self, Reader};
use super::values::damaged;
use super::{Encoded, EncodedColumn, estimate};
use crate::values::nested::{Parts, Shape, child_types};
use crate::values::sizes::joined;
use crate::{Datum, Result};

/// Values of a full chunk.
const CHUNK: usize = 1 << 20;

/// Writes the payload, with `encode` for the children.
pub(super) fn write(array: &ArrayRef, encode: fn(&ArrayRef) -> Result<Encoded>, out: &mut Vec<u8>) -> Result<()> {
    let Parts { offsets, children } = Parts::of(array)?;
    if let Some(offsets) = offsets {
        let ends = encode(&(Arc::new(Int32Array::new(offsets.inner().slice(1, array.len()), None)) as ArrayRef))?;
        layout::child(out, ends.encoding, array.len(), &ends.bytes)?;
    }
    let is_vector = matches!(array.data_type(), DataType::FixedSizeList(..));
    let (step, encode) = if is_vector { (usize::MAX, estimate::encode_plain as _) } else { (CHUNK, encode) };
    for child in children {
        out.extend((child.len().div_ceil(step) as u32).to_le_bytes());
        for first in (0..child.len()).step_by(step) {
            let chunk = child.slice(first, step.min(child.len() - first));
            let encoded: Encoded = encode(&chunk)?;
            layout::child(out, encoded.encoding, chunk.len(), &encoded.bytes)?;
        }
    }
    Ok(())
}

/// The values of one child.
#[derive(Debug)]
struct Chunks {
    ty: DataType,
    chunks: Vec<Arc<EncodedColumn>>,
    count: usize,
}

impl Chunks {
    fn open(reader: &mut Reader, ty: DataType) -> std::result::Result<Chunks, String> {
        let chunks: Vec<_> =
            (0..reader.u32()?).map(|_| open_child(reader, &ty).map(Arc::new)).collect::<std::result::Result<_, _>>()?;
        Ok(Chunks { ty, count: chunks.iter().map(|chunk| chunk.rows()).sum(), chunks })
    }

    /// A range of the values, or a selection relative to its start. The result is never a dictionary array.
    fn read(&self, range: Range<usize>, selection: Option<&[u32]>) -> Result<ArrayRef> {
        let (mut pieces, mut end) = (Vec::new(), 0);
        for chunk in &self.chunks {
            let start = end;
            end += chunk.rows();
            let own = range.start.max(start)..range.end.min(end);
            if own.is_empty() {
                continue;
            }
            if own == range {
                return flat(chunk.read(own.start - start, own.len(), selection)?);
            }
            let within = (own.start - range.start) as u32..(own.end - range.start) as u32;
            let picked: Option<Vec<u32>> = selection.map(|all| {
                let [from, to] = [within.start, within.end].map(|bound| all.partition_point(|at| *at < bound));
                all[from..to].iter().map(|at| at - within.start).collect()
            });
            pieces.push(flat(chunk.read(own.start - start, own.len(), picked.as_deref())?)?);
        }
        if pieces.is_empty() {
            Ok(new_empty_array(&self.ty))
        } else {
            joined(&pieces.iter().map(AsRef::as_ref).collect::<Vec<_>>())
        }
    }
}

fn open_child(reader: &mut Reader, ty: &DataType) -> std::result::Result<EncodedColumn, String> {
    let (encoding, rows, bytes) = reader.child_section()?;
    // Only the floats of vectors exceed a chunk, and each of them takes space.
    if rows == 0 || rows > CHUNK.max(bytes.len()) {
        return Err(format!("a child of {rows} values"));
    }
    EncodedColumn::open_parent(encoding, ty, rows, bytes, Vec::new())
}

pub(super) fn flat(array: ArrayRef) -> Result<ArrayRef> {
    match array.as_dictionary_opt::<UInt32Type>() {
        Some(coded) => Ok(arrow::compute::take(coded.values(), coded.keys(), None)?),
        None => Ok(array),
    }
}

/// A composite column.
#[derive(Debug)]
pub(super) struct Nested {
    shape: Shape,
    /// The end offsets of a list or map.
    ends: Option<Box<EncodedColumn>>,
    children: Vec<Chunks>,
}

impl Nested {
    /// Reads and checks the payload. Offsets are checked when they are read.
    pub(super) fn open(reader: &mut Reader, ty: &DataType, rows: usize) -> std::result::Result<Nested, String> {
        let shape = Shape::of(ty).ok_or_else(|| format!("a column of {ty} cannot be nested"))?;
        let ends = (shape == Shape::List).then(|| open_child(reader, &DataType::Int32).map(Box::new)).transpose()?;
        let children: Vec<_> =
            child_types(ty).into_iter().map(|ty| Chunks::open(reader, ty)).collect::<std::result::Result<_, _>>()?;
        let fits = |child: &Chunks| match shape {
            Shape::List => ends.as_ref().is_some_and(|ends| ends.rows() == rows),
            Shape::Vector(width) => Some(child.count) == rows.checked_mul(width),
            Shape::Record => child.count == rows,
        };
        if children.iter().all(fits) { Ok(Nested { shape, ends, children }) } else { Err("a child has the wrong length".into()) }
    }

    /// A struct whose fields are stored separately.
    pub(super) fn of_fields(ty: &DataType, rows: usize, fields: Vec<Arc<EncodedColumn>>) -> std::result::Result<Nested, String> {
        if !fields.iter().map(|field| (&field.ty, field.rows)).eq(child_types(ty).iter().map(|ty| (ty, rows))) {
            return Err("its child columns do not match its type".into());
        }
        let children = fields.into_iter().map(|field| Chunks { ty: field.ty.clone(), chunks: vec![field], count: rows });
        Ok(Nested { shape: Shape::Record, ends: None, children: children.collect() })
    }

    /// The encodings of the children, for EXPLAIN and `stoa inspect`.
    pub(super) fn describe(&self) -> String {
        let firsts = self.children.iter().filter_map(|child| child.chunks.first());
        firsts.map(|chunk| chunk.describe()).collect::<Vec<_>>().join(", ")
    }

    /// The parts of a range of rows, or of a selection relative to its start.
    pub(super) fn read(&self, rows: Range<usize>, selection: Option<&[u32]>) -> Result<Parts> {
        let children = match (&self.ends, self.shape) {
            (Some(ends), _) => return read_lists(ends, &self.children[0], &rows, selection),
            (None, Shape::Vector(width)) => {
                let wanted = selected_range(rows.len(), selection);
                let all = self.children[0].read((rows.start + wanted.start) * width..(rows.start + wanted.end) * width, None)?;
                let gather = |rows| gather_vectors(all.as_primitive::<Float32Type>(), width, wanted.start, rows);
                vec![selection.map_or_else(|| Arc::clone(&all), gather)]
            }
            (None, _) => self.children.iter().map(|child| child.read(rows.clone(), selection)).collect::<Result<_>>()?,
        };
        Ok(Parts { offsets: None, children })
    }
}

/// From the first selected row to the last.
fn selected_range(rows: usize, selection: Option<&[u32]>) -> Range<usize> {
    let Some(picked) = selection else { return 0..rows };
    picked.first().zip(picked.last()).map_or(0..0, |(first, last)| *first as usize..*last as usize + 1)
}

fn gather_vectors(floats: &Float32Array, width: usize, first: usize, rows: &[u32]) -> ArrayRef {
    let ranges = || rows.iter().map(|row| (*row as usize - first) * width..(*row as usize - first + 1) * width);
    let mut values = Vec::with_capacity(rows.len() * width);
    ranges().for_each(|range| values.extend_from_slice(&floats.values()[range]));
    let nulls = floats.nulls().map(|nulls| ranges().flatten().map(|at| nulls.is_valid(at)).collect::<NullBuffer>());
    Arc::new(Float32Array::new(values.into(), nulls))
}

fn read_lists(ends: &EncodedColumn, elements: &Chunks, rows: &Range<usize>, selection: Option<&[u32]>) -> Result<Parts> {
    let wanted = selected_range(rows.len(), selection);
    let (range, mut offsets) = read_offsets(ends, rows.start + wanted.start, wanted.len(), elements.count)?;
    let mut picked = None;
    if let Some(selection) = selection.filter(|selection| selection.len() < wanted.len()) {
        let picked = picked.insert(Vec::with_capacity(range.len() * selection.len() / wanted.len()));
        let pick = |row: &u32| {
            let row = *row as usize - wanted.start;
            picked.extend(offsets[row] as u32..offsets[row + 1] as u32);
            picked.len() as i32
        };
        offsets = std::iter::once(0).chain(selection.iter().map(pick)).collect();
    }
    // SAFETY: the offsets start at 0 and ascend: `read_offsets` has checked that, or they are the lengths of a growing vector.
    let offsets = unsafe { OffsetBuffer::new_unchecked(offsets.into()) };
    Ok(Parts { offsets: Some(offsets), children: vec![elements.read(range, picked.as_deref())?] })
}

/// The range of the elements of some rows, and the offsets of the rows within it.
fn read_offsets(ends: &EncodedColumn, first_row: usize, rows: usize, elements: usize) -> Result<(Range<usize>, Vec<i32>)> {
    let start = match first_row.checked_sub(1).map(|before| ends.value(before)).transpose()?.flatten() {
        Some(Datum::Int(end)) => end as i32,
        _ => 0,
    };
    let ends = ends.read(first_row, rows, None)?;
    let mut offsets = Vec::with_capacity(rows + 1);
    offsets.push(0);
    offsets.extend(ends.as_primitive::<Int32Type>().values().iter().map(|end| end.wrapping_sub(start)));
    // Without an early exit, so that it vectorizes.
    let ascends = offsets.iter().zip(&offsets[1..]).fold(start >= 0, |ascends, (a, b)| ascends & (a <= b));
    if !ascends || start as usize + offsets[rows] as usize > elements {
        return Err(damaged("its list offsets are out of range"));
    }
    Ok((start as usize..start as usize + offsets[rows] as usize, offsets))
}
