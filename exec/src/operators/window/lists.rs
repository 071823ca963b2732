//! `array_agg` over frames.

use arrow::array::ArrayRef;
use arrow::buffer::NullBuffer;

use super::bags::Distinct;
use super::frames::Frames;
use super::{Call, Sorted, number};
use crate::Result;
use crate::batch::columns::gather;
use crate::batch::{canonical, nested};

/// The values of each frame as a list. `valid` has the rows that pass the filter, and `counts` their number per frame.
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
    for (row, count) in counts.iter().enumerate() {
        let most = rows.len() + *count as usize;
        stoa_nested::check_elements(most)?;
        if most * element_bytes > reservation.bytes() {
            reservation.resize((most + most / 8) * element_bytes)?;
        }
        sorted.ctx.cancel.check()?;
        let (parts, start) = (frames.pieces(row).parts(), rows.len());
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
    nested::collected(gather(&values, &rows.into())?, &starts, call.ty)
}
