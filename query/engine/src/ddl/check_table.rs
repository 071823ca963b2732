//! `CHECK TABLE`, with the result set of MySQL: the findings of each table, followed by a row with its verdict.

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::{TableName, without_tags};

use crate::outcome::text_table;
use crate::statements::Queries;
use crate::visible;
use crate::{Outcome, Result, TableCheck};

pub(crate) fn run(queries: &Queries, tables: &[String], cancel: &CancelToken) -> Result<Outcome> {
    let mut rows = Vec::new();
    for name in tables {
        let (database, table) = TableName::decode(name).resolve(queries.store().database_name());
        let shown = format!("{database}.{}", without_tags(table));
        let row = |(kind, text): (&str, String)| [shown.clone(), "check".to_owned(), kind.to_owned(), text];
        rows.extend(messages(queries, name, cancel)?.into_iter().map(row));
    }
    text_table(&["Table", "Op", "Msg_type", "Msg_text"], &rows)
}

fn messages(queries: &Queries, name: &str, cancel: &CancelToken) -> Result<Vec<(&'static str, String)>> {
    let failed = ("status", "Operation failed".to_owned());
    let is_view = || {
        queries.store().view(name).is_some() || queries.names().temporary.view(queries.store().database_name(), name).is_some()
    };
    let found = match queries.transactions().with_fresh_catalog(|| queries.names().described(name)) {
        Ok(def) => queries.store().check_table(&def.name, cancel)?,
        Err(error) if error.cause() != Cause::NoTable => return Err(error),
        Err(_) if is_view() => TableCheck::default(),
        Err(error) => return Ok(vec![("Error", visible::visible(&error.to_string())), failed]),
    };
    let verdict = match (found.errors.is_empty(), found.incomplete) {
        (false, _) => ("error", "Corrupt".to_owned()),
        (true, true) => failed,
        (true, false) => ("status", "OK".to_owned()),
    };
    let warnings = found.warnings.into_iter().map(|text| ("warning", text));
    Ok(warnings.chain(found.errors.into_iter().map(|text| ("error", text))).chain([verdict]).collect())
}
