//! The timeout variables, and the rollback of idle transactions.

use std::borrow::Cow;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stoa_exec::Timer;

use super::Session;
use super::open::Open;

const IDLE: &str = "the idle transaction timeout expired";

/// The parsed timeout variables of a session; `None` is no limit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timeouts {
    pub statement: Option<Duration>,
    pub max_execution_time: Option<Duration>,
    pub max_statement_time: Option<Duration>,
    idle_reader: Option<Duration>,
    idle_writer: Option<Duration>,
}

impl Timeouts {
    pub fn parse<'a>(get: impl Fn(&'static str) -> &'a str) -> Timeouts {
        let seconds = |name| Duration::try_from_secs_f64(get(name).parse().ok()?).ok().filter(|time| !time.is_zero());
        let milliseconds = |name| seconds(name).map(|time| time / 1000);
        let idle = |specific| {
            let of_mariadb = seconds(specific).or_else(|| seconds("idle_transaction_timeout"));
            of_mariadb.into_iter().chain(milliseconds("idle_in_transaction_session_timeout")).min()
        };
        Timeouts {
            statement: milliseconds("statement_timeout"),
            max_execution_time: milliseconds("max_execution_time"),
            max_statement_time: seconds("max_statement_time"),
            idle_reader: idle("idle_readonly_transaction_timeout"),
            idle_writer: idle("idle_write_transaction_timeout"),
        }
    }
}

/// Parses milliseconds, or a number with one of PostgreSQL's units. A positive time is at least 1, since 0 disables a timeout.
pub(super) fn parse_milliseconds(text: &str) -> Option<u64> {
    let units = [("us", 1e-3), ("ms", 1.0), ("s", 1e3), ("min", 6e4), ("h", 36e5), ("d", 864e5), ("", 1.0)];
    let (number, scale) = units.into_iter().find_map(|(unit, scale)| Some((text.trim().strip_suffix(unit)?, scale)))?;
    let value = number.trim().parse::<f64>().ok()? * scale;
    (0.0..=f64::from(u32::MAX)).contains(&value).then(|| (value.round() as u64).max(u64::from(value > 0.0)))
}

/// Whether the client is using a transaction.
#[derive(Default)]
pub(super) struct Idle {
    /// Requests and loads in progress.
    busy: usize,
    has_written: bool,
    expiry: Option<(Instant, Timer)>,
}

/// The session's transaction is not idle until this is dropped.
pub(super) struct Busy<'a>(Cow<'a, Session>);

impl<'a> Busy<'a> {
    pub fn new(session: Cow<'a, Session>) -> Busy<'a> {
        let mut idle = session.idle.lock();
        idle.busy += 1;
        idle.expiry = None;
        drop(idle);
        Busy(session)
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        let (session, mut idle) = (&self.0, self.0.idle.lock());
        idle.busy -= 1;
        if idle.busy > 0 || !session.may_be_in_transaction() {
            return;
        }
        let timeouts = session.state.lock().variables.effective.timeouts;
        let timeout = if idle.has_written { timeouts.idle_writer } else { timeouts.idle_reader };
        let Some(at) = timeout.and_then(|timeout| Instant::now().checked_add(timeout)) else { return };
        let (state, open) = (Arc::downgrade(&session.idle), Arc::downgrade(&session.open));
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

impl Session {
    /// How long a MySQL connection may be idle before it is closed: `wait_timeout`.
    #[must_use]
    pub fn wait_timeout(&self) -> Option<Duration> {
        let variables = &self.state.lock().variables;
        variables.effective.closes_idle.then_some(())?;
        variables.get("wait_timeout").ok()?.parse().ok().filter(|seconds| *seconds > 0).map(Duration::from_secs)
    }

    pub(super) fn busy(&self) -> Busy<'_> {
        Busy::new(Cow::Borrowed(self))
    }

    pub(super) fn set_has_written(&self, has_written: bool) {
        self.idle.lock().has_written = has_written;
    }
}
