//! Changes of metadata alone, compared with a table that was created in the final form.

use stoa_columnstore::CheckReport;
use stoa_engine::Session;

use super::{embedded_and_on_leaves, ok, open, run};

const STRICT: &str = "SET strict_alter_algorithm = ON";

/// Each column favours another encoding: its name, its types before and after, and its value.
const COLUMNS: [(&str, &str, &str, &str); 8] = [
    ("id", "INT", "BIGINT", "x"),
    ("packed", "SMALLINT", "BIGINT", "nullif(x * 7919 % 1000 - 500, 3)"),
    ("few", "INT", "BIGINT", "x % 5 * (x % 5) * 1000003 + x % 5 % 2"),
    ("runs", "TINYINT UNSIGNED", "BIGINT", "200 + floor(x / 1000)"),
    ("same", "TINYINT", "BIGINT", "-7"),
    ("noise", "INT UNSIGNED", "BIGINT UNSIGNED", "x * x * 2654435761 % 4294967296"),
    ("price", "DECIMAL(6,2)", "DECIMAL(15,2)", "x % 777 * 0.25"),
    ("total", "DECIMAL(12,2)", "DECIMAL(30,2)", "x % 3 * (x % 3) * -99999.99"),
];

fn insert(session: &Session, first: u32, last: u32) {
    let (names, values) = (COLUMNS.map(|column| column.0).join(", "), COLUMNS.map(|column| column.3).join(", "));
    on_both(session, &format!("INSERT IGNORE INTO $t ({names}) SELECT {values} FROM generate_series({first}, {last}) g(x)"));
}

fn on_both(session: &Session, sql: &str) {
    assert_eq!(ok(session, &sql.replace("$t", "altered")), ok(session, &sql.replace("$t", "oracle")), "{sql}");
}

fn compare(session: &Session) {
    on_both(session, "SELECT * FROM $t WHERE id % 97 = 0 OR packed > runs + 290 ORDER BY id; SELECT * FROM $t WHERE id = 77");
    for (c, ..) in COLUMNS {
        let filters = ["= 201", "< 4294967497", "IN (-7, 0, 4294967296)", "<> 65536", "% 3 = 1", "BETWEEN 1 AND 9", "IS NULL"];
        for filter in filters {
            on_both(session, &format!("SELECT count(*), sum({c}), min({c}), max({c}) FROM $t WHERE {c} {filter}"));
        }
        on_both(session, &format!("SELECT {c}, sum(few) FROM $t GROUP BY 1 ORDER BY 1 LIMIT 7"));
        on_both(session, &format!("SELECT {c} FROM $t ORDER BY {c} DESC LIMIT 3"));
        on_both(session, &format!("SELECT count(*) FROM $t a JOIN oracle b ON a.{c} = b.{c} WHERE b.id IN (5, 6, 5000000000)"));
    }
}

fn alter_and_compare(session: &Session) {
    let keys = "PRIMARY KEY (id), INDEX (packed), INDEX (total, few)";
    let narrow = COLUMNS.map(|(name, ty, ..)| format!("{name} {ty}")).join(", ");
    let wide = COLUMNS.map(|(name, _, ty, _)| format!("{name} {ty}"));
    let reversed = Vec::from_iter(wide.iter().rev().cloned()).join(", ");
    ok(session, &format!("{STRICT}; CREATE TABLE altered ({narrow}, CONSTRAINT pair UNIQUE (id, few), {keys})"));
    ok(session, &format!("CREATE TABLE oracle ({reversed}, added BIGINT DEFAULT 9, {keys})"));
    insert(session, 0, 14_000);
    ok(session, "OPTIMIZE TABLE altered FLUSH");
    insert(session, 14_000, 14_020);
    // The same file is read in three types.
    ok(session, "SELECT sum(packed) FROM altered; ALTER TABLE altered ALTER packed TYPE INT; SELECT sum(packed) FROM altered");
    let others = ["ADD added INT DEFAULT 9 AFTER id", "ALTER added TYPE BIGINT", "DROP CONSTRAINT pair"].map(str::to_owned);
    for clause in others.into_iter().chain(wide.map(|column| format!("MODIFY {column} FIRST"))) {
        ok(session, &format!("ALTER TABLE altered {clause}, ALGORITHM = INSTANT"));
    }
    insert(session, 13_900, 14_050);
    on_both(session, &format!("INSERT INTO $t VALUES ({}); DELETE FROM $t WHERE packed = 8", ["5000000000"; 9].join(", ")));
    on_both(session, "UPDATE $t SET few = few + 4294967296 WHERE id < 9");
    compare(session);
}

#[test]
fn widened_and_moved_columns_read_like_new_ones() {
    embedded_and_on_leaves(|session| {
        alter_and_compare(session);
        ok(session, "OPTIMIZE TABLE altered FULL");
        on_both(session, "SELECT * FROM $t ORDER BY id");
    });
}

#[test]
fn narrow_files_survive_a_restart_and_a_backup() {
    let (folder, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    alter_and_compare(&open(folder.path()));
    assert_eq!(CheckReport::of(folder.path(), None, &|_, _| ()).unwrap().damages, []);
    let (session, backup) = (open(folder.path()), backup.path().display());
    compare(&session);
    ok(&session, &format!("BACKUP TO '{backup}'; DROP TABLE altered PURGE; RESTORE TABLE altered FROM '{backup}'"));
    on_both(&session, "SELECT * FROM $t ORDER BY id");
}

#[test]
fn only_changes_that_keep_all_values_are_instant() {
    embedded_and_on_leaves(|session| {
        let columns = "id INT PRIMARY KEY, a INT, c INT CHECK (c > 0), d DECIMAL(5,1), e ENUM('x', 'y')";
        ok(session, &format!("{STRICT}; CREATE TABLE t ({columns}); INSERT INTO t VALUES (1, 1, 1, 1, 'y')"));
        let alter = |clause: &str| run(session, &format!("ALTER TABLE t {clause}, ALGORITHM = INSTANT, LOCK = NONE"));
        for column in ["a SMALLINT", "a BIGINT UNSIGNED", "a BIGINT NOT NULL", "c BIGINT", "d DECIMAL(9,2)", "e ENUM('y')"] {
            let error = alter(&format!("MODIFY {column}")).expect_err(column).to_string();
            assert!(error.contains("ALGORITHM=INSTANT"), "{column}: {error}");
        }
        alter("MODIFY e ENUM('x', 'y', 'z'), DROP PRIMARY KEY").unwrap();
        assert_eq!(ok(session, "INSERT INTO t (id, e) VALUES (1, 'z'); SELECT e FROM t WHERE id = 1 ORDER BY e"), ["y", "z"]);
        ok(session, "SET strict_alter_algorithm = OFF");
        alter("MODIFY a SMALLINT").unwrap();
    });
}
