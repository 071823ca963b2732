//! A session on a coordinator elsewhere, as the [`SessionService`] that it is.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use capnp::capability::Rc;
use capnp_rpc::new_client;
use stoa_schema::coordinator_capnp::{answer, gate, load, prepared_statement, session};
use tokio::sync::{mpsc, oneshot};

use super::messages::{
    Ran, read_described, read_entered, read_loaded, read_loading, read_outcome, read_plan_ran, read_prepared, read_prepared_ran,
    read_ran, write_login, write_parameters,
};
use super::{
    Answer, AnswerPart, Cancelled, Decisions, Login, Parameter, PreparedService, SessionService, StatementOutcome, TableLoad,
};
use crate::admin::{self, AdminCommand, AdminReply};
use crate::call_queue::CallQueue;
use crate::connection::{LONG, LinkState, NodeKind, Remote, SHORT, connect, first_reply};
use crate::fragments::RemoteProgress;
use crate::io::gone;
use crate::ipc::RowForm;
use crate::messages::{Hello, read_count, read_done, read_texts, write_hello, write_origin};
use crate::{FINDS_OUT, Failure, FailureKind, Io, Result, RowOrigin, Security, check_length, row_stream};

/// Parts of a reply that wait for the thread that takes them.
const QUEUED: usize = 2;
/// Chunks of a load that are on their way: one is taken while the next one is sent and made.
const WRITES: usize = 2;
/// A pause between two looks for a reply after which this side counts as suspended: the process was stopped, or the machine slept.
const SUSPENDED: Duration = Duration::from_secs(10);

/// A session.
pub struct SessionClient {
    remote: Remote<session::Client>,
    address: String,
    link: Arc<SessionLink>,
    /// The coordinator's minor protocol version.
    minor: u16,
}

/// The connection of a session and its statements.
#[derive(Default)]
struct SessionLink {
    state: Arc<LinkState>,
    /// A transaction is open.
    open: AtomicBool,
    /// The coordinator is shutting down, and did not begin the last statement.
    refused: AtomicBool,
    /// This side was suspended while a statement ran: it is unknown how long ago its coordinator was lost.
    suspended: AtomicBool,
}

impl SessionLink {
    /// The response of a call. If the connection broke under it, the connection has ended from then on.
    fn response<T>(&self, response: std::result::Result<T, capnp::Error>) -> Result<T> {
        response.map_err(|error| {
            let failure = Failure::from(error);
            if failure.kind == FailureKind::Retryable {
                self.state.end();
            }
            failure
        })
    }

    /// Parts and outcome of statements. A coordinator that refuses them is left.
    fn ran(&self, ran: Ran) -> Ended {
        self.open.store(ran.open, Ordering::Relaxed);
        if ran.refused {
            self.refused.store(true, Ordering::Relaxed);
            self.state.end();
        }
        (ran.parts, ran.outcome)
    }
}

impl SessionClient {
    /// A session, or why the coordinator refuses one.
    ///
    /// # Errors
    /// If there is no coordinator to ask: another address may lead to one.
    pub(super) fn enter(
        io: &Io,
        address: &str,
        security: &Security,
        login: &Login,
        is_last_resort: bool,
    ) -> Result<Result<SessionClient>> {
        let (own, to, security, login) = (io.clone(), address.to_owned(), security.clone(), login.clone());
        io.call(move || async move {
            let link = SessionLink::default();
            let gate: gate::Client = connect(&to, &security, link.state.clone(), true).await?;
            let mut request = gate.enter_request();
            write_login(&login, request.get());
            request.get().set_last_resort(is_last_resort);
            write_hello(&Hello::new(&security.current_secret()), request.get().init_hello());
            let response = first_reply((&to, NodeKind::Coordinator), &security, SHORT, request.send().promise).await?;
            let (session, minor) = match read_entered(response.get()?.get_result()?)? {
                Ok(entered) => entered,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let (remote, finds_out) = (Remote::new(own, session), minor >= FINDS_OUT);
            link.open.store(login.lost && finds_out, Ordering::Relaxed);
            Ok(Ok(SessionClient { remote, address: to, link: Arc::new(link), minor }))
        })
    }

    /// The coordinator's address.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether the connection still stands.
    #[must_use]
    pub fn alive(&self) -> bool {
        self.link.state.stands()
    }

    /// Counts the connection as broken from now on.
    pub fn leave(&self) {
        self.link.state.end();
    }

    /// Whether the coordinator takes numbers for statements, and answers [`SessionService::outcome`].
    #[must_use]
    pub fn finds_out(&self) -> bool {
        self.minor >= FINDS_OUT
    }

    /// The most compact form in which the coordinator accepts the rows of a load.
    #[must_use]
    pub fn load_form(&self) -> RowForm {
        const PACKED_LOADS: u16 = 9;
        if self.minor >= PACKED_LOADS { RowForm::Packed } else { RowForm::Canonical }
    }

    /// Whether the coordinator is shutting down, and did not begin the last statement.
    #[must_use]
    pub fn refused(&self) -> bool {
        self.link.refused.load(Ordering::Relaxed)
    }

    /// Whether this side was suspended while a statement ran: its outcome may be forgotten since.
    #[must_use]
    pub fn suspended(&self) -> bool {
        self.link.suspended.load(Ordering::Relaxed)
    }
}

impl SessionService for SessionClient {
    fn execute(&self, sql: &str, answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        check_length("a statement", sql.len())?;
        let (sql, link, packed) = (sql.to_owned(), self.link.clone(), answer.takes_packed());
        let (server, parts) = AnswerServer::of(answer);
        let outcome = self.remote.start(move |session| async move {
            let mut request = session.execute_request();
            request.get().set_sql(&sql);
            request.get().set_packed(packed);
            request.get().set_progress(server.progress.is_some());
            request.get().set_statement(server.number());
            request.get().set_whole(true);
            request.get().set_answer(new_client(server));
            let response = link.response(request.send().promise.await)?;
            Ok(link.ran(read_ran(response.get()?)?))
        });
        drain(&self.link, parts, outcome, answer, cancelled)
    }

    fn execute_plan(&self, plan: &[u8], answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        check_length("a plan", plan.len())?;
        let (plan, link) = (plan.to_vec(), self.link.clone());
        let (server, parts) = AnswerServer::of(answer);
        let outcome = self.remote.start(move |session| async move {
            let mut request = session.execute_plan_request();
            request.get().set_plan(&plan);
            request.get().set_progress(server.progress.is_some());
            request.get().set_whole(true);
            request.get().set_answer(new_client(server));
            let response = link.response(request.send().promise.await)?;
            let open = link.open.load(Ordering::Relaxed);
            Ok(link.ran(read_plan_ran(response.get()?, open)?))
        });
        drain(&self.link, parts, outcome, answer, cancelled)
    }

    fn prepare(&self, sql: &str) -> Result<Arc<dyn PreparedService>> {
        check_length("a statement", sql.len())?;
        let (sql, io, link) = (sql.to_owned(), self.remote.io().clone(), self.link.clone());
        let statement = self.remote.call(SHORT, move |session| async move {
            let mut request = session.prepare_request();
            request.get().set_sql(&sql);
            let response = link.response(request.send().promise.await)?;
            let (statement, parameters) = read_prepared(response.get()?.get_result()?)?;
            Ok(RemoteStatement { remote: Remote::new(io, statement), parameters, link })
        })?;
        Ok(Arc::new(statement))
    }

    fn load(&self, table: &str, statement: u64) -> Result<Box<dyn TableLoad>> {
        let (table, io, link) = (table.to_owned(), self.remote.io().clone(), self.link.clone());
        let load = self.remote.call(SHORT, move |session| async move {
            let mut request = session.load_request();
            request.get().set_table(&table);
            request.get().set_statement(statement);
            let response = link.response(request.send().promise.await)?;
            let load = read_loading(response.get()?.get_result()?)?;
            Ok(RemoteLoad { remote: Remote::new(io, load), link, sent: VecDeque::new(), failed: false })
        })?;
        Ok(Box::new(load))
    }

    fn outcome(&self, sql: &str, transactions: &[u64], cancelled: &Cancelled) -> Result<StatementOutcome> {
        let (sql, transactions, link) = (sql.to_owned(), transactions.to_vec(), self.link.clone());
        let outcome = self.remote.start(move |session| async move {
            let mut request = session.outcome_request();
            request.get().set_sql(&sql);
            request.get().set_transactions(&transactions[..])?;
            let response = link.response(request.send().promise.await)?;
            let results = response.get()?;
            link.open.store(results.get_open(), Ordering::Relaxed);
            read_outcome(results.get_result()?)
        });
        wait(outcome, cancelled)
    }

    fn in_transaction(&self) -> bool {
        self.link.open.load(Ordering::Relaxed)
    }

    fn describe(&self, table: &str) -> Result<Vec<u8>> {
        let (table, link) = (table.to_owned(), self.link.clone());
        self.remote.call(SHORT, move |session| async move {
            let mut request = session.describe_request();
            request.get().set_table(&table);
            let response = link.response(request.send().promise.await)?;
            read_described(response.get()?.get_result()?)
        })
    }

    fn names(&self) -> Result<Vec<String>> {
        let link = self.link.clone();
        self.remote.call(SHORT, |session| async move {
            let response = link.response(session.names_request().send().promise.await)?;
            Ok(read_texts(response.get()?.get_names()?)?)
        })
    }

    fn admin(&self, command: &AdminCommand, cancelled: &Cancelled) -> Result<AdminReply> {
        let command = command.clone();
        let outcome = self.remote.start(move |session| async move {
            let admin = session.admin_request().send().pipeline.get_admin();
            admin::call(admin, command).await
        });
        wait(outcome, cancelled)
    }
}

/// Waits for a call without parts, or until it is cancelled.
fn wait<T>(outcome: tokio::sync::oneshot::Receiver<Result<T>>, cancelled: &Cancelled) -> Result<T> {
    let (_, nothing) = mpsc::channel::<()>(1);
    row_stream::drain(nothing, outcome, &mut |_| match cancelled.load(Ordering::Relaxed) {
        true => Err(Failure::cancelled()),
        false => Ok(()),
    })
}

/// A prepared statement of a session elsewhere.
struct RemoteStatement {
    remote: Remote<prepared_statement::Client>,
    parameters: u32,
    link: Arc<SessionLink>,
}

impl PreparedService for RemoteStatement {
    fn parameters(&self) -> u32 {
        self.parameters
    }

    fn execute(&self, values: &[Parameter], answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        check_length("values", values.iter().map(Parameter::bytes).sum())?;
        let (values, link) = (values.to_vec(), self.link.clone());
        let (server, parts) = AnswerServer::of(answer);
        let outcome = self.remote.start(move |statement| async move {
            let mut request = statement.execute_request();
            let count = u32::try_from(values.len()).map_err(|_| Failure::new(FailureKind::User, "too many values"))?;
            write_parameters(&values, request.get().init_parameters(count));
            request.get().set_progress(server.progress.is_some());
            request.get().set_statement(server.number());
            request.get().set_whole(true);
            request.get().set_answer(new_client(server));
            let response = link.response(request.send().promise.await)?;
            Ok(link.ran(read_prepared_ran(response.get()?)?))
        });
        drain(&self.link, parts, outcome, answer, cancelled)
    }
}

/// The parts that came with a result, and how the call ended.
type Ended = (Vec<AnswerPart>, Result<()>);

fn drain(
    link: &SessionLink,
    parts: mpsc::Receiver<AnswerPart>,
    ended: tokio::sync::oneshot::Receiver<Result<Ended>>,
    answer: &mut dyn Answer,
    cancelled: &Cancelled,
) -> Result<()> {
    let mut watch = SuspensionWatch::new(link);
    let mut take = |part| {
        watch.look();
        match part {
            _ if cancelled.load(Ordering::Relaxed) => Err(Failure::cancelled()),
            Some(part) => answer.part(part),
            None => Ok(()),
        }
    };
    let ran = row_stream::drain(parts, ended, &mut take)
        .and_then(|(last, ran)| last.into_iter().try_for_each(|part| take(Some(part))).and(ran));
    ran.inspect_err(|_| watch.look())
}

/// Notices that this side was suspended while it waited for a reply.
struct SuspensionWatch<'a> {
    link: &'a SessionLink,
    /// The time of the last look, by a clock that stands while the machine sleeps and one that does not.
    last: (Instant, SystemTime),
}

impl SuspensionWatch<'_> {
    fn new(link: &SessionLink) -> SuspensionWatch<'_> {
        link.suspended.store(false, Ordering::Relaxed);
        SuspensionWatch { link, last: (Instant::now(), SystemTime::now()) }
    }

    fn look(&mut self) {
        let now = (Instant::now(), SystemTime::now());
        let passed = now.0.duration_since(self.last.0).max(now.1.duration_since(self.last.1).unwrap_or_default());
        if passed > SUSPENDED {
            self.link.suspended.store(true, Ordering::Relaxed);
        }
        self.last = now;
    }
}

/// The object that the coordinator writes its reply to: parts go into a bounded queue.
struct AnswerServer {
    parts: CallQueue<AnswerPart>,
    /// The progress of the statements, if the caller follows it.
    progress: Option<Arc<RemoteProgress>>,
    /// The transactions of the call.
    decisions: Option<Arc<dyn Decisions>>,
}

impl AnswerServer {
    fn of(answer: &mut dyn Answer) -> (AnswerServer, mpsc::Receiver<AnswerPart>) {
        let (parts, receiver) = mpsc::channel(QUEUED);
        let progress = answer.follows().then(Arc::<RemoteProgress>::default);
        if let Some(progress) = progress.clone() {
            answer.follow(Arc::new(move || progress.now()));
        }
        (AnswerServer { parts: CallQueue::new(parts), progress, decisions: answer.decisions() }, receiver)
    }

    /// The number of the first transaction; 0: the client will not ask for it.
    fn number(&self) -> u64 {
        self.decisions.as_ref().map_or(0, |decisions| decisions.number())
    }
}

impl answer::Server for AnswerServer {
    async fn columns(self: Rc<Self>, params: answer::ColumnsParams, _: answer::ColumnsResults) -> capnp::Result<()> {
        let schema = params.get()?.get_stream()?.to_vec();
        self.parts.put(AnswerPart::Columns(schema)).await
    }

    async fn rows(self: Rc<Self>, params: answer::RowsParams, _: answer::RowsResults) -> capnp::Result<()> {
        let chunk = params.get()?.get_chunk()?.to_vec();
        self.parts.put(AnswerPart::Rows(chunk)).await
    }

    async fn text(self: Rc<Self>, params: answer::TextParams, _: answer::TextResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (text, changed) = (params.get_text()?.to_string()?, read_count(params.get_changed()));
        let part = if params.get_plan() { AnswerPart::Plan(text) } else { AnswerPart::Text(text, changed) };
        self.parts.put(part).await
    }

    async fn progress(self: Rc<Self>, params: answer::ProgressParams, _: answer::ProgressResults) -> capnp::Result<()> {
        let params = params.get()?;
        if let Some(progress) = &self.progress {
            progress.set(params.get_done(), params.get_total());
        }
        Ok(())
    }

    async fn deciding(self: Rc<Self>, params: answer::DecidingParams, _: answer::DecidingResults) -> capnp::Result<()> {
        let transaction = params.get()?.get_transaction();
        let unwanted = || Err(Failure::new(FailureKind::User, "the client is not tracking this transaction"));
        Ok(self.decisions.as_ref().map_or_else(unwanted, |decisions| decisions.note(transaction))?)
    }
}

/// A load into a table. Its calls are pipelined: the failure of one is returned by a later one.
struct RemoteLoad {
    remote: Remote<load::Client>,
    link: Arc<SessionLink>,
    /// Chunks that were not answered yet, in order.
    sent: VecDeque<oneshot::Receiver<Result<()>>>,
    /// One of them was not taken: no other call is made.
    failed: bool,
}

impl RemoteLoad {
    /// Waits until no more than so many chunks are not answered.
    fn wait(&mut self, most: usize) -> Result<()> {
        if self.failed {
            return Err(Failure::new(FailureKind::User, "this load has failed"));
        }
        while self.sent.len() > most
            && let Some(first) = self.sent.pop_front()
        {
            first.blocking_recv().unwrap_or_else(|_| Err(gone())).inspect_err(|_| self.failed = true)?;
        }
        Ok(())
    }
}

impl TableLoad for RemoteLoad {
    fn write(&mut self, chunk: Vec<u8>, origin: Option<RowOrigin>) -> Result<()> {
        self.wait(WRITES - 1)?;
        let link = self.link.clone();
        self.sent.push_back(self.remote.begin(LONG, move |load| async move {
            let mut request = load.write_request();
            request.get().set_chunk(&chunk);
            if let Some(origin) = &origin {
                write_origin(origin, request.get().init_origin())?;
            }
            let response = link.response(request.send().promise.await)?;
            read_done(response.get()?.get_result()?)
        }));
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        self.wait(0)
    }

    fn finish(&mut self) -> Result<u64> {
        self.flush()?;
        let link = self.link.clone();
        let outcome = self.remote.start(move |load| async move {
            let response = link.response(load.finish_request().send().promise.await)?;
            read_loaded(response.get()?.get_result()?)
        });
        let (_, nothing) = mpsc::channel::<()>(1);
        let mut watch = SuspensionWatch::new(&self.link);
        row_stream::drain(nothing, outcome, &mut |_| {
            watch.look();
            Ok(())
        })
        .inspect_err(|_| watch.look())
    }
}
