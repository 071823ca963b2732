//! Scans of wide tables have only the columns that their SELECT may read, so that unused columns cost nothing to plan.
//!
//! A column may be read if its name occurs anywhere in the SELECT. A construct that reads columns without naming them, such as `*` or
//! NATURAL JOIN, keeps all of them.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::rc::Rc;

use sqlparser::ast::{
    Expr as Ast, Function, FunctionArg, FunctionArgExpr, FunctionArguments, OrderByExpr, Select, SelectFlavor, SelectItem,
    TableFactor, Visitor,
};
use sqlparser::keywords::ALL_KEYWORDS;
use stoa_plan::names::has_reserved_character;

use super::join::Joined;
use super::{Queries, Relation};
use crate::search_path::SearchPath;
use crate::{TableInfo, walk};

/// Narrower tables are cheaper to bind whole.
const LEAST_COLUMNS: usize = 64;

/// All that the lookup of a table depends on: the search path, the current database, the qualifier and the name.
pub(super) type Lookup = (SearchPath, Option<String>, Option<String>, String);

/// A wide table, which a statement looks up once.
pub(super) struct WideTable {
    info: TableInfo,
    /// Ordinals by name in lower case.
    by_name: HashMap<String, Vec<usize>>,
    /// The columns that every scan has.
    implicit: Vec<usize>,
    series_timestamp: Option<usize>,
}

impl WideTable {
    pub(super) fn is_wide(info: &TableInfo) -> bool {
        info.columns.len() >= LEAST_COLUMNS
    }

    pub(super) fn new(info: TableInfo, series_timestamp: Option<usize>) -> WideTable {
        let keys = info.unique_keys.iter().flatten().chain(&info.shard_key).map(|ordinal| *ordinal as usize);
        // A table is identified by its first column.
        let mut implicit: Vec<usize> = keys.chain(series_timestamp).chain([0]).collect();
        let mut by_name: HashMap<String, Vec<usize>> = HashMap::with_capacity(info.columns.len());
        for (ordinal, column) in info.columns.iter().enumerate() {
            by_name.entry(column.name.to_lowercase()).or_default().push(ordinal);
            // The parser may take such a name for syntax, as it does `user` and `binary`.
            if ALL_KEYWORDS.binary_search(&&*column.name.to_uppercase()).is_ok() || has_reserved_character(&column.name) {
                implicit.push(ordinal);
            }
        }
        WideTable { info, by_name, implicit, series_timestamp }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.info.columns.iter().map(|column| column.name.as_str())
    }
}

/// The names in a SELECT, in lower case.
#[derive(Default)]
pub(super) struct Mentions {
    names: HashSet<String>,
    /// Those that are whole expressions, where the name of a table stands for its row.
    values: HashSet<String>,
}

impl Mentions {
    /// `None` if the SELECT may read columns that it does not name.
    pub(super) fn of(select: &Select, order_by: &[OrderByExpr]) -> Option<Rc<Mentions>> {
        let mut mentions = Mentions::default();
        walk::visit(select, &mut mentions).continue_value()?;
        order_by.iter().try_for_each(|key| walk::visit(key, &mut mentions)).continue_value()?;
        Some(Rc::new(mentions))
    }

    pub(super) fn has_row_of(&self, table: &str) -> bool {
        self.values.contains(&table.to_lowercase())
    }
}

fn stop_if(reads_all: bool) -> ControlFlow<()> {
    if reads_all { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

fn reads_all(call: &Function) -> bool {
    let FunctionArguments::List(list) = &call.args else { return false };
    let is =
        |name: &str| call.name.0.last().and_then(|part| part.as_ident()).is_some_and(|own| own.value.eq_ignore_ascii_case(name));
    let counts_rows = is("count") && list.duplicate_treatment.is_none() && list.args.len() == 1;
    let is_wildcard = |arg: &FunctionArg| {
        let (FunctionArg::Unnamed(arg) | FunctionArg::Named { arg, .. } | FunctionArg::ExprNamed { arg, .. }) = arg;
        !(matches!(arg, FunctionArgExpr::Expr(_)) || counts_rows && matches!(arg, FunctionArgExpr::Wildcard))
    };
    is("columns") || list.args.iter().any(is_wildcard)
}

impl Visitor for Mentions {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        let is_value = |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. });
        let mut joins = select.from.iter().flat_map(|table| &table.joins);
        stop_if(
            matches!(select.flavor, SelectFlavor::FromFirstNoSelect)
                || !select.projection.iter().all(is_value)
                || joins.any(|join| !Joined::of(&join.join_operator).is_ok_and(|how| !how.matches_names())),
        )
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        match factor {
            // Column aliases go by position.
            TableFactor::Table { alias, .. } => stop_if(alias.as_ref().is_some_and(|alias| !alias.columns.is_empty())),
            other => stop_if(!matches!(other, TableFactor::Derived { .. })),
        }
    }

    fn pre_visit_expr(&mut self, expr: &Ast) -> ControlFlow<()> {
        match expr {
            Ast::Identifier(name) => {
                self.values.insert(name.value.to_lowercase());
            }
            Ast::CompoundIdentifier(parts) => self.names.extend(parts.iter().map(|part| part.value.to_lowercase())),
            Ast::Function(call) => {
                // The qualifier of `x.upper()` is its first argument.
                let receiver = call.name.0.iter().rev().skip(1).filter_map(|part| part.as_ident());
                let known = if call.name.0.len() == 2 { &mut self.values } else { &mut self.names };
                known.extend(receiver.map(|part| part.value.to_lowercase()));
                return stop_if(reads_all(call));
            }
            other => return stop_if(matches!(other, Ast::Wildcard(_) | Ast::QualifiedWildcard(..) | Ast::MatchAgainst { .. })),
        }
        ControlFlow::Continue(())
    }
}

impl Queries<'_, '_> {
    /// Scans the columns of a table that may be read.
    pub(super) fn scan_mentioned(&mut self, table: &WideTable, mentions: &Mentions) -> Relation {
        let named = mentions.names.iter().chain(&mentions.values).filter_map(|name| table.by_name.get(name)).flatten();
        let mut ordinals: Vec<usize> = named.chain(&table.implicit).copied().collect();
        ordinals.sort_unstable();
        ordinals.dedup();
        let relation = self.scan_columns(&table.info, &ordinals, false);
        let series = table.series_timestamp.and_then(|ordinal| ordinals.binary_search(&ordinal).ok());
        self.columns.series.extend(series.map(|at| relation.columns[at].id));
        relation
    }
}
