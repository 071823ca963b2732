//! Statements of clients on a coordinator: each is listed while it runs, logged and counted when it ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use stoa_engine::{Error, Session, error_without_password, without_password};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, Result};

use crate::ClusterAdmin;
use crate::admin::freshness;

/// Bytes of a text that the log shows.
const SHOWN: usize = 1000;

/// See the module.
#[derive(Clone)]
pub(crate) struct Statements {
    pub admin: Arc<ClusterAdmin>,
    slow: Arc<RwLock<Duration>>,
    closed: Arc<AtomicBool>,
}

impl Statements {
    pub fn new(admin: Arc<ClusterAdmin>, slow: Duration) -> Statements {
        let threshold = Arc::new(RwLock::new(slow));
        let own = threshold.clone();
        admin.settings.node.register_seconds("long_query_time", slow, move |time| *own.write() = time);
        Statements { admin, slow: threshold, closed: Arc::default() }
    }

    /// Takes no more statements.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }

    /// Whether it takes no more.
    pub fn closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    /// Runs a call of a client. What is logged meanwhile carries its number in the process list.
    pub fn run(
        &self,
        user: &str,
        session: &Session,
        sql: &str,
        cancelled: &Cancelled,
        run: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        if self.closed() {
            return Err(Failure::new(FailureKind::Retryable, "this coordinator is shutting down"));
        }
        // A client that is refused must still be able to end its transaction.
        if !ends_transaction(sql) {
            if is_diagnostic(sql) {
                freshness::admit_diagnosis(&self.admin, user)?;
            } else {
                freshness::admit_statement(&self.admin, cancelled)?;
            }
            self.admin.wait_for_clock()?;
        }
        let store = session.store();
        let listed = session.activity().begin(&*store, sql, &cancelled.clone().into()).map_err(Error::into_failure)?;
        let _span = tracing::info_span!("statement", id = listed.id, user, database = store.database_name()).entered();
        let began = Instant::now();
        let outcome = session.check_login().map_err(Error::into_failure).and_then(|()| run());
        let took = began.elapsed();
        let word = match &outcome {
            Ok(()) => "done",
            Err(failure) if failure.kind == FailureKind::Cancelled => "cancelled",
            Err(_) => "failed",
        };
        metrics::counter!("stoa_statements_total", "outcome" => word).increment(1);
        metrics::histogram!("stoa_statement_seconds").record(took.as_secs_f64());
        match &outcome {
            Err(failure) if failure.kind == FailureKind::Denied => {
                tracing::info!(sql = line(sql), ?took, error = %printable(&failure.to_string()), "{word}");
            }
            Err(failure) => {
                let error = printable(&error_without_password(sql, failure.to_string()));
                tracing::info!(sql = line(sql), ?took, %error, "{word}");
            }
            Ok(()) if took > *self.slow.read() => tracing::warn!(sql = line(sql), ?took, "slow statement"),
            Ok(()) => tracing::debug!(sql = line(sql), ?took, "{word}"),
        }
        outcome
    }
}

/// Whether a text is one statement that shows the state of the cluster, or one with which drivers connect.
fn is_diagnostic(sql: &str) -> bool {
    let is_any = |word: Option<&str>, of: &[&str]| word.is_some_and(|word| of.iter().any(|one| word.eq_ignore_ascii_case(one)));
    let words = sql.split(|c: char| c == ';' || c == '=' || c.is_whitespace());
    let mut words = words.filter(|word| !word.is_empty() && !word.eq_ignore_ascii_case("FULL"));
    let (verb, object) = (words.next(), words.next());
    let shows = is_any(verb, &["SHOW"])
        && is_any(object, &["LEAVES", "AGGREGATORS", "PARTITIONS", "CLUSTER", "REBALANCE", "PROCESSLIST"]);
    let connects = is_any(verb, &["SET"]) && is_any(object, &["NAMES", "AUTOCOMMIT"]);
    (shows || connects) && !sql.trim_end().trim_end_matches(';').contains([';', ',', '('])
}

fn ends_transaction(sql: &str) -> bool {
    let keywords = ["", "COMMIT", "ROLLBACK", "END", "ABORT", "WORK", "TRANSACTION"];
    sql.split(|c: char| c == ';' || c.is_whitespace())
        .all(|word| keywords.iter().any(|keyword| word.eq_ignore_ascii_case(keyword)))
}

/// A text as one line of a log.
fn line(sql: &str) -> String {
    let mut line = printable(&without_password(sql));
    line.truncate(line.floor_char_boundary(SHOWN));
    line
}

/// A text without line breaks and the credentials of URLs.
fn printable(text: &str) -> String {
    stoa_sql::redact_urls(text).replace(|c: char| c.is_control() || c.is_whitespace(), " ")
}
