//! A [`CoordinatorService`] on a port.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use capnp::capability::Rc;
use capnp_rpc::new_client;
use stoa_schema::coordinator_capnp::{gate, load, prepared_statement, session};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::messages::{
    Ran, read_login, read_parameters, write_described, write_entered, write_loaded, write_loading, write_outcome, write_plan_ran,
    write_prepared, write_prepared_ran, write_ran,
};
use super::{
    Answer, Cancelled, CoordinatorService, Login, MAX_PREPARED, MAX_PREPARED_BYTES, MAX_STATEMENTS, PreparedService,
    SessionService, TableLoad,
};
use crate::admin::AdminServer;
use crate::admission::{Handshake, Role};
use crate::identity::{check_caller, read_node_info, write_node_info};
use crate::io::{Allowance, blocking, gone};
use crate::listen::{Limits, Listener, listen};
use crate::messages::{read_hello, read_origin, write_done};
use crate::peer::messages as peer_messages;
use crate::peer::server::{CancelOnDrop, PeerServer};
use crate::reply_stream::{ReplyOptions, StatementQueue, run_with_reply};
use crate::{Failure, FailureKind, Io, Result, Security};

/// Logins at once of clients with the secret. The others log in one at a time, so that they do not delay these.
const LOGINS: usize = 8;

/// Serves a coordinator on a port.
///
/// # Errors
/// If the address cannot be listened on, or would be open to others without a secret and TLS.
pub fn serve_coordinator(
    io: &Io,
    address: &str,
    security: &Security,
    limits: Limits,
    service: Arc<dyn CoordinatorService>,
) -> Result<Listener> {
    let logins = [1, LOGINS].map(|most| Arc::new(Semaphore::new(most)));
    listen(io, address, security, limits, None, move |handshake| {
        let prepared = Arc::new(Semaphore::new(MAX_PREPARED));
        let statements = Allowance::new(MAX_STATEMENTS);
        let gate: gate::Client =
            new_client(GateServer { service: service.clone(), handshake, logins: logins.clone(), prepared, statements });
        gate.client
    })
}

struct GateServer {
    service: Arc<dyn CoordinatorService>,
    handshake: Handshake,
    /// Logins that may run now: without the secret, and with it.
    logins: [Arc<Semaphore>; 2],
    /// How many more statements the connection may prepare.
    prepared: Arc<Semaphore>,
    /// How many statements the connection may have under way.
    statements: Arc<Allowance>,
}

impl GateServer {
    /// Logs in. Checking a password is expensive: it waits for a permit before it takes a thread.
    async fn log_in(&self, login: Login, knows_secret: bool, is_last_resort: bool) -> Result<SessionServer> {
        let permit = self.logins[usize::from(knows_secret)].clone().acquire_owned().await.map_err(|_| gone())?;
        let (service, lost, from) = (self.service.clone(), login.lost, self.handshake.caller_ip());
        let session = blocking(move || {
            let _permit = permit;
            service.log_in(&login, knows_secret, is_last_resort, from)
        })
        .await?;
        self.handshake.admit(Role::Client)?;
        session.connected(self.handshake.caller_ip());
        let (calls, allowance) = (self.handshake.calls().clone(), self.statements.clone());
        let queue = StatementQueue { calls, allowance, running: Arc::default(), open: Arc::new(AtomicBool::new(lost)) };
        Ok(SessionServer { session, queue, prepared: self.prepared.clone() })
    }
}

impl gate::Server for GateServer {
    async fn enter(self: Rc<Self>, params: gate::EnterParams, mut results: gate::EnterResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (hello, login) = (read_hello(params.get_hello()?)?, read_login(params)?);
        let entered = match self.handshake.check_client(&hello) {
            Ok(knows_secret) => self.log_in(login, knows_secret, params.get_last_resort()).await,
            Err(failure) => Err(failure),
        };
        write_entered(entered.map(new_client), results.get().init_result());
        Ok(())
    }

    async fn peer(self: Rc<Self>, params: gate::PeerParams, mut results: gate::PeerResults) -> capnp::Result<()> {
        let hello = read_hello(params.get()?.get_hello()?)?;
        let caller = read_node_info(params.get()?.get_caller()?)?;
        let mut result = results.get().init_result();
        let peer = self.handshake.check(&hello).and_then(|()| {
            let service = self.service.peer();
            check_caller(&service.node_info(), &caller)?;
            // A refused caller may still ask for the status.
            let _ = service.check_caller(&caller);
            self.handshake.admit(Role::Peer)?;
            write_node_info(service.node_info(), result.reborrow().init_node());
            Ok(new_client(PeerServer { service, caller, caller_ip: self.handshake.caller_ip() }))
        });
        peer_messages::write_entered(peer, result);
        Ok(())
    }
}

#[derive(Clone)]
struct SessionServer {
    session: Arc<dyn SessionService>,
    queue: StatementQueue,
    prepared: Arc<Semaphore>,
}

impl SessionServer {
    /// Runs statements, unless the coordinator is shutting down, and notes whether they left a transaction open.
    async fn run(
        &self,
        options: ReplyOptions,
        run: impl FnOnce(&dyn SessionService, &mut dyn Answer, &Cancelled) -> Result<()> + Send + 'static,
    ) -> Ran {
        let (session, open, refused) = (self.session.clone(), self.queue.open.clone(), Arc::new(AtomicBool::new(false)));
        let refuses = refused.clone();
        let ran = run_with_reply(&self.queue, options, move |answer, cancelled| {
            refuses.store(session.closing(), Ordering::Relaxed);
            if refuses.load(Ordering::Relaxed) {
                return Err(Failure::new(FailureKind::Retryable, "this coordinator is shutting down"));
            }
            let ran = run(&*session, answer, cancelled);
            open.store(session.in_transaction(), Ordering::Relaxed);
            ran
        });
        let (parts, outcome) = ran.await;
        Ran { parts, outcome, open: self.queue.open.load(Ordering::Relaxed), refused: refused.load(Ordering::Relaxed) }
    }

    async fn prepare(&self, sql: String) -> Result<PreparedServer> {
        if sql.len() > MAX_PREPARED_BYTES {
            let what = format!("a statement of {} bytes cannot be prepared: the limit is {MAX_PREPARED_BYTES}", sql.len());
            return Err(Failure::new(FailureKind::User, what));
        }
        let Ok(permit) = self.prepared.clone().try_acquire_owned() else {
            let what = format!("this connection has reached its limit of {MAX_PREPARED} prepared statements: close some");
            return Err(Failure::new(FailureKind::User, what));
        };
        let session = self.session.clone();
        let statement = blocking(move || session.prepare(&sql)).await?;
        Ok(PreparedServer { statement, session: self.clone(), _permit: permit })
    }
}

impl session::Server for SessionServer {
    async fn execute(self: Rc<Self>, params: session::ExecuteParams, mut results: session::ExecuteResults) -> capnp::Result<()> {
        let params = params.get()?;
        let sql = params.get_sql()?.to_string()?;
        let (to, progress, statement) = (params.get_answer()?, params.get_progress(), params.get_statement());
        let options = ReplyOptions { to, progress, statement, inline: params.get_whole(), packed: params.get_packed() };
        let ran = self.run(options, move |session, answer, cancelled| session.execute(&sql, answer, cancelled)).await;
        write_ran(ran, results.get());
        Ok(())
    }

    async fn execute_plan(
        self: Rc<Self>,
        params: session::ExecutePlanParams,
        mut results: session::ExecutePlanResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let plan = params.get_plan()?.to_vec();
        let (to, progress, inline) = (params.get_answer()?, params.get_progress(), params.get_whole());
        let options = ReplyOptions { to, progress, statement: 0, inline, packed: false };
        let ran = self.run(options, move |session, answer, cancelled| session.execute_plan(&plan, answer, cancelled)).await;
        write_plan_ran(ran, results.get());
        Ok(())
    }

    async fn load(self: Rc<Self>, params: session::LoadParams, mut results: session::LoadResults) -> capnp::Result<()> {
        let (table, statement) = (params.get()?.get_table()?.to_string()?, params.get()?.get_statement());
        let session = self.session.clone();
        let load = blocking(move || session.load(&table, statement)).await.map(|load| {
            let (load, allowance) = (Arc::new(tokio::sync::Mutex::new(load)), self.queue.allowance.clone());
            new_client(LoadServer { load, allowance })
        });
        write_loading(load, results.get().init_result());
        Ok(())
    }

    async fn describe(
        self: Rc<Self>,
        params: session::DescribeParams,
        mut results: session::DescribeResults,
    ) -> capnp::Result<()> {
        let table = params.get()?.get_table()?.to_string()?;
        let session = self.session.clone();
        write_described(blocking(move || session.describe(&table)).await, results.get().init_result());
        Ok(())
    }

    async fn names(self: Rc<Self>, _: session::NamesParams, mut results: session::NamesResults) -> capnp::Result<()> {
        let session = self.session.clone();
        let names = blocking(move || session.names()).await?;
        results.get().set_names(&names[..])
    }

    async fn outcome(self: Rc<Self>, params: session::OutcomeParams, mut results: session::OutcomeResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (sql, transactions) = (params.get_sql()?.to_string()?, params.get_transactions()?.iter().collect::<Vec<u64>>());
        let (session, open, cancelled) = (self.session.clone(), self.queue.open.clone(), Cancelled::default());
        let _cancel = CancelOnDrop(cancelled.clone());
        let found = blocking(move || {
            let found = session.outcome(&sql, &transactions, &cancelled);
            open.store(session.in_transaction(), Ordering::Relaxed);
            found
        });
        let found = found.await;
        results.get().set_open(self.queue.open.load(Ordering::Relaxed));
        write_outcome(found, results.get().init_result());
        Ok(())
    }

    async fn admin(self: Rc<Self>, _: session::AdminParams, mut results: session::AdminResults) -> capnp::Result<()> {
        results.get().set_admin(new_client(AdminServer(self.session.clone())));
        Ok(())
    }

    async fn prepare(self: Rc<Self>, params: session::PrepareParams, mut results: session::PrepareResults) -> capnp::Result<()> {
        let sql = params.get()?.get_sql()?.to_string()?;
        let prepared = SessionServer::prepare(&self, sql).await.map(|server| {
            let parameters = server.statement.parameters();
            (new_client(server), parameters)
        });
        write_prepared(prepared, results.get().init_result());
        Ok(())
    }
}

struct PreparedServer {
    statement: Arc<dyn PreparedService>,
    session: SessionServer,
    _permit: OwnedSemaphorePermit,
}

impl prepared_statement::Server for PreparedServer {
    async fn execute(
        self: Rc<Self>,
        params: prepared_statement::ExecuteParams,
        mut results: prepared_statement::ExecuteResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let values = read_parameters(params.get_parameters()?)?;
        let (to, progress, statement) = (params.get_answer()?, params.get_progress(), params.get_statement());
        let options = ReplyOptions { to, progress, statement, inline: params.get_whole(), packed: false };
        let statement = self.statement.clone();
        let ran = self.session.run(options, move |_, answer, cancelled| statement.execute(&values, answer, cancelled)).await;
        write_prepared_ran(ran, results.get());
        Ok(())
    }
}

/// A load: its calls run one after the other too.
struct LoadServer {
    load: Arc<tokio::sync::Mutex<Box<dyn TableLoad>>>,
    allowance: Arc<Allowance>,
}

impl LoadServer {
    async fn call<T: Send + 'static>(&self, call: impl FnOnce(&mut dyn TableLoad) -> Result<T> + Send + 'static) -> Result<T> {
        let _permit = self.allowance.take("this connection")?;
        let mut load = self.load.clone().lock_owned().await;
        blocking(move || call(&mut **load)).await
    }
}

impl load::Server for LoadServer {
    async fn write(self: Rc<Self>, params: load::WriteParams, mut results: load::WriteResults) -> capnp::Result<()> {
        let params = params.get()?;
        let chunk = params.get_chunk()?.to_vec();
        let origin = if params.has_origin() { Some(read_origin(params.get_origin()?)?) } else { None };
        write_done(self.call(move |load| load.write(chunk, origin)).await, results.get().init_result());
        Ok(())
    }

    async fn finish(self: Rc<Self>, _: load::FinishParams, mut results: load::FinishResults) -> capnp::Result<()> {
        write_loaded(self.call(|load| load.finish()).await, results.get().init_result());
        Ok(())
    }
}
