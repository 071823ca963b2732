//! Random subqueries that read columns of the queries around them. A naive interpreter, which runs the right side of a join once for each row of
//! the left one, the same interpreter on the unnested plan, and the executor on the optimized one give the same rows.

mod naive;
mod random;

use std::sync::Arc;

use stoa_columnstore::Table;
use stoa_exec::{
    CancelToken, Error, MemoryBudget, Progress, QueryContext, QueryResult, Result, Settings, Storage, Tables, stream_query,
};
use stoa_plan::distribute::{Net, distribute};
use stoa_plan::optimizer::optimize;
use stoa_plan::unnest::unnest;
use stoa_plan::{Plan, Query, StatisticsSource, TableStatistics, Value};

/// All rows are in the plans.
struct NoTables;

impl Storage for NoTables {
    fn table(&self, name: &str) -> Result<Arc<Table>> {
        Err(Error::User(format!("no table {name}")))
    }
}

impl StatisticsSource for NoTables {
    fn table(&self, _name: &str) -> Option<TableStatistics> {
        None
    }
}

fn run(query: &Query) -> Vec<Vec<Value>> {
    let context =
        QueryContext { settings: Settings::default(), cancel: CancelToken::default(), memory: MemoryBudget::new(1 << 28) };
    let query = distribute(query.clone());
    let result =
        QueryResult::collect(|sink| stream_query(&query, Tables::Local(&NoTables, None), &context, &Progress::default(), sink));
    let result = result.unwrap_or_else(|error| panic!("{error}: {query:?}"));
    let mut rows = vec![];
    for batch in &result.batches {
        for at in 0..batch.num_rows() {
            rows.push(batch.columns().iter().map(|column| stoa_functions::value_at(column, at).expect("a value")).collect());
        }
    }
    rows
}

fn sorted(mut rows: Vec<Vec<Value>>) -> Vec<String> {
    let mut texts: Vec<String> = rows.drain(..).map(|row| format!("{row:?}")).collect();
    texts.sort();
    texts
}

fn check(seed: u64, plan: Plan) {
    let output = plan.fields();
    let query = Query { subplans: vec![], root: plan, output };
    let Some(expected) = naive::query(&query).map(sorted) else { return };
    let mut plain = unnest(query.clone()).unwrap_or_else(|error| panic!("seed {seed}: {error}\n{query:?}"));
    plain.number();
    stoa_plan::validate::validate(&plain).unwrap_or_else(|error| panic!("seed {seed}: {error}\n{query:?}\n{plain:?}"));
    if let Some(found) = naive::query(&plain) {
        assert_eq!(sorted(found), expected, "seed {seed}, unnested\n{:?}\n{:?}", query.root, plain.root);
    }
    let net = Net { leaves: 1, always_shuffle: false };
    let optimized = optimize(plain.clone(), &NoTables, net).unwrap_or_else(|error| panic!("seed {seed}: {error}\n{plain:?}"));
    assert_eq!(sorted(run(&optimized)), expected, "seed {seed}, executed\n{:?}\n{:?}", query.root, optimized.root);
}

#[test]
fn dependent_joins_become_plain_ones() {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(1500);
    for seed in 0..cases {
        check(seed, random::Plans::new(seed).plan());
    }
}
