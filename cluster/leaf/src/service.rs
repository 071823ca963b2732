//! Routes each call of the leaf protocol to the part of the leaf that serves it.

use std::sync::Arc;
use std::time::Duration;

use stoa_plan::codec::encode_statistics;
use stoa_rpc::backup::{BackupPlace, BackupSetup, LeafBackup};
use stoa_rpc::identity::NodeDirectory;
use stoa_rpc::internal::{Append, ConcurrentPrepares, Output, PlanCall};
use stoa_rpc::leaf::{
    CatalogReply, CatalogUpdate, Change, DatabaseStatus, Delivery, HoldRequest, InDoubt, LeafQuery, LeafService, LeafTransaction,
    Load, LockWait, MergeStatus, OptimizeHow, QuerySetup, Resolution, ResolveRequest, SegmentFindings, SegmentRequest,
    StorageRequest, TransactionSetup,
};
use stoa_rpc::replication::{
    CopyHistory, FedCopy, Holdings, LeaseRequest, NodeInfo, Orders, Position, ReferenceState, Report, SplitReply, SplitRequest,
};
use stoa_rpc::{Failure, FailureKind, Result};

use crate::replication::Receiving;
use crate::{Leaf, backup, databases, decisions, files, listing, load, replication, resolution, transaction};

impl LeafService for Leaf {
    fn node_info(&self) -> NodeInfo {
        self.identity.local()
    }

    fn status(&self) -> Result<Vec<DatabaseStatus>> {
        Ok(self.databases.status())
    }

    fn begin(&self, mut setup: QuerySetup) -> Result<Arc<dyn LeafQuery>> {
        let tables = self.snapshot(&mut setup)?;
        self.runner.begin(setup, tables)
    }

    fn look_up(&self, mut setup: QuerySetup, plan: Vec<u8>) -> Option<Vec<u8>> {
        self.runner.look_up(&plan, &self.snapshot(&mut setup).ok()?)
    }

    fn query_small(&self, mut setup: QuerySetup, plan: PlanCall) -> Result<Output> {
        self.runner.query_small(&plan, &self.snapshot(&mut setup)?, |_| Ok(()))
    }

    fn exchange_clocks(&self, timestamp: u64) -> Box<dyn FnOnce() -> Result<u64>> {
        let later = self.clock.exchange(timestamp);
        Box::new(move || Ok(later))
    }

    fn latency(&self) -> stoa_replication::internal::LatencyReport {
        self.latency.report()
    }

    fn hold_snapshots(&self, request: HoldRequest) -> Box<dyn FnOnce() -> Result<u64>> {
        let later = self.clock.hold(&request);
        Box::new(move || Ok(later))
    }

    fn progress(&self, query: u64) -> Result<(u64, u64)> {
        Ok(self.runner.query(query).map_or((0, 0), |query| query.progress()))
    }

    fn receive(&self, query: u64, number: u32) -> Result<Box<dyn Delivery>> {
        self.runner.receive(query, number)
    }

    fn drop_ticket(&self, term: u64) -> Result<u64> {
        Ok(self.drop_tickets.issue(term))
    }

    fn change_with_ticket(&self, ticket: u64, change: Change) -> Result<()> {
        self.drop_tickets.redeem(ticket, || self.change(change))
    }

    fn drop_purged(&self, database: stoa_rpc::internal::PurgedDatabase<'_>) -> Result<()> {
        self.databases.drop_purged(database)
    }

    fn drop_stale(&self, database: &str, table: &str, version: u64) -> Result<()> {
        self.databases.drop_table(database, table, version.saturating_add(1))
    }

    fn change(&self, change: Change) -> Result<()> {
        match change {
            Change::CreatePartitions { database, ordinals } => self.databases.create(&database, &ordinals),
            Change::DropDatabase(name) => self.databases.drop_database(&name),
            Change::CreateTable { database, definition } => self.databases.create_table(&database, &definition),
            Change::DropTable { database, table } => self.databases.drop_table(&database, &table, u64::MAX),
            Change::TruncateTable { database, table } => self.databases.truncate_table(&database, &table),
            Change::AlterTable { database, definition } => self.databases.alter_table(&database, &definition),
        }
    }

    fn load(&self, database: &str, table: &str, ordinal: u32) -> Result<Box<dyn Load>> {
        let partition = self.databases.partition(database, ordinal)?;
        let writer = partition.writer(table)?;
        let memory = load::WriterMemory::new(&self.runner, &self.runner.memory(), 1);
        Ok(Box::new(load::PartitionLoad::new(writer, None, self.runner.workers(), memory)))
    }

    fn statistics(&self, database: &str, ordinals: &[u32]) -> Result<Vec<u8>> {
        self.table_statistics(database, ordinals, &[])
    }

    fn table_statistics(&self, database: &str, ordinals: &[u32], tables: &[String]) -> Result<Vec<u8>> {
        let summaries = self.databases.tables(database, ordinals, tables, 0)?.summaries(tables);
        encode_statistics(&summaries).map_err(|e| Failure::new(FailureKind::Fatal, e.to_string()))
    }

    fn begin_transaction(&self, mut setup: TransactionSetup) -> Result<Arc<dyn LeafTransaction>> {
        setup.timestamp = self.transaction_timestamp(&setup)?;
        let parts = self.databases.parts(&setup.database)?;
        // The leader's own transaction, which refills the REFERENCE tables, has no timestamp and must not wait for the leader.
        if setup.blind || setup.timestamp != 0 || !setup.ordinals.is_empty() {
            parts.tracker.wait_until_compared()?;
        }
        Ok(Arc::new(transaction::Transaction::begin(setup, &parts, &self.runner, &self.clock)?))
    }

    fn resolve(&self, database: &str, ordinal: u32, transaction: u64, commit: Option<u64>) -> Result<()> {
        let resolutions = vec![Resolution { transaction, commit, ordinals: vec![ordinal] }];
        resolution::resolve(&self.databases, &ResolveRequest { database: database.to_owned(), resolutions, lazy: false }, false)
    }

    fn resolve_all(&self, request: ResolveRequest) -> Result<()> {
        resolution::resolve(&self.databases, &request, !request.lazy)
    }

    fn outcome(&self, database: &str, ordinal: u32, transaction: u64) -> Result<Option<u64>> {
        self.databases.partition(database, ordinal)?.outcome(transaction).map_err(Failure::from)
    }

    fn forget(&self, database: &str, ordinal: u32, transactions: &[u64]) -> Result<()> {
        decisions::forget(&*self.databases.copy(database, ordinal)?, transactions)
    }

    fn forget_later(&self, database: &str, ordinal: u32, transactions: &[u64], delay: Duration) -> Result<()> {
        self.decisions.forget_later(database, ordinal, transactions, delay);
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<InDoubt>> {
        Ok(self.databases.in_doubt())
    }

    fn optimize(&self, database: &str, table: &str, how: OptimizeHow) -> Result<()> {
        let _scope = stoa_exec::scheduler::Task::current().enter();
        self.databases.optimize(database, table, how)
    }

    fn merge_status(&self, database: &str) -> Result<Vec<MergeStatus>> {
        self.databases.merge_status(database)
    }

    fn storage(&self, request: &StorageRequest) -> Result<Vec<u8>> {
        listing::storage(&self.databases, request)
    }

    fn settings(&self) -> Result<Vec<u8>> {
        Ok(self.follower.lock().as_ref().map(|follower| follower.report()).unwrap_or_default())
    }

    fn archive(&self, request: &[u8]) -> Result<Vec<u8>> {
        databases::archiving::serve(&self.databases, request)
    }

    fn metrics(&self, names: &[String]) -> Result<Vec<u8>> {
        listing::metrics(names)
    }

    fn read_segment(&self, request: SegmentRequest) -> Result<Vec<u8>> {
        self.serve_segment(&request)
    }

    fn reference_manifest(&self, database: &str, table: &str) -> Result<Vec<u8>> {
        self.serve_reference_manifest(database, table)
    }

    fn check_segments(&self, database: &str, ordinal: u32, table: Option<&str>, first: u64) -> Result<SegmentFindings> {
        self.check_copy(database, ordinal, table, first)
    }

    fn has_files(&self, share: &[u8]) -> Result<bool> {
        Ok(files::has_files(share, &self.runner.files()))
    }

    fn heartbeat(&self, orders: &Arc<Orders>) -> Result<Report> {
        self.answer_heartbeat(orders)
    }

    fn feed(&self, database: &str, ordinal: u32, term: u64) -> Result<(Arc<dyn FedCopy>, Position)> {
        self.databases.await_split(database);
        let copy = self.databases.copy(database, ordinal)?;
        let (feeder, position) = copy.feed(term)?;
        Ok((Arc::new(Receiving::new(copy, feeder)), position))
    }

    fn append(&self, copies: Vec<Append<'_>>, others: ConcurrentPrepares<'_>) -> Vec<Result<Position>> {
        replication::append(&self.databases, &self.runner.prepares, copies, others)
    }

    fn renew_leases(&self, requests: Vec<LeaseRequest>) -> Result<Vec<bool>> {
        let copy = |request: &LeaseRequest| self.databases.find(&request.database, request.ordinal);
        Ok(requests.iter().map(|request| copy(request).is_some_and(|copy| copy.answer_lease(request))).collect())
    }

    fn resync(&self, offer: &stoa_rpc::internal::ResyncOffer) -> Result<stoa_rpc::internal::ResyncReply> {
        self.databases.copy(&offer.database, offer.ordinal)?.resync(offer)
    }

    fn receive_file(&self, request: stoa_rpc::internal::FileRequest<'_>) -> Result<()> {
        self.databases.copy(request.database, request.ordinal)?.receive_file(request)
    }

    fn copy_history(&self, database: &str, ordinal: u32) -> Result<CopyHistory> {
        Ok(self.databases.find(database, ordinal).map(|copy| copy.history()).unwrap_or_default())
    }

    fn reference_states(&self) -> Result<Vec<ReferenceState>> {
        Ok(self.databases.reference_states())
    }

    fn lock_waits(&self, database: &str) -> Result<Vec<LockWait>> {
        let parts = self.databases.parts(database)?;
        let waits = parts.all().flat_map(|(_, master)| master.lock_waits());
        Ok(waits.map(|wait| LockWait { waiter: wait.waiter, holder: wait.holder, reserved: wait.reserved }).collect())
    }

    fn follow_reference(&self, sources: Vec<ReferenceState>) -> Result<()> {
        let follow =
            |source: &ReferenceState| self.databases.parts(&source.database)?.tracker.follow(source, &self.databases.orphans);
        sources.iter().try_for_each(follow)
    }

    fn split(&self, request: SplitRequest) -> Result<SplitReply> {
        self.databases.split(&request)
    }

    fn drop_partition(&self, database: &str, ordinal: u32) -> Result<()> {
        self.databases.drop_partition(database, ordinal)
    }

    fn backup(&self, setup: BackupSetup) -> Result<Arc<dyn LeafBackup>> {
        let parts = self.databases.parts(&setup.database)?;
        Ok(Arc::new(backup::Backup::begin(&setup, &parts)?))
    }

    fn restore(&self, database: &str, ordinal: u32, from: &BackupPlace) -> Result<()> {
        backup::restore(&self.databases.without_role(database, ordinal)?, ordinal, from)
    }

    fn store_catalog(&self, update: CatalogUpdate) -> Result<CatalogReply> {
        let ordered = self.heard.lock().version;
        self.store_and_follow(&update, self.identity.local().identity.cluster, ordered)
    }

    fn dropped_holdings(&self) -> Result<Holdings> {
        let copies = self.databases.held_with(|def, owners| {
            def.is_dropped() || def.state() == stoa_columnstore::TableState::Staged || owners.is_orphan(def)
        });
        Ok(Holdings { copies, ..Holdings::default() })
    }

    fn holdings(&self) -> Result<Holdings> {
        let silent = self.heard.lock().at.map_or(Duration::MAX, |at| at.elapsed());
        Ok(Holdings { catalog: self.kept.catalog(), copies: self.databases.held(), silent })
    }
}
