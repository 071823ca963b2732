//! The caller's side of queries from feature level 2. A query begins on a leaf with its first fragment, and can end with its last.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use stoa_schema::internal::statement_capnp::run_fragment;
use stoa_schema::leaf_capnp::leaf::{deliver_params, progress_params};
use stoa_schema::leaf_capnp::query::run_results;
use tokio::sync::oneshot;

use super::messages::{read_ran, write_fragment, write_limits, write_outputs, write_setup};
use super::{FragmentRequest, QueryLimits, QuerySetup, RunProfile, SmallOutput, client};
use crate::direct::channel::ROWS;
use crate::direct::client::DirectCall;
use crate::direct::pool::{Channels, Lease};
use crate::direct::{Method, decode, encode};
use crate::fragments::Part;
use crate::io::gone;
use crate::leaf::Acknowledgement;
use crate::leaf::client::RemoteLeaf;
use crate::liveness::PROGRESS;
use crate::messages::{read_done, read_listing};
use crate::{Failure, RemoteProgress, Result, Running};

/// What a query reads.
pub(crate) enum Snapshot {
    Committed(QuerySetup),
    /// The `Context` message of a transaction.
    Transaction(Vec<u8>, QueryLimits),
}

/// A query on one leaf. Dropped, it ends there.
pub struct DirectQuery {
    target: Arc<Target>,
    snapshot: Snapshot,
}

struct Target {
    leaf: RemoteLeaf,
    number: u64,
    has_ended: AtomicBool,
}

/// One call of a query.
#[derive(Clone, Copy)]
pub struct FragmentCall<'a> {
    /// Without a plan and a chain, the call only begins the query and delivers `given`.
    pub fragment: &'a FragmentRequest,
    /// Rows of the caller, delivered before the fragment runs.
    pub given: &'a [SmallOutput],
    /// The leaf reports at once that the query has begun.
    pub confirms: bool,
    /// The query ends if the fragment succeeds.
    pub ends: bool,
}

impl Snapshot {
    /// Writes a call of the query with this number.
    pub fn write(&self, number: u64, call: FragmentCall<'_>, mut to: run_fragment::Builder<'_>) -> capnp::Result<()> {
        match self {
            Snapshot::Committed(setup) => write_setup(setup, to.reborrow().init_setup())?,
            Snapshot::Transaction(context, limits) => {
                to.set_context(context);
                let mut setup = to.reborrow().init_setup();
                setup.set_query(number);
                write_limits(limits, setup.init_limits());
            }
        }
        to.set_confirms(call.confirms);
        to.set_ends(call.ends);
        write_outputs(call.given, to.reborrow().init_given(call.given.len() as u32));
        write_fragment(call.fragment, to.init_fragment())
    }
}

impl DirectQuery {
    pub(crate) fn new(leaf: RemoteLeaf, number: u64, snapshot: Snapshot) -> DirectQuery {
        DirectQuery { target: Arc::new(Target { leaf, number, has_ended: false.into() }), snapshot }
    }

    /// Sends a call. Whichever arrives first begins the query, which [`Running::accepted`] waits for.
    ///
    /// # Errors
    /// If the message is too large, or the query has ended.
    pub fn start(&self, call: FragmentCall<'_>) -> Result<Running> {
        if self.target.has_ended.load(Ordering::Relaxed) {
            return Err(Failure::cancelled());
        }
        let (target, ends) = (self.target.clone(), call.ends);
        let message = encode::<run_fragment::Owned>(|to| self.snapshot.write(target.number, call, to))?;
        let leaf = &self.target.leaf;
        let mut running = if let Some(lease) = leaf.open.channels.send(Method::RUN_FRAGMENT, &message) {
            Running::on_channel(OnChannel { lease, target, ends, began: Instant::now(), follower: None })
        } else {
            Channels::grow(leaf);
            let liveness = leaf.liveness();
            client::start(&leaf.open.remote, move |leaf, sink, progress| async move {
                let mut request = leaf.run_fragment_request();
                request.get().set_message(&message);
                request.get().set_sink(sink);
                let ran = async { target.read_reply(&read_listing(request.send().promise.await?.get()?.get_result()?)?, ends) };
                liveness(leaf).while_query_runs(target.number, &progress, ran).await
            })
        };
        running.may_be_refused = true;
        Ok(running)
    }

    /// Ends the query, and stops its fragments soon.
    pub fn cancel(&self) {
        let Target { leaf, number, has_ended } = &*self.target;
        if has_ended.swap(true, Ordering::Relaxed) {
            return;
        }
        let message = encode::<progress_params::Owned>(|mut to| {
            to.set_query(*number);
            Ok(())
        });
        if let Ok(message) = message {
            DirectCall::notify(leaf, Method::END_QUERY, message);
        }
    }
}

impl Drop for DirectQuery {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl Target {
    fn read_reply(&self, reply: &[u8], ends: bool) -> Result<(RunProfile, Vec<u8>)> {
        self.has_ended.fetch_or(ends, Ordering::Relaxed);
        let (ran, rows) =
            decode::<run_results::Owned, _>(reply, |from| Ok((read_ran(from.get_result()?), from.get_rows()?.to_vec())))?;
        Ok((ran?, rows))
    }
}

/// A fragment whose rows come over a channel.
pub(crate) struct OnChannel {
    pub lease: Lease,
    target: Arc<Target>,
    ends: bool,
    began: Instant,
    /// Keeps the task that asks for the progress.
    follower: Option<oneshot::Receiver<Result<()>>>,
}

impl std::fmt::Debug for OnChannel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OnChannel").field("query", &self.target.number).finish_non_exhaustive()
    }
}

impl OnChannel {
    /// The next part, if it has arrived.
    pub fn receive(&mut self, progress: &Arc<RemoteProgress>) -> Option<Part> {
        if self.follower.is_none() && self.began.elapsed() >= PROGRESS {
            let (liveness, number, progress) = (self.target.leaf.liveness(), self.target.number, progress.clone());
            let follow = move |leaf| async move {
                liveness(leaf).follow_query(number, &progress).await;
                Ok(())
            };
            self.follower = Some(self.target.leaf.open.remote.start(follow));
        }
        Some(match self.lease.receive().transpose()? {
            Ok((ROWS, chunk)) => Part::of_chunk(chunk),
            reply => Part::Ended(reply.and_then(|(_, reply)| self.target.read_reply(&reply, self.ends))),
        })
    }
}

/// As [`crate::leaf::LeafService::deliver`].
pub(crate) fn deliver(leaf: &RemoteLeaf, query: u64, outputs: Vec<SmallOutput>) -> Acknowledgement {
    let write = move |mut to: deliver_params::Builder<'_>| {
        to.set_query(query);
        write_outputs(&outputs, to.init_outputs(outputs.len() as u32));
        Ok(())
    };
    if leaf.has_direct_calls {
        let call = encode::<deliver_params::Owned>(write).map(|message| DirectCall::start(leaf, Method::DELIVER, message));
        return Box::new(|| call?.wait(None).map(drop));
    }
    let liveness = leaf.liveness();
    let delivered = leaf.open.remote.start(move |leaf| async move {
        let mut request = leaf.deliver_request();
        write(request.get())?;
        let call = async { read_done(request.send().promise.await?.get()?.get_result()?) };
        liveness(leaf).while_answering(Method::DELIVER.activity(), call).await
    });
    Box::new(|| delivered.blocking_recv().unwrap_or_else(|_| Err(gone())))
}
