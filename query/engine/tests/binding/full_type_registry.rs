//! Statements after queries have filled the type registry. It belongs to the process, so the test repeats itself in a child.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use stoa_engine::{Embedded, Session};
use stoa_exec::{CancelToken, Settings};
use stoa_plan::DataType;
use stoa_plan::types::internal::checked;

use super::Database;

/// Passes the folder to the child.
const FOLDER: &str = "FULL_TYPE_REGISTRY_FOLDER";

fn open(folder: &Path) -> Database {
    let store =
        Embedded::open(&folder.join("data"), stoa_columnstore::Options::default(), Settings::default(), 2, 1 << 30).unwrap();
    Database { session: Session::new(Arc::new(store)), _folder: tempfile::tempdir().unwrap() }
}

fn fill_registry() {
    for bytes in (0..24).rev().map(|power| 1 << power) {
        let add = |number: u32| checked(|| DataType::enumeration(vec![format!("{number}{}", "x".repeat(bytes))]));
        assert!((0..100).any(|number| add(number).is_err()));
    }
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
        fails("SELECT {'fresh': 1}", "exceed 256 MiB");
        fails(&format!("CREATE TABLE j AS SELECT * FROM '{}'", folder.join("rows.json").display()), "exceed 256 MiB");
    }
    fails("SELECT list_zip(l, l) FROM e", "exceed 256 MiB");
    database.ok("CREATE TABLE orders (state ENUM('new', 'paid'))");
    fails("INSERT INTO orders VALUES ('bad')", "'bad'");
}
