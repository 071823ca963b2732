//! The lease of a DDL statement on a coordinator that does not lead.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use stoa_engine::{Error, Result};
use stoa_exec::CancelToken;
use stoa_rpc::internal::{DdlOutcome, DdlReply, DdlRequest, DdlStep, LeaseGrant, OUTCOME_UNKNOWN};
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind};

use crate::ClusterAdmin;
use crate::admin::leader::{Asked, BEHIND, Leader, ask_leader};
use crate::supervision::thread;

/// Most statements end sooner, and need no renewal.
const FIRST_RENEWAL: Duration = Duration::from_millis(50);
/// How long a cancelled statement still waits for a step, to learn whether it was committed.
const GRACE: Duration = Duration::from_secs(2);

/// See the module. Dropping it ends the lease in the background.
pub(crate) struct LeaderLease {
    admin: Arc<ClusterAdmin>,
    leader: Leader,
    user: String,
    pub grant: LeaseGrant,
    cancel: CancelToken,
    ended: Cancelled,
}

impl LeaderLease {
    /// Waits for a leader, and for its catalog. `None`: this coordinator leads.
    pub fn begin(admin: &Arc<ClusterAdmin>, user: &str, cancel: &CancelToken) -> Result<Option<LeaderLease>> {
        let request = |lease, step| DdlRequest { lease, user: user.to_owned(), database: String::new(), step };
        ask_leader(admin, cancel, |leader| {
            let reply = leader.call(|| cancel.check().is_err(), |peer, end| peer.ddl(&request(0, DdlStep::Begin), end));
            let (version, grant) = match reply {
                Some(Ok(DdlReply { version, outcome: DdlOutcome::Begun(grant) })) => (version, grant),
                Some(Err(failure) | Ok(DdlReply { outcome: DdlOutcome::Failed(failure), .. })) => {
                    return Ok(Asked::NoLeader(failure.to_string()));
                }
                Some(Ok(_)) | None => return Ok(leader.resigned()),
            };
            let (renewal, ended) = (request(grant.lease, DdlStep::Renew), Cancelled::default());
            let (own_leader, own_ended) = (leader.clone(), ended.clone());
            thread("stoa-ddl-lease", move || renew(&own_leader, renewal, &own_ended))?;
            let lease = LeaderLease { admin: admin.clone(), leader, user: user.to_owned(), grant, cancel: cancel.clone(), ended };
            Ok(if lease.reach(version) {
                Asked::Done(lease)
            } else {
                Asked::NoLeader("this coordinator lags behind the leader".into())
            })
        })
    }

    /// Waits until no other statement holds these names.
    pub fn lock(&self, database: &str, names: &[String], cancel: &CancelToken) -> Result<()> {
        let locked = self.send(database, DdlStep::Lock(names.to_vec()), false, || cancel.check().is_err());
        locked.or_else(|error| cancel.check().map_err(Error::from).and(Err(error)))
    }

    /// Runs a step that does not wait for other statements. `commits`: sessions can see its effect, and it is never rolled back.
    pub fn run(&self, database: &str, step: DdlStep, commits: bool) -> Result<()> {
        let cancelled = OnceLock::new();
        self.send(database, step, commits, || {
            self.cancel.check().is_err() && cancelled.get_or_init(Instant::now).elapsed() > GRACE
        })
    }

    fn send(&self, database: &str, step: DdlStep, commits: bool, gives_up: impl Fn() -> bool + Sync) -> Result<()> {
        if self.ended.load(Ordering::Relaxed) {
            return Err(self.abandon());
        }
        let needs_catalog = !matches!(step, DdlStep::Unlock(_));
        let request = DdlRequest { lease: self.grant.lease, user: self.user.clone(), database: database.to_owned(), step };
        let Some(Ok(DdlReply { version, outcome })) = self.leader.call(gives_up, |peer, end| peer.ddl(&request, end)) else {
            let lost = self.abandon();
            return Err(if commits { Error::Unknown(OUTCOME_UNKNOWN.to_owned()) } else { lost });
        };
        let is_current = || !needs_catalog || self.reach(version);
        match outcome {
            DdlOutcome::Done if is_current() || commits => Ok(()),
            DdlOutcome::Failed(failure) => {
                // A retry must not read the definitions that were just refused.
                is_current();
                Err(failure.into())
            }
            DdlOutcome::Done | DdlOutcome::Begun(_) | DdlOutcome::Refused => Err(self.abandon()),
        }
    }

    fn reach(&self, version: u64) -> bool {
        self.admin.wait_for(version, BEHIND);
        self.admin.catalog().version >= version
    }

    /// Ends the lease, and returns the error that restarts the statement.
    fn abandon(&self) -> Error {
        self.ended.store(true, Ordering::Relaxed);
        Failure::new(FailureKind::Altered, "the statement lost its locks on the leader and was rolled back: run it again").into()
    }
}

impl Drop for LeaderLease {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}

/// Keeps a call open at all times, so that the leader notices at once if this process dies.
fn renew(leader: &Leader, renewal: DdlRequest, ended: &Cancelled) {
    std::thread::sleep(FIRST_RENEWAL);
    let has_ended = || ended.load(Ordering::Relaxed);
    while !has_ended() {
        let reply = leader.call(has_ended, |peer, end| peer.ddl(&renewal, end));
        if !matches!(reply, Some(Ok(DdlReply { outcome: DdlOutcome::Done, .. }))) {
            ended.store(true, Ordering::Relaxed);
        }
    }
    let (began, last) = (Instant::now(), DdlRequest { step: DdlStep::End, ..renewal });
    leader.call(|| began.elapsed() > GRACE, |peer, end| peer.ddl(&last, end));
}
