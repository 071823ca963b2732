//! Places without a database: names, parts, and the order of backups and removals. What is in backups is tested in SQL (`cli/tests/suite/backups.rs`).

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use stoa_testing::let_time_pass;

use object_store::ObjectStoreExt as _;

use super::*;

const GO_ON: &dyn Fn() -> bool = &|| false;

fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn files_of_a_backup_stay_in_its_place() {
    let folder = tempfile::tempdir().unwrap();
    let place = Place::open(folder.path().join("place").to_str().unwrap(), true, GO_ON).unwrap();
    place.write("../../up", "../file", b"1").unwrap();
    assert_eq!(place.read("../../up", "../file").unwrap().as_deref(), Some(&b"1"[..]));
    assert_eq!(place.read("up", "file").unwrap(), None);
    let outside: Vec<_> = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(outside, ["place"]);
}

#[test]
fn the_newest_backup_comes_first() {
    let folder = tempfile::tempdir().unwrap();
    let place = Place::open(&format!("file://{}", folder.path().display()), true, GO_ON).unwrap();
    assert_eq!(place.backups().unwrap(), []);
    for (backup, file) in [("2-1", "b"), ("1-7", MANIFEST), ("2-1", BEGUN)] {
        place.write(backup, file, b"12").unwrap();
    }
    let found = place.backups().unwrap();
    let files = |backup: &Backup| backup.files.keys().cloned().collect::<Vec<_>>();
    assert_eq!((found[0].name.as_str(), files(&found[0])), ("2-1", vec!["b".to_owned(), BEGUN.to_owned()]));
    assert_eq!((found[1].name.as_str(), found[1].is_whole(), found[0].is_whole()), ("1-7", true, false));
    assert_eq!((made_at("000001700000000-7"), made_at("x")), (Some(1_700_000_000), None));
}

#[test]
fn what_is_no_place_is_named() {
    for place in ["/nowhere/at/all", "memory:///x", "gopher://a/b"] {
        let error = Place::open(place, false, GO_ON).err().map(|e| e.to_string()).unwrap_or_default();
        assert!(error.starts_with(&format!("backup location '{place}': ")), "{error}");
    }
}

#[test]
fn large_objects_go_and_come_in_parts() {
    let folder = tempfile::tempdir().unwrap();
    let place = Place::open(folder.path().to_str().unwrap(), true, GO_ON).unwrap();
    let byte = |at: u64| (at / 7 % 251) as u8;
    for length in [0, 5, transfer::PART, 2 * transfer::PART, 2 * transfer::PART + 3] {
        let (path, mut at, mut most) = (place.path(&["object"]), 0, 0);
        let upload = place.upload(&path, length, &mut |wanted| {
            let part: Vec<u8> = (at..at + wanted).map(byte).collect();
            (at, most) = (at + wanted, most.max(wanted));
            Ok(part)
        });
        upload.unwrap();
        assert!(at == length && most <= transfer::PART, "{at} of {length}, {most} at once");
        let (mut found, mut most) = (0, 0);
        let download = place.download(&path, length, &mut |bytes| {
            assert!((found..).zip(bytes).all(|(at, found)| *found == byte(at)));
            (found, most) = (found + bytes.len() as u64, most.max(bytes.len() as u64));
            Ok(())
        });
        download.unwrap().unwrap();
        assert!(found == length && most <= transfer::PART, "{found} of {length}, {most} at once");
    }
}

#[test]
fn an_upload_that_is_cancelled_leaves_nothing() {
    let (folder, cancelled) = (tempfile::tempdir().unwrap(), AtomicBool::new(false));
    let is_cancelled = || cancelled.load(Ordering::Relaxed);
    let place = Place::open(folder.path().to_str().unwrap(), true, &is_cancelled).unwrap();
    let upload = place.upload(&place.path(&["object"]), 4 * transfer::PART, &mut |wanted| match is_cancelled() {
        true => Err(Error::Cancelled),
        false => {
            cancelled.store(true, Ordering::Relaxed);
            Ok(vec![0; wanted as usize])
        }
    });
    assert!(matches!(upload, Err(Error::Cancelled)), "{upload:?}");
    drop(place);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn backups_and_removals_wait_for_each_other() {
    let (folder, begun) = (tempfile::tempdir().unwrap(), AtomicBool::new(false));
    let open = || Place::open(folder.path().to_str().unwrap(), true, GO_ON).unwrap();
    let (place, removal) = (open(), open().path(&["removing", "1"]));
    place.put(&removal, b"").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            open().begin("1-1", "d").unwrap();
            begun.store(true, Ordering::Relaxed);
        });
        let_time_pass("the backup must keep waiting", Duration::from_millis(300));
        assert!(!begun.load(Ordering::Relaxed));
        place.run(place.client.store.delete(&removal)).unwrap();
    });
    // While a backup is being made no segment goes, and neither does it.
    let segment = place.path(&["segments", "1-2-3.segment"]);
    place.put(&segment, b"123").unwrap();
    place.write("0-1", MANIFEST, b"").unwrap();
    let refused = place.remove(&names(&["1-1"]), false).unwrap_err().to_string();
    assert!(refused.contains("backup 1-1 is in progress") && refused.contains("FORCE"), "{refused}");
    let removed = place.remove(&names(&["0-1"]), false).unwrap();
    assert_eq!(removed, Removed { backups: 1, kept_for: Some("1-1".into()), ..Removed::default() });
    assert!(place.get(&segment).unwrap().is_some());
    let removed = place.remove(&names(&["1-1"]), true).unwrap();
    assert_eq!(removed, Removed { backups: 1, files: 1, bytes: 3, kept_for: None });
    let finished = place.finish("1-1", CLUSTER, b"").unwrap_err().to_string();
    assert!(finished.contains("1-1 was removed while it was in progress"), "{finished}");
    assert!(place.remove(&names(&["1-1"]), true).unwrap_err().to_string().contains("backup 1-1 does not exist"));
    assert_eq!((place.backups().unwrap(), place.list("removing").unwrap().len()), (vec![], 0));
}
