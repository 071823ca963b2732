//! Streams and shared plans, on an embedded store.

use arrow::array::{ArrayRef, AsArray, StringViewArray};
use parking_lot::Mutex;
use stoa_columnstore::Options;
use stoa_error::Cause;
use stoa_exec::{Progress, Settings};
use stoa_plan::{DataType, Literal, Value};
use stoa_sql::{Dialect, Zone};

use super::*;
use crate::writes::compile::{Compiled, StreamSpec, compile, compile_stream};
use crate::writes::run::run;
use crate::{Embedded, Outcome, Session};

const TABLE: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(3) NOT NULL, n INT DEFAULT 7, twice INT AS (id * 2), CHECK (id <> 13))";

fn open() -> (tempfile::TempDir, Session) {
    let folder = tempfile::tempdir().unwrap();
    let session =
        Session::new(Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap()));
    text(&session, TABLE);
    (folder, session)
}

/// The first value of the last result.
fn text(session: &Session, sql: &str) -> String {
    let mut last = String::new();
    let mut each = |outcome| {
        if let Outcome::Rows { batches, .. } = outcome {
            last = batches[0].column(0).as_string_view().value(0).to_owned();
        }
        Ok::<(), Error>(())
    };
    session.run(sql, &CancelToken::default(), &Progress::default(), &mut each).unwrap();
    last
}

fn contents(session: &Session) -> String {
    text(session, "SELECT coalesce(string_agg(concat_ws(':', id, s, n, twice), ' ' ORDER BY id), '') FROM t")
}

/// A stream of the columns `s` and `id`, both as strings.
fn stream(session: &Session, on_duplicate: OnDuplicate, destination: Destination) -> WriteStream {
    let (table, columns) = (session.store().table("t").unwrap(), &[(1, DataType::Utf8), (0, DataType::Utf8)]);
    let spec = StreamSpec { table, columns, on_duplicate, set_list: None, dialect: Dialect::Stoa, zone: Zone::UTC };
    let plan = Arc::new(compile_stream(session.writes().queries(), spec).unwrap());
    WriteStream::open(&session.writes(), plan, destination, &CancelToken::default()).unwrap()
}

fn batch(rows: &[(Option<&str>, &str)]) -> RecordBatch {
    let s: ArrayRef = Arc::new(StringViewArray::from_iter(rows.iter().map(|(s, _)| *s)));
    let id: ArrayRef = Arc::new(StringViewArray::from_iter_values(rows.iter().map(|(_, id)| id)));
    RecordBatch::try_from_iter([("s", s), ("id", id)]).unwrap()
}

#[test]
fn rows_get_casts_defaults_and_generated_columns_at_every_destination() {
    let (_folder, session) = open();
    let insert = |destination, id: &str| {
        let mut rows: Box<dyn Rows> = Box::new(stream(&session, OnDuplicate::Refuse, destination));
        rows.push(&batch(&[(Some("a"), id)])).unwrap();
        assert_eq!(rows.finish().unwrap(), 1);
    };
    insert(Destination::Table, "1");
    insert(Destination::Load(session.store().rows("t").unwrap()), "2");
    text(&session, "BEGIN");
    insert(Destination::Table, "3");
    assert_eq!(contents(&session), "1:a:7:2 2:a:7:4 3:a:7:6");
    text(&session, "ROLLBACK");

    let mut replacing = stream(&session, OnDuplicate::Replace, Destination::Caller);
    replacing.push(&batch(&[(Some("b"), "2"), (Some("c"), "4")])).unwrap();
    replacing.apply(&mut *session.store().begin().unwrap()).unwrap();
    let mut transaction = session.store().begin().unwrap();
    let counts = replacing.apply(&mut *transaction).unwrap();
    transaction.commit(&CancelToken::default()).unwrap();
    assert_eq!((counts.proposed, counts.inserted, counts.updated), (2, 2, 1));
    assert_eq!(contents(&session), "1:a:7:2 2:b:7:4 4:c:7:8");
}

#[test]
fn errors_name_the_position_in_the_source() {
    let (_folder, session) = open();
    let error = |second: (Option<&str>, &str)| {
        let mut rows = stream(&session, OnDuplicate::Refuse, Destination::Table);
        rows.push(&batch(&[(Some("a"), "1")])).unwrap();
        rows.number_rows("b.csv", RowNames::LINES, 40);
        rows.push(&batch(&[(Some("a"), "2"), second])).and_then(|()| rows.close()).unwrap_err().to_string()
    };
    assert_eq!(error((Some("a"), "x")), "table 't', column 'id', line 41: 'x' is not a valid INT");
    assert_eq!(error((None, "3")), "table 't', column 's', line 41: NULL in a NOT NULL column");
    let duplicate = error((Some("a"), "1"));
    assert!(duplicate.starts_with("b.csv: ") && duplicate.contains("line 41"), "{duplicate}");
    assert_eq!(contents(&session), "");
}

#[test]
fn bad_rows_go_to_the_callback_in_order() {
    let (_folder, session) = open();
    let (mut rows, bad) = (stream(&session, OnDuplicate::Refuse, Destination::Table), Arc::new(Mutex::new(vec![])));
    let noted = bad.clone();
    rows.on_bad_row(Box::new(move |_, row| {
        noted.lock().push((row.position.first, row.column, row.value, row.cause));
        Ok(())
    }));
    let a = Some("a");
    rows.push(&batch(&[(a, "13"), (a, "1"), (Some("long"), "2"), (a, "x"), (None, "3"), (a, "4"), (a, "3000000000")])).unwrap();
    assert_eq!(rows.close().unwrap().inserted, 2);
    let some = |text: &str| Some(text.to_owned());
    let expected = [
        (1, None, None, Cause::FailedCheck),
        (3, some("s"), some("long"), Cause::TooLong),
        (4, some("id"), some("x"), Cause::WrongNumber),
        (5, some("s"), None, Cause::NullValue),
        (7, some("id"), some("3000000000"), Cause::OutOfRange),
    ];
    assert_eq!(*bad.lock(), expected);
    assert_eq!(contents(&session), "1:a:7:2 4:a:7:8");
}

#[test]
fn a_plan_runs_again_with_other_rows_and_values() {
    let (_folder, session) = open();
    let (writes, cancel) = (&session.writes(), CancelToken::default());
    let int = |value| Literal { ty: DataType::Int64, value: Value::Int(value) };
    let string = |text: &str| Literal { ty: DataType::Utf8, value: Value::Str(text.to_owned()) };

    let insert = &stoa_sql::parse("INSERT INTO t (id, s) VALUES (1, 'a') ON DUPLICATE KEY UPDATE n = n + 1").unwrap()[0];
    let Compiled { plan, rows } = compile(writes.queries(), insert).unwrap();
    run(writes, &plan, &[], rows.as_ref(), &cancel).unwrap();
    let Source::Literals(decoder) = &plan.source else { panic!("the rows are literals") };
    assert!(decoder.read(&[int(1 << 40), string("b")]).is_none());
    run(writes, &plan, &[], decoder.read(&[int(1), string("b"), int(2), string("c")]).as_ref(), &cancel).unwrap();
    assert_eq!(contents(&session), "1:a:8:2 2:c:7:4");
    assert_eq!(plan.queries().len(), 3, "the SET list, and the rules of new and updated rows");
}
