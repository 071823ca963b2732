//! `list_transform`, `list_filter` and `list_reduce`.
//!
//! A body is bound in the scope of its query, with a fresh column for each parameter, and then closed. An expression cannot contain a
//! join, so a body with a subquery that reads a parameter is planned as `unnest` followed by `array_agg` instead.

mod captures;
mod syntax;

use sqlparser::ast::{Expr as Ast, Function as Call};
use stoa_plan::functions::{Function, NestedFunction};
use stoa_plan::unnest::free_columns;
use stoa_plan::{
    AggregateFunction, ColumnId, DataType, Expr, Field, Generate, JoinKind, LambdaCall, LambdaFunction, Literal, Node, Plan,
    SortKey, TableFunction, UnaryOp, Value,
};

use super::literals::cast;
use super::scope::{Clause, Scope, Waiting};
use super::set_operations::grouped;
use super::{Expressions, Functions, column, common_type, filter, integer, null, single_row, spelling, volatile};
use crate::SqlError;
use crate::token::folded;
use syntax::Lambda;

/// The columns that stand for the parameters while a body is bound.
struct Parameters {
    element: Field,
    index: Field,
    accumulator: Field,
}

impl Parameters {
    fn ids(&self) -> [ColumnId; 3] {
        [self.element.id, self.index.id, self.accumulator.id]
    }

    fn are_read_by(&self, expr: &Expr) -> bool {
        expr.columns().iter().any(|id| self.ids().contains(id))
    }
}

/// A list or vector for the argument of a function. A JSON array becomes a list of its members.
pub(super) fn as_list(name: &str, value: Expr) -> Result<Expr, SqlError> {
    match value.data_type() {
        ty if ty.element().is_some() => Ok(value),
        ty if ty.is_json() => cast(value, DataType::list(DataType::JsonMember)),
        DataType::Null => Ok(null(DataType::list(DataType::Null))),
        other => Err(SqlError::of_type(format!("{name}() requires a list, not {}", other.name()))),
    }
}

/// `list`, with an empty list in place of NULL unless `source` is NULL too.
fn empty_unless_null(list: Expr, source: Expr) -> Expr {
    let ty = list.data_type();
    let args = vec![list, Expr::Literal(Literal { ty, value: Value::List(vec![]) })];
    let has_source = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(source) };
    Expr::Case { branches: vec![(has_source, Expr::Function { function: Function::COALESCE, args, ty })], otherwise: None, ty }
}

fn element_type(list: &Expr) -> DataType {
    list.data_type().element().unwrap_or(DataType::Null)
}

pub(super) fn list_type(element: DataType) -> Result<DataType, SqlError> {
    DataType::list(element).check_limits().map_err(SqlError::from)
}

impl Expressions<'_, '_> {
    /// Binds a call of a function that takes a lambda; `None` for other functions.
    pub(super) fn lambda_call(&mut self, name: &str, call: &Call) -> Result<Option<Expr>, SqlError> {
        let Some(function) = syntax::function_named(name) else { return Ok(None) };
        let reduces = function == LambdaFunction::Reduce;
        let (required, example) = if reduces { (2, "(total, x) -> total + x") } else { (1, "x -> x > 0") };
        let usage = || SqlError::new(format!("{name}() requires a list and a lambda such as {example}"));
        let mut args = spelling::plain_args(call).filter(|args| (2..=required + 1).contains(&args.len())).ok_or_else(usage)?;
        let lambda = syntax::lambda(args.remove(1)).ok_or_else(usage)?;
        if !(required..=required + 1).contains(&lambda.names.len()) {
            return Err(SqlError::new(format!("the lambda of {name}() must have {required} or {} parameters", required + 1)));
        }
        if (1..lambda.names.len()).any(|at| lambda.names[..at].iter().any(|other| folded(other) == folded(&lambda.names[at]))) {
            return Err(SqlError::new("the parameters of a lambda must have different names"));
        }
        let argument = self.lambda_argument(&args[0])?;
        let is_json = argument.data_type().is_json();
        let list = match argument.data_type() {
            // JSON null has no elements.
            DataType::Json => empty_unless_null(as_list(name, self.functions().copied(&argument)?)?, argument),
            _ => as_list(name, argument)?,
        };
        // The first function of a FROM clause is bound before its query has a scope.
        let depth = self.scopes.depth();
        if depth == 0 {
            self.scopes.push(Scope::new(vec![], Clause::Rows("the arguments of a function in FROM")));
        }
        let value =
            if reduces { self.reduce(list, &lambda, args.get(1)) } else { self.map_elements(function, list, &lambda, &args[0]) };
        self.scopes.stack.truncate(depth);
        let value = value?;
        Ok(Some(if is_json && element_type(&value).is_json() { cast(value, DataType::JsonArray)? } else { value }))
    }

    /// While `native_types` is off, the scalars of a mixed literal get a common type, as in `unnest`.
    fn lambda_argument(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        let (Ast::Array(array), false) = (written, self.settings.native_types) else { return self.list_argument(written) };
        let values = array.elem.iter().map(|value| self.expr(value)).collect::<Result<Vec<_>, _>>()?;
        let values = super::string_constants::resolved_elements(self.settings, values, &array.elem);
        let are_scalars = !values.iter().any(|value| value.data_type().is_nested() || self.columns.is_element(value));
        match super::table_functions::typed(TableFunction::Elements, "unnest", values.clone()) {
            Ok((values, ty)) if are_scalars => super::constructors::typed_list(values, ty),
            _ => self.functions().list(values),
        }
    }

    fn map_elements(&mut self, function: LambdaFunction, list: Expr, lambda: &Lambda, written: &Ast) -> Result<Expr, SqlError> {
        let parameters = self.functions().lambda_parameters(&list, DataType::Null);
        let element = column(&parameters.element);
        let element =
            if syntax::has_plain_elements(written, &lambda.names) { element } else { self.conversions().element(element) };
        let (body, subqueries) = self.lambda_body(lambda, &parameters, vec![element, column(&parameters.index)])?;
        let body = if function == LambdaFunction::Filter { self.conversions().truth(body)? } else { body };
        if subqueries.is_empty() {
            return self.functions().closed_call(function, list, None, &parameters, body);
        }
        self.map_by_join(function, list, parameters, body, subqueries)
    }

    /// The accumulator has a type that holds both its first value and the values of the body.
    fn reduce(&mut self, list: Expr, lambda: &Lambda, initial: Option<&Ast>) -> Result<Expr, SqlError> {
        let initial = initial.map(|initial| self.expr(initial)).transpose()?;
        let first = initial.as_ref().map_or_else(|| element_type(&list), Expr::data_type);
        let (mut parameters, mut body) = self.reduce_body(&list, lambda, first)?;
        let ty = match body.data_type() {
            ty if ty == first => ty,
            ty if first.is_json() || ty == DataType::Utf8 => ty,
            ty => match common_type::of_types(&[first, ty])? {
                // Each step could add a digit.
                DataType::Decimal { scale, .. } => DataType::Decimal { precision: 38, scale },
                other => other,
            },
        };
        let list = if ty != first && initial.is_none() { cast(list, list_type(ty)?)? } else { list };
        if ty != first {
            self.lifter().share_no_literals();
            (parameters, body) = self.reduce_body(&list, lambda, ty)?;
        }
        let initial = initial.map(|initial| cast(initial, ty)).transpose()?;
        self.functions().closed_call(LambdaFunction::Reduce, list, initial, &parameters, cast(body, ty)?)
    }

    fn reduce_body(&mut self, list: &Expr, lambda: &Lambda, accumulator: DataType) -> Result<(Parameters, Expr), SqlError> {
        let parameters = self.functions().lambda_parameters(list, accumulator);
        let values = [&parameters.accumulator, &parameters.element, &parameters.index].map(column);
        let (body, subqueries) = self.lambda_body(lambda, &parameters, values.into())?;
        if !subqueries.is_empty() {
            return Err(SqlError::unsupported("a subquery that reads a lambda parameter of list_reduce()"));
        }
        Ok((parameters, body))
    }

    /// Binds a body with `values` for its names. Also returns its subqueries, if they must be joined with the elements.
    fn lambda_body(&mut self, lambda: &Lambda, own: &Parameters, values: Vec<Expr>) -> Result<(Expr, Vec<Waiting>), SqlError> {
        // The same text can mean something else inside the lambda, so subqueries are not shared across its boundary.
        let scalars = std::mem::take(&mut self.scopes.values);
        let scope = self.scopes.current()?;
        let (listed, waiting) = (std::mem::take(&mut scope.listed), scope.waiting.len());
        scope.lambda_parameters.splice(..0, lambda.names.iter().map(folded).zip(values));
        let body = if self.settings.native_types { self.list_argument(&lambda.body) } else { self.expr(&lambda.body) };
        self.scopes.values = scalars;
        let scope = self.scopes.current()?;
        scope.lambda_parameters.drain(..lambda.names.len().min(scope.lambda_parameters.len()));
        scope.listed = listed;
        let body = body?;
        let aggregates = scope.aggregates.iter().flat_map(|(_, call)| call.expressions());
        let windows = scope.windows.iter_mut().flat_map(|window| window.expressions_mut().map(|expr| &*expr));
        let generated = scope.generated.iter().flat_map(|generate| &generate.args);
        if aggregates.chain(windows).chain(generated).any(|expr| own.are_read_by(expr)) {
            return Err(SqlError::new("aggregate, window and set-returning functions cannot read a lambda parameter"));
        }
        let is_correlated = |subquery: &Waiting| {
            subquery.on.iter().any(|(outer, _)| own.are_read_by(outer))
                || free_columns(&subquery.plan).iter().any(|id| own.ids().contains(id))
        };
        let needs_join = scope.waiting.iter().skip(waiting).any(is_correlated);
        Ok((body, if needs_join { scope.waiting.split_off(waiting) } else { vec![] }))
    }

    /// A transform or filter as a correlated aggregate over the unnested elements.
    fn map_by_join(
        &mut self,
        function: LambdaFunction,
        list: Expr,
        Parameters { element, index, .. }: Parameters,
        body: Expr,
        subqueries: Vec<Waiting>,
    ) -> Result<Expr, SqlError> {
        let (value, condition) =
            if function == LambdaFunction::Filter { (column(&element), body) } else { (body, super::boolean(true)) };
        let ty = list_type(value.data_type())?;
        let (result, mut collect) = self.plans().aggregated("elements", AggregateFunction::ArrayAgg, vec![value], ty);
        collect.order_by = vec![SortKey { expr: column(&index), descending: false, nulls_first: false }];
        let (function, args) = (TableFunction::Unnest, vec![self.functions().copied(&list)?]);
        let elements = Generate { input: single_row(), function, args, field: element, ordinality: Some(index), outer: false };
        let rows = filter(self.plans().with_waiting(Plan::new(Node::Generate(Box::new(elements))), subqueries), condition);
        let value = empty_unless_null(column(&result), list);
        self.scopes.wait(JoinKind::Left, grouped(rows, vec![], vec![(result, collect)]), vec![])?;
        Ok(value)
    }
}

impl Functions<'_, '_> {
    /// `list_transform` with a body that the binder builds from the element.
    pub(super) fn transform_list(
        &mut self,
        list: Expr,
        body: impl FnOnce(&mut Self, Expr) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        let list = as_list(LambdaFunction::Transform.name(), list)?;
        let parameters = self.lambda_parameters(&list, DataType::Null);
        let body = body(self, column(&parameters.element))?;
        self.closed_call(LambdaFunction::Transform, list, None, &parameters, body)
    }

    fn lambda_parameters(&mut self, list: &Expr, accumulator: DataType) -> Parameters {
        Parameters {
            element: self.columns.field("element", element_type(list), true),
            index: self.columns.field("index", DataType::Int64, false),
            accumulator: self.columns.field("accumulator", accumulator, true),
        }
    }

    fn closed_call(
        &mut self,
        function: LambdaFunction,
        list: Expr,
        initial: Option<Expr>,
        parameters: &Parameters,
        body: Expr,
    ) -> Result<Expr, SqlError> {
        let mut body = self.with_calls_once(body)?;
        let captures = captures::close(&mut body, &parameters.ids());
        let ty = match function {
            LambdaFunction::Transform => list_type(body.data_type())?,
            LambdaFunction::Filter => list_type(parameters.element.ty)?,
            LambdaFunction::Reduce => parameters.accumulator.ty,
        };
        Ok(Expr::Lambda(Box::new(LambdaCall { function, list, initial, captures, body, ty })))
    }

    /// Makes the copies of a volatile call share one value per element: `list_transform([random()], r -> body)[1]`.
    fn with_calls_once(&mut self, mut body: Expr) -> Result<Expr, SqlError> {
        if let Some(call) = volatile::repeated_call(&body) {
            let nested = |function, args, ty| Expr::Function { function: Function::Nested(function), args, ty };
            let (ty, once) =
                (body.data_type(), nested(NestedFunction::ListValue, vec![call.clone()], list_type(call.data_type())?));
            let values = stoa_plan::stack::recurse(|| {
                self.transform_list(once, |_, value| {
                    body.walk_mut(&mut |part| {
                        if *part == call {
                            *part = value.clone();
                        }
                    });
                    Ok(body)
                })
            })?;
            body = nested(NestedFunction::ListExtract, vec![values, integer(1)], ty);
        }
        volatile::remove_ids(&mut body);
        Ok(body)
    }
}
