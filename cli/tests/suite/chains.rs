//! Fragments that leaves run in one call, waiting for each other's rows.

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use stoa_columnstore::Options;
use stoa_engine::{Error, Outcome};
use stoa_exec::{CancelToken, Progress, Settings};
use tempfile::TempDir;

use crate::leaves::Leaves;
use crate::profile::{rows_of, run};

/// Three leaves with facts of 50,000 people and of 100 days.
fn cluster() -> (Leaves, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Leaves::start(folder.path(), 3, 6, &Settings::default(), &Options { fsync: false, ..Options::default() });
    let tables = "
        CREATE TABLE f (SHARD KEY (id)) AS SELECT i AS id, i % 100 AS day, i % 50000 AS person FROM generate_series(1, 100000) s(i);
        CREATE TABLE d (SHARD KEY (n)) AS SELECT i AS day, i AS n FROM generate_series(0, 99) s(i);
        OPTIMIZE TABLE f";
    run(&cluster.session, tables).unwrap();
    (cluster, folder)
}

pub fn numbers(cluster: &Leaves, sql: &str) -> Vec<i64> {
    let mut numbers = vec![];
    let mut take = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            batches.iter().for_each(|batch| numbers.extend(batch.column(0).as_primitive::<Int64Type>().values()));
        }
        Ok::<(), Error>(())
    };
    cluster.session.run(sql, &CancelToken::default(), &Progress::default(), &mut take).unwrap();
    numbers
}

#[test]
fn an_error_of_one_leaf_ends_those_that_wait_for_its_rows() {
    let (cluster, _folder) = cluster();
    // The row that fails is on each leaf in turn; a merge of sorted rows reads the first leaf first.
    for n in 0..9 {
        for (what, order) in [("count(*)", ""), ("id", "ORDER BY id")] {
            let sql = format!("SELECT {what} FROM f JOIN (SELECT day FROM d WHERE 7 % (n - {n}) < 9) x USING (day) {order}");
            let error = run(&cluster.session, &sql).unwrap_err().to_string();
            assert!(error.contains("by zero"), "{error}");
        }
    }
}

#[test]
fn a_query_has_more_exchanges_than_one_chain() {
    let (cluster, _folder) = cluster();
    let inputs: Vec<_> = (0..70).map(|n| format!("SELECT id FROM f JOIN d USING (day) WHERE n * n = {}", n * n)).collect();
    assert_eq!(numbers(&cluster, &format!("SELECT count(*) FROM ({}) t", inputs.join(" UNION ALL "))), [70_000]);
}

#[test]
fn rows_that_were_sent_for_a_fragment_serve_the_next_after_a_limit_has_ended_it() {
    let (cluster, _folder) = cluster();
    let joined = "SELECT id FROM f JOIN d USING (day) WHERE n < 3";
    for _ in 0..10 {
        assert_eq!(numbers(&cluster, &format!("({joined} LIMIT 1) UNION ALL ({joined} AND id > 99)")).len(), 1 + 2998);
    }
}

#[test]
fn the_keys_of_a_broadcast_thin_out_a_scan_of_an_earlier_fragment() {
    let (cluster, _folder) = cluster();
    // A sample would show that so few rows of `d` pass that the join needs no shuffle.
    run(&cluster.session, "SET disabled_optimizers = 'sampling'").unwrap();
    let groups = "SELECT person, day, median(id) AS m FROM f GROUP BY 1, 2";
    let sql = format!("SELECT count(m + n) FROM ({groups}) g JOIN d USING (day) WHERE least(n, 3) <> 3");
    assert_eq!(numbers(&cluster, &sql), [1500]);
    let plan = run(&cluster.session, &format!("EXPLAIN ANALYZE {sql}")).unwrap();
    assert!(plan.contains("Shuffle") && rows_of(&plan, "Scan f") == 3000, "{plan}");
}

#[test]
fn only_the_states_of_the_first_groups_are_sent() {
    let (cluster, _folder) = cluster();
    let sql = "SELECT arg_max(id, id + day) FROM f GROUP BY person ORDER BY person DESC LIMIT 2 OFFSET 1";
    assert_eq!(numbers(&cluster, sql), [99_998, 99_997]);
    let plan = run(&cluster.session, &format!("EXPLAIN ANALYZE {sql}")).unwrap();
    assert!(rows_of(&plan, "Aggregate (final)") <= 6 * 3, "{plan}");
}
