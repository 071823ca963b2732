//! What Drizzle, TypeORM and Sequelize send, and what they compare to decide whether a table must change.

use crate::client::{Client, serve, serve_compatible};
use crate::session_state::script;

#[test]
fn declared_types_are_reported_without_the_preset() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    let lines = "
        CREATE TABLE typed (a TIMESTAMP NULL, b CHAR, c BINARY, d INT, e DOUBLE DEFAULT 2)
        SELECT data_type FROM information_schema.columns WHERE table_name = 'typed' ORDER BY ordinal_position => timestamp char binary int double
        SELECT column_type FROM information_schema.columns WHERE table_name = 'typed' AND column_name = 'd' => int(11)
        SELECT column_default FROM information_schema.columns WHERE table_name = 'typed' AND column_name = 'e' => 2
        ALTER TABLE typed ADD f TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP
        SELECT extra FROM information_schema.columns WHERE table_name = 'typed' AND column_name = 'f' => on update CURRENT_TIMESTAMP";
    script(&mut client, lines);
    assert_eq!(client.results("DESCRIBE typed a").unwrap()[0][0][1].as_deref(), Some("timestamp(6)"));
    let created = client.results("SHOW CREATE TABLE typed").unwrap()[0][0][1].clone().unwrap();
    assert!(created.contains("`a` datetime(6) ") && created.contains("`b` text "), "{created}");

    // The columns keep their meaning where the names have MySQL's.
    let server = serve_compatible();
    let mut client = Client::new(server.listener.address());
    client.results(&created).unwrap();
    let lines = "
        INSERT INTO typed (a, b) VALUES ('2024-01-01 10:00:00.5', 'abc')
        SET time_zone = '+02:00'
        SELECT a, b FROM typed => 2024-01-01 10:00:00.500000 abc";
    script(&mut client, lines);
}

#[test]
fn the_preset_has_the_spellings_of_mysql_8() {
    let server = serve_compatible();
    let mut client = Client::new(server.listener.address());
    let lines = "
        CREATE TABLE typed (a SERIAL AUTO_INCREMENT, b BOOL, c INT(11), d TIMESTAMP DEFAULT (now()) ON UPDATE now(), e JSON DEFAULT ('{}'))
        SELECT column_type FROM information_schema.columns WHERE table_name = 'typed' ORDER BY ordinal_position => bigint unsigned tinyint(1) int timestamp json
        SELECT count(*) FROM information_schema.columns WHERE extra LIKE '%GENERATED%' => 0
        CREATE TABLE written AS SELECT table_name, t.Table_Type FROM information_schema.tables t
        SELECT column_name FROM information_schema.columns WHERE table_name = 'written' ORDER BY ordinal_position => table_name Table_Type
        SET show_mysql8_metadata = ON
        SELECT column_default, extra FROM information_schema.columns WHERE column_name = 'd' => now() DEFAULT_GENERATED on update CURRENT_TIMESTAMP
        SELECT column_default, extra FROM information_schema.columns WHERE column_name = 'e' => '{}' DEFAULT_GENERATED
        CREATE TABLE names AS SELECT table_name, t.Table_Type, engine AS own FROM information_schema.tables t
        SELECT column_name FROM information_schema.columns WHERE table_name = 'names' ORDER BY ordinal_position => TABLE_NAME TABLE_TYPE own
        CREATE VIEW one AS SELECT 1; SHOW CREATE VIEW one => one CREATE ALGORITHM=UNDEFINED VIEW `one` AS SELECT 1 utf8mb4 utf8mb4_bin";
    script(&mut client, lines);
    let created = client.results("SHOW CREATE TABLE typed").unwrap()[0][0][1].clone().unwrap();
    assert!(created.contains("`b` tinyint(1) ") && created.contains("`c` int "), "{created}");
}

#[test]
fn a_unique_column_can_be_declared_again() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE u (id INT PRIMARY KEY, email VARCHAR(9) UNIQUE); INSERT INTO u VALUES (1, 'a')
        ALTER TABLE u CHANGE email email VARCHAR(9) UNIQUE
        ALTER TABLE u MODIFY email VARCHAR(9) UNIQUE
        SELECT index_name FROM information_schema.statistics WHERE table_name = 'u' AND column_name = 'email' ORDER BY 1 => email email_2 email_3
        ALTER TABLE u DROP INDEX email
        INSERT INTO u VALUES (2, 'a') => error 1062";
    script(&mut Client::new(server.listener.address()), lines);
}

#[test]
fn row_counts_can_be_strings_and_doubles() {
    let server = serve_compatible();
    let lines = "
        CREATE TABLE n (id INT PRIMARY KEY); INSERT INTO n VALUES (1), (2), (3), (4)
        PREPARE page FROM 'SELECT id FROM n ORDER BY id LIMIT ? OFFSET ?'
        SET @a = '2', @b = '1'; EXECUTE page USING @a, @b => 2 3
        SET @a = '1', @b = '3'; EXECUTE page USING @a, @b => 4
        SET @a = 1e0, @b = 2e0; EXECUTE page USING @a, @b => 3
        SET @a = '-1'; EXECUTE page USING @a, @b => error 1064
        SET @a = '1x'; EXECUTE page USING @a, @b => error 1064
        SELECT id FROM n ORDER BY id LIMIT '1', '1' => 2
        DELETE FROM n ORDER BY id LIMIT '3'; SELECT id FROM n => 4";
    script(&mut Client::new(server.listener.address()), lines);
}
