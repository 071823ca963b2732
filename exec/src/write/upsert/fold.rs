//! Applies the input rows of an upsert in order to an in-memory copy of the rows that they conflict with.
//!
//! Updates are deferred and evaluated in rounds: round n has the n-th update of every row. That equals row-by-row execution unless an
//! update changes a key that another input row has. The caller then folds again without deferring.

use std::collections::HashMap;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, UInt32Array, UInt64Array, make_comparator};
use arrow::compute::{SortOptions, interleave, take_arrays};
use stoa_columnstore::{RowNames, TableDef, conform};
use stoa_plan::write::ConflictAction;

use super::keys::InputKeys;
use super::{Existing, Upsert, UpsertCounts, changed_twice};
use crate::write::{addresses, equal_rows, without_address};
use crate::{Error, Result};

/// A version of a row: the index of a source, and a row in it.
pub(super) type Version = (usize, usize);

const INPUT: usize = 0;
const EXISTING: usize = 1;

/// A row of the table. The existing rows come first, in the order of their addresses.
struct Slot {
    /// `None` once the row is deleted.
    version: Option<Version>,
    /// The last input row that inserted or matched it.
    input: Option<usize>,
    deferred_updates: usize,
    /// An input row has deleted it. It keeps its version until its deferred updates have run, since they may fail or move its key.
    is_deleted: bool,
}

pub(super) struct Fold<'a, E> {
    upsert: &'a Upsert<'a, E>,
    def: &'a TableDef,
    keys: &'a InputKeys,
    /// The number of the first input row in the statement.
    first: u64,
    /// The input, the existing rows, and the result of each round.
    sources: Vec<Vec<ArrayRef>>,
    slots: Vec<Slot>,
    /// The slot that has each key ID. It may have been deleted.
    holders: Vec<Option<usize>>,
    /// The version that each input row produced.
    pub written: Vec<Option<Version>>,
    pub counts: UpsertCounts,
    pub changed_keys: bool,
    /// An update changed a key that another input row has.
    pub order_matters: bool,
}

impl<'a, E: From<Error> + From<stoa_columnstore::Error>> Fold<'a, E> {
    pub fn new(
        upsert: &'a Upsert<'a, E>,
        def: &'a TableDef,
        input: &[ArrayRef],
        first: u64,
        keys: &'a InputKeys,
        existing: &Existing,
    ) -> Self {
        let slot = |row| Slot { version: Some((EXISTING, row)), input: None, deferred_updates: 0, is_deleted: false };
        Fold {
            upsert,
            def,
            keys,
            first,
            sources: vec![input.to_vec(), existing.rows.clone()],
            slots: (0..existing.addresses.len()).map(slot).collect(),
            holders: existing.holders.clone(),
            written: vec![None; input.first().map_or(0, Array::len)],
            counts: UpsertCounts::default(),
            changed_keys: false,
            order_matters: false,
        }
    }

    /// `deletes` marks the input rows that delete by the primary key.
    pub fn run(&mut self, deletes: Option<&BooleanArray>, defer: bool) -> std::result::Result<(), E> {
        let mut rounds: Vec<Vec<(usize, usize)>> = Vec::new();
        for row in 0..self.written.len() {
            if deletes.is_some_and(|deletes| deletes.value(row)) {
                self.delete(row);
                continue;
            }
            let Some(slot) = self.apply(row)? else { continue };
            if defer {
                let round = self.slots[slot].deferred_updates;
                self.slots[slot].deferred_updates += 1;
                rounds.resize_with(rounds.len().max(round + 1), Vec::new);
                rounds[round].push((slot, row));
            } else {
                self.update(&[(slot, row)])?;
            }
        }
        rounds.iter().try_for_each(|round| self.update(round))?;
        self.slots.iter_mut().filter(|slot| slot.is_deleted).for_each(|slot| slot.version = None);
        Ok(())
    }

    /// The live slot that has a key ID.
    fn holder(&self, id: usize) -> Option<usize> {
        self.holders[id].filter(|at| self.slots[*at].version.is_some() && !self.slots[*at].is_deleted)
    }

    fn delete(&mut self, row: usize) {
        if let Some(at) = self.keys.rows.of(row)[0].and_then(|id| self.holder(id)) {
            self.slots[at].is_deleted = true;
            self.counts.changed += 1;
        }
    }

    /// Inserts or skips an input row, or returns the slot that it updates.
    fn apply(&mut self, row: usize) -> Result<Option<usize>> {
        let (on, ids) = (self.upsert.on_conflict, self.keys.rows.of(row));
        for (_, id) in ids.iter().enumerate().filter(|(number, _)| on.key.is_none_or(|key| key == *number)) {
            let Some(at) = id.and_then(|id| self.holder(id)) else { continue };
            match (on.action, self.slots[at].input) {
                (ConflictAction::Skip, _) => return Ok(None),
                (ConflictAction::Replace, _) => {
                    self.slots[at].version = None;
                    self.counts.changed += 1;
                }
                (ConflictAction::UpdateOnce, Some(_)) => return Err(changed_twice(self.def, self.number(row))),
                (ConflictAction::Update | ConflictAction::UpdateOnce, _) => {
                    self.slots[at].input = Some(row);
                    return Ok(Some(at));
                }
            }
        }
        ids.iter().flatten().for_each(|id| self.holders[*id] = Some(self.slots.len()));
        self.slots.push(Slot { version: Some((INPUT, row)), input: Some(row), deferred_updates: 0, is_deleted: false });
        self.written[row] = Some((INPUT, row));
        self.counts.added += 1;
        Ok(None)
    }

    /// Updates distinct slots, each with an input row. These ascend.
    fn update(&mut self, round: &[(usize, usize)]) -> std::result::Result<(), E> {
        self.upsert.ctx.cancel.check()?;
        let mut old = self.gather(&round.iter().filter_map(|(slot, _)| self.slots[*slot].version).collect::<Vec<_>>())?;
        let proposed = self.gather(&round.iter().map(|(_, row)| (INPUT, *row)).collect::<Vec<_>>())?;
        let numbers: ArrayRef =
            std::sync::Arc::new(UInt64Array::from_iter_values(round.iter().map(|(_, row)| self.number(*row))));
        let assigned = (self.upsert.assign)([numbers].into_iter().chain(old.clone()).chain(proposed).collect())?;
        let position = |(at, number): (usize, u64)| match round.get(at) {
            Some((_, row)) if self.number(*row) == number => at as u32,
            _ => round.partition_point(|(_, row)| self.number(*row) < number) as u32,
        };
        let passed: Vec<u32> = addresses(&assigned)?.into_iter().enumerate().map(position).collect();
        if !passed.iter().copied().eq(0..round.len() as u32) {
            old = take_arrays(&old, &UInt32Array::from(passed.clone()), None).map_err(Error::from)?;
        }
        let updated: Vec<(usize, usize)> = passed.iter().map(|number| round[*number as usize]).collect();
        let new = self.conformed(&without_address(&assigned), &updated)?;
        for (at, (slot, row)) in updated.iter().enumerate() {
            self.written[*row] = Some((self.sources.len(), at));
            self.slots[*slot].version = self.written[*row];
        }
        self.counts.changed += updated.len() as u64;
        self.counts.unchanged += equal_rows(&old, &new)?;
        if !self.keys.are_equal(&old, &new) {
            self.move_keys(&updated, &old, &new)?;
        }
        self.sources.push(new);
        Ok(())
    }

    /// Updated rows in the table's types. An error names the input row.
    fn conformed(&self, rows: &RecordBatch, updated: &[(usize, usize)]) -> stoa_columnstore::Result<Vec<ArrayRef>> {
        let all = conform(self.def, rows, RowNames::default());
        if all.is_err() {
            for (at, (_, row)) in updated.iter().enumerate() {
                conform(self.def, &rows.slice(at, 1), RowNames { first: self.number(*row), ..RowNames::default() })?;
            }
        }
        Ok(all?.columns().to_vec())
    }

    fn number(&self, row: usize) -> u64 {
        self.first + row as u64
    }

    fn move_keys(&mut self, updated: &[(usize, usize)], old: &[ArrayRef], new: &[ArrayRef]) -> Result<()> {
        self.changed_keys = true;
        let (old, new) = (self.keys.look_up(old)?, self.keys.look_up(new)?);
        for (at, (slot, row)) in updated.iter().enumerate() {
            for ((old, new), own) in old.of(at).iter().zip(new.of(at)).zip(self.keys.rows.of(*row)) {
                for (id, holder) in [(*old, None), (*new, Some(*slot))] {
                    let Some(id) = id.filter(|_| old != new) else { continue };
                    self.order_matters |= self.keys.uses[id] > u32::from(*own == Some(id));
                    // A key that another row holds stays with that row. The final insert rejects the duplicate.
                    if self.holder(id).is_none_or(|current| current == *slot) {
                        self.holders[id] = holder;
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether an existing row was updated or deleted.
    pub fn is_obsolete(&self, existing: usize) -> bool {
        self.slots[existing].version != Some((EXISTING, existing))
    }

    /// The number of the last input row that matched an existing row.
    pub fn matched_by(&self, existing: usize) -> Option<u64> {
        self.slots[existing].input.map(|row| self.number(row))
    }

    /// The rows to insert, in input order, and the numbers of the input rows that wrote them.
    pub fn final_versions(&self) -> (Vec<Version>, Vec<u64>) {
        let mut rows: Vec<_> = self.slots.iter().filter_map(|slot| slot.input.zip(slot.version)).collect();
        rows.sort_unstable();
        rows.into_iter().filter(|(_, (source, _))| *source != EXISTING).map(|(row, version)| (version, self.number(row))).unzip()
    }

    /// Pairs of a position among the [`Fold::final_versions`] and the existing row that it replaces, if that was read.
    pub fn replaced(&self, last: &[Version]) -> Vec<(usize, usize)> {
        let (old, mut pairs) = (&self.sources[EXISTING], Vec::new());
        let positions: HashMap<Version, usize> = last.iter().copied().zip(0..).collect();
        for (existing, slot) in self.slots.iter().enumerate().take(old.first().map_or(0, Array::len)) {
            pairs.extend(slot.version.and_then(|version| positions.get(&version)).map(|position| (*position, existing)));
        }
        pairs.sort_unstable();
        pairs
    }

    /// The ordinals of the columns in which any of these pairs differs.
    pub fn changed(&self, last: &[Version], pairs: &[(usize, usize)]) -> Result<Vec<u32>> {
        let mut changed = Vec::new();
        for (ordinal, old) in (0..).zip(&self.sources[EXISTING]) {
            for run in pairs.chunk_by(|a, b| last[a.0].0 == last[b.0].0) {
                let compare = make_comparator(&self.sources[last[run[0].0].0][ordinal as usize], old, SortOptions::default())?;
                if run.iter().any(|(position, existing)| compare(last[*position].1, *existing).is_ne()) {
                    changed.push(ordinal);
                    break;
                }
            }
        }
        Ok(changed)
    }

    /// The columns of one or more versions.
    pub fn gather(&self, versions: &[Version]) -> Result<Vec<ArrayRef>> {
        let (source, first) = versions[0];
        if versions.iter().zip(first..).all(|(version, row)| *version == (source, row))
            && self.sources[source][0].len() == versions.len()
        {
            return Ok(self.sources[source].clone());
        }
        let mut used: Vec<usize> = versions.iter().map(|(source, _)| *source).collect();
        used.sort_unstable();
        used.dedup();
        let picks: Vec<Version> = versions.iter().map(|(source, row)| (used.partition_point(|s| s < source), *row)).collect();
        let column = |ordinal: usize| {
            let arrays: Vec<&dyn Array> = used.iter().map(|source| self.sources[*source][ordinal].as_ref()).collect();
            Ok(interleave(&arrays, &picks)?)
        };
        (0..self.def.columns.len()).map(column).collect()
    }
}
