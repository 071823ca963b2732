//! Assignments in queries, `LAST_INSERT_ID(x)` and named locks. Apart from refusals, the expected values are MariaDB's.

use crate::client::{Client, serve, serve_compatible};
use crate::session_state::script;

/// Runs lines of `session statements => expected` in the sessions `a` and `b`, with and without `--compatibility mysql`.
fn schedule(lines: &str) {
    for server in [serve(""), serve_compatible()] {
        let mut clients = [(); 2].map(|()| Client::new(server.listener.address()));
        script(&mut clients[0], "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, g CHAR(1), v DECIMAL(5,2), n INT)");
        script(&mut clients[0], "INSERT INTO t VALUES (1, 'a', 3.5, 0), (2, 'b', 1.25, 0), (3, 'a', 2, 0)");
        for (session, line) in lines.lines().filter_map(|line| line.trim().split_once(' ')) {
            script(&mut clients[usize::from(session == "b")], line);
        }
    }
}

#[test]
fn assignments_run_row_by_row() {
    schedule(
        "a SELECT @a := @b := 1 + 2, @a * 2, @`c d` := 1 = 1 OR 0, @e := NULL => 3 6 1 NULL
         a SELECT id, @n:=@n+1, @s:=@s+v FROM t, (SELECT @n:=0, @s:=0) init ORDER BY v => 2 1 1.25 3 2 3.25 1 3 6.75
         a SELECT id, @n := @n + 1 FROM t ORDER BY v LIMIT 1, 2 => 3 4 1 5
         a SELECT @n := @n + 1 AS r FROM t ORDER BY r DESC => 8 7 6
         a SELECT CASE g WHEN 'a' THEN @k := id ELSE IF(id = 2, @k := 9, 0) END, @k + 1 FROM t ORDER BY id => 1 2 9 10 3 4
         a SET @r = 0, @g = ''
         a SELECT r FROM (SELECT id, @r := IF(@g = g, @r + 1, 1) r, @g := g FROM t ORDER BY g, v LIMIT 9) d WHERE id = 1 => 2
         a SET @r = 0; SELECT v FROM (SELECT @r := @r + 1 AS r, v FROM t ORDER BY v LIMIT 9) d WHERE r = @r - 1 => 2.00
         a SELECT @m := max(id) FROM t; SELECT @m => 3
         a SET @n = 0; UPDATE t SET n = @n := @n + 1, v = @n * 2 ORDER BY id DESC; SELECT n, v FROM t WHERE id = 1 => 3 6.00
         a SELECT @n := @n + 1 FROM t WHERE @n < 5 => error 1235
         a SELECT (SELECT @n := @n + 1) FROM t => error 1235
         a SELECT sum(@n := @n + 1) FROM t => error 1235",
    );
}

/// MariaDB has no MERGE. The expected values are those of INSERT ... SELECT.
#[test]
fn the_values_of_merge_assign_variables() {
    let merge = "MERGE INTO t USING (SELECT 1 AS k UNION ALL SELECT 7) s ON id = k";
    let insert = "WHEN NOT MATCHED THEN INSERT (id, n) VALUES (k, @m := k + 1)";
    for clauses in [insert.to_owned(), format!("WHEN MATCHED THEN DELETE {insert}")] {
        schedule(&format!("a {merge} {clauses}; SELECT n, @m FROM t WHERE id = 7 => 8 8"));
    }
}

#[test]
fn select_into_takes_one_row() {
    schedule(
        "a SELECT g, v INTO @g, @v FROM t WHERE id = 2; SELECT @g, @v => b 1.25
         a SELECT g FROM t WHERE id = 9 INTO @g; SELECT @g => b
         a SELECT g INTO @g FROM t => error 1172
         a SELECT 1, 2 INTO @g => error 1222
         a PREPARE p FROM 'SELECT ? INTO @x'; EXECUTE p USING @v; SELECT @x => 1.25
         a DO 1, @x := 7; SELECT @x => 7",
    );
}

#[test]
fn the_insert_id_can_be_set() {
    schedule(
        "a DO LAST_INSERT_ID(5); SELECT LAST_INSERT_ID() => 5
         a UPDATE t SET n = LAST_INSERT_ID(n + 8) WHERE id = 1; SELECT LAST_INSERT_ID() => 8
         a CREATE TABLE u (id INT AUTO_INCREMENT, k INT, KEY (id), UNIQUE (k)); INSERT INTO u (k) VALUES (1), (2)
         a INSERT INTO u (k) VALUES (2) ON DUPLICATE KEY UPDATE id = LAST_INSERT_ID(id); SELECT LAST_INSERT_ID() => 2",
    );
}

#[test]
fn share_mode_locks_rows() {
    schedule(
        "a BEGIN; SELECT g FROM t WHERE id = 1 LOCK IN SHARE MODE => a
         b SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED => 2 3",
    );
}

#[test]
fn named_locks_are_counted() {
    schedule(
        "a BEGIN; SELECT GET_LOCK('x', 0), GET_LOCK('x', 0), GET_LOCK('y', 1), IS_USED_LOCK('x') = CONNECTION_ID() => 1 1 1 1
         a ROLLBACK; SELECT RELEASE_LOCK('x') => 1
         b SELECT GET_LOCK('x', 0.01), IS_FREE_LOCK('x'), RELEASE_LOCK('x'), RELEASE_LOCK('z') => 0 0 0 NULL
         a SELECT RELEASE_ALL_LOCKS(), IS_USED_LOCK('x') => 2 NULL
         b SELECT GET_LOCK('x', 0) => 1",
    );
}

#[test]
fn a_disconnect_releases_named_locks() {
    let server = serve("");
    for _ in 0..2 {
        script(&mut Client::new(server.listener.address()), "SELECT GET_LOCK('x', 20) => 1");
    }
}
