//! `stoa serve`: a SQL server over one data directory, until a signal ends it.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use stoa_engine::{Embedded, SessionDefaults};
use stoa_exec::AdmissionLimits;
use stoa_rpc::{Io, Limits, Security, Tls, TlsFiles, serve_mysql};
use stoa_server::{Connections, Directory, Server, Sharing};

use super::{console, flight};
use crate::args::ServeArgs;
use crate::engine::Engine;
use crate::hangup::renew_certificates;
use crate::machine::Machine;
use crate::operations::{log_at, recorder, signals, wind_down};
use crate::samples::{self, ServedDirectory};
use crate::{Error, Result, scrubbing};

/// Runs the command.
///
/// # Errors
/// If the data directory cannot be opened or the address not be listened on.
pub fn run(args: &ServeArgs) -> Result<()> {
    run_with_defaults(args, &SessionDefaults::default())
}

/// As [`run`], with further session defaults.
///
/// # Errors
/// As [`run`].
pub(crate) fn run_with_defaults(args: &ServeArgs, further: &SessionDefaults) -> Result<()> {
    run_then(args, further, &|_, _| Ok(()))
}

/// As [`run`], and calls `ready` with the URL of the console once all ports are open.
pub(super) fn run_then(args: &ServeArgs, further: &SessionDefaults, ready: &dyn Fn(&Engine, &str) -> Result<()>) -> Result<()> {
    if !args.engine.connect.is_empty() {
        let what = "stoa serve requires a data directory: in a cluster, clients connect to the coordinators";
        return Err(Error::Invalid(what.into()));
    }
    log_at(args.log_level, args.log_format)?;
    let files = TlsFiles { cert: args.tls_cert.clone(), key: args.tls_key.clone(), ca: None };
    let security = Security::default().with(Tls::load(&files)?);
    renew_certificates(&security.tls)?;
    let signal = signals()?;
    let handle = recorder()?;
    let defaults = args.sessions.defaults(further);
    let configure = |store| with_limits(store, args).with_session_defaults(defaults.clone());
    let engine = Engine::open_with(&args.engine, args.engine.ttl.into(), configure)?;
    let (machine, store) = (Machine::watch(engine.directory())?, engine.store().clone());
    let measured = Arc::new(ServedDirectory { handle, machine, store });
    samples::take(&measured)?;
    let database = engine.store().database();
    if let Some(reserve) = stoa_columnstore::internal::reserve_of(database) {
        reserve.make_permanent();
    }
    let _scrubbed = scrubbing::start(&args.scrub, Arc::new(database.clone()), &database.options().integrity)?;
    let (io, connections) = (Io::start("stoa-io")?, Arc::new(Connections::default()));
    connections.bind(stoa_engine::Store::history(&**engine.store()));
    let password = &args.engine.password;
    let backend = Arc::new(Directory::new(engine.store().clone(), password).with_files_below(&args.files));
    let limits = Limits { connections: args.connections, insecure: args.insecure };
    let server = Arc::new(Server::new(backend.clone(), connections.clone()).with_version_of(&defaults));
    let guarded = guard(&backend, args, engine.store());
    let listener = serve_mysql(&io, &args.mysql_listen, &security, limits.clone(), guarded, server)?;
    let (_console_io, console, console_line) =
        console::serve(args.http.as_deref(), &security, &limits, guarded, backend.clone())?;
    let flight = flight::serve(args.flight.as_deref(), &security, &limits, guarded, backend)?;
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

fn with_limits(store: Embedded, args: &ServeArgs) -> Embedded {
    let queue_timeout = Duration::from_secs_f64(args.queue_timeout);
    let queries = AdmissionLimits { running: args.queries, waiting: args.queue, queue_timeout };
    let store = store.with_source_access(stoa_engine::SourceAccess::only(args.files.clone().into(), args.sources.allowed()));
    store.with_admission(queries, args.query_memory.unwrap_or(usize::MAX))
}
