//! Slots that keep rows: all of them, or one per group.

use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use arrow::buffer::Buffer;
use stoa_plan::DataType;

use super::by_group::grouped;
use super::slot::Ids;
use super::values::{Column, Cursor, Written, flattened, put, put_int};
use crate::Result;
use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, gather, own_bytes};

const NONE: u32 = u32::MAX;

/// A column as a slot keeps it. Strings are copied if they are a small part of their buffers, which they would keep alive; those of a
/// dictionary stay there.
fn kept(column: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
    let flat = canonical(column, ty)?;
    if column.as_any_dictionary_opt().is_some() {
        return Ok(flat);
    }
    stoa_nested::map_leaves(&flat, &|leaf| {
        let Some(strings) = leaf.as_string_view_opt() else { return Ok(leaf.clone()) };
        let held: usize = strings.data_buffers().iter().map(Buffer::len).sum();
        Ok(if held > 2 * own_bytes(leaf) { Arc::new(strings.gc()) } else { leaf.clone() })
    })
}

/// Rows as bytes, per group.
fn written(ids: &[u32], columns: &[ArrayRef], types: &[DataType], groups: usize) -> Result<Written> {
    let (order, starts) = grouped(ids, groups);
    // In a gather the cache misses of many rows overlap.
    let order = UInt32Array::from(order);
    let columns =
        columns.iter().zip(types).map(|(column, ty)| flattened(gather(column, &order)?, *ty)).collect::<Result<Vec<_>>>()?;
    Written::each(groups, |group, out| {
        let rows = starts[group]..starts[group + 1];
        put_int(rows.len() as i128, out);
        for row in rows {
            columns.iter().zip(types).try_for_each(|(column, ty)| put(column, row, *ty, out))?;
        }
        Ok(())
    })
}

/// Rows read from bytes.
#[derive(Debug)]
pub(crate) struct Pending {
    ids: Vec<u32>,
    columns: Vec<Column>,
    types: Vec<DataType>,
}

impl Pending {
    pub(crate) fn new(types: &[DataType]) -> Pending {
        Pending { ids: vec![], columns: types.iter().map(|ty| Column::new(*ty)).collect(), types: types.to_vec() }
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        for _ in 0..from.count()? {
            self.ids.push(group as u32);
            for column in &mut self.columns {
                column.read(from)?;
            }
        }
        Ok(())
    }

    /// The rows so far; none are left.
    pub(crate) fn drain(&mut self) -> Result<Option<(Vec<u32>, Vec<ArrayRef>)>> {
        if self.ids.is_empty() {
            return Ok(None);
        }
        let done = std::mem::replace(self, Pending::new(&self.types));
        Ok(Some((done.ids, done.columns.into_iter().map(Column::finish).collect::<Result<_>>()?)))
    }
}

/// All rows.
#[derive(Debug)]
pub(crate) struct Collected {
    types: Vec<DataType>,
    ids: Vec<u32>,
    chunks: Vec<Vec<ArrayRef>>,
    bytes: usize,
    pending: Pending,
    /// The rows in the order of their groups, and where each group starts; made when a part of the groups is merged.
    by_group: OnceLock<(Vec<u32>, Vec<usize>)>,
}

impl Collected {
    pub(crate) fn new(types: &[DataType]) -> Collected {
        Collected {
            types: types.to_vec(),
            ids: vec![],
            chunks: vec![vec![]; types.len()],
            bytes: 0,
            pending: Pending::new(types),
            by_group: OnceLock::new(),
        }
    }

    pub(crate) fn memory(&self) -> usize {
        let index = self.by_group.get().map_or(0, |(rows, starts)| rows.len() * 4 + starts.len() * 8);
        self.bytes + self.ids.capacity() * 4 + index
    }

    /// Keeps the rows whose first argument is not NULL, or all of them.
    pub(crate) fn update(&mut self, ids: &Ids<'_>, args: &[ArrayRef]) -> Result<()> {
        let rows = args.first().map_or(0, Array::len);
        self.ids.extend((0..rows).map(|row| ids.at(row) as u32));
        self.push(args)
    }

    fn push(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.by_group.take();
        for ((chunk, column), ty) in self.chunks.iter_mut().zip(columns).zip(&self.types) {
            let column = kept(column, *ty)?;
            self.bytes += own_bytes(&column);
            chunk.push(column);
        }
        Ok(())
    }

    pub(crate) fn columns(&self) -> Result<Vec<ArrayRef>> {
        self.chunks.iter().zip(&self.types).map(|(chunks, ty)| concat_arrays(chunks, *ty)).collect()
    }

    pub(crate) fn ids(&self) -> &[u32] {
        &self.ids
    }

    /// Keeps these rows alone.
    pub(crate) fn keep(&mut self, rows: &UInt32Array) -> Result<()> {
        let columns = self.columns()?.iter().map(|column| gather(column, rows)).collect::<Result<Vec<_>>>()?;
        self.ids = rows.values().iter().map(|row| self.ids[*row as usize]).collect();
        self.chunks.iter_mut().for_each(Vec::clear);
        self.bytes = 0;
        self.push(&columns)
    }

    /// The first column in pieces, with the groups of their rows.
    pub(crate) fn first_column(&self) -> impl Iterator<Item = (&[u32], &ArrayRef)> {
        let mut rest = &self.ids[..];
        self.chunks.iter().take(1).flatten().map(move |chunk| {
            let (ids, more) = rest.split_at(chunk.len());
            rest = more;
            (ids, chunk)
        })
    }

    fn by_group(&self) -> &(Vec<u32>, Vec<usize>) {
        self.by_group.get_or_init(|| grouped(&self.ids, self.ids.iter().max().map_or(0, |last| *last as usize + 1)))
    }

    /// Makes each column one array, from which many merges take rows, and finds the rows of each group, for which all of them would wait.
    pub(crate) fn prepare_parts(&mut self) -> Result<()> {
        self.by_group();
        self.join().map(drop)
    }

    /// Makes each column one array: these.
    pub(crate) fn join(&mut self) -> Result<Vec<ArrayRef>> {
        for (chunks, ty) in self.chunks.iter_mut().zip(&self.types) {
            *chunks = vec![concat_arrays(chunks, *ty)?];
        }
        self.columns()
    }

    /// Adds the rows of groups of another slot, at a cost that follows their number.
    pub(crate) fn merge(&mut self, other: &Collected, pairs: &[(u32, u32)]) -> Result<()> {
        let are_first = (0..).zip(pairs).all(|(group, (from, _))| group == *from);
        if are_first && other.ids.iter().all(|id| (*id as usize) < pairs.len()) {
            self.by_group.take();
            self.ids.extend(other.ids.iter().map(|id| pairs[*id as usize].1));
            self.chunks.iter_mut().zip(&other.chunks).for_each(|(ours, theirs)| ours.extend_from_slice(theirs));
            self.bytes += other.bytes;
            return Ok(());
        }
        let (order, starts) = other.by_group();
        let mut rows = Vec::new();
        for (from, to) in pairs {
            // Groups behind the last one that has rows have no start.
            if let Some(&[start, end]) = starts.get(*from as usize..*from as usize + 2) {
                rows.extend_from_slice(&order[start..end]);
                self.ids.extend(std::iter::repeat_n(*to, end - start));
            }
        }
        let rows = UInt32Array::from(rows);
        self.push(&other.columns()?.iter().map(|column| gather(column, &rows)).collect::<Result<Vec<_>>>()?)
    }

    pub(crate) fn write(&self, groups: usize) -> Result<Written> {
        written(&self.ids, &self.columns()?, &self.types, groups)
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        self.pending.read(group, from)
    }

    pub(crate) fn flush(&mut self) -> Result<()> {
        if let Some((ids, columns)) = self.pending.drain()? {
            self.ids.extend(ids);
            self.push(&columns)?;
        }
        Ok(())
    }
}

/// One row of each group: the first or the last that came.
#[derive(Debug)]
pub(crate) struct Picked {
    ty: DataType,
    last: bool,
    skip_nulls: bool,
    /// Position in the chunks of each group's value.
    places: Vec<u32>,
    chunks: Vec<ArrayRef>,
    /// Rows and bytes of the chunks.
    rows: usize,
    bytes: usize,
    pending: Pending,
}

impl Picked {
    pub(crate) fn new(ty: DataType, last: bool, skip_nulls: bool) -> Picked {
        Picked { ty, last, skip_nulls, places: vec![], chunks: vec![], rows: 0, bytes: 0, pending: Pending::new(&[ty]) }
    }

    pub(crate) fn resize(&mut self, groups: usize) {
        self.places.resize(groups, NONE);
    }

    pub(crate) fn memory(&self) -> usize {
        self.places.capacity() * 4 + self.bytes
    }

    pub(crate) fn update(&mut self, ids: &Ids<'_>, values: &ArrayRef) -> Result<()> {
        let mut rows: Vec<u32> = Vec::new();
        for row in 0..values.len() {
            let place = &mut self.places[ids.at(row)];
            if (*place == NONE || self.last) && !(self.skip_nulls && values.is_null(row)) {
                // Within this batch: the index among the rows to take.
                if *place != NONE && *place as usize >= self.rows {
                    rows[*place as usize - self.rows] = row as u32;
                } else {
                    *place = (self.rows + rows.len()) as u32;
                    rows.push(row as u32);
                }
            }
        }
        if rows.is_empty() {
            return Ok(());
        }
        self.rows += rows.len();
        let values = kept(&gather(values, &rows.into())?, self.ty)?;
        self.bytes += own_bytes(&values);
        self.chunks.push(values);
        if self.rows > 2 * self.places.len() + 8192 {
            self.compact()?;
        }
        Ok(())
    }

    /// Drops the values that no group has; the others become one array.
    pub(crate) fn compact(&mut self) -> Result<()> {
        let values = kept(&self.values()?, self.ty)?;
        self.places =
            (0..self.places.len() as u32).zip(&self.places).map(|(at, was)| if *was == NONE { NONE } else { at }).collect();
        (self.rows, self.bytes) = (values.len(), own_bytes(&values));
        self.chunks = vec![values];
        Ok(())
    }

    /// The value of every group.
    pub(crate) fn values(&self) -> Result<ArrayRef> {
        let all = concat_arrays(&self.chunks, self.ty)?;
        let places = self.places.iter().map(|p| (*p != NONE).then_some(*p)).collect::<UInt32Array>();
        if all.is_empty() {
            return Ok(arrow::array::new_null_array(&self.ty.to_arrow(), places.len()));
        }
        gather(&all, &places)
    }

    pub(crate) fn merge(&mut self, other: &Picked, pairs: &[(u32, u32)]) -> Result<()> {
        let pairs: Vec<(u32, u32)> = pairs.iter().copied().filter(|(from, _)| other.places[*from as usize] != NONE).collect();
        let places = UInt32Array::from_iter_values(pairs.iter().map(|(from, _)| other.places[*from as usize]));
        let values = gather(&concat_arrays(&other.chunks, other.ty)?, &places)?;
        let ids: Vec<u32> = pairs.iter().map(|p| p.1).collect();
        self.update(&Ids::Many(&ids), &values)
    }

    pub(crate) fn write(&self) -> Result<Written> {
        let values = flattened(self.values()?, self.ty)?;
        Written::each(self.places.len(), |group, out| {
            let there = self.places[group] != NONE;
            put_int(i128::from(there), out);
            if there { put(&values, group, self.ty, out) } else { Ok(()) }
        })
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        self.pending.read(group, from)
    }

    pub(crate) fn flush(&mut self) -> Result<()> {
        match self.pending.drain()? {
            Some((ids, columns)) => self.update(&Ids::Many(&ids), &columns[0]),
            None => Ok(()),
        }
    }
}
