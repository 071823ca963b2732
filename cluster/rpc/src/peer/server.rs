//! A [`PeerService`] as an RPC object.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use capnp::capability::Rc;
use stoa_schema::coordinator_capnp::peer;

use super::PeerService;
use super::messages::{read_for_leader, write_decided, write_process, write_status};
use crate::Result;
use crate::connection::LONG;
use crate::identity::check_caller;
use crate::io::{blocking, urgent};
use crate::messages::{read_texts, write_done, write_listing};
use crate::replication::NodeInfo;
use crate::session::Cancelled;

pub(crate) struct PeerServer {
    pub service: Arc<dyn PeerService>,
    pub caller: NodeInfo,
    pub caller_ip: IpAddr,
}

impl PeerServer {
    /// Checks the caller again, because a coordinator accepts connections before it has read its catalog.
    fn service(&self) -> Result<Arc<dyn PeerService>> {
        check_caller(&self.service.node_info(), &self.caller)?;
        self.service.check_caller(&self.caller).map(|()| self.service.clone())
    }
}

/// Cancels a statement when its call is dropped.
pub(crate) struct CancelOnDrop(pub Cancelled);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl peer::Server for PeerServer {
    async fn consensus(self: Rc<Self>, params: peer::ConsensusParams, mut results: peer::ConsensusResults) -> capnp::Result<()> {
        let message = params.get()?.get_message()?.to_vec();
        let service = self.service()?;
        let answer = urgent(move || service.consensus(message, LONG)).await?;
        results.get().set_result(&answer);
        Ok(())
    }

    async fn decide(self: Rc<Self>, params: peer::DecideParams, mut results: peer::DecideResults) -> capnp::Result<()> {
        let statement = read_for_leader(params.get()?)?;
        let (service, cancelled) = (self.service()?, Cancelled::default());
        let _guard = CancelOnDrop(cancelled.clone());
        let decided = blocking(move || service.decide_with_warnings(&statement, &cancelled)).await;
        if let Some((_, warnings)) = decided.as_ref().ok().filter(|(_, warnings)| !warnings.is_empty()) {
            results.get().set_warnings(&warnings[..])?;
        }
        write_decided(decided.map(|(decided, _)| decided), results.get().init_result());
        Ok(())
    }

    async fn ddl(self: Rc<Self>, params: peer::DdlParams, mut results: peer::DdlResults) -> capnp::Result<()> {
        let request = super::ddl::read_request(params.get()?.get_request()?)?;
        let (service, cancelled) = (self.service()?, Cancelled::default());
        let _guard = CancelOnDrop(cancelled.clone());
        let reply = blocking(move || service.ddl(&request, &cancelled)).await?;
        super::ddl::write_reply(&reply, results.get().init_result());
        Ok(())
    }

    async fn hand_over(self: Rc<Self>, params: peer::HandOverParams, mut results: peer::HandOverResults) -> capnp::Result<()> {
        let (service, (step, departure)) = (self.service()?, super::hand_over::read(params.get()?)?);
        // Paused statements may occupy all other threads.
        write_done(urgent(move || service.hand_over(step, departure)).await, results.get().init_result());
        Ok(())
    }

    async fn announce(self: Rc<Self>, params: peer::AnnounceParams, mut results: peer::AnnounceResults) -> capnp::Result<()> {
        let (service, mut address) = (self.service()?, params.get()?.get_address()?.to_string()?);
        if let Some(listen) = address.parse::<SocketAddr>().ok().filter(|listen| listen.ip().is_unspecified()) {
            address = SocketAddr::new(self.caller_ip, listen.port()).to_string();
        }
        write_done(blocking(move || service.announce(&address)).await, results.get().init_result());
        Ok(())
    }

    async fn table_locks(
        self: Rc<Self>,
        params: peer::TableLocksParams,
        mut results: peer::TableLocksResults,
    ) -> capnp::Result<()> {
        let (id, step, locks) = super::table_locks::read(params.get()?)?;
        // It never waits, and on this thread the steps keep their order.
        results.get().set_granted(self.service()?.table_locks(id, step, &locks)?);
        Ok(())
    }

    async fn barrier(self: Rc<Self>, params: peer::BarrierParams, mut results: peer::BarrierResults) -> capnp::Result<()> {
        let (service, (request, version)) = (self.service()?, super::barrier::read(params.get()?)?);
        // The sessions that it holds back may occupy all other threads.
        let oldest = urgent(move || service.barrier(&request, version)).await?;
        results.get().set_oldest(super::barrier::encode_age(oldest));
        Ok(())
    }

    async fn pipelines(self: Rc<Self>, params: peer::PipelinesParams, mut results: peer::PipelinesResults) -> capnp::Result<()> {
        let (service, files) = (self.service()?, params.get()?.get_files());
        let statuses = blocking(move || service.pipelines(files)).await?;
        results.get().set_statuses(&statuses);
        Ok(())
    }

    async fn sessions(self: Rc<Self>, params: peer::SessionsParams, mut results: peer::SessionsResults) -> capnp::Result<()> {
        let (service, request) = (self.service()?, params.get()?.get_request()?.to_vec());
        let reply = blocking(move || service.sessions(request)).await?;
        results.get().set_reply(&reply.ok_or_else(|| capnp::Error::unimplemented("this node lists no sessions".to_owned()))?);
        Ok(())
    }

    async fn adopt(self: Rc<Self>, params: peer::AdoptParams, mut results: peer::AdoptResults) -> capnp::Result<()> {
        let (service, node) = (self.service()?, params.get()?.get_node());
        write_done(urgent(move || service.adopt(node)).await, results.get().init_result());
        Ok(())
    }

    async fn status(self: Rc<Self>, _: peer::StatusParams, mut results: peer::StatusResults) -> capnp::Result<()> {
        check_caller(&self.service.node_info(), &self.caller)?;
        // The status tells a refused caller that this node is not the member that it expects.
        let _ = self.service.check_caller(&self.caller);
        let service = self.service.clone();
        let status = urgent(move || service.status()).await?;
        write_status(&status, results.get().init_status());
        Ok(())
    }

    async fn processes(self: Rc<Self>, params: peer::ProcessesParams, mut results: peer::ProcessesResults) -> capnp::Result<()> {
        let (service, user) = (self.service()?, params.get()?.get_user()?.to_string()?);
        let processes = blocking(move || service.processes(&user)).await?;
        let mut list = results.get().init_processes(processes.len() as u32);
        (0u32..).zip(&processes).for_each(|(i, process)| write_process(process, list.reborrow().get(i)));
        Ok(())
    }

    async fn kill(self: Rc<Self>, params: peer::KillParams, mut results: peer::KillResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (service, user, number) = (self.service()?, params.get_user()?.to_string()?, params.get_number());
        results.get().set_found(blocking(move || service.kill(&user, number)).await?);
        Ok(())
    }

    async fn statements(
        self: Rc<Self>,
        params: peer::StatementsParams,
        mut results: peer::StatementsResults,
    ) -> capnp::Result<()> {
        let (service, user) = (self.service()?, params.get()?.get_user()?.to_string()?);
        write_listing(blocking(move || service.statements(&user)).await, results.get().init_result());
        Ok(())
    }

    async fn metrics(self: Rc<Self>, params: peer::MetricsParams, mut results: peer::MetricsResults) -> capnp::Result<()> {
        let (service, names) = (self.service()?, read_texts(params.get()?.get_names()?)?);
        write_listing(blocking(move || service.metrics(&names)).await, results.get().init_result());
        Ok(())
    }
}
