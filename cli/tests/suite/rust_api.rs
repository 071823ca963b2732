//! The documented Rust API, beyond the examples of its page.

use stoa::engine::{self, Engine};
use stoa::{Cause, FailureKind};
use stoa_client as client;

// Auto traits depend on private fields, which the API listing does not see.
const _: () = {
    const fn send<T: Send + Unpin>() {}
    const fn send_and_sync<T: Send + Sync + Unpin>() {}
    send_and_sync::<(Engine, engine::EngineBuilder, engine::Setup, engine::Session, engine::Prepared<'_>)>();
    send_and_sync::<(engine::Parameter, engine::ResultSet, engine::Outcome, engine::CancelToken)>();
    send_and_sync::<(stoa::Error, stoa::Failure, stoa_exec::QueryResult, stoa_exec::Progress)>();
    send_and_sync::<(client::Client, client::ClientBuilder, client::Options, client::Prepared, client::Parameter)>();
    send_and_sync::<(client::Rows, client::Output, client::Part, client::Cancelled, client::AdminCommand)>();
    send::<(client::Loader, Box<dyn stoa_engine::Rows>)>();
};

fn rows(result: stoa::Result<engine::ResultSet>) -> usize {
    result.unwrap().batches.iter().map(arrow::array::RecordBatch::num_rows).sum()
}

#[test]
fn sessions_have_separate_transactions_and_outlive_the_engine() {
    let directory = tempfile::tempdir().unwrap();
    let builder = Engine::builder(directory.path()).threads(0);
    let engine = builder.clone().open().unwrap();
    let (writer, reader) = (engine.session(), engine.session());
    drop(engine);
    assert_eq!(writer.execute("CREATE TABLE t (a INT PRIMARY KEY); BEGIN; INSERT INTO t VALUES (1), (2)").unwrap(), 2);
    assert_eq!(writer.execute("SELECT 1").unwrap(), 0);
    assert_eq!((rows(writer.query("SELECT * FROM t")), rows(reader.query("SELECT * FROM t"))), (2, 0));
    drop(writer);
    assert_eq!(reader.execute("INSERT INTO t VALUES (1)").unwrap(), 1);
    assert!(builder.clone().open().is_err_and(|error| error.to_string().contains("in use")));
    drop(reader);
    assert_eq!(rows(builder.open().unwrap().session().query("SELECT * FROM t")), 1);
}

#[test]
fn parameters_results_and_errors() {
    let directory = tempfile::tempdir().unwrap();
    let session = Engine::builder(directory.path()).threads(2).open().unwrap().session();
    let sql = "SELECT 1 WHERE ? AND ? = 18446744073709551615 AND ? = 0.5 AND hex(?) = 'FF' AND ? IS NULL AND year(CAST(? AS DATE)) = 2024";
    let values = [true.into(), u64::MAX.into(), 0.5.into(), b"\xff"[..].into(), None::<i64>.into(), "2024-02-29".into()];
    let prepared = session.prepare(sql).unwrap();
    assert_eq!(rows(prepared.query(&values)), 1);
    assert_eq!(prepared.query(&values[1..]).unwrap_err().into_failure().kind, FailureKind::User);
    assert_eq!(rows(session.query("SELECT 1; SELECT * FROM generate_series(1, 1000000)")), 1_000_000);
    assert_eq!(session.query("SELECT * FROM missing").unwrap_err().into_failure().cause, Cause::NoTable);
    assert_eq!(session.query("SET @a = 1").unwrap_err().to_string(), "the statement does not return rows");
}

#[test]
fn a_missing_ca_file_does_not_fall_back_to_plain_text() {
    let directory = tempfile::tempdir().unwrap();
    let builder = client::Client::builder(Vec::<String>::new()).tls_ca(directory.path().join("missing.pem"));
    assert!(builder.connect().is_err_and(|failure| failure.message.contains("missing.pem")));
}
