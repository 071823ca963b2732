//! A data directory for Stoa's own clients: the programs that find it in use by a server go on through that one.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use stoa_engine::internal::run_observed;
use stoa_engine::{Error, Prepared, Session, Store, existing};
use stoa_error::{Failure, FailureKind};
use stoa_rpc::Result;
use stoa_rpc::admin::{AdminCommand, AdminReply};
use stoa_rpc::ipc::chunk;
use stoa_rpc::peer::{Decided, ForLeader, ListedProcess, PeerService, PeerStatus};
use stoa_rpc::session::{
    Answer, Cancelled, CoordinatorService, Login, Parameter, PreparedService, SessionService, StatementOutcome, TableLoad,
};

use crate::calls::{ClientLoad, administer, execute, execute_plan, execute_prepared};

/// Sessions on the tables of a store, for callers with the secret of the port.
pub struct Local(pub Arc<dyn Store>);

impl CoordinatorService for Local {
    fn enter(&self, login: &Login, knows_secret: bool) -> Result<Arc<dyn SessionService>> {
        if !knows_secret {
            return Err(Failure::new(FailureKind::Denied, "access denied: this port requires read access to the data directory"));
        }
        let session = Session::new(self.0.clone()).with_backups_only();
        if login.lost {
            session.mark_outcome_unknown();
        }
        Ok(Arc::new(LocalSession(session)))
    }

    fn log_in(&self, login: &Login, knows_secret: bool, _: bool, from: IpAddr) -> Result<Arc<dyn SessionService>> {
        let session = self.enter(login, knows_secret);
        stoa_engine::internal::log_login("root", from, "local", session.as_ref().err().map(|failure| failure.message.as_str()));
        session
    }

    fn peer(&self) -> Arc<dyn PeerService> {
        Arc::new(NoPeer)
    }
}

struct LocalSession(Session);

impl SessionService for LocalSession {
    fn connected(&self, from: IpAddr) {
        self.0.activity().connect(&*self.0.store(), 0, "root", from);
    }

    fn closing(&self) -> bool {
        self.0.activity().has_reported_end()
    }

    fn execute(&self, sql: &str, answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        run_observed(&self.0, sql, cancelled.clone(), || execute(&self.0, sql, answer, cancelled))
    }

    fn execute_plan(&self, plan: &[u8], answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        run_observed(&self.0, "(a plan)", cancelled.clone(), || execute_plan(&self.0, plan, answer, cancelled))
    }

    fn prepare(&self, sql: &str) -> Result<Arc<dyn PreparedService>> {
        Ok(Arc::new(LocalStatement(self.0.clone(), self.0.prepare(sql).map_err(Error::into_failure)?)))
    }

    fn load(&self, table: &str, _statement: u64) -> Result<Box<dyn TableLoad>> {
        Ok(Box::new(ClientLoad::new(self.0.limit_load(|| self.0.load(table)).map_err(Error::into_failure)?)))
    }

    fn outcome(&self, _sql: &str, _transactions: &[u64], _cancelled: &Cancelled) -> Result<StatementOutcome> {
        Ok(StatementOutcome::Unknown("a standalone server does not retain transaction outcomes".to_owned()))
    }

    fn in_transaction(&self) -> bool {
        self.0.in_transaction()
    }

    fn describe(&self, table: &str) -> Result<Vec<u8>> {
        let def = existing(&*self.0.store(), table).map_err(Error::into_failure)?;
        chunk(&self.0.load_schema(&def).map_err(Error::into_failure)?, &[])
    }

    fn names(&self) -> Result<Vec<String>> {
        Ok(self.0.names())
    }

    fn admin(&self, command: &AdminCommand, cancelled: &Cancelled) -> Result<AdminReply> {
        let command = command.clone().checked().map_err(|what| Failure::new(FailureKind::User, what))?;
        let (sql, mut reply) = (command.sql(), AdminReply::Text(String::new()));
        run_observed(&self.0, &sql, cancelled.clone(), || administer(&self.0, command, cancelled).map(|own| reply = own))?;
        Ok(reply)
    }
}

struct LocalStatement(Session, Prepared);

impl PreparedService for LocalStatement {
    fn parameters(&self) -> u32 {
        self.1.parameters() as u32
    }

    fn execute(&self, values: &[Parameter], answer: &mut dyn Answer, cancelled: &Cancelled) -> Result<()> {
        run_observed(&self.0, self.1.sql(), cancelled.clone(), || execute_prepared(&self.0, &self.1, values, answer, cancelled))
    }
}

/// A data directory is no coordinator.
struct NoPeer;

fn no_cluster<T>() -> Result<T> {
    Err(Failure::new(FailureKind::User, "this request requires a cluster, not a standalone server"))
}

impl PeerService for NoPeer {
    fn consensus(&self, _message: Vec<u8>, _timeout: Duration) -> Result<Vec<u8>> {
        no_cluster()
    }

    fn decide(&self, _statement: &ForLeader, _cancelled: &Cancelled) -> Result<Decided> {
        no_cluster()
    }

    fn adopt(&self, _node: u64) -> Result<()> {
        no_cluster()
    }

    fn status(&self) -> Result<PeerStatus> {
        no_cluster()
    }

    fn processes(&self, _user: &str) -> Result<Vec<ListedProcess>> {
        no_cluster()
    }

    fn kill(&self, _user: &str, _number: u64) -> Result<bool> {
        no_cluster()
    }

    fn statements(&self, _user: &str) -> Result<Vec<u8>> {
        no_cluster()
    }

    fn metrics(&self, _names: &[String]) -> Result<Vec<u8>> {
        no_cluster()
    }
}
