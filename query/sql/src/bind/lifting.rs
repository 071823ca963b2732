//! Replaces constants with parameters, so that one plan serves all their values.
//!
//! | Place | Literals | Expressions that read the session |
//! |---|---|---|
//! | Compared with a stored column in WHERE or ON | yes | yes |
//! | Listed after IN in the same places | yes | dates and times |
//! | A LIKE pattern with text and wildcards, in the same places | yes | no |
//! | Assigned by SET, alone or as an operand of `+`, `-` or `*` | yes | yes |
//! | A cell of the VALUES of an INSERT | yes | yes |
//! | A column of the statement's result, or a default | no | yes |
//! | Any other operand | no | dates and times, in a second attempt |
//!
//! The whole constant is lifted, so `ts > now() - INTERVAL 1 DAY` compares `ts` with one value, as scans need it. A literal that is passed to a
//! SQL function is lifted where the body reads it.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{
    Expr as Ast, FunctionArguments, Query as Tree, Select, SelectItem, SetExpr, Spanned, TableFactor, Visit, Visitor,
};
use sqlparser::tokenizer::{Location, Span};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Literal, ParameterId, Query, Value};

use super::conversion::{constant, constant_mut, own_prefixes, pattern_has_prefix, prefixed_literal};
use super::scope::Clause;
use super::{Conversions, Expressions, Lifter, numbered, zones};
use crate::dialect::SqlMode;
use crate::parameters::{Conversion, FIRST, Input, Lifted, Located, Operand, Parameters, Prefix, Read, Record, Usage};
use crate::shape::MAX_LITERALS;
use crate::walk;

/// The most parts of an expression that is bound again for each execution.
const MAX_PARTS: usize = 32;
/// The digits of a DECIMAL that 64 bits hold.
const SHORT_DECIMAL: u8 = 18;

/// What one binder knows of the parameters of its statement.
pub(super) struct Lifting {
    parameters: Parameters,
    /// Whether the positions of its syntax are those of the statement's text.
    has_literals: bool,
    /// The type of the column while a value of SET is being bound, outside of its subqueries.
    assigned: Option<DataType>,
    /// The items of an IN list are being lifted.
    is_listing: bool,
    /// The statement compares the first column of a unique key with a parameter.
    selects_key: bool,
    /// The positions of the result columns that read the session.
    outputs: Vec<Span>,
    /// The times that have not been lifted, each after the number of reads that preceded it.
    times: Vec<(usize, Span, Ast)>,
}

impl Lifting {
    pub(super) fn of(parameters: &Parameters) -> Lifting {
        Lifting {
            parameters: parameters.clone(),
            has_literals: false,
            assigned: None,
            is_listing: false,
            selects_key: false,
            outputs: vec![],
            times: vec![],
        }
    }

    /// Notes that the binder reads the statement's own text.
    pub(super) fn begin_text(&mut self, changes_rows: bool) {
        let mut record = self.parameters.record();
        let Located { shape, locations } = &*record.text;
        self.has_literals = locations.len() <= MAX_LITERALS && locations.len() == shape.literals.len();
        // Queries are repeated with the same values, but a long INSERT is not.
        record.is_single_use |= changes_rows && !self.has_literals;
    }

    /// Notes the query whose columns are the result.
    pub(super) fn begin_result(&mut self, query: &Tree) {
        let SetExpr::Select(select) = &*query.body else { return };
        for item in select.projection.iter().filter(|_| self.has_literals) {
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
                && is_short(expr)
            {
                self.outputs.push(expr.span());
            }
        }
    }

    /// Fixes the literals that are part of the query's column names.
    pub(super) fn end_result(&mut self, query: &Tree) {
        let record = &mut *self.parameters.record();
        if self.has_literals && !record.lifted.is_empty() {
            // The visit never breaks.
            let _ = walk::visit(query, &mut ColumnNames(record));
        }
    }

    /// Notes a parameter that is used outside of any plan.
    pub(super) fn keep(&self, id: ParameterId) {
        self.parameters.record().lifted.iter_mut().for_each(|lifted| lifted.is_used |= lifted.id == id);
    }

    /// Completes a plan that reads `scans` tables.
    pub(super) fn finish(self, query: &mut Query, scans: usize) {
        let mut record = self.parameters.record();
        record.left_over.extend(self.times.into_iter().map(|(_, span, written)| (span, written)));
        // The order of joins depends on the estimates for ranges and patterns, unless a key or a LIMIT decides it.
        if scans > 1 && !self.selects_key && record.lifted.iter().any(|lifted| lifted.conversion.usage.affects_estimates()) {
            let bounds = stoa_plan::internal::page_bounds(query);
            record.pin(|lifted| lifted.conversion.usage.affects_estimates() && !bounds.contains(&lifted.id));
        }
        record.inline_fixed(query);
        record.merge_repeated(query);
    }
}

impl Record {
    fn find(&self, place: Location) -> Option<usize> {
        self.text.locations.binary_search_by_key(&(place.line, place.column), |other| (other.line, other.column)).ok()
    }

    fn add(&mut self, conversion: Conversion, value: Value, reads: Vec<Read>) -> ParameterId {
        if let Operand::Literal(at, _) = conversion.operand {
            self.uses[at].1 += 1;
        }
        for read in &reads {
            if let Some(at) = self.guards.iter().rposition(|own| own.0 == read.0) {
                self.guards.remove(at);
            }
        }
        // A common table expression is bound where it is read: its copies stay equal, so that it can run once.
        if let Some(known) = self.lifted.iter().find(|own| !own.is_pinned && own.conversion == conversion) {
            return known.id;
        }
        let (id, value) = (ParameterId(FIRST + self.lifted.len() as u32), Literal { ty: conversion.ty.stored(), value });
        self.lifted.push(Lifted { id, conversion, value, reads, is_pinned: false, is_used: false });
        id
    }
}

/// Keeps literals in the cache key if they appear in a column name, as in `SELECT (SELECT n FROM t WHERE id = 1)`.
struct ColumnNames<'a>(&'a mut Record);

impl ColumnNames<'_> {
    fn fix(&mut self, named: &impl Visit) -> ControlFlow<()> {
        walk::expressions(named, |expr| {
            if let Some(at) = prefixed_literal(expr).and_then(|(place, _)| self.0.find(place)) {
                self.0.uses[at].0 += 1;
            }
            ControlFlow::Continue(())
        })
    }
}

impl Visitor for ColumnNames<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        select.projection.iter().filter(|item| matches!(item, SelectItem::UnnamedExpr(_))).try_for_each(|item| self.fix(item))
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Pivot { aggregate_functions, .. } => self.fix(aggregate_functions),
            _ => ControlFlow::Continue(()),
        }
    }
}

fn is_short(written: &Ast) -> bool {
    let mut parts = 0;
    let count = |part: &Ast| {
        parts += 1;
        let is_query = matches!(part, Ast::Subquery(_) | Ast::InSubquery { .. } | Ast::Exists { .. });
        if parts > MAX_PARTS || is_query { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    walk::expressions(written, count).is_continue()
}

pub(super) fn is_temporal(ty: DataType) -> bool {
    matches!(ty, DataType::Date | DataType::Time | DataType::Timestamp | DataType::Instant)
}

impl Conversions<'_> {
    /// The fractional seconds precision of a time in the MySQL dialect, which depends on the value of a literal.
    pub(super) fn digits(&self, value: &Expr) -> u8 {
        let has_digits = self.settings.dialect.is_mysql() && is_temporal(value.data_type());
        if has_digits { self.columns.second_digits(value, self.settings.dialect) } else { 0 }
    }
}

impl Expressions<'_, '_> {
    /// Binds a value of SET for a column of a type, or a subquery, which is not one.
    pub(super) fn assigning<T>(&mut self, column: Option<DataType>, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outside = self.lifting.as_mut().and_then(|lifting| std::mem::replace(&mut lifting.assigned, column));
        let bound = bind(self);
        self.lifting.iter_mut().for_each(|lifting| lifting.assigned = outside);
        bound
    }
}

impl Lifter<'_> {
    fn conversions(&self) -> Conversions<'_> {
        Conversions { settings: self.settings, columns: self.columns }
    }

    /// The parameters, while the statement's own text is being bound.
    fn of_text(&self) -> Option<&Parameters> {
        self.lifting.as_ref().filter(|lifting| lifting.has_literals && self.namespace.views == 0).map(|own| &own.parameters)
    }

    /// Notes that a literal was bound.
    pub(super) fn note_literal(&mut self, place: Location) {
        if let Some(mut record) = self.of_text().map(Parameters::record)
            && let Some(at) = record.find(place)
        {
            record.uses[at].0 += 1;
        }
    }

    /// One part of the plan is for literals at several places.
    pub(super) fn share_no_literals(&mut self) {
        if let Some(lifting) = &self.lifting {
            lifting.parameters.record().fixes_literals = true;
        }
    }

    /// Handles an expression that has read the session. `earlier`: the number of reads before it.
    #[inline(never)]
    pub(super) fn after_reads(&mut self, value: Expr, written: &Ast, earlier: usize) -> Expr {
        let Some(lifting) = self.lifting.as_mut().filter(|_| constant(&value).is_some()) else { return value };
        lifting.times.retain(|(before, ..)| *before < earlier);
        let reads_time = self.settings.reads()[earlier..].iter().any(|(input, _)| *input == Input::Time);
        if !reads_time || !is_temporal(value.data_type()) || !is_short(written) {
            return value;
        }
        let span = written.span();
        if lifting.parameters.record().wanted.iter().any(|(place, own)| *place == span && own == written) {
            return self.session_value(value, written);
        }
        lifting.times.push((earlier, span, written.clone()));
        value
    }

    /// A comparison of a column and a constant, with a parameter in the place of the constant.
    pub(super) fn lifted(&mut self, comparison: Expr, written: &Ast) -> Expr {
        let Expr::Binary { op, left, mut right, ty } = comparison else { return comparison };
        // The binder has moved a constant to the right.
        if matches!(op, BinaryOp::Eq | BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq) {
            self.lift_compared(&left, op, &mut right, written);
        }
        Expr::Binary { op, left, right, ty }
    }

    /// The same for the items of `column IN (...)`.
    pub(super) fn lifted_list(&mut self, mut test: Expr, written: &[Ast]) -> Expr {
        self.lifting.iter_mut().for_each(|lifting| lifting.is_listing = true);
        match (&mut test, written) {
            (Expr::Binary { op: BinaryOp::Eq, left, right, .. }, [only]) => self.lift_compared(left, BinaryOp::Eq, right, only),
            (Expr::InList { input, list, .. }, _) if list.len() == written.len() && list.iter().all(is_constant) => {
                for (item, written) in list.iter_mut().zip(written) {
                    self.lift_compared(input, BinaryOp::Eq, item, written);
                }
            }
            _ => {}
        }
        self.lifting.iter_mut().for_each(|lifting| lifting.is_listing = false);
        test
    }

    /// The same for the pattern of `column LIKE pattern`.
    pub(super) fn lifted_pattern(&mut self, mut test: Expr, column: &Expr, escape: Option<char>, written: &Ast) -> Expr {
        if let (Expr::Like { pattern, .. }, &Expr::Column(id, column @ (DataType::Utf8 | DataType::Collated(_)))) =
            (&mut test, column)
            && self.filters_table(id)
            && let Some(has_prefix) = pattern_has_prefix(pattern)
        {
            self.lift_literal(pattern, written, Usage::Pattern { column, escape, has_prefix }, None);
        }
        test
    }

    /// Whether a column is a stored one in WHERE or ON.
    fn filters_table(&self, column: ColumnId) -> bool {
        let in_rows = matches!(self.scopes.last().map(|scope| scope.clause), Some(Clause::Rows("WHERE" | "ON")));
        in_rows && self.columns.stored.iter().any(|ids| ids.contains(&column.0))
    }

    fn lift_compared(&mut self, left: &Expr, op: BinaryOp, value: &mut Expr, written: &Ast) {
        let column = left.as_collation_key().map_or(left, |(text, _)| text);
        let Some(id) = column.as_column().filter(|_| self.lifting.is_some()) else { return };
        // A conversion knows only the type of the column, which does not tell a YEAR.
        let is_stored = self.filters_table(id) && !self.columns.years.contains(&id);
        let usage = Usage::Compared(column.data_type(), op);
        if !(is_stored && self.lift_literal(value, written, usage, None)) && (is_stored || is_temporal(column.data_type())) {
            self.lift_session(value, written, usage);
        }
        let is_key = || self.columns.unique_keys.iter().any(|(key, _)| key.first() == Some(&id));
        if op == BinaryOp::Eq
            && matches!(value, Expr::Parameter(..))
            && is_key()
            && let Some(lifting) = self.lifting
        {
            lifting.selects_key = true;
        }
    }

    /// A cell of VALUES, once it has been converted for a column of this type.
    pub(super) fn lifted_cell(&mut self, mut value: Expr, written: &Ast, ty: DataType) -> Expr {
        if self.lifting.is_some() && !self.lift_literal(&mut value, written, Usage::Stored(ty), None) {
            self.lift_session(&mut value, written, Usage::Stored(ty));
        }
        value
    }

    /// A value of a select list, as a parameter if DML assigns it or it is a column of the result.
    pub(super) fn lifted_item(&mut self, value: Expr, written: &Ast) -> Expr {
        if self.lifting.is_none() || constant(&value).is_none() {
            return value;
        }
        if self.is_assigned() {
            return self.assigned(value, written, Some(SHORT_DECIMAL));
        }
        let is_output = |lifting: &Lifting| is_short(written) && lifting.outputs.contains(&written.span());
        if self.settings.reads().is_empty() || self.namespace.views > 0 || !self.lifting.as_ref().is_some_and(is_output) {
            return value;
        }
        // A parameter would not get the collation of the connection.
        let ty = self.conversions().coerced_value(value.clone()).data_type();
        match self.session_value(value, written) {
            parameter @ Expr::Parameter(..) if parameter.data_type() != ty => zones::retyped(parameter, ty),
            value => value,
        }
    }

    /// The constant of an assignment such as `n = n + 1`. `adds`: the result is the same if it has leading zeros.
    pub(super) fn lifted_operands(&mut self, (left, right): (Expr, Expr), written: [&Ast; 2], adds: bool) -> (Expr, Expr) {
        let in_items = self.scopes.last().is_some_and(|scope| scope.clause == Clause::Items);
        let are_numbers = left.data_type().is_numeric() && right.data_type().is_numeric();
        let digits = |other: &Expr, value: &Expr| match (other.data_type(), value.data_type()) {
            (DataType::Decimal { precision, scale }, DataType::Decimal { scale: own, .. }) if adds => {
                precision.checked_add_signed(own.checked_sub(scale)?).filter(|digits| *digits <= SHORT_DECIMAL)
            }
            _ => None,
        };
        match (&left, &right) {
            _ if !in_items || !are_numbers || !self.is_assigned() => (left, right),
            (Expr::Literal(_), Expr::Literal(_)) => (left, right),
            (Expr::Literal(_), _) => (self.assigned(left.clone(), written[0], digits(&right, &left)), right),
            (_, Expr::Literal(_)) => (left.clone(), self.assigned(right.clone(), written[1], digits(&left, &right))),
            _ => (left, right),
        }
    }

    fn is_assigned(&self) -> bool {
        self.lifting.as_ref().is_some_and(|lifting| lifting.assigned.is_some()) && !self.settings.dialect.has(SqlMode::LATIN1)
    }

    /// `digits`: the precision to which a shorter DECIMAL is widened.
    fn assigned(&mut self, mut value: Expr, written: &Ast, digits: Option<u8>) -> Expr {
        let column = self.lifting.as_ref().and_then(|lifting| lifting.assigned);
        if column.is_some_and(|column| numbered::depends_on_value(value.data_type(), column)) {
            return value;
        }
        if self.lift_literal(&mut value, written, Usage::Value, digits) { value } else { self.session_value(value, written) }
    }

    /// A value as a parameter, if it is a constant that reads the session.
    pub(super) fn session_value(&mut self, mut value: Expr, written: &Ast) -> Expr {
        self.lift_session(&mut value, written, Usage::Value);
        value
    }

    /// The number and the prefixes of the statement's literal that an expression consists of, or reads as the argument of a function.
    pub(super) fn literal_of(&self, written: &Ast) -> Option<(Parameters, usize, Vec<Prefix>)> {
        if let Some((at, prefixes)) = self.scopes.passed_literal(written, self.namespace.views) {
            return Some((self.lifting.as_ref()?.parameters.clone(), at, prefixes));
        }
        let parameters = self.of_text()?;
        let ((place, prefixes), record) = (prefixed_literal(written)?, parameters.record());
        let at = record.find(place)?;
        Some((parameters.clone(), at, own_prefixes(&record.text.shape.literals[at], &prefixes)?))
    }

    fn lift_literal(&mut self, value: &mut Expr, written: &Ast, usage: Usage, digits: Option<u8>) -> bool {
        let operand = self.literal_of(written).map(|(_, at, prefixes)| Operand::Literal(at, prefixes));
        let (Expr::Literal(Literal { ty, .. }), Some(operand)) = (&*value, operand) else {
            return false;
        };
        let (usage, ty) = match (*ty, digits) {
            (DataType::Decimal { precision, scale }, Some(digits)) if precision <= digits => {
                (Usage::Widened, DataType::Decimal { precision: digits, scale })
            }
            (ty, _) => (usage, ty),
        };
        self.lift(value, operand, usage, ty).is_some()
    }

    fn lift_session(&mut self, value: &mut Expr, written: &Ast, usage: Usage) {
        let is_possible = self.settings.has_parameters() && !self.settings.reads().is_empty() && is_short(written);
        let Some(ty) = constant(value).map(|literal| literal.ty).filter(|_| is_possible && !self.names_column(written)) else {
            return;
        };
        let digits = self.conversions().digits(value);
        let Some(id) = self.lift(value, Operand::Session(Arc::new(written.clone()), digits), usage, ty) else { return };
        if is_temporal(ty) && self.settings.dialect.is_mysql() {
            self.columns.precisions.insert(ColumnId(id.0), digits);
        }
        if let Some(lifting) = self.lifting.as_mut() {
            let span = written.span();
            lifting.times.retain(|(_, place, own)| *place != span || own != written);
        }
    }

    /// Whether an expression has a word such as `user`, which is a column here and would be a function elsewhere.
    fn names_column(&self, written: &Ast) -> bool {
        let find = |part: &Ast| {
            let name = match part {
                Ast::Identifier(name) => Some(name),
                Ast::Function(call) if matches!(call.args, FunctionArguments::None) => {
                    call.name.0.last().and_then(|own| own.as_ident())
                }
                _ => None,
            };
            let mut columns = self.scopes.stack.iter().flat_map(super::scope::Scope::columns);
            let is_column = name.is_some_and(|name| columns.any(|column| column.name.eq_ignore_ascii_case(&name.value)));
            let is_argument = name.is_some_and(|name| self.scopes.is_argument(name, self.namespace.views));
            if is_column || is_argument { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        walk::expressions(written, find).is_break()
    }

    /// Replaces a constant with a parameter, if its conversion can be repeated for other values.
    fn lift(&mut self, value: &mut Expr, operand: Operand, usage: Usage, ty: DataType) -> Option<ParameterId> {
        let (settings, Lifting { parameters, is_listing, .. }) = (self.settings, self.lifting.as_ref()?);
        let (bound, text) = (constant(value)?, parameters.record().text.clone());
        let is_literal = matches!(operand, Operand::Literal(..));
        let kind = match operand {
            _ if !is_listing => None,
            Operand::Literal(at, _) => Some(std::mem::discriminant(&text.shape.literals[at].ty)),
            Operand::Session(..) if is_temporal(ty) => None,
            Operand::Session(..) => return None,
        };
        let (dialect, native_types, zone) = (settings.dialect, settings.native_types, settings.session().zone);
        let conversion = Conversion { dialect, native_types, zone, in_policy: settings.in_policy, operand, usage, kind, ty };
        let reads = conversion.reproduces(bound, &text.shape.literals, settings.moment())?;
        if !is_literal && reads.is_empty() {
            return None;
        }
        let id = parameters.record().add(conversion, bound.value.clone(), reads);
        *constant_mut(value)? = Expr::Parameter(id, ty);
        Some(id)
    }
}

/// Whether an expression has one value, other than NULL, in each execution.
pub(super) fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(literal) => literal.value != Value::Null,
        Expr::Parameter(id, _) => id.0 >= FIRST,
        _ => false,
    }
}
