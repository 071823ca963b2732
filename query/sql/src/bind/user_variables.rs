//! MySQL's `@name := value` in select lists and in the SET of an UPDATE.
//!
//! All uses of the variables that a query block assigns must end up in one projection, which the executor evaluates row by row and from
//! left to right. Any other placement is refused. A nested block with assignments becomes a shared subplan, so blocks run one after
//! another, and no predicate is pushed into them.
//!
//! Plans are statically typed. A variable is read in the narrowest type that holds its initial value and every assigned one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, Expr as Ast, FunctionArg, FunctionArgExpr, FunctionArgOperator, FunctionArguments, Ident, Select, SelectItem,
    Value,
};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::optimizer::is_volatile;
use stoa_plan::unnest::free_columns;
use stoa_plan::{DataType, Expr, Field, Node, Plan};

use super::grouping::replace_keys;
use super::literals::{cast, string};
use super::scope::{Clause, Scope};
use super::select::Bound;
use super::{Expressions, Queries, Relation, column, extended, integer, null, project, single_row};
use crate::{SqlError, Variable, walk};

const READ: Function = Function::Operator(OperatorFunction::ReadVariable);
const ASSIGN: Function = Function::Operator(OperatorFunction::AssignVariable);
/// How often a block's assignments are bound to infer their types.
const MAX_ROUNDS: usize = 8;

/// The user variables that a statement assigns.
#[derive(Default)]
pub(super) struct Assignments {
    /// Whether the next SELECT is not the outermost one.
    pub is_nested: bool,
    /// The SET list of an upsert runs as many queries, so a restart cannot reset its variables.
    pub in_upsert: bool,
    types: BTreeMap<String, DataType>,
    /// The variables of the block that is being bound.
    live: BTreeSet<String>,
    /// The number of scopes in that block.
    depth: usize,
    /// Whether a type has changed since the last round of inference began.
    has_widened: bool,
}

fn uses_variable(function: Function) -> bool {
    function == READ || function == ASSIGN
}

fn user_name(name: &Ident) -> Option<String> {
    match Variable::named(&name.value, None)? {
        Variable::User(user) if name.quote_style.is_none() => Some(user),
        _ => None,
    }
}

fn as_assignment(written: &Ast) -> Option<(&Ident, &Ast)> {
    match written {
        Ast::Nested(inner) => as_assignment(inner),
        Ast::BinaryOp { left, op: BinaryOperator::Assignment, right } if let Ast::Identifier(name) = &**left => {
            Some((name, &**right))
        }
        _ => None,
    }
}

/// The parser takes the assignment in `f(@name := value)` for a named argument.
fn assigning_argument(argument: &FunctionArg) -> Option<(&Ident, &Ast)> {
    let FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), operator: FunctionArgOperator::Assignment } = argument
    else {
        return None;
    };
    user_name(name).map(|_| (name, value))
}

fn arguments(written: &Ast) -> &[FunctionArg] {
    match written {
        Ast::Function(call) if let FunctionArguments::List(list) = &call.args => &list.args,
        _ => &[],
    }
}

/// The variables that an expression assigns. Adds all that it names to `named`.
fn targets(written: &Ast, named: &mut BTreeSet<String>) -> Vec<String> {
    let mut targets = vec![];
    let _ = walk::expressions(written, |part| {
        let assignments = arguments(part).iter().filter_map(assigning_argument).chain(as_assignment(part));
        targets.extend(assignments.filter_map(|(name, _)| user_name(name)));
        named.extend(match part {
            Ast::Identifier(name) => user_name(name),
            Ast::Value(value) if let Value::Placeholder(name) = &value.value => name.strip_prefix('@').map(str::to_lowercase),
            _ => None,
        });
        ControlFlow::<()>::Continue(())
    });
    targets
}

pub(super) fn assigns_variable(written: &Ast) -> bool {
    !targets(written, &mut BTreeSet::new()).is_empty()
}

/// The type of a variable that holds values of both types.
fn widened(a: DataType, b: DataType) -> DataType {
    let types = || [a, b].into_iter().filter(|ty| *ty != DataType::Null);
    let scale = |ty| if let DataType::Decimal { scale, .. } = ty { scale } else { 0 };
    if types().next().is_none() {
        DataType::Null
    } else if types().any(|ty| ty == DataType::Binary) {
        DataType::Binary
    } else if types().any(|ty| !ty.is_numeric()) {
        DataType::Utf8
    } else if types().any(|ty| matches!(ty, DataType::Float32 | DataType::Float64)) {
        DataType::Float64
    } else if types().all(|ty| ty.is_integer() && ty != DataType::UInt64) {
        DataType::Int64
    } else {
        DataType::Decimal { precision: 38, scale: scale(a).max(scale(b)) }
    }
}

/// Whether a node evaluates an assignment twice that may give another value the second time.
fn repeats_assignment(node: &Plan) -> bool {
    let (mut seen, mut repeats) = (vec![], false);
    for expr in node.expressions() {
        expr.walk_with_bodies(&mut |part| match part {
            Expr::Function { function: ASSIGN, args, .. } if is_volatile(&args[0]) => {
                repeats |= seen.contains(&args[2]);
                seen.push(args[2].clone());
            }
            Expr::InList { input, list, .. } if list.iter().any(|item| !matches!(item, Expr::Literal(_))) => {
                repeats |= input.calls(Function::changes_session_state);
            }
            _ => {}
        });
    }
    repeats
}

impl Queries<'_, '_> {
    /// Binds the clauses after FROM. The scope of the SELECT is open.
    pub(super) fn assigning_select(
        &mut self,
        select: &Select,
        is_nested: bool,
        bind: impl FnOnce(&mut Self) -> Result<Relation, SqlError>,
    ) -> Result<Relation, SqlError> {
        let values = select.projection.iter().filter_map(|item| match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
            _ => None,
        });
        if !self.begin_assignments(values)? {
            return bind(self);
        }
        let relation = bind(self)?;
        self.end_assignments(&relation.plan)?;
        if !is_nested {
            return Ok(relation);
        }
        if !self.scopes.rounds.is_empty() || !free_columns(&relation.plan).is_empty() {
            return Err(SqlError::unsupported(":= in a correlated or recursive query"));
        }

        let number = self.subplans.share(relation.plan);
        Ok(self.plans().scan_of(number, &relation.columns))
    }

    /// Finds the variables that the values of a block assign, and their types. Returns whether there are any.
    pub(super) fn begin_assignments<'w>(&mut self, values: impl Iterator<Item = &'w Ast>) -> Result<bool, SqlError> {
        let (mut named, mut live, mut overwritten, mut assigning) = (BTreeSet::new(), BTreeSet::new(), vec![], vec![]);
        for written in values.filter(|_| self.settings.dialect.is_mysql()) {
            if let Some((name, value)) = as_assignment(written) {
                targets(value, &mut named);
                overwritten.extend(user_name(name).filter(|name| !named.contains(name)));
            }
            let own = targets(written, &mut named);
            assigning.extend(own.first().map(|_| written));
            live.extend(own);
        }
        if live.is_empty() {
            return Ok(false);
        }
        self.namespace.require_session(":=", self.settings)?;
        if !self.variables.live.is_empty() {
            return Err(SqlError::unsupported(":= in a subquery of an expression"));
        }
        for name in &live {
            let initial = match self.variables.types.get(name) {
                _ if overwritten.contains(name) => DataType::Null,
                Some(ty) => *ty,
                None => self.settings.variable(&Variable::User(name.clone()))?.ty,
            };
            self.variables.types.insert(name.clone(), widened(initial, DataType::Null));
        }
        (self.variables.live, self.variables.depth) = (live, self.scopes.depth());
        self.infer_variable_types(&assigning).map(|()| true)
    }

    /// Binds the values in a scope that is discarded, until the types are stable.
    fn infer_variable_types(&mut self, values: &[&Ast]) -> Result<(), SqlError> {
        let mut scope = Scope::new(self.scopes.current()?.columns().to_vec(), Clause::Items);
        scope.named_windows.clone_from(&self.scopes.current()?.named_windows);
        std::mem::swap(self.scopes.current()?, &mut scope);
        for _ in 0..MAX_ROUNDS {
            self.variables.has_widened = false;
            for value in values {
                // A wider type may resolve an error. Otherwise it recurs when the block is bound.
                drop(self.expressions().value(value));
                self.scopes.stack.truncate(self.variables.depth);
            }
            if !self.variables.has_widened {
                break;
            }
        }
        *self.scopes.current()? = scope;
        Ok(())
    }

    /// Checks that the plan of a block evaluates its variables in the order of the text.
    pub(super) fn end_assignments(&mut self, plan: &Plan) -> Result<(), SqlError> {
        self.variables.live.clear();
        let mut nodes = vec![];
        plan.walk(&mut |node| nodes.extend(node.calls(uses_variable).then_some(node)));
        let refused = if self.variables.has_widened {
            "a user variable whose scale grows with each row (use ROUND or a DOUBLE)"
        } else if nodes.len() > 1 || nodes.iter().any(|node| !matches!(node.node, Node::Project { .. })) {
            "assigning a user variable and using it in another clause or an aggregate (use a derived table)"
        } else if nodes.into_iter().any(repeats_assignment) {
            ":= in this operand (assign the variable in an earlier select item)"
        } else {
            return Ok(());
        };
        Err(SqlError::unsupported(refused))
    }

    /// Replaces a value that uses assigned variables with a column, which is appended to `ordered`.
    pub(super) fn move_if_ordered(&mut self, value: &mut Expr, ordered: &mut Vec<(Field, Expr)>) {
        if !self.variables.live.is_empty() && value.calls(uses_variable) {
            let field = self.plans().field_of("assigned", value);
            ordered.push((field.clone(), std::mem::replace(value, column(&field))));
        }
    }

    /// Assignments follow ORDER BY, unless it sorts by their results.
    pub(super) fn assigned_before_sort(&mut self, plan: Plan, bound: &mut Bound) -> Plan {
        if !bound.order_by.iter().any(|key| key.expr.calls(uses_variable)) {
            return plan;
        }
        let mut ordered = vec![];
        for item in &mut bound.items {
            self.move_if_ordered(&mut item.value, &mut ordered);
        }
        let columns: Vec<(Expr, Expr)> = ordered.iter().map(|(field, value)| (value.clone(), column(field))).collect();
        for key in &mut bound.order_by {
            replace_keys(&mut key.expr, &columns);
        }
        extended(plan, ordered)
    }
}

impl Expressions<'_, '_> {
    /// Binds an assignment, or a call that has one as an argument.
    pub(super) fn variable_assignment(&mut self, written: &Ast) -> Option<Result<Expr, SqlError>> {
        if let Some((name, value)) = as_assignment(written).filter(|_| self.settings.dialect.is_mysql()) {
            return Some(self.assign_variable(name, value));
        }
        arguments(written).iter().find_map(assigning_argument)?;
        let Ast::Function(mut call) = written.clone() else { return None };
        let FunctionArguments::List(list) = &mut call.args else { return None };
        for argument in &mut list.args {
            let Some((name, value)) = assigning_argument(argument) else { continue };
            let (left, right) = (Box::new(Ast::Identifier(name.clone())), Box::new(value.clone()));
            *argument =
                FunctionArg::Unnamed(FunctionArgExpr::Expr(Ast::BinaryOp { left, op: BinaryOperator::Assignment, right }));
        }
        Some(self.expr(&Ast::Function(call)))
    }

    fn assign_variable(&mut self, target: &Ident, written: &Ast) -> Result<Expr, SqlError> {
        let name =
            user_name(target).filter(|name| self.variables.live.contains(name) && self.variables.depth == self.scopes.depth());
        let name = name.ok_or_else(|| SqlError::unsupported(":= outside a select list or SET"))?;
        let value = self.expr(written)?;
        let value = match value.data_type() {
            DataType::Bool | DataType::Bit(_) => self.conversions().number(value)?,
            DataType::Float32 => cast(value, DataType::Float64)?,
            DataType::Null | DataType::Binary | DataType::Collated(_) => value,
            ty if ty.is_numeric() => self.conversions().as_shown(value),
            _ => self.conversions().text(value)?,
        };
        let ty = value.data_type();
        if let Some(known) = self.variables.types.get_mut(&name) {
            self.variables.has_widened |= widened(*known, ty) != *known;
            *known = widened(*known, ty);
        }
        let id = (target.span.start.line << 32) | target.span.start.column;
        Ok(Expr::Function { function: ASSIGN, args: vec![value, string(&name), integer(id as i64)], ty })
    }

    /// The value of a variable that this or an earlier block assigns.
    pub(super) fn assigned_variable(&mut self, name: &str) -> Option<Result<Expr, SqlError>> {
        let ty = *self.variables.types.get(name)?;
        let value = Expr::Function { function: READ, args: vec![string(name)], ty };
        Some(if ty == DataType::Null {
            Ok(null(ty))
        } else if !self.variables.live.contains(name) {
            let field = self.columns.field(name, ty, true);
            Ok(self.plans().parameter(project(single_row(), vec![(field.clone(), value)]), &field))
        } else if self.variables.in_upsert || self.variables.depth != self.scopes.depth() {
            Err(SqlError::unsupported(format!("assigning @{name} and reading it in a subquery or an upsert")))
        } else {
            Ok(value)
        })
    }
}
