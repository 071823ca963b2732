//! Slots as BINARY values: the results of `State` and `MergeStates`, and the arguments of `MergeStates` and `Finish`.
//!
//! Materialized views keep these values on disk. The first byte names the kind and its format, so a new format needs a new tag.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use stoa_plan::DataType;

use super::finish::mismatch;
use super::slot::{Ids, Slot};
use super::values::{Cursor, Written, damaged};
use crate::Result;
use crate::batch::canonical;

const DISTINCT: u8 = 1;
const QUANTILES: u8 = 2;
const MOMENTS: u8 = 3;

/// The state of each group.
pub(super) fn column(slot: &Slot, groups: usize) -> Result<ArrayRef> {
    match slot {
        Slot::Sketch(slot) => tagged(DISTINCT, groups, |group, out| slot.write_compact(group, out)),
        Slot::Quantiles(slot) => tagged(QUANTILES, groups, |group, out| slot.write(group, out)),
        Slot::Moments(slot) => tagged(MOMENTS, groups, |group, out| slot.write_compact(group, out)),
        _ => Err(mismatch()),
    }
}

fn tagged(tag: u8, groups: usize, write: impl Fn(usize, &mut Vec<u8>)) -> Result<ArrayRef> {
    let states = Written::each(groups, |group, out| {
        out.push(tag);
        write(group, out);
        Ok(())
    })?;
    Ok(Arc::new(states.column()?))
}

/// Merges the states that are not NULL into the groups of their rows.
pub(super) fn merge(slot: &mut Slot, ids: &Ids<'_>, states: &ArrayRef) -> Result<()> {
    let states = canonical(states, DataType::Binary)?;
    for (row, state) in states.as_binary_opt::<i32>().ok_or_else(mismatch)?.iter().enumerate() {
        let Some(mut from) = state.map(Cursor::new) else { continue };
        match (from.byte()?, &mut *slot) {
            (DISTINCT, Slot::Sketch(slot)) => slot.read(ids.at(row), &mut from)?,
            (QUANTILES, Slot::Quantiles(slot)) => slot.read(ids.at(row), &mut from)?,
            (MOMENTS, Slot::Moments(slot)) => slot.read_compact(ids.at(row), &mut from)?,
            _ => return Err(damaged()),
        }
        from.end()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use arrow::array::{BinaryArray, Float64Array};
    use stoa_plan::StateKind;

    use super::super::slot::SlotKind;
    use super::*;

    fn state(kind: &SlotKind, input: ArrayRef) -> Result<Vec<u8>> {
        let mut slot = Slot::new(kind, &[])?;
        slot.resize(1);
        slot.update(&Ids::One(input.len()), &[input])?;
        let slot = if let Slot::Merged(inner) = slot { *inner } else { slot };
        Ok(column(&slot, 1)?.as_binary::<i32>().value(0).to_vec())
    }

    fn of_values(kind: StateKind, values: std::ops::Range<u32>) -> Vec<u8> {
        state(&SlotKind::of_state(kind), Arc::new(Float64Array::from_iter_values(values.map(f64::from)))).unwrap()
    }

    fn merged(kind: StateKind, states: &[&[u8]]) -> Result<Vec<u8>> {
        let states: BinaryArray = states.iter().copied().map(Some).chain([None]).collect();
        state(&SlotKind::Merged(kind), Arc::new(states))
    }

    #[test]
    fn merged_sketches_equal_the_sketch_of_all_values() {
        for kind in [StateKind::Distinct, StateKind::Quantiles] {
            for (cut, all) in [(0, 0), (4, 9), (90, 128), (90, 129), (90, 600), (600, 650), (600, 5000), (4000, 9000)] {
                let (first, second) = (of_values(kind, 0..cut), of_values(kind, cut..all));
                assert_eq!(merged(kind, &[&first[..], &second[..]]).unwrap(), of_values(kind, 0..all), "{kind:?} {cut} {all}");
            }
        }
    }

    /// States on disk must stay mergeable with new ones, which includes the hash function and the bucket boundaries.
    #[test]
    fn the_formats_do_not_change() {
        assert_eq!(of_values(StateKind::Distinct, 0..1), [DISTINCT, 1, 62, 215, 113, 145, 244, 59, 144, 114]);
        assert_eq!(of_values(StateKind::Quantiles, 5..8), [QUANTILES, 3, 0, 10, 2, 2]);
        assert_eq!(
            of_values(StateKind::Quantiles, 65_536..65_665)[18..],
            [0, 0, 0, 0, 0, 0, 1, 15, 4, 1, 0, 0, 0, 0, 0, 0, 0, 130, 2]
        );
    }

    #[test]
    fn states_are_compact_and_checked() {
        use StateKind::{Distinct, Moments, Quantiles};
        for (kind, values, most) in [(Distinct, 300, 610), (Quantiles, 100, 110), (Quantiles, 300, 350), (Moments, 300, 20)] {
            let bytes = of_values(kind, 0..values);
            assert!(bytes.len() <= most, "{kind:?}: {}", bytes.len());
            assert_eq!(merged(kind, &[&bytes[..]]).unwrap(), bytes);
            assert!(merged(if kind == Moments { Distinct } else { Moments }, &[&bytes[..]]).is_err());
            for at in 0..bytes.len() {
                assert!(merged(kind, &[&bytes[..at]]).is_err());
                let mut changed = bytes.clone();
                changed[at] ^= 0xff;
                // It may be another valid state, but must not panic.
                drop(merged(kind, &[&changed[..]]));
            }
        }
    }
}
