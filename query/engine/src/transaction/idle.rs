//! Rolls back idle transactions.

use std::borrow::Cow;
use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::Mutex;
use stoa_exec::Timer;

use super::Transactions;
use super::open::Open;

const IDLE: &str = "the idle transaction timeout expired";

/// Whether the client is using a transaction.
#[derive(Default)]
pub(crate) struct Idle {
    /// Requests and loads in progress.
    busy: usize,
    has_written: bool,
    expiry: Option<(Instant, Timer)>,
}

/// The session's transaction is not idle until this is dropped.
pub(crate) struct Busy<'a>(Cow<'a, Transactions>);

impl<'a> Busy<'a> {
    pub fn new(transactions: Cow<'a, Transactions>) -> Busy<'a> {
        let mut idle = transactions.idle.lock();
        idle.busy += 1;
        idle.expiry = None;
        drop(idle);
        Busy(transactions)
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        let (transactions, mut idle) = (&self.0, self.0.idle.lock());
        idle.busy -= 1;
        if idle.busy > 0 || !transactions.may_be_in_transaction() {
            return;
        }
        let timeouts = transactions.cx().variables.effective().timeouts;
        let timeout = if idle.has_written { timeouts.idle_writer } else { timeouts.idle_reader };
        let Some(at) = timeout.and_then(|timeout| Instant::now().checked_add(timeout)) else { return };
        let (state, open) = (Arc::downgrade(&transactions.idle), Arc::downgrade(&transactions.open));
        // A rollback may wait for other nodes, which must not delay other timers.
        let expire = move || {
            if let Err(error) = std::thread::Builder::new().name("stoa-idle".to_owned()).spawn(move || roll_back(&state, &open)) {
                tracing::warn!(%error, "cannot roll back an idle transaction");
            }
        };
        match Timer::start(at, expire) {
            Ok(timer) => idle.expiry = Some((at, timer)),
            Err(error) => tracing::warn!(%error, "cannot start the idle transaction timeout"),
        }
    }
}

fn roll_back(idle: &Weak<Mutex<Idle>>, open: &Weak<Mutex<Option<Open>>>) {
    let (Some(idle), Some(open)) = (idle.upgrade(), open.upgrade()) else { return };
    let mut idle = idle.lock();
    if idle.expiry.take_if(|(at, _)| *at <= Instant::now()).is_none() {
        return;
    }
    let lose = |open: &mut Open| std::mem::replace(open, Open::Lost(IDLE));
    let transaction = open.lock().as_mut().filter(|open| !matches!(open, Open::Lost(_))).map(lose);
    drop(idle);
    if transaction.is_some() {
        tracing::info!("rolling back a transaction: {IDLE}");
    }
}

impl Transactions {
    pub(crate) fn busy(&self) -> Busy<'_> {
        Busy::new(Cow::Borrowed(self))
    }

    pub(crate) fn set_has_written(&self, has_written: bool) {
        self.idle.lock().has_written = has_written;
    }
}
