//! Turns decoded fields into rows that are certain to fit the table.
//!
//! Each step works on a whole column. WHERE and the slots that it reads come first, so an excluded record violates no constraint.

mod deletions;
mod frame;
mod program;
mod values;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch, StringViewArray, UInt32Array};
use arrow::compute::kernels::zip::zip;
use arrow::compute::take;
use arrow::datatypes::SchemaRef;
use stoa_columnstore::{TableDef, conform_column};
use stoa_exec::write::{check_violation_message, id_columns};
use stoa_exec::{CancelToken, Error, QueryContext, Result};

use crate::format::Misfit;
use crate::internal::Task;
use crate::{CheckSpec, FieldSpec, RejectKind};
use deletions::Deletions;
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
    /// Of the record and of its key.
    fields: Vec<FieldSpec>,
    /// The number of those and of the attributes.
    inputs: usize,
    has_field_list: bool,
    programs: Vec<Program>,
    filter: Option<Condition>,
    deletions: Option<Deletions>,
    columns: Vec<usize>,
    checks: Vec<CheckSpec>,
    batch_id: i64,
    cancel: CancelToken,
}

/// WHERE or DELETE WHEN.
struct Condition {
    slot: usize,
    /// For each slot, whether it depends on it.
    reads: Vec<bool>,
}

/// A field, and the error of its record if that needs the field.
type BadField = (usize, BadRecord);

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
        let fields = Vec::from_iter(task.stream.fields(&task.format).cloned());
        let inputs = fields.len() + task.stream.attributes.len();
        let (spec, first) = (&task.transform, inputs + 2);
        let mut programs =
            (first..).zip(&spec.values).map(|(slot, value)| Program::new(slot, value, ctx)).collect::<Result<Vec<_>>>()?;
        let mut named = spec
            .columns
            .iter()
            .chain(&spec.filter)
            .chain(&task.stream.delete_when)
            .chain(spec.checks.iter().map(|check| &check.slot));
        if (spec.columns.len(), spec.checks.len()) != (def.columns.len(), def.checks.len())
            || named.any(|slot| *slot as usize >= first + programs.len())
            || programs.iter().any(|program| program.column >= Some(def.columns.len()))
        {
            return Err(malformed());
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
        let mut transform = Transform {
            def: loose,
            fields,
            inputs,
            has_field_list: !task.format.implicit,
            programs,
            filter: None,
            deletions: None,
            columns: spec.columns.iter().map(|slot| *slot as usize).collect(),
            checks: spec.checks.clone(),
            batch_id: task.batch_id as i64,
            cancel: ctx.cancel.clone(),
        };
        transform.filter = spec.filter.map(|slot| transform.condition(slot));
        transform.deletions = task.stream.deletes().then(|| Deletions::new(&transform, task)).transpose()?;
        Ok(transform)
    }

    fn slot_count(&self) -> usize {
        self.inputs + 2 + self.programs.len()
    }

    fn condition(&self, slot: u32) -> Condition {
        Condition { slot: slot as usize, reads: self.dependencies([slot as usize]) }
    }

    /// For each slot, whether it is one of these or an input of one.
    fn dependencies(&self, slots: impl IntoIterator<Item = usize>) -> Vec<bool> {
        let mut reads = vec![false; self.slot_count()];
        slots.into_iter().for_each(|slot| reads[slot] = true);
        for program in self.programs.iter().rev() {
            for (input, _) in &program.inputs {
                reads[*input] |= reads[program.slot];
            }
        }
        reads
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
        let (absent, misfits): (Vec<_>, Vec<_>) =
            misfits.into_iter().partition(|misfit| misfit.reason.is_empty() && !self.has_field_list);
        self.fill_absent(&mut frame, &absent)?;
        let mut bad = Vec::from_iter(misfits.into_iter().map(|misfit| self.bad_field(misfit)));
        if let Some(filter) = &self.filter {
            let passes = self.test(filter, &mut frame, &bad)?;
            frame.retain(&passes)?;
        }
        let deleting = self.deletions.as_ref().map(|own| own.split_off(self, &mut frame, fields, &bad)).transpose()?;
        self.complete(&mut frame, &vec![true; self.slot_count()], &bad, fill_ids)?;
        self.apply_checks(&mut frame)?;
        let mut result = if let Some((deletions, deleting)) = self.deletions.as_ref().zip(deleting) {
            // A computed default identifies no row.
            bad.extend(absent.into_iter().map(|misfit| self.bad_field(misfit)));
            deletions.merge(self, frame, deleting, &bad)?
        } else {
            let rows = self.batch(self.def.schema(), self.row_columns(&frame))?;
            Transformed { rows, records: frame.records, bad: frame.bad }
        };
        result.bad.sort_by_key(|bad| bad.record);
        Ok(result)
    }

    fn batch(&self, schema: SchemaRef, columns: Vec<ArrayRef>) -> Result<RecordBatch> {
        if columns.iter().all(Array::is_empty) {
            return Ok(RecordBatch::new_empty(schema));
        }
        let mut columns = Vec::from_iter(columns.into_iter().map(compact));
        self.def.unify_key_nans(&mut columns);
        Ok(RecordBatch::try_new(schema, columns)?)
    }

    fn bad_field(&self, Misfit { row, field, reason }: Misfit) -> BadField {
        let FieldSpec { name, path, .. } = &self.fields[field];
        let (kind, reason) = if reason.is_empty() {
            (RejectKind::Parser, format!("path '{}' is missing from the record and has no DEFAULT", path.join("::")))
        } else {
            (RejectKind::Constraint, reason)
        };
        (field, BadRecord { record: row, kind, column: Some(name.clone()), reason })
    }

    fn frame(&self, fields: &RecordBatch, file: Option<&str>) -> Result<Frame> {
        let (count, width) = (fields.num_rows(), self.inputs);
        let mut slots = Vec::from_iter(fields.columns().iter().take(width).cloned().map(Some));
        slots.resize(self.slot_count(), None);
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

    /// Evaluates a condition. Only the values that it reads must be valid.
    fn test(&self, Condition { slot, reads }: &Condition, frame: &mut Frame, bad: &[BadField]) -> Result<BooleanArray> {
        reject_needed(frame, bad, reads)?;
        for input in (0..=*slot).filter(|input| reads[*input]) {
            if let Some(program) = self.programs.iter().find(|program| program.slot == input && frame.slots[input].is_none()) {
                self.compute(frame, program)?;
            }
            if let Some(ordinal) = self.columns.iter().position(|slot| *slot == input)
                && let Some(values) = &mut frame.slots[input]
            {
                *values = normalized(&self.def.columns[ordinal], values, &self.cancel)?;
            }
        }
        flags(frame, *slot)
    }

    /// Computes the needed slots. Each column is checked and normalized before later slots read it.
    fn complete(&self, frame: &mut Frame, needed: &[bool], bad: &[BadField], fill_ids: &mut FillIds<'_>) -> Result<()> {
        reject_needed(frame, bad, needed)?;
        for slot in (0..needed.len()).filter(|slot| needed[*slot]) {
            if let Some(program) = slot.checked_sub(self.inputs + 2).map(|at| &self.programs[at])
                && frame.slots[slot].is_none()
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
                kind: RejectKind::Constraint,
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

fn reject_needed(frame: &mut Frame, bad: &[BadField], needed: &[bool]) -> Result<()> {
    frame.reject(bad.iter().filter(|(field, _)| needed[*field]).map(|(_, bad)| bad.clone()).collect())
}

fn flags(frame: &Frame, slot: usize) -> Result<BooleanArray> {
    Ok(arrow::compute::cast(&frame.slot(slot), &arrow::datatypes::DataType::Boolean)?.as_boolean().clone())
}
