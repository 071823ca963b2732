//! What a restart keeps, and the repair of states that the frozen fixtures do not have.

use stoa_columnstore::AlterTable;
use stoa_engine::repair_interrupted_ddl;

use super::{embedded_and_on_leaves, ok, open, table_names};

#[test]
fn tables_that_were_moved_aside_get_their_names_back() {
    embedded_and_on_leaves(|session| {
        ok(session, "CREATE DATABASE shop; USE shop; CREATE TABLE a AS SELECT 1 AS x; CREATE TABLE b AS SELECT 2 AS x");
        ok(session, r#"CREATE TEMPORARY TABLE "a (new 1f)" (x INT); ALTER TABLE a RENAME TO "a (old 1f)""#);
        session.store().alter_table("b", AlterTable::RenameTable("b\u{1}77ab".into())).unwrap();
        repair_interrupted_ddl(&session.store()).unwrap();
        assert_eq!(ok(session, "SELECT * FROM a, b"), ["1,2"]);
        assert_eq!(table_names(session), ["a", "b"]);
    });
}

#[test]
fn tables_of_users_with_similar_names_are_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let session = open(folder.path());
    let sql = r#"CREATE TABLE "a$old" (x INT); CREATE TABLE "a$new" (x INT PRIMARY KEY);
        CREATE TABLE b (x INT); ALTER TABLE b RENAME TO "b$old";
        CREATE TABLE c (x INT); ALTER TABLE c RENAME TO "c (old 2024)";
        CREATE TABLE d (x INT); CREATE TABLE "d$new" (x INT PRIMARY KEY); INSERT INTO d VALUES (1); INSERT INTO "d$new" VALUES (2);
        CREATE TABLE e (x INT); ALTER TABLE e ADD "x$new" BIGINT AS (CAST(x AS BIGINT))"#;
    ok(&session, sql);
    let before = session.store().tables();
    drop(session);
    assert_eq!(open(folder.path()).store().tables(), before);
}

#[test]
fn a_replacement_with_rows_of_its_own_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let sql = r#"CREATE TABLE u (x INT); CREATE TABLE "u$new" (x INT PRIMARY KEY); INSERT INTO "u$new" VALUES (1); RENAME TABLE u TO "u$old""#;
    ok(&open(folder.path()), sql);
    assert_eq!(ok(&open(folder.path()), r#"SELECT x FROM "u$new""#), ["1"]);
}

#[test]
fn declared_nested_types_are_recorded() {
    let folder = tempfile::tempdir().unwrap();
    let sql = "CREATE TABLE t (a INT[], s STRUCT(x INT, y TEXT)[], j JSON, c TEXT);
        ALTER TABLE t ADD m MAP(TEXT, INT), ALTER c TYPE DECIMAL(9,2)[]; CREATE TABLE u (LIKE t)";
    ok(&open(folder.path()), sql);
    for def in open(folder.path()).store().tables() {
        let types: Vec<_> = def.columns.iter().map(|column| column.logical_type().name()).collect();
        assert_eq!(types, ["INT[]", "STRUCT(x INT, y TEXT)[]", "JSON", "DECIMAL(9,2)[]", "MAP(TEXT, INT)"]);
    }
}
