//! Bounds the depth and the work of binding, and polls for cancellation.
//!
//! CTEs, views, aliases and macros are expanded at each use, so a short text can stand for a very deep or an exponentially large plan. The
//! size of a statement is counted while it is expanded, against a budget that grows with its text.

use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr as Ast, Function, FunctionArguments, Visit};
use stoa_error::FailureKind;
use stoa_plan::stack::{self, MAX_PLAN_DEPTH};
use stoa_plan::{Expr, Literal, Plan, Value};

use super::{Columns, Expressions, Functions, Queries};
use crate::nesting::{Extent, STRING_UNIT};
use crate::{Catalog, SqlError, walk};

/// Queries and expressions that are being bound inside each other.
const MAX_RECURSION: usize = 2000;
/// How deep the expressions of a plan may nest; AND and OR chains are balanced and do not count much.
pub(super) const MAX_EXPRESSION_DEPTH: usize = 400;
/// The size that any statement may expand to, in expressions, and what each token of its text adds.
const BASE_SIZE: usize = 500_000;
const SIZE_PER_TOKEN: usize = 8;
/// What a query or a join counts as.
const RELATION_SIZE: usize = 40;
/// Columns of all tables and intermediate results.
const MAX_COLUMNS: usize = 2_000_000;
/// Size between two polls for cancellation. A plan that is smaller cannot be too deep either.
const INTERVAL: usize = 512;

/// What a statement has used.
#[derive(Clone, Copy)]
pub(super) struct Budget<'a> {
    /// Polled for cancellation.
    catalog: &'a dyn Catalog,
    recursion: usize,
    size: usize,
    /// The most tokens that the statement and its open views have had.
    tokens: usize,
    /// The size at the last poll that found the statement running.
    polled: usize,
}

impl<'a> Budget<'a> {
    pub(super) fn new(catalog: &'a dyn Catalog) -> Self {
        Budget { catalog, recursion: 0, size: 0, tokens: 0, polled: 0 }
    }

    /// Adds to the size of the statement. Once this fails it always does, so a caller that tries alternatives cannot hide the error.
    pub(super) fn charge(&mut self, size: usize, columns: &Columns) -> Result<(), SqlError> {
        self.size = self.size.saturating_add(size);
        if self.size - self.polled < INTERVAL {
            return Ok(());
        }
        self.tokens = self.tokens.max(Extent::current().tokens);
        if self.size > BASE_SIZE + SIZE_PER_TOKEN * self.tokens || columns.count() > MAX_COLUMNS {
            return Err(SqlError::new("the statement is too large after expanding its CTEs, views, aliases and functions"));
        }
        if self.catalog.is_cancelled() {
            return Err(SqlError { kind: FailureKind::Cancelled, ..SqlError::new("the query was cancelled") });
        }
        self.polled = self.size;
        Ok(())
    }

    /// Enters a level of recursion. Returns the stack that it needs, in bytes.
    fn descend(&mut self, size: usize, columns: &Columns) -> Result<usize, SqlError> {
        self.charge(size, columns)?;
        if self.recursion >= MAX_RECURSION {
            let levels = format!("more than {MAX_RECURSION} levels of CTEs, views, subqueries and expressions");
            return Err(SqlError::new(format!("the statement is nested too deeply: {levels}")));
        }
        self.recursion += 1;
        Ok(Extent::current().stack_bytes())
    }

    /// Leaves that level with its result.
    fn ascend<T>(&mut self, result: T) -> T {
        self.recursion -= 1;
        result
    }
}

impl Queries<'_, '_> {
    /// Binds a query or a join within the limits.
    pub(super) fn bounded_plan<T>(
        &mut self,
        plan: fn(&T) -> &Plan,
        bind: impl FnOnce(&mut Self) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let bound = stack::with_bytes(self.budget.descend(RELATION_SIZE, self.columns)?, || bind(self));
        let bound = self.budget.ascend(bound)?;
        if self.budget.size > INTERVAL && plan(&bound).depth() > MAX_PLAN_DEPTH { Err(plan_too_deep()) } else { Ok(bound) }
    }
}

impl Expressions<'_, '_> {
    /// Binds an expression within the limits.
    pub(super) fn bounded_expr(
        &mut self,
        written: &Ast,
        bind: impl FnOnce(&mut Self) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        let before = self.budget.size;
        let expr = stack::with_bytes(self.budget.descend(1 + copies(written), self.columns)?, || bind(self));
        let expr = self.budget.ascend(expr)?;
        let (size, depth) = measure(&expr);
        if depth > MAX_EXPRESSION_DEPTH {
            return Err(SqlError::new(format!("an expression is nested more than {MAX_EXPRESSION_DEPTH} levels deep")));
        }
        // Each of these becomes an operator above the others.
        if self
            .scopes
            .last()
            .is_some_and(|scope| scope.waiting.len() + scope.windows.len() + scope.generated.len() > MAX_PLAN_DEPTH)
        {
            return Err(plan_too_deep());
        }
        // Operands that were bound once and then copied.
        self.budget.charge(size.saturating_sub(self.budget.size - before), self.columns)?;
        Ok(expr)
    }
}

impl Functions<'_, '_> {
    /// A further copy of a bound expression.
    pub(super) fn copied(&mut self, expr: &Expr) -> Result<Expr, SqlError> {
        self.budget.charge(measure(expr).0, self.columns)?;
        Ok(expr.clone())
    }
}

fn plan_too_deep() -> SqlError {
    SqlError::new(format!("the statement is nested too deeply: its plan has more than {MAX_PLAN_DEPTH} levels"))
}

/// The expressions in a syntax tree.
pub(super) fn syntax_size<T: Visit>(tree: &T) -> usize {
    let mut size = 0;
    // Visits never break off.
    let _ = walk::expressions(tree, |_| {
        size += 1;
        ControlFlow::<()>::Continue(())
    });
    size
}

/// The size of the copies that a construct makes of its operand, one for each item of a list. It is charged before they are made.
fn copies(written: &Ast) -> usize {
    let size = syntax_size::<Ast>;
    match written {
        Ast::Function(Function { name, args: FunctionArguments::List(list), .. })
            if list.args.len() > 4 && name.to_string().eq_ignore_ascii_case("decode") =>
        {
            syntax_size(&list.args[0]) * list.args.len() / 2
        }
        Ast::AnyOp { compare_op: BinaryOperator::Eq, .. } => 0,
        Ast::AllOp { compare_op: BinaryOperator::NotEq, .. } => 0,
        Ast::AnyOp { left, right, .. } | Ast::AllOp { left, right, .. } => size(left) * size(right),
        Ast::Like { any: true, expr, pattern, .. } | Ast::ILike { any: true, expr, pattern, .. } => size(expr) * size(pattern),
        _ => 0,
    }
}

/// The size and the depth of an expression.
fn measure(expr: &Expr) -> (usize, usize) {
    let add = |(size, depth): (usize, usize), child: &Expr| {
        let child = measure(child);
        (size + child.0, depth.max(child.1 + 1))
    };
    match expr {
        Expr::Literal(Literal { value: Value::Str(text), .. }) => (1 + text.len() / STRING_UNIT, 1),
        Expr::Literal(_) | Expr::Column(..) => (1, 1),
        Expr::Binary { left, right, .. } => stack::recurse(|| add(add((1, 1), left), right)),
        Expr::Lambda(call) => stack::recurse(|| expr.children().into_iter().chain([&call.body]).fold((1, 1), add)),
        // Unless the list is constant, it runs as one comparison per item.
        Expr::InList { input, list, .. } if list.iter().any(|item| !matches!(item, Expr::Literal(_))) => {
            let (size, depth) = add((0, 1), input);
            list.iter().fold((size * list.len(), depth), add)
        }
        other => stack::recurse(|| other.children().into_iter().fold((1, 1), add)),
    }
}
