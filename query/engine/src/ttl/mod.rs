//! Retention: once per interval, an ordinary DELETE removes the expired rows of each table with a TTL.
//!
//! The process that has a data directory open runs the timer, and on a cluster the leader. Rows may expire late, but never early.

mod clock;
mod directory;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clock::TtlClock;
use stoa_columnstore::{SchemaChange, TableDef, TableKind, TableState, Ttl};
use stoa_exec::CancelToken;

use crate::ddl::Ddl;
use crate::recycle_bin::wall_clock;
use crate::writes::Writes;
use crate::writes::copy::KEY_RETENTION_DAYS;
use crate::{Error, Result, Store, parse_retention};

pub(crate) use directory::TtlThread;

const CLOCK_JUMPED: &str = "the clock jumped ahead, or the database was offline, by more than --ttl-max-clock-jump";

static EXPIRED_ROWS: AtomicU64 = AtomicU64::new(0);
static FAILURES: AtomicU64 = AtomicU64::new(0);

/// Settings of expiry.
#[derive(Clone, Copy, Debug)]
pub struct TtlOptions {
    /// Time between two rounds; zero disables expiry.
    pub interval: Duration,
    /// A larger clock jump, or a longer downtime, pauses expiry.
    pub max_clock_jump: Duration,
}

impl Default for TtlOptions {
    fn default() -> TtlOptions {
        TtlOptions { interval: Duration::from_secs(60), max_clock_jump: Duration::from_secs(24 * 3600) }
    }
}

impl TtlOptions {
    /// Nothing expires.
    pub const OFF: TtlOptions = TtlOptions { interval: Duration::ZERO, max_clock_jump: Duration::ZERO };

    /// The defaults, overridden by `STOA_TTL_INTERVAL` and `STOA_TTL_MAX_CLOCK_JUMP`.
    ///
    /// # Errors
    /// If a value is not a period.
    pub fn from_env() -> Result<TtlOptions> {
        let period = |name: &str, default| {
            let period = std::env::var(name).map_or(Ok(default), |text| parse_retention(&text));
            period.map_err(|what| Error::Invalid(format!("{name}: {what}")))
        };
        let defaults = TtlOptions::default();
        Ok(TtlOptions {
            interval: period("STOA_TTL_INTERVAL", defaults.interval)?,
            max_clock_jump: period("STOA_TTL_MAX_CLOCK_JUMP", defaults.max_clock_jump)?,
        })
    }
}

/// The counters of expiry in this process, by metric name.
#[must_use]
pub fn ttl_counters() -> [(&'static str, u64); 2] {
    [("stoa_ttl_expired_rows_total", &EXPIRED_ROWS), ("stoa_ttl_failures_total", &FAILURES)]
        .map(|(name, counter)| (name, counter.load(Ordering::Relaxed)))
}

/// The warning about a table whose expiry is paused.
#[must_use]
pub fn ttl_warning(database: &str, def: &TableDef) -> Option<String> {
    let is_shown = !def.is_dropped() && def.kind() != TableKind::IngestKeys;
    let (reason, name) = (def.ttl().filter(|_| is_shown)?.paused.as_ref()?, format!("{database}.{}", def.name));
    Some(format!("TTL expiry of table {name} is paused because {reason}: to continue, run ALTER TABLE {name} RESUME TTL"))
}

/// The tables with a TTL, each with the store of its database.
fn tables(store: &dyn Store) -> Vec<(Arc<dyn Store>, Arc<TableDef>)> {
    let mut all = vec![];
    for home in store.databases().iter().filter_map(|name| store.in_database(name).ok()) {
        all.extend(home.tables().into_iter().filter(|def| def.ttl().is_some()).map(|def| (home.clone(), def)));
    }
    all
}

/// Schedules and runs expiry.
pub struct TtlTimer {
    options: TtlOptions,
    clock: TtlClock,
    stored: TtlClock,
    last_reading: Option<Instant>,
    /// `None`: a round is due.
    last_round: Option<Instant>,
    /// The warnings of the last round, which are not logged again.
    warnings: BTreeSet<String>,
}

impl TtlTimer {
    /// How often [`TtlTimer::tick`] is to be called.
    pub const TICK: Duration = Duration::from_millis(200);

    /// A timer whose first round is due. `state` is the last text that [`TtlTimer::tick`] saved, or empty.
    #[must_use]
    pub fn new(options: TtlOptions, state: &str) -> TtlTimer {
        let clock = TtlClock::decode(state);
        TtlTimer { options, clock, stored: clock, last_reading: None, last_round: None, warnings: BTreeSet::new() }
    }

    /// Reads the clock, and runs a round if one is due. Returns whether it did.
    ///
    /// `save` stores the state. If it fails, the next process only sees a longer downtime.
    pub fn tick(&mut self, store: &dyn Store, save: &dyn Fn(String), cancel: &CancelToken) -> bool {
        if self.options.interval.is_zero() {
            return false;
        }
        let now = Instant::now();
        self.clock.observe(wall_clock(), self.last_reading.replace(now).map(|last| now - last), self.options.max_clock_jump);
        if self.clock.has_outdated(self.stored) {
            self.stored = self.clock;
            if !tables(store).is_empty() {
                save(self.clock.encode());
            }
        }
        let is_due = self.last_round.is_none_or(|last| now - last >= self.options.interval);
        if is_due {
            self.last_round = Some(now);
            self.round(store, cancel);
        }
        is_due
    }

    fn round(&mut self, store: &dyn Store, cancel: &CancelToken) {
        let mut warnings = BTreeSet::new();
        for (home, def) in tables(store).iter().filter(|(_, def)| def.state() == TableState::Live) {
            let (result, database) = (self.expire(home, def, cancel), home.database_name());
            let Some(now) = home.table(&def.name).filter(|_| cancel.check().is_ok()) else { continue };
            warnings.extend(ttl_warning(database, &now));
            if let Some(error) = result.err().filter(|_| now == *def) {
                FAILURES.fetch_add(1, Ordering::Relaxed);
                let name = crate::visible::visible(&def.name);
                warnings.insert(format!("TTL expiry of table {database}.{name} failed and will be retried: {error}"));
            }
        }
        warnings.difference(&self.warnings).for_each(|warning| tracing::warn!("{warning}"));
        self.warnings = warnings;
    }

    fn expire(&self, store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<()> {
        if def.kind() == TableKind::IngestKeys {
            return self.expire_keys(store, def, cancel);
        }
        let Some(ttl) = def.ttl().filter(|ttl| ttl.paused.is_none()) else { return Ok(()) };
        let Some(now) = self.clock.time_for(ttl.since) else {
            let (table, def) = (def.table_version(), def.clone().with_paused_ttl(CLOCK_JUMPED));
            return store.commit_schema(vec![SchemaChange::Alter { table, def }]);
        };
        EXPIRED_ROWS.fetch_add(Ddl { writes: &Writes::internal(store.clone()) }.expire(def, now, cancel)?, Ordering::Relaxed);
        Ok(())
    }

    /// No statement can resume the TTL of idempotency keys. Where another would pause, their retention period starts again.
    fn expire_keys(&self, store: &Arc<dyn Store>, def: &TableDef, cancel: &CancelToken) -> Result<()> {
        let Some(ttl) = def.ttl() else { return Ok(()) };
        let Some(now) = self.clock.time_for(ttl.since).filter(|_| ttl.paused.is_none()) else {
            let resumed = def.clone().with_ttl(Some(Ttl { since: wall_clock(), paused: None, ..ttl.clone() }))?;
            return store.commit_schema(vec![SchemaChange::Alter { table: def.table_version(), def: resumed }]);
        };
        if now.saturating_sub(ttl.since) >= u64::from(KEY_RETENTION_DAYS) * 86_400_000_000 {
            Ddl { writes: &Writes::internal(store.clone()) }.expire(def, now, cancel)?;
        }
        Ok(())
    }
}
