//! What a client of the MySQL protocol sends, and what comes back.

use std::io::Write;

use stoa_engine::Session;
use stoa_exec::CancelToken;
use stoa_testing::wait_until;

use crate::client::{CAPABILITIES, Client, serve};

#[test]
fn texts_of_drivers_are_read_as_mysql_does() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE t (a INT, s VARCHAR(40))").unwrap();
    client.results(r"INSERT INTO t VALUES (1, 'O\'Brien\\'), (2, '\' OR 1=1 -- '), (3, NULL)").unwrap();
    assert_eq!(client.value(r"SELECT count(*) FROM t WHERE s = '\' OR 1=1 -- '"), "1");
    assert_eq!(client.value(r#"SELECT s FROM `stoa`.t WHERE s = "O'Brien\\""#), r"O'Brien\");
    assert_eq!(client.value("SELECT s FROM t WHERE a = 3"), "NULL");
    assert_eq!(client.results("SELECT 1; SELECT 2, 3; SET @a = 4").unwrap().len(), 3);
    client.results("SET sql_select_limit = 2").unwrap();
    assert_eq!(client.results("SELECT a FROM t").unwrap()[0].len(), 2);
}

#[test]
fn what_there_is_has_the_columns_of_mysql() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let create = "CREATE TABLE t (id INT AUTO_INCREMENT, s VARCHAR(9) COLLATE utf8mb4_swedish_ci, mail TEXT, PRIMARY KEY (id), \
                  UNIQUE KEY u (mail), FULLTEXT KEY k (s), FOREIGN KEY (s) REFERENCES o (s)) ENGINE=InnoDB AUTO_INCREMENT=7";
    client.results(create).unwrap();
    let notes: Vec<String> = client.results("SHOW WARNINGS").unwrap()[0].iter().flat_map(|row| row[2].clone()).collect();
    for (note, what) in notes.iter().zip(["use the default collation", "ENGINE=InnoDB", "not built", "not enforced"]) {
        assert!(note.contains(what), "{notes:?}");
    }
    assert_eq!((notes.len(), client.value("SHOW COUNT(*) WARNINGS")), (4, "4".to_owned()));
    client.results("INSERT INTO t (s) VALUES ('a')").unwrap();
    assert_eq!(client.value("SELECT id FROM t"), "7");
    client.results("CREATE DATABASE other; CREATE VIEW v AS SELECT id FROM t").unwrap();
    let mut row = |sql: &str| -> Vec<String> {
        let rows = client.results(sql).unwrap_or_else(|code| panic!("{sql}: {code}")).remove(0);
        rows.into_iter().flatten().map(|value| value.unwrap_or_else(|| "NULL".to_owned())).collect()
    };
    assert_eq!(row("DESCRIBE t id"), ["id", "int(11)", "NO", "PRI", "NULL", "auto_increment"]);
    assert_eq!(row("SHOW FULL TABLES FROM `stoa` LIKE 'V%'"), ["v", "VIEW"]);
    assert_eq!(row("SHOW SCHEMAS"), ["information_schema", "other", "stoa"]);
    assert_eq!(row("SHOW KEYS FROM t WHERE Key_name = 'u'")[..5], ["t", "0", "u", "1", "mail"]);
    assert_eq!(row("SHOW COLLATION WHERE Id = 33")[0], "utf8_general_ci");
    assert_eq!(row("SHOW VARIABLES LIKE 'lower_case_table_names'"), ["lower_case_table_names", "1"]);
    assert_eq!(row("SET STATEMENT sql_select_limit = 1 FOR SELECT 1 UNION ALL SELECT 1"), ["1"]);
    assert_eq!(row("SELECT /*!40001 SQL_NO_CACHE */ count(*) FROM stoa.t"), ["1"]);
}

#[test]
fn statements_mean_what_they_do_in_mysql() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE t (a INT, b INT); INSERT INTO t VALUES (1, 3), (2, 0)").unwrap();
    assert_eq!(client.value("SELECT 5 / 2"), "2.5000");
    assert_eq!(client.value("SELECT sum(a) / sum(b) * 100 FROM t"), "100.0000");
    assert_eq!(client.value("SELECT 1 / 0"), "NULL");
    assert_eq!(client.value("SELECT a = 1 FROM t WHERE b"), "1");
    assert_eq!(client.results("SELECT 'a' || 'b'"), Err(1064));
    client.results("SET sql_mode = 'ANSI'").unwrap();
    assert_eq!(client.value("SELECT 'a' || 'b'"), "ab");
    // A view, and what a table computes, keep their meanings in other sessions.
    client.results("CREATE VIEW v AS SELECT a / b AS r FROM t; CREATE TABLE u (a INT, h DECIMAL(9,2) AS (a / 2))").unwrap();
    client.results("INSERT INTO u (a) VALUES (5)").unwrap();
    let session = Session::new(server.store.clone());
    let query = "SELECT CAST(max(r) AS TEXT) || ' ' || (SELECT h FROM u) || ' ' || 5 / 2 FROM v";
    let result = session.query(query, &CancelToken::default()).unwrap();
    assert_eq!(arrow::util::display::array_value_to_string(result.batches[0].column(0), 0).unwrap(), "0.3333 2.50 2");
}

/// The number of an error, and a statement that has it.
const ERRORS: &str = "\
1007 CREATE DATABASE stoa
1048 INSERT INTO t (a) VALUES (NULL)
1048 INSERT INTO t (a) SELECT NULL FROM u
1049 USE nothing
1049 SHOW TABLES FROM nothing
1049 DROP DATABASE nothing
1049 CREATE TABLE nothing.t (a INT)
1050 CREATE TABLE t (a INT)
1050 CREATE VIEW t AS SELECT 1
1052 SELECT a FROM t JOIN u ON t.a = u.a
1054 SELECT nothing FROM t
1054 SELECT t.nothing FROM t
1054 SELECT a FROM t JOIN u USING (s)
1054 INSERT INTO t (nothing) VALUES (1)
1054 UPDATE t SET nothing = 1
1054 ALTER TABLE t DROP COLUMN nothing
1055 SELECT s, count(*) FROM t GROUP BY a + 1
1060 CREATE TABLE v (a INT, a INT)
1060 ALTER TABLE u ADD COLUMN a INT
1061 ALTER TABLE u ADD INDEX i (a), ADD INDEX i (b)
1061 ALTER TABLE u ADD UNIQUE i (a), ADD UNIQUE i (b)
1091 ALTER TABLE u DROP INDEX nothing
1062 INSERT INTO t (a) VALUES (1)
1064 SELEC 1
1064 SELECT 'a
1064 SELECT 1 +
1064 CREATE TABLE
1094 KILL 4000000
1136 INSERT INTO u VALUES (1)
1136 INSERT INTO u SELECT 1
1136 INSERT INTO u (a) VALUES (1, 2)
1146 SELECT * FROM nothing
1146 SELECT nothing.* FROM t
1146 DESCRIBE nothing
1146 DROP TABLE nothing
1146 DELETE FROM nothing
1146 CREATE VIEW w AS SELECT 1 AS a; DELETE FROM w
1146 DROP TABLE w
1193 SELECT @@nothing
1235 SELECT a FROM t LIMIT 1 BY a
1235 SELECT a COLLATE x FROM t
1242 SELECT (SELECT a FROM u)
1264 INSERT INTO t (a, n) VALUES (2, 300)
1264 INSERT INTO t (a, n) SELECT 2, b FROM u
1292 INSERT INTO t (a, d) VALUES (2, 'never')
1292 INSERT INTO t (a, j) VALUES (2, '{')
1305 SELECT nothing(1)
1305 SELECT * FROM nothing(1)
1365 INSERT INTO t (a) VALUES (1 / 0)
1365 INSERT INTO t (a) SELECT b / (a - 1) FROM u
1366 INSERT INTO t (a, n) VALUES (2, 'x')
1366 INSERT INTO t (a, n) SELECT 2, concat('x', a) FROM u
1406 INSERT INTO t (a, s) VALUES (2, 'long')
1406 INSERT INTO t (a, s) SELECT 2, concat('long', a) FROM u
1690 SELECT b + 1 FROM u
1690 SELECT sum(b + a) FROM u
1690 SELECT 9223372036854775807 + 1
3819 INSERT INTO t (a, n) VALUES (2, 7)
3819 UPDATE t SET n = 7
1792 SET SESSION TRANSACTION READ ONLY; DELETE FROM t";

#[test]
fn errors_have_the_numbers_of_mysql() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let create = "CREATE TABLE t (a INT NOT NULL, s VARCHAR(3), n TINYINT, d DATE, j JSON, PRIMARY KEY (a), CHECK (n <> 7))";
    client.results(create).unwrap();
    client.results("INSERT INTO t VALUES (1, 'x', 1, NULL, NULL); CREATE TABLE u (a INT, b BIGINT)").unwrap();
    client.results("INSERT INTO u VALUES (1, 9223372036854775807), (2, 5)").unwrap();
    for line in ERRORS.lines().chain(["1065 "]) {
        let (number, sql) = line.split_once(' ').unwrap();
        assert_eq!(client.results(sql), Err(number.parse().unwrap()), "{sql}");
    }
    assert_eq!(client.value("SELECT count(*) FROM t"), "1");
}

#[test]
fn without_autocommit_changes_wait_for_a_commit() {
    let server = serve("");
    let [mut one, mut other] = [0; 2].map(|_| Client::new(server.listener.address()));
    one.results("CREATE TABLE t (a INT)").unwrap();
    one.results("SET autocommit = 0").unwrap();
    one.results("INSERT INTO t VALUES (1)").unwrap();
    assert_eq!((one.value("SELECT count(*) FROM t"), other.value("SELECT count(*) FROM t")), ("1".into(), "0".into()));
    one.results("COMMIT").unwrap();
    assert_eq!(other.value("SELECT count(*) FROM t"), "1");
    one.results("DELETE FROM t").unwrap();
    drop(one);
    assert_eq!(other.value("SELECT count(*) FROM t"), "1");
}

#[test]
fn kill_ends_a_statement_of_another_connection() {
    let server = serve("");
    let address = server.listener.address();
    let mut victim = Client::new(address);
    let number = victim.number;
    let long = "SELECT count(*) FROM generate_series(1, 1000000000) a(x), generate_series(1, 1000) b(y) WHERE x + y = 1";
    let running = std::thread::spawn(move || (victim.results(long), victim));
    let mut other = Client::new(address);
    wait_until("the statement is killed", || {
        let ended = running.is_finished();
        if !ended {
            other.results(&format!("KILL QUERY {number}")).unwrap();
        }
        ended
    });
    let (ended, mut victim) = running.join().unwrap();
    assert_eq!(ended, Err(1317));
    assert_eq!(victim.value("SELECT 7"), "7");
}

#[test]
fn malformed_packets_end_one_connection_and_no_other() {
    let server = serve("");
    let address = server.listener.address();
    let mut good = Client::new(address);
    // A length above all limits, a wrong number, no response at all, and bytes that are none.
    let mut large = Client::new(address);
    (0..6).for_each(|number| drop(large.stream.write_all(&[[255, 255, 255, number].to_vec(), vec![0; 0xff_ffff]].concat())));
    let mut wrong = Client::new(address);
    wrong.stream.write_all(&[1, 0, 0, 9, 14]).unwrap();
    assert_eq!(wrong.read(1).map(|payload| payload[1..3].to_vec()), Some(1156u16.to_le_bytes().to_vec()));
    assert_eq!(wrong.read(2), None);
    let mut garbage = Client::greeted(address);
    garbage.send(1, &[7; 40]);
    assert!(garbage.read(2).is_none_or(|payload| payload[0] == 0xff));
    for command in [&[2, 0xff][..], &[0x17, 1], &[0x16, b'?'], &[0x55], &[0x1c, 0, 0, 0, 0, 0, 0, 0, 0]] {
        good.send(0, command);
        assert_eq!(good.read(1).unwrap()[0], 0xff, "{command:?}");
    }
    assert_eq!(good.value("SELECT 1"), "1");
}

#[test]
fn a_password_is_needed_where_there_is_one() {
    let server = serve("secret");
    let mut client = Client::greeted(server.listener.address());
    let mut hello = CAPABILITIES.to_le_bytes().to_vec();
    hello.extend_from_slice(&[0; 28]);
    hello.extend_from_slice(b"root\0\0caching_sha2_password\0");
    client.send(1, &hello);
    let refused = client.read(2).unwrap();
    assert_eq!(u16::from_le_bytes([refused[1], refused[2]]), 1045);
    assert!(String::from_utf8_lossy(&refused).contains("Access denied for user 'root'@'127.0.0.1'"));
}
