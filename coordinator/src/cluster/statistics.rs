//! Statistics of a cluster's tables: what the leaves know, put together.

mod cache;

use std::collections::BTreeMap;

use stoa_columnstore::{CoarseSketch, TableDef};
use stoa_engine::Result;
use stoa_plan::codec::{TableSummary, decode_statistics};
use stoa_plan::{ColumnStatistics, Value};
use stoa_rpc::{Failure, FailureKind, LeafPool};

use super::Database;
pub use cache::Summaries;

/// Bounds the size of a reply.
const TABLES_PER_CALL: usize = 512;
/// Distinct values by rows from which on no value seems to come twice.
const UNIQUE: f64 = 0.95;
/// From this share on the sketches of two keys are within their error of having no value in common.
const DISJOINT: f64 = 0.9;

/// Fetches the statistics of some tables, by name in lower case.
fn ask(database: &Database, tables: &[String], pool: &LeafPool) -> Result<BTreeMap<String, TableSummary>> {
    let placement = database.placement()?;
    let mut parts = vec![BTreeMap::new(); placement.len()];
    for tables in tables.chunks(TABLES_PER_CALL) {
        let calls = placement.iter().map(|(address, ordinals)| pool.statistics(address, &database.name, ordinals, tables));
        for ((address, all), wait) in placement.keys().zip(&mut parts).zip(calls.collect::<stoa_rpc::Result<Vec<_>>>()?) {
            let found = decode_statistics(&wait()?);
            let found = found.map_err(|e| Failure::new(FailureKind::Fatal, format!("leaf {address}: {e}")))?;
            // An older leaf returns every table each time.
            all.extend(found.into_iter().map(|summary| (summary.name.to_lowercase(), summary)));
        }
    }
    let mut merged: BTreeMap<String, TableSummary> = BTreeMap::new();
    for (key, summary) in parts.into_iter().flatten() {
        let Some(def) = database.tables.get(&key) else { continue };
        match merged.remove(&key) {
            None => drop(merged.insert(key, summary)),
            // Every leaf has the whole of it.
            Some(first) if def.reference => drop(merged.insert(key, first)),
            Some(first) => drop(merged.insert(key, merge(def, first, summary))),
        }
    }
    Ok(merged)
}

/// Statistics over the rows of both, which are of different partitions.
fn merge(def: &TableDef, a: TableSummary, b: TableSummary) -> TableSummary {
    let rows = (a.statistics.rows, b.statistics.rows);
    let (mut statistics, mut sketches) = (a.statistics, vec![]);
    let unions = a.sketches.into_iter().zip(b.sketches).map(|(mine, theirs)| CoarseSketch(mine).union(&CoarseSketch(theirs)));
    for (ordinal, ((mine, theirs), union)) in statistics.columns.iter_mut().zip(b.statistics.columns).zip(unions).enumerate() {
        let (sketch, share) = union.unzip();
        // Rows that agree on the shard key are in one partition.
        let share = if def.shard_key == [ordinal as u32] { Some(1.0) } else { share };
        *mine = merge_column(mine, &theirs, rows, share);
        sketches.push(sketch.unwrap_or_default().0);
    }
    statistics.rows += rows.1;
    statistics.partitions += b.statistics.partitions;
    TableSummary { name: a.name, bytes: a.bytes + b.bytes, statistics, sketches }
}

/// `share`: the distinct values of both as a share of the sum of their counts. Leaves before version 1.5 send nothing to find that out by: keys
/// count as disjoint then, and other columns as having the same values.
fn merge_column(a: &ColumnStatistics, b: &ColumnStatistics, rows: (u64, u64), share: Option<f64>) -> ColumnStatistics {
    if rows.0 == 0 || rows.1 == 0 {
        return if rows.0 == 0 { b.clone() } else { a.clone() };
    }
    let extreme = |x: &Option<Value>, y: &Option<Value>, first: std::cmp::Ordering| {
        let (x, y) = (x.as_ref()?, y.as_ref()?);
        Some(if order(x, y)? == first { x.clone() } else { y.clone() })
    };
    let weight = rows.0 as f64 / (rows.0 + rows.1) as f64;
    let is_key = |column: &ColumnStatistics, rows: u64| {
        column.distinct.is_some_and(|distinct| distinct >= UNIQUE * rows.saturating_sub(column.nulls) as f64)
    };
    let are_disjoint = is_key(a, rows.0) && is_key(b, rows.1) && share.is_none_or(|share| share > DISJOINT);
    let share = if are_disjoint { 1.0 } else { share.unwrap_or_default() };
    let all = |(x, y): (f64, f64)| ((x + y) * share).max(x).max(y);
    ColumnStatistics {
        min: extreme(&a.min, &b.min, std::cmp::Ordering::Less),
        max: extreme(&a.max, &b.max, std::cmp::Ordering::Greater),
        distinct: a.distinct.zip(b.distinct).map(all),
        nulls: a.nulls + b.nulls,
        average_length: a.average_length.zip(b.average_length).map(|(x, y)| x * weight + y * (1.0 - weight)),
        most_frequent: a.most_frequent.saturating_add(b.most_frequent),
        tenth_frequent: a.tenth_frequent.saturating_add(b.tenth_frequent),
    }
}

fn order(a: &Value, b: &Value) -> Option<std::cmp::Ordering> {
    match (a, b) {
        (Value::Bool(a), Value::Bool(b)) => Some(a.cmp(b)),
        (Value::Int(a), Value::Int(b)) => Some(a.cmp(b)),
        (Value::UInt(a), Value::UInt(b)) => Some(a.cmp(b)),
        (Value::Decimal(a), Value::Decimal(b)) => Some(a.cmp(b)),
        (Value::Float(a), Value::Float(b)) => a.partial_cmp(b),
        (Value::Str(a), Value::Str(b)) => Some(a.cmp(b)),
        (Value::Bytes(a), Value::Bytes(b)) => Some(a.cmp(b)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use stoa_columnstore::Sketch;
    use stoa_plan::TableStatistics;

    use super::*;

    /// A column with these values, each in so many rows.
    fn summary(values: Range<u64>, times: u64) -> TableSummary {
        let (mut sketch, distinct) = (Sketch::default(), values.end - values.start);
        values.for_each(|value| sketch.insert(value.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        let column = ColumnStatistics { distinct: Some(distinct as f64), ..ColumnStatistics::default() };
        let statistics = TableStatistics { rows: distinct * times, columns: vec![column], partitions: 1 };
        TableSummary { statistics, sketches: vec![sketch.coarse().0], ..TableSummary::default() }
    }

    fn distinct(leaves: impl IntoIterator<Item = TableSummary>) -> f64 {
        let all = leaves.into_iter().reduce(|a, b| merge(&TableDef::default(), a, b)).unwrap();
        all.statistics.columns[0].distinct.unwrap()
    }

    #[test]
    fn values_that_leaves_share_count_once() {
        assert_eq!(distinct([summary(0..7, 1000), summary(0..7, 1000), summary(0..7, 1000)]), 7.0);
        let near = |found: f64, right: f64| assert!((found / right - 1.0).abs() < 0.15, "{found} is not about {right}");
        near(distinct((0..4).map(|leaf| summary(leaf * 50_000..(leaf + 1) * 50_000, 4))), 200_000.0);
        near(distinct([summary(0..1000, 30), summary(500..1500, 30)]), 1500.0);
        near(distinct((0..60).map(|leaf| summary(leaf % 20 * 1000..(leaf % 20 + 1) * 1000, 3))), 20_000.0);
    }

    #[test]
    fn without_sketches_only_keys_add_up() {
        let bare = |times| TableSummary { sketches: vec![vec![]], ..summary(0..1000, times) };
        assert_eq!([1, 9].map(|times| distinct([bare(times), summary(0..1000, times)])), [2000.0, 1000.0]);
    }
}
