//! Whether a statement fails does not depend on the rows that a view, a function or a row policy hides.

use crate::accounts::set_up;
use crate::deployments::{Deployment, on_both};

on_both!(hidden_rows_raise_no_errors, readers_of_the_tables_keep_their_plans);

/// `ada` may see tenant 1. `acl` is large, so that the optimizer prefers to join it last.
const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, tenant INT, secret TEXT); INSERT INTO t VALUES (1, 1, 'own'), (2, 2, 'x'); \
    CREATE TABLE acl AS SELECT 1 AS tenant UNION ALL SELECT i::INT FROM generate_series(10, 5000) g(i); \
    CREATE TABLE mine (s TEXT, big BIGINT NOT NULL); INSERT INTO mine VALUES ('x', 9223372036854775807), ('y', 9223372036854775807); \
    CREATE TABLE p AS SELECT * FROM t; \
    CREATE ROW POLICY own ON p USING tenant IN (SELECT tenant FROM acl) TO ALL; \
    CREATE VIEW joined AS SELECT t.* FROM t JOIN acl USING (tenant); \
    CREATE VIEW semi AS SELECT * FROM t WHERE tenant IN (SELECT tenant FROM acl); \
    CREATE VIEW grouped AS SELECT secret, id FROM t GROUP BY secret, id HAVING max(tenant) = 1; \
    CREATE VIEW remaining AS SELECT secret, id FROM t EXCEPT SELECT secret, id FROM t WHERE tenant <> 1; \
    CREATE VIEW plain AS SELECT * FROM t WHERE tenant = 1; \
    CREATE MATERIALIZED VIEW m AS SELECT tenant, secret, id, count(*) AS n FROM t GROUP BY tenant, secret, id; \
    CREATE VIEW summary AS SELECT m.* FROM m JOIN acl USING (tenant); \
    CREATE FUNCTION all_rows() RETURNS TABLE AS RETURN SELECT t.* FROM t JOIN acl USING (tenant); \
    CREATE FUNCTION found(a TEXT, b INT) RETURNS TABLE AS RETURN SELECT t.* FROM t JOIN acl USING (tenant) WHERE secret = a AND id <= b; \
    CREATE FUNCTION counted(a TEXT, b INT) RETURNS INT RETURN (SELECT count(*) FROM t JOIN acl USING (tenant) WHERE secret = a AND id <= b); \
    CREATE FUNCTION matches_row(a TEXT, b BIGINT) RETURNS BOOL RETURN EXISTS (SELECT 1 FROM t WHERE secret = a AND id = b); \
    CREATE FUNCTION only_id(a TEXT, b INT) RETURNS INT RETURN (SELECT id FROM t JOIN acl USING (tenant) WHERE secret = a AND id <= b)";
const VIEWS: [&str; 7] = ["joined", "semi", "grouped", "remaining", "plain", "summary", "p"];
const FAILING: &str = "(SELECT 9223372036854775807) + (SELECT 1)";

/// `$r` is the relation, `$s` the secret that is guessed, and `$f` a constant that fails.
const GUESSES: [&str; 10] = [
    "SELECT id FROM $r WHERE secret = $s AND id = $f",
    "SELECT id FROM (SELECT *, $f AS z FROM $r) q WHERE secret = $s AND id = z",
    "SELECT count(*) FROM $r JOIN mine ON s = secret WHERE secret = $s AND big + 1 > 0",
    "SELECT count(*) FROM $r JOIN (SELECT big + 1 AS b FROM mine) q ON id = b WHERE secret = $s",
    "SELECT count(*) FROM $r JOIN (SELECT s, sum(big + 1) AS b FROM mine GROUP BY s) q ON id = b WHERE secret = $s",
    "SELECT id FROM $r WHERE secret = $s AND id IN (SELECT big + 1 FROM mine)",
    "SELECT s FROM mine WHERE EXISTS (SELECT 1 FROM $r WHERE secret = s AND s = $s AND id = $f)",
    "INSERT INTO mine SELECT secret, id FROM $r WHERE secret = $s AND id = $f",
    "DELETE FROM mine WHERE s IN (SELECT secret FROM $r WHERE secret = $s AND id = $f)",
    "CREATE OR REPLACE VIEW own AS SELECT id FROM $r WHERE secret = $s AND id = $f; SELECT * FROM own",
];
const CALLS: [&str; 15] = [
    "SELECT * FROM found($s, 99999999999)",
    "SELECT * FROM found($s, $f)",
    "SELECT counted($s, 99999999999)",
    "SELECT counted($s, $f)",
    "SELECT id FROM mine, found($s, big)",
    "SELECT id FROM mine, found(s, big) WHERE s = $s",
    "SELECT id FROM (SELECT s, big + 1 AS b FROM mine) q, found(s, b) WHERE s = $s",
    "SELECT counted(s, big) FROM mine WHERE s = $s",
    "SELECT 1 FROM (SELECT s, big + 1 AS b FROM mine) q WHERE s = $s AND matches_row(s, b)",
    "SELECT only_id(s, big) FROM mine WHERE s = $s",
    "SELECT counted(s, b) FROM (SELECT s, big + 1 AS b FROM mine) q WHERE s = $s",
    "SELECT id FROM mine, found(s, big + 1) WHERE s = $s",
    "SELECT counted($s, big) FROM mine",
    "SELECT counted(s, big + 1) FROM mine WHERE s = $s",
    "SELECT s FROM mine WHERE s = 'z' AND big = $f AND counted($s, big) > 0",
];

fn create(deployment: &Deployment) {
    set_up(deployment, TABLES);
    let mut boss = deployment.connect("boss");
    boss.ok("GRANT ALL ON mine TO ada; GRANT CREATE VIEW, EXECUTE ON stoa.* TO ada; GRANT SELECT ON stoa.* TO bob");
    boss.ok("CREATE VIEW own AS SELECT 1; GRANT ALL ON own TO ada");
    VIEWS.iter().for_each(|view| drop(boss.ok(&format!("GRANT SELECT ON {view} TO ada"))));
}

fn hidden_rows_raise_no_errors(deployment: &mut Deployment) {
    create(deployment);
    let (mut ada, mut bob) = (deployment.connect("ada"), deployment.connect("bob"));
    let relations = || VIEWS.into_iter().chain(["all_rows()"]);
    let guesses = relations().flat_map(|relation| GUESSES.map(|sql| sql.replace("$r", relation)));
    let mut differing = vec![];
    for sql in guesses.chain(CALLS.map(str::to_owned)) {
        let guess = |secret: &str| sql.replace("$s", secret).replace("$f", FAILING);
        // A reader of the tables puts its plan into the cache first.
        bob.run(&guess("'y'"));
        let [right, wrong] = ["'x'", "'y'"].map(|secret| ada.run(&guess(secret)));
        let is_expected = ["", "0", "0 0"].contains(&wrong.as_str())
            || ["error 1690", "error 1264", "error 1235"].iter().any(|own| wrong.starts_with(own));
        differing.extend((right != wrong || !is_expected).then(|| format!("{sql}: '{right}' and '{wrong}'")));
    }
    assert!(differing.is_empty(), "{}", differing.join("\n"));
    for relation in relations() {
        assert_eq!(ada.ok(&format!("SELECT id FROM {relation} WHERE secret >= 'own' AND id = (SELECT 3) - (SELECT 2)")), "1");
    }
    assert_eq!(ada.ok("SELECT id, counted(secret, (SELECT 3) - 2) FROM found('own', (SELECT 3) - 2)"), "1 1");
    assert_eq!(ada.ok("SELECT id FROM (SELECT 'own' AS s, 1 AS n) q, found(s, n) WHERE id = (SELECT 3) - (SELECT 2)"), "1");
    ada.ok("INSERT INTO mine VALUES ('own', 1)");
    assert_eq!(ada.ok("SELECT id, counted(s, big), only_id(s, big) FROM mine, found(s, big) WHERE big < 9"), "1 1 1");
    assert!(ada.run("SELECT counted(s, big) FROM mine").starts_with("error 1264"));
    assert!(ada.run("SELECT id FROM mine, found(s, big)").starts_with("error 1264"));
    assert_eq!(bob.ok("SELECT counted(s, big + 1) FROM mine WHERE big < 9"), "1");
    assert_eq!(ada.ok("SELECT CASE WHEN s = 'z' THEN counted('x', 99999999999) ELSE 0 END FROM mine"), "0 0 0");
}

fn readers_of_the_tables_keep_their_plans(deployment: &mut Deployment) {
    create(deployment);
    let filter = "WHERE secret = 'own' AND id = (SELECT 3) - (SELECT 2)";
    let plan = |from: &str| deployment.connect("bob").ok(&format!("EXPLAIN SELECT id FROM {from} {filter}"));
    assert_eq!(plan("joined"), plan("(SELECT t.* FROM t JOIN acl USING (tenant)) joined"));
}
