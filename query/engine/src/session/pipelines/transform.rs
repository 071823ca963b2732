//! Plans the transform of a pipeline: its own expressions, then the [rules](crate::writes::rules) of its table.

use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_exec::write::{RowProgram, id_columns};
use stoa_ingest::internal::StreamSpec;
use stoa_ingest::{CheckSpec, ComputedValue, FormatSpec, TransformSpec};
use stoa_plan::{DataType, Literal, Query, Value};
use stoa_sql::{RowQuery, RowSelection, RowValue, TableColumn, TableInfo};

use crate::statements::expressions::{declare_columns, is_generated};
use crate::writes::rules::{self, CompleteRow};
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
    /// The ordinal and the slot of each value of a column.
    column_slots: Vec<(usize, usize)>,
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
    pub fn new(
        writes: &'a Writes,
        def: &'a TableDef,
        format: &'a FormatSpec,
        stream: &StreamSpec,
        now: i64,
    ) -> TransformPlanner<'a> {
        let mut slots = rules::scanned(def);
        let columns = std::mem::take(&mut slots.columns);
        let mut planner =
            TransformPlanner { writes, def, format, now, columns, slots, column_slots: vec![], values: vec![], cacheable: true };
        for field in stream.fields(format) {
            planner.add_slot(field.column.map(|ordinal| ordinal as usize), DataType::Utf8);
        }
        for attribute in &stream.attributes {
            planner.add_slot(None, attribute.data_type());
        }
        planner.add_slot(None, DataType::Utf8);
        planner.add_slot(None, DataType::Int64);
        planner
    }

    /// A slot with the type of a column, or else with `ty`.
    fn add_slot(&mut self, column: Option<usize>, ty: DataType) -> usize {
        let slot = self.slots.columns.len();
        self.column_slots.extend(column.map(|ordinal| (ordinal, slot)));
        let like = column.map_or_else(|| TableColumn::plain("", ty, true), |ordinal| self.columns[ordinal].clone());
        self.slots.columns.push(TableColumn { name: slot.to_string(), nullable: true, ..like });
        slot
    }

    /// Adds a bound expression and returns its slot.
    pub fn push(&mut self, column: Option<usize>, bound: Query) -> Result<usize> {
        // The optimizer may introduce operators that a row program lacks.
        let candidates = [self.writes.queries().physical_over_rows(bound.clone())?, bound];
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
        declare_columns(&mut query, self.def, self.column_slots.iter().copied().filter(|(_, slot)| *slot < slots.columns.len()));
        let output = query.push(if is_text_interval { value.cast(DataType::Utf8) } else { value });
        declare_columns(&mut query, self.def, column.into_iter().zip([output]));
        let (bound, cacheable) = query.bind_in(slots, &self.writes.queries().view(), RowSelection::All, &[output])?;
        self.cacheable &= cacheable;
        self.push(column, bound)
    }

    fn bind_default(&mut self, ordinal: usize, value: RowValue) -> Result<usize> {
        // A default reads no slot, but a scan needs one.
        let mut slots = self.slots.clone();
        slots.columns.truncate(1);
        self.bind_over(&slots, Some(ordinal), value)
    }

    /// The slot of a column before the rules. `given` is the one that the statement supplies.
    fn source_slot(&mut self, ordinal: usize, given: Option<usize>) -> Result<Option<usize>> {
        let TableColumn { ty, default, interval, expression, .. } = &self.columns[ordinal];
        match given {
            // Parsing and printing an interval validates and normalizes it.
            Some(slot) if *interval => self.bind(Some(ordinal), RowValue::Slot(slot)).map(Some),
            None if expression.is_none() && !is_generated(self.def, ordinal) => {
                let value = default.as_ref().map_or(Ok(Value::Null), |default| stoa_exec::value_at(default, 0));
                let constant = Literal { ty: *ty, value: value.map_err(stoa_exec::Error::from)? };
                self.bind_default(ordinal, RowValue::Literal(constant)).map(Some)
            }
            _ => Ok(given),
        }
    }

    /// Completes the rows. `given` has the slots of the columns that the statement supplies.
    pub fn finish(mut self, filter: Option<usize>, given: &[Option<usize>]) -> Result<PlannedTransform> {
        let (def, format, mut read) = (self.def, self.format, vec![]);
        let source = given.iter().enumerate().map(|(ordinal, slot)| self.source_slot(ordinal, *slot)).collect::<Result<_>>()?;
        let CompleteRow { columns, violations } = rules::complete(def, source, &mut |column, value| {
            if let Some(ordinal) = column.filter(|ordinal| !is_generated(def, *ordinal)) {
                return self.bind_default(ordinal, value);
            }
            let slot = self.bind(column, value)?;
            read.extend(self.values.last().into_iter().flat_map(ComputedValue::inputs).map(|(input, _)| input));
            Ok(slot)
        })?;
        let reads_ids = id_columns(def).any(|ordinal| read.contains(&columns[ordinal]));
        // Without a field list, a record may lack any column.
        for ordinal in format.fields.iter().filter_map(|field| field.column).filter(|_| format.implicit) {
            if let Some(value) = rules::computed_default(def, ordinal as usize) {
                self.bind_default(ordinal as usize, value)?;
            }
        }
        let check = |(check, slot)| CheckSpec { slot: slot as u32, condition: compile::condition(check).to_owned() };
        let checks = def.checks.iter().zip(violations).map(check).collect();
        let columns = columns.into_iter().map(|slot| slot as u32).collect();
        let spec = TransformSpec { values: self.values, filter: filter.map(|slot| slot as u32), columns, checks };
        Ok(PlannedTransform { spec, reads_ids, cacheable: self.cacheable })
    }
}
