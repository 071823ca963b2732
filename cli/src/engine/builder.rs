//! Engine settings behind an opaque type, so that a release can add more.

use std::path::PathBuf;
use std::time::Duration;

use stoa_engine::{DEFAULT_DROP_RETENTION, Embedded, TtlOptions};

use super::{Engine, Setup};
use crate::Result;
use crate::args::EngineArgs;

/// The settings of an engine. See [`Engine::builder`].
#[derive(Clone, Debug)]
#[must_use]
pub struct EngineBuilder {
    directory: PathBuf,
    pub(super) setup: Setup,
    temp_limit: Option<usize>,
    drop_retention: Duration,
    ttl: TtlOptions,
}

impl EngineBuilder {
    pub(super) fn new(directory: PathBuf) -> EngineBuilder {
        let (setup, ttl) = (Setup::from_env(), TtlOptions::default());
        EngineBuilder { directory, setup, temp_limit: None, drop_retention: DEFAULT_DROP_RETENTION, ttl }
    }

    pub(super) fn from_args(args: &EngineArgs, ttl: TtlOptions) -> EngineBuilder {
        let mut setup = Setup::from_env();
        setup.memory_limit = args.memory_limit.unwrap_or(setup.memory_limit);
        setup.threads = args.threads.unwrap_or(setup.threads).max(1);
        EngineBuilder {
            directory: args.data().to_owned(),
            setup,
            temp_limit: args.temp_limit,
            drop_retention: args.drop_retention,
            ttl,
        }
    }

    /// The number of worker threads, at least one. The default is the number of cores.
    pub fn threads(mut self, threads: usize) -> EngineBuilder {
        self.setup.threads = threads.max(1);
        self
    }

    /// The memory limit for queries. The default is 70% of the machine's or container's memory.
    pub fn memory_limit(mut self, bytes: usize) -> EngineBuilder {
        self.setup.memory_limit = bytes;
        self
    }

    /// The disk space limit for spill files.
    pub fn temp_limit(mut self, bytes: usize) -> EngineBuilder {
        self.temp_limit = Some(bytes);
        self
    }

    /// How long UNDROP can restore a dropped object.
    pub fn drop_retention(mut self, period: Duration) -> EngineBuilder {
        self.drop_retention = period;
        self
    }

    /// How often expired rows are deleted. Zero disables expiry.
    pub fn ttl_interval(mut self, period: Duration) -> EngineBuilder {
        self.ttl.interval = period;
        self
    }

    /// Expiry pauses after a clock jump or a downtime longer than this.
    pub fn ttl_max_clock_jump(mut self, period: Duration) -> EngineBuilder {
        self.ttl.max_clock_jump = period;
        self
    }

    /// Opens the data directory, creating it if it does not exist.
    ///
    /// # Errors
    /// As [`Engine::with_setup`].
    pub fn open(self) -> Result<Engine> {
        self.open_with(|store| store)
    }

    pub(super) fn open_with(self, configure: impl FnOnce(Embedded) -> Embedded) -> Result<Engine> {
        let engine =
            Engine::configured(&self.directory, &self.setup, |store| configure(store.with_drop_retention(self.drop_retention)))?;
        if let Some(bytes) = self.temp_limit {
            engine.limit_temporary(bytes as u64);
        }
        engine.store.configure_ttl(self.ttl);
        engine.store.expire_overdue();
        Ok(engine)
    }
}
