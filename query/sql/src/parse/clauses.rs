//! Clauses that the parser takes and the front end would pass over in silence, rejected by name.
//!
//! Every struct is taken apart field by field, so that a field that a new parser adds does not compile until it has its place here.

use sqlparser::ast::{
    Expr, GroupByExpr, GroupByWithModifier, Insert, LimitClause, LockType, OrderBy, OrderByKind, Query, Select, SelectModifiers,
    Spanned, TableFactor,
};
use stoa_error::Cause;

use crate::SqlError;

/// The first clause that is there, as an error.
fn first(clauses: &[(&str, bool)], place: impl FnOnce() -> sqlparser::tokenizer::Location) -> Result<(), SqlError> {
    match clauses.iter().find(|(_, there)| *there) {
        Some((clause, _)) => Err(SqlError::unsupported(clause).placed(place())),
        None => Ok(()),
    }
}

pub(crate) fn of_query(query: &Query) -> Result<(), SqlError> {
    let Query { with: _, body: _, order_by, limit_clause, fetch, locks, for_clause, settings, format_clause, pipe_operators: _ } =
        query;
    let fill = match order_by {
        Some(OrderBy { kind: OrderByKind::All(_), interpolate }) => interpolate.is_some(),
        Some(OrderBy { kind: OrderByKind::Expressions(keys), interpolate }) => {
            interpolate.is_some() || keys.iter().any(|key| key.with_fill.is_some())
        }
        None => false,
    };
    let has_limit = match limit_clause {
        Some(LimitClause::LimitOffset { limit, .. }) => limit.is_some(),
        other => other.is_some(),
    };
    let clauses = [
        ("FOR SHARE or LOCK IN SHARE MODE in this context", locks.iter().any(|lock| lock.lock_type == LockType::Share)),
        ("FOR UPDATE in this context", !locks.is_empty()),
        ("FOR XML, JSON or BROWSE", for_clause.is_some()),
        ("SETTINGS", settings.is_some()),
        ("FORMAT", format_clause.is_some()),
        ("WITH FILL", fill),
        ("WITH TIES without ORDER BY", fetch.as_ref().is_some_and(|fetch| fetch.with_ties) && order_by.is_none()),
        ("FETCH ... PERCENT", fetch.as_ref().is_some_and(|fetch| fetch.percent)),
        ("FETCH beside LIMIT", fetch.is_some() && has_limit),
    ];
    first(&clauses, || query.span().start)
}

pub(crate) fn of_select(select: &Select) -> Result<(), SqlError> {
    let Select {
        select_token: _,
        optimizer_hints: _,
        distinct: _,
        select_modifiers,
        top,
        top_before_distinct: _,
        projection: _,
        exclude,
        into,
        from: _,
        lateral_views,
        prewhere,
        selection: _,
        connect_by,
        group_by,
        cluster_by,
        distribute_by,
        sort_by,
        having: _,
        named_window: _,
        qualify: _,
        window_before_qualify: _,
        value_table_mode,
        flavor: _,
    } = select;
    let (GroupByExpr::Expressions(_, modifiers) | GroupByExpr::All(modifiers)) = group_by;
    let clauses = [
        ("this SELECT modifier", select_modifiers.as_ref().is_some_and(SelectModifiers::is_any_set)),
        ("TOP ... PERCENT", top.as_ref().is_some_and(|top| top.percent)),
        ("EXCLUDE after the select list (use * EXCLUDE (...))", exclude.is_some()),
        ("SELECT ... INTO (write CREATE TABLE ... AS)", into.is_some()),
        ("LATERAL VIEW", !lateral_views.is_empty()),
        ("PREWHERE", prewhere.is_some()),
        ("CONNECT BY", !connect_by.is_empty()),
        ("WITH TOTALS", modifiers.contains(&GroupByWithModifier::Totals)),
        ("CLUSTER BY", !cluster_by.is_empty()),
        ("DISTRIBUTE BY", !distribute_by.is_empty()),
        ("SORT BY", !sort_by.is_empty()),
        ("SELECT AS STRUCT or AS VALUE", value_table_mode.is_some()),
    ];
    first(&clauses, || select.span().start)
}

pub(crate) fn of_table(factor: &TableFactor) -> Result<(), SqlError> {
    let clauses = match factor {
        TableFactor::Table {
            name: _,
            alias,
            args,
            with_hints,
            version,
            with_ordinality,
            partitions,
            json_path,
            sample: _,
            index_hints,
        } => {
            vec![
                ("WITH (hints)", !with_hints.is_empty()),
                ("time travel (AS OF)", version.is_some()),
                ("WITH ORDINALITY after a table", *with_ordinality && args.is_none()),
                ("PARTITION (...) after a table", !partitions.is_empty()),
                ("a path after a table", json_path.is_some()),
                ("an index hint", !index_hints.is_empty()),
                ("AT after the alias of a table", alias.as_ref().is_some_and(|alias| alias.at.is_some())),
            ]
        }
        TableFactor::Derived { lateral: _, subquery: _, alias: _, sample: _ } => vec![],
        TableFactor::Function { lateral: _, name: _, args: _, with_ordinality: _, alias: _ } => vec![],
        TableFactor::TableFunction { expr, alias: _ } => {
            vec![("TABLE (...) without a function call", !matches!(expr, Expr::Function(_)))]
        }
        TableFactor::UNNEST { with_offset, .. } => vec![("WITH OFFSET (write WITH ORDINALITY)", *with_offset)],
        TableFactor::Pivot { .. } | TableFactor::Unpivot { .. } => vec![("PIVOT", true)],
        TableFactor::MatchRecognize { .. } => vec![("MATCH_RECOGNIZE", true)],
        TableFactor::JsonTable { .. } | TableFactor::OpenJsonTable { .. } | TableFactor::XmlTable { .. } => {
            vec![("JSON_TABLE", true)]
        }
        TableFactor::SemanticView { .. } => vec![("SEMANTIC_VIEW", true)],
        TableFactor::NestedJoin { table_with_joins: _, alias: _ } => vec![],
    };
    first(&clauses, || factor.span().start)
}

pub(crate) fn of_insert(insert: &Insert) -> Result<(), SqlError> {
    let Insert {
        insert_token: _,
        optimizer_hints: _,
        or: _,
        ignore: _,
        into: _,
        table: _,
        table_alias,
        columns: _,
        overwrite,
        source: _,
        assignments: _,
        partitioned,
        after_columns,
        has_table_keyword: _,
        on: _,
        returning: _,
        output,
        replace_into,
        priority: _,
        insert_alias: _,
        settings,
        format_clause,
        multi_table_insert_type,
        multi_table_into_clauses,
        multi_table_when_clauses,
        multi_table_else_clause,
    } = insert;
    let several = multi_table_insert_type.is_some()
        || !multi_table_into_clauses.is_empty()
        || !multi_table_when_clauses.is_empty()
        || multi_table_else_clause.is_some();
    let clauses = [
        ("a table alias without AS", table_alias.is_some()),
        ("OVERWRITE", *overwrite),
        ("PARTITION", partitioned.is_some() || !after_columns.is_empty()),
        ("OUTPUT", output.is_some()),
        ("SETTINGS", settings.is_some()),
        ("FORMAT", format_clause.is_some()),
        ("several tables", several),
    ];
    let word = if *replace_into { "REPLACE" } else { "INSERT" };
    match clauses.iter().find(|(_, there)| *there) {
        Some((clause, _)) => {
            let message = format!("{word} requires VALUES or a query, without further clauses: {clause} is not supported");
            Err(SqlError::at(message, insert.insert_token.0.span.start).because(Cause::NotSupported))
        }
        None => Ok(()),
    }
}
