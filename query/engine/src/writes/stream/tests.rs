//! Streams and shared plans, on an embedded store.

use arrow::array::{ArrayRef, AsArray, NullArray, StringViewArray};
use stoa_columnstore::Options;
use stoa_exec::Settings;
use stoa_plan::{DataType, Literal, Value};

use super::*;
use crate::write_plan::Source;
use crate::writes::compile::{Compiled, compile};
use crate::writes::run::run;
use crate::{Embedded, Outcome, Session};

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(3) NOT NULL, n INT DEFAULT (length(database()) * 0 + 7), twice INT AS (id * 2), CHECK (id <> 13))";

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

fn staged(session: &Session, on_duplicate: OnDuplicate) -> WriteStream {
    WriteStream::staged(&session.writes(), session.store().table("t").unwrap(), on_duplicate, &CancelToken::default())
}

/// Rows with the columns `s` and `id`, both as strings.
fn batch(rows: &[(Option<&str>, &str)]) -> RecordBatch {
    let s: ArrayRef = Arc::new(StringViewArray::from_iter(rows.iter().map(|(s, _)| *s)));
    let id: ArrayRef = Arc::new(StringViewArray::from_iter_values(rows.iter().map(|(_, id)| id)));
    let omitted: ArrayRef = Arc::new(NullArray::new(rows.len()));
    RecordBatch::try_from_iter([("id", id), ("s", s), ("n", omitted.clone()), ("twice", omitted)]).unwrap()
}

#[test]
fn rows_get_casts_defaults_and_generated_columns_at_every_destination() {
    let (_folder, session) = open();
    let insert = |mut rows: Box<dyn Rows>, id: &str| {
        rows.push(&batch(&[(Some("a"), id)])).unwrap();
        assert_eq!(rows.finish().unwrap(), 1);
    };
    insert(session.load("t").unwrap(), "1");
    insert(session.keep_rules(session.store().rows("t").unwrap()), "2");
    text(&session, "BEGIN");
    insert(session.load("t").unwrap(), "3");
    assert_eq!(contents(&session), "1:a:7:2 2:a:7:4 3:a:7:6");
    text(&session, "ROLLBACK");

    let mut replacing = staged(&session, OnDuplicate::Replace);
    replacing.push(&batch(&[(Some("b"), "2"), (Some("c"), "4")])).unwrap();
    replacing.apply(&mut *session.store().begin().unwrap()).unwrap();
    let mut transaction = session.store().begin().unwrap();
    assert_eq!(replacing.apply(&mut *transaction).unwrap(), 3);
    transaction.commit(&CancelToken::default()).unwrap();
    assert_eq!(contents(&session), "1:a:7:2 2:b:7:4 4:c:7:8");
}

#[test]
fn staged_rows_are_converted_for_an_altered_table() {
    for (on_duplicate, first) in [(OnDuplicate::Replace, "1:b:7:2"), (OnDuplicate::Skip, "1:a:7:2")] {
        let (_folder, session) = open();
        text(&session, "INSERT INTO t (id, s) VALUES (1, 'a')");
        let mut rows = staged(&session, on_duplicate);
        rows.push(&batch(&[(Some("b"), "1"), (Some("c"), "2")])).unwrap();
        for change in ["ADD x INT DEFAULT 5 FIRST", "MODIFY n BIGINT AFTER x"] {
            text(&session, &format!("ALTER TABLE t {change}"));
            rows.apply(&mut *session.store().begin().unwrap()).unwrap();
        }
        Box::new(rows).finish().unwrap();
        assert_eq!(contents(&session), format!("{first} 2:c:7:4"));
        assert_eq!(text(&session, "SELECT concat(sum(x)) FROM t"), "10");
    }
}

#[test]
fn errors_name_the_position_in_the_source() {
    let (_folder, session) = open();
    let error = |second: (Option<&str>, &str)| {
        let mut rows = Box::new(staged(&session, OnDuplicate::Refuse));
        rows.push(&batch(&[(Some("a"), "1")])).unwrap();
        rows.number_rows("b.csv", RowNames::LINES, 40);
        rows.push(&batch(&[(Some("a"), "2"), second])).and_then(|()| rows.finish()).unwrap_err().to_string()
    };
    assert_eq!(error((Some("a"), "x")), "table 't', column 'id', line 41: 'x' is not a valid INT");
    assert_eq!(error((None, "3")), "table 't', column 's', line 41: NULL in a NOT NULL column");
    assert_eq!(error((Some("a"), "2000000000")), "table 't', column 'twice', line 41: '4000000000' is not a valid INT");
    let duplicate = error((Some("a"), "1"));
    assert!(duplicate.starts_with("b.csv: ") && duplicate.contains("line 41"), "{duplicate}");
    assert_eq!(contents(&session), "");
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
    assert!(decoder.read(&[int(1 << 40), string("b")], &[]).is_none());
    run(writes, &plan, &[], decoder.read(&[int(1), string("b"), int(2), string("c")], &[]).as_ref(), &cancel).unwrap();
    assert_eq!(contents(&session), "1:a:8:2 2:c:7:4");
    assert_eq!(plan.queries().len(), 3, "the SET list, and the rules of new and updated rows");
}
