//! Several set-returning functions in one SELECT list. They advance together and shorter results are padded with NULL, as in PostgreSQL.

use stoa_plan::functions::{Function, NestedFunction};
use stoa_plan::{DataType, Expr, Field, Generate, Literal, Plan, TableFunction, Value};

use super::changes::guard::Guard;
use super::lambdas::list_type;
use super::literals::cast;
use super::table_functions::unnest;
use super::{Plans, column, extended};
use crate::SqlError;

impl Plans<'_, '_> {
    /// The rows of a plan with the values of functions. Those that read the values of others come after these.
    pub(super) fn with_generated(&mut self, plan: Plan, waiting: Vec<Generate>) -> Result<Plan, SqlError> {
        self.with_guarded_generated(plan, waiting, &Guard(None))
    }

    /// The same for the rows that `guard` selects. The others pass once.
    pub(super) fn with_guarded_generated(
        &mut self,
        mut plan: Plan,
        mut waiting: Vec<Generate>,
        guard: &Guard,
    ) -> Result<Plan, SqlError> {
        while !waiting.is_empty() {
            let missing: Vec<_> = waiting.iter().map(|generate| generate.field.id).collect();
            let is_ready = |generate: &Generate| !generate.args.iter().flat_map(Expr::columns).any(|id| missing.contains(&id));
            let ready: Vec<Generate>;
            (ready, waiting) = waiting.into_iter().partition(is_ready);
            plan = match <[Generate; 1]>::try_from(ready) {
                Ok([only]) => guard.generate(self, Generate { input: plan, ..only }),
                Err(several) => self.side_by_side(plan, several, guard)?,
            };
        }
        Ok(plan)
    }

    fn side_by_side(&mut self, input: Plan, functions: Vec<Generate>, guard: &Guard) -> Result<Plan, SqlError> {
        let (mut lists, mut fields) = (vec![], vec![]);
        for Generate { function, args, field, .. } in functions {
            lists.push(self.values_as_list(function, args, &field)?);
            fields.push(field);
        }
        let (args, ty) = unnest::arguments(lists)?;
        let row = self.columns.field("values", ty, false);
        let value = |(field, value): (Field, Expr)| cast(value, field.ty).map(|value| (field, value));
        let values = fields.into_iter().zip(unnest::fields_of(&column(&row))).map(value).collect::<Result<_, _>>()?;
        let generate = Generate { input, function: TableFunction::Unnest, args, field: row, ordinality: None, outer: false };
        Ok(extended(guard.generate(self, generate), values))
    }

    /// The values that a function returns for one row.
    fn values_as_list(&mut self, function: TableFunction, mut args: Vec<Expr>, field: &Field) -> Result<Expr, SqlError> {
        let ty = list_type(field.ty)?;
        let function = match function {
            TableFunction::Unnest => return Ok(args.swap_remove(0)),
            TableFunction::JsonElements => {
                // The cast turns JSON null into NULL.
                let json_null = Expr::Literal(Literal { ty: field.ty, value: Value::Str("null".to_owned()) });
                return self.functions().transform_list(cast(args.swap_remove(0), ty)?, |_, element| {
                    Ok(Expr::Function { function: Function::COALESCE, args: vec![element, json_null], ty: field.ty })
                });
            }
            TableFunction::Elements => NestedFunction::ListValue,
            TableFunction::Series if field.ty == DataType::Int64 => NestedFunction::Series,
            TableFunction::Range if field.ty == DataType::Int64 => NestedFunction::Range,
            TableFunction::StringToTable => NestedFunction::StringToArray,
            TableFunction::StringSplit => NestedFunction::StringSplit,
            TableFunction::RegexpSplitToTable => NestedFunction::RegexpSplit,
            TableFunction::Series | TableFunction::Range | TableFunction::JsonEntries => {
                let name = &field.name;
                return Err(SqlError::new(format!(
                    "this {name}() cannot be combined with other set-returning functions: call it in FROM"
                )));
            }
        };
        Ok(Expr::Function { function: Function::Nested(function), args, ty })
    }
}
