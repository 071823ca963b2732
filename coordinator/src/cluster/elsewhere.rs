//! Tables of other databases than the session's: their names have the database before them, and their partitions are its own.

mod locations;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use parking_lot::Mutex;
use stoa_columnstore::TableDef;
use stoa_engine::{Error, FileTables, Result, Rows, renamed};
use stoa_exec::context::profile::Profile;
use stoa_exec::{CancelToken, Fragment, Fragments, HowFar, LeafBatches, QueryContext, ReadLeaves};
use stoa_plan::Query;
use stoa_plan::names::{TableName, qualified, relative};
use stoa_rpc::session::StatementOutcome;

use super::fragments::QueryOnLeaves;
use super::load::{ClusterRows, Home};
use super::read_time::ReadTime;
use super::transaction::Participants;
use super::{Cluster, Database, Shared, routing};

impl Cluster {
    /// The same for a session on another database.
    pub(super) fn on(&self, database: &str) -> Cluster {
        let client_transactions = self.client_transactions.clone();
        let internal = self.internal && database == self.database;
        Cluster {
            internal,
            client_transactions,
            principal: self.principal.clone(),
            lease: self.lease.clone(),
            ..Cluster::named(database, &self.user, &self.shared)
        }
    }

    /// The database that a name is of and the plain name there; `None`: this one.
    pub(super) fn elsewhere<'n>(&self, name: &'n str) -> Option<(Cluster, &'n str)> {
        match TableName::decode(name) {
            TableName { database: Some(database), table } if database != self.database => Some((self.on(database), table)),
            _ => None,
        }
    }

    /// The key of a table of this database.
    pub(super) fn key(&self, name: &str) -> String {
        relative(name, &self.database).to_lowercase()
    }

    /// A definition of another database as this one's sessions see it.
    pub(super) fn seen(&self, def: &TableDef, database: &str) -> Arc<TableDef> {
        Arc::new(renamed(def, &|name| relative(&qualified(database, name), &self.database).to_owned()))
    }

    /// Rows for a table of another database, whose definition this one's sessions see.
    pub(super) fn seen_rows(&self, database: &str, load: impl FnOnce(Home<'_>) -> Result<ClusterRows>) -> Result<Box<dyn Rows>> {
        // A client can send rows without a current database.
        let home = self.view().ok();
        let rows = load(home.as_ref())?;
        let def = self.seen(rows.table(), database);
        Ok(Box::new(rows.seen_as(def, home.is_some())))
    }

    /// The outcome of a statement that may have changed any database.
    pub(crate) fn outcome(&self, transactions: &[u64], cancel: &CancelToken) -> Result<StatementOutcome> {
        let own = self.storage_name()?;
        let mut outcome = self.shared.outcome(&own, transactions, cancel)?;
        let catalog = self.shared.admin.catalog();
        for (database, _) in catalog.live_databases().filter(|(name, _)| **name != own) {
            if outcome == StatementOutcome::Committed {
                break;
            }
            match self.shared.outcome(database, transactions, cancel)? {
                StatementOutcome::Never => {}
                known => outcome = known,
            }
        }
        Ok(outcome)
    }
}

/// A definition as it is in its own database.
pub(super) fn plain(def: &TableDef) -> TableDef {
    renamed(def, &|name| TableName::decode(name).table.to_owned())
}

/// A query on the leaves of several databases. Plans have the rows of other databases than the session's come to the merging fragment, so
/// that every fragment is on the leaves of one.
pub(super) struct QueryOnDatabases<'a> {
    /// By the database, `None` for the session's.
    all: BTreeMap<Option<String>, QueryOnLeaves<'a>>,
    sent: Mutex<locations::Locations>,
}

impl<'a> QueryOnDatabases<'a> {
    /// Over a database, and those that the query names; a transaction is on one of them.
    pub fn new(
        home: &Arc<Database>,
        within: Option<&'a Participants>,
        (query, files): (&Query, &'a FileTables),
        shared: &'a Shared,
    ) -> Result<QueryOnDatabases<'a>> {
        let mut all: BTreeMap<Option<String>, QueryOnLeaves<'a>> = BTreeMap::new();
        for scan in query.scans() {
            let name = scan.name().database;
            if all.contains_key(&name.map(str::to_owned)) {
                continue;
            }
            let mut database = name.map_or_else(|| Ok(home.clone()), |name| shared.admin.resolve(name))?;
            let within = within.filter(|within| within.is_on(&database.name));
            let is_one = query.scans().iter().all(|scan| scan.name().database == name);
            let shards = query.scans().iter().any(|scan| scan.name().database == name && !scan.reference);
            let read = match (shards, is_one && within.is_none()) {
                (false, _) => Some(Default::default()),
                (true, true) => routing::partitions_read(query, database.masters.len()),
                (true, false) => None,
            };
            if let Some(read) = read {
                database = Arc::new(database.only(&read));
            }
            let number = shared.numbers.next(shared.admin.node());
            let leaves = QueryOnLeaves::new(database, shared, number, within, files);
            all.insert(name.map(str::to_owned), leaves);
        }
        // The databases begin one after another, so they cannot restart together.
        let time = match within {
            Some(within) if all.values().any(|leaves| !within.is_on(&leaves.database.name)) => Some(within.pin()?),
            None if all.len() > 1 => {
                let readers: Vec<_> = all.values().filter_map(|leaves| leaves.database.readers().ok()).collect();
                let deciders = all.values().flat_map(|leaves| leaves.database.serving());
                Some(Arc::new(ReadTime::pinned(
                    &shared.clock,
                    &shared.leaves,
                    readers.iter().flat_map(BTreeMap::keys).chain(deciders),
                )))
            }
            _ => None,
        };
        for (database, leaves) in &mut all {
            leaves.pinned.clone_from(&time);
            let scans = query.scans().into_iter().filter(|scan| scan.name().database == database.as_deref());
            leaves.tables = scans.map(|scan| scan.name().table.to_owned()).collect();
        }
        Ok(QueryOnDatabases { all, sent: Mutex::default() })
    }

    pub fn how_far(&self) -> HowFar {
        let all: Vec<HowFar> = self.all.values().map(QueryOnLeaves::how_far).collect();
        Arc::new(move || all.iter().map(|one| one()).fold((0, 0), |sum, now| (sum.0 + now.0, sum.1 + now.1)))
    }

    /// The leaves of a fragment, and the fragment as they know its tables.
    fn located(&self, fragment: &Fragment) -> stoa_exec::Result<(&QueryOnLeaves<'a>, Fragment)> {
        let first = self.all.keys().next().and_then(Option::as_deref);
        let database = self.sent.lock().locate(&fragment.query, &fragment.destination, first)?;
        let missing = || stoa_exec::Error::Internal("a fragment references a database that the query does not read".into());
        let leaves = self.all.get(&database).ok_or_else(missing)?;
        let mut fragment = fragment.clone();
        for plan in fragment.query.plans_mut().into_iter().filter(|_| database.is_some()) {
            plan.walk_mut(&mut |node| {
                if let stoa_plan::Node::Scan(scan) = &mut node.node {
                    scan.table = scan.name().table.to_owned();
                }
            });
        }
        Ok((leaves, fragment))
    }
}

impl Fragments for QueryOnDatabases<'_> {
    fn run(&self, fragment: &Fragment, ctx: &QueryContext, read: &mut ReadLeaves<'_>) -> stoa_exec::Result<Profile> {
        let (leaves, fragment) = self.located(fragment)?;
        leaves.run(&fragment, ctx, read)
    }

    fn run_all(&self, fragments: &[Fragment], ctx: &QueryContext) -> stoa_exec::Result<Vec<(LeafBatches, Profile)>> {
        let located = fragments.iter().map(|fragment| self.located(fragment)).collect::<stoa_exec::Result<Vec<_>>>()?;
        let mut ran = Vec::with_capacity(located.len());
        // Those of one database at once, in their order.
        for group in located.chunk_by(|a, b| std::ptr::eq(a.0, b.0)) {
            let fragments: Vec<Fragment> = group.iter().map(|(_, fragment)| fragment.clone()).collect();
            ran.extend(group[0].0.run_all(&fragments, ctx)?);
        }
        Ok(ran)
    }

    fn defer(&self, fragment: &Fragment, ctx: &QueryContext) -> stoa_exec::Result<Profile> {
        let (leaves, fragment) = self.located(fragment)?;
        leaves.defer(&fragment, ctx)
    }

    fn run_deferred(&self, ctx: &QueryContext) -> stoa_exec::Result<Vec<Profile>> {
        Ok(self.all.values().map(|leaves| leaves.run_deferred(ctx)).collect::<stoa_exec::Result<Vec<_>>>()?.concat())
    }

    fn give(&self, number: u32, batches: &[RecordBatch], ctx: &QueryContext) -> stoa_exec::Result<()> {
        self.all.values().try_for_each(|leaves| leaves.give(number, batches, ctx))
    }
}

/// The error of a change of another database than that of the transaction.
pub(super) fn one_database(name: &str, selected: &str) -> Error {
    let way_out = format!("this one has written to or locked rows of '{selected}', so COMMIT first");
    Error::Invalid(format!("table '{name}' is in another database, and a transaction can modify only one: {way_out}"))
}
