//! Messages and lists have neither the names nor the values of columns on which the user has no privilege.

use crate::accounts::{script, set_up};
use crate::deployments::{Deployment, on_both};

on_both!(hidden_columns_stay_hidden, functions_are_refused_in_indexes_and_check_their_arguments);

const TABLE: &str = "CREATE TABLE parent (id INT PRIMARY KEY); \
    CREATE TABLE s (id INT PRIMARY KEY, name VARCHAR(9), salary INT DEFAULT 5, token VARCHAR(9) DEFAULT 'hush', chief INT, hired DATETIME(6) SERIES TIMESTAMP, \
    bonus TINYINT AS (salary + id) STORED, UNIQUE KEY pair (name, token), KEY (salary), KEY computed ((salary + 1)), \
    CONSTRAINT fair CHECK (salary < 100 + id), FOREIGN KEY (chief) REFERENCES parent (id), SHARD KEY (id)) TTL hired + INTERVAL 90 YEAR; \
    INSERT INTO s (id, name, salary, token) VALUES (1, 'a', 77, 'k3y'), (2, 'b', 88, 'k3y'); OPTIMIZE TABLE s FLUSH; \
    CREATE VIEW v AS SELECT salary FROM s; CREATE FUNCTION f() RETURNS INT RETURN (SELECT max(salary) FROM s)";
const HIDDEN: [&str; 9] = ["salary", "token", "chief", "hired", "bonus", "hush", "k3y", "= 88", "188"];

/// Each with the number of its error, or with its result.
const STATEMENTS: [(&str, &str); 33] = [
    ("SELECT salry FROM s", "error 1054"),
    ("SELECT s.salry FROM s", "error 1054"),
    ("SELECT * EXCEPT (salry) FROM s", "error 1054"),
    ("SELECT * REPLACE (1 AS salry) FROM s", "error 1054"),
    ("SELECT id FROM s JOIN (SELECT 1 AS salry) q USING (salry)", "error 1054"),
    ("UPDATE s SET name = salry", "error 1054"),
    ("INSERT INTO s (id) VALUES (1) ON DUPLICATE KEY UPDATE name = VALUES(salry)", "error 1054"),
    ("SELECT * FROM s", "error 1143"),
    ("SELECT s FROM s", "error 1143"),
    ("SELECT c FROM s q (a, b, c)", "error 1143"),
    ("SELECT 1 FROM s NATURAL JOIN s q", "error 1143"),
    ("SELECT * ILIKE 'i%' FROM s", "error 1143"),
    ("SELECT COLUMNS('^z') FROM s", "error 1143"),
    ("SELECT COLUMNS('^s') FROM s", "error 1143"),
    ("SELECT first(id) FROM s", "error 1143"),
    ("INSERT INTO s (id) VALUES (1) ON DUPLICATE KEY UPDATE name = VALUES(TOKEN)", "error 1143"),
    ("INSERT INTO s VALUES (1)", "error 1143"),
    ("SHOW CREATE TABLE s", "error 1142"),
    ("UPDATE s SET name = 'a' WHERE id = 2", "error 1062"),
    ("INSERT INTO s (id, name) VALUES (5, 'q'), (6, 'q')", "error 1062"),
    ("INSERT INTO s (id) VALUES (1)", "error 1062 Duplicate entry '1' for key 'PRIMARY'"),
    ("UPDATE s SET id = -50 WHERE id = 2", "error 3819 table 's': the row violates CHECK constraint 'fair'"),
    ("INSERT INTO s (id) VALUES (2) ON DUPLICATE KEY UPDATE id = -50", "error 3819"),
    ("INSERT INTO s (id) VALUES (-99)", "error 3819"),
    ("UPDATE s SET id = 100 WHERE id = 2", "error 1264"),
    ("UPDATE s SET name = 'far too long'", "error 1406 Data too long for column 'name'"),
    ("SHOW INDEX FROM s", "s 0 PRIMARY 1 id"),
    ("SELECT * FROM information_schema.statistics", "def stoa s 0 stoa PRIMARY 1 id"),
    ("SELECT * FROM information_schema.key_column_usage", "def stoa PRIMARY def stoa s id"),
    ("SELECT group_concat(constraint_name), '.' FROM information_schema.table_constraints", "PRIMARY ."),
    ("SELECT DISTINCT column_name FROM information_schema.columnar_segments ORDER BY 1", "id name"),
    ("SELECT DISTINCT column_name FROM information_schema.stored_columns ORDER BY 1", "id name"),
    ("SELECT nme FROM s", "error 1054 Unknown column 'nme' in 'field list'; did you mean 'name'?"),
];
const LISTS: [&str; 6] = ["routines", "columns", "check_constraints", "referential_constraints", "table_ttl", "views"];

fn hidden_columns_stay_hidden(deployment: &mut Deployment) {
    set_up(deployment, TABLE);
    deployment.ok("boss", "GRANT SELECT (id, name), UPDATE (id, name), INSERT (id, name) ON s TO ada");
    deployment.ok("boss", "GRANT DELETE ON s TO bob; GRANT DROP ON stoa.* TO bob");
    let lists = LISTS.map(|list| format!("SELECT * FROM information_schema.{list}"));
    let mut wrong = vec![];
    for (user, statements) in [("ada", &STATEMENTS[..]), ("bob", &[])] {
        let mut session = deployment.connect(user);
        for (sql, start) in statements.iter().copied().chain(lists.iter().map(|sql| (sql.as_str(), ""))) {
            let result = session.run(sql);
            let is_right = result.starts_with(start) && result.starts_with("error") == start.starts_with("error");
            let shown = HIDDEN.iter().find(|hidden| result.contains(*hidden));
            wrong.extend((!is_right || shown.is_some()).then(|| format!("{user}: {sql}: {shown:?} in {result:.200}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    script(
        deployment,
        "boss: UPDATE s SET id = -50 WHERE id = 2 => error 3819 salary = 88
        boss: GRANT UPDATE ON s TO ada; GRANT SELECT ON v TO bob
        ada: UPDATE s SET name = 'a' WHERE id = 2 => error 1062 Duplicate entry '...' for key 'pair'
        boss: ALTER TABLE s RENAME COLUMN chief TO chef; CREATE OR REPLACE VIEW v AS SELECT id FROM parent
        boss: ALTER TABLE parent RENAME COLUMN id TO ids
        boss: SELECT * FROM v => error 1054 did you mean 'ids'",
    );
    let error = deployment.connect("bob").run("SELECT * FROM v");
    assert!(error.starts_with("error 1054") && !error.contains("ids"), "{error}");
}

fn functions_are_refused_in_indexes_and_check_their_arguments(deployment: &mut Deployment) {
    set_up(deployment, "CREATE TABLE t (n BIGINT, s TEXT); INSERT INTO t VALUES (300, 'four')");
    script(
        deployment,
        "boss: CREATE FUNCTION f(s VARCHAR(3), n TINYINT) RETURNS CHAR(3) RETURN concat(s, n)
        boss: CREATE INDEX i ON t ((f(s, 1))) => error 1305 only built-in functions
        boss: ALTER TABLE t ADD KEY ((upper(stoa.F(s, 1)))) => error 1305 only built-in functions
        boss: CREATE TABLE u (s TEXT, KEY ((f(s, 1)))) => error 1305 only built-in functions
        boss: CREATE INDEX i ON t ((unknown_function(s)))
        boss: SELECT f('a', 1) => a1
        boss: SELECT f('four', 1) => error 1406 argument s of function f is too long for VARCHAR(3)
        boss: SELECT f(s, 1) FROM t => error 1406
        boss: SELECT f('abc', 1) => error 1406 the result of function f
        boss: SELECT f('a', 300) => error 1264 argument n of function f is out of range for TINYINT
        boss: SELECT f('a', n) FROM t => error 1264
        boss: SELECT f('a', n - 290), f('a', nullif(n, 300)) FROM t => a10 NULL
        boss: SET @n = 300; SELECT f('a', @n) => error 1264
        boss: INSERT INTO t VALUES (1, f('four', 1)) => error 1406
        boss: UPDATE t SET s = f('a', n) => error 1264",
    );
}
