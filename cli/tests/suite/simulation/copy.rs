//! A copy of a partition and its changes of role. It calls the same decisions as the leaf's `Partition`, without threads or sockets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use stoa_columnstore::{Database, Result};
use stoa_leaf::{Election, FedCopies, Lineage, Promises, Verdict, report_behind};
use stoa_rpc::replication::{CopyHistory, CopyOrder, CopyReport, CopyRole, LeaseRequest, Position, RoleOrder};

use super::gate::Gate;
use super::storage::Operation;
use super::world::DATABASE;
use crate::faulty_disk::FaultyDisk;

pub enum Role {
    None,
    Replica,
    Candidate(Election),
    Master(Master),
    /// A master that stepped down for the more complete copy at this address.
    Yielded(String),
}

pub struct Master {
    pub gate: Arc<Gate>,
    /// The number and state of the session with each address.
    pub sessions: BTreeMap<String, (u64, Session)>,
    running: Option<(Operation, JoinHandle<Result<Option<u64>>>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Session {
    Opening,
    Replacing,
    /// The copy has the records up to this LSN.
    At(u64),
}

pub struct Copy {
    pub database: Arc<Database>,
    pub generation: u64,
    pub term: u64,
    pub role: Role,
    /// Identifies its last election and the lease that follows.
    pub tenure: u64,
    /// The session that may feed it, and whether that has done so.
    pub feeder: u64,
    pub follows: bool,
    pub lineage: Lineage,
    pub verified: bool,
    pub abandoned: bool,
    pub promises: Promises,
    /// Lease releases that it has yet to send, by address and tenure.
    pub releases: Vec<(String, u64)>,
}

impl Copy {
    pub fn new(database: Arc<Database>, generation: u64) -> Copy {
        let (tenure, feeder, follows, lineage, abandoned, promises, releases) = Default::default();
        let (term, role, verified) = (database.position().term, Role::None, true);
        Copy { database, generation, term, role, tenure, feeder, follows, lineage, verified, abandoned, promises, releases }
    }

    fn position(&self) -> Position {
        let stoa_columnstore::Position { lsn, term, checksum } = self.database.position();
        Position { lsn, term, checksum }
    }

    pub fn history(&self) -> CopyHistory {
        CopyHistory { abandoned: self.abandoned, ..self.lineage.history(self.position()) }
    }

    pub fn master(&self) -> Option<&Master> {
        if let Role::Master(master) = &self.role { Some(master) } else { None }
    }

    /// Changes the role. The outcome of a waiting commit is unknown.
    pub fn leave(&mut self, role: Role) {
        if let Role::Master(master) = std::mem::replace(&mut self.role, role) {
            master.gate.end();
            self.releases.extend(master.sessions.into_keys().map(|address| (address, self.tenure)));
            if let Some((operation, thread)) = master.running {
                // A power failure shows only in a sync, and a lazy resolution has none.
                let is_lazy = matches!(operation, Operation::ResolveLazily { .. });
                assert!(thread.join().unwrap().is_err() || is_lazy, "a deposed master acknowledged {operation:?}");
            }
        }
    }

    pub fn become_replica(&mut self) {
        self.leave(Role::Replica);
        self.database.become_replica().unwrap();
    }

    /// Follows an order from a catalog version. `tenure` is a number that no election has had.
    pub fn order(&mut self, order: &CopyOrder, version: u64, processed: u64, tenure: u64, now: Duration) {
        if order.term < self.term && !matches!(self.role, Role::None) {
            return;
        }
        let repeated = std::mem::replace(&mut self.term, order.term) == order.term;
        self.promises.fence(order.term);
        if self.master().is_some_and(|master| master.gate.change(|fed| fed.all_in_sync())) {
            self.lineage = self.lineage.close(version);
        }
        let RoleOrder::Master { in_sync, feed } = &order.role else { return self.become_replica() };
        match &mut self.role {
            Role::Master(master) if repeated => drop(master.gate.change(|fed| fed.keep(in_sync, feed, processed))),
            Role::Candidate(election) if repeated => drop(election.keep(in_sync, feed)),
            Role::Yielded(_) if repeated => {}
            _ => {
                let mut election = Election::new((!self.verified).then(|| self.lineage.history(self.position())), now);
                election.keep(in_sync, feed);
                election.plan_fetches();
                self.leave(Role::Candidate(election));
                self.tenure = tenure;
            }
        }
        self.try_to_lead(now);
    }

    pub fn try_to_lead(&mut self, now: Duration) {
        let Role::Candidate(election) = &self.role else { return };
        let end = self.position();
        let (Verdict::Lead { forks }, true) = (election.verdict(now), self.promises.allow(self.term, end.term, now)) else {
            return;
        };
        self.lineage = self.lineage.begin(self.term, end, forks);
        let (gate, (in_sync, feed)) = (Arc::new(Gate::default()), election.copies());
        gate.finish();
        gate.change(|fed| {
            *fed = FedCopies::new(end.lsn);
            fed.keep(in_sync, feed, 0);
        });
        // Outdated orders can reach a restarted leaf, whose log is then in a later term.
        if self.database.become_master(self.term, gate.clone()).is_ok() {
            gate.change(|fed| fed.begin(self.database.position().lsn));
            (self.verified, self.abandoned) = (true, false);
            self.role = Role::Master(Master { gate, sessions: BTreeMap::new(), running: None });
        }
    }

    /// Whether it lets the master of a term feed it in a new session.
    pub fn accept_feeder(&mut self, term: u64, session: u64) -> bool {
        let accepts = match self.role {
            _ if session <= self.feeder => false,
            Role::None => false,
            Role::Replica => term >= self.term,
            _ => term > self.term,
        };
        if accepts {
            self.become_replica();
            self.database.sync_replica().unwrap();
            self.promises.fence(term);
            (self.term, self.feeder, self.follows) = (term, session, false);
        }
        accepts
    }

    pub fn answer_lease(&mut self, request: &LeaseRequest, now: Duration) -> bool {
        let granted = self.promises.answer(request, now);
        if granted && request.in_sync && self.follows {
            (self.verified, self.abandoned) = (true, false);
            self.lineage = Lineage { epoch: request.epoch, ..Lineage::default() };
        }
        granted
    }

    /// Whether it believes that it may answer clients.
    pub fn serves(&self, now: Duration) -> bool {
        self.master().is_some_and(|master| master.gate.change(|fed| fed.serves() && fed.has_lease(now)))
    }

    /// Starts an operation, unless it has to wait. The disk in `power_loss` stops once the record is written, before it is synced.
    pub fn start(&mut self, operation: Operation, power_loss: Option<Arc<FaultyDisk>>) -> bool {
        let Role::Master(master) = &mut self.role else { return false };
        if master.running.is_some() || !operation.is_ready(&self.database) {
            return false;
        }
        let (database, gate) = (self.database.clone(), master.gate.clone());
        gate.begin(power_loss);
        let commit = move || {
            let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| operation.run(&database)));
            gate.finish();
            done.unwrap()
        };
        master.running = Some((operation, std::thread::spawn(commit)));
        master.gate.change(|_| ());
        true
    }

    /// The operation that has succeeded since the last call, with its result.
    pub fn finished(&mut self) -> Option<(Operation, Option<u64>)> {
        let Role::Master(master) = &mut self.role else { return None };
        let (operation, thread) = master.running.take_if(|_| master.gate.is_idle())?;
        Some((operation, thread.join().unwrap().ok()?))
    }

    pub fn report(&self, ordinal: u32, number: u64, now: Duration) -> CopyReport {
        let (role, (failure, fed)) = match &self.role {
            Role::None => (CopyRole::None, Default::default()),
            Role::Replica => (CopyRole::Replica, Default::default()),
            Role::Candidate(election) => (CopyRole::Master, election.report(now)),
            Role::Yielded(ahead) => (CopyRole::Master, report_behind(ahead)),
            Role::Master(master) => (CopyRole::Master, (String::new(), master.gate.change(|fed| fed.report(number)))),
        };
        let (failure, position) = (self.database.log_failure().unwrap_or(failure), self.position());
        let first_lazy_lsn = self.database.first_lazy_lsn();
        CopyReport {
            database: DATABASE.to_owned(),
            ordinal,
            term: self.term,
            role,
            position,
            failure,
            fed,
            first_lazy_lsn,
            bytes: 0,
        }
    }
}
