//! Materialized views, with the size, coverage and use of their states.

use std::collections::HashMap;

use stoa_columnstore::{StorageDetail, StorageRequest};
use stoa_plan::Value;
use stoa_sql::internal::StoredSql;

use super::nodes::value;
use super::{Rows, Source, may_match, number, text, texts};
use crate::authorization::row_policies::restricts;
use crate::names::kinds::is_listed;
use crate::{Result, Store};

pub(super) const COLUMNS: &str = "VIEW_SCHEMA VIEW_NAME TABLE_NAME DEFINITION #SEGMENTS #COVERED_SEGMENTS #SKIPPED_SEGMENTS \
                                  #TABLE_ROWS #COVERED_ROWS ~COVERAGE #STATE_ROWS #STATE_BYTES #HITS SKIP_REASON";

/// The columns that are summed over nodes.
const COUNTS: [&str; 7] =
    ["SEGMENTS", "COVERED_SEGMENTS", "SKIPPED_SEGMENTS", "TABLE_ROWS", "COVERED_ROWS", "STATE_ROWS", "STATE_BYTES"];

/// The states of one view on all nodes that answered.
#[derive(Default)]
struct Totals {
    counts: [u64; COUNTS.len()],
    skip_reason: Option<String>,
}

impl Totals {
    /// The columns from `SEGMENTS` to `STATE_BYTES`.
    fn values(&self) -> Vec<Value> {
        let [segments, covered, skipped, rows, covered_rows, groups, bytes] = self.counts;
        let coverage = if rows == 0 { 1.0 } else { covered_rows as f64 / rows as f64 };
        let mut values = [segments, covered, skipped, rows, covered_rows].map(number).to_vec();
        values.extend([Value::Float(coverage), number(groups), number(bytes)]);
        values
    }
}

pub(super) fn rows(source: &Source<'_>) -> Rows {
    let (wanted, mut all) = (source.wanted.texts("VIEW_SCHEMA"), vec![]);
    for (database, store) in source.databases()?.into_iter().filter(|(name, _)| may_match(&wanted, name)) {
        all.extend(of_database(source, &database, &*store)?);
    }
    Ok(all)
}

fn of_database(source: &Source<'_>, database: &str, store: &dyn Store) -> Rows {
    let (tables, wanted) = (store.tables(), source.wanted.texts("VIEW_NAME"));
    let live = tables.iter().filter(|def| !def.is_dropped() && !def.is_temporary());
    let mut views: Vec<_> = live.flat_map(|def| def.materialized_views().iter().map(move |view| (def, view))).collect();
    views.retain(|(def, view)| source.may_want(&def.name) && may_match(&wanted, &view.name) && is_listed(store, &view.name));
    if views.is_empty() {
        return Ok(vec![]);
    }
    views.sort_by(|a, b| a.1.name.cmp(&b.1.name));
    let totals = totals(store, views.iter().map(|(def, _)| def.name.clone()).collect())?;
    let mut rows = vec![];
    for (def, view) in views {
        let Some(sql) = store.view(&view.name) else { continue };
        let sql = super::create::view_query(StoredSql::decode(&sql), true);
        let is_measured = !restricts(store, def);
        let totals = totals.get(&view.name.to_lowercase()).filter(|_| is_measured);
        let mut row = texts([database, &view.name, &def.name, &sql]).to_vec();
        row.extend(totals.map_or_else(|| vec![Value::Null; COUNTS.len() + 1], Totals::values));
        row.push(if is_measured { number(store.history().view_hits(view.id)) } else { Value::Null });
        // The error of an expression may quote a value of the table.
        let may_read = store.deployment().check_read(&def.name).is_ok();
        row.push(totals.filter(|_| may_read).and_then(|totals| totals.skip_reason.as_ref()).map_or(Value::Null, text));
        rows.push(row);
    }
    Ok(rows)
}

/// The totals for the views of some tables, by view name in lower case.
fn totals(store: &dyn Store, tables: Vec<String>) -> Result<HashMap<String, Totals>> {
    let mut all = HashMap::<String, Totals>::new();
    for node in
        store.storage(&StorageRequest { detail: StorageDetail::MaterializedViews, tables, ..StorageRequest::default() })?
    {
        for at in 0..node.rows.num_rows() {
            let cell = |name: &str| node.rows.column_by_name(name).map_or(Value::Null, |column| value(column, at));
            let Value::Str(name) = cell("VIEW_NAME") else { continue };
            let totals = all.entry(name.to_lowercase()).or_default();
            for (sum, column) in totals.counts.iter_mut().zip(COUNTS) {
                if let Value::Int(count) = cell(column) {
                    *sum = sum.saturating_add(count.unsigned_abs());
                }
            }
            if let Value::Str(reason) = cell("SKIP_REASON") {
                totals.skip_reason = Some(reason);
            }
        }
    }
    Ok(all)
}
