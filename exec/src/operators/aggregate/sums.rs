//! The counts and integer sums of a batch with few groups, taken together: the kernel adds several columns in one pass.

use arrow::array::ArrayRef;
use arrow::buffer::ScalarBuffer;
use stoa_functions::masks::{flags_of, nulls_of, or_else};
use stoa_kernels::elementwise;
use stoa_kernels::grouped::columns::{Column, wrapping_sums};

use super::slot::Slot;
use crate::Result;
use crate::expression::{Evaluated, Ints};

/// What a row adds to a sum whose high bits count the rows: one addition serves both.
const ROW: i64 = 1 << 46;

/// Whether a slot adds up 64-bit integers for so many more rows.
pub(super) fn is_sum(slot: &Slot, rows: usize) -> bool {
    matches!(slot, Slot::Count(_)) || matches!(slot, Slot::Ints(fold) if fold.has_room(rows))
}

/// Updates such slots with their arguments. The rows of each group are counted once for all counts whose arguments have no NULL.
pub(super) fn update(ids: &[u32], groups: usize, slots: Vec<(&mut Slot, Vec<ArrayRef>)>) -> Result<()> {
    let mut added: Vec<(ScalarBuffer<i64>, &mut [i64])> = vec![];
    let (mut of_all, mut narrow) = (vec![], None);
    for (slot, args) in slots {
        match (slot, nulls_of(&args).filter(|nulls| nulls.null_count() > 0)) {
            (Slot::Count(counts), None) => of_all.push(&mut counts.0),
            (Slot::Count(counts), Some(nulls)) => {
                added.push((elementwise::map(&flags_of(nulls.inner()), i64::from).into(), &mut counts.0));
            }
            (Slot::Ints(fold), nulls) => {
                let values = Ints::<i64>::of(&Evaluated::Array(args[0].clone()))?.into_buffer();
                let values = if nulls.is_some() { or_else(&values, nulls.as_ref(), 0).into_owned().into() } else { values };
                narrow = narrow.or((fold.most_of(ids.len()) < (ROW / 2).into() && ids.len() < 1 << 16).then_some(added.len()));
                added.push((values, fold.sums_for(ids.len())));
            }
            _ => return Err(super::finish::mismatch()),
        }
    }
    let mut rows = vec![0; groups];
    let shared = narrow.filter(|_| !of_all.is_empty()).map(|at| added.swap_remove(at));
    let counted = shared.as_ref().map(|(values, _)| elementwise::map(values, |value| value + ROW));
    let mut columns: Vec<Column<'_>> = added.iter_mut().map(|(values, sums)| (&values[..], &mut **sums)).collect();
    match &counted {
        Some(values) => columns.push((values, &mut rows)),
        None if of_all.is_empty() => {}
        None => stoa_kernels::grouped::count(ids, None, &mut rows),
    }
    wrapping_sums(ids, &mut columns);
    for (sum, both) in shared.into_iter().flat_map(|(_, sums)| sums).zip(&mut rows) {
        let count = (*both + ROW / 2) / ROW;
        (*sum, *both) = (*sum + (*both - count * ROW), count);
    }
    for counts in of_all {
        counts.iter_mut().zip(&rows).for_each(|(count, rows)| *count += rows);
    }
    Ok(())
}
