//! `stoa serve`: a SQL server over one data directory, until a signal ends it.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_engine::internal::Archives;
use stoa_engine::internal::announced_version;
use stoa_engine::{Embedded, Store as _};
use stoa_exec::AdmissionLimits;
use stoa_rpc::{Io, Limits, Security, Tls, TlsFiles, serve_mysql};
use stoa_server::{Connections, Directory, Server, Sharing};

use super::{console, flight};
use crate::args::ServeArgs;
use crate::args::further::FurtherArgs;
use crate::engine::Engine;
use crate::hangup::{Hangup, allow_lists};
use crate::machine::Machine;
use crate::operations::{Pages, Watched, log_at, recorder, signals, wind_down};
use crate::{Error, Result, scrubbing, settings};

/// A server, as monitoring sees it.
struct Served {
    store: Arc<Embedded>,
    is_closed: AtomicBool,
}

impl Watched for Served {
    fn health(&self) -> std::result::Result<Vec<String>, String> {
        if self.is_closed.load(Ordering::Relaxed) {
            return Err("this server is shutting down".to_owned());
        }
        let database = self.store.database();
        let maintenance = database.maintenance_error().map(|error| format!("a flush, compaction or checkpoint failed: {error}"));
        Ok(database.options().integrity.warnings().into_iter().chain(maintenance).chain(self.store.ttl_warnings()).collect())
    }

    fn record(&self) {
        metrics::gauge!("stoa_queries_running").set(self.store.history().statements_running() as f64);
        scrubbing::record(&self.store.database().options().integrity);
        metrics::gauge!("stoa_ttl_paused_tables").set(self.store.ttl_warnings().len() as f64);
        stoa_engine::ttl_counters().into_iter().for_each(|(name, value)| metrics::counter!(name).absolute(value));
    }

    fn archives(&self) -> crate::archive_metrics::Statuses {
        let archivers = self.store.archives().into_iter().flat_map(Archives::archivers);
        archivers.map(|(database, archiver)| (database, archiver.status())).collect()
    }
}

/// Runs the command.
///
/// # Errors
/// If the data directory cannot be opened or the address not be listened on.
pub fn run(args: &ServeArgs) -> Result<()> {
    run_with_defaults(args, &FurtherArgs::default())
}

/// As [`run`], with further options.
///
/// # Errors
/// As [`run`].
pub(crate) fn run_with_defaults(args: &ServeArgs, further: &FurtherArgs) -> Result<()> {
    run_then(args, further, &|_, _| Ok(()))
}

/// As [`run`], and calls `ready` with the URL of the console once all ports are open.
pub(super) fn run_then(args: &ServeArgs, further: &FurtherArgs, ready: &dyn Fn(&Engine, &str) -> Result<()>) -> Result<()> {
    if !args.engine.connect.is_empty() {
        let what = "stoa serve requires a data directory: in a cluster, clients connect to the coordinators";
        return Err(Error::Invalid(what.into()));
    }
    log_at(args.log_level, args.log_format)?;
    let files = TlsFiles { cert: args.tls_cert.clone(), key: args.tls_key.clone(), ca: None };
    let security = Security::default().with(Tls::load(&files)?);
    let hangup = Hangup::block()?;
    let signal = signals()?;
    let handle = recorder()?;
    let engine = Engine::open_with(&args.engine, args.engine.ttl.into(), |store| configured(store, args, further))?;
    let global = engine.store().global_settings();
    let (reloaded, announced) = (global.clone(), global.clone());
    hangup.serve(&security, &further.origin, move |lists, origin| settings::reload(&reloaded, lists, origin))?;
    let (machine, history, monitoring) = (Machine::watch(engine.directory())?, engine.store().history(), &further.monitoring);
    settings::configure_history(global, history.store(), monitoring.history);
    let _history = history.persist(engine.directory(), machine.has_room())?;
    let database = engine.store().database();
    if let Some(reserve) = stoa_columnstore::internal::reserve_of(database) {
        reserve.make_permanent();
    }
    let _scrubbed = scrubbing::start(&args.scrub, Arc::new(database.clone()), &database.options().integrity)?;
    let (io, connections) = (Io::start("stoa-io")?, Arc::new(Connections::default()));
    connections.bind(history);
    let served = Arc::new(Served { store: engine.store().clone(), is_closed: AtomicBool::new(false) });
    let admission = engine.store().admission().ok_or_else(|| Error::Invalid("the server has no query limits".into()))?.clone();
    let pages = Pages { handle, admission, machine, node: served.clone(), history: Some(history.store().clone()) };
    let _watched = pages.serve(&io, monitoring.metrics.as_deref(), args.insecure || monitoring.insecure_metrics)?;
    let password = &args.engine.password;
    let backend = Arc::new(Directory::new(engine.store().clone(), password).with_files_below(&args.files));
    let limits = Limits { connections: args.connections, insecure: args.insecure };
    let server =
        Arc::new(Server::new(backend.clone(), connections.clone()).with_version_from(move || announced_version(&announced)));
    let guarded = guard(&backend, args, engine.store());
    let listener = serve_mysql(&io, &args.mysql_listen, &security, limits.clone(), guarded, server)?;
    let (_console_io, console, console_line) =
        console::serve(args.http.as_deref(), &security, &limits, guarded, backend.clone(), engine.directory())?;
    let flight = flight::serve(args.flight.as_deref(), &security, &limits, guarded, backend)?;
    let ports = flight.iter().map(flight::Flight::client_limit).chain([listener.client_limit()]);
    settings::limit_clients(global, args.connections, ports.collect());
    // Stoa's own programs that find the directory in use go on through this port.
    let mut own = Sharing::start(&io, engine.store().clone(), engine.directory())?;
    let pipelines = engine.store().run_pipelines()?;
    let mut out = std::io::stdout();
    let address = listener.address();
    writeln!(out, "serving {} on {address}", engine.directory().display())?;
    writeln!(out, "connect with: mysql --host {} --port {} --user root", address.ip(), address.port())?;
    writeln!(out, "{console_line}")?;
    flight.iter().try_for_each(|flight| writeln!(out, "{}", flight.line()))?;
    ready(&engine, console_line.trim_start_matches(console::CONSOLE_LINE))?;
    out.flush()?;
    // A signal came, or its handler is gone.
    let _ = signal.recv();
    drop(signal);
    served.is_closed.store(true, Ordering::Relaxed);
    drop(pipelines);
    own.close();
    console.close();
    flight.iter().for_each(flight::Flight::close);
    let running = || connections.running() + own.calls() + flight.as_ref().map_or(0, flight::Flight::calls);
    let cancel = || {
        connections.kill_all();
        flight.iter().for_each(flight::Flight::cancel_all);
    };
    wind_down(&listener, Duration::from_secs_f64(args.shutdown_timeout), &running, &cancel);
    engine.store().finish_archive();
    writeln!(out, "the server is shutting down").map_err(Error::from)
}

/// Whether clients need a password. Users can change while the server runs, so each remote login is checked for one too.
fn guard(backend: &Directory, args: &ServeArgs, store: &Embedded) -> bool {
    if !args.insecure {
        stoa_engine::Store::history(store).sessions().require_remote_passwords();
    }
    if !args.engine.password.is_empty() && backend.has_stored_password() {
        tracing::warn!("root has a stored password, which replaces --password");
    }
    backend.is_guarded()
}

fn configured(store: Embedded, args: &ServeArgs, further: &FurtherArgs) -> Embedded {
    store.global_settings().configure(args.sessions.settings(&further.sessions));
    settings::configure(store.global_settings(), further, args.log_level, allow_lists(&args.files, &args.sources));
    let queue_timeout = Duration::from_secs_f64(args.queue_timeout);
    let queries = AdmissionLimits { running: args.queries, waiting: args.queue, queue_timeout };
    let store = store.with_source_access(stoa_engine::SourceAccess::only(args.files.clone().into(), args.sources.allowed()));
    store.with_admission(queries, args.query_memory.unwrap_or(usize::MAX))
}
