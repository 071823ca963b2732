//! Rows that wait for auto-increment values.
//!
//! The shard key and constraints may depend on these values, so the rows stay unrouted on the leaf that produced them. Once the input
//! has ended, the statement takes one range per column from its sequence, and each leaf gets a slice of the exact size.

use arrow::array::{RecordBatch, new_null_array};
use parking_lot::Mutex;
use stoa_columnstore::{ColumnDef, RowNames, TableDef, conform};
use stoa_plan::write::IdRule;

use super::spool::Spooled;
use super::{Result, Routed, StagedWrite, malformed};
use crate::write::{IdColumn, IdDemand, IdRange, id_columns, unnamed};
use crate::{QueryContext, Reservation};

pub(super) struct Waiting {
    /// The batches, and the demand of each column so far.
    rows: Mutex<(Vec<HeldRows>, Vec<IdDemand>)>,
    pub memory: Mutex<Reservation>,
}

impl Waiting {
    pub fn new(def: &TableDef, ctx: &QueryContext) -> Waiting {
        let demands = vec![IdDemand::default(); id_columns(def).count()];
        Waiting { rows: Mutex::new((vec![], demands)), memory: Mutex::new(ctx.memory.reserve("changed rows")) }
    }
}

/// A batch of input that lacks auto-increment values.
pub struct HeldRows {
    /// The step that it belongs to.
    pub step: u32,
    rows: Spooled,
    /// The number of its first row in errors.
    first: u64,
    /// For each column, the values that earlier batches of this leaf need.
    offsets: Vec<u64>,
}

impl StagedWrite {
    fn inspect_ids(&self, step: u32, input: &RecordBatch, first: u64) -> Result<Vec<IdColumn>> {
        let inspect = |(ordinal, rule): (usize, &IdRule)| -> Result<IdColumn> {
            let column = ColumnDef { nullable: true, ..self.def.columns[ordinal].clone() };
            if *rule == IdRule::Always {
                return Ok(IdColumn::new(&new_null_array(&column.ty, input.num_rows()), *rule)?);
            }
            let table = TableDef { name: self.def.name.clone(), columns: vec![column], ..TableDef::default() };
            let given = conform(&table, &unnamed([input.column(ordinal).clone()])?, RowNames { first, ..RowNames::default() })?;
            Ok(IdColumn::new(given.column(0), *rule)?)
        };
        id_columns(&self.def).zip(&self.step(step, input)?.ids).map(inspect).collect()
    }

    /// Keeps a batch if it lacks values, and notes its explicit ones.
    pub(super) fn hold(&self, step: u32, input: &RecordBatch, first: u64) -> Result<bool> {
        let columns = self.inspect_ids(step, input, first)?;
        let waits = columns.iter().any(|column| column.demand.missing > 0);
        let rows = waits.then(|| Spooled::new(input, &self.ctx, &self.waiting.memory)).transpose()?;
        let (held, demands) = &mut *self.waiting.rows.lock();
        held.extend(rows.map(|rows| HeldRows { step, rows, first, offsets: demands.iter().map(|sum| sum.missing).collect() }));
        for (sum, column) in demands.iter_mut().zip(columns) {
            *sum += column.demand;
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
        if ranges.len() != demands.len() || !covered || self.ids.set(ranges).is_err() {
            return Err(malformed("unexpected auto-increment values"));
        }
        Ok(std::mem::take(held))
    }

    /// As [`StagedWrite::route`], for a result of [`StagedWrite::assign_ids`].
    ///
    /// # Errors
    /// The same.
    pub fn route_held(&self, held: &HeldRows) -> Result<Routed> {
        let input = held.rows.load(&self.ctx)?;
        let (mut columns, slices) = (input.columns().to_vec(), self.ids.get().into_iter().flatten().zip(&held.offsets));
        let given = id_columns(&self.def).zip(self.inspect_ids(held.step, &input, held.first)?);
        for ((ordinal, column), ((range, leaf), batch)) in given.zip(slices) {
            columns[ordinal] = column.filled(range, leaf + batch)?;
        }
        self.route_numbered(held.step, &unnamed(columns)?, held.first)
    }
}
