//! A transaction on one leaf, as its coordinator holds it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use stoa_schema::internal::statement_capnp as wire;
use stoa_schema::leaf_capnp::write_setup;

use super::context::{Applied, Context, Mark, Marks};
use super::handles::keep_renewing;
use super::messages::{read_reply, write_header, write_steps};
use super::operator::{DirectWrite, OperatorSetup};
use super::step::{Output, Step};
use super::{CALL_BYTES, Reply, Request};
use crate::direct::client::DirectCall;
use crate::direct::{Method, clock_after, decode, encode};
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::leaf::{LeafTransaction, WriteSetup};
use crate::query::QueryLimits;
use crate::query::direct::{DirectQuery, Snapshot};
use crate::transaction::client::RemoteTransaction;
use crate::{Result, parallel};

/// The transaction begins with its first request, and rolls back when this is dropped or its connection ends.
pub struct Participant {
    leaf: RemoteLeaf,
    route: Route,
    marks: Mutex<Marks>,
    /// The number of its write operators, and the current one.
    operators: Mutex<(u64, Weak<OperatorSetup>)>,
    has_begun: AtomicBool,
    has_ended: AtomicBool,
}

enum Route {
    /// The leaf runs whole requests, for the transaction with this handle.
    Requests(u64),
    /// Below feature level 2, each part of a request is a call.
    Calls(Mutex<Applied>),
}

/// Some steps of a request that are under way.
struct Sent {
    call: DirectCall,
    marks: Marks,
    steps: usize,
}

impl Participant {
    pub(crate) fn new(leaf: RemoteLeaf) -> Participant {
        let route = if leaf.has_direct_calls {
            let (handle, must_renew) = leaf.open.handles.open();
            if must_renew {
                let (handles, link) = (leaf.open.handles.clone(), leaf.open.link.clone());
                leaf.open.remote.notify(|leaf| keep_renewing(leaf, handles, link));
            }
            Route::Requests(handle)
        } else {
            Route::Calls(Mutex::default())
        };
        Participant {
            leaf,
            route,
            marks: Mutex::default(),
            operators: Mutex::default(),
            has_begun: false.into(),
            has_ended: false.into(),
        }
    }

    /// Whether requests may omit [`Context::setup`].
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }

    /// Whether a request has ended the transaction.
    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// Queues a mark for the next request.
    pub fn mark(&self, mark: Mark) {
        self.marks.lock().list.push(mark);
    }

    /// Runs requests on their leaves in parallel. A reply that takes longer than `limit` counts as lost.
    #[must_use]
    pub fn execute_all(requests: &[(Arc<Participant>, Request<'_>)], limit: Option<Duration>) -> Vec<Reply> {
        let handle = |(own, _): &(Arc<Participant>, _)| if let Route::Requests(handle) = own.route { Some(handle) } else { None };
        let Some(handles) = requests.iter().map(handle).collect::<Option<Vec<u64>>>() else {
            let replies = parallel::map(requests, requests.len(), |(own, request)| Ok(own.execute_by_calls(request)));
            return replies.into_iter().map(|reply| reply.unwrap_or_else(|e| Reply { is_lost: true, ..e.into() })).collect();
        };
        let mut replies = vec![Reply::default(); requests.len()];
        let mut unfinished = Vec::from_iter(0..requests.len());
        while !unfinished.is_empty() {
            let send = |at: usize| (at, requests[at].0.send(handles[at], &requests[at].1, &replies[at]));
            for (at, sent) in Vec::from_iter(unfinished.drain(..).map(send)) {
                let ((own, request), reply) = (&requests[at], &mut replies[at]);
                match sent.map(|sent| own.receive(sent, request, reply, limit)) {
                    Ok(Ok(has_more)) => unfinished.extend(has_more.then_some(at)),
                    Ok(Err(lost)) => (reply.failure, reply.is_lost) = (Some(lost), true),
                    Err(unsent) => reply.failure = Some(unsent),
                }
            }
        }
        replies
    }

    fn execute_by_calls(&self, request: &Request<'_>) -> Reply {
        let run = |transaction: Arc<dyn LeafTransaction>| super::run(&*transaction, request.steps.to_vec(), usize::MAX);
        let reply = self.join(&request.context).map_or_else(Reply::from, run);
        self.has_ended.fetch_or(request.ends && reply.outputs.len() == request.steps.len(), Ordering::Relaxed);
        reply
    }

    /// Sends the steps that follow those of `so_far`.
    fn send(&self, handle: u64, request: &Request<'_>, so_far: &Reply) -> Result<Sent> {
        if !self.leaf.open.link.stands() {
            return Err(self.leaf.open.link.explain("it", gone()));
        }
        let (marks, rest) = (self.marks.lock().clone(), &request.steps[so_far.outputs.len()..]);
        let steps = &rest[..fitting(rest)];
        let message = encode::<wire::request::Owned>(|mut to| {
            write_header(handle, &request.context, &marks, to.reborrow().init_context())?;
            to.set_ends(request.ends && steps.len() == rest.len());
            write_steps(
                steps,
                &|plan| so_far.is_paused || self.leaf.open.handles.must_send(plan),
                to.init_steps(steps.len() as u32),
            )
        })?;
        Ok(Sent { call: DirectCall::start(&self.leaf, Method::EXECUTE, message), marks, steps: steps.len() })
    }

    /// Adds the reply of a call to `so_far`. Returns whether more steps are to be sent.
    fn receive(&self, sent: Sent, request: &Request<'_>, so_far: &mut Reply, limit: Option<Duration>) -> Result<bool> {
        let message = sent.call.wait(limit)?;
        let mut reply = Reply { clock: clock_after(&message), ..decode::<wire::reply::Owned, _>(&message, read_reply)? };
        let done = reply.outputs.len();
        if done > sent.steps || (done == 0 && reply.is_paused && so_far.is_paused) {
            return Err(Output::unexpected());
        }
        if reply.is_current {
            self.has_begun.store(true, Ordering::Relaxed);
            self.marks.lock().acknowledge(&sent.marks);
        }
        reply.outputs.splice(..0, std::mem::take(&mut so_far.outputs));
        *so_far = reply;
        let is_complete = so_far.outputs.len() == request.steps.len();
        self.has_ended.fetch_or(request.ends && is_complete, Ordering::Relaxed);
        Ok(!is_complete && so_far.failure.is_none() && (so_far.is_paused || done == sent.steps))
    }

    /// A query whose first call carries the context.
    ///
    /// # Errors
    /// Below feature level 2.
    pub fn query(&self, context: &Context, number: u64, limits: QueryLimits) -> Result<DirectQuery> {
        Ok(DirectQuery::new(self.leaf.clone(), number, Snapshot::Transaction(self.encode_context(context)?, limits)))
    }

    /// A write operator, which its first call or the next query opens. Without `returns_rows`, it ends when it is applied.
    ///
    /// # Errors
    /// Below feature level 2.
    pub fn write(&self, context: &Context, setup: &WriteSetup, returns_rows: bool) -> Result<DirectWrite> {
        let message = encode::<write_setup::Owned>(|to| setup.encode(to))?;
        let mut operators = self.operators.lock();
        let setup = Arc::new(OperatorSetup { number: operators.0 + 1, message });
        *operators = (setup.number, Arc::downgrade(&setup));
        drop(operators);
        let context = self.encode_context(context)?;
        Ok(DirectWrite { leaf: self.leaf.clone(), _setup: setup, context, returns_rows, is_ending: false.into() })
    }

    fn encode_context(&self, context: &Context) -> Result<Vec<u8>> {
        let Route::Requests(handle) = self.route else { return Err(Output::unexpected()) };
        encode::<wire::context::Owned>(|mut to| {
            if let Some(setup) = self.operators.lock().1.upgrade() {
                setup.write(to.reborrow());
            }
            write_header(handle, context, &self.marks.lock(), to)
        })
    }

    /// The transaction in a context, for calls that stream rows or wait for locks. The context travels with the first of them.
    ///
    /// # Errors
    /// If the connection has ended. Below feature level 2, also those of the context.
    pub fn join(&self, context: &Context) -> Result<Arc<dyn LeafTransaction>> {
        let marks = self.marks.lock().clone();
        let handle = match &self.route {
            Route::Requests(handle) => *handle,
            Route::Calls(applied) => {
                let transaction = applied.lock().catch_up(&self.leaf, context, &marks)?;
                self.has_begun.store(true, Ordering::Relaxed);
                self.marks.lock().acknowledge(&marks);
                return Ok(transaction);
            }
        };
        let message = encode::<wire::context::Owned>(|to| write_header(handle, context, &marks, to))?;
        let (io, liveness, silence) = (self.leaf.open.remote.io().clone(), self.leaf.liveness(), self.leaf.silence);
        let joined = self.leaf.open.remote.call(silence, move |leaf| async move {
            let mut request = leaf.join_transaction_request();
            request.get().set_context(&message);
            let sent = request.send();
            Ok(RemoteTransaction::new(io, sent.pipeline.get_transaction(), sent, liveness(leaf), silence))
        })?;
        Ok(Arc::new(joined.with_direct_calls(self.leaf.clone())))
    }
}

impl Drop for Participant {
    fn drop(&mut self) {
        if let Route::Requests(handle) = self.route {
            self.leaf.open.handles.close(handle, self.has_ended());
        }
    }
}

/// How many steps share a call. A step without rows always follows the one before it.
fn fitting(steps: &[Step]) -> usize {
    let mut total = 0;
    let fits = |bytes: &usize| {
        total += bytes;
        *bytes == 0 || total == *bytes || total <= CALL_BYTES
    };
    steps.iter().map(Step::bytes).take_while(fits).count()
}
