//! Rows on their way into a table of a cluster.

mod senders;

use std::sync::{Arc, OnceLock};

use arrow::array::{RecordBatch, UInt32Array};
use parking_lot::Mutex;
use stoa_catalog::{Command, Definition, FeatureLevel};
use stoa_columnstore::internal::has_global_keys;
use stoa_columnstore::{RowNames, TableDef};
use stoa_engine::{Error, FileTables, Result, Rows, Transaction, WriteSession, conform, writable};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::write::DistributedWrite;
use stoa_rpc::ipc::{RowForm, row_bytes};
use stoa_rpc::{Failure, FailureKind};

use self::senders::{Round, Route, Senders};
use super::ddl::StagedTable;
use super::fragments::{at, in_parallel};
use super::transaction::{ClusterTransaction, Place};
use super::{Cluster, Database, Summaries, key_tables};
use crate::ClusterAdmin;
use crate::admin::Claim;
use crate::admin::departures::Ticket;

/// Rows of a batch that go to one partition at most when there is no shard key.
const ROWS_TOGETHER: usize = 1 << 16;
/// The bytes per partition that a round aims at.
const MESSAGE_BYTES: usize = 256 << 10;
/// A round takes at most this fraction of the memory limit of a query. One is collected, one queued and one sent at a time.
const ROUND_FRACTION: usize = 32;
/// The most batches in a round, since each has a fixed cost.
const ROUND_BATCHES: usize = 256;

/// A load into all partitions of a table, which commits as any other transaction does. Rows are on their way to their places while the
/// next ones are made ready: what a place refuses is the error of a later call.
pub(super) struct ClusterRows {
    database: String,
    def: Arc<TableDef>,
    /// The same as the session sees it, which may be in another database.
    seen: Arc<TableDef>,
    /// The session has a database in which a query can find its tables.
    runs_queries: bool,
    summaries: Arc<Summaries>,
    transaction: Arc<ClusterTransaction>,
    /// The places whose loads open with the first rows. A query that runs on the leaves needs none.
    unopened: Option<(Vec<Place>, RowForm)>,
    /// `None` once the load has failed.
    senders: Option<Senders>,
    round: Round,
    round_bytes: usize,
    /// Rows of a table without a shard key, by partition.
    spread: Vec<usize>,
    rows: u64,
    /// How messages name the next row, and the file that it is of.
    names: RowNames,
    file: String,
    /// The table gets into the catalog together with these rows.
    creates: Option<(Arc<ClusterAdmin>, Claim)>,
    /// The table is published after these rows.
    staged: Option<StagedTable>,
    cancel: CancelToken,
}

/// The database of the unqualified tables in a query that feeds a load. `None`: that of the loaded table.
pub(super) type Home<'a> = Option<&'a Arc<Database>>;

impl Cluster {
    /// Begins a load that also creates its table.
    pub(super) fn load_new_table(&self, def: TableDef, home: Home<'_>) -> Result<ClusterRows> {
        if self.lease.is_some() || has_global_keys(&def) {
            let staged = StagedTable::create(self.on(&self.database), def)?;
            let rows = self.begin_load(&staged.hidden, home)?;
            return Ok(ClusterRows { staged: Some(staged), ..rows });
        }
        let def = self.newest(def);
        let claim = self.shared.admin.claim(&self.database, &def.name)?;
        let begin = || ClusterRows::begin(self, self.ticket(), self.create_on_leaves(&def)?, Arc::new(def.clone()), home);
        Ok(super::retry_as_leader(&self.shared, begin)?.creating(self.shared.admin.clone(), claim))
    }

    /// Begins a load into an existing table.
    pub(super) fn load_table(&self, table: &str, home: Home<'_>) -> Result<ClusterRows> {
        // The caller can repeat only a load that has consumed no input.
        let mut rows = self.begin_load(table, home)?;
        rows.open().map(|()| rows)
    }

    fn begin_load(&self, table: &str, home: Home<'_>) -> Result<ClusterRows> {
        let ticket = self.ticket();
        let open = || {
            writable(self, table, CancelToken::default)?;
            let mut database = self.view()?;
            let def = database.tables.get(&self.key(table)).cloned();
            let def = def.ok_or_else(|| stoa_columnstore::Error::NoSuchTable(table.to_owned()))?;
            if def.reference {
                database = self.shared.ready_for_reference(&database.name)?;
            }
            Ok((database, def))
        };
        let (database, def) = self.shared.retry_limit.retry(&CancelToken::default(), open)?;
        ClusterRows::begin(self, ticket, database, def, home)
    }
}

impl ClusterRows {
    fn begin(
        cluster: &Cluster,
        ticket: Option<Ticket>,
        database: Arc<Database>,
        def: Arc<TableDef>,
        home: Home<'_>,
    ) -> Result<ClusterRows> {
        let (shared, name, home) = (&cluster.shared, database.name.clone(), home.unwrap_or(&database).clone());
        let transaction =
            Arc::new(ClusterTransaction::blind(database, shared, &cluster.client_transactions).holding(ticket).seen_from(home));
        let places = transaction.homes(&def)?;
        let form = if shared.admin.catalog().feature_level >= FeatureLevel::V1 { RowForm::Packed } else { RowForm::Canonical };
        let memory = shared.admission.query_limit(shared.query_memory).min(shared.admission.memory().limit());
        Ok(ClusterRows {
            database: name,
            summaries: shared.summaries.clone(),
            senders: Some(Senders::default()),
            round: Round::default(),
            round_bytes: (places.len() * MESSAGE_BYTES).min(memory / ROUND_FRACTION),
            transaction,
            seen: def.clone(),
            runs_queries: true,
            def,
            spread: vec![0; places.len()],
            unopened: Some((places, form)),
            rows: 0,
            names: RowNames::default(),
            file: String::new(),
            creates: None,
            staged: None,
            cancel: CancelToken::default(),
        })
    }

    /// The same for a table that the leaves have and the catalog does not: it is added when the rows are there.
    pub fn creating(mut self, admin: Arc<ClusterAdmin>, claim: Claim) -> ClusterRows {
        self.creates = Some((admin, claim));
        self
    }

    /// The same for a session of another database.
    pub fn seen_as(self, seen: Arc<TableDef>, runs_queries: bool) -> ClusterRows {
        ClusterRows { seen, runs_queries, ..self }
    }

    /// Opens the loads on the leaves, once.
    fn open(&mut self) -> Result<()> {
        let Some((places, form)) = self.unopened.take() else { return Ok(()) };
        self.senders = None;
        let mut senders = Senders::default();
        senders.start(&self.transaction, &self.def, &places, form)?;
        for (_, table) in key_tables::of(self.transaction.database(), &self.def)? {
            senders.start(&self.transaction, &table, &places, form)?;
        }
        self.senders = Some(senders);
        Ok(())
    }

    fn route(&mut self, rows: usize) -> Route {
        if self.def.reference || self.spread.len() == 1 {
            Route::Everywhere
        } else if self.def.shard_key.is_empty() {
            let index = fewest(&self.spread);
            self.spread[index] += rows;
            Route::To(index)
        } else {
            Route::Hashed(OnceLock::new())
        }
    }

    /// Adds conformed rows to the current round.
    fn add(&mut self, rows: RecordBatch) -> Result<()> {
        let Round { names, file, rows: before, .. } = &self.round;
        let follows =
            *file == self.file && names.unit == self.names.unit && names.first.saturating_add(*before) == self.names.first;
        if !follows && !self.def.unique_keys.is_empty() {
            self.send_round()?;
        }
        if self.round.batches.is_empty() {
            (self.round.names, self.round.file) = (self.names, self.file.clone());
        }
        let (route, count) = (self.route(rows.num_rows()), rows.num_rows() as u64);
        self.names.first = self.names.first.saturating_add(count);
        self.rows += count;
        self.round.rows += count;
        self.round.bytes += row_bytes(&rows);
        self.round.batches.push((rows, route));
        if self.round.bytes >= self.round_bytes || self.round.batches.len() >= ROUND_BATCHES { self.send_round() } else { Ok(()) }
    }

    /// Ends the current round. Returns it, followed by its entries for each global key.
    fn take_rounds(&mut self) -> Result<Vec<Round>> {
        let mut rounds = vec![std::mem::take(&mut self.round)];
        for (key, table) in key_tables::of(self.transaction.database(), &self.def)? {
            let mut round = Round { names: rounds[0].names, file: rounds[0].file.clone(), ..Round::default() };
            for (rows, _) in &rounds[0].batches {
                let (entries, placed) = key.entries(&table, rows.columns(), self.spread.len())?;
                let placed = Vec::from_iter(placed.into_iter().map(UInt32Array::from));
                round.batches.push((entries, Route::Hashed(OnceLock::from(placed))));
            }
            rounds.push(round);
        }
        Ok(rounds)
    }

    fn send_round(&mut self) -> Result<()> {
        let senders = self.senders.take().ok_or_else(over)?;
        if self.round.batches.is_empty() || senders.send(self.take_rounds()?) {
            self.senders = Some(senders);
            return Ok(());
        }
        senders.finish().map_err(given_up)?;
        Err(Failure::new(FailureKind::Fatal, "a load ended unexpectedly").into())
    }
}

/// The first partition that has the fewest rows: batches are of different sizes, and large and small ones may take turns.
fn fewest(rows: &[usize]) -> usize {
    rows.iter().enumerate().min_by_key(|(_, rows)| **rows).map_or(0, |(at, _)| at)
}

fn over() -> Error {
    Failure::new(FailureKind::User, "this load has ended").into()
}

/// A load whose rows are visible nowhere.
fn given_up(failure: Failure) -> Failure {
    match failure.kind {
        FailureKind::Retryable | FailureKind::Cancelled => {
            let what = format!("the load was aborted and no rows were loaded: run the load again ({failure})");
            Failure::new(FailureKind::Retryable, what)
        }
        _ => failure,
    }
}

fn aborted(error: Error) -> Error {
    match error {
        Error::Node(failure) => given_up(failure).into(),
        other => other,
    }
}

/// The partitions that have rows of a batch by the hash of their shard key, with these rows.
pub(super) fn placed(def: &TableDef, batch: &RecordBatch, partitions: usize) -> Vec<(usize, Vec<u32>)> {
    let rows_of = def.rows_by_partition(batch.columns(), partitions);
    rows_of.into_iter().enumerate().filter(|(_, rows)| !rows.is_empty()).collect()
}

impl Rows for ClusterRows {
    fn table(&self) -> &TableDef {
        &self.seen
    }

    fn number_rows(&mut self, file: &str, unit: &'static str, first: u64) {
        (self.file, self.names) = (file.to_owned(), RowNames { unit, first });
    }

    fn set_cancel_token(&mut self, cancel: &CancelToken) {
        self.cancel = cancel.clone();
    }

    fn push(&mut self, batch: &RecordBatch) -> Result<()> {
        let batch = self.def.marked(&conform(&self.def, batch, self.names)?)?;
        self.transaction.check_times(&batch)?;
        self.open().map_err(aborted)?;
        if self.senders.is_none() {
            return Err(over());
        }
        let mut starts = (0..batch.num_rows()).step_by(ROWS_TOGETHER);
        starts.try_for_each(|first| self.add(batch.slice(first, ROWS_TOGETHER.min(batch.num_rows() - first))))
    }

    fn write_on_leaves(
        &mut self,
        write: &DistributedWrite,
        session: &mut dyn WriteSession,
        files: &FileTables,
        cancel: &CancelToken,
        progress: &Progress,
    ) -> Result<bool> {
        if self.rows > 0 || !self.runs_queries || !self.transaction.can_write(write) {
            return Ok(false);
        }
        self.unopened = None;
        std::mem::take(self.senders.as_mut().ok_or_else(over)?).finish().map_err(given_up)?;
        // Until the rows are in, the load counts as failed.
        let idle = self.senders.take();
        let transaction = Arc::get_mut(&mut self.transaction).ok_or_else(over)?;
        transaction.see_files(files);
        let counts = transaction.run_write(&self.def, write, session, cancel, progress)?;
        self.rows = counts.ok_or_else(|| Error::retryable("a partition went offline: try again"))?.inserted;
        self.senders = idle;
        Ok(true)
    }

    fn finish(mut self: Box<Self>) -> Result<u64> {
        self.send_round()?;
        let loads = self.senders.take().ok_or_else(over)?.finish().map_err(given_up)?;
        let loads: Vec<(Place, _)> = loads.into_iter().map(|sent| (sent.place, Mutex::new(sent.load))).collect();
        let prepared = in_parallel(&loads, |(place, load)| load.lock().prepare().map_err(|e| at(&place.0, e)));
        prepared.map_err(given_up)?;
        let ClusterRows { database, def, summaries, transaction, rows, creates, staged, cancel, .. } = *self;
        // The threads that had it too have ended.
        let lasts = || Error::Node(Failure::new(FailureKind::Fatal, "the load has already finished"));
        let mut transaction = Arc::into_inner(transaction).ok_or_else(lasts)?;
        // Unlike `loads`, these include the copies that received no rows.
        let copies = if def.reference { transaction.homes(&def)? } else { vec![] };
        loads.iter().for_each(|(place, _)| transaction.note_load(place.clone()));
        transaction.stage(&cancel).map_err(aborted)?;
        if let Some((admin, _)) = &creates {
            // The rows may have gone to a table that another leader has created under this name.
            admin.confirm()?;
            if admin.database(&database)?.tables.contains_key(&def.name.to_lowercase()) {
                return Err(stoa_columnstore::Error::AlreadyExists(def.name.clone()).into());
            }
        }
        Box::new(transaction).commit(&CancelToken::default()).map_err(aborted)?;
        if let Some((admin, _claim)) = creates {
            // A joining leaf gets only the tables that are in the catalog.
            let _steady = def.reference.then(|| admin.steady());
            let is_loaded = |leaf: &String| copies.iter().any(|place| place.0 == *leaf);
            if def.reference && !admin.database(&database)?.leaves.iter().all(is_loaded) {
                return Err(Error::retryable(format!("a leaf joined while '{}' was being created: try again", def.name)));
            }
            let definition = Definition::new(TableDef::clone(&def));
            admin.change(&Command::CreateTable { database: database.clone(), definition })?;
        }
        staged.map_or(Ok(()), StagedTable::publish)?;
        summaries.forget(&database, &def.name);
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_and_small_batches_are_spread_evenly() {
        let mut rows = vec![0; 2];
        for batch in [65_536, 20_000].repeat(50) {
            let at = fewest(&rows);
            rows[at] += batch;
        }
        assert!(rows[0].abs_diff(rows[1]) <= 65_536, "{rows:?}");
    }
}
