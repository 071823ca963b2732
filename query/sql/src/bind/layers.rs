//! The types that do the binding, from the lowest layer to the highest. Each borrows only the state that its job needs, so it can create
//! those below it and no others.
//!
//! There are two ways up. [`Calls`] binds its arguments through [`Arguments`], and [`Expressions`] binds its subqueries and SQL functions through
//! [`Subqueries`].

use std::rc::Rc;
use std::sync::Arc;

use sqlparser::ast::{Expr as Ast, Function as Call, Query};
use sqlparser::tokenizer::TokenWithSpan;
use stoa_plan::Expr;

use super::locking::FromTable;
use super::sql_functions::Found;
use super::user_variables::Assignments;
use super::wide_tables::Mentions;
use super::{Budget, Columns, Lifting, Namespace, Relation, Scopes, Settings, Subplans};
use crate::{Dialect, SqlError, Wanted};

/// Casts, coercions and comparisons of bound values. Changes nothing.
pub(super) struct Conversions<'b> {
    pub(super) settings: &'b Settings<'b>,
    pub(super) columns: &'b Columns,
}

/// Resolves functions and operators over bound arguments.
pub(super) struct Functions<'b, 'a> {
    pub(super) settings: &'b mut Settings<'a>,
    /// The parameters of a lambda are new columns.
    pub(super) columns: &'b mut Columns,
    pub(super) budget: &'b mut Budget<'a>,
}

impl Functions<'_, '_> {
    pub(super) fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: self.settings, columns: self.columns }
    }
}

/// Builds operators over bound plans and expressions.
pub(super) struct Plans<'b, 'a> {
    pub(super) settings: &'b mut Settings<'a>,
    pub(super) columns: &'b mut Columns,
    pub(super) budget: &'b mut Budget<'a>,
    pub(super) subplans: &'b mut Subplans,
}

impl<'a> Plans<'_, 'a> {
    pub(super) fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: self.settings, columns: self.columns }
    }

    pub(super) fn functions(&mut self) -> Functions<'_, 'a> {
        Functions { settings: self.settings, columns: self.columns, budget: self.budget }
    }
}

/// Resolves aggregates and window functions over bound arguments, and adds them to the scope that computes them.
pub(super) struct Aggregates<'b, 'a> {
    pub(super) settings: &'b mut Settings<'a>,
    pub(super) columns: &'b mut Columns,
    pub(super) budget: &'b mut Budget<'a>,
    pub(super) scopes: &'b mut Scopes,
}

impl<'a> Aggregates<'_, 'a> {
    pub(super) fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: self.settings, columns: self.columns }
    }

    pub(super) fn functions(&mut self) -> Functions<'_, 'a> {
        Functions { settings: self.settings, columns: self.columns, budget: self.budget }
    }
}

/// Replaces bound constants with parameters of the plan.
pub(super) struct Lifter<'b> {
    pub(super) settings: &'b Settings<'b>,
    pub(super) columns: &'b mut Columns,
    pub(super) scopes: &'b Scopes,
    pub(super) namespace: &'b Namespace<'b>,
    pub(super) lifting: &'b mut Option<Lifting>,
}

/// What [`Calls`] may ask of the expression around it.
trait Arguments<'a> {
    fn bind(&mut self, argument: &Ast) -> Result<Expr, SqlError>;
    fn conversions(&self) -> Conversions<'_>;
    fn functions(&mut self) -> Functions<'_, 'a>;
}

/// Binds calls whose meaning depends on how their arguments are written, such as units and formats. Sees no names and no plans.
pub(super) struct Calls<'b, 'a> {
    arguments: &'b mut dyn Arguments<'a>,
}

impl<'a> Calls<'_, 'a> {
    pub(super) fn expr(&mut self, argument: &Ast) -> Result<Expr, SqlError> {
        self.arguments.bind(argument)
    }

    pub(super) fn dialect(&self) -> Dialect {
        self.conversions().settings.dialect
    }

    pub(super) fn conversions(&self) -> Conversions<'_> {
        self.arguments.conversions()
    }

    pub(super) fn functions(&mut self) -> Functions<'_, 'a> {
        self.arguments.functions()
    }
}

/// The state that an expression lends to its subquery.
struct Enclosing<'b, 'a> {
    plans: Plans<'b, 'a>,
    scopes: &'b mut Scopes,
    namespace: &'b mut Namespace<'a>,
    lifting: &'b mut Option<Lifting>,
    variables: &'b mut Assignments,
}

/// The callback from expressions to queries.
trait Subqueries {
    fn bind(&mut self, enclosing: Enclosing<'_, '_>, query: &Query) -> Result<Relation, SqlError>;
    fn inline(&mut self, enclosing: Enclosing<'_, '_>, call: &Call, function: &Found) -> Result<Expr, SqlError>;
}

/// Binds the syntax of expressions in the innermost scope.
pub(super) struct Expressions<'b, 'a> {
    pub(super) settings: &'b mut Settings<'a>,
    pub(super) columns: &'b mut Columns,
    pub(super) budget: &'b mut Budget<'a>,
    pub(super) subplans: &'b mut Subplans,
    pub(super) scopes: &'b mut Scopes,
    pub(super) namespace: &'b mut Namespace<'a>,
    pub(super) lifting: &'b mut Option<Lifting>,
    pub(super) variables: &'b mut Assignments,
    subqueries: &'b mut dyn Subqueries,
}

impl<'a> Expressions<'_, 'a> {
    /// Binds a subquery.
    pub(super) fn query(&mut self, query: &Query) -> Result<Relation, SqlError> {
        self.enclosing(|subqueries, enclosing| subqueries.bind(enclosing, query))
    }

    /// Replaces a call of a SQL function with its body.
    pub(super) fn inline(&mut self, call: &Call, function: &Found) -> Result<Expr, SqlError> {
        self.enclosing(|subqueries, enclosing| subqueries.inline(enclosing, call, function))
    }

    fn enclosing<T>(&mut self, bind: impl FnOnce(&mut dyn Subqueries, Enclosing<'_, '_>) -> T) -> T {
        self.assigning(
            None,
            |Expressions { settings, columns, budget, subplans, scopes, namespace, lifting, variables, subqueries }| {
                let plans = Plans { settings, columns, budget, subplans };
                bind(*subqueries, Enclosing { plans, scopes, namespace, lifting, variables })
            },
        )
    }

    pub(super) fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: self.settings, columns: self.columns }
    }

    pub(super) fn functions(&mut self) -> Functions<'_, 'a> {
        Functions { settings: self.settings, columns: self.columns, budget: self.budget }
    }

    pub(super) fn plans(&mut self) -> Plans<'_, 'a> {
        Plans { settings: self.settings, columns: self.columns, budget: self.budget, subplans: self.subplans }
    }

    pub(super) fn aggregates(&mut self) -> Aggregates<'_, 'a> {
        Aggregates { settings: self.settings, columns: self.columns, budget: self.budget, scopes: self.scopes }
    }

    pub(super) fn lifter(&mut self) -> Lifter<'_> {
        let Expressions { settings, columns, scopes, namespace, lifting, .. } = self;
        Lifter { settings, columns, scopes, namespace, lifting }
    }

    pub(super) fn calls(&mut self) -> Calls<'_, 'a> {
        Calls { arguments: self }
    }
}

impl<'a> Arguments<'a> for Expressions<'_, 'a> {
    fn bind(&mut self, argument: &Ast) -> Result<Expr, SqlError> {
        self.expr(argument)
    }

    fn conversions(&self) -> Conversions<'_> {
        Expressions::conversions(self)
    }

    fn functions(&mut self) -> Functions<'_, 'a> {
        Expressions::functions(self)
    }
}

/// The state that only queries see.
#[derive(Default)]
pub(super) struct QueryContext {
    /// The tokens of the statement, if its columns are called as it was written.
    pub(super) tokens: Option<Arc<[TokenWithSpan]>>,
    /// What WHERE demands of the table that is all of the FROM that is bound.
    pub(super) wanted: Wanted,
    /// The names in the SELECT whose FROM is bound, unless it may read all columns.
    pub(super) mentions: Option<Rc<Mentions>>,
    /// The tables that FOR UPDATE may cover, while the FROM of a locking query is bound.
    pub(super) from_tables: Option<Vec<FromTable>>,
}

impl Subqueries for QueryContext {
    fn bind(&mut self, enclosing: Enclosing<'_, '_>, query: &Query) -> Result<Relation, SqlError> {
        let Enclosing { plans: Plans { settings, columns, budget, subplans }, scopes, namespace, lifting, variables } = enclosing;
        Queries { settings, columns, budget, subplans, scopes, namespace, lifting, variables, context: self }.query(query)
    }

    fn inline(&mut self, enclosing: Enclosing<'_, '_>, call: &Call, function: &Found) -> Result<Expr, SqlError> {
        let Enclosing { plans: Plans { settings, columns, budget, subplans }, scopes, namespace, lifting, variables } = enclosing;
        let mut queries = Queries { settings, columns, budget, subplans, scopes, namespace, lifting, variables, context: self };
        super::sql_functions::inline_scalar(&mut queries, call, function)
    }
}

/// Binds the clauses of queries and of statements that change rows.
pub(super) struct Queries<'b, 'a> {
    pub(super) settings: &'b mut Settings<'a>,
    pub(super) columns: &'b mut Columns,
    pub(super) budget: &'b mut Budget<'a>,
    pub(super) subplans: &'b mut Subplans,
    pub(super) scopes: &'b mut Scopes,
    pub(super) namespace: &'b mut Namespace<'a>,
    pub(super) lifting: &'b mut Option<Lifting>,
    pub(super) variables: &'b mut Assignments,
    pub(super) context: &'b mut QueryContext,
}

impl<'a> Queries<'_, 'a> {
    pub(super) fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: self.settings, columns: self.columns }
    }

    pub(super) fn functions(&mut self) -> Functions<'_, 'a> {
        Functions { settings: self.settings, columns: self.columns, budget: self.budget }
    }

    pub(super) fn plans(&mut self) -> Plans<'_, 'a> {
        Plans { settings: self.settings, columns: self.columns, budget: self.budget, subplans: self.subplans }
    }

    pub(super) fn expressions(&mut self) -> Expressions<'_, 'a> {
        let Queries { settings, columns, budget, subplans, scopes, namespace, lifting, variables, context } = self;
        Expressions { settings, columns, budget, subplans, scopes, namespace, lifting, variables, subqueries: *context }
    }
}
