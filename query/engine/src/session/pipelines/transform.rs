//! Plans the transform of a pipeline: its own expressions, then the defaults, generated columns and constraints of its table.

use stoa_columnstore::{Computed, TableDef};
use stoa_error::Cause;
use stoa_exec::write::{RowProgram, id_columns};
use stoa_ingest::{CheckSpec, ComputedValue, FormatSpec, TransformSpec};
use stoa_plan::{DataType, Literal, Query, Value};
use stoa_sql::{RowQuery, RowSelection, RowValue, TableColumn, TableInfo};

use crate::names::view::table_info;
use crate::statements::expressions::{self, is_generated};
use crate::writes::{Writes, compile};
use crate::{Error, Result};

pub(crate) struct TransformPlanner<'a> {
    writes: &'a Writes,
    def: &'a TableDef,
    format: &'a FormatSpec,
    now: i64,
    columns: Vec<TableColumn>,
    /// The table that expressions scan, with a column for each slot.
    slots: TableInfo,
    values: Vec<ComputedValue>,
    cacheable: bool,
}

pub(crate) struct PlannedTransform {
    pub spec: TransformSpec,
    /// A generated column or a constraint reads an auto-increment column.
    pub reads_ids: bool,
    pub cacheable: bool,
}

impl<'a> TransformPlanner<'a> {
    pub fn new(writes: &'a Writes, def: &'a TableDef, format: &'a FormatSpec, now: i64) -> TransformPlanner<'a> {
        let mut slots =
            TableInfo { name: stoa_sql::CHANGED.to_owned(), shard_key: vec![], unique_keys: vec![], ..table_info(def) };
        let columns = std::mem::take(&mut slots.columns);
        let mut planner = TransformPlanner { writes, def, format, now, columns, slots, values: vec![], cacheable: true };
        for field in &format.fields {
            planner.add_slot(field.column.map(|ordinal| ordinal as usize), DataType::Utf8);
        }
        planner.add_slot(None, DataType::Utf8);
        planner.add_slot(None, DataType::Int64);
        planner
    }

    /// A slot with the type of a column, or else with `ty`.
    fn add_slot(&mut self, column: Option<usize>, ty: DataType) -> usize {
        let slot = self.slots.columns.len();
        let like = column.map_or_else(|| TableColumn::plain("", ty, true), |ordinal| self.columns[ordinal].clone());
        self.slots.columns.push(TableColumn { name: slot.to_string(), nullable: true, ..like });
        slot
    }

    /// Adds a bound expression and returns its slot.
    pub fn push(&mut self, column: Option<usize>, bound: Query) -> Result<usize> {
        // The optimizer may introduce operators that a row program lacks.
        let candidates = [self.writes.queries().physical(bound.clone())?, bound];
        let query = candidates.into_iter().find(RowProgram::supports).ok_or_else(|| {
            let place =
                column.map_or_else(|| "a condition".to_owned(), |ordinal| format!("column '{}'", self.columns[ordinal].name));
            Error::Known(Cause::NotSupported, format!("a subquery in the expression of {place} is not supported in pipelines"))
        })?;
        let slot = self.add_slot(column, query.output[0].ty);
        self.values.push(ComputedValue { column: column.map(|ordinal| ordinal as u32), query });
        Ok(slot)
    }

    fn bind(&mut self, column: Option<usize>, value: RowValue) -> Result<usize> {
        self.bind_over(&self.slots.clone(), column, value)
    }

    fn bind_over(&mut self, slots: &TableInfo, column: Option<usize>, value: RowValue) -> Result<usize> {
        let is_text_interval = column.is_some_and(|ordinal| self.columns[ordinal].interval);
        let mut query = RowQuery::new(slots.columns.len()).at(Some(self.now));
        let output = query.push(if is_text_interval { value.cast(DataType::Utf8) } else { value });
        let (bound, cacheable) = query.bind_in(slots, &self.writes.queries().view(), RowSelection::All, &[output])?;
        self.cacheable &= cacheable;
        self.push(column, bound)
    }

    fn bind_default(&mut self, ordinal: usize) -> Result<usize> {
        let value = if let Some(Computed::Default(text)) = self.def.computed(ordinal) {
            expressions::default(text, self.def.columns[ordinal].logical_type())
        } else {
            let TableColumn { ty, default, .. } = &self.columns[ordinal];
            let value = default.as_ref().map_or(Ok(Value::Null), |default| stoa_exec::value_at(default, 0));
            RowValue::Literal(Literal { ty: *ty, value: value.map_err(stoa_exec::Error::from)? })
        };
        // A default reads no slot, but a scan needs one.
        let mut slots = self.slots.clone();
        slots.columns.truncate(1);
        self.bind_over(&slots, Some(ordinal), value)
    }

    /// Completes the rows. `given` has the slots of the columns that the statement supplies.
    pub fn finish(mut self, filter: Option<usize>, given: &[Option<usize>]) -> Result<PlannedTransform> {
        let (def, format, mut slots) = (self.def, self.format, vec![]);
        for (ordinal, given) in given.iter().enumerate() {
            slots.push(match *given {
                _ if is_generated(def, ordinal) => None,
                // Parsing and printing an interval validates and normalizes it.
                Some(slot) if self.columns[ordinal].interval => Some(self.bind(Some(ordinal), RowValue::Slot(slot))?),
                Some(slot) => Some(slot),
                None => Some(self.bind_default(ordinal)?),
            });
        }
        let (first_rule, scope) = (self.values.len(), expressions::scope(def, |ordinal| slots[ordinal]));
        for (ordinal, column) in def.columns.iter().enumerate() {
            if let Some(Computed::Generated(text)) = def.computed(ordinal) {
                let value = expressions::assigned(text, &scope, column.logical_type());
                slots[ordinal] = Some(self.bind(Some(ordinal), value)?);
            }
        }
        let (scope, mut checks) = (expressions::scope(def, |ordinal| slots[ordinal]), vec![]);
        for check in &def.checks {
            let slot = self.bind(None, expressions::violation(&check.condition, &scope))?;
            checks.push(CheckSpec { slot: slot as u32, condition: compile::condition(check).to_owned() });
        }
        let is_id = |slot: usize| id_columns(def).any(|ordinal| slots[ordinal] == Some(slot));
        let reads_ids = self.values[first_rule..].iter().flat_map(ComputedValue::inputs).any(|(slot, _)| is_id(slot));
        // Without a field list, a record may lack any column.
        for ordinal in format.fields.iter().filter_map(|field| field.column) {
            if format.implicit && matches!(def.computed(ordinal as usize), Some(Computed::Default(_))) {
                self.bind_default(ordinal as usize)?;
            }
        }
        let columns = slots.into_iter().flatten().map(|slot| slot as u32).collect();
        let spec = TransformSpec { values: self.values, filter: filter.map(|slot| slot as u32), columns, checks };
        Ok(PlannedTransform { spec, reads_ids, cacheable: self.cacheable })
    }
}
