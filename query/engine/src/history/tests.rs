//! The limits of the store, and what it keeps through restarts and failures.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arrow::util::display::array_value_to_string;
use stoa_sql::Shape;
use stoa_testing::{let_time_pass, wait_until};

use super::counts::Ending;
use super::pages::PageRequest;
use super::store::{Finished, HistoryOptions, now};
use super::summary::{DIGESTS, PERIOD};
use super::{History, without_password};
use crate::authorization::identity::Identity;

fn run(history: &History, user: &str, text: &str, millis: u64) {
    let finished = Finished {
        user,
        account: 0,
        client: None,
        database: "stoa",
        text,
        shape: &Shape::of(text),
        time: Duration::from_millis(millis),
        ending: Ending::Done,
        error: None,
        returned: 1,
        changed: 0,
        ran: None,
        is_forwarded: false,
    };
    history.add(&finished, finished.is_notable().then_some(|| history.sessions().statement_id(0)));
}

fn values(history: &History, column: &str, viewer: Option<&str>) -> Vec<String> {
    let (digests, viewer) = (["CALLS", "DIGEST_TEXT"].contains(&column), viewer.map(|name| Identity::new(name, 0)));
    let (mut request, mut all) =
        (PageRequest { digests, viewer, columns: vec![column.to_owned()], ..PageRequest::default() }, vec![]);
    loop {
        let (rows, next) = history.store().page(&request).unwrap();
        all.extend((0..rows.num_rows()).map(|at| array_value_to_string(rows.column(0), at).unwrap()));
        request.cursor = next;
        if next.is_none() {
            return all;
        }
    }
}

fn calls(history: &History, viewer: &str) -> usize {
    values(history, "CALLS", Some(viewer)).iter().map(|calls| calls.parse::<usize>().unwrap()).sum()
}

fn sized(size: u64) -> History {
    let history = History::default();
    history.store().set_options(HistoryOptions { size, ..HistoryOptions::default() });
    history
}

fn bytes_in(directory: &Path) -> u64 {
    std::fs::read_dir(directory.join("history")).unwrap().flatten().flat_map(|file| file.metadata()).map(|file| file.len()).sum()
}

#[test]
fn a_flood_stays_within_the_size_and_evicts_no_slow_statement() {
    let (folder, size) = (tempfile::tempdir().unwrap(), 256 << 10);
    for round in 1..=2 {
        let history = sized(size);
        let _writer = history.persist(folder.path(), || true).unwrap();
        run(&history, "ada", "SELECT 'slow'", 11_000);
        (0..3000).for_each(|at| run(&history, "bob", &format!("SELECT {at}, '{:300}'", ""), [0, 2, 200][at % 3]));
        assert_eq!(values(&history, "INFO", Some("ADA")), vec!["SELECT 'slow'"; round]);
        assert_eq!(calls(&history, "bob"), 3000 * round);
        let mut ids = values(&history, "ID", None);
        assert!((50..300).contains(&ids.len()) && ids.contains(&(2001 * round).to_string()), "{ids:?}");
        ids.retain(|id| id == "1");
        assert_eq!(ids.len(), 1);
        assert_eq!(history.listing(&|user| user == "ada").unwrap().num_rows(), round);
    }
    assert!((1..size / 4).contains(&bytes_in(folder.path())));
}

#[test]
fn entries_expire_and_a_size_of_zero_deletes_all() {
    let (folder, history) = (tempfile::tempdir().unwrap(), History::default());
    let _writer = history.persist(folder.path(), || true).unwrap();
    let has_file = || folder.path().join("history/slow-0000000001.history").exists();
    run(&history, "ada", "SELECT 1", 2000);
    wait_until("the statement is written", has_file);
    let_time_pass("the statement ages", Duration::from_millis(20));
    history.store().set_options(HistoryOptions { retention: Duration::from_millis(10), ..HistoryOptions::default() });
    assert!(values(&history, "INFO", None).is_empty());
    wait_until("the file is removed", || !has_file());

    history.store().set_options(HistoryOptions { size: 0, ..HistoryOptions::default() });
    run(&history, "ada", "SELECT 2", 2000);
    assert_eq!((values(&history, "INFO", None).len(), calls(&history, "ada"), history.counts().done), (0, 0, 2));
    wait_until("all files are removed", || bytes_in(folder.path()) == 0);
}

#[test]
fn the_digests_of_one_user_do_not_evict_those_of_another() {
    let history = sized(4 << 20);
    run(&history, "ada", "SELECT a FROM t", 0);
    for period in 1..=4 {
        (0..DIGESTS + 100).for_each(|at| run(&history, "bob", &format!("SELECT c{at}_{period:0200}"), 0));
        if period == 1 {
            assert_eq!(calls(&history, "bob"), DIGESTS + 100);
            assert!(values(&history, "DIGEST_TEXT", Some("bob")).contains(&String::new()));
        }
        history.store().settle(now() + PERIOD);
    }
    // Readers skip the logged rows of the current period, which the test has closed early.
    let mut users = vec![];
    for log in &history.store().logs {
        let segments = std::iter::successors(log.read(None, u64::MAX), |(number, _)| log.read(None, number - 1));
        segments.for_each(|(_, bytes)| users.extend(super::record::records(&bytes).map(|record| record.user.to_owned())));
    }
    assert!(users.contains(&"ada".to_owned()) && (DIGESTS..4 * DIGESTS).contains(&users.len()), "{}", users.len());
}

#[test]
fn statements_wait_in_memory_while_the_disk_is_full() {
    let (folder, has_room) = (tempfile::tempdir().unwrap(), Arc::new(AtomicBool::new(false)));
    let (history, room) = (History::default(), has_room.clone());
    let writer = history.persist(folder.path(), move || room.load(Ordering::Relaxed)).unwrap();
    run(&history, "ada", "SELECT 1", 5);
    wait_until("the failure is reported", || history.store().warning().is_some());
    assert_eq!(values(&history, "INFO", None), ["SELECT 1"]);
    has_room.store(true, Ordering::Relaxed);
    drop(writer);
    assert_eq!(history.store().warning(), None);
    let next = History::default();
    let _writer = next.persist(folder.path(), || true).unwrap();
    assert_eq!(values(&next, "INFO", None), ["SELECT 1"]);
}

#[test]
fn point_queries_are_counted_once_on_either_path() {
    let folder = tempfile::tempdir().unwrap();
    let (storage, settings) = Default::default();
    let session = crate::Session::new(Arc::new(crate::Embedded::open(folder.path(), storage, settings, 1, 1 << 28).unwrap()));
    let (cancel, progress) = Default::default();
    let run = |sql: &str| session.run(sql, &cancel, &progress, &mut |_| Ok::<(), crate::Error>(())).unwrap();
    run("CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t VALUES (1, 2)");
    let mut at_once = 0;
    for id in 0..20 {
        let sql = format!("SELECT a FROM t WHERE id = {id}");
        session.look_up_text(&sql, |_| at_once += 1).unwrap_or_else(|| run(&sql));
    }
    assert!((1..20).contains(&at_once), "{at_once}");
    assert_eq!((calls(session.store().history(), "root"), session.store().history().counts().done), (22, 22));
}

#[test]
fn secrets_are_removed_and_other_texts_stay() {
    for sql in [
        "create or replace persistent secret s (TYPE s3, KEY_ID hush)",
        "SET s3_secret_access_key='hush'",
        "SET GLOBAL cluster_secret = \"hush\"",
        "COPY t FROM 's3://b/a' CREDENTIALS 'hush'",
        "SELECT * FROM 'https://ada:hush@host/a.csv?X-Amz-Signature=hush'",
    ] {
        assert!(!without_password(sql).contains("hush"), "{sql}");
    }
    for sql in ["SELECT secret FROM secrets WHERE note = 'secret'", "SELECT * FROM 'https://host/a.csv'"] {
        assert_eq!(without_password(sql), sql);
    }
}
