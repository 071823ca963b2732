//! Leaves elsewhere, as the [`LeafService`] that they are.

mod open;
pub(crate) mod pool;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use stoa_replication::NodeInfo;
use stoa_schema::leaf_capnp::leaf;

use super::delivery::RemoteDelivery;
use super::load::RemoteLoad;
use super::messages::{read_decision, read_loading, read_merge_status, read_status, write_resolution, write_storage_request};
use super::metadata::{self, CatalogReply, CatalogUpdate};
use super::repair::{SegmentFindings, SegmentRequest, call_failed, read_findings, read_part};
use super::{
    Acknowledgement, Beginning, Change, DatabaseStatus, Delivery, FragmentRequest, Freshness, InDoubt, LeafQuery, LeafService,
    LeafTransaction, Load, MergeStatus, OptimizeHow, QuerySetup, ResolveRequest, SmallOutput, StorageRequest, TransactionSetup,
};
use crate::backup::client as backup_client;
use crate::backup::{BackupPlace, BackupSetup, LeafBackup};
use crate::connection::{LONG, SHORT};
use crate::direct::client::DirectCall;
use crate::direct::{Method, clocks, periodic};
use crate::fragments::within;
use crate::io::gone;
use crate::ipc::RowForm;
use crate::liveness::Liveness;
use crate::messages::{newer_call, read_done, read_listing};
use crate::query::client::{RemoteQuery, start};
use crate::query::messages::{read_begun, read_ran, write_fragment, write_setup};
use crate::replication::client as replication_client;
use crate::replication::{
    CopyHistory, FedCopy, Holdings, LeaseRequest, Orders, Position, ReferenceState, Report, SplitReply, SplitRequest, files,
    history, split,
};
use crate::statement::lookup;
use crate::statement::step::{Output, PlanCall};
use crate::transaction::client::RemoteTransaction;
use crate::transaction::decisions;
use crate::transaction::holds::HoldRequest;
use crate::transaction::locks::{LockWait, lock_waits};
use crate::transaction::messages as transaction_messages;
use crate::{Failure, Result, Running};
pub(crate) use open::OpenLeaf;

/// The minor version from which on leaves have the call that is a whole query.
const QUERY: u16 = 1;
/// The minor version from which on leaves take strings of other leaves as codes of dictionaries.
const CODES: u16 = 3;
/// The minor version from which on leaves read files.
const FILES: u16 = 4;
/// The minor version from which on leaves look up rows.
const LOOK_UP: u16 = 5;
/// The minor version from which on leaves read packed rows.
const PACKED: u16 = 6;
/// The minor version from which on leaves run chains of fragments.
const CHAINS: u16 = 7;
/// The minor version from which on leaves check the freshness of reads.
const FRESHNESS: u16 = 9;
/// How long a lookup is waited for. Unlike a fragment it cannot be cancelled, and nothing checks its leaf meanwhile.
pub const LOOKUP_TIME: Duration = Duration::from_millis(250);

/// A leaf, and for how long it may not answer.
#[derive(Clone)]
pub(crate) struct RemoteLeaf {
    pub open: Arc<OpenLeaf>,
    pub silence: Duration,
    /// The cluster has feature level 2.
    pub has_direct_calls: bool,
}

impl RemoteLeaf {
    /// Makes a call that waits for a log record. A timeout leaves the connection open, with its transactions, if the leaf is only slow.
    fn call_logged<T: Send + 'static, F: Future<Output = Result<T>> + 'static>(
        &self,
        call: impl FnOnce(leaf::Client) -> F + Send + 'static,
    ) -> Result<T> {
        let (liveness, limit) = (self.liveness(), 2 * self.silence);
        let mut reply = self.open.remote.start(move |leaf| async move {
            liveness(leaf.clone()).while_answering("it is ending a transaction", call(leaf)).await
        });
        let late = || Failure::new(crate::FailureKind::Retryable, format!("no response within {limit:?}"));
        within(limit, |cx| Pin::new(&mut reply).poll(cx)).ok_or_else(late)?.unwrap_or_else(|_| Err(gone()))
    }

    /// As [`LeafService::receive`]. `waits`: the query may not have begun there yet.
    fn open_delivery(&self, query: u64, number: u32, waits: bool) -> Box<dyn Delivery> {
        let form = match self.open.minor {
            PACKED.. => RowForm::Packed,
            CODES.. => RowForm::Codes,
            _ => RowForm::Canonical,
        };
        Box::new(RemoteDelivery::open(self, (query, number), form, waits, self.open.minor >= QUERY))
    }

    /// Makes the check for calls that may take long; on the I/O thread, as it has the leaf's object.
    pub fn liveness(&self) -> impl FnOnce(leaf::Client) -> Liveness + Send + 'static {
        let (link, silence) = (self.open.link.clone(), self.silence);
        move |leaf| Liveness::new(leaf, link, silence)
    }
}

impl LeafService for RemoteLeaf {
    fn node_info(&self) -> NodeInfo {
        self.open.node
    }

    fn status(&self) -> Result<Vec<DatabaseStatus>> {
        self.open.remote.call(self.silence, |leaf| async move {
            let response = leaf.status_request().send().promise.await?;
            Ok(read_status(response.get()?.get_status()?)?)
        })
    }

    fn begin(&self, setup: QuerySetup) -> Result<Arc<dyn LeafQuery>> {
        self.begin_soon(setup)()
    }

    fn begin_soon(&self, setup: QuerySetup) -> Beginning {
        let (io, liveness, number) = (self.open.remote.io().clone(), self.liveness(), setup.query);
        let query = self.open.remote.begin(self.silence, move |leaf| async move {
            let mut request = leaf.begin_request();
            write_setup(&setup, request.get().init_setup())?;
            let response = request.send().promise.await?;
            Ok(RemoteQuery::new(read_begun(response.get()?.get_result()?)?, response, number, io, liveness(leaf)))
        });
        Box::new(|| Ok(Arc::new(query.blocking_recv().unwrap_or_else(|_| Err(gone()))?)))
    }

    fn exchange_clocks(&self, timestamp: u64) -> Box<dyn FnOnce() -> Result<u64>> {
        clocks::exchange(self, timestamp)
    }

    fn hold_snapshots(&self, request: HoldRequest) -> Box<dyn FnOnce() -> Result<u64>> {
        clocks::hold(self, request)
    }

    fn query(&self, setup: QuerySetup, fragment: FragmentRequest) -> Result<Running> {
        if self.open.minor < QUERY {
            return Ok(self.begin(setup)?.start(fragment));
        }
        let liveness = self.liveness();
        let may_be_refused = setup.freshness == Freshness::Checked && self.open.minor >= FRESHNESS;
        let mut running = start(&self.open.remote, move |leaf, sink, progress| async move {
            let mut request = leaf.query_request();
            write_setup(&setup, request.get().init_setup())?;
            write_fragment(&fragment, request.get().init_fragment())?;
            request.get().set_sink(sink);
            let ran = async {
                let response = request.send().promise.await?;
                let ran = response.get()?;
                Ok((read_ran(ran.get_result()?)?, ran.get_rows()?.to_vec()))
            };
            liveness(leaf).while_query_runs(setup.query, &progress, ran).await
        });
        running.may_be_refused = may_be_refused;
        Ok(running)
    }

    fn look_up(&self, setup: QuerySetup, plan: Vec<u8>) -> Option<Vec<u8>> {
        if self.open.minor < LOOK_UP {
            return None;
        }
        let mut rows = self.open.remote.start(move |leaf| async move {
            let mut request = leaf.look_up_request();
            write_setup(&setup, request.get().init_setup())?;
            request.get().set_plan(&plan);
            Ok(request.send().promise.await?.get()?.get_rows()?.to_vec())
        });
        within(LOOKUP_TIME, |cx| Pin::new(&mut rows).poll(cx))?.ok()?.ok().filter(|rows| !rows.is_empty())
    }

    fn query_small(&self, setup: QuerySetup, plan: PlanCall) -> Result<Output> {
        lookup::call(self, &setup, &plan)
    }

    fn progress(&self, query: u64) -> Result<(u64, u64)> {
        self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.progress_request();
            request.get().set_query(query);
            let response = request.send().promise.await?;
            let progress = response.get()?;
            Ok((progress.get_done(), progress.get_total()))
        })
    }

    fn receive(&self, query: u64, number: u32) -> Result<Box<dyn Delivery>> {
        Ok(self.open_delivery(query, number, false))
    }

    fn has_atomic_ddl(&self) -> bool {
        self.open.minor >= crate::ATOMIC_DDL
    }

    fn runs_chains(&self) -> bool {
        self.open.minor >= CHAINS
    }

    fn deliver(&self, query: u64, outputs: Vec<SmallOutput>) -> Acknowledgement {
        crate::query::direct::deliver(self, query, outputs)
    }

    fn drop_ticket(&self, term: u64) -> Result<u64> {
        if self.has_direct_calls { super::drop_tickets::request(self, term) } else { Ok(0) }
    }

    fn change_with_ticket(&self, ticket: u64, change: Change) -> Result<()> {
        if self.has_direct_calls { super::drop_tickets::send_change(self, ticket, &change) } else { self.change(change) }
    }

    fn drop_purged(&self, database: super::stale::PurgedDatabase<'_>) -> Result<()> {
        super::stale::call_purged(self, database)
    }

    fn drop_stale(&self, database: &str, table: &str, version: u64) -> Result<()> {
        super::stale::call(self, database, table, version)
    }

    fn change(&self, change: Change) -> Result<()> {
        metadata::send_change(self, change)
    }

    fn load(&self, database: &str, table: &str, ordinal: u32) -> Result<Box<dyn Load>> {
        let (database, table, io) = (database.to_owned(), table.to_owned(), self.open.remote.io().clone());
        let liveness = self.liveness();
        let load = self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.load_request();
            request.get().set_database(&database);
            request.get().set_table(&table);
            request.get().set_ordinal(ordinal);
            let response = request.send().promise.await?;
            Ok(RemoteLoad::new(read_loading(response.get()?.get_result()?)?, io, liveness(leaf), response))
        })?;
        Ok(Box::new(load))
    }

    fn statistics(&self, database: &str, ordinals: &[u32]) -> Result<Vec<u8>> {
        self.table_statistics(database, ordinals, &[])
    }

    fn table_statistics(&self, database: &str, ordinals: &[u32], tables: &[String]) -> Result<Vec<u8>> {
        metadata::statistics(self, database, ordinals, tables)?()
    }

    fn store_catalog(&self, update: CatalogUpdate) -> Result<CatalogReply> {
        self.open.remote.call(SHORT, move |leaf| metadata::store_catalog(leaf, update))
    }

    fn dropped_holdings(&self) -> Result<Holdings> {
        self.open.remote.call(SHORT, metadata::dropped_holdings)
    }

    fn begin_transaction(&self, setup: TransactionSetup) -> Result<Arc<dyn LeafTransaction>> {
        let (io, liveness, silence) = (self.open.remote.io().clone(), self.liveness(), self.silence);
        let transaction = self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.begin_transaction_request();
            request.get().set_blind(setup.blind);
            transaction_messages::write_setup(&setup, request.get().init_setup())?;
            let response = request.send().promise.await?;
            let transaction = transaction_messages::read_begun(response.get()?.get_result()?)?;
            Ok(RemoteTransaction::new(io, transaction, response, liveness(leaf), silence))
        })?;
        Ok(Arc::new(transaction))
    }

    fn resolve(&self, database: &str, ordinal: u32, transaction: u64, commit: Option<u64>) -> Result<()> {
        let database = database.to_owned();
        self.call_logged(move |leaf| async move {
            let mut request = leaf.resolve_request();
            request.get().set_database(&database);
            request.get().set_ordinal(ordinal);
            request.get().set_transaction(transaction);
            write_resolution(commit, request.get());
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn resolve_all(&self, request: ResolveRequest) -> Result<()> {
        self.call_logged(move |leaf| request.send(leaf))
    }

    fn outcome(&self, database: &str, ordinal: u32, transaction: u64) -> Result<Option<u64>> {
        let database = database.to_owned();
        self.call_logged(move |leaf| async move {
            let mut request = leaf.outcome_request();
            request.get().set_database(&database);
            request.get().set_ordinal(ordinal);
            request.get().set_transaction(transaction);
            let response = request.send().promise.await?;
            read_decision(response.get()?.get_result()?)
        })
    }

    fn forget(&self, database: &str, ordinal: u32, transactions: &[u64]) -> Result<()> {
        let (database, transactions) = (database.to_owned(), transactions.to_vec());
        self.call_logged(move |leaf| decisions::forget(leaf, database, ordinal, transactions))
    }

    fn forget_later(&self, database: &str, ordinal: u32, transactions: &[u64], delay: Duration) -> Result<()> {
        let (database, transactions) = (database.to_owned(), transactions.to_vec());
        self.open.remote.call(self.silence, move |leaf| decisions::forget_later(leaf, database, ordinal, transactions, delay))
    }

    fn in_doubt(&self) -> Result<Vec<InDoubt>> {
        self.open.remote.call(self.silence, |leaf| decisions::in_doubt(leaf, false))
    }

    fn abandoned(&self) -> Result<Vec<InDoubt>> {
        self.open.remote.call(self.silence, |leaf| decisions::in_doubt(leaf, true))
    }

    fn optimize(&self, database: &str, table: &str, how: OptimizeHow) -> Result<()> {
        let (database, table) = (database.to_owned(), table.to_owned());
        self.open.remote.call(LONG, move |leaf| async move {
            let mut request = leaf.optimize_request();
            request.get().set_database(&database);
            request.get().set_table(&table);
            request.get().set_how(how.into());
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn merge_status(&self, database: &str) -> Result<Vec<MergeStatus>> {
        let database = database.to_owned();
        self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.merge_status_request();
            request.get().set_database(&database);
            let response = request.send().promise.await?;
            read_merge_status(response.get()?.get_result()?)
        })
    }

    fn storage(&self, request: &StorageRequest) -> Result<Vec<u8>> {
        let asked = request.clone();
        self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.storage_request();
            write_storage_request(&asked, request.get().init_asked())?;
            read_listing(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn settings(&self) -> Result<Vec<u8>> {
        DirectCall::prompt(self, Method::SETTINGS, vec![])()
    }

    fn archive(&self, request: &[u8]) -> Result<Vec<u8>> {
        // The first upload has all segments. A leaf that hangs ends the call sooner.
        DirectCall::start(self, Method::ARCHIVE, request.to_vec()).wait(Some(Duration::from_secs(24 * 3600)))
    }

    fn metrics(&self, names: &[String]) -> Result<Vec<u8>> {
        let names = names.to_vec();
        self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.metrics_request();
            request.get().set_names(&names[..])?;
            read_listing(request.send().promise.await.map_err(newer_call)?.get()?.get_result()?)
        })
    }

    fn read_segment(&self, wanted: SegmentRequest) -> Result<Vec<u8>> {
        let liveness = self.liveness();
        self.open.remote.call(LONG, move |leaf| async move {
            let mut request = leaf.read_segment_request();
            request.get().set_database(&wanted.database);
            request.get().set_ordinal(wanted.ordinal);
            request.get().set_length(wanted.length);
            request.get().set_checksum(wanted.checksum);
            request.get().set_offset(wanted.offset);
            let read = async { read_part(request.send().promise.await.map_err(call_failed)?.get()?.get_result()?) };
            liveness(leaf).while_answering("it sends a file", read).await
        })
    }

    fn reference_manifest(&self, database: &str, table: &str) -> Result<Vec<u8>> {
        let (database, table) = (database.to_owned(), table.to_owned());
        self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.reference_manifest_request();
            request.get().set_database(&database);
            request.get().set_table(&table);
            read_part(request.send().promise.await.map_err(call_failed)?.get()?.get_result()?)
        })
    }

    fn check_segments(&self, database: &str, ordinal: u32, table: Option<&str>, first: u64) -> Result<SegmentFindings> {
        let (database, table, liveness) = (database.to_owned(), table.unwrap_or_default().to_owned(), self.liveness());
        self.open.remote.call(LONG, move |leaf| async move {
            let mut request = leaf.check_segments_request();
            request.get().set_database(&database);
            request.get().set_ordinal(ordinal);
            request.get().set_table(&table);
            request.get().set_first(first);
            let check = async { read_findings(request.send().promise.await.map_err(call_failed)?.get()?.get_result()?) };
            liveness(leaf).while_answering("it verifies files", check).await
        })
    }

    fn has_files(&self, share: &[u8]) -> Result<bool> {
        if self.open.minor < FILES {
            return Ok(false);
        }
        let share = share.to_vec();
        self.open.remote.call(self.silence, move |leaf| async move {
            let mut request = leaf.has_files_request();
            request.get().set_share(&share);
            Ok(request.send().promise.await?.get()?.get_all())
        })
    }

    fn heartbeat(&self, orders: &Arc<Orders>) -> Result<Report> {
        periodic::heartbeat(self, orders)
    }

    fn feed(&self, database: &str, ordinal: u32, term: u64) -> Result<(Arc<dyn FedCopy>, Position)> {
        let (io, liveness, which) = (self.open.remote.io().clone(), self.liveness(), (database.to_owned(), ordinal, term));
        self.open.remote.call(self.silence, move |leaf| replication_client::feed(io, leaf.clone(), liveness(leaf), which))
    }

    fn renew_leases(&self, requests: Vec<LeaseRequest>) -> Result<Vec<bool>> {
        periodic::renew_leases(self, requests)
    }

    fn resync(&self, offer: &crate::internal::ResyncOffer) -> Result<crate::internal::ResyncReply> {
        crate::replication::resync::call(self, offer)
    }

    fn receive_file(&self, request: files::FileRequest<'_>) -> Result<()> {
        files::call(self, request)
    }

    fn copy_history(&self, database: &str, ordinal: u32) -> Result<CopyHistory> {
        let database = database.to_owned();
        self.open.remote.call(self.silence, move |leaf| history::copy_history(leaf, database, ordinal))
    }

    fn reference_states(&self) -> Result<Vec<ReferenceState>> {
        self.open.remote.call(self.silence, history::reference_states)
    }

    fn lock_waits(&self, database: &str) -> Result<Vec<LockWait>> {
        let database = database.to_owned();
        self.open.remote.call(self.silence, move |leaf| lock_waits(leaf, database))
    }

    fn split(&self, request: SplitRequest) -> Result<SplitReply> {
        self.open.remote.call(LONG, move |leaf| split::call(leaf, request))
    }

    fn follow_reference(&self, sources: Vec<ReferenceState>) -> Result<()> {
        self.open.remote.call(LONG, move |leaf| history::follow_reference(leaf, sources))
    }

    fn drop_partition(&self, database: &str, ordinal: u32) -> Result<()> {
        let database = database.to_owned();
        self.open.remote.call(LONG, move |leaf| async move {
            let mut request = leaf.drop_partition_request();
            request.get().set_database(&database);
            request.get().set_ordinal(ordinal);
            read_done(request.send().promise.await?.get()?.get_result()?)
        })
    }

    fn backup(&self, setup: BackupSetup) -> Result<Arc<dyn LeafBackup>> {
        let (io, liveness, silence) = (self.open.remote.io().clone(), self.liveness(), self.silence);
        self.open.remote.call(silence, move |leaf| backup_client::begin(io, leaf.clone(), liveness(leaf), silence, setup))
    }

    fn restore(&self, database: &str, ordinal: u32, from: &BackupPlace) -> Result<()> {
        let (liveness, which, from) = (self.liveness(), (database.to_owned(), ordinal), from.clone());
        let restore = move |leaf: leaf::Client| backup_client::restore(leaf.clone(), liveness(leaf), which, from);
        // It takes as long as the leaf answers status calls.
        self.open.remote.start(restore).blocking_recv().unwrap_or_else(|_| Err(gone()))
    }

    fn holdings(&self) -> Result<Holdings> {
        self.open.remote.call(SHORT, replication_client::holdings)
    }
}
