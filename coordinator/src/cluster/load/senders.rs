//! The threads that partition the rows of a load and send them to the leaves.
//!
//! Batches are collected into rounds, so that each partition gets large messages. Every thread receives every round, hashes some of its
//! batches, and then gathers, encodes and sends the rows of its own partitions. These get their rows in the order of the input.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::{Builder, JoinHandle};

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use stoa_columnstore::{RowNames, TableDef};
use stoa_rpc::ipc::{RowForm, write_rows};
use stoa_rpc::leaf::Load;
use stoa_rpc::{Cause, Failure, FailureKind, Result, RowOrigin};

use crate::cluster::fragments::{all_or_worst, at};
use crate::cluster::transaction::{ClusterTransaction, Place};

/// Where the rows of a batch go.
pub(super) enum Route {
    Everywhere,
    /// To the place with this index.
    To(usize),
    /// By the shard key: the rows of each partition, once a thread has hashed them.
    Hashed(OnceLock<Vec<UInt32Array>>),
}

/// Consecutive batches of one file.
#[derive(Default)]
pub(super) struct Round {
    pub batches: Vec<(RecordBatch, Route)>,
    pub rows: u64,
    pub bytes: usize,
    /// How errors name the first row.
    pub names: RowNames,
    pub file: String,
}

/// The load into one place.
pub(super) struct PlaceLoad {
    index: usize,
    pub place: Place,
    pub load: Box<dyn Load>,
    /// It got rows.
    used: bool,
}

/// The running threads of each table.
#[derive(Default)]
pub(super) struct Senders(Vec<Vec<Sender>>);

struct Sender {
    rounds: SyncSender<Arc<Round>>,
    thread: JoinHandle<Result<Vec<PlaceLoad>>>,
}

impl Senders {
    /// Adds a table, with a thread per leaf or per core, whichever is more. They keep the transaction open while rows are in flight.
    pub fn start(
        &mut self,
        transaction: &Arc<ClusterTransaction>,
        def: &Arc<TableDef>,
        places: &[Place],
        form: RowForm,
    ) -> Result<()> {
        let mut sorted: Vec<(usize, Place)> = places.iter().cloned().enumerate().collect();
        sorted.sort_by(|a, b| a.1.cmp(&b.1));
        let leaves: Vec<_> = sorted.chunk_by(|(_, a), (_, b)| a.0 == b.0).collect();
        let per_leaf = std::thread::available_parallelism().map_or(1, usize::from).div_ceil(leaves.len().max(1));
        let groups: Vec<_> = leaves.iter().flat_map(|places| places.chunks(places.len().div_ceil(per_leaf))).collect();
        let open = |(index, place): &(usize, Place)| {
            Ok(PlaceLoad { index: *index, load: transaction.load(def, place)?, place: place.clone(), used: false })
        };
        let opened = crate::cluster::in_parallel(&groups, |group| group.iter().map(open).collect::<Result<Vec<_>>>())?;
        let start = |(number, mut loads): (usize, Vec<PlaceLoad>)| {
            let (rounds, queue) = sync_channel::<Arc<Round>>(1);
            let (transaction, threads) = (transaction.clone(), groups.len());
            let router = Router { def: def.clone(), partitions: places.len(), form };
            let run = move || {
                for round in queue {
                    for (rows, route) in round.batches.iter().skip(number).step_by(threads) {
                        router.hashed(rows, route);
                    }
                    loads.iter_mut().try_for_each(|load| router.send(&round, load).map_err(|e| at(&load.place.0, e)))?;
                }
                drop(transaction);
                Ok(loads)
            };
            let fail = |e| Failure::new(FailureKind::Retryable, format!("cannot start a load thread: {e}"));
            Ok(Sender { rounds, thread: Builder::new().name("stoa-load".to_owned()).spawn(run).map_err(fail)? })
        };
        self.0.push(opened.into_iter().enumerate().map(start).collect::<Result<_>>()?);
        Ok(())
    }

    /// Queues a round for each table; false if a thread has failed, or none runs.
    pub fn send(&self, rounds: Vec<Round>) -> bool {
        let mut tables = self.0.iter().zip(rounds.into_iter().map(Arc::new));
        self.0.iter().any(|senders| !senders.is_empty())
            && tables.all(|(senders, round)| senders.iter().all(|sender| sender.rounds.send(round.clone()).is_ok()))
    }

    /// Waits until all rows have arrived. Returns the loads that got some.
    pub fn finish(self) -> Result<Vec<PlaceLoad>> {
        let wait = |Sender { rounds, thread }| {
            drop(rounds);
            let defect = |_| Err(Failure::new(FailureKind::Fatal, "internal error during a load").because(Cause::Defect));
            thread.join().unwrap_or_else(defect)
        };
        Ok(all_or_worst(self.0.into_iter().flatten().map(wait))?.into_iter().flatten().filter(|load| load.used).collect())
    }
}

struct Router {
    def: Arc<TableDef>,
    partitions: usize,
    form: RowForm,
}

impl Router {
    /// The rows of each partition, if the batch is routed by the shard key.
    fn hashed<'r>(&self, rows: &RecordBatch, route: &'r Route) -> Option<&'r [UInt32Array]> {
        let Route::Hashed(hashed) = route else { return None };
        let hash = || self.def.rows_by_partition(rows.columns(), self.partitions).into_iter().map(UInt32Array::from).collect();
        Some(hashed.get_or_init(hash))
    }

    /// Sends a place its rows of a round.
    fn send(&self, round: &Round, to: &mut PlaceLoad) -> Result<()> {
        // Only a duplicate key is an error that the leaf must locate in the input.
        let is_named = !self.def.unique_keys.is_empty();
        let (mut parts, mut numbers, mut end) = (vec![], vec![], 0);
        for (rows, route) in &round.batches {
            let first = end;
            end += rows.num_rows() as u32;
            if let Some(picked) = self.hashed(rows, route).map(|all| &all[to.index]) {
                if !picked.is_empty() {
                    parts.push(take_record_batch(rows, picked).map_err(|e| Failure::new(FailureKind::Fatal, e.to_string()))?);
                    numbers.extend(picked.values().iter().take_while(|_| is_named).map(|row| first + row));
                }
            } else if !matches!(route, Route::To(index) if *index != to.index) {
                parts.push(rows.clone());
                numbers.extend((first..end).take_while(|_| is_named));
            }
        }
        let (lines, first) = (round.names.unit == RowNames::LINES, round.names.first);
        let mut origin = is_named.then(|| RowOrigin { file: round.file.clone(), lines, first, numbers });
        // Only Arrow IPC carries the revision of the table, which the leaf must check once.
        let form = if to.used { self.form } else { RowForm::Canonical };
        to.used |= !parts.is_empty();
        write_rows(&parts, form, &mut |chunk| to.load.write(chunk, origin.take()))
    }
}
