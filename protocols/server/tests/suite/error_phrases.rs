//! Common errors begin with the phrases that MySQL tools match on.

use crate::client::{Client, serve};

const CASES: &str = "\
SELECT * FROM nothing => Table 'stoa.nothing' doesn't exist
DESCRIBE nothing => Table 'stoa.nothing' doesn't exist
SELECT * FROM itemz => Table 'stoa.itemz' doesn't exist; did you mean 'items'? at line 1, column 15
SELECT nothing FROM items => Unknown column 'nothing' in 'field list'
ALTER TABLE items DROP COLUMN nothing => Unknown column 'nothing' in 'field list'
SELECT a FROM items x, items y => Column 'a' in field list is ambiguous
USE nothing => Unknown database 'nothing'
CREATE DATABASE stoa => Can't create database 'stoa'; database exists
CREATE TABLE items (a INT) => Table 'items' already exists
CREATE TABLE u (a INT, a INT) => Duplicate column name 'a'
INSERT INTO items (a) VALUES (1) => Duplicate entry '1' for key 'PRIMARY'
INSERT INTO items (a) VALUES (NULL) => Column 'a' cannot be null
INSERT INTO items VALUES (2, 'long') => Data too long for column 's'
INSERT INTO items (a) VALUES (3000000000) => Out of range value for column 'a'
SELEC 1 => You have an error in your SQL syntax";

#[test]
fn common_errors_use_the_phrases_of_mysql() {
    let server = serve("");
    let mut client = Client::new(server.listener.address());
    client.results("CREATE TABLE items (a INT PRIMARY KEY, s VARCHAR(3)); INSERT INTO items VALUES (1, 'x')").unwrap();
    for case in CASES.lines() {
        let (sql, phrase) = case.split_once(" => ").unwrap();
        client.send(0, &[&[3], sql.as_bytes()].concat());
        let packet = client.read(1).unwrap();
        assert_eq!(packet[0], 0xff, "{sql}");
        // The marker, the code and the SQLSTATE take nine bytes.
        let message = String::from_utf8_lossy(&packet[9..]);
        assert!(message.starts_with(phrase), "{sql}: {message}");
    }
}
