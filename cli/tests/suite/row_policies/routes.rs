//! Every route to a table's rows obeys its policies.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, RecordBatch, StringArray};
use stoa_engine::Error;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::codec::encode;
use stoa_plan::{ColumnId, DataType, Expr, Field, Node, Plan, Query, ROW_ADDRESS, Scan, ScanColumn};
use stoa_testing::wait_until;

use super::{Entrance, Session, Site, append, lines, on_cluster, on_directory};

const VIOLATION: &str = "the new row violates the row policies";
const IDS: &str = "SELECT string_agg(id::TEXT, ' ' ORDER BY id) FROM t";
const CONDITIONS: [&str; 3] = [
    "owner = current_user()",
    "owner IN (SELECT owner FROM acl WHERE login = current_user())",
    "owner = (SELECT min(owner) FROM acl WHERE login = current_user())",
];

/// A table with the row 1 of `ada` and the row 2 of `bob`, which `ada` is known to see under this condition.
fn reset(boss: &Session, ada: &Session, condition: &str) {
    boss.ok("CREATE OR REPLACE TABLE acl (login TEXT, owner TEXT); INSERT INTO acl VALUES ('ada', 'ada'), ('bob', 'bob')");
    boss.ok("CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, owner CHAR(8), note TEXT)");
    boss.ok(&format!(
        "CREATE ROW POLICY p ON t USING {condition} TO ALL; INSERT INTO t VALUES (1, 'ada', '1'), (2, 'bob', 'secret')"
    ));
    assert_eq!(ada.ok(IDS), "1");
}

fn load(session: &Session, id: i32, owner: &str) -> stoa_client::Result<u64> {
    let columns: [(&str, ArrayRef); 3] = [
        ("id", Arc::new(Int32Array::from(vec![id]))),
        ("owner", Arc::new(StringArray::from(vec![owner]))),
        ("note", Arc::new(StringArray::from(vec![""]))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    match session {
        Session::Remote(client) => {
            let mut loader = client.load("t")?;
            loader.push(&batch)?;
            loader.finish()
        }
        Session::Local(session) => {
            let mut loader = session.load("t").map_err(Error::into_failure)?;
            loader.push(&batch).map_err(Error::into_failure)?;
            loader.finish().map_err(Error::into_failure)
        }
    }
}

fn writes(site: &Site) {
    let (boss, ada) = (site.connect("boss"), site.connect("ada"));
    for condition in CONDITIONS {
        reset(&boss, &ada, condition);
        let statements = |owner: &str| {
            let file = |id: u32| site.file(&format!("{owner}{id}.csv"), &format!("id,owner,note\n{id},{owner},x\n"));
            [
                format!("INSERT INTO t VALUES (3, '{owner}', '')"),
                format!("INSERT INTO t SELECT id + 3, '{owner}', note FROM t WHERE id < 2"),
                format!("INSERT INTO t VALUES (5, '{owner}', '') RETURNING id"),
                format!("INSERT IGNORE INTO t VALUES (6, '{owner}', '')"),
                format!("REPLACE INTO t VALUES (1, '{owner}', '')"),
                format!("INSERT INTO t VALUES (1, 'ada', '') ON DUPLICATE KEY UPDATE owner = '{owner}'"),
                format!("UPDATE t SET owner = '{owner}'"),
                format!("UPDATE t SET owner = '{owner}' WHERE id = 1"),
                format!(
                    "MERGE INTO t USING (SELECT 7 AS id) s ON t.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (7, '{owner}', '')"
                ),
                format!("MERGE INTO t USING (SELECT 1 AS id) s ON t.id = s.id WHEN MATCHED THEN UPDATE SET owner = '{owner}'"),
                format!("COPY t FROM '{}'", file(8)),
                format!("LOAD DATA INFILE '{}' REPLACE INTO TABLE t FIELDS TERMINATED BY ',' IGNORE 1 LINES", file(9)),
                format!("INSERT INTO t SELECT * FROM '{}'", file(10)),
            ]
        };
        statements("bob").iter().for_each(|sql| ada.fails(sql, VIOLATION));
        ada.fails("INSERT INTO t VALUES (3, 'ada', ''), (4, NULL, '')", &format!("row 2: {VIOLATION}"));
        assert!(load(&ada, 11, "bob").unwrap_err().message.contains(VIOLATION));
        for sql in [
            "REPLACE INTO t VALUES (2, 'ada', '')",
            "INSERT INTO t VALUES (2, 'ada', '') ON DUPLICATE KEY UPDATE owner = 'ada', note = note::INT",
            "INSERT INTO t VALUES (2, 'ada', '') ON CONFLICT (id) DO UPDATE SET owner = 'ada' WHERE t.note = 'other' RETURNING *",
        ] {
            ada.fails(sql, "DuplicateKey");
        }
        assert_eq!(ada.ok("INSERT IGNORE INTO t VALUES (2, 'ada', '')"), "0 rows inserted, 1 left out");
        assert_eq!(boss.ok(IDS), "1 2");
        statements("ada").iter().for_each(|sql| drop(ada.ok(sql)));
        assert_eq!(load(&ada, 11, "ada").unwrap(), 1);
        assert_eq!(ada.ok(IDS), "1 3 4 5 6 7 8 9 10 11");
        assert_eq!(ada.ok("DELETE FROM t"), "10 rows deleted");
        assert_eq!(boss.ok("SELECT * FROM t"), "2,bob,secret");
    }
    // A subquery sees the changes of its transaction.
    reset(&boss, &ada, CONDITIONS[1]);
    ada.ok("BEGIN; INSERT INTO acl VALUES ('ada', 'team'); INSERT INTO t VALUES (3, 'team', '')");
    assert_eq!(load(&ada, 4, "team").unwrap(), 1);
    assert_eq!(ada.ok(&format!("COMMIT; {IDS}")), "1 3 4");
}

/// Neither the names in a file nor those of its folder reach a column that the user may not insert.
fn column_lists(site: &Site) {
    let (boss, bob) = (site.connect("boss"), site.connect("bob"));
    boss.ok("CREATE TABLE s (id INT, salary INT DEFAULT 5); REVOKE ALL ON stoa.* FROM bob; GRANT INSERT (id) ON s TO bob");
    std::fs::create_dir(site.files.join("salary=3")).unwrap();
    let (json, csv) = (site.file("s.json", "{\"id\":1,\"salary\":3}\n"), site.file("salary=3/s.csv", "2\n"));
    bob.fails(&format!("COPY s (id) FROM '{json}'"), "only CSV and TSV");
    bob.fails(&format!("COPY s (id) FROM '{csv}' (HIVE_PARTITIONING true)"), "hive_partitioning requires");
    bob.ok(&format!("COPY s (id) FROM '{csv}'"));
    assert_eq!(boss.output("SELECT * FROM s").unwrap(), "2,5");
}

fn pipelines(site: &Site) {
    let (boss, ada) = (site.connect("boss"), site.connect("ada"));
    reset(&boss, &ada, CONDITIONS[0]);
    for (at, (row, mode, error)) in [
        ("3,bob,x", "", Some(VIOLATION)),
        ("3,bob,x", "IGNORE", Some(VIOLATION)),
        ("2,ada,x", "REPLACE", Some("duplicate key")),
        ("3,ada,x", "", None),
        ("1,ada,x", "REPLACE", None),
    ]
    .into_iter()
    .enumerate()
    {
        let file = site.file(&format!("rows{at}.csv"), &format!("{row}\n"));
        ada.ok(&format!("CREATE PIPELINE p{at} AS LOAD DATA FS '{file}' {mode} INTO TABLE t FIELDS TERMINATED BY ','"));
        let start = format!("START PIPELINE p{at} FOREGROUND");
        error.map_or_else(|| drop(ada.ok(&start)), |error| ada.fails(&start, error));
        ada.ok(&format!("DROP PIPELINE p{at}"));
    }
    assert_eq!(boss.output("SELECT * FROM t ORDER BY id").unwrap(), "1,ada,x\n2,bob,secret\n3,ada,x");
}

/// `SELECT column FROM t`, with `note::INT IS NOT NULL` as a filter of the scan.
fn submit(session: &Session, ordinal: u32, ty: DataType) -> Result<String, String> {
    let column =
        |id, ordinal, ty| ScanColumn { ordinal, field: Field { id: ColumnId(id), name: "c".into(), ty, nullable: true } };
    let number = Expr::Column(ColumnId(1), DataType::Utf8).cast(DataType::Int32);
    let scan = Scan {
        table: "t".into(),
        columns: vec![column(0, ordinal, ty)],
        filters: vec![Expr::Unary { op: stoa_plan::UnaryOp::IsNotNull, input: Box::new(number) }],
        filter_columns: vec![column(1, 2, DataType::Utf8)],
        runtime_filters: vec![],
        reference: false,
        shard_key: vec![],
        revision: 0,
    };
    let query = Query { subplans: vec![], output: vec![scan.columns[0].field.clone()], root: Plan::new(Node::Scan(scan)) };
    match session {
        Session::Remote(client) => {
            client.query_plan(&encode(&query).unwrap()).map(|rows| lines(&rows.batches)).map_err(|failure| failure.message)
        }
        Session::Local(session) => {
            let mut text = String::new();
            let done = session.run_plan(&query, &CancelToken::default(), &Progress::default(), &mut |outcome| {
                append(&mut text, outcome);
                Ok::<(), Error>(())
            });
            done.map(|()| text).map_err(|error| error.to_string())
        }
    }
}

fn plans(site: &Site) {
    let (boss, ada, bob) = (site.connect("boss"), site.connect("ada"), site.connect("bob"));
    for condition in CONDITIONS {
        reset(&boss, &ada, condition);
        assert_eq!(submit(&ada, 0, DataType::Int32).as_deref(), Ok("1\n"), "{condition}");
        assert!(submit(&boss, 0, DataType::Int32).unwrap_err().contains("secret"));
        assert!(submit(&ada, ROW_ADDRESS, DataType::UInt64).unwrap_err().contains("row addresses"));
        for sql in [IDS.to_owned(), format!("/* dialect: mysql */ {IDS}")] {
            assert_eq!([&boss, &ada, &bob, &ada, &boss].map(|user| user.ok(&sql)), ["1 2", "1", "2", "1", "1 2"], "{condition}");
        }
        assert_eq!(site.connect("ADA").ok(IDS), "1");
    }
    ada.ok(&format!("PREPARE ids AS {IDS}"));
    let prepared = if let Session::Remote(client) = &ada { Some(client.prepare(IDS).unwrap()) } else { None };
    let ids = || match &prepared {
        Some(prepared) => lines(&prepared.query(&[]).unwrap().batches),
        None => format!("{}\n", ada.ok("EXECUTE ids")),
    };
    assert_eq!(ids(), "1\n");
    boss.ok("CREATE OR REPLACE ROW POLICY p ON t USING id = 2 TO ada");
    assert_eq!((ids().as_str(), bob.ok(IDS).as_str()), ("2\n", ""));
    boss.ok("GRANT CLUSTER ON *.* TO ada");
    wait_until("an administrator sees all rows", || ids() == "1 2\n");
    boss.ok("REVOKE CLUSTER ON *.* FROM ada");
    wait_until("the policy applies again", || ids() == "2\n");
}

fn settings(site: &Site) {
    let (boss, ada) = (site.connect("boss"), site.connect("ada"));
    reset(&boss, &ada, CONDITIONS[1]);
    boss.ok(
        "CREATE DATABASE other PARTITIONS 1; GRANT ALL ON other.* TO ada; REVOKE ALL ON stoa.* FROM ada; GRANT ALL ON t TO ada",
    );
    wait_until("the grants have arrived", || ada.output("SELECT * FROM acl").is_err() && ada.output(IDS).is_ok());
    ada.ok("USE other; CREATE TABLE acl AS SELECT 'ada' AS login, 'bob' AS owner");
    assert_eq!(ada.ok("SELECT max(id) FROM stoa.t"), "1");
    ada.fails("INSERT INTO stoa.t VALUES (3, 'bob', '')", VIOLATION);
    ada.ok("INSERT INTO stoa.t VALUES (3, 'ada', '')");
    boss.ok("/* dialect: mysql mysql_column_types */ CREATE TABLE other.e (id INT, y YEAR)");
    boss.ok("USE other; ALTER TABLE e ADD COLUMN at TIMESTAMPTZ");
    boss.ok("INSERT INTO e VALUES (1, 2024, now()), (2, 2024, '2001-01-01 23:00:00+00')");
    for (policy, setting) in [
        ("CREATE OR REPLACE ROW POLICY p ON e USING at > now() - INTERVAL 1 DAY TO ALL", "SET timestamp = 978390000"),
        ("CREATE OR REPLACE ROW POLICY p ON e USING at::DATE > DATE '2001-01-01' TO ALL", "SET TIME ZONE '+09:00'"),
        ("/* dialect: mysql */ CREATE OR REPLACE ROW POLICY p ON e USING id = 1 || y <> 24 TO ALL", "SET native_types = ON"),
    ] {
        boss.ok(policy);
        assert_eq!([String::new(), format!("{setting};")].map(|set| ada.ok(&format!("{set} SELECT sum(id) FROM e"))), ["1", "1"]);
    }
}

fn definitions(site: &Site) {
    let (boss, ada) = (site.connect("boss"), site.connect("ada"));
    reset(&boss, &ada, "EXISTS (SELECT 1 FROM acl WHERE acl.owner = t.owner AND login = user())");
    ada.ok("CREATE TABLE mine (LIKE t INCLUDING ALL)");
    for sql in [
        "CREATE ROW POLICY mine ON t USING true TO ada",
        "DROP ROW POLICY p ON t",
        "SHOW ROW POLICIES",
        "DROP TABLE t",
        "DROP TABLE t PURGE",
        "DROP DATABASE stoa",
        "CREATE OR REPLACE TABLE t (a INT)",
        "CREATE OR REPLACE TABLE t AS SELECT * FROM t",
        "TRUNCATE t",
        "RENAME TABLE t TO old, mine TO t",
        "ALTER TABLE t RENAME TO old",
        "ALTER TABLE t ADD CHECK (note <> 'secret')",
        "ALTER TABLE t ALTER owner TYPE TEXT USING 'ada'",
        "CREATE UNIQUE INDEX i ON t (id, note)",
        "CREATE MATERIALIZED VIEW m AS SELECT count(*) AS c FROM t",
        "OPTIMIZE TABLE t",
    ] {
        ada.fails(sql, "CLUSTER");
    }
    assert_eq!([&ada, &boss].map(|user| user.ok("SELECT count(*) FROM information_schema.row_policies")), ["0", "1"]);
    boss.ok("ALTER TABLE t RENAME COLUMN owner TO login; ALTER TABLE t SORT KEY (note); ALTER TABLE t RENAME TO u");
    assert_eq!(ada.ok("SELECT string_agg(login, ' ') FROM u"), "ada");
    let backups = site.files.join("backups").to_str().unwrap().to_owned();
    let name = if matches!(site.entrance, Entrance::Directory(_)) { "" } else { "stoa" };
    boss.ok(&format!("BACKUP DATABASE {name} TO '{backups}'; RESTORE TABLE u AS restored FROM '{backups}'; DROP TABLE u"));
    ada.fails("UNDROP TABLE u AS stolen", "does not exist in the recycle bin");
    boss.ok(&format!(
        "UNDROP TABLE u AS recovered; RESTORE DATABASE stoa AS copy FROM '{backups}'; GRANT SELECT ON copy.* TO ada"
    ));
    for table in ["restored", "recovered", "copy.u"] {
        assert_eq!(ada.ok(&format!("SELECT string_agg(login, ' ') FROM {table}")), "ada");
    }
    // A condition that has become invalid hides all rows.
    boss.ok("ALTER TABLE acl DROP COLUMN login");
    ada.fails("SELECT * FROM restored", "in row policy 'p' of table 'restored'");
}

#[test]
fn new_rows_must_pass_and_hidden_ones_stay() {
    on_cluster(1, 2, |site| {
        writes(site);
        pipelines(site);
        column_lists(site);
    });
}

#[test]
fn plans_and_settings_of_the_reader_change_no_policy() {
    on_cluster(2, 1, |site| {
        plans(site);
        settings(site);
    });
}

#[test]
fn policies_stay_with_their_table() {
    on_cluster(2, 1, definitions);
}

#[test]
fn a_data_directory_checks_new_rows() {
    on_directory(|site| {
        writes(site);
        pipelines(site);
        column_lists(site);
    });
}

#[test]
fn a_data_directory_ignores_plans_and_settings_of_the_reader() {
    on_directory(|site| {
        plans(site);
        settings(site);
    });
}

#[test]
fn a_data_directory_keeps_policies_with_their_table() {
    on_directory(definitions);
}
