//! A relation that is written once agrees with itself wherever it is read, although each evaluation of it could give other rows.

use arrow::util::display::array_value_to_string;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa::engine::{Engine, Setup};
use stoa_engine::{Error, Outcome, Session};
use stoa_exec::{CancelToken, Progress};

use crate::leaves::Leaves;

/// Queries of the columns `id`, which is unique, `v` and `pad`.
const RELATIONS: [&str; 10] = [
    "SELECT id, k AS v, x AS pad FROM $t LIMIT $n",
    "SELECT id, k AS v, x AS pad FROM $t ORDER BY day LIMIT $n OFFSET 3",
    "SELECT id, row_number() OVER (PARTITION BY k ORDER BY day) AS v, x AS pad FROM $t",
    "SELECT id, k AS v, x AS pad FROM $t QUALIFY row_number() OVER (PARTITION BY k ORDER BY day) = 1",
    "SELECT id, sum(id) OVER (PARTITION BY k ORDER BY day ROWS 1 PRECEDING) AS v, x AS pad FROM $t",
    "SELECT k % 20 AS id, sum(x) AS v, count(*) AS pad FROM $t WHERE x <> 'NaN'::DOUBLE GROUP BY 1",
    "SELECT k % 20 AS id, stddev(x) AS v, count(*) AS pad FROM $t WHERE id > (SELECT min(id) FROM t) GROUP BY 1",
    "SELECT k AS id, any_value(id) AS v, count(*) AS pad FROM $t GROUP BY 1",
    "SELECT k AS id, arg_max(id, day) AS v, count(*) AS pad FROM $t GROUP BY 1",
    "SELECT DISTINCT ON (k) id, x AS v, day AS pad FROM $t ORDER BY k, day",
];

/// Queries that count the disagreements between two references to `r`. The references read different columns or rows.
const READERS: [&str; 4] = [
    "SELECT count(*) FROM r a LEFT JOIN r b ON a.id = b.id AND a.v = b.v WHERE b.pad IS NULL",
    "SELECT count(*) FROM (SELECT id, v FROM r WHERE id < 15 EXCEPT SELECT id, v FROM r WHERE id < 18 AND pad >= 0) e",
    "SELECT (count(pad) = 0)::INT FROM r WHERE v = (SELECT max(v) FROM r)",
    "SELECT count(pad) FROM r a WHERE NOT EXISTS (SELECT 1 FROM r b WHERE b.id = a.id AND b.v = a.v)",
];

/// The last value that the statements return.
fn value(session: &Session, sql: &str) -> String {
    let mut last = String::new();
    let mut each = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome
            && let Some(batch) = batches.iter().find(|batch| batch.num_rows() > 0)
        {
            last = array_value_to_string(batch.column(0), 0).unwrap();
        }
        Ok::<_, Error>(())
    };
    session.run(sql, &CancelToken::default(), &Progress::default(), &mut each).unwrap_or_else(|error| panic!("{sql}: {error}"));
    last
}

fn statements(relation: &str, random: &mut StdRng) -> Vec<String> {
    let relation = relation.replace("$n", &random.random_range(20..500).to_string());
    let (plain, copied) = (relation.replace("$t", "t"), relation.replace("$t", "everywhere"));
    let correlated = relation.replace("$t", "(SELECT * FROM t WHERE id % 2 = o.i) t");
    let mut reader = || READERS[random.random_range(0..READERS.len())];
    let changed = "SELECT count(*) FROM d FULL JOIN e USING (id) WHERE d.v IS DISTINCT FROM e.v";
    vec![
        format!("WITH r AS ({plain}) {}", reader()),
        format!("WITH r AS ({copied}) {}", reader()),
        format!("CREATE OR REPLACE VIEW r AS {plain}; {}", reader()),
        format!("SELECT sum((WITH r AS ({correlated}) {})) FROM range(2) o (i)", reader()),
        // Each partition joins with the relation.
        format!("SELECT count(DISTINCT (c.id, c.v)) - count(DISTINCT c.id) FROM t JOIN ({copied}) c ON c.id = t.k"),
        format!(
            "DELETE FROM d; DELETE FROM e; WITH c AS ({plain}), i AS (INSERT INTO d SELECT id, v FROM c) \
             INSERT INTO e SELECT id, v FROM c; {changed}"
        ),
        format!(
            "UPDATE d SET v = 0; MERGE INTO d USING ({plain}) s ON d.id = s.id WHEN MATCHED THEN UPDATE SET v = 1 \
             WHEN NOT MATCHED THEN INSERT VALUES (s.id, 1); SELECT sum(v)::BIGINT - (SELECT count(*) FROM e) FROM d"
        ),
    ]
}

fn check(session: &Session, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    for table in ["TABLE t", "REFERENCE TABLE everywhere"] {
        value(session, &format!("CREATE {table} (id INT PRIMARY KEY, k INT, day INT, x DOUBLE)"));
    }
    let (groups, factor) = (random.random_range(100..300), random.random_range(1000..9000));
    value(
        session,
        &format!("INSERT INTO t SELECT i, i % {groups}, i / 999 % 2, i * {factor} % 10007 / 100e0 FROM range(6000) r (i)"),
    );
    value(session, "INSERT INTO everywhere FROM t; CREATE TABLE d (id INT PRIMARY KEY, v DOUBLE); CREATE TABLE e LIKE d");
    for sql in RELATIONS.iter().flat_map(|relation| statements(relation, &mut random)) {
        assert_eq!(value(session, &sql), "0", "{sql}");
    }
    for relation in &RELATIONS[..2] {
        let relation = relation.replace("$t", "t").replace("$n", "300");
        for (test, expected) in [("IN", "1"), ("NOT IN", "")] {
            let sql = format!("WITH r AS ({relation}) SELECT 1 FROM r WHERE id {test} (SELECT id FROM r) FOR UPDATE");
            assert_eq!(value(session, &sql), expected, "{sql}");
        }
    }
    for call in ["sum(v)", "avg(v)", "stddev(v)", "sum(DISTINCT v) FILTER (WHERE v > 1)"] {
        let sql = format!(
            "WITH RECURSIVE r (n, v) AS (SELECT 0, x FROM t UNION ALL (WITH c AS (SELECT n, {call} AS s FROM r GROUP BY n) \
             SELECT a.n + 1, a.s FROM c a JOIN c b USING (s) WHERE a.n = 0)) \
             SELECT count(*) FROM r WHERE n = 1 AND abs(v - (SELECT {call} FROM (SELECT x AS v FROM t) q)) < 1e-4"
        );
        assert_eq!(value(session, &sql), "1", "{sql}");
    }
}

fn setup() -> Setup {
    let mut setup = Setup { threads: 3, memory_limit: 1 << 30, ..Setup::from_env() };
    (setup.storage.fsync, setup.storage.default_partitions, setup.storage.segment_rows) = (false, 4, 256);
    setup
}

#[test]
fn references_agree_embedded() {
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::with_setup(folder.path(), &setup()).unwrap();
    check(&Session::new(engine.store().clone()), 1);
}

#[test]
fn references_agree_on_a_cluster() {
    let (folder, setup) = (tempfile::tempdir().unwrap(), setup());
    let cluster = Leaves::start(folder.path(), 2, 4, &setup.settings, &setup.storage);
    check(&cluster.session, 2);
}
