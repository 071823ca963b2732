//! Statements of clients on a coordinator: which of them it admits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use stoa_engine::Session;
use stoa_engine::internal::run_observed;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, Result};

use crate::ClusterAdmin;
use crate::admin::freshness;

/// See the module.
#[derive(Clone)]
pub(crate) struct Statements {
    pub admin: Arc<ClusterAdmin>,
    closed: Arc<AtomicBool>,
}

impl Statements {
    pub fn new(admin: Arc<ClusterAdmin>) -> Statements {
        Statements { admin, closed: Arc::default() }
    }

    /// Takes no more statements.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }

    /// Whether it takes no more.
    pub fn closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    /// Runs a call of a client.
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
        run_observed(session, sql, cancelled.clone(), run)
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
