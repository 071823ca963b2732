//! Computed defaults, generated columns and CHECK constraints, compiled for a write operator, and their errors.

pub(super) mod stages;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, UInt64Array, new_null_array};
use arrow::compute::{sort_to_indices, take_arrays};
use arrow::datatypes::UInt64Type;
use arrow::util::display::array_value_to_string;
use stoa_columnstore::{Computed, TableDef};
use stoa_error::{Cause, FailureKind};
use stoa_functions::Conversion;
use stoa_plan::write::RowRules;
use stoa_plan::write::internal::split_casts;
use stoa_plan::{DataType, Query};

use self::stages::Stage;
use super::bad_row::{BadRow, Piece, Stop, conformed, first_failure};
use super::cast::AssignmentCast;
use super::host::{RowMap, WriteError, WriteHost};
use super::malformed;
use crate::{Error, QueryContext, Result};

/// The number of columns that an error shows of a row.
const SHOWN_COLUMNS: usize = 12;
/// The number of characters that it shows of each.
const SHOWN_CHARACTERS: usize = 40;

pub(super) struct CompiledRules {
    /// The columns whose input is ignored.
    pub omitted: Vec<u32>,
    pub program: RowMap,
    /// If there are any, they run instead of the program.
    stages: Vec<Stage>,
    conditions: Vec<String>,
}

impl CompiledRules {
    pub fn new(rules: &RowRules, def: &TableDef, ctx: &QueryContext) -> Result<CompiledRules> {
        let RowRules { omitted, program, conditions } = rules.clone();
        if conditions.len() != def.checks.len()
            || program.output.len() != 1 + def.columns.len() + def.checks.len()
            || omitted.iter().any(|ordinal| *ordinal as usize >= def.columns.len())
        {
            return Err(malformed("constraints that do not match its table"));
        }
        let stages = stages::split(def, &program, ctx);
        Ok(CompiledRules { omitted, stages, program: RowMap::compile(Arc::new(program), ctx), conditions })
    }

    /// Completes and checks rows whose last columns are those of the table, in its types.
    pub fn apply<E: WriteError>(
        &self,
        def: &TableDef,
        rows: &Piece,
        host: &dyn WriteHost<E>,
    ) -> std::result::Result<Vec<ArrayRef>, Stop<E>> {
        let (prefix, given) = rows.columns.split_at(rows.columns.len() - def.columns.len());
        let mut input =
            Piece { columns: vec![Arc::new(UInt64Array::from_iter_values(0..rows.rows() as u64))], names: rows.names };
        for (ordinal, values) in given.iter().enumerate() {
            // An updated row begins with its address, and has the old values of the generated columns that it keeps.
            let is_written = prefix.is_empty()
                && matches!(def.computed(ordinal), Some(Computed::Generated(_)))
                && values.null_count() < values.len();
            if is_written && !host.ignores_generated(ordinal) {
                return Err(Error::User(generated_column_message(def, &def.columns[ordinal].name)).into());
            }
            input.columns.push(if is_written { new_null_array(values.data_type(), values.len()) } else { values.clone() });
        }
        let computed = self.compute(def, &input, host).map_err(|stop| bad_interval(def, &input).map_or(stop, Stop::from))?;
        let (columns, violations) = computed[1..].split_at(def.columns.len());
        for ((check, condition), violated) in def.checks.iter().zip(&self.conditions).zip(violations) {
            if let Some(row) = violated.as_boolean_opt().and_then(|flags| flags.iter().position(|flag| flag == Some(true))) {
                let message = check_violation_message(def, (&check.name, condition), columns, row);
                return Err(BadRow::new(def, rows.position(row), Cause::FailedCheck, message).into());
            }
        }
        Ok([prefix, columns].concat())
    }

    /// Runs the program over numbered rows, and keeps their order.
    fn compute<E: WriteError>(
        &self,
        def: &TableDef,
        rows: &Piece,
        host: &dyn WriteHost<E>,
    ) -> std::result::Result<Vec<ArrayRef>, Stop<E>> {
        if self.stages.is_empty() {
            return self.evaluate(def, (&self.program, rows), rows, host);
        }
        let mut computed = rows.clone();
        for Stage { program, normalized } in &self.stages {
            computed.columns = self.evaluate(def, (program, &computed), rows, host)?;
            for (at, table) in normalized {
                computed.columns[*at] = conformed::<E>(table, &computed.columns[*at..=*at], rows.names)?.remove(0);
            }
        }
        Ok(computed.columns)
    }

    /// Runs the program or a stage over its input. `given` is the input of the whole program.
    fn evaluate<E: WriteError>(
        &self,
        def: &TableDef,
        (map, rows): (&RowMap, &Piece),
        given: &Piece,
        host: &dyn WriteHost<E>,
    ) -> std::result::Result<Vec<ArrayRef>, Stop<E>> {
        let Some(program) = map.compiled() else {
            let columns = map.run(&rows.columns, host).map_err(Stop::Other)?;
            if columns[0].as_primitive_opt::<UInt64Type>().is_some_and(|numbers| numbers.values().is_sorted()) {
                return Ok(columns);
            }
            let sorted = sort_to_indices(&columns[0], None, None).and_then(|order| take_arrays(&columns, &order, None));
            return Ok(sorted.map_err(Error::from)?);
        };
        let run = |rows: &Piece| program.evaluate(&rows.columns, host.values(), &host.context().budget());
        run(rows).map_err(|error| {
            if error.kind() != FailureKind::User {
                return error.into();
            }
            let row = first_failure(rows.rows(), |first, count| run(&rows.slice(first, count)).is_err());
            let error = run(&rows.slice(row, 1)).err().unwrap_or(error);
            let other = || BadRow::new(def, rows.position(row), error.cause(), error.to_string()).into();
            self.bad_value(def, &given.slice(row, 1), host).map_or_else(other, Stop::Row)
        })
    }

    /// Names the column and the value if a row has failed in the assignment cast of a default or a generated column.
    fn bad_value<E: WriteError>(&self, def: &TableDef, row: &Piece, host: &dyn WriteHost<E>) -> Option<Box<BadRow>> {
        let (mut query, ctx) = (Query::clone(self.program.query()), host.context());
        query.output.truncate(1 + def.columns.len());
        let cast = AssignmentCast::compile(&split_casts(&mut query, def.columns.len())?, ctx).ok()?;
        let columns =
            RowMap::compile(Arc::new(query), ctx).compiled()?.evaluate(&row.columns, host.values(), &ctx.budget()).ok()?;
        match cast.convert::<Error>(def, &Piece { columns, names: row.names }, host.values(), ctx) {
            Err(Stop::Row(bad)) => Some(bad),
            _ => None,
        }
    }
}

/// The first of some numbered rows with an invalid value in an INTERVAL column that is stored as text.
fn bad_interval(def: &TableDef, rows: &Piece) -> Option<BadRow> {
    let mut intervals = def.columns.iter().zip(&rows.columns[1..]).enumerate().filter(|(_, (column, _))| column.is_interval());
    intervals.find_map(|(ordinal, (column, texts))| {
        let read = crate::cast(texts, &column.logical_type().to_arrow(), true).ok()?;
        let row = (0..texts.len()).find(|row| texts.is_valid(*row) && read.is_null(*row))?;
        let text = array_value_to_string(texts, row).ok()?;
        let what = format!("'{text}' is not a valid INTERVAL");
        Some(BadRow::of_value(def, ordinal, rows.position(row), text, Cause::WrongValue, &what))
    })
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
