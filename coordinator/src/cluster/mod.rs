//! A cluster as a store: its tables are on leaves.
//!
//! A statement sees the database as the catalog had it when it asked: which leaf is the master of each partition, which leaves there
//! are for REFERENCE tables. A query begins on the leaves that it needs and ends there when it is dropped here.

pub(crate) mod archives;
mod backup;
mod chain;
mod client_transactions;
mod database;
mod ddl;
mod deadlocks;
mod derived_files;
mod elsewhere;
mod fragments;
mod history;
mod in_doubt;
mod key_tables;
mod load;
mod lookup;
mod lost_leaves;
mod management;
mod merges;
mod numbers;
mod open_snapshots;
mod outcome;
mod partial;
mod profiles;
mod queries;
mod read_time;
mod reader;
mod recycle_bin;
mod reference;
mod resolution;
mod routing;
mod schema;
pub(crate) mod sessions;
mod settings;
mod standby;
mod statistics;
mod storage;
mod store;
mod transaction;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stoa_columnstore::{Clock, TableDef, encode_definition};
use stoa_engine::internal::{AuthContext, Principal};
use stoa_engine::{Error, History, Plans, Result, RetryLimit, Sequences};
use stoa_exec::{Admission, CancelToken, Settings};
use stoa_rpc::leaf::Change;
use stoa_rpc::{Failure, FailureKind, LeafPool};

use crate::ClusterAdmin;
use crate::admin::LeafTickets;
use crate::admin::departures::Ticket;
pub(crate) use backup::backup;
pub(crate) use client_transactions::ClientTransactions;
pub use database::Database;
pub(crate) use ddl::DdlLeases;
pub(crate) use fragments::{at, in_parallel};
pub use in_doubt::{Transactions, Watch};
pub use numbers::QueryNumbers;
pub use statistics::Summaries;

/// How often a table is altered or dropped on a leaf while transactions are about to commit.
const CHANGE_TRIES: u32 = 100;

/// A database of a cluster.
pub struct Cluster {
    database: String,
    /// `database` is a storage name, and tables in the recycle bin can be read.
    internal: bool,
    user: String,
    principal: Arc<Principal>,
    shared: Shared,
    client_transactions: Arc<ClientTransactions>,
    /// If queries leave out some partitions: whether each was online when the session asked for that.
    there: Mutex<Option<Vec<bool>>>,
    /// For one DDL statement on a coordinator that does not lead.
    lease: Option<Arc<ddl::LeaderLease>>,
}

/// What the sessions of a coordinator share.
#[derive(Clone)]
pub struct Shared {
    /// The catalog.
    pub admin: Arc<ClusterAdmin>,
    /// Connections to the leaves.
    pub leaves: Arc<LeafPool>,
    /// Settings of queries.
    pub settings: Settings,
    /// Which queries run now, and the memory of all of them on the coordinator.
    pub admission: Arc<Admission>,
    /// The worker threads that merge the results of leaves.
    pub scheduler: stoa_exec::scheduler::Scheduler,
    /// Bytes that one query may hold on the coordinator.
    pub query_memory: usize,
    /// Statistics that were asked for lately.
    pub summaries: Arc<Summaries>,
    /// Numbers for queries.
    pub numbers: Arc<QueryNumbers>,
    /// Plans that were made lately.
    pub plans: Arc<Plans>,
    /// Statements that have ended.
    pub history: Arc<History>,
    /// Numbers that were taken of sequences, and not used yet.
    pub sequences: Arc<Sequences>,
    /// The clock of snapshots and commits.
    pub clock: Arc<Clock>,
    /// Transactions that partitions may forget.
    pub transactions: Arc<Transactions>,
    /// For how long statements are run again when leaves under them fail.
    pub retry_limit: RetryLimit,
    /// Folders of this machine whose files statements may use.
    pub files: Arc<[PathBuf]>,
}

impl Cluster {
    /// A database of a cluster, if there is one of this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn open(database: &str, user: &str, shared: &Shared) -> Result<Cluster> {
        shared.admin.resolve(database)?;
        Ok(Cluster::named(database, user, shared))
    }

    /// A database that need not be there yet: what a session on it can do is to make it.
    #[must_use]
    pub fn named(database: &str, user: &str, shared: &Shared) -> Cluster {
        let client_transactions = Arc::new(ClientTransactions::new(&shared.transactions));
        let (database, user, there) = (database.to_lowercase(), user.to_owned(), Mutex::default());
        Cluster {
            database,
            internal: false,
            user,
            principal: Arc::default(),
            shared: shared.clone(),
            client_transactions,
            there,
            lease: None,
        }
    }

    /// A live or dropped database by its storage name, for the cluster's own work.
    pub(crate) fn internal(stored: &str, shared: &Shared) -> Cluster {
        Cluster { internal: true, ..Cluster::named(stored, crate::CLUSTER, shared) }
    }

    /// For a request of another coordinator about a user's session there.
    pub(crate) fn for_peer(user: &str, shared: &Shared) -> Cluster {
        Cluster::named("", user, shared).with_principal(Arc::new(Principal::forwarded()))
    }

    /// Whether the statement was forwarded here, which is an error if this coordinator no longer leads. Its sender may have reported an
    /// unknown outcome long ago, so it must not reach a later leader.
    fn must_lead(&self) -> Result<bool> {
        if self.principal.is_forwarded() { self.shared.admin.confirm().map(|()| true) } else { Ok(false) }
    }

    /// The same database for the session of a principal.
    pub(crate) fn with_principal(self, principal: Arc<Principal>) -> Cluster {
        Cluster { principal, ..self }
    }

    /// The same for one transaction beside the statements of the session, which its client asks for with this number; 0: it will not ask.
    pub(crate) fn beside(&self, number: u64) -> Result<Cluster> {
        let beside = Cluster::named(&self.database, &self.user, &self.shared).with_principal(self.principal.clone());
        Ok(match number {
            0 => beside,
            number => {
                Cluster { client_transactions: Arc::new(ClientTransactions::of(&self.shared.transactions, number)?), ..beside }
            }
        })
    }

    /// The transactions that the client may ask for.
    pub(crate) fn client_transactions(&self) -> &Arc<ClientTransactions> {
        &self.client_transactions
    }

    pub(crate) fn auth(&self) -> AuthContext<'_> {
        let (objects, accounts) = crate::accounts::current(&self.shared.admin);
        AuthContext { accounts, objects, user: &self.user, database: &self.database, principal: &self.principal }
    }

    /// Waits while a leaf hands over its masters. The cluster's own transactions do not, because that of a client may wait for them.
    fn ticket(&self) -> Option<Ticket> {
        (self.user != crate::CLUSTER).then(|| self.shared.admin.departures.enter())
    }

    fn view(&self) -> Result<Arc<Database>> {
        if self.internal { self.shared.admin.database(&self.database) } else { self.shared.admin.resolve(&self.database) }
    }

    /// As [`Cluster::view`], for statements that also work without a current database.
    fn current(&self) -> Result<Arc<Database>> {
        if self.internal { self.view() } else { self.shared.admin.resolve_current(&self.database) }
    }

    /// The name of the database on the leaves and in catalog commands.
    fn storage_name(&self) -> Result<String> {
        Ok(self.view()?.name.clone())
    }

    /// A table of this database, which may be in the recycle bin.
    fn stored_table(&self, name: &str) -> Option<Arc<TableDef>> {
        self.view().ok()?.tables.get(&self.key(name)).cloned()
    }

    fn is_rebalancing(&self) -> bool {
        self.view()
            .is_ok_and(|view| self.shared.admin.catalog().database(&view.name).is_ok_and(|database| database.job.is_some()))
    }

    /// A definition of a later version than any that a table of its name has had.
    fn newest(&self, def: TableDef) -> TableDef {
        def.with_version(self.shared.admin.catalog().version + 1)
    }

    /// Sends the leaves the definition of a table. A leaf that does not answer gets it with the next statement that uses the table there.
    pub(crate) fn send_definition(&self, def: &TableDef) -> Result<()> {
        let change = Change::AlterTable { database: self.storage_name()?, definition: encode_definition(def) };
        Ok(change_on_leaves(&self.view()?.leaves, |address| self.shared.leaves.leaf(address)?.change(change.clone()))?)
    }

    /// Sends the leaves a drop and the changes that follow it.
    fn send_drop(&self, leaves: &[String], changes: &[Change]) -> std::result::Result<(), Failure> {
        let tickets = LeafTickets::take(&self.shared.admin, leaves)?;
        change_on_leaves(leaves, |address| tickets.send(address, changes))
    }

    /// Makes a table on the leaves, where it is invisible until the catalog has it: a try that fails may be repeated.
    fn create_on_leaves(&self, def: &TableDef) -> Result<Arc<Database>> {
        let mut database = self.view()?;
        let key = def.name.to_lowercase();
        if database.tables.contains_key(&key) || database.views.contains_key(&key) {
            return Err(stoa_columnstore::Error::AlreadyExists(def.name.clone()).into());
        }
        if def.reference {
            database = self.shared.ready_for_reference(&database.name)?;
        } else {
            // It is made by the master of every partition; what the others have comes from there.
            database.placement()?;
        }
        if self.is_rebalancing() {
            // A new master skips the table until it knows its role.
            self.shared.admin.order(&database.leaves)?;
        }
        self.send_renamed(&def.name)?;
        // A table of an earlier try may have another definition.
        let drop = Change::DropTable { database: database.name.clone(), table: def.name.clone() };
        let create = Change::CreateTable { database: database.name.clone(), definition: encode_definition(def) };
        self.send_drop(&database.leaves, &[drop, create])?;
        let now = self.view()?;
        if def.reference && now.reference != database.reference {
            return Err(Error::retryable(format!(
                "leaves joined or were lost while '{}' was being created: try again",
                def.name
            )));
        }
        if !def.reference && now.masters != database.masters {
            let what =
                format!("partitions of '{}' changed masters while '{}' was being created: try again", self.database, def.name);
            return Err(Error::retryable(what));
        }
        Ok(database)
    }
}

/// Sends a change to each leaf, again while transactions are about to commit there.
fn change_on_leaves(
    leaves: &[String],
    send: impl Fn(&str) -> std::result::Result<(), Failure> + Sync,
) -> std::result::Result<(), Failure> {
    let done = in_parallel(leaves, |address| {
        let mut tries = 1;
        loop {
            match send(address) {
                Err(failure) if failure.kind == FailureKind::Conflict && tries < CHANGE_TRIES => {
                    std::thread::sleep(Duration::from_millis(50));
                    tries += 1;
                }
                done => return done.map_err(|e| at(address, e)),
            }
        }
    });
    done.map(drop)
}

/// Retries a step of a statement that only the leader can complete, until this coordinator has lost the leadership.
fn retry_as_leader<T>(shared: &Shared, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    shared.retry_limit.retry(&CancelToken::default(), || match attempt() {
        Err(error) if shared.admin.leads() => Err(error),
        last => Ok(last),
    })?
}
