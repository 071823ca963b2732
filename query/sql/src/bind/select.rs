//! A SELECT: its clauses in the order in which they mean something.

use std::collections::HashMap;
use std::ops::ControlFlow;

use sqlparser::ast::{Distinct, Expr as Ast, Ident, OrderByExpr, Select, SelectFlavor, SelectItem, Spanned, TopQuantity};
use stoa_error::Cause;
use stoa_plan::{ColumnId, DataType, Expr, Field, Generate, Plan, SortKey, barrier};

use super::grouping::replace_keys;
use super::literals::cast;
use super::order::{self, Count, Rows, position};
use super::query::text_name;
use super::scope::{Clause, Scope, Waiting, matches};
use super::wide_tables::Mentions;
use super::windows::Call;
use super::{Expressions, Plans, Queries, Relation, Scopes, clauses, column, filter, mysql, placed, project, wanted, windows};
use crate::Dialect;
use crate::dialect::SqlMode;
use crate::token::folded;
use crate::{SqlError, walk};

/// A value of the SELECT list.
#[derive(Clone)]
pub(super) struct Item {
    pub(super) name: String,
    pub(super) value: Expr,
    /// Whether the name is one that the list gives.
    alias: bool,
    /// Its text, if binding that again gives another value. GROUP BY and ORDER BY mean the item when they repeat the text.
    pub(super) text: Option<Box<Ast>>,
}

/// The names of columns in GROUP BY, also of those that are there by the position or name of an item.
fn grouped_names(select: &Select) -> Vec<Ident> {
    let mut names = vec![];
    let mut note = |expr: &Ast| match expr {
        Ast::Identifier(name) => names.push(name.clone()),
        Ast::CompoundIdentifier(parts) => names.extend(parts.last().cloned()),
        _ => {}
    };
    let item = |key: &Ast| select.projection.get(position(key)?.parse::<usize>().ok()?.checked_sub(1)?);
    let named = |key: &Ast| {
        let Ast::Identifier(name) = key else { return None };
        select
            .projection
            .iter()
            .find(|item| matches!(item, SelectItem::ExprWithAlias { alias, .. } if matches(name, &folded(alias))))
    };
    // Visits never break off.
    let _ = walk::expressions(&select.group_by, |key| {
        note(key);
        if let Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item(key).or_else(|| named(key)) {
            note(expr);
        }
        ControlFlow::<()>::Continue(())
    });
    names
}

fn named_item(item: &SelectItem) -> Option<(Ident, Option<Ast>)> {
    match item {
        SelectItem::ExprWithAlias { expr, alias } => Some((alias.clone(), Some(expr.clone()))),
        _ => None,
    }
}

impl Item {
    /// A column under its own name.
    pub(super) fn of_column(name: String, value: Expr) -> Item {
        Item { name, value, alias: false, text: None }
    }
}

/// Everything of a SELECT that is computed for the rows or groups of its FROM.
pub(super) struct Bound {
    pub(super) items: Vec<Item>,
    pub(super) having: Option<Expr>,
    pub(super) qualify: Option<Expr>,
    pub(super) order_by: Vec<SortKey>,
    pub(super) distinct_on: Vec<Expr>,
    pub(super) windows: Vec<Call>,
    pub(super) generated: Vec<Generate>,
    pub(super) waiting: Vec<Waiting>,
    /// Constant items that are keys of grouping sets, as columns of the rows.
    pub(super) constants: Vec<(Field, Expr)>,
}

impl Bound {
    /// All of its expressions but those of subqueries.
    pub(super) fn expressions_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let items = self.items.iter_mut().map(|item| &mut item.value);
        let keys = self.order_by.iter_mut().map(|key| &mut key.expr);
        let windows = self.windows.iter_mut().flat_map(Call::expressions_mut);
        let generated = self.generated.iter_mut().flat_map(|generate| &mut generate.args);
        items
            .chain(&mut self.having)
            .chain(&mut self.qualify)
            .chain(keys)
            .chain(&mut self.distinct_on)
            .chain(windows)
            .chain(generated)
    }
}

impl Queries<'_, '_> {
    pub(super) fn select(&mut self, select: &Select, order_by: &[OrderByExpr], rows: Rows) -> Result<Relation, SqlError> {
        clauses::of_select(select)?;
        let rows = self.top(select, order_by, rows)?;
        let is_nested = std::mem::replace(&mut self.variables.is_nested, true) || !self.scopes.stack.is_empty();
        // In the body of a function, `database()` is that of the function.
        let database = || (self.namespace.views == 0).then(|| self.namespace.catalog.session().database)?;
        let wanted = wanted::of_select(select, &database);
        // Queries in this FROM have a WHERE of their own.
        let around = std::mem::replace(&mut self.context.wanted, wanted);
        self.context.wanted.0.retain(|(name, _)| !self.scopes.is_argument(&Ident::new(name), self.namespace.views));
        let mentions = std::mem::replace(&mut self.context.mentions, Mentions::of(select, order_by));
        let source = self.from(&select.from);
        (self.context.wanted, self.context.mentions) = (around, mentions);
        let mut source = source?;
        let aliased = self.with_binary_column(select, &source.columns);
        let select = aliased.as_deref().unwrap_or(select);
        let mut scope = Scope::new(source.columns, Clause::Rows("WHERE"));
        if self.settings.dialect.is_mysql() {
            scope.row_order = mysql::row_order::order_of_source(select, &mut source.plan);
        }
        scope.named_windows = windows::named(select)?;
        scope.items = select.projection.iter().filter_map(named_item).collect();
        self.scopes.push(scope);
        let relation = self.assigning_select(select, is_nested, |binder| binder.of_rows(select, source.plan, order_by, rows));
        self.scopes.pop();
        relation.map_err(|error| placed(error, select))
    }

    /// `SELECT TOP n`, which is a LIMIT.
    fn top(&mut self, select: &Select, order_by: &[OrderByExpr], rows: Rows) -> Result<Rows, SqlError> {
        let Some(top) = &select.top else { return Ok(rows) };
        let refused = |what: &str| Err(SqlError::unsupported(what).placed(select.span().start));
        if rows.fetch.is_some() {
            return refused("TOP beside LIMIT");
        }
        if top.with_ties && order_by.is_empty() {
            return refused("WITH TIES without ORDER BY");
        }
        let fetch = match &top.quantity {
            Some(TopQuantity::Constant(rows)) => Some(Count::Constant(*rows)),
            Some(TopQuantity::Expr(rows)) => self.count(rows)?,
            None => return refused("TOP without a number"),
        };
        Ok(Rows { fetch, ties: top.with_ties, ..rows })
    }

    fn of_rows(&mut self, select: &Select, mut plan: Plan, order_by: &[OrderByExpr], rows: Rows) -> Result<Relation, SqlError> {
        if let Some(condition) = &select.selection {
            plan = self.restricted(plan, condition)?;
        }
        let mut bound = self.clauses(select, order_by)?;
        self.add_row_markers(&mut plan)?;
        plan = self.groups(select, barrier::above(plan), &mut bound)?;
        let waiting = std::mem::take(&mut bound.waiting);
        let having = bound.having.take().map(|having| super::mysql::checked_condition(&self.conversions(), having, &[]));
        let read: Vec<ColumnId> = bound.expressions_mut().flat_map(|expr| expr.columns()).collect();
        let (shared, own) = super::subqueries::split_needed(waiting, read, |_| false);
        plan = self.plans().with_waiting(plan, shared);
        plan = match having {
            Some(having) => self.plans().kept(plan, having, own),
            None => self.plans().with_waiting(plan, own),
        };
        self.order_by_window(select, &mut bound, &rows)?;
        plan = self.plans().with_windows(barrier::above(plan), std::mem::take(&mut bound.windows));
        if let Some(qualify) = bound.qualify.take() {
            plan = filter(plan, super::mysql::checked_condition(&self.conversions(), qualify, &[]));
        }
        plan = barrier::above(self.plans().with_generated(plan, std::mem::take(&mut bound.generated))?);
        match &select.distinct {
            Some(Distinct::Distinct) if self.sorts_by_unselected(&bound) => {
                bound.items.iter_mut().for_each(|item| item.value = self.conversions().as_shown(item.value.clone()));
                bound.distinct_on = bound.items.iter().map(|item| item.value.clone()).collect();
                Ok(self.plans().first_of_each(plan, &bound, rows))
            }
            Some(Distinct::Distinct) => self.plans().distinct_items(plan, &bound, order_by, rows),
            Some(Distinct::On(_)) => Ok(self.plans().first_of_each(plan, &bound, rows)),
            _ => {
                let plan = self.assigned_before_sort(plan, &mut bound);
                let sorted = self.plans().sorted(plan, bound.order_by, rows);
                Ok(self.plans().projected(sorted, bound.items))
            }
        }
    }

    /// The clauses above GROUP BY.
    fn clauses(&mut self, select: &Select, order_by: &[OrderByExpr]) -> Result<Bound, SqlError> {
        self.scopes.current()?.clause = Clause::Items;
        let mut items = self.items(select)?;
        self.scopes.current()?.after_items = true;
        let constants = self.constant_keys(select, &mut items)?;
        let aliases: Vec<(String, Expr)> =
            items.iter().filter(|item| item.alias).map(|item| (item.name.clone(), item.value.clone())).collect();
        let mut first_aliases = self.first_aliases(select, &aliases)?;
        if self.settings.dialect.is_mysql() && select.having.is_some() {
            first_aliases.extend(self.disambiguated(&items));
        }
        let scope = self.scopes.current()?;
        (scope.aliases, scope.first_aliases) = (aliases, first_aliases);
        scope.clause = Clause::Groups;
        let having = select.having.as_ref().map(|having| self.expressions().condition(having)).transpose()?;
        self.scopes.current()?.clause = Clause::Items;
        let qualify = select.qualify.as_ref().map(|qualify| self.expressions().condition(qualify)).transpose()?;
        let mut keys = vec![];
        for key in order_by {
            if let Ast::Wildcard(_) = &key.expr {
                keys.extend(items.iter().map(|item| self.conversions().sort_key(item.value.clone(), &key.options)));
                continue;
            }
            let value = self.expressions().sorted_by(&key.expr, |binder, key| binder.listed(key, &items, "ORDER BY"))?;
            keys.push(self.conversions().sort_key(value, &key.options));
        }
        let mut distinct_on = vec![];
        if let Some(Distinct::On(written)) = &select.distinct {
            for key in written {
                distinct_on.push(self.expressions().listed(key, &items, "DISTINCT ON")?);
            }
        }
        let scope = self.scopes.current()?;
        let (windows, generated) = (std::mem::take(&mut scope.windows), std::mem::take(&mut scope.generated));
        Ok(Bound { items, having, qualify, order_by: keys, distinct_on, windows, generated, waiting: vec![], constants })
    }

    /// Names of items that mean these in the clauses above GROUP BY though a column has the name too: `HAVING amount > 10` with
    /// `sum(amount) AS amount`, where the column would be an error. In MySQL those are all. What GROUP BY names is the column.
    fn first_aliases(&mut self, select: &Select, aliases: &[(String, Expr)]) -> Result<Vec<(String, Expr)>, SqlError> {
        let any = self.settings.dialect.is_mysql();
        let totals: Vec<ColumnId> = self.scopes.current()?.aggregates.iter().map(|(field, _)| field.id).collect();
        let is_total = |value: &Expr| value.columns().iter().any(|id| totals.contains(id));
        if !aliases.iter().any(|(_, value)| any || is_total(value)) {
            return Ok(vec![]);
        }
        let keys = grouped_names(select);
        let is_key = |name: &str| keys.iter().any(|key| matches(key, name));
        Ok(aliases.iter().filter(|(name, value)| (any || is_total(value)) && !is_key(name)).cloned().collect())
    }

    /// The selected columns whose names are ambiguous in FROM but not in the select list.
    fn disambiguated(&self, items: &[Item]) -> Vec<(String, Expr)> {
        let columns = self.scopes.last().map_or(&[][..], Scope::columns);
        let count = |name: &str| columns.iter().filter(|column| column.bare && column.name.eq_ignore_ascii_case(name)).count();
        let ambiguous = items.iter().filter(|item| count(&item.name) > 1);
        ambiguous
            .filter_map(|item| {
                Some((item.name.clone(), self.scopes.output_column(&Ident::new(&item.name), items, self.settings.dialect)?))
            })
            .collect()
    }

    fn items(&mut self, select: &Select) -> Result<Vec<Item>, SqlError> {
        if matches!(select.flavor, SelectFlavor::FromFirstNoSelect) {
            return super::wildcards::wildcard(&mut self.expressions(), None, None);
        }
        let mut items = Vec::with_capacity(select.projection.len());
        let written = self.written_names(select);
        for (at, item) in select.projection.iter().enumerate() {
            if let Some(fields) = self.unnested_fields(item)? {
                items.extend(fields);
                continue;
            }
            match item {
                SelectItem::UnnamedExpr(expr) => {
                    let value = match self.expressions().item(expr) {
                        Err(_) if self.scopes.current()?.meets_columns => {
                            items.extend(self.each_column(item)?);
                            continue;
                        }
                        value => value?,
                    };
                    let name = match &written {
                        Some(_) if self.has_fixed_name(expr, &value) => self.scopes.name_of(expr),
                        Some(names) => mysql::of_value(expr).unwrap_or_else(|| names[at].clone()),
                        None => self.scopes.name_of(expr),
                    };
                    items.push(Item { name, value, alias: false, text: self.scopes.text_if_volatile(expr) });
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    let keeps_case = written.is_some() || self.settings.dialect.has(crate::dialect::SqlMode::COLUMN_CASE);
                    let name = if keeps_case { alias.value.clone() } else { folded(alias) };
                    match self.expressions().item(expr) {
                        Err(_) if self.scopes.current()?.meets_columns => items.extend(self.each_column(item)?),
                        value => items.push(Item { value: value?, name, alias: true, text: self.scopes.text_if_volatile(expr) }),
                    }
                }
                SelectItem::Wildcard(options) => {
                    let all = super::wildcards::wildcard(&mut self.expressions(), None, Some(options))?;
                    self.budget.charge(all.len(), self.columns)?;
                    items.extend(all);
                }
                SelectItem::QualifiedWildcard(kind, options) => {
                    let own = super::wildcards::wildcard(&mut self.expressions(), Some(kind), Some(options))
                        .map_err(|error| placed(error, item))?;
                    self.budget.charge(own.len(), self.columns)?;
                    items.extend(own);
                }
                SelectItem::ExprWithAliases { .. } => return Err(SqlError::unsupported("a select item with multiple aliases")),
            }
        }
        if items.is_empty() {
            return Err(SqlError::at("a SELECT list without columns", select.span().start));
        }
        Ok(items)
    }

    /// Whether a SELECT DISTINCT sorts by columns that it does not select, as MySQL allows without ONLY_FULL_GROUP_BY.
    fn sorts_by_unselected(&self, bound: &Bound) -> bool {
        if !self.settings.dialect.is_mysql() || self.settings.dialect.has(SqlMode::ONLY_FULL_GROUP_BY) {
            return false;
        }
        let items: Vec<(Expr, Expr)> = bound.items.iter().map(|item| (item.value.clone(), super::integer(0))).collect();
        bound.order_by.iter().any(|key| {
            let mut rest = key.expr.clone();
            replace_keys(&mut rest, &items);
            !rest.columns().is_empty()
        })
    }
}

impl Expressions<'_, '_> {
    /// A key that may be an item by its position or name.
    pub(super) fn listed(&mut self, key: &Ast, items: &[Item], clause: &str) -> Result<Expr, SqlError> {
        if let Some(digits) = position(key) {
            return order::at(digits, items, clause)
                .and_then(|item| self.functions().copied(&item.value))
                .map_err(|error| placed(error, key));
        }
        if let Some(item) = items.iter().find(|item| item.text.as_deref() == Some(key)) {
            return self.functions().copied(&item.value);
        }
        let output = match key {
            Ast::Identifier(name) if !self.scopes.is_argument(name, self.namespace.views) => {
                self.scopes.output_column(name, items, self.settings.dialect)
            }
            _ => None,
        };
        match output {
            Some(output) if clause != "GROUP BY" => self.functions().copied(&output),
            Some(output) if self.settings.dialect.is_mysql() => {
                self.value(key).or_else(|error| if error.cause == Cause::AmbiguousColumn { Ok(output) } else { Err(error) })
            }
            _ => self.value(key),
        }
    }

    /// The value of an item. `current_time` by itself is a text, which programs read as that.
    pub(super) fn item(&mut self, written: &Ast) -> Result<Expr, SqlError> {
        self.scopes.forget_volatile_calls();
        let value = self.value(written)?;
        if let (Ast::Subquery(_), Some(id)) = (written, value.as_column()) {
            self.columns.lineages.forget(id);
        }
        let value = self.lifter().lifted_item(value, written);
        // An assigned constant is never compared, and is converted as a literal.
        let value =
            if self.settings.changes && self.scopes.depth() == 1 && !self.scopes.in_from && matches!(value, Expr::Literal(_)) {
                value
            } else {
                self.conversions().coerced_value(value)
            };
        match written {
            Ast::Function(call)
                if value.data_type() == DataType::Time
                    && !self.settings.dialect.has(crate::dialect::SqlMode::DATETIME_PRECISION) =>
            {
                let name = call.name.to_string().to_ascii_lowercase();
                if matches!(name.as_str(), "current_time" | "curtime") { cast(value, DataType::Utf8) } else { Ok(value) }
            }
            _ => Ok(value),
        }
    }
}

impl Plans<'_, '_> {
    /// The items as columns.
    pub(super) fn projected(&mut self, plan: Plan, items: Vec<Item>) -> Relation {
        let mut fields: HashMap<ColumnId, Field> = plan.fields().into_iter().map(|field| (field.id, field)).collect();
        let mut columns = Vec::with_capacity(items.len());
        let mut exprs: Vec<(Field, Expr)> = vec![];
        let mut computed = false;
        for Item { name, value, .. } in items {
            let exact = value.data_type();
            let value = self.conversions().as_shown(value);
            // A repeated column gets an id of its own: grouping sets may set one of the two to NULL.
            let field = match value.as_column().and_then(|id| fields.remove(&id)) {
                Some(field) => {
                    let nullable = self.columns.types[field.id.0 as usize].1;
                    Field { name, nullable, ..field }
                }
                None => {
                    computed = true;
                    self.field_of(name, &value)
                }
            };
            self.columns.rounded_quotients.extend((field.ty != exact).then_some(field.id));
            exprs.push((field.clone(), value));
            columns.push(field);
        }
        Relation { plan: if computed { project(plan, exprs) } else { plan }, columns }
    }

    fn distinct_items(&mut self, plan: Plan, bound: &Bound, order_by: &[OrderByExpr], rows: Rows) -> Result<Relation, SqlError> {
        let relation = self.projected(plan, bound.items.clone());
        let relation = self.distinct(relation);
        let items = bound.items.iter().zip(&relation.columns).map(|(item, own)| (item.value.clone(), column(own)));
        let items: Vec<(Expr, Expr)> = items.collect();
        let keys = bound.order_by.iter().enumerate().map(|(at, key)| {
            let mut key = key.clone();
            replace_keys(&mut key.expr, &items);
            if key.expr.columns().iter().all(|id| relation.columns.iter().any(|own| own.id == *id)) {
                return Ok(key);
            }
            let error = SqlError::new("for SELECT DISTINCT, ORDER BY expressions must appear in the select list");
            Err(order_by.get(at).map_or(error.clone(), |key| placed(error, &key.expr)))
        });
        let keys = keys.collect::<Result<Vec<_>, SqlError>>()?;
        Ok(Relation { plan: self.sorted(relation.plan, keys, rows), columns: relation.columns })
    }
}

impl Scopes {
    /// The value of the output column of a name, unless the name is ambiguous.
    fn output_column(&self, name: &Ident, items: &[Item], dialect: Dialect) -> Option<Expr> {
        let mut named: Vec<&Item> = items.iter().filter(|item| matches(name, &item.name)).collect();
        if let Some(item) = named.iter().find(|item| item.alias) {
            return Some(item.value.clone());
        }
        // Columns may differ in case alone.
        let exact = folded(name);
        if !dialect.is_mysql() && self.stack.last()?.columns().iter().any(|column| column.name == exact) {
            named.retain(|item| item.name == exact);
        }
        let (first, others) = named.split_first()?;
        others.iter().all(|other| other.value == first.value).then(|| first.value.clone())
    }

    /// The text of the item that was bound last, if it calls a volatile function.
    fn text_if_volatile(&self, written: &Ast) -> Option<Box<Ast>> {
        self.stack.last().filter(|scope| !scope.volatile_calls.is_empty()).map(|_| Box::new(written.clone()))
    }

    /// What an item without a name is called.
    fn name_of(&self, written: &Ast) -> String {
        let ident = match written {
            Ast::Identifier(name) => name,
            Ast::CompoundIdentifier(parts) => match parts.last() {
                Some(name) => name,
                None => return text_name(written),
            },
            Ast::Nested(inner) => return self.name_of(inner),
            other => return text_name(other),
        };
        let columns = self.stack.iter().rev().flat_map(Scope::columns);
        columns
            .into_iter()
            .find(|column| matches(ident, &column.name))
            .map_or_else(|| folded(ident), |column| column.name.clone())
    }
}
