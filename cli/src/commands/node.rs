//! `stoa leaf` and `stoa coordinator`: a node of a cluster, until a signal ends it.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use stoa_coordinator::cluster::{Shared, Watch};
use stoa_coordinator::internal::{current_settings, follow_settings};
use stoa_coordinator::{
    ClusterAdmin, Coordinator, LeafTimeouts, Membership, MySqlBackend, Observer, Processes, Supervisor, WatermarkFile,
};
use stoa_engine::RetryLimit;
use stoa_engine::internal::{GlobalSettings, HistoryOptions, announced_version};
use stoa_exec::{Admission, AdmissionLimits, MemoryBudget, TemporarySpace};
use stoa_leaf::{Leaf, Setup};
use stoa_replication::internal::Periods;
use stoa_rpc::leaf::LeafService as _;
use stoa_rpc::{Io, LeafPool, Limits, Listener, PeerPool, Security, Tls, TlsFiles, serve_coordinator, serve_leaf, serve_mysql};
use stoa_server::Server;

use super::readiness::LeafReadiness;
use super::{console, flight};
use crate::args::further::FurtherArgs;
use crate::args::{CoordinatorArgs, LeafArgs, NodeArgs};
use crate::engine::Setup as EngineSetup;
use crate::hangup::{Hangup, allow_lists};
use crate::machine::Machine;
use crate::operations::{Pages, Watched, log, recorder, signals, wind_down};
use crate::settings::{self, LeafSettings};
use crate::{Error, Result, scrubbing};

/// Begins the line with the address for clients of the MySQL protocol.
pub(super) const MYSQL_LINE: &str = "clients of the MySQL protocol connect to ";

impl Watched for Leaf {
    fn health(&self) -> std::result::Result<Vec<String>, String> {
        let silent = self.silence().filter(|silent| *silent >= Periods::current().cut_off());
        let what = |silent: Duration| format!("no coordinator has contacted this leaf for {} s", silent.as_secs());
        Ok(silent
            .map(what)
            .into_iter()
            .chain(self.integrity().warnings())
            .chain(self.fault().map(|fault| format!("this leaf has a fault: {fault}")))
            .chain(self.copy_warnings())
            .collect())
    }

    fn record(&self) {
        if let Some(silent) = self.silence() {
            metrics::gauge!("stoa_leaf_silence_seconds").set(silent.as_secs_f64());
        }
        scrubbing::record(self.integrity());
        let databases = self.status().unwrap_or_default();
        let partitions: usize = databases.iter().map(|database| database.ordinals.len()).sum();
        metrics::gauge!("stoa_leaf_partitions").set(partitions as f64);
        metrics::gauge!("stoa_leaf_bytes").set(databases.iter().map(|database| database.bytes).sum::<u64>() as f64);
    }
}

/// A leaf that is healthy only while it is ready.
struct ReadyLeaf(Arc<Leaf>, LeafReadiness);

impl Watched for ReadyLeaf {
    fn health(&self) -> std::result::Result<Vec<String>, String> {
        with_warnings(self.1.check(&self.0), self.0.health()?)
    }

    fn record(&self) {
        self.0.record();
    }
}

/// The warnings of a node that is not ready often name the cause, so they follow the reason.
fn with_warnings(ready: std::result::Result<(), String>, warnings: Vec<String>) -> std::result::Result<Vec<String>, String> {
    let Err(reason) = ready else { return Ok(warnings) };
    let others = warnings.iter().filter(|warning| **warning != reason);
    Err(others.fold(reason.clone(), |text, warning| format!("{text}\nwarning: {warning}")))
}

/// A coordinator, and what it sees of its cluster.
struct Watching(Coordinator, Arc<Observer>);

impl Watched for Watching {
    fn health(&self) -> std::result::Result<Vec<String>, String> {
        with_warnings(self.0.serves(), self.1.troubles())
    }

    fn record(&self) {
        self.1.record();
    }

    fn archives(&self) -> crate::archive_metrics::Statuses {
        self.1.archives()
    }
}

impl CoordinatorArgs {
    fn leaf_timeouts(&self) -> LeafTimeouts {
        let [refused, silent] = [self.failover_refused, self.failover_silent].map(Duration::from_secs_f64);
        LeafTimeouts { refused, silent }
    }
}

impl NodeArgs {
    fn limits(&self) -> Limits {
        Limits { connections: self.connections, insecure: self.insecure }
    }

    fn security(&self, further: &FurtherArgs) -> Result<Security> {
        let files = TlsFiles { cert: self.tls_cert.clone(), key: self.tls_key.clone(), ca: self.tls_ca.clone() };
        let security = Security::new(self.secret.clone()).with(Tls::load(&files)?);
        security.set_secrets(self.secret.as_bytes(), further.additional_secret.as_bytes());
        Ok(security)
    }

    fn leaf_silence(&self) -> Duration {
        Duration::from_secs_f64(self.leaf_silence)
    }

    fn queries(&self) -> AdmissionLimits {
        let queue_timeout = Duration::from_secs_f64(self.queue_timeout);
        AdmissionLimits { running: self.queries, waiting: self.queue, queue_timeout }
    }

    /// What all queries may hold together, and what one may.
    fn memory(&self, default: usize) -> (usize, usize) {
        let all = self.memory_limit.unwrap_or(default);
        (all, self.query_memory.unwrap_or(all))
    }

    fn limit_temporary(&self, memory: &MemoryBudget) {
        if let (Some(limit), Some(space)) = (self.temp_limit, memory.space()) {
            space.set_limit(limit as u64);
        }
    }

    fn serve_pages(&self, io: &Io, pages: Pages) -> Result<(Arc<Pages>, Option<Listener>)> {
        pages.serve(io, self.metrics.as_deref(), self.insecure || self.insecure_metrics)
    }

    fn shutdown(&self) -> Duration {
        Duration::from_secs_f64(self.shutdown_timeout)
    }
}

/// Runs a leaf until a signal ends it.
///
/// # Errors
/// If its directory cannot be opened or its address not be listened on.
pub fn leaf(args: &LeafArgs) -> Result<()> {
    leaf_with_defaults(args, &FurtherArgs::default())
}

/// As [`leaf`], with further options.
pub(crate) fn leaf_with_defaults(args: &LeafArgs, further: &FurtherArgs) -> Result<()> {
    log(&args.node)?;
    let handle = recorder()?;
    let security = args.node.security(further)?;
    let hangup = Hangup::block()?;
    let signal = signals()?;
    let defaults = EngineSetup::from_env();
    let (memory_limit, query_memory) = args.node.memory(defaults.memory_limit);
    crate::huge_pages::configure(memory_limit);
    stoa_engine::enable_remote_files();
    let setup = Setup {
        threads: args.threads.unwrap_or(defaults.threads).max(1),
        memory_limit,
        query_memory,
        queries: args.node.queries(),
        settings: defaults.settings,
        storage: defaults.storage,
        copy_rate: args.copy_rate.map(|rate| rate as u64),
        files: args.files.clone().into(),
    };
    let io = Io::start("stoa-io")?;
    // Rows to other leaves have an I/O thread of their own, which calls to this leaf do not delay.
    let peers = LeafPool::new(Io::start("stoa-peers")?, security.clone()).with_silence(args.node.leaf_silence());
    let copies = LeafPool::new(Io::start("stoa-copies")?, security.clone()).with_silence(args.node.leaf_silence());
    let leaf = Arc::new(Leaf::open(&args.node.data, setup, peers, copies)?.with_pipeline_sources(args.sources.allowed()));
    let _scrubbed = scrubbing::start(&args.scrub, leaf.clone(), leaf.integrity())?;
    let admission = leaf.admission().clone();
    args.node.limit_temporary(admission.memory());
    let global = Arc::new(GlobalSettings::default());
    settings::configure(&global, further, args.node.log_level, allow_lists(&args.files, &args.sources));
    global.register_admission(&admission, query_memory);
    leaf.follow_settings(Box::new(LeafSettings(global.clone())));
    let reloaded = Arc::downgrade(&leaf);
    hangup.serve(&security, &further.origin, move |lists, origin| {
        if let Some(leaf) = reloaded.upgrade() {
            leaf.set_allow_lists(lists.files.clone(), lists.sources.clone());
        }
        settings::reload(&global, lists, origin);
    })?;
    let listener = serve_leaf(&io, &args.node.listen, &security, args.node.limits(), leaf.clone())?;
    leaf.announce(listener.address(), PeerPool::new(io.clone(), security.clone()))?;
    let machine = Machine::watch(&args.node.data)?;
    let node = Arc::new(ReadyLeaf(leaf.clone(), LeafReadiness::new(&args.node.data)));
    let pages = Pages { handle, admission: admission.clone(), machine: machine.clone(), node, history: None };
    let _watched = args.node.serve_pages(&io, pages)?;
    announce("leaf", &listener)?;
    // A signal came, or its handler is gone.
    let _ = signal.recv();
    drop(signal);
    let signalled = std::time::Instant::now();
    leaf.hand_over(PeerPool::new(io.clone(), security.clone()), args.node.shutdown());
    admission.close();
    leaf.await_commits();
    wind_down(&listener, args.node.shutdown().saturating_sub(signalled.elapsed()), &|| admission.load().0, &|| leaf.cancel_all());
    leaf.close_journal();
    ended("leaf")
}

/// Runs a coordinator until a signal ends it.
///
/// # Errors
/// If its directory cannot be opened, its address not be listened on, or its cluster not be made or joined.
pub fn coordinator(args: &CoordinatorArgs) -> Result<()> {
    coordinator_with_defaults(args, &FurtherArgs::default())
}

/// As [`coordinator`], with further options.
///
/// # Errors
/// As [`coordinator`].
pub(crate) fn coordinator_with_defaults(args: &CoordinatorArgs, further: &FurtherArgs) -> Result<()> {
    log(&args.node)?;
    let handle = recorder()?;
    let security = args.node.security(further)?;
    let hangup = Hangup::block()?;
    let signal = signals()?;
    let io = Io::start("stoa-io")?;
    let peers = Arc::new(PeerPool::new(Io::start("stoa-peers")?, security.clone()));
    let membership = Arc::new(Membership::open(&args.node.data, peers, further.latency.raft())?);
    let processes = Arc::new(Processes::default());
    let shared = shared(args, &security, &membership, &processes)?;
    let global = configure_coordinator(args, further, &shared)?;
    let reloaded = global.clone();
    hangup.serve(&security, &further.origin, move |lists, origin| settings::reload(&reloaded, lists, origin))?;
    let (admission, admin, history) = (shared.admission.clone(), shared.admin.clone(), shared.history.store().clone());
    let machine = Machine::watch(&args.node.data)?;
    let slow_query = Duration::from_secs_f64(args.node.slow_query);
    settings::configure_history(&global, &history, HistoryOptions { slow_query, ..further.monitoring.history });
    let statements = shared.history.clone();
    let _transactions = Watch::start(&shared)?;
    let _watermarks = WatermarkFile::open(&shared, &args.node.data)?;
    let _supervisor = supervise(args, further, &security, &shared)?;
    let observer = Observer::start(&shared)?;
    if !args.node.limits().insecure {
        shared.history.sessions().require_remote_passwords();
    }
    let service = Coordinator::new(shared, membership.clone(), processes.clone(), history.options().slow_query);
    let listener = serve_coordinator(&io, &args.node.listen, &security, args.node.limits(), Arc::new(service.clone()))?;
    let address = args.advertise.clone().unwrap_or_else(|| listener.address().to_string());
    membership.begin(&address)?;
    // Opening the history applies its limits, and those from SQL are in the catalog that was just read.
    current_settings(&admin);
    let _history = statements.persist(&args.node.data, machine.has_room())?;
    membership.recover_by_itself()?;
    if args.bootstrap {
        membership.bootstrap()?;
    }
    if let Some(through) = &args.join {
        membership.join(through)?;
    }
    let node = Arc::new(Watching(service.clone(), observer));
    let _watched = args.node.serve_pages(&io, Pages { handle, admission, machine, node, history: Some(history) })?;
    let mysql = args
        .mysql_listen
        .as_ref()
        .map(|address| serve_clients(args, address, &security, (&service, admin), &processes))
        .transpose()?;
    let console = args.http.as_ref().map(|address| serve_console(args, address, &security, &service)).transpose()?;
    let flight = serve_flight(args, &security, &service)?;
    let ports = mysql.iter().map(|(_, mysql)| mysql).chain([&listener]).map(Listener::client_limit);
    settings::limit_clients(
        &global,
        args.node.connections,
        ports.chain(flight.iter().map(flight::Flight::client_limit)).collect(),
    );
    announce("coordinator", &listener)?;
    if membership.number().is_none() {
        let way_out = format!("run ADD AGGREGATOR '{address}' on a cluster member, or restart with --join or --bootstrap");
        tracing::warn!("this coordinator has not joined a cluster yet: {way_out}");
    }
    let _ = signal.recv();
    drop(signal);
    service.close();
    mysql.iter().chain(&console).for_each(|(_, listener)| listener.close());
    flight.iter().for_each(flight::Flight::close);
    wind_down(&listener, args.node.shutdown(), &|| processes.running(), &|| processes.kill_all());
    service.resign();
    ended("coordinator")
}

/// Adds the options to the coordinator's settings, which follow the catalog from now on.
fn configure_coordinator(args: &CoordinatorArgs, further: &FurtherArgs, shared: &Shared) -> Result<Arc<GlobalSettings>> {
    let global = current_settings(&shared.admin);
    global.configure(args.sessions.settings(&further.sessions));
    settings::configure(global, further, args.node.log_level, allow_lists(&args.files, &args.sources));
    global.register_admission(&shared.admission, shared.query_memory);
    follow_settings(&shared.admin)?;
    Ok(global.clone())
}

fn supervise(args: &CoordinatorArgs, further: &FurtherArgs, security: &Security, shared: &Shared) -> Result<Supervisor> {
    let io = Io::start("stoa-heartbeats")?;
    let heartbeats = LeafPool::new(io.clone(), security.clone()).with_silence(Periods::current().heartbeat_timeout);
    let (probes, max_offset) = (Arc::new(LeafPool::new(io, security.clone())), Duration::from_secs_f64(args.max_clock_offset));
    Ok(Supervisor::with_probes(shared, heartbeats, probes, args.leaf_timeouts(), max_offset, further.latency.slow_leaf)?)
}

fn shared(
    args: &CoordinatorArgs,
    security: &Security,
    membership: &Arc<Membership>,
    processes: &Arc<Processes>,
) -> Result<Shared> {
    let node = &args.node;
    let defaults = EngineSetup::from_env();
    let leaves = Arc::new(LeafPool::new(Io::start("stoa-leaves")?, security.clone()).with_silence(node.leaf_silence()));
    let (memory_limit, query_memory) = node.memory(defaults.memory_limit);
    crate::huge_pages::configure(memory_limit);
    stoa_files::limit_footer_cache(memory_limit);
    let memory = MemoryBudget::with_disk(memory_limit, TemporarySpace::new(&node.data));
    node.limit_temporary(&memory);
    Ok(Shared {
        admin: Arc::new(
            ClusterAdmin::new(membership.clone(), leaves.clone(), processes.clone())
                .with_drop_retention(args.drop_retention)
                .with_ttl(args.ttl.into())
                .with_pipeline_sources(args.sources.allowed()),
        ),
        leaves,
        settings: defaults.settings,
        admission: Admission::new(node.queries(), memory),
        query_memory,
        scheduler: defaults.storage.scheduler,
        summaries: Arc::default(),
        numbers: Arc::default(),
        plans: Arc::default(),
        history: Arc::default(),
        sequences: Arc::default(),
        clock: Arc::new(stoa_columnstore::Clock::steady()),
        transactions: Arc::default(),
        retry_limit: RetryLimit(Duration::from_secs_f64(args.retry_seconds)),
        files: args.files.clone().into(),
    })
}

/// Serves clients of the MySQL protocol on a port of their own, with an I/O thread that other calls do not delay.
/// It lives as long as both are kept.
fn serve_clients(
    args: &CoordinatorArgs,
    address: &str,
    security: &Security,
    (service, admin): (&Coordinator, Arc<ClusterAdmin>),
    processes: &Processes,
) -> Result<(Io, Listener)> {
    let secret = &args.node.secret;
    let server =
        Server::new(Arc::new(MySqlBackend::with_security(service.clone(), security.clone())), processes.connections().clone())
            .with_version_from(move || announced_version(current_settings(&admin)));
    let io = Io::start("stoa-mysql")?;
    let listener = serve_mysql(&io, address, security, args.node.limits(), !secret.is_empty(), Arc::new(server))?;
    let address = listener.address();
    writeln!(std::io::stdout(), "{MYSQL_LINE}{address}")?;
    tracing::info!(%address, "accepting MySQL connections");
    Ok((io, listener))
}

/// Serves the console. It lives as long as both are kept.
fn serve_console(args: &CoordinatorArgs, address: &str, security: &Security, service: &Coordinator) -> Result<(Io, Listener)> {
    let secret = &args.node.secret;
    let backend = Arc::new(MySqlBackend::with_security(service.clone(), security.clone()));
    let (io, listener, line) =
        console::serve(Some(address), security, &args.node.limits(), !secret.is_empty(), backend, &args.node.data)?;
    writeln!(std::io::stdout(), "{line}")?;
    Ok((io, listener))
}

/// Serves clients of Arrow Flight SQL, if the arguments have an address for them.
fn serve_flight(args: &CoordinatorArgs, security: &Security, service: &Coordinator) -> Result<Option<flight::Flight>> {
    let (Some(address), secret) = (&args.flight, &args.node.secret) else { return Ok(None) };
    let backend = Arc::new(MySqlBackend::with_security(service.clone(), security.clone()));
    let flight = flight::serve(Some(address), security, &args.node.limits(), !secret.is_empty(), backend)?;
    flight.iter().try_for_each(|flight| writeln!(std::io::stdout(), "{}", flight.line()))?;
    Ok(flight)
}

/// Prints the address of the node, for people and for the process that started it.
fn announce(what: &str, listener: &Listener) -> Result<()> {
    let mut out = std::io::stdout();
    writeln!(out, "{what} listening on {}", listener.address())?;
    out.flush()?;
    tracing::info!(address = %listener.address(), version = env!("CARGO_PKG_VERSION"), "{what} started");
    Ok(())
}

fn ended(what: &str) -> Result<()> {
    tracing::info!("{what} ended");
    writeln!(std::io::stdout(), "{what} ends").map_err(Error::from)
}
