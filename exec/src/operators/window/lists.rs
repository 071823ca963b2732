//! `array_agg` over frames. Consecutive rows with the same frame share one list, which is copied only for each output batch.

use arrow::array::{Array, ArrayRef, AsArray, UInt32DictionaryArray};
use arrow::buffer::NullBuffer;

use super::bags::Distinct;
use super::frames::Frames;
use super::{Call, Sorted, number};
use crate::batch::columns::gather;
use crate::batch::{canonical, nested};
use crate::{Batch, Result};

/// The values of each frame as a list, in a dictionary if rows share lists.
/// `valid` has the rows that pass the filter, and `counts` their number per frame.
pub(super) fn column(
    call: &Call,
    sorted: &Sorted<'_>,
    frames: &Frames,
    valid: Option<&NullBuffer>,
    counts: &[i64],
) -> Result<ArrayRef> {
    let values = canonical(&sorted.rows.columns[call.args[0]], call.arg_type()?)?;
    let ids = if call.distinct { Distinct::new(call, sorted)?.ids } else { vec![] };
    // For each distinct value, the first row whose list does not have it yet.
    let mut listed = vec![0; ids.len()];
    let mut reservation = sorted.ctx.memory.reserve("array_agg over a window");
    let element_bytes = size_of::<u32>() + nested::element_bytes(values.data_type());
    let (mut rows, mut starts) = (Vec::<u32>::new(), vec![0]);
    let mut previous = ([0..0, 0..0, 0..0], 0);
    let mut codes = Vec::with_capacity(counts.len());
    for (row, count) in counts.iter().enumerate() {
        let (parts, start) = (frames.pieces(row).parts(), rows.len());
        if row > 0 && parts == previous.0 {
            codes.push(codes[row - 1]);
            continue;
        }
        codes.push(number(starts.len() - 1));
        let most = rows.len() + *count as usize;
        stoa_nested::check_elements(most)?;
        if most * element_bytes > reservation.bytes() {
            reservation.resize((most + most / 8) * element_bytes)?;
        }
        sorted.ctx.cancel.check()?;
        let mut new = parts.clone();
        // A frame that only grows is not read again.
        let (known, known_start) = previous;
        if known[0].start == parts[0].start && parts[1..].iter().chain(&known[1..]).all(std::ops::Range::is_empty) {
            rows.extend_from_within(known_start..);
            rows[start..].iter().map_while(|at| ids.get(*at as usize)).for_each(|id| listed[*id as usize] = row + 1);
            new[0].start = known[0].end;
        }
        let passing = new.into_iter().flatten().filter(|at| valid.is_none_or(|valid| valid.is_valid(*at)));
        let is_first = |at: &usize| !call.distinct || std::mem::replace(&mut listed[ids[*at] as usize], row + 1) <= row;
        rows.extend(passing.filter(is_first).map(number));
        starts.push(rows.len());
        previous = (parts, start);
    }
    let lists = nested::collected(gather(&values, &rows.into())?, &starts, call.ty)?;
    Ok(if lists.len() == codes.len() { lists } else { super::column(UInt32DictionaryArray::try_new(codes.into(), lists)?) })
}

fn shared(column: &ArrayRef) -> Option<&UInt32DictionaryArray> {
    column.as_dictionary_opt().filter(|lists| lists.values().data_type().is_nested())
}

/// The first rows of a batch with their own copies of shared lists: as many as fit the size limit of a batch, and at least one.
pub(super) fn expand_first(batch: Batch) -> Result<Batch> {
    let all: Vec<_> = batch.columns.iter().filter_map(shared).collect();
    if all.is_empty() {
        return Ok(batch);
    }
    let (mut rows, mut bytes) = (0, 0);
    while rows < batch.rows && bytes < nested::BATCH_BYTES {
        for lists in &all {
            let code = lists.keys().value(rows) as usize;
            bytes += stoa_functions::copied_bytes(lists.values(), code..code + 1);
        }
        rows += 1;
    }
    let mut first = batch.slice(0, rows);
    for column in &mut first.columns {
        if let Some(lists) = shared(column) {
            *column = gather(lists.values(), lists.keys())?;
        }
    }
    Ok(first)
}
