//! What every layer needs of a session: its store, client, variables and diagnostics.

pub(crate) mod client;
pub(crate) mod diagnostics;
mod pools;
pub(crate) mod upload;
mod user_variables;
pub(crate) mod variables;

use std::sync::Arc;
use std::time::Duration;

use stoa_exec::{CancelToken, Progress};
use stoa_plan::Collation;
use stoa_plan::types::internal::TypeQuota;
use stoa_sql::Dialect;
use stoa_sql::internal::CastRules;

use self::client::Client;
use self::diagnostics::Diagnostics;
use self::pools::Pools;
use self::variables::global;
use self::variables::shared::SessionVariables;
use crate::authorization::identity::Identity;
use crate::sessions::waits::Waiter;
use crate::{Activity, FileAccess, Result, SessionDefaults, Store};

/// See the module.
#[derive(Clone)]
pub(crate) struct Context {
    /// On the current database.
    pub store: Arc<dyn Store>,
    pub client: Client,
    pub variables: SessionVariables,
    pub diagnostics: Diagnostics,
    pub activity: Arc<Activity>,
    /// The `MAX_EXECUTION_TIME` hint of the statement.
    pub hint: Option<Duration>,
}

impl Context {
    pub fn new(store: Arc<dyn Store>) -> Context {
        Context::with_defaults(global::values(&*store), store)
    }

    /// For the engine's own statements.
    pub fn internal(store: Arc<dyn Store>) -> Context {
        Context::with_defaults(global::internal_values(&*store), store)
    }

    fn with_defaults(defaults: SessionDefaults, store: Arc<dyn Store>) -> Context {
        let (variables, account) = (SessionVariables::new(defaults), Identity::of(store.deployment()).account);
        let activity = store.history().sessions().add(store.deployment().user_name(), account);
        Context { store, client: Client::default(), variables, diagnostics: Diagnostics::default(), activity, hint: None }
    }

    /// The files that the server allows the client. A reloaded allow-list replaces the one that the session began with.
    pub fn file_access(&self) -> FileAccess {
        match (&self.client.file_access, self.store.settings().and_then(|settings| settings.current().allow_lists())) {
            (FileAccess::Below(_), Some(lists)) => FileAccess::Below(lists.files),
            (access, _) => access.clone(),
        }
    }

    pub fn waiter(&self) -> Waiter<'_> {
        Waiter { store: &*self.store, activity: &self.activity }
    }

    pub fn pools(&self) -> Pools<'_> {
        Pools { cx: self }
    }

    /// `collation_server`, if it is in effect; `None`: binary.
    pub(crate) fn server_collation(&self) -> Option<Collation> {
        let collation = self.variables.effective().server_collation;
        collation.filter(|_| !self.has_level_0_nodes()).map(|collation| self.supported_version(collation))
    }

    /// The latest version of a collation that all nodes have.
    pub(crate) fn supported_version(&self, collation: Collation) -> Collation {
        if self.store.deployment().lacks_collation_weights() { collation.in_version_1() } else { collation }
    }

    /// The collation of new tables in the database of a store; `None`: binary.
    pub(crate) fn default_collation(&self, store: &dyn Store) -> Option<Collation> {
        store.collation().or_else(|| self.server_collation()).filter(|collation| !collation.is_binary())
    }

    /// Whether the cluster may have nodes that know neither collations nor the `mysql_*` variables.
    pub(crate) fn has_level_0_nodes(&self) -> bool {
        // Indexes need the same feature level.
        !self.store.deployment().supports_indexes()
    }

    /// What the session and its user may add to the type registry.
    pub(crate) fn type_quota(&self) -> &TypeQuota {
        self.activity.types.get_or_init(|| TypeQuota::new(Identity::of(self.store.deployment()).key()))
    }

    /// A defect in one statement is that statement's error: the process and the others live on, and all they share is immutable.
    pub(crate) fn catch_panic<T>(&self, run: impl FnOnce() -> Result<T>) -> Result<T> {
        let defect =
            || stoa_exec::Error::Internal("unexpected failure in this query; please report it with the query text".into()).into();
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)).unwrap_or_else(|_| Err(defect()))
    }

    /// Plans and runs a statement, again when a table is altered under it. What fails so has had no effect.
    pub(crate) fn with_replan<T>(&self, cancel: &CancelToken, mut run: impl FnMut() -> Result<T>) -> Result<T> {
        let mut tries = self.store.retry_limit().tries();
        loop {
            match self.catch_panic(&mut run) {
                Err(error) if error.is_altered() => {
                    if tries.after_alter(error, cancel)? {
                        self.store.deployment().send_definitions();
                    }
                }
                done => return done,
            }
        }
    }

    /// The progress of the statement that runs, for the queries that it consists of.
    pub(crate) fn progress(&self) -> Progress {
        self.activity.followed()
    }

    /// The cancellation token of the running statement, for work outside the executor such as planning.
    pub(crate) fn cancel_token(&self) -> CancelToken {
        self.activity.cancel()
    }

    /// The casts of a dialect in the session's zone.
    pub(crate) fn casts(&self, dialect: Dialect) -> CastRules {
        CastRules { dialect: dialect.casts(), zone: self.variables.zone() }
    }

    /// The dialect of the client, for what has no text that names one.
    pub(crate) fn client_dialect(&self) -> Dialect {
        if self.client.mysql { self.mysql_dialect() } else { Dialect::Stoa }
    }

    /// The MySQL dialect with the session's `sql_mode`.
    pub(crate) fn mysql_dialect(&self) -> Dialect {
        let dialect = self.variables.effective().dialect;
        let dialect = dialect.with_collation(dialect.collation().map(|collation| self.supported_version(collation)));
        if dialect != dialect.at_level_0() && self.has_level_0_nodes() { dialect.at_level_0() } else { dialect }
    }
}
