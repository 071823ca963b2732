//! Statements of all sessions of a store: those that run, and the last ones that ended with what each did, for `information_schema`.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray, TimestampMicrosecondArray};
use arrow::util::display::array_value_to_string;
use parking_lot::Mutex;
use stoa_admin::{DEFAULT_POOL, ResourcePools};
use stoa_exec::Profile;
use stoa_exec::context::profile::NodeProfile;
use stoa_plan::{Node, Phase, Query};

use crate::plan_json::profile_json;
use crate::sessions::registry::Registry;
use crate::{Outcome, Result, text_table};

/// Statements that are kept.
const KEPT: usize = 200;
/// Bytes of a text that are kept.
const TEXT: usize = 16 << 10;
/// A statement that is done sooner is not kept: there may be many thousands of them a second.
pub(crate) const LEAST: Duration = Duration::from_millis(1);
/// The plan of a query that takes so long is kept.
const SLOW: Duration = Duration::from_millis(10);

/// A statement that has ended.
#[derive(Debug, Default)]
pub(crate) struct Ended {
    pub number: u64,
    pub user: String,
    pub database: String,
    pub text: String,
    /// When it began, in microseconds since 1970.
    pub began: i64,
    pub time: Duration,
    pub error: Option<String>,
    /// What its last query did.
    pub ran: Option<Ran>,
    /// The same as JSON, made when it is asked for.
    pub json: OnceLock<Option<String>>,
}

/// What a query did.
#[derive(Clone, Debug)]
pub(crate) struct Ran {
    pub profile: Arc<Profile>,
    /// Of a slow one.
    pub plan: Option<Arc<Query>>,
    /// It read a table on which its user lacks SELECT.
    pub is_restricted: bool,
}

impl Ran {
    pub fn new(plan: &Query, profile: &Profile, is_restricted: bool) -> Ran {
        Ran { plan: (profile.wall >= SLOW).then(|| Arc::new(plan.clone())), profile: Arc::new(profile.clone()), is_restricted }
    }
}

impl Ended {
    fn profile(&self) -> Option<&str> {
        let made = || self.ran.as_ref().and_then(|ran| Some(profile_json(ran.plan.as_ref()?, &ran.profile)));
        self.json.get_or_init(made).as_deref()
    }
}

/// A text as others may see it, without passwords.
#[must_use]
pub fn without_password(text: &str) -> String {
    if has_password(text) { "(a statement with a password)".to_owned() } else { text.to_owned() }
}

/// The error of a statement for lists and logs. A syntax error may quote a misplaced password.
#[must_use]
pub fn error_without_password(text: &str, error: String) -> String {
    if has_password(text) { "(the error of a statement with a password)".to_owned() } else { error }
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
    ended: Mutex<VecDeque<Arc<Ended>>>,
    sessions: Arc<Registry>,
    done: AtomicU64,
    failed: AtomicU64,
    nanos: AtomicU64,
    /// By the ID of a materialized view.
    view_hits: Mutex<HashMap<u64, u64>>,
}

impl History {
    /// The sessions of the process.
    #[doc(hidden)]
    pub fn sessions(&self) -> &Arc<Registry> {
        &self.sessions
    }

    /// Adds a statement that took so long, if it is worth it.
    pub(crate) fn add(&self, time: Duration, error: Option<String>, describe: impl FnOnce() -> Ended) {
        let count = if error.is_some() { &self.failed } else { &self.done };
        count.fetch_add(1, Ordering::Relaxed);
        self.nanos.fetch_add(time.as_nanos() as u64, Ordering::Relaxed);
        if time < LEAST && error.is_none() {
            return;
        }
        let mut ended = describe();
        let error = error.map(|error| error_without_password(&ended.text, error));
        ended.text = without_password(&ended.text);
        ended.text.truncate(ended.text.floor_char_boundary(TEXT));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        ended.began = i64::try_from(now.saturating_sub(time).as_micros()).unwrap_or_default();
        (ended.time, ended.error) = (time, error);
        let mut kept = self.ended.lock();
        if kept.len() >= KEPT {
            kept.pop_front();
        }
        kept.push_back(Arc::new(ended));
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
        let [done, failed, nanos] = [&self.done, &self.failed, &self.nanos].map(|count| count.load(Ordering::Relaxed));
        StatementCounts { done, failed, time: Duration::from_nanos(nanos) }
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
        self.listing_for(sees, true)
    }

    /// The statements that a session may see.
    ///
    /// # Errors
    /// As [`History::listing`].
    #[doc(hidden)]
    pub fn visible_to(&self, auth: &crate::authorization::context::AuthContext<'_>) -> Result<RecordBatch> {
        let sees_all = auth.sees_all_users();
        self.listing_for(&|owner| sees_all || auth.is_user(owner), auth.is_administrator())
    }

    /// As [`History::listing`]. Only an administrator sees the plans and counters of queries over tables that their user may not read.
    ///
    /// # Errors
    /// As [`History::listing`].
    #[doc(hidden)]
    pub fn listing_for(&self, sees: &dyn Fn(&str) -> bool, is_administrator: bool) -> Result<RecordBatch> {
        let is_shown = |ran: &&Ran| is_administrator || !ran.is_restricted;
        let all: Vec<Arc<Ended>> = self.ended.lock().iter().rev().filter(|ended| sees(&ended.user)).cloned().collect();
        let texts = |of: &dyn Fn(&Ended) -> Option<&str>| {
            Arc::new(all.iter().map(|ended| of(ended)).collect::<StringViewArray>()) as ArrayRef
        };
        let numbers = |of: &dyn Fn(&Ended) -> Option<u64>| {
            let number = |ended: &Arc<Ended>| of(ended).map(|number| i64::try_from(number).unwrap_or(i64::MAX));
            Arc::new(all.iter().map(number).collect::<Int64Array>()) as ArrayRef
        };
        let counts = |of: fn(&Profile) -> u64| numbers(&|ended| ended.ran.as_ref().filter(is_shown).map(|ran| of(&ran.profile)));
        let times = TimestampMicrosecondArray::from_iter_values(all.iter().map(|ended| ended.began));
        let time = |at| array_value_to_string(&times, at).unwrap_or_default().replace('T', " ");
        let began = Arc::new(StringViewArray::from_iter_values((0..all.len()).map(time)));
        let columns: [(&str, ArrayRef); 13] = [
            ("ID", numbers(&|ended| Some(ended.number))),
            ("USER", texts(&|ended| Some(&ended.user))),
            ("DB", texts(&|ended| Some(&ended.database))),
            ("BEGAN", began),
            ("MICROSECONDS", numbers(&|ended| Some(u64::try_from(ended.time.as_micros()).unwrap_or(u64::MAX)))),
            ("MEMORY_BYTES", counts(|profile| profile.peak_memory)),
            ("ROWS_READ", counts(Profile::rows_scanned)),
            ("BYTES_READ", counts(Profile::bytes_read)),
            ("SEGMENTS_SKIPPED", counts(|profile| profile.skipped().0)),
            ("BLOCKS_SKIPPED", counts(|profile| profile.skipped().1)),
            ("ERROR", texts(&|ended| ended.error.as_deref())),
            ("INFO", texts(&|ended| Some(&ended.text))),
            ("PROFILE", texts(&|ended| ended.ran.as_ref().filter(is_shown).and_then(|_| ended.profile()))),
        ];
        let columns = columns.map(|(name, column)| (name, column, true));
        Ok(RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?)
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
