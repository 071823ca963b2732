//! A [`LeafService`] on a port.

use std::sync::Arc;

use capnp::capability::Rc;
use capnp_rpc::new_client;
use stoa_schema::leaf_capnp::leaf;

use super::gate::Caller;
use super::messages::{
    read_change, read_resolution, read_storage_request, write_decision, write_loading, write_merge_status, write_received,
    write_statistics, write_status,
};
use super::receivers::{DeliveryServer, LoadServer};
use super::repair::{SegmentRequest, write_findings, write_part};
use super::{Freshness, LeafService, ResolveRequest};
use crate::backup::messages as backup_messages;
use crate::backup::server::BackupServer;
use crate::direct::Method;
use crate::io::{blocking, urgent};
use crate::messages::{read_texts, write_done, write_listing};
use crate::query::messages::{read_outputs, read_setup, write_begun, write_ran};
use crate::query::server::{self as query_server, QueryOfCall, QueryServer};
use crate::replication::history;
use crate::replication::messages as replication_messages;
use crate::replication::server::FedCopyServer;
use crate::replication::split;
use crate::transaction::decisions;
use crate::transaction::holds::HoldRequest;
use crate::transaction::locks::write_waits;
use crate::transaction::messages as transaction_messages;
use crate::transaction::server::TransactionServer;

pub(super) struct LeafServer {
    pub service: Arc<dyn LeafService>,
    pub caller: Caller,
}

impl leaf::Server for LeafServer {
    async fn status(self: Rc<Self>, _: leaf::StatusParams, mut results: leaf::StatusResults) -> capnp::Result<()> {
        let service = self.service.clone();
        let databases = urgent(move || service.status()).await?;
        write_status(&databases, results.get().init_status())
    }

    async fn begin(self: Rc<Self>, params: leaf::BeginParams, mut results: leaf::BeginResults) -> capnp::Result<()> {
        let setup = read_setup(params.get()?.get_setup()?)?;
        let service = self.service.clone();
        let query = blocking(move || service.begin(setup)).await;
        write_begun(query.map(|query| new_client(QueryServer(query))), results.get().init_result());
        Ok(())
    }

    async fn query(self: Rc<Self>, params: leaf::QueryParams, mut results: leaf::QueryResults) -> capnp::Result<()> {
        let params = params.get()?;
        let setup = read_setup(params.get_setup()?)?;
        let (service, of_call) = (self.service.clone(), QueryOfCall::default());
        let begun = of_call.begun();
        let confirms = setup.freshness == Freshness::Checked && !params.get_fragment()?.get_blocking();
        let (accept, accepted) = tokio::sync::oneshot::channel();
        let begin = move || {
            let query = service.begin(setup)?;
            let _ = accept.send(());
            begun.keep(query)
        };
        let (ran, rows) = tokio::select! {
            biased;
            ran = query_server::run(params.get_fragment()?, params.get_sink()?, begin) => ran?,
            never = query_server::confirm(accepted, params.get_sink()?), if confirms => match never {},
        };
        write_ran(ran, results.get().init_result())?;
        results.get().set_rows(&rows);
        Ok(())
    }

    async fn clock(self: Rc<Self>, params: leaf::ClockParams, mut results: leaf::ClockResults) -> capnp::Result<()> {
        results.get().set_timestamp(self.service.exchange_clocks(params.get()?.get_timestamp())()?);
        Ok(())
    }

    async fn latency(self: Rc<Self>, _: leaf::LatencyParams, mut results: leaf::LatencyResults) -> capnp::Result<()> {
        super::latency::write(&self.service.latency(), results.get());
        Ok(())
    }

    async fn hold_snapshots(
        self: Rc<Self>,
        params: leaf::HoldSnapshotsParams,
        mut results: leaf::HoldSnapshotsResults,
    ) -> capnp::Result<()> {
        results.get().set_timestamp(self.service.hold_snapshots(HoldRequest::read(params.get()?)?)()?);
        Ok(())
    }

    async fn look_up(self: Rc<Self>, params: leaf::LookUpParams, mut results: leaf::LookUpResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (service, setup, plan) = (self.service.clone(), read_setup(params.get_setup()?)?, params.get_plan()?.to_vec());
        if let Ok(Some(rows)) = blocking(move || Ok(service.look_up(setup, plan))).await {
            results.get().set_rows(&rows);
        }
        Ok(())
    }

    async fn progress(self: Rc<Self>, params: leaf::ProgressParams, mut results: leaf::ProgressResults) -> capnp::Result<()> {
        let (service, query) = (self.service.clone(), params.get()?.get_query());
        let (done, total) = blocking(move || service.progress(query)).await?;
        results.get().set_done(done);
        results.get().set_total(total);
        Ok(())
    }

    async fn receive(self: Rc<Self>, params: leaf::ReceiveParams, mut results: leaf::ReceiveResults) -> capnp::Result<()> {
        let (query, number) = (params.get()?.get_query(), params.get()?.get_number());
        let mut delivery = self.service.receive(query, number);
        if delivery.is_err() && params.get()?.get_waits() {
            let endpoint = self.caller.endpoint.clone();
            delivery =
                blocking(move || endpoint.queries.wait_for(query).and_then(|_| endpoint.service.receive(query, number))).await;
        }
        let sink = delivery.map(|delivery| new_client(DeliveryServer(Arc::new(delivery.into()))));
        write_received(sink, results.get().init_result());
        Ok(())
    }

    async fn deliver(self: Rc<Self>, params: leaf::DeliverParams, mut results: leaf::DeliverResults) -> capnp::Result<()> {
        let (query, outputs) = (params.get()?.get_query(), read_outputs(params.get()?.get_outputs()?)?);
        let deliver = async {
            for output in outputs {
                DeliveryServer(Arc::new(self.service.receive(query, output.number)?.into())).finish(output.chunk).await?;
            }
            Ok(())
        };
        write_done(deliver.await, results.get().init_result());
        Ok(())
    }

    async fn change(self: Rc<Self>, params: leaf::ChangeParams, mut results: leaf::ChangeResults) -> capnp::Result<()> {
        let change = read_change(params.get()?.get_change()?)?;
        let service = self.service.clone();
        write_done(blocking(move || service.change(change)).await, results.get().init_result());
        Ok(())
    }

    async fn load(self: Rc<Self>, params: leaf::LoadParams, mut results: leaf::LoadResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, table) = (params.get_database()?.to_string()?, params.get_table()?.to_string()?);
        let (service, ordinal) = (self.service.clone(), params.get_ordinal());
        let load = blocking(move || service.load(&database, &table, ordinal)).await;
        write_loading(load.map(|load| new_client(LoadServer::new(load))), results.get().init_result());
        Ok(())
    }

    async fn statistics(
        self: Rc<Self>,
        params: leaf::StatisticsParams,
        mut results: leaf::StatisticsResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let database = params.get_database()?.to_string()?;
        let ordinals: Vec<u32> = params.get_ordinals()?.iter().collect();
        let (service, tables) = (self.service.clone(), read_texts(params.get_tables()?)?);
        let statistics = blocking(move || service.table_statistics(&database, &ordinals, &tables)).await;
        write_statistics(statistics, results.get().init_result());
        Ok(())
    }

    async fn store_catalog(self: Rc<Self>, params: leaf::StoreCatalogParams, to: leaf::StoreCatalogResults) -> capnp::Result<()> {
        super::metadata::serve_catalog(self.service.clone(), params, to).await
    }

    async fn begin_transaction(
        self: Rc<Self>,
        params: leaf::BeginTransactionParams,
        mut results: leaf::BeginTransactionResults,
    ) -> capnp::Result<()> {
        let setup = transaction_messages::read_setup(params.get()?.get_setup()?, params.get()?.get_blind())?;
        let service = self.service.clone();
        let transaction = blocking(move || service.begin_transaction(setup)).await;
        let begun = transaction.map(|transaction| new_client(TransactionServer::new(Ok(transaction))));
        transaction_messages::write_begun(begun, results.get().init_result());
        Ok(())
    }

    async fn direct(self: Rc<Self>, params: leaf::DirectParams, mut results: leaf::DirectResults) -> capnp::Result<()> {
        let (method, message) = (Method(params.get()?.get_method()), params.get()?.get_message()?.to_vec());
        let endpoint = self.caller.endpoint.clone();
        let answer = move || endpoint.answer(method, &message);
        let reply = if method.is_urgent() { urgent(answer).await } else { blocking(answer).await };
        write_listing(reply, results.get().init_result());
        Ok(())
    }

    async fn channel_token(self: Rc<Self>, _: leaf::ChannelTokenParams, mut to: leaf::ChannelTokenResults) -> capnp::Result<()> {
        to.get().set_token(&self.caller.channels.token);
        Ok(())
    }

    async fn run_fragment(self: Rc<Self>, call: leaf::RunFragmentParams, mut to: leaf::RunFragmentResults) -> capnp::Result<()> {
        let (endpoint, message) = (self.caller.endpoint.clone(), call.get()?.get_message()?.to_vec());
        let reply = query_server::streaming(call.get()?.get_sink()?, move |rows| endpoint.run_fragment(&message, rows)).await;
        write_listing(reply, to.get().init_result());
        Ok(())
    }

    async fn join_transaction(
        self: Rc<Self>,
        params: leaf::JoinTransactionParams,
        mut results: leaf::JoinTransactionResults,
    ) -> capnp::Result<()> {
        let (endpoint, context) = (self.caller.endpoint.clone(), params.get()?.get_context()?.to_vec());
        let joined = blocking(move || endpoint.transactions.join(&*endpoint.service, &context)).await;
        results.get().set_transaction(new_client(TransactionServer::new(joined)));
        Ok(())
    }

    async fn renew_transactions(
        self: Rc<Self>,
        params: leaf::RenewTransactionsParams,
        _: leaf::RenewTransactionsResults,
    ) -> capnp::Result<()> {
        let (next, open) = (params.get()?.get_next(), params.get()?.get_open()?.iter().collect());
        if let Some(rollback) = self.caller.endpoint.transactions.renew(next, open) {
            drop(rollback.await);
        }
        Ok(())
    }

    async fn resolve(self: Rc<Self>, params: leaf::ResolveParams, mut results: leaf::ResolveResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, ordinal) = (params.get_database()?.to_string()?, params.get_ordinal());
        let (transaction, commit) = (params.get_transaction(), read_resolution(params));
        let service = self.service.clone();
        let resolved = urgent(move || service.resolve(&database, ordinal, transaction, commit)).await;
        write_done(resolved, results.get().init_result());
        Ok(())
    }

    async fn resolve_all(self: Rc<Self>, params: leaf::ResolveAllParams, mut to: leaf::ResolveAllResults) -> capnp::Result<()> {
        let (service, request) = (self.service.clone(), ResolveRequest::read(params.get()?)?);
        write_done(urgent(move || service.resolve_all(request)).await, to.get().init_result());
        Ok(())
    }

    async fn outcome(self: Rc<Self>, params: leaf::OutcomeParams, mut results: leaf::OutcomeResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, ordinal) = (params.get_database()?.to_string()?, params.get_ordinal());
        let (service, transaction) = (self.service.clone(), params.get_transaction());
        let decision = urgent(move || service.outcome(&database, ordinal, transaction)).await;
        write_decision(decision, results.get().init_result());
        Ok(())
    }

    async fn forget(self: Rc<Self>, params: leaf::ForgetParams, mut results: leaf::ForgetResults) -> capnp::Result<()> {
        write_done(decisions::serve_forget(self.service.clone(), params).await?, results.get().init_result());
        Ok(())
    }

    async fn forget_later(
        self: Rc<Self>,
        params: leaf::ForgetLaterParams,
        mut results: leaf::ForgetLaterResults,
    ) -> capnp::Result<()> {
        write_done(decisions::serve_forget_later(&*self.service, &params)?, results.get().init_result());
        Ok(())
    }

    async fn optimize(self: Rc<Self>, params: leaf::OptimizeParams, mut results: leaf::OptimizeResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, table) = (params.get_database()?.to_string()?, params.get_table()?.to_string()?);
        let (service, how) = (self.service.clone(), params.get_how()?.into());
        write_done(blocking(move || service.optimize(&database, &table, how)).await, results.get().init_result());
        Ok(())
    }

    async fn merge_status(
        self: Rc<Self>,
        params: leaf::MergeStatusParams,
        mut results: leaf::MergeStatusResults,
    ) -> capnp::Result<()> {
        let (service, database) = (self.service.clone(), params.get()?.get_database()?.to_string()?);
        write_merge_status(blocking(move || service.merge_status(&database)).await, results.get().init_result());
        Ok(())
    }

    async fn storage(self: Rc<Self>, params: leaf::StorageParams, mut results: leaf::StorageResults) -> capnp::Result<()> {
        let (service, request) = (self.service.clone(), read_storage_request(params.get()?.get_asked()?)?);
        write_listing(blocking(move || service.storage(&request)).await, results.get().init_result());
        Ok(())
    }

    async fn metrics(self: Rc<Self>, params: leaf::MetricsParams, mut results: leaf::MetricsResults) -> capnp::Result<()> {
        let (service, names) = (self.service.clone(), read_texts(params.get()?.get_names()?)?);
        write_listing(blocking(move || service.metrics(&names)).await, results.get().init_result());
        Ok(())
    }

    async fn read_segment(
        self: Rc<Self>,
        params: leaf::ReadSegmentParams,
        mut results: leaf::ReadSegmentResults,
    ) -> capnp::Result<()> {
        let (service, params) = (self.service.clone(), params.get()?);
        let (database, ordinal, offset) = (params.get_database()?.to_string()?, params.get_ordinal(), params.get_offset());
        let request = SegmentRequest { database, ordinal, length: params.get_length(), checksum: params.get_checksum(), offset };
        // Queries wait for it, and may occupy all ordinary threads.
        write_part(urgent(move || service.read_segment(request)).await, results.get().init_result());
        Ok(())
    }

    async fn reference_manifest(
        self: Rc<Self>,
        params: leaf::ReferenceManifestParams,
        mut results: leaf::ReferenceManifestResults,
    ) -> capnp::Result<()> {
        let (service, params) = (self.service.clone(), params.get()?);
        let (database, table) = (params.get_database()?.to_string()?, params.get_table()?.to_string()?);
        write_part(blocking(move || service.reference_manifest(&database, &table)).await, results.get().init_result());
        Ok(())
    }

    async fn check_segments(
        self: Rc<Self>,
        params: leaf::CheckSegmentsParams,
        mut results: leaf::CheckSegmentsResults,
    ) -> capnp::Result<()> {
        let (service, params) = (self.service.clone(), params.get()?);
        let (database, ordinal, first) = (params.get_database()?.to_string()?, params.get_ordinal(), params.get_first());
        let table = Some(params.get_table()?.to_string()?).filter(|table| !table.is_empty());
        let findings = blocking(move || service.check_segments(&database, ordinal, table.as_deref(), first)).await;
        write_findings(findings, results.get().init_result())
    }

    async fn has_files(self: Rc<Self>, params: leaf::HasFilesParams, mut results: leaf::HasFilesResults) -> capnp::Result<()> {
        let (service, share) = (self.service.clone(), params.get()?.get_share()?.to_vec());
        results.get().set_all(blocking(move || service.has_files(&share)).await?);
        Ok(())
    }

    async fn heartbeat(self: Rc<Self>, params: leaf::HeartbeatParams, mut results: leaf::HeartbeatResults) -> capnp::Result<()> {
        let orders = Arc::new(replication_messages::read_orders(params.get()?.get_orders()?)?);
        let service = self.service.clone();
        let report = urgent(move || service.heartbeat(&orders)).await;
        replication_messages::write_heartbeat(report, results.get().init_result())
    }

    async fn feed(self: Rc<Self>, params: leaf::FeedParams, mut results: leaf::FeedResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, ordinal, term) = (params.get_database()?.to_string()?, params.get_ordinal(), params.get_term());
        let service = self.service.clone();
        let fed = urgent(move || service.feed(&database, ordinal, term)).await;
        let fed = fed.map(|(copy, position)| (copy.feeder(), new_client(FedCopyServer::new(copy)), position));
        replication_messages::write_fed(fed, results.get().init_result());
        Ok(())
    }

    async fn renew_leases(
        self: Rc<Self>,
        params: leaf::RenewLeasesParams,
        mut results: leaf::RenewLeasesResults,
    ) -> capnp::Result<()> {
        let (service, requests) = (self.service.clone(), history::read_lease_requests(params.get()?)?);
        let granted = urgent(move || service.renew_leases(requests)).await?;
        results.get().set_granted(&granted[..])
    }

    async fn copy_history(
        self: Rc<Self>,
        params: leaf::CopyHistoryParams,
        mut results: leaf::CopyHistoryResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (service, database, ordinal) = (self.service.clone(), params.get_database()?.to_string()?, params.get_ordinal());
        history::write_history(urgent(move || service.copy_history(&database, ordinal)).await?, results.get());
        Ok(())
    }

    async fn reference_states(
        self: Rc<Self>,
        _: leaf::ReferenceStatesParams,
        mut results: leaf::ReferenceStatesResults,
    ) -> capnp::Result<()> {
        let service = self.service.clone();
        let states = urgent(move || service.reference_states()).await?;
        history::write_reference_states(&states, results.get().init_states(states.len() as u32))
    }

    async fn lock_waits(self: Rc<Self>, params: leaf::LockWaitsParams, mut results: leaf::LockWaitsResults) -> capnp::Result<()> {
        let (service, database) = (self.service.clone(), params.get()?.get_database()?.to_string()?);
        write_waits(blocking(move || service.lock_waits(&database)).await, results.get());
        Ok(())
    }

    async fn split(self: Rc<Self>, params: leaf::SplitParams, mut results: leaf::SplitResults) -> capnp::Result<()> {
        let (service, request) = (self.service.clone(), split::read_request(params.get()?)?);
        split::write_reply(blocking(move || service.split(request)).await, results.get());
        Ok(())
    }

    async fn follow_reference(
        self: Rc<Self>,
        params: leaf::FollowReferenceParams,
        mut results: leaf::FollowReferenceResults,
    ) -> capnp::Result<()> {
        let (service, sources) = (self.service.clone(), history::read_reference_states(params.get()?.get_sources()?)?);
        write_done(blocking(move || service.follow_reference(sources)).await, results.get().init_result());
        Ok(())
    }

    async fn drop_partition(
        self: Rc<Self>,
        params: leaf::DropPartitionParams,
        mut results: leaf::DropPartitionResults,
    ) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, ordinal) = (params.get_database()?.to_string()?, params.get_ordinal());
        let service = self.service.clone();
        write_done(blocking(move || service.drop_partition(&database, ordinal)).await, results.get().init_result());
        Ok(())
    }

    async fn backup(self: Rc<Self>, params: leaf::BackupParams, mut results: leaf::BackupResults) -> capnp::Result<()> {
        let setup = backup_messages::read_setup(params.get()?.get_setup()?)?;
        let service = self.service.clone();
        let backup = blocking(move || service.backup(setup)).await;
        let begun = backup.map(|backup| new_client(BackupServer::new(backup)));
        backup_messages::write_begun(begun, results.get().init_result());
        Ok(())
    }

    async fn restore(self: Rc<Self>, params: leaf::RestoreParams, mut results: leaf::RestoreResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (database, ordinal) = (params.get_database()?.to_string()?, params.get_ordinal());
        let (service, from) = (self.service.clone(), backup_messages::read_place(params.get_from()?)?);
        write_done(blocking(move || service.restore(&database, ordinal, &from)).await, results.get().init_result());
        Ok(())
    }

    async fn holdings(self: Rc<Self>, params: leaf::HoldingsParams, mut results: leaf::HoldingsResults) -> capnp::Result<()> {
        let (service, only_dropped) = (self.service.clone(), params.get()?.get_only_dropped());
        let holdings = blocking(move || if only_dropped { service.dropped_holdings() } else { service.holdings() }).await;
        replication_messages::write_holdings(holdings, results.get().init_result());
        Ok(())
    }

    async fn in_doubt(self: Rc<Self>, params: leaf::InDoubtParams, mut results: leaf::InDoubtResults) -> capnp::Result<()> {
        let service = self.service.clone();
        let mut all = urgent(move || service.in_doubt()).await?;
        if params.get()?.get_abandoned() {
            let renewed = self.caller.renewed_anywhere();
            all.retain(|one| !renewed.contains(&one.transaction));
        }
        let mut list = results.get().init_transactions(all.len() as u32);
        for (i, one) in (0u32..).zip(&all) {
            transaction_messages::write_in_doubt(one, list.reborrow().get(i));
        }
        Ok(())
    }
}
