//! What a coordinator offers to clients: sessions on its databases.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use stoa_catalog::{Catalog, FeatureLevel, Privilege};
use stoa_engine::internal::{Account, Accounts, AuthContext, Caller, Principal, admit, log_login};
use stoa_engine::{Error, Outcome, ReplaySafety, Session, Store, existing};
use stoa_exec::{CancelToken, MetricsHistory, Progress};
use stoa_plan::names::{TableName, qualified};
use stoa_replication::internal::Periods;
use stoa_rpc::admin::{AdminCommand, AdminReply};
use stoa_rpc::internal::{DdlOutcome, DdlReply, DdlRequest, DdlStep, Departure, HandOverStep};
use stoa_rpc::ipc::{chunk, one_chunk};
use stoa_rpc::peer::{Decided, ForLeader, ListedProcess, PeerService, PeerStatus};
use stoa_rpc::replication::NodeInfo;
use stoa_rpc::session::{
    Answer, Cancelled, CoordinatorService, Login, MAX_TRANSACTIONS, PreparedService, RANDOM, SessionService, StatementOutcome,
    TableLoad,
};
use stoa_rpc::{Failure, FailureKind, Result};
use stoa_server::calls::{self, ClientLoad};

use crate::admin::freshness;
use crate::admin::probes::Majority;
use crate::cluster::{Cluster, Shared, sessions};
use crate::prepared::ClientStatement;
use crate::statements::Statements;
use crate::{Membership, Processes, accounts};

/// The database of clients that name none.
pub const DEFAULT_DATABASE: &str = "stoa";

/// The user of clients that name none.
pub const ROOT: &str = "root";

/// A coordinator.
#[derive(Clone)]
pub struct Coordinator {
    shared: Shared,
    membership: Arc<Membership>,
    statements: Statements,
}

impl Coordinator {
    /// A coordinator over a catalog and leaves, which lists what runs in `processes` and warns of statements that take longer than
    /// `slow`.
    #[must_use]
    #[allow(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub fn new(shared: Shared, membership: Arc<Membership>, processes: Arc<Processes>, slow: Duration) -> Coordinator {
        processes.connections().bind(&shared.history);
        let history = shared.history.store();
        history.set_options(stoa_engine::internal::HistoryOptions { slow_query: slow, ..history.options() });
        let statements = Statements::new(shared.admin.clone());
        Coordinator { shared, membership, statements }
    }

    /// The accounts as this coordinator knows them.
    pub(crate) fn accounts(&self) -> Arc<Accounts> {
        accounts::current(&self.shared.admin).1
    }

    /// Takes no more statements: clients go to another coordinator.
    pub fn close(&self) {
        self.statements.close();
    }

    /// Passes the leadership on before the process exits. An election aborts DDL, so this follows the last statement.
    #[doc(hidden)]
    pub fn resign(&self) {
        let consensus = self.membership.consensus().ok().filter(|_| self.catalog().feature_level >= FeatureLevel::V2);
        if consensus.is_some_and(|consensus| consensus.hand_over(Periods::current().election * 2)) {
            tracing::info!("handed the leadership over to another coordinator");
        }
    }

    /// Whether it serves clients. Without a majority of the coordinators it does: queries go on.
    ///
    /// # Errors
    /// Why not.
    pub fn serves(&self) -> std::result::Result<(), String> {
        if self.statements.closed() {
            return Err("this coordinator is shutting down".to_owned());
        }
        self.ready().map_err(|failure| failure.message)?;
        freshness::fault(&self.shared.admin).or_else(|| self.unreachable_master()).map_or(Ok(()), Err)
    }

    /// A dead leaf never makes all coordinators unready. A leader with a majority fails it over. Without a majority, no other
    /// coordinator is likely to do better, unless this one has lost most leaves.
    fn unreachable_master(&self) -> Option<String> {
        let (admin, catalog) = (&self.shared.admin, self.catalog());
        if admin.leads() && admin.majority() == Majority::There {
            return None;
        }
        let partitions = || catalog.live_databases().flat_map(|(_, database)| &database.partitions);
        let unreachable = admin.monitor().unreachable(&catalog);
        let online = catalog.leaves.keys().filter(|id| catalog.is_online(**id)).count();
        if unreachable.len() * 2 <= online && !freshness::hears_majority(admin) {
            return None;
        }
        let (_, address) =
            unreachable.into_iter().find(|(id, _)| partitions().any(|partition| partition.copies.master == Some(*id)))?;
        Some(format!("this coordinator cannot reach leaf {address}, which has master partitions"))
    }

    /// Waits until the catalog may decide a login on another port than the native one. Returns whether the login is provisional.
    pub(crate) fn admit_login(&self, user: &str) -> Result<bool> {
        self.ready()?;
        freshness::admit_diagnosis(&self.shared.admin, user)
    }

    /// The catalog as this coordinator knows it.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.membership.catalog()
    }

    /// An ID for a new session.
    pub(crate) fn session_id(&self) -> u32 {
        self.shared.history.sessions().session_id(self.membership.node())
    }

    /// Whether there is a newer catalog than `known`, which is here then.
    pub(crate) fn catch_up(&self, known: u64) -> bool {
        self.shared.admin.catch_up(known)
    }

    /// A coordinator without a cluster, or without its catalog yet, serves no clients.
    fn ready(&self) -> Result<()> {
        let consensus = self.membership.consensus().map_err(Error::into_failure)?;
        if consensus.catalog().coordinators.contains_key(&consensus.id()) {
            return self.shared.admin.monitor().check();
        }
        let what = format!("coordinator {} is still joining its cluster, or was removed from it", self.membership.address());
        Err(Failure::new(FailureKind::Retryable, what))
    }
}

impl CoordinatorService for Coordinator {
    fn enter(&self, login: &Login, knows_secret: bool) -> Result<Arc<dyn SessionService>> {
        self.log_in(login, knows_secret, false, Ipv4Addr::LOCALHOST.into())
    }

    fn enter_last_resort(&self, login: &Login, knows_secret: bool) -> Result<Arc<dyn SessionService>> {
        self.log_in(login, knows_secret, true, Ipv4Addr::LOCALHOST.into())
    }

    fn log_in(&self, login: &Login, knows_secret: bool, is_last_resort: bool, from: IpAddr) -> Result<Arc<dyn SessionService>> {
        let user = if login.user.is_empty() { ROOT } else { &login.user };
        let session =
            if is_last_resort { self.open_last_resort(login, user, knows_secret) } else { self.open(login, knows_secret) };
        let has_password = !login.password.is_empty() || knows_secret;
        let connect = |session: ClientSession| {
            let admitted =
                admit(&*session.cluster, session.session.activity(), &Caller { id: 0, user, host: from, has_password });
            admitted.map(|()| session).map_err(Error::into_failure)
        };
        let session = session.and_then(connect);
        // Otherwise this coordinator is unavailable, and the client tries another one.
        if !session.as_ref().is_err_and(|failure| failure.kind == FailureKind::Retryable) {
            log_login(user, from, "native", session.as_ref().err().map(|failure| failure.message.as_str()));
        }
        Ok(Arc::new(session?))
    }

    fn peer(&self) -> Arc<dyn PeerService> {
        Arc::new(self.clone())
    }
}

impl Coordinator {
    fn open(&self, login: &Login, knows_secret: bool) -> Result<ClientSession> {
        self.ready()?;
        // Operators are refused too: a native client stays with the first coordinator that accepts it.
        freshness::admit_login(&self.shared.admin)?;
        let catalog = self.membership.catalog();
        match self.let_in(login, knows_secret, false) {
            // Before there are users, clients without the secret cost no other node anything.
            Err(failure) if !knows_secret && catalog.users.is_empty() => Err(failure),
            // The user, or the database, may have been made shortly before through another coordinator.
            Err(_) if self.shared.admin.catch_up(catalog.version) => self.let_in(login, knows_secret, false),
            done => done,
        }
    }

    fn open_last_resort(&self, login: &Login, user: &str, knows_secret: bool) -> Result<ClientSession> {
        let session = self.ready().and_then(|()| self.let_in(login, knows_secret, true))?;
        if !freshness::is_operator(&self.catalog(), user) {
            return Err(Failure::new(FailureKind::Retryable, "this coordinator accepts only users with the CLUSTER privilege"));
        }
        self.admit_login(user)?;
        Ok(ClientSession { is_last_resort: true, ..session })
    }

    fn let_in(&self, login: &Login, knows_secret: bool, is_provisional: bool) -> Result<ClientSession> {
        let name = if login.database.is_empty() { DEFAULT_DATABASE } else { &login.database };
        let user = if login.user.is_empty() { ROOT } else { &login.user };
        let accounts = self.accounts();
        accounts::check_password(&accounts, user, &login.password, knows_secret).map_err(Error::into_failure)?;
        let session = self.session(Principal::logged_in(&accounts, user).provisional(is_provisional), user, name)?;
        if login.lost {
            session.session.mark_outcome_unknown();
        }
        Ok(session)
    }

    /// A session of an authenticated user.
    pub(crate) fn session(&self, principal: Principal, user: &str, name: &str) -> Result<ClientSession> {
        // The default database may be missing: a session on it can make it. Any other must be there.
        let store = if name == DEFAULT_DATABASE {
            Cluster::named(name, user, &self.shared)
        } else {
            Cluster::open(name, user, &self.shared).map_err(Error::into_failure)?
        };
        let store = store.with_principal(Arc::new(principal));
        let (user, database) = (user.to_owned(), name.to_lowercase());
        let (statements, cluster) = (self.statements.clone(), Arc::new(store));
        let session = Session::new(cluster.clone());
        cluster.client_transactions().belong_to(session.activity());
        Ok(ClientSession { session, cluster, statements, user, database, is_last_resort: false })
    }
}

impl PeerService for Coordinator {
    fn node_info(&self) -> NodeInfo {
        // With the node ID from its bootstrap, a wiped coordinator would not pass the handshake of its former cluster.
        self.membership.check_unclaimed().map_or(NodeInfo::ANONYMOUS, |()| self.membership.directory().local())
    }

    fn check_caller(&self, caller: &NodeInfo) -> Result<()> {
        self.membership.check_caller(caller.identity)
    }

    fn hand_over(&self, step: HandOverStep, departure: Departure) -> Result<()> {
        crate::admin::hand_over::serve(&self.shared.admin, step, departure, &|| self.statements.closed())
            .map_err(Error::into_failure)
    }

    fn announce(&self, address: &str) -> Result<()> {
        self.membership.note_announcement(address);
        self.shared.admin.recognize_leaf(address, false).map_err(Error::into_failure)
    }

    fn consensus(&self, message: Vec<u8>, _: Duration) -> Result<Vec<u8>> {
        self.membership.handle(message)
    }

    fn decide(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<Decided> {
        Ok(self.decide_with_warnings(statement, cancelled)?.0)
    }

    fn decide_with_warnings(&self, statement: &ForLeader, cancelled: &Cancelled) -> Result<(Decided, Vec<String>)> {
        // A leader that is stopping, is fenced or has lost its disk is about to be replaced, so the caller must retry.
        // One that was frozen learns only from the others that it was replaced.
        let admin = &self.shared.admin;
        if self.statements.closed() || !admin.leads() || admin.wait_for_clock().is_err() || admin.confirm().is_err() {
            return Ok((Decided::NotLeader, vec![]));
        }
        let store = Cluster::named(&statement.database, &statement.user, &self.shared);
        // What a definition leaves out is the error of the session that it came from.
        let session = Session::new(Arc::new(store.with_principal(Arc::new(Principal::forwarded())))).for_mysql().for_forwarded();
        let (mut text, mut rows) = (String::new(), None);
        let mut each = |outcome| {
            match (outcome, &mut rows) {
                (Outcome::Done(message) | Outcome::Plan(message), _) => text = message,
                (Outcome::Rows { schema, batches }, rows) => *rows = Some((schema, batches)),
                (Outcome::More(more), Some((_, batches))) => batches.extend(more),
                (Outcome::More(_), None) => {}
            }
            Ok::<(), Error>(())
        };
        let cancel = CancelToken::from(cancelled.clone());
        let run = || session.run(&statement.sql, &cancel, &Progress::default(), &mut each).map_err(Error::into_failure);
        self.statements.run(&statement.user, &session, &statement.sql, cancelled, run)?;
        let rows = rows.map_or(Ok(vec![]), |(schema, batches)| chunk(&schema, &batches))?;
        let (changed, version) = (session.affected_rows(), self.membership.catalog().version);
        Ok((Decided::Done { text, changed, rows, version }, session.take_notes()))
    }

    fn ddl(&self, request: &DdlRequest, cancelled: &Cancelled) -> Result<DdlReply> {
        let outcome = match request.step {
            DdlStep::Begin if self.statements.closed() => DdlOutcome::Refused,
            _ => self.shared.admin.ddl.serve(&self.shared, request, cancelled),
        };
        Ok(DdlReply { version: self.membership.catalog().version, outcome })
    }

    fn table_locks(&self, id: u64, step: stoa_admin::LockStep, locks: &[stoa_admin::TableLock]) -> Result<bool> {
        Ok(self.shared.admin.table_locks.serve(id, step, locks))
    }

    fn barrier(&self, request: &stoa_admin::internal::BarrierRequest, version: u64) -> Result<Option<Duration>> {
        Ok(crate::admin::table_locks::serve_barrier(&self.shared.admin, request, version))
    }

    fn pipelines(&self, files: bool) -> Result<Vec<u8>> {
        serde_json::to_vec(&stoa_engine::pipeline_statuses(files))
            .map_err(|error| Error::Invalid(error.to_string()).into_failure())
    }

    fn adopt(&self, node: u64) -> Result<()> {
        self.membership.adopt(node).map_err(Error::into_failure)
    }

    fn status(&self) -> Result<PeerStatus> {
        Ok(self.shared.admin.own_status())
    }

    fn sessions(&self, request: Vec<u8>) -> Result<Option<Vec<u8>>> {
        sessions::serve(&self.shared, &request).map(Some)
    }

    fn processes(&self, user: &str) -> Result<Vec<ListedProcess>> {
        Ok(sessions::serve_processes(&self.shared, user))
    }

    fn kill(&self, user: &str, number: u64) -> Result<bool> {
        Ok(sessions::serve_kill(&self.shared, user, number))
    }

    fn statements(&self, user: &str) -> Result<Vec<u8>> {
        let ended = self.shared.history.visible_to(&Cluster::for_peer(user, &self.shared).auth()).map_err(Error::into_failure)?;
        one_chunk(&ended)
    }

    fn metrics(&self, names: &[String]) -> Result<Vec<u8>> {
        one_chunk(&MetricsHistory::of_process().listing(names).map_err(Failure::from)?)
    }
}

/// A session of a client.
pub(crate) struct ClientSession {
    pub session: Session,
    /// Its store.
    pub cluster: Arc<Cluster>,
    pub statements: Statements,
    pub user: String,
    /// That of the login; USE chooses another one.
    pub database: String,
    /// No other coordinator accepted the client.
    is_last_resort: bool,
}

impl ClientSession {
    /// The name that a table of the session has for its store.
    fn table(&self, name: &str) -> String {
        let now = self.session.database();
        if now == self.database || TableName::decode(name).database.is_some() { name.to_owned() } else { qualified(&now, name) }
    }

    /// Waits until a call that is not a statement may use the catalog.
    fn admit(&self) -> Result<()> {
        freshness::admit_statement(&self.statements.admin, &Cancelled::default())
    }

    pub fn auth(&self) -> AuthContext<'_> {
        self.cluster.auth()
    }
}

impl SessionService for ClientSession {
    fn execute(&self, sql: &str, answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        let _call = self.cluster.client_transactions().begin(answer.decisions()).map_err(Error::into_failure)?;
        let run = || calls::execute(&self.session, sql, answer, cancelled);
        self.statements.run(&self.user, &self.session, sql, cancelled, run)
    }

    fn execute_plan(&self, plan: &[u8], answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        let _call = self.cluster.client_transactions().begin(None).map_err(Error::into_failure)?;
        let run = || calls::execute_plan(&self.session, plan, answer, cancelled);
        self.statements.run(&self.user, &self.session, "(a plan)", cancelled, run)
    }

    fn prepare(&self, sql: &str) -> Result<Arc<dyn PreparedService>> {
        self.admit()?;
        let prepared = self.session.prepare(sql).map_err(Error::into_failure)?;
        let (session, statements, client_transactions) =
            (self.session.clone(), self.statements.clone(), self.cluster.client_transactions().clone());
        let user = self.user.clone();
        Ok(Arc::new(ClientStatement { session, client_transactions, statements, user, prepared }))
    }

    fn load(&self, table: &str, statement: u64) -> Result<Box<dyn TableLoad>> {
        self.admit()?;
        self.statements.admin.wait_for_clock()?;
        if self.session.writes_in_transaction() {
            let rows = self.session.limit_load(|| self.session.load(table)).map_err(Error::into_failure)?;
            return Ok(Box::new(ClientLoad::new(rows)));
        }
        self.session.check_writable(table).map_err(Error::into_failure)?;
        let hidden = self.session.temporary_name(table);
        let table = &hidden.clone().unwrap_or_else(|| self.table(table));
        let begin = || {
            if hidden.is_none() {
                self.auth().check_table(Privilege::Insert, table)?;
            }
            let rows = self.cluster.beside(statement)?.rows(table)?;
            stoa_engine::internal::check_user_writes(&*self.cluster, rows.table())?;
            Ok(self.session.keep_rules(rows))
        };
        let begin = || self.session.with_fresh_catalog(begin);
        let begin = || self.cluster.retry_limit().retry(&CancelToken::default(), begin);
        let rows = self.session.limit_load(begin).map_err(Error::into_failure)?;
        Ok(Box::new(ClientLoad::new(rows)))
    }

    fn outcome(&self, sql: &str, transactions: &[u64], cancelled: &Cancelled) -> Result<StatementOutcome> {
        if transactions.len() > MAX_TRANSACTIONS || transactions.iter().any(|transaction| transaction & RANDOM == 0) {
            let what = format!("a client may request the outcomes of at most {MAX_TRANSACTIONS} of its own transaction IDs");
            return Err(Failure::new(FailureKind::User, what));
        }
        if self.is_last_resort {
            self.admit()?;
        }
        let safety = if sql.is_empty() { ReplaySafety::OneTransaction } else { self.session.replay_safety(sql) };
        let outcome = match safety {
            ReplaySafety::NoEffect => StatementOutcome::Never,
            ReplaySafety::Unclear(why) => StatementOutcome::Unknown(why.to_owned()),
            ReplaySafety::OneTransaction => {
                let cancel = CancelToken::from(cancelled.clone());
                self.cluster.outcome(transactions, &cancel).map_err(Error::into_failure)?
            }
        };
        if outcome == StatementOutcome::Committed {
            self.session.mark_outcome_known();
        }
        Ok(outcome)
    }

    fn in_transaction(&self) -> bool {
        self.session.in_transaction()
    }

    fn closing(&self) -> bool {
        // Once the client knows that its session was ended, it may go on with a new one.
        if self.session.activity().has_reported_end() {
            return true;
        }
        // Clients leave a fenced or outdated coordinator in the same way, and run their statement on another one.
        let admin = &self.statements.admin;
        let refuses = || freshness::admit_login(admin).and_then(|()| admin.wait_for_clock()).is_err();
        self.statements.closed() || !self.is_last_resort && !self.session.in_transaction() && refuses()
    }

    fn describe(&self, table: &str) -> Result<Vec<u8>> {
        self.admit()?;
        let table = &self.table(table);
        let find = || {
            self.auth().requirements().check_described(table)?;
            existing(&*self.cluster, table)
        };
        let def = self.session.with_fresh_catalog(find).map_err(Error::into_failure)?;
        chunk(&self.session.load_schema(&def).map_err(Error::into_failure)?, &[])
    }

    fn names(&self) -> Result<Vec<String>> {
        self.admit()?;
        Ok(self.session.names())
    }

    fn admin(&self, command: &AdminCommand, cancelled: &Cancelled) -> Result<AdminReply> {
        let command = command.clone().checked().map_err(|what| Failure::new(FailureKind::User, what))?;
        let (sql, mut reply) = (command.sql(), AdminReply::Text(String::new()));
        self.statements.run(&self.user, &self.session, &sql, cancelled, || {
            reply = calls::administer(&self.session, command, cancelled)?;
            Ok(())
        })?;
        Ok(reply)
    }
}
