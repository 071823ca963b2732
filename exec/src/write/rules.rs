//! Computed defaults, generated columns and CHECK constraints, compiled for a write operator, and their errors.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, NullArray, RecordBatch};
use arrow::util::display::array_value_to_string;
use stoa_columnstore::{Computed, RowNames, TableDef, conform};
use stoa_error::{Cause, Failure, FailureKind};
use stoa_functions::Conversion;
use stoa_plan::DataType;
use stoa_plan::write::RowRules;

use super::{RowProgram, unnamed};
use crate::{Error, QueryContext, Result};

/// The number of columns that an error shows of a row.
const SHOWN_COLUMNS: usize = 12;
/// The number of characters that it shows of each.
const SHOWN_CHARACTERS: usize = 40;

pub(super) struct CompiledRules {
    /// The table, whose computed columns may be NULL until they are computed.
    def: TableDef,
    rules: RowRules,
    program: RowProgram,
}

impl CompiledRules {
    pub fn new(rules: &RowRules, def: &TableDef, ctx: &QueryContext) -> Result<CompiledRules> {
        let (mut loose, width) = (def.clone(), 1 + def.columns.len());
        for (ordinal, column) in loose.columns.iter_mut().enumerate() {
            column.nullable |= def.computed(ordinal).is_some();
        }
        if rules.conditions.len() != def.checks.len() {
            return Err(Error::Internal("the constraints of a write operator do not match its table".into()));
        }
        let program = RowProgram::with_columns(&rules.program, width, width + def.checks.len(), ctx)?;
        Ok(CompiledRules { def: loose, rules: rules.clone(), program })
    }

    /// Completes and checks rows. Their first column, a number or an address, passes through.
    pub fn apply(&self, rows: &[ArrayRef], names: RowNames) -> std::result::Result<RecordBatch, Failure> {
        let def = &self.def;
        let given = (0u32..).zip(&rows[1..]).map(|(ordinal, values)| match self.rules.omitted.contains(&ordinal) {
            true => Arc::new(NullArray::new(values.len())) as ArrayRef,
            false => values.clone(),
        });
        let given = conform(def, &unnamed(given)?, names)?;
        for (ordinal, values) in given.columns().iter().enumerate() {
            if matches!(def.computed(ordinal), Some(Computed::Generated(_))) && values.null_count() < values.len() {
                return Err(Failure::new(FailureKind::User, generated_column_message(def, &def.columns[ordinal].name)));
            }
        }
        let computed = self.program.run(&[&rows[..1], given.columns()].concat())?;
        let (columns, violations) = computed.columns().split_at(1 + def.columns.len());
        for ((check, condition), violated) in def.checks.iter().zip(&self.rules.conditions).zip(violations) {
            if let Some(row) = violated.as_boolean_opt().and_then(|flags| flags.iter().position(|flag| flag == Some(true))) {
                let message = check_violation_message(def, (&check.name, condition), &columns[1..], row);
                return Err(Error::Known(Cause::FailedCheck, message).into());
            }
        }
        Ok(unnamed(columns.iter().cloned())?)
    }
}

/// The error message for a row that violates the CHECK constraint with this name and condition.
#[must_use]
pub fn check_violation_message(def: &TableDef, (name, condition): (&str, &str), columns: &[ArrayRef], row: usize) -> String {
    let value = |column: &ArrayRef| {
        if column.is_null(row) {
            return "NULL".to_owned();
        }
        let text = value_text(column, row).unwrap_or_else(|_| "?".to_owned());
        match text.char_indices().nth(SHOWN_CHARACTERS) {
            Some((end, _)) => format!("{}...", &text[..end]),
            None => text,
        }
    };
    let values = def.columns.iter().zip(columns).take(SHOWN_COLUMNS);
    let mut values: Vec<String> = values.map(|(column, values)| format!("{} = {}", column.name, value(values))).collect();
    if columns.len() > SHOWN_COLUMNS {
        values.push("...".to_owned());
    }
    format!("table '{}': the row ({}) violates CHECK constraint '{name}' ({condition})", def.name, values.join(", "))
}

/// The error message for a statement that writes a generated column.
#[must_use]
pub fn generated_column_message(def: &TableDef, column: &str) -> String {
    format!("column '{column}' of table '{}' is a generated column: omit it, or use DEFAULT", def.name)
}

/// A value as text that can be cast back to its type.
///
/// # Errors
/// If the type has no text form.
pub fn value_text(values: &ArrayRef, row: usize) -> Result<String> {
    let mut value = values.slice(row, 1);
    if let Some(ty) = DataType::from_arrow(value.data_type()).filter(|ty| ty.is_nested()) {
        value = Conversion { lossless: true, ..Conversion::default() }.apply(&value, ty, DataType::Utf8)?;
    }
    Ok(array_value_to_string(&value, 0)?)
}
