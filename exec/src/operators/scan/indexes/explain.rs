//! The lines of EXPLAIN that name indexes.

use std::collections::HashMap;
use std::sync::Arc;

use stoa_columnstore::{Predicate, TableDef};
use stoa_plan::{FilterId, Node, NodeId, Query, Scan};

use super::IndexFilter;
use super::first_rows::FirstRows;
use crate::expression::Parameters;
use crate::operators::join::runtime_filter::MOST_LISTED;
use crate::operators::scan::keys::KeyConditions;
use crate::operators::scan::stored_columns;

/// The lines of EXPLAIN that name the indexes which the filters of a scan can use.
#[must_use]
pub fn explain_indexes(scan: &Scan, def: &TableDef) -> Vec<String> {
    lines(&IndexFilter::new(KeyConditions::of(scan, &Parameters::default()), def), def)
}

fn lines(filter: &IndexFilter, def: &TableDef) -> Vec<String> {
    (0..filter.paths.len()).map(|path| format!("index: {}", filter.describe(path, def))).collect()
}

/// The same for all scans of a query, with the indexes that orders and join keys can use. `table` finds a definition by name.
pub fn explain_access_paths(query: &Query, table: &dyn Fn(&str) -> Option<Arc<TableDef>>) -> HashMap<NodeId, Vec<String>> {
    let (mut first_rows, mut listed, mut found) = (vec![], vec![], HashMap::new());
    for part in query.plans() {
        part.walk(&mut |plan| match &plan.node {
            Node::Join(join) | Node::AsofJoin(join) if join.side(join.build).rows <= MOST_LISTED as f64 => {
                listed.extend(join.publishes.iter().map(|(id, _)| *id));
            }
            _ => first_rows.extend(FirstRows::of(plan)),
        });
    }
    for part in query.plans() {
        part.walk(&mut |plan| {
            if let Node::Scan(scan) = &plan.node
                && !scan.is_external()
                && let Some(def) = table(&scan.table)
            {
                found.insert(plan.id, of_scan(scan, &def, first_rows.iter().find(|first| first.node == plan.id), &listed));
            }
        });
    }
    found
}

/// `listed` are the run-time filters that are estimated to have few keys.
fn of_scan(scan: &Scan, def: &TableDef, first: Option<&FirstRows>, listed: &[FilterId]) -> Vec<String> {
    let filter = IndexFilter::new(KeyConditions::of(scan, &Parameters::default()), def);
    let mut found = lines(&filter, def);
    let orders = first.iter().flat_map(|first| &first.orders).map(|order| filter.order(def, order, &|_| false));
    let orders = orders.collect::<Option<Vec<_>>>().unwrap_or_default();
    let mut conditions = filter.conditions;
    for (_, id) in scan.runtime_filters.iter().filter(|(filter, _)| listed.contains(filter)) {
        if let Some(column) = stored_columns(scan).find(|column| column.field.id == *id)
            && let Some(stored) = def.columns.get(column.ordinal as usize)
        {
            conditions.add_keys(column, stored.collation(), &Predicate::In(vec![]));
        }
    }
    let mut joined = lines(&IndexFilter::new(conditions, def), def);
    joined.retain(|line| !found.contains(line));
    found.extend(joined.into_iter().map(|line| line + " by join keys"));
    for order in orders {
        let line = format!("index: {}", order.describe(def));
        found.retain(|known| !line.starts_with(known));
        found.push(line);
    }
    found
}
