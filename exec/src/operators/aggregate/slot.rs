//! The primitive states that aggregate calls are made of: a closed set, each with update, merge and serialization.
//!
//! A call is one or more slots (AVG is a sum and a count), and calls share equal slots.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array};
use arrow::datatypes::{Float64Type, Int64Type, UInt32Type};
use stoa_functions::masks::{nulls_of, or_else};
use stoa_plan::{DataType, StateKind};

use super::extremes::BytesFold;
use super::folds::{Counts, FloatFold, Fold, IntFold};
use super::moments::MomentFold;
use super::quantiles::Quantiles;
use super::rows::{Collected, Picked};
use super::sketch::Sketches;
use super::values::{Cursor, Written, put_int};
use crate::batch::columns::gather;
use crate::expression::bounds;
use crate::{Bounds, Error, Result};

/// The group of each row.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ids<'a> {
    /// All rows are of group 0; how many there are.
    One(usize),
    Many(&'a [u32]),
}

impl Ids<'_> {
    #[inline]
    pub(crate) fn at(&self, row: usize) -> usize {
        match self {
            Ids::One(_) => 0,
            Ids::Many(ids) => ids[row] as usize,
        }
    }
}

/// What a slot computes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SlotKind {
    /// Rows where no argument is NULL.
    Count,
    Ints(Fold),
    Floats(Fold),
    Bytes {
        max: bool,
    },
    Moments,
    Collect,
    Pick {
        last: bool,
        skip_nulls: bool,
    },
    Sketch,
    Quantiles,
    /// Takes stored states instead of values.
    Merged(StateKind),
}

impl SlotKind {
    /// The slot that computes a state from values.
    pub(crate) fn of_state(kind: StateKind) -> SlotKind {
        match kind {
            StateKind::Distinct => SlotKind::Sketch,
            StateKind::Quantiles => SlotKind::Quantiles,
            StateKind::Moments => SlotKind::Moments,
        }
    }
}

/// A slot of all groups.
#[derive(Debug)]
pub(crate) enum Slot {
    Count(Counts),
    /// A count of 1 for this many groups, without memory. It stands in for counts that only decide whether a result is NULL, as long as
    /// every group has a value. [`Slot::resize`] turns it into counts.
    Present(usize),
    Ints(IntFold),
    Floats(FloatFold),
    Bytes(BytesFold),
    Moments(MomentFold),
    Collect(Box<Collected>),
    Pick(Box<Picked>),
    Sketch(Sketches),
    Quantiles(Quantiles),
    /// A slot whose input rows are [stored states](super::stored).
    Merged(Box<Slot>),
}

fn mismatch() -> Error {
    Error::Internal("aggregate states of different kinds".into())
}

impl Slot {
    pub(crate) fn new(kind: &SlotKind, args: &[(DataType, Bounds)]) -> Result<Slot> {
        let types = || args.iter().map(|a| a.0).collect::<Vec<_>>();
        let first = || args.first().copied().ok_or_else(mismatch);
        Ok(match kind {
            SlotKind::Count => Slot::Count(Counts::default()),
            SlotKind::Ints(fold) => {
                let (ty, known) = first()?;
                let range = bounds::effective(known, ty).ok_or_else(mismatch)?;
                // In 64 bits such an extreme looks like no input, and would lose to wider values from another node.
                let reaches_start = *fold == Fold::Min && range.1 == i128::from(i64::MAX)
                    || *fold == Fold::Max && range.0 == i128::from(i64::MIN);
                Slot::Ints(IntFold::new(*fold, bounds::of_type(ty).filter(|_| reaches_start).unwrap_or(range)))
            }
            SlotKind::Floats(fold) => Slot::Floats(FloatFold::new(*fold)),
            SlotKind::Bytes { max } => Slot::Bytes(BytesFold::new(*max)),
            SlotKind::Moments => Slot::Moments(MomentFold::default()),
            SlotKind::Collect => Slot::Collect(Box::new(Collected::new(&types()))),
            SlotKind::Pick { last, skip_nulls } => Slot::Pick(Box::new(Picked::new(first()?.0, *last, *skip_nulls))),
            SlotKind::Sketch => Slot::Sketch(Sketches::default()),
            SlotKind::Quantiles => Slot::Quantiles(Quantiles::default()),
            SlotKind::Merged(kind) => Slot::Merged(Box::new(Slot::new(&SlotKind::of_state(*kind), &[])?)),
        })
    }

    pub(crate) fn resize(&mut self, groups: usize) {
        match self {
            Slot::Count(slot) => slot.0.resize(groups, 0),
            Slot::Present(known) => *self = Slot::Count(Counts((0..groups).map(|group| i64::from(group < *known)).collect())),
            Slot::Ints(slot) => slot.resize(groups),
            Slot::Floats(slot) => slot.resize(groups),
            Slot::Bytes(slot) => slot.resize(groups),
            Slot::Moments(slot) => slot.0.resize(groups, super::moments::Moments::default()),
            Slot::Collect(_) => {}
            Slot::Pick(slot) => slot.resize(groups),
            Slot::Sketch(slot) => slot.resize(groups),
            Slot::Quantiles(slot) => slot.resize(groups),
            Slot::Merged(slot) => slot.resize(groups),
        }
    }

    /// Makes room for so many groups, where growing to them would copy numbers and leave up to half of the memory unused.
    pub(crate) fn expect(&mut self, groups: usize) {
        match self {
            Slot::Count(slot) => slot.0.reserve_exact(groups),
            Slot::Ints(slot) => slot.reserve(groups),
            Slot::Floats(slot) => slot.values.reserve_exact(groups),
            Slot::Moments(slot) => slot.0.reserve_exact(groups),
            Slot::Present(_) | Slot::Bytes(_) | Slot::Collect(_) | Slot::Pick(_) | Slot::Sketch(_) | Slot::Quantiles(_) => {}
            Slot::Merged(slot) => slot.expect(groups),
        }
    }

    /// The slots of the first groups as a column, if each is one number of 64 bits.
    pub(crate) fn numbers(&self, groups: usize) -> Option<ArrayRef> {
        Some(match self {
            Slot::Count(slot) => Arc::new(Int64Array::from(slot.0.get(..groups)?.to_vec())),
            Slot::Present(_) => Arc::new(Int64Array::from(vec![1; groups])),
            Slot::Ints(slot) => Arc::new(Int64Array::from(slot.small()?.get(..groups)?.to_vec())),
            Slot::Floats(slot) => Arc::new(Float64Array::from(slot.values.get(..groups)?.to_vec())),
            _ => return None,
        })
    }

    /// A slot of the same kind that has a column of [`Slot::numbers`]; `None` if it is none.
    pub(crate) fn with_numbers(&self, numbers: &ArrayRef) -> Option<Slot> {
        let ints = || numbers.as_primitive_opt::<Int64Type>().map(|ints| ints.values().to_vec());
        Some(match self {
            Slot::Count(_) => Slot::Count(Counts(ints()?)),
            Slot::Ints(slot) => Slot::Ints(slot.with_small(ints()?)),
            Slot::Floats(slot) => Slot::Floats(slot.with_values(numbers.as_primitive_opt::<Float64Type>()?.values().to_vec())),
            _ => return None,
        })
    }

    /// The rows that it keeps for a final value.
    pub(crate) fn kept_rows(&self) -> usize {
        if let Slot::Collect(rows) = self { rows.ids().len() } else { 0 }
    }

    pub(crate) fn memory(&self) -> usize {
        match self {
            Slot::Count(slot) => slot.0.capacity() * 8,
            Slot::Present(_) => 0,
            Slot::Ints(slot) => slot.memory(),
            Slot::Floats(slot) => slot.values.capacity() * 8,
            Slot::Bytes(slot) => slot.memory(),
            Slot::Moments(slot) => slot.0.capacity() * 48,
            Slot::Collect(slot) => slot.memory(),
            Slot::Pick(slot) => slot.memory(),
            Slot::Sketch(slot) => slot.memory(),
            Slot::Quantiles(slot) => slot.memory(),
            Slot::Merged(slot) => slot.memory(),
        }
    }

    /// Adds rows. The slot has room for every group of `ids`.
    pub(crate) fn update(&mut self, ids: &Ids<'_>, args: &[ArrayRef]) -> Result<()> {
        let first = || args.first().ok_or_else(mismatch);
        match self {
            Slot::Present(_) => return Err(mismatch()),
            Slot::Count(slot) => slot.add(ids, nulls_of(args).as_ref()),
            Slot::Ints(slot) => slot.update(ids, first()?)?,
            Slot::Floats(slot) => slot.update(ids, first()?),
            Slot::Bytes(slot) if let Some((ids, entries)) = distinct_entries(ids, first()?)? => {
                slot.update(&Ids::Many(&ids), &entries);
            }
            Slot::Bytes(slot) => slot.update(ids, &flat(first()?)?),
            Slot::Moments(slot) => slot.update(ids, args),
            Slot::Collect(slot) => slot.update(ids, args)?,
            Slot::Pick(slot) => slot.update(ids, first()?)?,
            Slot::Sketch(slot) => slot.update(ids, first()?)?,
            Slot::Quantiles(slot) => slot.update(ids, first()?)?,
            Slot::Merged(slot) => super::stored::merge(slot, ids, first()?)?,
        }
        Ok(())
    }

    /// Whether groups of another slot can be copied to the end of this one.
    pub(crate) fn can_append(&self, other: &Slot) -> bool {
        match (self, other) {
            (Slot::Ints(a), Slot::Ints(b)) => a.small().is_some() && b.small().is_some(),
            pair => matches!(
                pair,
                (Slot::Count(_), Slot::Count(_)) | (Slot::Present(_), Slot::Present(_)) | (Slot::Floats(_), Slot::Floats(_))
            ),
        }
    }

    /// Copies groups of a slot that passed [`Slot::can_append`].
    pub(crate) fn append(&mut self, other: &Slot, groups: std::ops::Range<usize>) {
        match (self, other) {
            (Slot::Count(a), Slot::Count(b)) => a.0.extend_from_slice(&b.0[groups]),
            (Slot::Present(known), _) => *known += groups.len(),
            (Slot::Ints(a), Slot::Ints(b)) => a.append(b, groups),
            (Slot::Floats(a), Slot::Floats(b)) => a.values.extend_from_slice(&b.values[groups]),
            _ => {}
        }
    }

    /// Adds groups of another slot: pairs of its group and the group here.
    pub(crate) fn merge(&mut self, other: &Slot, pairs: &[(u32, u32)]) -> Result<()> {
        match (self, other) {
            (Slot::Count(a), Slot::Count(b)) => pairs.iter().for_each(|(from, to)| a.0[*to as usize] += b.0[*from as usize]),
            (Slot::Count(a), Slot::Present(_)) => pairs.iter().for_each(|(_, to)| a.0[*to as usize] += 1),
            (Slot::Ints(a), Slot::Ints(b)) => a.merge(b, pairs)?,
            (Slot::Floats(a), Slot::Floats(b)) => a.merge(b, pairs),
            (Slot::Bytes(a), Slot::Bytes(b)) => a.merge(b, pairs),
            (Slot::Moments(a), Slot::Moments(b)) => a.merge(b, pairs),
            (Slot::Collect(a), Slot::Collect(b)) => a.merge(b, pairs)?,
            (Slot::Pick(a), Slot::Pick(b)) => a.merge(b, pairs)?,
            (Slot::Sketch(a), Slot::Sketch(b)) => a.merge(b, pairs),
            (Slot::Quantiles(a), Slot::Quantiles(b)) => a.merge(b, pairs),
            (Slot::Merged(a), Slot::Merged(b)) => a.merge(b, pairs)?,
            _ => return Err(mismatch()),
        }
        Ok(())
    }

    /// Prepares for merges that each take a part of the groups.
    pub(crate) fn prepare_parts(&mut self) -> Result<()> {
        match self {
            Slot::Collect(slot) => slot.prepare_parts(),
            Slot::Pick(slot) => slot.compact(),
            _ => Ok(()),
        }
    }

    /// The state of every group as bytes.
    pub(crate) fn write(&self, groups: usize) -> Result<Written> {
        match self {
            Slot::Present(_) => written(groups, |_, out| put_int(1, out)),
            Slot::Count(slot) => written(groups, |group, out| put_int(slot.0[group].into(), out)),
            Slot::Ints(slot) => written(groups, |group, out| slot.write(group, out)),
            Slot::Floats(slot) => written(groups, |group, out| slot.write(group, out)),
            Slot::Bytes(slot) => written(groups, |group, out| slot.write(group, out)),
            Slot::Moments(slot) => written(groups, |group, out| slot.write(group, out)),
            Slot::Sketch(slot) => written(groups, |group, out| slot.write(group, out)),
            Slot::Quantiles(slot) => written(groups, |group, out| slot.write(group, out)),
            Slot::Merged(slot) => slot.write(groups),
            Slot::Collect(slot) => slot.write(groups),
            Slot::Pick(slot) => slot.write(),
        }
    }

    /// Adds one group's state from bytes; [`Slot::flush`] must follow.
    pub(crate) fn read(&mut self, group: usize, ty: DataType, from: &mut Cursor<'_>) -> Result<()> {
        match self {
            Slot::Present(_) => Err(mismatch()),
            Slot::Count(slot) => {
                let count = i64::try_from(from.int()?).ok().filter(|n| *n >= 0).and_then(|n| slot.0[group].checked_add(n));
                slot.0[group] = count.ok_or_else(|| Error::Internal("a serialized count is damaged".into()))?;
                Ok(())
            }
            Slot::Ints(slot) => slot.read(group, from),
            Slot::Floats(slot) => slot.read(group, from),
            Slot::Bytes(slot) => slot.read(group, ty == DataType::Utf8, from),
            Slot::Moments(slot) => slot.read(group, from),
            Slot::Sketch(slot) => slot.read(group, from),
            Slot::Quantiles(slot) => slot.read(group, from),
            Slot::Merged(slot) => slot.read(group, ty, from),
            Slot::Collect(slot) => slot.read(group, from),
            Slot::Pick(slot) => slot.read(group, from),
        }
    }

    /// Takes in what was read.
    pub(crate) fn flush(&mut self) -> Result<()> {
        match self {
            Slot::Collect(slot) => slot.flush(),
            Slot::Pick(slot) => slot.flush(),
            _ => Ok(()),
        }
    }
}

fn written(groups: usize, write: impl Fn(usize, &mut Vec<u8>)) -> Result<Written> {
    Written::each(groups, |group, out| {
        write(group, out);
        Ok(())
    })
}

/// The groups and strings of a column with a small dictionary, without the rows whose entry was last seen in the same group.
fn distinct_entries(ids: &Ids<'_>, column: &ArrayRef) -> Result<Option<(Vec<u32>, ArrayRef)>> {
    let coded = column.as_dictionary_opt::<UInt32Type>().filter(|coded| coded.values().len() <= coded.len());
    let (Some(coded), Ids::Many(ids)) = (coded, ids) else { return Ok(None) };
    let entries = coded.values().len();
    let (mut last, mut groups, mut codes) = (vec![u32::MAX; entries], vec![], vec![]);
    for (code, id) in or_else(coded.keys().values(), coded.nulls(), u32::MAX).iter().zip(*ids) {
        if let Some(last) = last.get_mut(*code as usize).filter(|last| **last != *id) {
            if codes.len() > entries {
                // The entries do not determine the groups.
                return Ok(None);
            }
            *last = *id;
            groups.push(*id);
            codes.push(*code);
        }
    }
    Ok(Some((groups, gather(coded.values(), &codes.into())?)))
}

fn flat(array: &ArrayRef) -> Result<ArrayRef> {
    match array.data_type() {
        arrow::datatypes::DataType::Dictionary(..) => crate::batch::canonical(array, DataType::Utf8),
        _ => Ok(array.clone()),
    }
}
