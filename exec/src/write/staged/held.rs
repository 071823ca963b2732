//! Rows that wait for auto-increment values.
//!
//! The shard key and constraints may depend on these values, so the rows stay unrouted on the leaf that produced them. Once the input
//! has ended, the statement takes one range per column from its sequence, and each leaf gets a slice of the exact size.
//! A leaf numbers its rows in the order of its input.

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use parking_lot::Mutex;
use stoa_columnstore::{ColumnDef, RowNames, TableDef, conform};
use stoa_plan::write::IdRule;

use super::{Result, Routed, StagedWrite, malformed};
use crate::write::spool::Spooled;
use crate::write::{IdColumn, IdDemand, IdRange, unnamed};
use crate::{QueryContext, Reservation};

pub(super) struct Waiting {
    /// The batches, and the demand of each column so far.
    rows: Mutex<(Vec<HeldRows>, Vec<IdDemand>)>,
    pub memory: Mutex<Reservation>,
}

impl Waiting {
    pub fn new(columns: usize, ctx: &QueryContext) -> Waiting {
        let demands = vec![IdDemand::default(); columns];
        Waiting { rows: Mutex::new((vec![], demands)), memory: Mutex::new(ctx.memory.reserve("changed rows")) }
    }
}

/// A batch of input that lacks auto-increment values.
pub struct HeldRows {
    /// The step that it belongs to.
    pub step: u32,
    /// The missing values are NULL.
    rows: Spooled,
    /// The number of its first row in errors.
    first: u64,
    /// For each column, the number of missing values.
    missing: Vec<u64>,
    /// For each column, the position of its first value in the range, once that is assigned.
    offsets: Vec<u64>,
}

impl StagedWrite {
    fn inspect_ids(&self, (ordinal, rule): (usize, IdRule), values: &ArrayRef, first: u64) -> Result<IdColumn> {
        let column = ColumnDef { nullable: true, ..self.def().columns[ordinal].clone() };
        if rule == IdRule::Always {
            return Ok(IdColumn::new(&new_null_array(&column.ty, values.len()), rule)?);
        }
        let table = TableDef { name: self.def().name.clone(), columns: vec![column], ..TableDef::default() };
        let given = conform(&table, &unnamed([values.clone()])?, RowNames { first, ..RowNames::default() })?;
        Ok(IdColumn::new(given.column(0), rule)?)
    }

    /// Keeps a batch if it lacks values, and notes its explicit ones.
    pub(super) fn hold(&self, step: u32, input: &RecordBatch, first: u64) -> Result<bool> {
        self.step(step, input)?;
        let ids = &self.id_rules[step as usize];
        if ids.is_empty() {
            return Ok(false);
        }
        let (mut columns, mut demands) = (input.columns().to_vec(), vec![]);
        for &(ordinal, rule) in ids {
            let column = self.inspect_ids((ordinal, rule), input.column(ordinal), first)?;
            demands.push(column.demand);
            columns[ordinal] = column.values;
        }
        let missing = Vec::from_iter(demands.iter().map(|demand| demand.missing));
        let waits = missing.iter().any(|count| *count > 0);
        let rows = if waits { Some(Spooled::new(&columns, self.context(), &self.waiting.memory)?) } else { None };
        let (held, sums) = &mut *self.waiting.rows.lock();
        held.extend(rows.map(|rows| HeldRows { step, rows, first, missing, offsets: vec![] }));
        for (sum, demand) in sums.iter_mut().zip(demands) {
            *sum += demand;
        }
        Ok(waits)
    }

    /// The demand of each auto-increment column, after the inputs have ended.
    pub fn id_demands(&self) -> Vec<IdDemand> {
        self.waiting.rows.lock().1.clone()
    }

    /// Takes the statement's range for each column, with the position of this leaf's slice. Returns the rows to route.
    ///
    /// # Errors
    /// If the ranges do not cover the demand.
    pub fn assign_ids(&self, ranges: Vec<(IdRange, u64)>) -> Result<Vec<HeldRows>> {
        let (held, demands) = &mut *self.waiting.rows.lock();
        let covered =
            ranges.iter().zip(&*demands).all(|((range, offset), sum)| range.count.checked_sub(*offset) >= Some(sum.missing));
        let mut next = Vec::from_iter(ranges.iter().map(|(_, offset)| *offset));
        if ranges.len() != demands.len() || !covered || self.ids.set(ranges).is_err() {
            return Err(malformed("unexpected auto-increment values"));
        }
        // Threads add batches in any order.
        held.sort_by_key(|rows| (rows.step, rows.first));
        for rows in held.iter_mut() {
            rows.offsets.clone_from(&next);
            next.iter_mut().zip(&rows.missing).for_each(|(next, missing)| *next += missing);
        }
        Ok(std::mem::take(held))
    }

    /// As [`StagedWrite::route`], for a result of [`StagedWrite::assign_ids`].
    ///
    /// # Errors
    /// The same.
    pub fn route_held(&self, held: &HeldRows) -> Result<Routed> {
        let input = held.rows.load(self.context())?;
        let (mut columns, slices) = (input.columns().to_vec(), self.ids.get().into_iter().flatten().zip(&held.offsets));
        for (&(ordinal, _), ((range, _), offset)) in self.id_rules.get(held.step as usize).into_iter().flatten().zip(slices) {
            columns[ordinal] = range.fill(input.column(ordinal), *offset)?;
        }
        self.route_numbered(held.step, &unnamed(columns)?, held.first)
    }
}
