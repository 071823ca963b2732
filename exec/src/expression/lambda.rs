//! `list_transform`, `list_filter` and `list_reduce`.
//!
//! The body is an ordinary compiled expression whose rows are list elements. Transform and filter run it over chunks of the flattened
//! elements, and gather captured values by parent row. A reduction runs it once per list index, over all lists that are long enough.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, BooleanBufferBuilder, Int64Array, NullArray, UInt32Array};
use arrow::buffer::{BooleanBuffer, OffsetBuffer};
use stoa_functions::budget::{self, Mark};
use stoa_functions::flattened::{Flattened, element_indexes, parent_rows};
use stoa_plan::{ColumnId, DataType, Expr, Field, LambdaCall, LambdaFunction};

use super::logic::truths;
use super::node::{Compiled, select};
use super::value::Evaluated;
use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, gather, own_bytes};
use crate::batch::repeats::max_repeats;
use crate::batch::selected::Kept;
use crate::{Batch, Bounds, Error, Layout, Result};

/// Elements per evaluation of the body, so that intermediate results stay in the cache.
const CHUNK: usize = 8192;

/// A compiled [`LambdaCall`].
#[derive(Debug)]
pub(crate) struct Lambda {
    pub(crate) function: LambdaFunction,
    /// The list, the initial value if there is one, and the captures.
    pub(crate) operands: Vec<Compiled>,
    pub(crate) has_initial: bool,
    pub(crate) body: Compiled,
    pub(crate) ty: DataType,
}

/// The body of a call with its constant captures inlined, and the layout of its variables.
pub(super) fn body_of(call: &LambdaCall, operands: &[Compiled]) -> (Expr, Layout) {
    let mut body = call.body.clone();
    body.walk_mut(&mut |part| {
        let capture = part.as_column().and_then(LambdaCall::capture_position).and_then(|at| call.captures.get(at));
        if let Some(constant @ (Expr::Literal(_) | Expr::Parameter(..))) = capture {
            *part = constant.clone();
        }
    });
    let fields: Vec<Field> = call.variables().map(|(id, ty)| Field { id, name: String::new(), ty, nullable: true }).collect();
    let mut bounds = vec![Bounds::default(), Bounds { range: Some((1, i32::MAX.into())) }, Bounds::default()];
    bounds.extend(operands[operands.len() - call.captures.len()..].iter().map(|capture| capture.bounds));
    (body, Layout::of(&fields, &bounds))
}

impl Lambda {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let lists = Flattened::new(&self.operands[0].canonical(batch)?.into_array(batch.rows)?)?;
        let captures = self.captures(batch, &lists)?;
        let element = self.ty.element().unwrap_or(DataType::Null);
        Ok(Evaluated::Array(match self.function {
            LambdaFunction::Transform => self.transform(lists, &captures)?.into_list(element)?,
            LambdaFunction::Filter => self.filter(lists, &captures)?.into_list(element)?,
            LambdaFunction::Reduce => self.reduce(batch, &lists, &captures)?,
        }))
    }

    fn reads(&self, variable: ColumnId) -> bool {
        self.body.columns.contains(&(variable.0 as usize))
    }

    /// The number of leading elements for which the body is not evaluated.
    fn skipped(&self) -> usize {
        usize::from(self.function == LambdaFunction::Reduce && !self.has_initial)
    }

    /// The captured values by row; `None` for those that were inlined.
    fn captures(&self, batch: &Batch, lists: &Flattened) -> Result<Vec<Option<ArrayRef>>> {
        let skipped = self.skipped();
        let value = |capture| evaluate_needed(capture, batch, |row| lists.range(row).len() > skipped);
        let captures = self.operands.iter().skip(1 + usize::from(self.has_initial)).enumerate();
        captures.map(|(at, capture)| self.reads(LambdaCall::capture(at)).then(|| value(capture)).transpose()).collect()
    }

    /// The input of the body for each chunk of elements.
    fn chunks(&self, lists: &Flattened, captures: &[Option<ArrayRef>]) -> impl Iterator<Item = Result<Batch>> {
        let (total, step) = (lists.elements.len(), max_repeats(captures.iter().flatten()).min(CHUNK));
        let reads_index = self.reads(LambdaCall::INDEX);
        let needs_parents = reads_index || captures.iter().any(Option::is_some);
        (0..total).step_by(step).map(move |first| {
            let rows = step.min(total - first);
            let parents = if needs_parents { parent_rows(&lists.offsets, first..first + rows) } else { vec![] };
            let indexes = reads_index.then(|| element_indexes(&lists.offsets, first, &parents));
            variables(lists.elements.slice(first, rows), indexes, None, captures, &parents.into())
        })
    }

    fn transform(&self, lists: Flattened, captures: &[Option<ArrayRef>]) -> Result<Flattened> {
        let mut pieces = vec![];
        for chunk in self.chunks(&lists, captures) {
            let (mark, chunk) = (Mark::here(), chunk?);
            let piece = self.body.canonical(&chunk)?.into_array(chunk.rows)?;
            drop(mark);
            budget::reserve(own_bytes(&piece))?;
            pieces.push(piece);
        }
        Ok(Flattened { elements: concat_arrays(&pieces, self.body.ty)?, ..lists })
    }

    fn filter(&self, lists: Flattened, captures: &[Option<ArrayRef>]) -> Result<Flattened> {
        let mut keep = BooleanBufferBuilder::new(lists.elements.len());
        for chunk in self.chunks(&lists, captures) {
            let _mark = Mark::here();
            keep.append_buffer(&truths(&self.body.boolean(&chunk?)?));
        }
        let keep = BooleanArray::from(keep.finish());
        let elements = Kept::new(&keep).column(&lists.elements)?;
        Ok(Flattened { offsets: filtered_offsets(&lists.offsets, keep.values()), elements, nulls: lists.nulls })
    }

    fn reduce(&self, batch: &Batch, lists: &Flattened, captures: &[Option<ArrayRef>]) -> Result<ArrayRef> {
        let length = |row: u32| lists.range(row as usize).len();
        // With the longest lists first, the unfinished ones are always a prefix.
        let order = UInt32Array::from(longest_first(lists));
        let starts: Vec<u32> = order.values().iter().map(|row| lists.offsets[*row as usize] as u32).collect();
        let elements_at = |index: usize, count: usize| {
            gather(&lists.elements, &starts[..count].iter().map(|start| start + index as u32).collect::<Vec<_>>().into())
        };
        let mut accumulator = if self.has_initial {
            canonical(&gather(&evaluate_needed(&self.operands[1], batch, |row| lists.is_valid(row))?, &order)?, self.ty)?
        } else if order.values().last().is_some_and(|row| length(*row) == 0) {
            return Err(Error::User(LambdaCall::EMPTY_REDUCE.to_owned()));
        } else {
            elements_at(0, order.len())?
        };
        let (mut finished, mut index) = (vec![], self.skipped());
        loop {
            let count = order.values()[..accumulator.len()].partition_point(|row| length(*row) > index);
            if count < accumulator.len() {
                // A slice would keep the accumulators of all lists alive.
                let done = gather(&accumulator, &UInt32Array::from_iter_values(count as u32..accumulator.len() as u32))?;
                budget::reserve(own_bytes(&done))?;
                finished.push(without_shared_text(done));
            }
            if count == 0 {
                break;
            }
            let _mark = Mark::here();
            let indexes = self.reads(LambdaCall::INDEX).then(|| vec![index as i64 + 1; count]);
            let current = Some(accumulator.slice(0, count));
            let input = variables(elements_at(index, count)?, indexes, current, captures, &order.slice(0, count))?;
            accumulator = self.body.canonical(&input)?.into_array(count)?;
            index += 1;
        }
        finished.reverse();
        let mut places = vec![0; batch.rows];
        order.values().iter().zip(0..).for_each(|(row, place)| places[*row as usize] = place);
        if finished.is_empty() {
            return Ok(arrow::array::new_null_array(&self.ty.to_arrow(), batch.rows));
        }
        gather(&concat_arrays(&finished, self.ty)?, &UInt32Array::new(places.into(), lists.nulls.clone()))
    }
}

fn without_shared_text(array: ArrayRef) -> ArrayRef {
    use arrow::array::AsArray;
    array.as_string_view_opt().map(|texts| Arc::new(texts.gc()) as ArrayRef).unwrap_or(array)
}

/// The rows that are not NULL, by descending length.
fn longest_first(lists: &Flattened) -> Vec<u32> {
    /// Lists of at least this length share the first bucket of a counting sort.
    const LONG: usize = 255;
    let rows = || (0..lists.rows()).filter(|row| lists.is_valid(*row));
    let bucket = |row: usize| LONG.saturating_sub(lists.range(row).len());
    let mut next = [0; LONG + 2];
    rows().for_each(|row| next[bucket(row) + 1] += 1);
    (1..next.len()).for_each(|at| next[at] += next[at - 1]);
    let mut order = vec![0; next[LONG + 1]];
    for row in rows() {
        order[next[bucket(row)]] = row as u32;
        next[bucket(row)] += 1;
    }
    order[..next[0]].sort_unstable_by_key(|row| std::cmp::Reverse(lists.range(*row as usize).len()));
    order
}

/// A batch in the layout of [`body_of`]. Variables that the body does not read are placeholders.
fn variables(
    elements: ArrayRef,
    indexes: Option<Vec<i64>>,
    accumulator: Option<ArrayRef>,
    captures: &[Option<ArrayRef>],
    parents: &UInt32Array,
) -> Result<Batch> {
    let rows = elements.len();
    budget::spend(rows)?;
    let unread = || Arc::new(NullArray::new(rows)) as ArrayRef;
    let indexes = indexes.map_or_else(unread, |indexes| Arc::new(Int64Array::from(indexes)));
    let mut columns = vec![elements, indexes, accumulator.unwrap_or_else(unread)];
    for capture in captures {
        columns.push(capture.as_ref().map_or_else(|| Ok(unread()), |values| gather(values, parents))?);
    }
    Ok(Batch { columns, rows })
}

/// The value of an operand for all rows. Rows that do not need it cannot fail, and have an arbitrary value.
fn evaluate_needed(operand: &Compiled, batch: &Batch, is_needed: impl Fn(usize) -> bool) -> Result<ArrayRef> {
    let needed = operand.fallible.then(|| BooleanBuffer::collect_bool(batch.rows, is_needed));
    let Some(needed) = needed.filter(|needed| needed.count_set_bits() < batch.rows) else {
        return operand.evaluate(batch)?.into_array(batch.rows);
    };
    let selected = select(batch, &operand.columns, &BooleanArray::from(needed.clone()))?;
    if selected.rows == 0 {
        return Ok(arrow::array::new_null_array(&operand.ty.to_arrow(), batch.rows));
    }
    let mut places = vec![0; batch.rows];
    needed.set_indices().zip(0..).for_each(|(row, place)| places[row] = place);
    gather(&operand.evaluate(&selected)?.into_array(selected.rows)?, &UInt32Array::new(places.into(), Some(needed.into())))
}

/// The offsets after a filter: the number of kept elements before each old offset.
fn filtered_offsets(offsets: &[i32], keep: &BooleanBuffer) -> OffsetBuffer<i32> {
    let mut total = 0;
    let with_rank = |word: u64| {
        let before = total;
        total += word.count_ones();
        (word, before)
    };
    let words: Vec<(u64, u32)> = keep.bit_chunks().iter_padded().chain([0]).map(with_rank).collect();
    let rank = |offset: &i32| {
        let (word, before) = words[*offset as usize / 64];
        (before + (word & ((1 << (offset & 63)) - 1)).count_ones()) as i32
    };
    OffsetBuffer::new(offsets.iter().map(rank).collect())
}
