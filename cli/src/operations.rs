//! The operation of a server or node: log, metrics, health, shutdown.

use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use stoa_engine::internal::{HistoryStore, StatementMetrics};
use stoa_exec::Admission;
use stoa_rpc::{Io, Limits, Listener, Page, serve_pages};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, reload};

use crate::args::{LogFormat, LogLevel, NodeArgs};
use crate::machine::Machine;
use crate::samples::{self, Measured};
use crate::{Error, Result, archive_metrics, measures, pipeline_metrics, statement_metrics};

/// How long a connection has for bytes that were handed to it.
const LAST_BYTES: Duration = Duration::from_millis(100);
/// Readers of pages at once.
const READERS: usize = 16;

/// Changes the filter of the process's log.
static LOG_FILTER: OnceLock<reload::Handle<Targets, Registry>> = OnceLock::new();

/// Logs to standard error from now on.
///
/// # Errors
/// If this process logs already.
pub fn log(node: &NodeArgs) -> Result<()> {
    log_at(node.log_level, node.log_format)
}

/// Changes the level of the log that [`log`] has opened.
pub(crate) fn set_log_level(level: LogLevel) -> std::result::Result<(), String> {
    let filter = LOG_FILTER.get().ok_or("this process has no log")?;
    filter.reload(log_filter(level)).map_err(|error| error.to_string())
}

fn log_filter(level: LogLevel) -> Targets {
    let level = match level {
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
    };
    // The consensus library calls every coordinator that is restarted an error. What of it concerns people is logged here.
    let consensus = if level >= LevelFilter::DEBUG { LevelFilter::ERROR } else { LevelFilter::OFF };
    Targets::new().with_default(level).with_target("openraft", consensus)
}

/// As [`log`], for a server without logging options.
pub(crate) fn log_at(level: LogLevel, format: LogFormat) -> Result<()> {
    let (targets, handle) = reload::Layer::new(log_filter(level));
    LOG_FILTER.get_or_init(|| handle);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_ansi(false).with_target(false);
    // A failed write would be reported with `eprintln!`, which panics on the same closed pipe.
    let lines = lines.log_internal_errors(false);
    let registry = tracing_subscriber::registry();
    let begun = match format {
        LogFormat::Text => registry.with(lines.with_filter(targets)).try_init(),
        LogFormat::Json => registry.with(lines.json().with_filter(targets)).try_init(),
    };
    begun.map_err(|e| Error::Invalid(format!("cannot open the log: {e}")))
}

/// A node, as monitoring sees it.
pub trait Watched: Send + Sync {
    /// What is wrong while it serves, a line each.
    ///
    /// # Errors
    /// Why it cannot serve.
    fn health(&self) -> std::result::Result<Vec<String>, String>;

    /// Sets its gauges to how things stand.
    fn record(&self);

    /// The archives that it writes.
    #[doc(hidden)]
    fn archives(&self) -> archive_metrics::Statuses {
        vec![]
    }
}

/// Records metrics from now on. What was counted before is lost.
///
/// # Errors
/// If this process keeps them already.
pub fn recorder() -> Result<PrometheusHandle> {
    let recorder =
        PrometheusBuilder::new().set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &StatementMetrics::BOUNDS);
    let handle = recorder.and_then(PrometheusBuilder::install_recorder);
    let handle = handle.map_err(|e| Error::Invalid(format!("cannot initialize metrics: {e}")))?;
    measures::describe();
    metrics::gauge!("stoa_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    metrics::gauge!("process_start_time_seconds").set(began.as_secs_f64());
    Ok(handle)
}

/// The pages of a node.
pub(crate) struct Pages {
    /// Of its metrics.
    pub handle: PrometheusHandle,
    /// Its queries and their memory.
    pub admission: Arc<Admission>,
    pub machine: Arc<Machine>,
    pub node: Arc<dyn Watched>,
    /// `None` on a leaf.
    pub history: Option<Arc<HistoryStore>>,
}

impl Pages {
    /// Serves `/metrics` and `/health`, if there is an address for them, and takes samples for `information_schema`. That goes on as
    /// long as the pages are kept.
    ///
    /// # Errors
    /// If the address cannot be listened on.
    pub fn serve(self, io: &Io, address: Option<&str>, insecure: bool) -> Result<(Arc<Pages>, Option<Listener>)> {
        let served = Arc::new(self);
        samples::take(&served)?;
        let Some(address) = address else { return Ok((served, None)) };
        let own = served.clone();
        let pages = Arc::new(move |path: &str| match path {
            "/metrics" => Page { status: 200, text: own.render() },
            "/health" => own.health(),
            _ => Page { status: 404, text: "not found: use /metrics or /health\n".to_owned() },
        });
        let limits = Limits { connections: READERS, insecure };
        let listener = serve_pages(io, address, limits, pages)?;
        tracing::info!(address = %listener.address(), "serving metrics and health checks");
        Ok((served, Some(listener)))
    }

    /// 503 is for nodes that cannot serve: a balancer takes them out. Other troubles are listed below `ok`.
    fn health(&self) -> Page {
        match self.node.health() {
            Ok(troubles) => {
                let history = self.history.as_ref().and_then(|history| history.warning());
                let all = self.machine.troubles().into_iter().chain(troubles).chain(history).chain(pipeline_metrics::warnings());
                let text = all.fold("ok\n".to_owned(), |text, trouble| format!("{text}warning: {trouble}\n"));
                Page { status: 200, text: text + &archive_metrics::health(&self.node.archives()) }
            }
            Err(why) => Page { status: 503, text: format!("{why}\n") },
        }
    }
}

impl Measured for Pages {
    fn render(&self) -> String {
        let (running, waiting) = self.admission.load();
        metrics::gauge!("stoa_queries_running").set(running as f64);
        metrics::gauge!("stoa_queries_waiting").set(waiting as f64);
        metrics::gauge!("stoa_memory_used_bytes").set(self.admission.memory().used() as f64);
        metrics::gauge!("stoa_memory_limit_bytes").set(self.admission.memory().limit() as f64);
        self.machine.record();
        self.node.record();
        let statements = self.history.as_ref().map(|history| statement_metrics::render(&history.metrics()));
        self.handle.run_upkeep();
        metrics::gauge!("stoa_archive_spool_bytes").set(stoa_columnstore::internal::spooled_bytes() as f64);
        // With a new recorder each time, a series ends when its pipeline or archive does, or the leader changes.
        let passing = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&passing, || {
            measures::describe();
            pipeline_metrics::record_all();
            archive_metrics::record(&self.node.archives());
        });
        self.handle.render() + &statements.unwrap_or_default() + &passing.handle().render()
    }
}

/// Ctrl-C, or the system's wish that the node ends. The second one ends the process at once.
///
/// # Errors
/// If signals cannot be waited for.
pub fn signals() -> Result<Receiver<()>> {
    let (sender, signalled) = mpsc::channel();
    let on_signal = move || {
        // The receiver is gone when the node is ending: this is the second signal.
        if sender.send(()).is_err() {
            std::process::exit(1);
        }
    };
    ctrlc::set_handler(on_signal).map_err(|e| Error::Invalid(format!("cannot wait for signals: {e}")))?;
    Ok(signalled)
}

/// Takes no more connections, gives what runs some time to end, then cancels it.
pub fn wind_down(listener: &Listener, limit: Duration, running: &dyn Fn() -> usize, cancel: &dyn Fn()) {
    listener.close();
    let began = Instant::now();
    let running = || running().max(listener.calls());
    tracing::info!(running = running(), "shutting down");
    while running() > 0 && began.elapsed() < limit {
        std::thread::sleep(Duration::from_millis(10));
    }
    if running() > 0 {
        tracing::warn!(running = running(), "cancelling the remaining statements");
        cancel();
        while running() > 0 && began.elapsed() < limit + Duration::from_secs(5) {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    // The last bytes of the last answer.
    std::thread::sleep(LAST_BYTES);
}
