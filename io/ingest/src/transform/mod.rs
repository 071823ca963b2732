//! Turns decoded fields into rows that are certain to fit the table.
//!
//! Each step works on a whole column. WHERE and the slots that it reads come first, so an excluded record violates no constraint.

mod frame;
mod program;
mod values;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch, StringViewArray, UInt32Array};
use arrow::compute::kernels::zip::zip;
use arrow::compute::take;
use stoa_columnstore::{TableDef, conform_column};
use stoa_exec::write::{check_violation_message, id_columns};
use stoa_exec::{CancelToken, Error, QueryContext, Result};

use crate::CheckSpec;
use crate::format::Misfit;
use crate::internal::Task;
pub(crate) use frame::BadRecord;
use frame::Frame;
use program::Program;
use values::{compact, normalized};

/// Gives values to the auto-increment column with an ordinal, or returns it unchanged.
pub(crate) type FillIds<'a> = dyn FnMut(usize, ArrayRef) -> Result<ArrayRef> + 'a;

/// A compiled [`crate::TransformSpec`].
pub(crate) struct Transform {
    /// The table, with nullable auto-increment columns.
    def: TableDef,
    fields: Vec<String>,
    programs: Vec<Program>,
    filter: Option<usize>,
    /// For each slot, whether WHERE depends on it.
    decides: Vec<bool>,
    columns: Vec<usize>,
    checks: Vec<CheckSpec>,
    batch_id: i64,
    cancel: CancelToken,
}

/// The result for a chunk. WHERE has excluded the records that are in neither list.
pub(crate) struct Transformed {
    pub rows: RecordBatch,
    /// The record of each row.
    pub records: Vec<usize>,
    /// In ascending order.
    pub bad: Vec<BadRecord>,
}

fn malformed() -> Error {
    Error::Internal("the transform of a pipeline does not match its table".into())
}

impl Transform {
    /// Validates the task, which may come from another node.
    pub fn new(task: &Task, def: &TableDef, ctx: &QueryContext) -> Result<Transform> {
        let (spec, first) = (&task.transform, task.format.fields.len() + 2);
        let mut programs =
            (first..).zip(&spec.values).map(|(slot, value)| Program::new(slot, value, ctx)).collect::<Result<Vec<_>>>()?;
        let mut decides = vec![false; first + programs.len()];
        let mut named = spec.columns.iter().chain(&spec.filter).chain(spec.checks.iter().map(|check| &check.slot));
        if (spec.columns.len(), spec.checks.len()) != (def.columns.len(), def.checks.len())
            || named.any(|slot| *slot as usize >= decides.len())
            || programs.iter().any(|program| program.column >= Some(def.columns.len()))
        {
            return Err(malformed());
        }
        let filter = spec.filter.map(|slot| slot as usize);
        if let Some(slot) = filter {
            decides[slot] = true;
        }
        for program in programs.iter().rev() {
            for (input, _) in &program.inputs {
                decides[*input] |= decides[program.slot];
            }
        }
        let read = programs.iter().flat_map(|program| &program.inputs).map(|(slot, _)| *slot as u32);
        let used: Vec<u32> = read.chain(spec.columns.iter().copied()).collect();
        for (program, value) in programs.iter_mut().zip(&spec.values) {
            if value.column.is_some() && !used.contains(&(program.slot as u32)) {
                program.default_of = task.format.fields.iter().position(|field| field.column == value.column);
            }
        }
        let mut loose = def.clone();
        id_columns(def).for_each(|ordinal| loose.columns[ordinal].nullable = true);
        Ok(Transform {
            def: loose,
            fields: task.format.fields.iter().map(|field| field.name.clone()).collect(),
            programs,
            filter,
            decides,
            columns: spec.columns.iter().map(|slot| *slot as usize).collect(),
            checks: spec.checks.clone(),
            batch_id: task.batch_id as i64,
            cancel: ctx.cancel.clone(),
        })
    }

    /// Transforms a chunk of the records of `file`, or of a topic.
    pub fn apply(
        &self,
        fields: &RecordBatch,
        misfits: Vec<Misfit>,
        file: Option<&str>,
        fill_ids: &mut FillIds<'_>,
    ) -> Result<Transformed> {
        let mut frame = self.frame(fields, file)?;
        let (absent, misfits): (Vec<_>, Vec<_>) = misfits.into_iter().partition(|misfit| misfit.reason.is_empty());
        self.fill_absent(&mut frame, &absent)?;
        let (early, late): (Vec<_>, Vec<_>) = misfits.into_iter().partition(|misfit| self.decides[misfit.field]);
        let bad = |misfit: Misfit| BadRecord {
            record: misfit.row,
            column: Some(self.fields[misfit.field].clone()),
            reason: misfit.reason,
        };
        frame.reject(early.into_iter().map(bad).collect())?;
        self.apply_filter(&mut frame)?;
        frame.reject(late.into_iter().map(bad).collect())?;
        self.complete(&mut frame, fill_ids)?;
        self.apply_checks(&mut frame)?;
        let rows = if frame.records.is_empty() {
            RecordBatch::new_empty(self.def.schema())
        } else {
            let mut columns = Vec::from_iter(self.row_columns(&frame).into_iter().map(compact));
            self.def.unify_key_nans(&mut columns);
            RecordBatch::try_new(self.def.schema(), columns)?
        };
        frame.bad.sort_by_key(|bad| bad.record);
        Ok(Transformed { rows, records: frame.records, bad: frame.bad })
    }

    fn frame(&self, fields: &RecordBatch, file: Option<&str>) -> Result<Frame> {
        let (count, width) = (fields.num_rows(), self.fields.len());
        let mut slots = Vec::from_iter(fields.columns().iter().cloned().map(Some));
        slots.resize(self.decides.len(), None);
        let constants: [ArrayRef; 2] =
            [Arc::new(StringViewArray::from(vec![file])), Arc::new(Int64Array::from(vec![self.batch_id]))];
        for (slot, constant) in (width..).zip(constants) {
            if self.columns.contains(&slot)
                || self.programs.iter().flat_map(|program| &program.inputs).any(|(input, _)| *input == slot)
            {
                slots[slot] = Some(take(&constant, &UInt32Array::from_value(0, count), None)?);
            }
        }
        Ok(Frame { slots, records: (0..count).collect(), bad: vec![] })
    }

    /// Gives computed defaults to the records that lack a field.
    fn fill_absent(&self, frame: &mut Frame, absent: &[Misfit]) -> Result<()> {
        for program in &self.programs {
            let is_absent = |field: &usize| absent.iter().any(|misfit| misfit.field == *field);
            let Some(field) = program.default_of.filter(is_absent) else { continue };
            let (given, mut mask) = (frame.slot(field), vec![false; frame.records.len()]);
            absent.iter().filter(|misfit| misfit.field == field).for_each(|misfit| mask[misfit.row] = true);
            let defaults = stoa_exec::cast(&program.run(frame, 0..mask.len())?, given.data_type(), false)?;
            frame.slots[field] = Some(zip(&BooleanArray::from(mask), &defaults, &given)?);
        }
        Ok(())
    }

    fn compute(&self, frame: &mut Frame, program: &Program) -> Result<()> {
        let column = program.column.map(|ordinal| self.def.columns[ordinal].name.as_str());
        frame.compute(program.slot, column, &|frame, rows| program.run(frame, rows), &self.cancel)
    }

    fn apply_filter(&self, frame: &mut Frame) -> Result<()> {
        let Some(slot) = self.filter else { return Ok(()) };
        for input in (0..=slot).filter(|input| self.decides[*input]) {
            if let Some(program) = self.programs.iter().find(|program| program.slot == input) {
                self.compute(frame, program)?;
            }
            if let Some(ordinal) = self.columns.iter().position(|slot| *slot == input)
                && let Some(values) = &mut frame.slots[input]
            {
                *values = normalized(&self.def.columns[ordinal], values, &self.cancel)?;
            }
        }
        let passes = flags(frame, slot)?;
        frame.retain(&passes)
    }

    /// Computes the other slots. Each column is checked and normalized before later slots read it.
    fn complete(&self, frame: &mut Frame, fill_ids: &mut FillIds<'_>) -> Result<()> {
        let mut programs = self.programs.iter().peekable();
        for (slot, is_computed) in self.decides.iter().enumerate() {
            if let Some(program) = programs.next_if(|program| program.slot == slot)
                && !is_computed
                && program.default_of.is_none()
            {
                self.compute(frame, program)?;
            }
            for ordinal in (0..self.columns.len()).filter(|ordinal| self.columns[*ordinal] == slot) {
                let column = &self.def.columns[ordinal];
                let fit = |frame: &Frame, rows: Range<usize>| {
                    conform_column(column, &frame.slot(slot).slice(rows.start, rows.len())).map_err(Error::User)
                };
                frame.compute(slot, Some(&column.name), &fit, &self.cancel)?;
                if !frame.records.is_empty() && id_columns(&self.def).any(|id| id == ordinal) {
                    frame.slots[slot] = Some(fill_ids(ordinal, frame.slot(slot))?);
                }
            }
        }
        Ok(())
    }

    fn apply_checks(&self, frame: &mut Frame) -> Result<()> {
        for (check, spec) in self.def.checks.iter().zip(&self.checks) {
            let (violated, columns) = (flags(frame, spec.slot as usize)?, self.row_columns(frame));
            let column = self.only_column(spec.slot as usize);
            let bad = violated.values().set_indices().filter(|row| violated.is_valid(*row)).map(|row| BadRecord {
                record: frame.records[row],
                column: column.map(|ordinal| self.def.columns[ordinal].name.clone()),
                reason: check_violation_message(&self.def, (&check.name, &spec.condition), &columns, row),
            });
            let bad = bad.collect();
            frame.reject(bad)?;
        }
        Ok(())
    }

    /// The column from which a slot is computed, if it reads only one.
    fn only_column(&self, slot: usize) -> Option<usize> {
        let [(input, _)] = self.programs.iter().find(|program| program.slot == slot)?.inputs[..] else { return None };
        self.columns.iter().position(|slot| *slot == input)
    }

    fn row_columns(&self, frame: &Frame) -> Vec<ArrayRef> {
        self.columns.iter().map(|slot| frame.slot(*slot)).collect()
    }
}

fn flags(frame: &Frame, slot: usize) -> Result<BooleanArray> {
    Ok(arrow::compute::cast(&frame.slot(slot), &arrow::datatypes::DataType::Boolean)?.as_boolean().clone())
}
