//! Tables of `information_schema` whose rows nodes have: what is stored, metrics, what runs and what has ended.

use stoa_testing::{satisfies, wait_until};

use crate::binary::stoa;
use crate::nodes::{Cluster, text};

const TABLES: &str = "CREATE TABLE t (a BIGINT NOT NULL, b TEXT, c DATE, SHARD KEY (a), SORT KEY (a));
    INSERT INTO t SELECT i, CASE WHEN i % 2 = 0 THEN 'even' ELSE 'odd' END, NULL FROM generate_series(1, 2000) g (i);
    CREATE REFERENCE TABLE r (a INT); INSERT INTO r VALUES (7);
    OPTIMIZE TABLE t FLUSH; OPTIMIZE TABLE r FLUSH";

/// What is stored, asked in all details: a row for each, which are the same on a data directory and on a cluster.
const STORED: &str = "SELECT sum(rows_count), min(segment_min_value::BIGINT), max(segment_max_value::BIGINT)
    FROM information_schema.STORED_SEGMENTS WHERE table_name = 't';
    SELECT sum(rows_count) FROM information_schema.STORED_SEGMENTS WHERE table_name = 'r';
    SELECT column_name, max(sort_key), sum(rows_count), sum(nulls), min(column_type)
    FROM information_schema.STORED_COLUMNS WHERE table_name = 't' GROUP BY column_id, column_name ORDER BY column_id;
    SELECT sum(rows_count), min(min_value), max(max_value) FROM information_schema.COLUMNAR_SEGMENTS
    WHERE database_name = 'stoa' AND table_name = 't' AND column_name = 'b'";
const ANSWERS: [&str; 6] = ["2000,1,2000", "1", "a,1,2000,0,BIGINT", "b,,2000,0,TEXT", "c,,2000,2000,DATE", "2000,even,odd"];

/// Conditions that the tables are made by, and what they leave without that.
const SAME: &str = "SELECT (SELECT count(*) FROM information_schema.COLUMNAR_SEGMENTS WHERE table_name = 't' AND column_name IN ('a', 'b') AND partition = 0)
    - (SELECT count(*) FROM (SELECT * FROM information_schema.COLUMNAR_SEGMENTS) AS s WHERE table_name = 't' AND column_name IN ('a', 'b') AND partition = 0)
    AS difference, (SELECT count(*) FROM information_schema.COLUMNAR_SEGMENTS WHERE partition = 0) > 0 AS some";

const VIEWS: &str = "CREATE MATERIALIZED VIEW of_t AS SELECT b, count(*) AS n FROM t GROUP BY b;
    CREATE MATERIALIZED VIEW of_r AS SELECT sum(a) AS total FROM r;
    CREATE MATERIALIZED VIEW failing AS SELECT b::INT AS k, count(*) AS n FROM t GROUP BY ALL";
/// The first query reads one view twice.
const VIEW_USE: &str = "SELECT (SELECT max(n) FROM of_t), (SELECT n FROM of_t WHERE b = 'odd');
    SELECT view_name, covered_rows, hits, length(skip_reason) > 0 FROM information_schema.MATERIALIZED_VIEWS ORDER BY view_name";
const VIEW_ANSWERS: &str = "\nfailing,0,0,true\nof_r,1,0,\nof_t,2000,1,\n";

/// The lines of a result without the names of its columns.
fn lines(csv: &str) -> Vec<String> {
    csv.lines()
        .filter(|line| !line.contains('(') && !line.contains("column_name") && !line.is_empty())
        .map(str::to_owned)
        .collect()
}

#[test]
fn a_data_directory_lists_what_it_stores() {
    let folder = tempfile::tempdir().unwrap();
    let ok = |sql: &str| {
        let output = stoa(&["sql", "--data", folder.path().to_str().unwrap(), "--format", "csv", "-c", sql]).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    ok(TABLES);
    assert_eq!(lines(&ok(STORED)), ANSWERS);
    assert!(ok(SAME).ends_with("\n0,true\n"), "{}", ok(SAME));
    let running = ok("SELECT progress IS NULL, time_ms >= 0, info FROM information_schema.PROCESSLIST; SHOW PROCESSLIST");
    assert!(running.contains("true,SELECT progress") || running.contains("true,\"SELECT progress"), "{running}");
    assert!(running.contains("Id,User,Host,Port,Database,Time,Info\n"), "{running}");

    ok(VIEWS);
    assert!(ok(VIEW_USE).ends_with(VIEW_ANSWERS), "{}", ok(VIEW_USE));
    // A process that ends right after a bulk insert leaves states behind.
    ok("INSERT INTO t SELECT i, 'new', NULL FROM generate_series(1, 100000) g (i)");
    let covered = ok("SELECT covered_rows FROM information_schema.MATERIALIZED_VIEWS WHERE view_name = 'of_t'");
    assert!(covered.ends_with("\n102000\n"), "{covered}");
}

#[test]
fn a_cluster_asks_its_nodes() {
    let cluster = Cluster::with(3, 2);
    cluster.ok(TABLES);
    let through = |coordinator: usize, user: &str, sql: &str| {
        let mut command = cluster.command_at(&cluster.address(coordinator), &["sql", "--format", "csv", "-c", sql]);
        let output = command.env("STOA_USER", user).env("STOA_PASSWORD", format!("of {user}")).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", text(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    let until = |sql: &str, wanted: &str| {
        wait_until(&format!("{sql} returns {wanted}"), || {
            satisfies(through(1, "", sql), |reply| reply.lines().any(|line| line == wanted))
        });
    };
    assert_eq!(lines(&through(1, "", STORED)), ANSWERS);
    assert!(through(2, "", SAME).ends_with("\n0,true\n"));
    until("SELECT count(DISTINCT port) FROM information_schema.STORED_SEGMENTS WHERE table_name = 't'", "2");
    until("SELECT count(DISTINCT port) FROM information_schema.METRICS WHERE metric = 'process_resident_memory_bytes'", "5");
    // What ended on one coordinator is seen through another, with its profile, which is kept from 10 ms on.
    through(0, "", "/* dialect: mysql */ SELECT sum(a) AS slowly, sleep(0.02) FROM t WHERE a % 3 = 0");
    let port = cluster.address(0).rsplit_once(':').unwrap().1.to_owned();
    let ended =
        "SELECT port, profile LIKE '%Scan t%', bytes_read > 0 FROM information_schema.STATEMENTS WHERE info LIKE '%AS slowly%'";
    until(ended, &format!("{port},true,true"));

    through(0, "", VIEWS);
    let used = through(0, "", VIEW_USE);
    assert!(used.ends_with(VIEW_ANSWERS), "{used}");

    // A privilege on the table shows its sizes, SELECT also its values.
    cluster.ok("CREATE USER boss IDENTIFIED BY 'of boss'");
    through(
        0,
        "boss",
        "CREATE USER ada IDENTIFIED BY 'of ada'; CREATE USER bob IDENTIFIED BY 'of bob'; GRANT INSERT ON t TO ada",
    );
    let seen = "SELECT count(*) > 0, count(min_value) FROM information_schema.COLUMNAR_SEGMENTS WHERE table_name = 't'";
    for (user, sees) in [("boss", false), ("ada", true)] {
        let found = through(0, user, seen);
        assert_eq!(found.ends_with("\ntrue,0\n"), sees, "{user}: {found}");
    }
    assert!(through(0, "bob", seen).ends_with("\nfalse,0\n"));
    through(0, "boss", "GRANT SELECT ON failing TO bob");
    let views = through(0, "bob", "SELECT count(*), count(skip_reason) FROM information_schema.MATERIALIZED_VIEWS");
    assert!(views.ends_with("\n1,0\n"), "{views}");
    assert!(!through(0, "ada", "SELECT info FROM information_schema.STATEMENTS").contains("slowly"));
}
