//! The leader's part in the DDL statements of other coordinators: their leases, and the steps that they send.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_catalog::internal::{Accounts, Permit};
use stoa_columnstore::decode_definition;
use stoa_engine::internal::{Account, Principal};
use stoa_engine::{DdlLocks, RecycleBin, Result, Store};
use stoa_exec::CancelToken;
use stoa_replication::internal::Periods;
use stoa_rpc::internal::{DdlOutcome, DdlRequest, DdlStep, LeaseGrant};
use stoa_rpc::session::Cancelled;

use super::changes::decode_change;
use crate::ClusterAdmin;
use crate::admin::leader::leader_term;
use crate::cluster::{Cluster, Shared};

/// How often a renewal looks whether its call was dropped.
const POLL: Duration = Duration::from_millis(10);

/// See the module.
#[derive(Default)]
pub(crate) struct DdlLeases {
    /// The names that statements hold, those of this coordinator included.
    pub locks: Arc<DdlLocks>,
    leases: Mutex<HashMap<u64, Arc<Lease>>>,
}

/// Its names are released when it is dropped. A running step shares it, so that no other statement gets them in the middle of a commit.
struct Lease {
    locks: Arc<DdlLocks>,
    term: u64,
    principal: Arc<Principal>,
    renewed: Mutex<Instant>,
    /// The privileges on which the statement may have relied.
    grants: Mutex<Vec<Permit>>,
    /// The database and the names of each lock.
    held: Mutex<Vec<(String, Vec<String>)>>,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.held.get_mut().iter().for_each(|(database, names)| self.locks.release(database, names));
    }
}

impl DdlLeases {
    /// Runs a step of a statement.
    pub fn serve(&self, shared: &Shared, request: &DdlRequest, cancelled: &Cancelled) -> DdlOutcome {
        self.expire(&shared.admin);
        let lease = self.leases.lock().get(&request.lease).cloned();
        let served = match lease {
            _ if request.step == DdlStep::Begin => self.begin(shared, request),
            Some(lease) => self.step(shared, &lease, request, cancelled),
            None => Ok(DdlOutcome::Refused),
        };
        served.unwrap_or_else(|error| DdlOutcome::Failed(error.into_failure()))
    }

    /// Ends the leases of earlier terms and of silent coordinators.
    pub fn expire(&self, admin: &ClusterAdmin) {
        let (mut leases, limit) = (self.leases.lock(), Periods::current().table_lease);
        let term = leader_term(admin);
        leases.retain(|_, lease| Some(lease.term) == term && lease.renewed.lock().elapsed() < limit);
    }

    fn begin(&self, shared: &Shared, request: &DdlRequest) -> Result<DdlOutcome> {
        // A leader that is fenced or has lost its disk is about to be replaced.
        let Some(term) = leader_term(&shared.admin).filter(|_| shared.admin.wait_for_clock().is_ok()) else {
            return Ok(DdlOutcome::Refused);
        };
        shared.admin.confirm()?;
        let (accounts, id) = (crate::accounts::current(&shared.admin).1, RandomState::new().hash_one(term).max(1));
        let lease = Lease {
            locks: self.locks.clone(),
            term,
            principal: Arc::new(Principal::logged_in(&accounts, &request.user).with_all_roles(&accounts, &request.user)),
            renewed: Mutex::new(Instant::now()),
            grants: Mutex::new(grants(&accounts, &request.user)),
            held: Mutex::default(),
        };
        self.leases.lock().insert(id, Arc::new(lease));
        let bin = Cluster::named(&request.database, &request.user, shared);
        Ok(DdlOutcome::Begun(LeaseGrant { lease: id, retention: bin.retention(), free_space: bin.free_space() }))
    }

    fn step(&self, shared: &Shared, lease: &Lease, request: &DdlRequest, cancelled: &Cancelled) -> Result<DdlOutcome> {
        let DdlRequest { lease: id, user, database, step } = request;
        let store = Cluster::named(database, user, shared).with_principal(lease.principal.clone());
        let is_revoked = || {
            let auth = store.auth();
            let has_column =
                |permit: &Permit, column: String| auth.columns(Some(permit.right.basic()), &permit.scope).contains(&column);
            let grants = lease.grants.lock();
            !grants.iter().all(|permit| {
                auth.has(permit.right, &permit.scope) || permit.column.clone().is_some_and(|column| has_column(permit, column))
            })
        };
        match step {
            DdlStep::Begin | DdlStep::End => return Ok(self.end(*id)),
            DdlStep::Renew => return Ok(self.renew(*id, lease, cancelled)),
            DdlStep::Lock(names) => {
                self.locks.acquire(database, names, &CancelToken::from(cancelled.clone()))?;
                lease.held.lock().push((database.clone(), names.clone()));
                let has_ended = !self.leases.lock().contains_key(id);
                return Ok(if has_ended || is_revoked() { self.end(*id) } else { DdlOutcome::Done });
            }
            DdlStep::Unlock(names) => {
                let mut held = lease.held.lock();
                if let Some(at) = held.iter().position(|lock| lock.0 == *database && lock.1 == *names) {
                    held.swap_remove(at);
                    self.locks.release(database, names);
                }
                return Ok(DdlOutcome::Done);
            }
            _ if is_revoked() => return Ok(self.end(*id)),
            DdlStep::CreateTable(definition) => store.create_table(decode_definition(definition)?)?,
            DdlStep::CreateView { name, sql, or_replace } => store.create_view(name, sql, *or_replace)?,
            DdlStep::Commit(changes) => store.commit_schema(changes.iter().map(decode_change).collect::<Result<_>>()?)?,
            DdlStep::RenameDatabase { from, to } => store.rename_database(from, to)?,
            DdlStep::PurgeDatabase(name) => store.purge_database(name)?,
        }
        // Grants follow the objects that the step has renamed or dropped.
        *lease.grants.lock() = grants(&crate::accounts::current(&shared.admin).1, user);
        Ok(DdlOutcome::Done)
    }

    fn renew(&self, id: u64, lease: &Lease, cancelled: &Cancelled) -> DdlOutcome {
        let began = Instant::now();
        *lease.renewed.lock() = began;
        while !cancelled.load(Ordering::Relaxed) && self.leases.lock().contains_key(&id) {
            if began.elapsed() >= Periods::current().table_lease_renewal() {
                return DdlOutcome::Done;
            }
            std::thread::sleep(POLL);
        }
        self.end(id)
    }

    fn end(&self, id: u64) -> DdlOutcome {
        self.leases.lock().remove(&id);
        DdlOutcome::Refused
    }
}

/// Those of a user and of all of its roles.
fn grants(accounts: &Accounts, user: &str) -> Vec<Permit> {
    let grantees = std::iter::once(user).chain(accounts.with_nested(accounts.details(user).roles.keys()));
    grantees.flat_map(|grantee| accounts.permits(grantee)).filter(Permit::is_live).collect()
}
