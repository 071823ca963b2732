//! Several functions that give rows in one SELECT list. Their values go side by side, and those that have ended give NULL, as in PostgreSQL.

use stoa_plan::functions::{Function, JsonFunction, OperatorFunction};
use stoa_plan::{BinaryOp, DataType, Expr, Generate, Literal, Node, Plan, TableFunction, Value};

use super::literals::cast;
use super::{Binder, column, extended, integer, json};
use crate::SqlError;

impl Binder<'_> {
    /// The rows of a plan with the values of functions. Those that read the values of others come after these.
    pub(super) fn with_generated(&mut self, mut plan: Plan, mut waiting: Vec<Generate>) -> Result<Plan, SqlError> {
        while !waiting.is_empty() {
            let missing: Vec<_> = waiting.iter().map(|generate| generate.field.id).collect();
            let is_ready = |generate: &Generate| !generate.args.iter().flat_map(Expr::columns).any(|id| missing.contains(&id));
            let ready: Vec<Generate>;
            (ready, waiting) = waiting.into_iter().partition(is_ready);
            plan = match <[Generate; 1]>::try_from(ready) {
                Ok([only]) => Plan::new(Node::Generate(Box::new(Generate { input: plan, ..only }))),
                Err(several) => self.side_by_side(plan, several)?,
            };
        }
        Ok(plan)
    }

    fn side_by_side(&mut self, input: Plan, functions: Vec<Generate>) -> Result<Plan, SqlError> {
        let row = self.field("values", DataType::Json, false);
        let (mut arrays, mut values) = (vec![], vec![]);
        for (at, Generate { function, args, field, .. }) in functions.into_iter().enumerate() {
            arrays.push(as_array(function, args, &field.name)?);
            let read = if field.ty == DataType::Json { JsonFunction::Extract } else { JsonFunction::ExtractText };
            let value = cast(json::call(read, vec![column(&row), json::text(&at.to_string())]), field.ty)?;
            values.push((field, value));
        }
        let (function, args) = (TableFunction::JsonElements, vec![rows(arrays)]);
        let generate = Generate { input, function, args, field: row, ordinality: None, outer: false };
        Ok(extended(Plan::new(Node::Generate(Box::new(generate))), values))
    }
}

/// An array of objects, one for each place of some arrays. Their keys are the numbers of the arrays, from 0.
pub(super) fn rows(arrays: Vec<Expr>) -> Expr {
    Expr::Function { function: Function::Operator(OperatorFunction::ZippedRows), args: arrays, ty: DataType::Json }
}

/// The values of a function as an array.
fn as_array(function: TableFunction, mut args: Vec<Expr>, name: &str) -> Result<Expr, SqlError> {
    let is_whole = args.iter().all(|arg| arg.data_type() == DataType::Int64);
    Ok(match function {
        TableFunction::JsonElements if args.len() == 1 => args.swap_remove(0),
        TableFunction::Elements => {
            // As texts, since JSON has no form for some numbers.
            let text =
                |arg: Expr| if arg.data_type() == DataType::Json { Ok(arg) } else { json::as_json(cast(arg, DataType::Utf8)?) };
            json::call(JsonFunction::Array, args.into_iter().map(text).collect::<Result<_, _>>()?)
        }
        TableFunction::Series | TableFunction::Range if is_whole => {
            args.push(integer((function == TableFunction::Series).into()));
            Expr::Function { function: Function::Operator(OperatorFunction::SeriesArray), args, ty: DataType::Json }
        }
        TableFunction::StringToTable | TableFunction::StringSplit if has_separator(&args) => {
            let (left, right) = (Box::new(args[0].clone()), Box::new(json::text("")));
            let parts = json::call(JsonFunction::Split, args);
            if function == TableFunction::StringToTable {
                return Ok(parts);
            }
            let is_empty = Expr::Binary { op: BinaryOp::Eq, left, right, ty: DataType::Bool };
            let one = Expr::Literal(Literal { ty: DataType::Json, value: Value::Str(r#"[""]"#.to_owned()) });
            Expr::Case { branches: vec![(is_empty, one)], otherwise: Some(Box::new(parts)), ty: DataType::Json }
        }
        _ => {
            return Err(SqlError::new(format!(
                "this {name}() cannot be combined with other set-returning functions: call it in FROM"
            )));
        }
    })
}

/// Whether a separator is written out, and is not empty: without one the functions of rows and of arrays differ.
fn has_separator(args: &[Expr]) -> bool {
    args.get(1).and_then(super::expression::constant_text).is_some_and(|separator| !separator.is_empty())
}
