//! Rows on their way to a query on a leaf.

use std::pin::Pin;

use capnp::capability::FromClientHook;
use futures_util::future::Either;
use stoa_schema::common_capnp::row_sink;
use stoa_schema::leaf_capnp::leaf;

use super::client::RemoteLeaf;
use super::messages::read_received;
use crate::connection::LONG;
use crate::direct::Method;
use crate::fragments::within;
use crate::io::gone;
use crate::ipc::RowForm;
use crate::{ChunkSink, Failure, FailureKind, Result, row_stream};

/// The form of rows that all of these deliveries take.
///
/// # Errors
/// As [`Delivery::form`].
pub fn common_form(deliveries: &mut [Box<dyn Delivery + '_>]) -> Result<RowForm> {
    deliveries.iter_mut().try_fold(RowForm::Packed, |form, delivery| Ok(form.min(delivery.form()?)))
}

/// Rows on their way to a query.
pub trait Delivery: ChunkSink + Send {
    /// The form in which it takes rows.
    ///
    /// # Errors
    /// If the other side cannot be reached.
    fn form(&mut self) -> Result<RowForm> {
        Ok(RowForm::Canonical)
    }

    /// Takes a chunk if that needs no waiting; otherwise gives it back, for [`ChunkSink::write`].
    ///
    /// # Errors
    /// As that.
    fn keep(&mut self, chunk: Vec<u8>) -> Result<Option<Vec<u8>>> {
        Ok(Some(chunk))
    }

    /// No more will come; does not wait, so that the last rows of several deliveries travel at once.
    fn close(&mut self) {}

    /// No more will come; waits until all rows have arrived.
    ///
    /// # Errors
    /// If the query has ended.
    fn finish(&mut self) -> Result<()>;
}

/// Whether a leaf takes rows.
async fn taken(
    answer: impl Future<Output = capnp::Result<capnp::capability::Response<capnp::any_pointer::Owned>>>,
) -> Result<()> {
    let response = answer.await?;
    let results: leaf::receive_results::Reader<'_> = response.get()?.get_as()?;
    read_received(results.get_result()?)
}

/// Chunks to another leaf: a task sends them while the thread makes the next.
pub(super) struct RemoteDelivery {
    queue: Option<row_stream::QueueSink>,
    sent: Option<tokio::sync::oneshot::Receiver<Result<()>>>,
    form: RowForm,
}

impl RemoteDelivery {
    /// Begins to send the rows of a query under a number; `together`: the last chunk goes with the end.
    pub fn open(leaf: &RemoteLeaf, (query, number): (u64, u32), form: RowForm, waits: bool, together: bool) -> RemoteDelivery {
        let (queue, chunks) = row_stream::queue();
        let stream = move |leaf: leaf::Client| async move {
            let mut request = leaf.receive_request();
            request.get().set_query(query);
            request.get().set_number(number);
            request.get().set_waits(waits);
            // The rows follow at once, to the sink that the reply will have: the first pointer of `Received`, the first of the results.
            let call = request.hook.send();
            let sink = row_sink::Client::new(call.pipeline.get_pointer_field(0).get_pointer_field(0).as_cap());
            let rows = std::pin::pin!(row_stream::deliver(chunks, &sink, together));
            let taken = std::pin::pin!(taken(call.promise));
            match futures_util::future::select(taken, rows).await {
                Either::Left((taken, rows)) => {
                    taken?;
                    rows.await
                }
                // The outcome of the call is more precise than that of its rows.
                Either::Right((rows, taken)) => taken.await.and(rows),
            }
        };
        let (liveness, open) = (leaf.liveness(), leaf.open.clone());
        let sent = leaf.open.remote.start(move |leaf| async move {
            let sent = async {
                tokio::select! {
                    sent = open.stream(stream) => sent,
                    () = open.link.has_ended() => Err(gone()),
                }
            };
            liveness(leaf).while_answering(Method::DELIVER.activity(), sent).await
        });
        RemoteDelivery { queue: Some(queue), sent: Some(sent), form }
    }

    fn outcome(&mut self) -> Result<()> {
        self.close();
        let broke = || Failure::new(FailureKind::Retryable, "the connection to another leaf was lost");
        let mut sent = self.sent.take().ok_or_else(broke)?;
        let late = || Err(Failure::new(FailureKind::Retryable, "another leaf is not accepting rows"));
        within(LONG, |cx| Pin::new(&mut sent).poll(cx)).map_or_else(late, |sent| sent.unwrap_or_else(|_| Err(broke())))
    }
}

impl ChunkSink for RemoteDelivery {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        let queued = self.queue.as_mut().is_some_and(|queue| queue.write(chunk).is_ok());
        // A task that takes no more has ended: its outcome is the reason.
        if queued { Ok(()) } else { self.outcome().and(Err(Failure::cancelled())) }
    }
}

impl Delivery for RemoteDelivery {
    fn form(&mut self) -> Result<RowForm> {
        Ok(self.form)
    }

    fn close(&mut self) {
        self.queue = None;
    }

    fn finish(&mut self) -> Result<()> {
        self.outcome()
    }
}
