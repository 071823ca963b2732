//! Statements after queries have filled the type registry. It belongs to the process, so the test repeats itself in a child.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use stoa_engine::{Embedded, Session};
use stoa_exec::{CancelToken, Settings};
use stoa_plan::DataType;
use stoa_plan::types::internal::{TypeQuota, checked, declared};

use super::Database;

/// Passes the folder to the child.
const FOLDER: &str = "FULL_TYPE_REGISTRY_FOLDER";

fn open(folder: &Path) -> Database {
    let store =
        Embedded::open(&folder.join("data"), stoa_columnstore::Options::default(), Settings::default(), 2, 1 << 30).unwrap();
    Database { session: Session::new(Arc::new(store)), _folder: tempfile::tempdir().unwrap() }
}

/// Adds types until the quota of this thread refuses even the smallest.
fn fill(tag: &str) {
    for bytes in (0..22).rev().map(|power| 1 << power) {
        let add = |number: u32| checked(|| DataType::enumeration(vec![format!("{tag}{number}{}", "x".repeat(bytes))]));
        assert!((0..100).any(|number| add(number).is_err()));
    }
}

/// Uses up the quotas of one session, one user and the process in turn, and then that of root's queries.
fn fill_registry() {
    let session = |user: &str| TypeQuota::new(user.to_owned());
    let can_add = |user: &str, label: String| session(user).apply(|| checked(|| DataType::enumeration(vec![label]))).is_ok();
    session("first").apply(|| fill("a"));
    assert!(can_add("first", "a".repeat(1 << 20)));
    for tag in ["b", "c"] {
        session("first").apply(|| {
            fill(tag);
            assert!(declared(|| fill(&tag.to_uppercase())).is_err());
        });
    }
    assert!(!can_add("first", "small".to_owned()) && can_add("second", "b".repeat(1 << 20)));
    fill("d");
    assert!(can_add("third", "small".to_owned()) && !can_add("third", "c".repeat(1 << 20)));
    session("root").apply(|| fill("e"));
}

#[test]
fn stored_types_work_and_new_ones_fail() {
    if let Some(folder) = std::env::var_os(FOLDER) {
        fill_registry();
        return check(Path::new(&folder));
    }
    let folder = tempfile::tempdir().unwrap();
    let columns = "v ENUM('low', 'high'), l ENUM('a', 'b')[], s STRUCT(x INT)";
    open(folder.path()).ok(&format!("CREATE TABLE e ({columns}); INSERT INTO e VALUES ('low', ['a'], {{'x': 1}})"));
    std::fs::write(folder.path().join("rows.json"), r#"{"o": {"p": 1}}"#).unwrap();
    let mut child = Command::new(std::env::current_exe().unwrap());
    let output = child.arg("stored_types_work_and_new_ones_fail").env(FOLDER, folder.path()).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains("1 passed"), "{report}");
}

fn check(folder: &Path) {
    let database = open(folder);
    let fails = |sql: &str, why: &str| {
        let error = database.run(sql, &[], &CancelToken::default()).unwrap_err().to_string();
        assert!(error.contains(why), "{sql}: {error}");
    };
    for setting in ["OFF", "ON"] {
        database.ok(&format!("SET native_types = {setting}"));
        fails("INSERT INTO e (v) VALUES ('bad')", "'bad'");
        fails("UPDATE e SET l = ['bad']", "'bad'");
        database.ok("UPDATE e SET v = 'high'");
        assert_eq!(database.ok("SELECT v, s.x FROM e").values, ["high", "1"]);
        fails("SELECT {'fresh': 1}", "too many distinct");
        fails(&format!("CREATE TABLE j AS SELECT * FROM '{}'", folder.join("rows.json").display()), "too many distinct");
    }
    fails("SELECT list_zip(l, l) FROM e", "too many distinct");
    database.ok("CREATE TABLE orders (state ENUM('new', 'paid'))");
    fails("INSERT INTO orders VALUES ('bad')", "'bad'");
}
