//! The assignment cast, compiled. It names the column, the row and the value that does not fit.

use arrow::array::{Array, ArrayRef, AsArray};
use stoa_columnstore::TableDef;
use stoa_error::{Cause, FailureKind};
use stoa_functions::Conversion;
use stoa_functions::internal::Misfit;
use stoa_plan::write::internal::Casts;
use stoa_plan::{DataType, Expr, Literal, ParameterId};

use super::bad_row::{BadRow, Piece, Stop, first_failure};
use super::{RowProgram, malformed};
use crate::{Error, QueryContext, Result};

/// Converts the columns of a source to those of a table.
pub struct AssignmentCast {
    inputs: usize,
    outputs: Vec<Output>,
}

enum Output {
    Copied(usize),
    /// With the positions of the columns that it reads.
    Converted(RowProgram, Vec<usize>),
}

impl AssignmentCast {
    /// Compiles it for any number of executions.
    ///
    /// # Errors
    /// If a cast is not supported.
    pub fn compile(casts: &Casts, ctx: &QueryContext) -> Result<AssignmentCast> {
        let position = |id| casts.input.iter().position(|field| field.id == id).ok_or_else(|| malformed("an unknown column"));
        let output = |expr: &Expr| match expr.as_column() {
            Some(id) => position(id).map(Output::Copied),
            None => {
                let read = expr.columns().into_iter().map(position).collect::<Result<Vec<_>>>()?;
                let input = read.iter().map(|at| (*at, casts.input[*at].clone())).collect();
                Ok(Output::Converted(RowProgram::of_expression(input, expr, ctx)?, read))
            }
        };
        Ok(AssignmentCast { inputs: casts.input.len(), outputs: casts.output.iter().map(output).collect::<Result<_>>()? })
    }

    /// Converts rows.
    ///
    /// # Errors
    /// For the first row in which a value does not fit.
    pub fn apply(&self, def: &TableDef, rows: &Piece, ctx: &QueryContext) -> Result<Vec<ArrayRef>> {
        self.convert::<Error>(def, rows, &[], ctx).map_err(Stop::into_error)
    }

    pub(super) fn convert<E: From<Error>>(
        &self,
        def: &TableDef,
        rows: &Piece,
        values: &[(ParameterId, Literal)],
        ctx: &QueryContext,
    ) -> std::result::Result<Vec<ArrayRef>, Stop<E>> {
        if rows.columns.len() < self.inputs {
            return Err(malformed("unexpected columns").into());
        }
        let (mut columns, mut first_bad) = (Vec::with_capacity(self.outputs.len()), None::<BadRow>);
        for (at, output) in self.outputs.iter().enumerate() {
            let (program, read) = match output {
                Output::Converted(program, read) => (program, read),
                Output::Copied(at) => {
                    columns.push(rows.columns[*at].clone());
                    continue;
                }
            };
            let run = |rows: &Piece| program.evaluate(&rows.columns, values, &ctx.budget());
            let error = match run(rows) {
                Ok(converted) => {
                    columns.extend(converted);
                    continue;
                }
                Err(error) if error.kind() == FailureKind::User => error,
                Err(error) => return Err(error.into()),
            };
            let row = rows.slice(first_failure(rows.rows(), |first, count| run(&rows.slice(first, count)).is_err()), 1);
            let value = read.iter().map(|at| &row.columns[*at]).find(|value| value.logical_null_count() == 0);
            let (Some(ordinal), Some(value), Err(own)) =
                ((at + def.columns.len()).checked_sub(self.outputs.len()), value, run(&row))
            else {
                return Err(error.into());
            };
            if first_bad.as_ref().is_none_or(|bad| row.names.first < bad.position.first) {
                first_bad = Some(bad_value(def, ordinal, &row, value, &own));
            }
        }
        first_bad.map_or(Ok(columns), |bad| Err(bad.into()))
    }
}

/// `error` is that of the cast itself.
fn bad_value(def: &TableDef, ordinal: usize, row: &Piece, value: &ArrayRef, error: &Error) -> BadRow {
    let column = &def.columns[ordinal];
    let bad = |text: &str, cause, what: &str| BadRow::of_value(def, ordinal, row.names, text.to_owned(), cause, what);
    let texts = crate::cast(value, &DataType::Utf8.to_arrow(), true).ok().filter(|texts| texts.is_valid(0));
    let Some((texts, text)) = texts.as_ref().and_then(|texts| Some((texts, texts.as_string_view_opt()?.value(0)))) else {
        return bad("", if column.ty.is_nested() { Cause::WrongValue } else { error.cause() }, &error.to_string());
    };
    if !column.ty.is_nested()
        && let Some(misfit) = Misfit::of_value(value, column.logical_type(), &column.column_type().to_string())
    {
        return bad(text, misfit.cause, &misfit.what);
    }
    // The conversion of its text also finds the path within the value.
    let conversion = Conversion { column: Some(&column.name), ..Conversion::default() };
    let found = conversion.apply(texts, DataType::Utf8, column.logical_type()).err();
    let what = found.map_or_else(|| error.to_string(), |found| Error::from(found).to_string());
    bad(text, Cause::WrongValue, what.split_once(&format!("column '{}': ", column.name)).map_or(&what, |(_, what)| what))
}
