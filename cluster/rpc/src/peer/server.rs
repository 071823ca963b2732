//! A [`PeerService`] as an RPC object.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use capnp::capability::Rc;
use stoa_schema::coordinator_capnp::peer;

use super::PeerService;
use super::messages::{read_for_leader, write_decided, write_process, write_status};
use crate::connection::LONG;
use crate::io::{blocking, urgent};
use crate::messages::{read_texts, write_done, write_listing};
use crate::session::Cancelled;

pub(crate) struct PeerServer(pub Arc<dyn PeerService>);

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
        let service = self.0.clone();
        let answer = urgent(move || service.consensus(message, LONG)).await?;
        results.get().set_result(&answer);
        Ok(())
    }

    async fn decide(self: Rc<Self>, params: peer::DecideParams, mut results: peer::DecideResults) -> capnp::Result<()> {
        let statement = read_for_leader(params.get()?)?;
        let (service, cancelled) = (self.0.clone(), Cancelled::default());
        let _guard = CancelOnDrop(cancelled.clone());
        let decided = blocking(move || service.decide(&statement, &cancelled)).await;
        write_decided(decided, results.get().init_result());
        Ok(())
    }

    async fn adopt(self: Rc<Self>, params: peer::AdoptParams, mut results: peer::AdoptResults) -> capnp::Result<()> {
        let (service, node) = (self.0.clone(), params.get()?.get_node());
        write_done(urgent(move || service.adopt(node)).await, results.get().init_result());
        Ok(())
    }

    async fn status(self: Rc<Self>, _: peer::StatusParams, mut results: peer::StatusResults) -> capnp::Result<()> {
        let service = self.0.clone();
        let status = urgent(move || service.status()).await?;
        write_status(&status, results.get().init_status());
        Ok(())
    }

    async fn processes(self: Rc<Self>, params: peer::ProcessesParams, mut results: peer::ProcessesResults) -> capnp::Result<()> {
        let (service, user) = (self.0.clone(), params.get()?.get_user()?.to_string()?);
        let processes = blocking(move || service.processes(&user)).await?;
        let mut list = results.get().init_processes(processes.len() as u32);
        (0u32..).zip(&processes).for_each(|(i, process)| write_process(process, list.reborrow().get(i)));
        Ok(())
    }

    async fn kill(self: Rc<Self>, params: peer::KillParams, mut results: peer::KillResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (service, user, number) = (self.0.clone(), params.get_user()?.to_string()?, params.get_number());
        results.get().set_found(blocking(move || service.kill(&user, number)).await?);
        Ok(())
    }

    async fn statements(
        self: Rc<Self>,
        params: peer::StatementsParams,
        mut results: peer::StatementsResults,
    ) -> capnp::Result<()> {
        let (service, user) = (self.0.clone(), params.get()?.get_user()?.to_string()?);
        write_listing(blocking(move || service.statements(&user)).await, results.get().init_result());
        Ok(())
    }

    async fn metrics(self: Rc<Self>, params: peer::MetricsParams, mut results: peer::MetricsResults) -> capnp::Result<()> {
        let (service, names) = (self.0.clone(), read_texts(params.get()?.get_names()?)?);
        write_listing(blocking(move || service.metrics(&names)).await, results.get().init_result());
        Ok(())
    }
}
