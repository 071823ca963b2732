//! MySQL's query syntax, aggregates and JSON functions. Expected values are those of MySQL 9, except for SingleStore's functions.

use crate::client::{Client, serve_compatible};
use crate::session_state::script;

fn check(lines: &str) {
    let server = serve_compatible();
    let mut client = Client::new(server.listener.address());
    let tables = r#"
        CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, k INT DEFAULT 7, s VARCHAR(9), j JSON)
        CREATE TABLE u (id INT PRIMARY KEY, t_id INT, k INT, v INT)
        INSERT INTO t VALUES (1, 1, 'x', '{"a": null}'), (2, 2, 'é', '[1, 2]')
        INSERT INTO u VALUES (1, 1, 1, 11), (2, 1, 11, 1)
    "#;
    script(&mut client, tables);
    script(&mut client, lines);
}

#[test]
fn select_syntax() {
    let lines = r#"
        (SELECT 1 a) UNION (SELECT 2) ORDER BY (1) DESC => 2 1
        SELECT ((SELECT 5 WHERE k = 1) UNION (SELECT 6 WHERE k = 2)), k = ANY ((SELECT 2) UNION (SELECT 3)) FROM t ORDER BY k => 5 0 6 1
        SELECT member.k member, CHAR(65 USING utf16), CHAR(937 USING utf16) FROM t member WHERE id = 1 => 1 A Ω
        SELECT COUNT(*) 'n', 1 "m" FROM t ORDER BY n => 2 1
        SELECT t.k FROM t JOIN u ON t.k = u.k GROUP BY k HAVING k > 0 ORDER BY k => 1
        SELECT DISTINCTROW t.k FROM t STRAIGHT_JOIN u ON t.id = u.t_id CROSS JOIN u w ON w.id = u.id => 1
        SELECT k FROM t ORDER BY k LIMIT 1, 18446744073709551615 => 2
        SELECT user.k, offset, end FROM (SELECT 1 k, 2 AS offset, 3 AS end) user => 1 2 3
        SELECT t_id, k, SUM(id) FROM u GROUP BY t_id, k WITH ROLLUP => 1 1 1 1 11 2 1 NULL 3 NULL NULL 3
        SET sql_mode = ''; SELECT DISTINCT k FROM u ORDER BY v => 11 1
    "#;
    check(lines);
}

#[test]
fn functional_dependencies() {
    let lines = r#"
        SET sql_mode = 'ONLY_FULL_GROUP_BY'
        SELECT t.s FROM t JOIN u ON u.t_id = t.id GROUP BY u.t_id => x
        SELECT t.s FROM u LEFT JOIN t ON u.t_id = t.id GROUP BY u.t_id => x
        SELECT t.s FROM t LEFT JOIN u ON u.t_id = t.id GROUP BY u.t_id => error 1055
        SELECT t.s FROM u LEFT JOIN t ON u.t_id = t.id AND u.v > 1 GROUP BY u.t_id => error 1055
        SELECT s, COUNT(*) FROM t WHERE id = 1 => x 1
        SELECT b.s FROM t a, t b WHERE a.s = b.s AND a.k = 1 GROUP BY a.s => x
        SELECT n FROM t JOIN (SELECT t_id, COUNT(*) n FROM u GROUP BY t_id) c ON t_id = id GROUP BY id => 2
    "#;
    check(lines);
}

#[test]
fn dml_syntax() {
    let lines = r#"
        INSERT INTO t () VALUES (); INSERT LOW_PRIORITY INTO t VALUES (), (); SELECT k FROM t WHERE id > 2 => 7 7 7
        UPDATE LOW_PRIORITY t SET k = DEFAULT(k) + 1 WHERE id = 1; SELECT k, DEFAULT(s) FROM t WHERE id = 1 => 8 NULL
        INSERT IGNORE INTO t (id, k) VALUES (1, 9) AS new (a, b) ON DUPLICATE KEY UPDATE k = b + new.a
        INSERT INTO t (id, k) SELECT id, v FROM u ON DUPLICATE KEY UPDATE k = t.k + u.v
        SELECT k FROM t WHERE id < 3 ORDER BY id => 21 3
        UPDATE t JOIN u ON t.id = u.id SET v = t.k; SELECT v FROM u ORDER BY id => 21 3
        DELETE QUICK a, b FROM t a, t b WHERE a.id IN (2, 3) AND b.id = a.id + 1; SELECT COUNT(*) FROM t => 2
    "#;
    check(lines);
}

#[test]
fn largest_auto_increment_value() {
    let lines = r#"
        CREATE TABLE big (id BIGINT PRIMARY KEY AUTO_INCREMENT)
        INSERT INTO big VALUES (9223372036854775807); INSERT INTO big VALUES (1); SELECT COUNT(*) FROM big => 2
    "#;
    check(lines);
}

#[test]
fn aggregates() {
    let lines = r#"
        SELECT GROUP_CONCAT(k, '%' ORDER BY k), GROUP_CONCAT(s, k ORDER BY 2 DESC SEPARATOR '|') FROM t => 1%,2% é2|x1
        SELECT GROUP_CONCAT(DISTINCT k, v), GROUP_CONCAT(DISTINCT v), GROUP_CONCAT(k, NULL) FROM u => 111,111 1,11 NULL
        SELECT GROUP_CONCAT(DISTINCT s, '-', t.k) FROM t JOIN u ON t.id = t_id => x-1
        SELECT GROUP_CONCAT(s, k ORDER BY k) FROM t => x1,é2
        SET group_concat_max_len = 4
        SELECT GROUP_CONCAT(s, k ORDER BY k) FROM t => x1,
        SELECT BIT_OR(k), BIT_AND(k), BIT_XOR(k) FROM t WHERE id = 0 => 0 18446744073709551615 0
        SELECT BIT_OR(-k), BIT_AND(k + 0.5) FROM t => 18446744073709551615 2
        SELECT SUM(9223372036854775807), SUM('1.25'), SUM(k > 1), AVG(k) FROM t => 18446744073709551614 2.5 1 1.5000
    "#;
    check(lines);
}

#[test]
fn json_functions() {
    let lines = r#"
        SELECT CASE j->'$.a' WHEN 'null' THEN 1 END, j->>'$.a', JSON_CONTAINS(j, '1', '$.z') FROM t WHERE id = 1 => 1 null NULL
        SELECT JSON_OBJECT('bb', 1, 'c', 2, 'c', 3), JSON_DEPTH('[[]]'), 1 MEMBER OF ('[[1]]') => {"c": 3, "bb": 1} 2 0
        SELECT JSON_SEARCH('{"a b": "x", "c": ["X", "x"]}', 'all', 'x') => ["$.c[1]", "$.\"a b\""]
        SELECT JSON_SEARCH('["a", "ab"]', 'all', 'a%', NULL, '$[1]') => "$[1]"
        SELECT JSON_MERGE_PRESERVE('{"a": 1}', '{"a": {"b": 2}}', '3') => [{"a": [1, {"b": 2}]}, 3]
        SELECT JSON_ARRAY_INSERT(j, '$[last]', 9), JSON_ARRAY_APPEND('{}', '$', 1, '$', 2) FROM t WHERE id = 2 => [1, 9, 2] [{}, 1, 2]
        SELECT JSON_EXTRACT('{"a": {"a": 1}, "b": [{"a": 2}]}', '$**.a') => [{"a": 1}, 1, 2]
        SELECT JSON_EXTRACT('[[1], 2]', '$**[0]'), JSON_EXTRACT('[1, 2, 3]', '$[1 to last]') => [[1], 1, 2] [2, 3]
        SELECT * FROM JSON_TABLE('["x"]', '$[*]' COLUMNS (a JSON PATH '$', b TEXT PATH '$')) x => "x" x
        SET @j = '[[1.6, "x"], []]'
        SELECT * FROM JSON_TABLE(@j, '$[*]' COLUMNS (n FOR ORDINALITY, NESTED PATH '$[*]' COLUMNS (a INT PATH '$'))) x => 1 2 1 NULL 2 NULL
        SELECT * FROM JSON_TABLE(@j, '$[*]' COLUMNS (a INT PATH '$[1]' DEFAULT '7' ON EMPTY DEFAULT '8' ON ERROR)) x => 8 7
        SELECT id, a FROM t, JSON_TABLE(j, '$[*]' COLUMNS (a INT PATH '$')) x ORDER BY a => 2 1 2 2
    "#;
    check(lines);
}

#[test]
fn singlestore_idioms() {
    let lines = r#"
        UPDATE t SET j::%a = 2, j::b::$c = 5 WHERE id = 1; SELECT j FROM t WHERE id = 1 => {"a": 2,"b":{"c":"5"}}
        SELECT TO_JSON(u.*) FROM u WHERE id = 1 => {"id":1,"t_id":1,"k":1,"v":11}
        SELECT FIRST(id, v), LAST(id, v) FROM u => 2 1
    "#;
    check(lines);
}
