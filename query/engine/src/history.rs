//! Statements of all sessions of a store: those that run, and those that have ended with what each did, for `information_schema`.
//!
//! [`without_password`] is the one way from a client's text into a list, a digest, the stored history or the statement log.

pub(crate) mod counts;
mod digest;
mod log;
pub(crate) mod pages;
mod record;
pub(crate) mod store;
mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod writer;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_admin::{DEFAULT_POOL, ResourcePools};
use stoa_error::{Failure, FailureKind};
use stoa_exec::Profile;
use stoa_exec::context::profile::NodeProfile;
use stoa_plan::{Node, Phase, Query};
use stoa_sql::redact_urls;

pub(crate) use self::counts::Ending;
pub(crate) use self::store::Finished;
use self::store::HistoryStore;
use crate::plan_json::profile_json;
use crate::sessions::registry::Registry;
use crate::{Outcome, Result, text_table};

/// A statement that is done sooner is only counted: there may be many thousands of them a second.
pub(crate) const LEAST: Duration = Duration::from_millis(1);
/// The profile of a query that takes so long is kept, unless it has more bytes.
const PROFILED: (Duration, usize) = (Duration::from_millis(10), 256 << 10);
/// Bytes of a text or an error that the log shows.
const LOGGED: usize = 1000;
/// Stands for a text with a secret, and counts as one.
pub(crate) const HIDDEN: &str = "(a statement with a password)";

/// What a query did.
#[derive(Clone, Debug)]
pub(crate) struct Ran {
    /// Of its result.
    pub rows: u64,
    memory: u64,
    /// Rows read, bytes read, segments skipped and blocks skipped.
    scanned: [u64; 4],
    /// Of a slow one, as JSON.
    profile: Option<String>,
    /// It read a table on which its user lacks SELECT.
    is_restricted: bool,
}

impl Ran {
    pub fn new(plan: &Query, profile: &Profile, is_restricted: bool) -> Ran {
        let (segments, blocks) = profile.skipped();
        Ran {
            rows: profile.nodes.get(&plan.root.id.0).map_or(0, |root| root.rows),
            memory: profile.peak_memory,
            scanned: [profile.rows_scanned(), profile.bytes_read(), segments, blocks],
            profile: (profile.wall >= PROFILED.0).then(|| profile_json(plan, profile)).filter(|json| json.len() <= PROFILED.1),
            is_restricted,
        }
    }
}

fn micros_since_epoch(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs().saturating_mul(1_000_000).saturating_add(since.subsec_micros().into())
}

/// Logs a client's statement that has ended.
pub(crate) fn log_statement(text: &str, took: Duration, failure: Option<&Failure>, slow: Duration) {
    let line =
        |text: String| text[..text.floor_char_boundary(LOGGED)].replace(|c: char| c.is_control() || c.is_whitespace(), " ");
    let sql = || line(without_password(text));
    match failure {
        Some(failure) => {
            // A refusal names privileges, and quotes no part of the statement.
            let quoted = if failure.kind == FailureKind::Denied { "" } else { text };
            let error = || line(error_without_password(quoted, failure.to_string()));
            tracing::info!(sql = sql(), ?took, error = %error(), "{}", Ending::of_error(failure.kind).name());
        }
        None if took > slow => tracing::warn!(sql = sql(), ?took, "slow statement"),
        None => tracing::debug!(sql = sql(), ?took, "done"),
    }
}

/// A text as others may see it, without passwords, credentials and the secret parts of URLs.
#[must_use]
pub fn without_password(text: &str) -> String {
    if has_password(text) { HIDDEN.to_owned() } else { redact_urls(text) }
}

/// The error of a statement for lists and logs. A syntax error may quote a misplaced password.
#[must_use]
#[allow(clippy::needless_pass_by_value, reason = "the signature is released")]
pub fn error_without_password(text: &str, error: String) -> String {
    if has_password(text) { "(the error of a statement with a password)".to_owned() } else { redact_urls(&error) }
}

/// Whether a text in upper case has DuckDB's CREATE SECRET, or gives a string to a name that suggests a secret.
fn sets_secret(upper: &str) -> bool {
    let creates = |(at, _): (usize, &str)| {
        ["CREATE", "REPLACE", "PERSISTENT", "TEMPORARY", "TEMP"].iter().any(|word| upper[..at].trim_end().ends_with(word))
    };
    let has_string = |(at, _): (usize, &str)| {
        // A short distance keeps the search linear.
        let after = upper.as_bytes()[at..].iter().take(200).skip_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_');
        let is_gap = |byte: &&u8| byte.is_ascii_whitespace() || b"=:>(".contains(byte);
        after.clone().next().is_some_and(|byte| is_gap(&byte))
            && after.clone().find(|byte| !is_gap(byte)).is_some_and(|byte| b"'\"$".contains(byte))
    };
    let names = ["SECRET", "CREDENTIAL", "ACCESS_KEY", "API_KEY", "SESSION_TOKEN"];
    upper.contains("SECRET") && upper.match_indices("SECRET").any(creates)
        || names.iter().any(|name| upper.contains(name) && upper.match_indices(name).any(has_string))
}

/// Whether a text may contain a password or credentials. It is not parsed, because mistyped statements contain passwords too.
#[must_use]
pub fn has_password(text: &str) -> bool {
    let upper = text.to_ascii_uppercase();
    let defines_user = || {
        let mut found = upper.match_indices("USER").filter(|(at, _)| !upper[at + 4..].starts_with(['_', 'S']));
        found.any(|(at, _)| ["CREATE", "ALTER"].iter().any(|verb| upper[..at].trim_end().ends_with(verb)))
    };
    upper.contains("IDENTIFIED")
        || upper.contains("PASSWORD")
        || upper.contains("USER") && defines_user()
        || sets_secret(&upper)
        || stoa_sql::has_credentials(text)
}

/// How many statements have ended, and the time that they took together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatementCounts {
    /// Those without an error.
    pub done: u64,
    /// Those with one.
    pub failed: u64,
    /// Of all.
    pub time: Duration,
}

/// See the module.
#[derive(Default)]
pub struct History {
    store: Arc<HistoryStore>,
    sessions: Arc<Registry>,
    /// By the ID of a materialized view.
    view_hits: Mutex<HashMap<u64, u64>>,
}

impl History {
    /// The sessions of the process.
    #[doc(hidden)]
    pub fn sessions(&self) -> &Arc<Registry> {
        &self.sessions
    }

    /// The statements that have ended.
    #[doc(hidden)]
    pub fn store(&self) -> &Arc<HistoryStore> {
        &self.store
    }

    /// Counts a statement. With an `id`, it gets an entry of its own too.
    pub(crate) fn add(&self, finished: &Finished<'_>, id: Option<impl FnOnce() -> u64>) {
        if let (Some(digest), Some(id)) = (self.store.count(finished), id) {
            self.store.keep(finished, digest, id(), self.sessions.issued());
        }
    }

    /// Counts one hit for each materialized view of which a query has read a state.
    pub fn count_view_hits(&self, query: &Query, profile: &Profile) {
        if !profile.nodes.values().any(NodeProfile::read_view_states) {
            return;
        }
        let mut views = BTreeSet::new();
        for root in query.plans() {
            root.walk(&mut |plan| {
                if let Node::Aggregate(aggregate) = &plan.node
                    && let Phase::View(id) = aggregate.phase
                    && profile.nodes.get(&plan.id.0).is_some_and(NodeProfile::read_view_states)
                {
                    views.insert(id);
                }
            });
        }
        let mut hits = self.view_hits.lock();
        views.into_iter().for_each(|id| *hits.entry(id).or_default() += 1);
    }

    /// The hits of a materialized view since the process began.
    pub(crate) fn view_hits(&self, id: u64) -> u64 {
        self.view_hits.lock().get(&id).copied().unwrap_or(0)
    }

    /// What has ended since the process began.
    #[must_use]
    pub fn counts(&self) -> StatementCounts {
        let counts::StatementMetrics { endings: [done, failed, cancelled], time, .. } = self.store.metrics();
        StatementCounts { done, failed: failed + cancelled, time }
    }

    /// How many statements run.
    #[must_use]
    pub fn statements_running(&self) -> usize {
        self.sessions.running()
    }

    /// The statements that ended last of users that `sees` lets pass, in columns with the names that `information_schema` has for them.
    ///
    /// # Errors
    /// If there is no memory for them.
    pub fn listing(&self, sees: &dyn Fn(&str) -> bool) -> Result<RecordBatch> {
        self.store.latest(&|user, _| sees(user), true)
    }

    /// The statements that a session may see.
    ///
    /// # Errors
    /// As [`History::listing`], by the rules of `information_schema.statements`.
    #[doc(hidden)]
    pub fn visible_to(&self, auth: &crate::authorization::context::AuthContext<'_>) -> Result<RecordBatch> {
        let (is_administrator, own) = (auth.is_administrator(), auth.identity());
        self.store.latest(&|user, account| is_administrator || own.is(user, Some(account)), is_administrator)
    }
}

/// The columns of SHOW PROCESSLIST.
pub const PROCESS_COLUMNS: [&str; 7] = ["Id", "User", "Host", "Port", "Database", "Time", "Info"];

/// SHOW PROCESSLIST from [`PROCESS_COLUMNS`] and the resource pool of each row, which is shown if any pools are defined.
///
/// # Errors
/// As [`text_table`].
pub fn process_table(rows: Vec<([String; 7], Option<String>)>, pools: &ResourcePools) -> Result<Outcome> {
    fn append<T: Clone>(row: &[T; 7], last: &T) -> [T; 8] {
        std::array::from_fn(|at| row.get(at).unwrap_or(last).clone())
    }
    if pools.is_empty() {
        return text_table(&PROCESS_COLUMNS, &rows.into_iter().map(|(row, _)| row).collect::<Vec<_>>());
    }
    let rows: Vec<_> =
        rows.into_iter().map(|(row, pool)| append(&row, &pool.unwrap_or_else(|| DEFAULT_POOL.to_owned()))).collect();
    text_table(&append(&PROCESS_COLUMNS, &"Resource_Pool"), &rows)
}
