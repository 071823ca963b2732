//! Queries of a leaf as RPC objects.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use capnp::capability::Rc;
use parking_lot::Mutex;
use stoa_schema::common_capnp::row_sink;
use stoa_schema::leaf_capnp::{fragment, query};
use tokio::sync::oneshot;

use super::messages::{read_fragment, write_ran};
use super::{LeafQuery, RunProfile};
use crate::io::blocking;
use crate::row_stream::{self, LastInReply};
use crate::{ChunkSink, Failure, FailureKind, Result};

/// A fragment that ends within this time needs no separate confirmation of its timestamp.
const CONFIRM_AFTER: Duration = Duration::from_millis(5);

/// A query that has begun.
pub(crate) struct QueryServer(pub Arc<dyn LeafQuery>);

/// Without its capability the query has no caller: what still runs of it stops.
impl Drop for QueryServer {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl query::Server for QueryServer {
    async fn run(self: Rc<Self>, params: query::RunParams, mut results: query::RunResults) -> capnp::Result<()> {
        let (params, query) = (params.get()?, self.0.clone());
        let (ran, rows) = run(params.get_fragment()?, params.get_sink()?, || Ok(query)).await?;
        write_ran(ran, results.get().init_result())?;
        results.get().set_rows(&rows);
        Ok(())
    }

    async fn cancel(self: Rc<Self>, _: query::CancelParams, _: query::CancelResults) -> capnp::Result<()> {
        self.0.cancel();
        Ok(())
    }
}

/// A query that begins and ends within a call: dropped with the call, it stops what runs.
#[derive(Default)]
pub(crate) struct QueryOfCall(Begun);

/// The query that a [`QueryOfCall`] stops.
#[derive(Clone, Default)]
pub(crate) struct Begun(Arc<Mutex<State>>);

#[derive(Default)]
enum State {
    #[default]
    Nothing,
    Query(Arc<dyn LeafQuery>),
    GivenUp,
}

impl QueryOfCall {
    pub fn begun(&self) -> Begun {
        self.0.clone()
    }
}

impl Begun {
    /// The query, if the call is still there.
    pub fn keep(&self, query: Arc<dyn LeafQuery>) -> Result<Arc<dyn LeafQuery>> {
        let mut state = self.0.lock();
        if matches!(*state, State::GivenUp) {
            return Err(Failure::cancelled());
        }
        *state = State::Query(query.clone());
        Ok(query)
    }
}

impl Drop for QueryOfCall {
    fn drop(&mut self) {
        if let State::Query(query) = std::mem::replace(&mut *self.0.0.lock(), State::GivenUp) {
            query.cancel();
        }
    }
}

/// Tells the caller that the leaf has accepted the timestamp of a query. The caller holds back the rows of other leaves until then.
pub(crate) async fn confirm(accepted: oneshot::Receiver<()>, sink: row_sink::Client) -> Infallible {
    tokio::time::sleep(CONFIRM_AFTER).await;
    if accepted.await.is_ok() {
        // A broken connection fails the query too.
        let _ = sink.done_request().send().promise.await;
    }
    std::future::pending().await
}

/// Runs a fragment of the query that `begin` returns: its outcome, and the last rows, which go out with the result of the call.
pub(crate) async fn run(
    fragment: fragment::Reader<'_>,
    to: row_sink::Client,
    begin: impl FnOnce() -> Result<Arc<dyn LeafQuery>> + Send + 'static,
) -> capnp::Result<(Result<RunProfile>, Vec<u8>)> {
    let (request, last_in_reply) = read_fragment(fragment)?;
    let run = streaming(to, move |queue| {
        let query = begin()?;
        if !last_in_reply {
            return Ok((query.run(request, queue)?, vec![]));
        }
        let mut sink = LastInReply::new(queue);
        Ok((query.run(request, &mut sink)?, sink.last()))
    });
    Ok(match run.await {
        Ok((profile, rows)) => (Ok(profile), rows),
        Err(failure) => (Err(failure), vec![]),
    })
}

/// Runs a blocking call while its rows go out. If they cannot, it fails with that error.
pub(crate) async fn streaming<T: Send + 'static>(
    to: row_sink::Client,
    call: impl FnOnce(&mut dyn ChunkSink) -> Result<T> + Send + 'static,
) -> Result<T> {
    let (mut queue, chunks) = row_stream::queue();
    match futures_util::future::join(blocking(move || call(&mut queue)), row_stream::send(chunks, &to)).await {
        (Err(failure), Err(sent)) if failure.kind == FailureKind::Cancelled => Err(sent),
        (Ok(_), Err(sent)) => Err(sent),
        (ran, _) => ran,
    }
}
