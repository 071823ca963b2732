//! Partial states: groups as rows of their keys and of one `Binary` state per call.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use arrow::compute::take;
use stoa_plan::DataType;

use super::calls::CallPlan;
use super::rows::Pending;
use super::slot::Slot;
use super::state::AggregateState;
use super::values::{Cursor, Written};
use crate::{Batch, Error, Result};

/// Version of the serialized form of states.
const VERSION: u8 = 1;

impl AggregateState {
    /// The groups as rows: the keys, the grouping id if any, one `Binary` state per call.
    ///
    /// # Errors
    /// Internal ones only.
    pub fn into_partial(mut self) -> Result<Vec<Batch>> {
        self.check()?;
        if !self.plan.sets.is_empty() && !self.plan.grouping_id {
            return Err(Error::Unsupported("partial states of grouping sets without a grouping id".into()));
        }
        self.fill_sets()?;
        self.take_lists(true)?;
        let mut columns = self.groups.keys()?;
        let rows = self.groups.len();
        self.thin(rows)?;
        let sent = |call: &CallPlan| call.list.map_or_else(|| call.slots.clone(), |(_, wire)| vec![wire]);
        let mut written: Vec<Option<Written>> = self.slots.iter().map(|_| None).collect();
        for call in &self.plan.calls.calls {
            let sent = sent(call);
            for slot in &sent {
                if written[*slot].is_none() {
                    written[*slot] = Some(self.slots[*slot].write(rows)?);
                }
            }
            let states = Written::each(rows, |group, out| {
                out.push(VERSION);
                sent.iter().filter_map(|slot| written[*slot].as_ref()).for_each(|state| out.extend_from_slice(state.of(group)));
                Ok(())
            })?;
            columns.push(Arc::new(states.column()?));
        }
        Ok(vec![Batch { columns, rows }])
    }

    /// Adds groups in the form of [`AggregateState::into_partial`].
    ///
    /// # Errors
    /// If the bytes are no state of these calls.
    pub fn merge_partial(&mut self, batch: &Batch) -> Result<()> {
        self.check()?;
        let plan = self.plan.clone();
        let keys = plan.keys.len();
        if batch.columns.len() != keys + plan.calls.calls.len() || batch.columns.iter().any(|c| c.len() != batch.rows) {
            return Err(Error::Internal("partial states with a wrong number of columns or rows".into()));
        }
        for (column, (ty, _)) in batch.columns.iter().zip(&plan.keys) {
            if DataType::from_arrow(column.data_type()).is_none_or(|found| !alike(found, *ty)) {
                return Err(Error::Internal(format!("a partial state's key is {}, not {ty:?}", column.data_type())));
            }
        }
        (self.used, self.has_all_sets) = (true, true);
        self.groups.assign(&batch.columns[..keys], batch.rows, &mut self.ids)?;
        let count = self.groups.len();
        self.slots.iter_mut().for_each(|s| s.resize(count));
        let mut done = vec![false; self.slots.len()];
        for (call, column) in plan.calls.calls.iter().zip(&batch.columns[keys..]) {
            let states = column.as_binary_opt::<i32>().filter(|s| s.null_count() == 0);
            let states = states.ok_or_else(|| Error::Internal("a partial state is not binary".into()))?;
            let mut cursors = Vec::with_capacity(batch.rows);
            for row in 0..batch.rows {
                let mut cursor = Cursor::new(states.value(row));
                if cursor.byte()? != VERSION {
                    return Err(Error::Internal("partial state version mismatch".into()));
                }
                cursors.push(cursor);
            }
            match call.list {
                Some((list, _)) => self.read_list(list, &batch.columns[..keys], &mut cursors)?,
                None => self.read_slots(call, &mut cursors, &mut done)?,
            }
            cursors.iter().try_for_each(Cursor::end)?;
        }
        Ok(())
    }

    /// Reads the slots of a call; of those that are done, the same was read before.
    fn read_slots(&mut self, call: &CallPlan, cursors: &mut [Cursor<'_>], done: &mut [bool]) -> Result<()> {
        let plan = self.plan.clone();
        for index in &call.slots {
            let slot_plan = &plan.calls.slots[*index];
            let again = std::mem::replace(&mut done[*index], true);
            let mut unused = Slot::new(&slot_plan.kind, &slot_plan.arg_types)?;
            let slot = if again { &mut unused } else { &mut self.slots[*index] };
            slot.resize(self.groups.len());
            let ty = call.arg_types.first().copied().unwrap_or(DataType::Null);
            for (cursor, id) in cursors.iter_mut().zip(&self.ids) {
                slot.read(*id as usize, ty, cursor)?;
            }
            slot.flush()?;
        }
        Ok(())
    }

    /// Reads distinct arguments of groups with these keys.
    fn read_list(&mut self, at: usize, keys: &[ArrayRef], cursors: &mut [Cursor<'_>]) -> Result<()> {
        let plan = self.plan.clone();
        let types: Vec<DataType> = plan.calls.lists[at].arg_types.iter().map(|(ty, _)| *ty).collect();
        let mut read = Pending::new(&types);
        for (row, cursor) in cursors.iter_mut().enumerate() {
            read.read(row, cursor)?;
        }
        let Some((rows, args)) = read.drain()? else { return Ok(()) };
        let rows = UInt32Array::from(rows);
        let mut columns = keys.iter().map(|key| Ok(take(key, &rows, None)?)).collect::<Result<Vec<_>>>()?;
        columns.extend(args);
        plan.lists[at].add_rows(&mut self.lists[at], columns, rows.len())
    }
}

fn alike(found: DataType, wanted: DataType) -> bool {
    match (found, wanted) {
        (DataType::Decimal { scale: a, .. }, DataType::Decimal { scale: b, .. }) => a == b,
        _ => found == wanted,
    }
}
