//! Queries on leaves elsewhere.

use std::sync::Arc;

use capnp_rpc::new_client;
use stoa_schema::common_capnp::row_sink;
use stoa_schema::leaf_capnp::query;

use super::messages::{read_ran, write_fragment};
use super::{FragmentRequest, LeafQuery, RunProfile};
use crate::call_queue::CallQueue;
use crate::connection::Remote;
use crate::fragments::{Part, RemoteProgress, Running, gather};
use crate::liveness::Liveness;
use crate::row_stream::SinkServer;
use crate::{ChunkSink, Failure, Io, Result};

pub(crate) struct RemoteQuery {
    /// The query, and the leaf that runs it.
    remote: Remote<(query::Client, Liveness)>,
    number: u64,
}

impl RemoteQuery {
    /// The query of this number that began on a leaf. Call it on the I/O thread.
    pub fn new(query: query::Client, response: impl Sized + 'static, number: u64, io: Io, leaf: Liveness) -> RemoteQuery {
        RemoteQuery { remote: Remote::from_response(io, (query, leaf), response), number }
    }

    fn begin_fragment(&self, fragment: FragmentRequest) -> Running {
        let number = self.number;
        start(&self.remote, move |(query, leaf), sink, progress| async move {
            let mut request = query.run_request();
            write_fragment(&fragment, request.get().init_fragment())?;
            request.get().set_sink(sink);
            let ran = async {
                let response = request.send().promise.await?;
                let ran = response.get()?;
                Ok((read_ran(ran.get_result()?)?, ran.get_rows()?.to_vec()))
            };
            leaf.while_query_runs(number, &progress, ran).await
        })
    }
}

impl LeafQuery for RemoteQuery {
    fn run(&self, fragment: FragmentRequest, sink: &mut dyn ChunkSink) -> Result<RunProfile> {
        let sink = std::cell::RefCell::new(sink);
        let mut take = |_, chunk| sink.borrow_mut().write(chunk);
        let running = vec![self.begin_fragment(fragment)];
        let ended = gather(running, &mut take, &mut || sink.borrow_mut().poll(), &mut || self.cancel());
        ended.into_iter().next().unwrap_or_else(|| Err(Failure::cancelled()))
    }

    fn start(self: Arc<Self>, fragment: FragmentRequest) -> Running {
        self.begin_fragment(fragment)
    }

    fn cancel(&self) {
        self.remote.notify(|(query, _)| async move {
            let _ = query.cancel_request().send().promise.await;
        });
    }
}

/// Starts a fragment by a call, which writes rows to the sink that it is given and returns the last of them with its result. The call is
/// dropped with what this returns.
pub(crate) fn start<C, F>(
    remote: &Remote<C>,
    call: impl FnOnce(C, row_sink::Client, Arc<RemoteProgress>) -> F + Send + 'static,
) -> Running
where
    C: Clone + 'static,
    F: Future<Output = Result<(RunProfile, Vec<u8>)>> + 'static,
{
    let (parts, running) = Running::new();
    let progress = running.progress().clone();
    remote.notify(move |object| async move {
        let sink: row_sink::Client = new_client(SinkServer(CallQueue::new(parts.clone())));
        let ran = tokio::select! {
            ran = call(object, sink, progress) => ran,
            () = parts.closed() => return,
        };
        let _ = parts.send(Part::Ended(ran)).await;
    });
    running
}
