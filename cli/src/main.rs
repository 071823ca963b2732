//! Entry point: parses the command line, runs the command, turns its outcome into an exit code.

use std::process::ExitCode;

use clap::CommandFactory;
use stoa::args::{Cli, Command};
use stoa::{commands, config, environment};

/// 0: done; 1: failed, the reason is on standard error; 2: wrong usage (by clap).
fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    let command = || match config::named(&arguments) {
        Some(path) => config::apply(Cli::command(), &path),
        None => Ok(Cli::command()),
    };
    let command = match environment::check(|name| std::env::var_os(name)).and_then(|()| command()) {
        Ok(command) => command,
        Err(error) => {
            stoa::errln!("error: {error}");
            return ExitCode::from(2);
        }
    };
    #[cfg_attr(not(feature = "cluster"), expect(unused_variables))]
    let (cli, further) = Cli::read_with_defaults(command, arguments).unwrap_or_else(|error| error.exit());
    #[cfg(feature = "kafka")]
    stoa_kafka::register();
    #[cfg(feature = "postgres")]
    stoa_postgres::register();
    let server_limit = match &cli.command {
        #[cfg(feature = "cluster")]
        Command::Serve(args) => args.engine.memory_limit,
        #[cfg(feature = "cluster")]
        Command::Leaf(args) => args.node.memory_limit,
        #[cfg(feature = "cluster")]
        Command::Coordinator(args) => args.node.memory_limit,
        _ => None,
    };
    // SAFETY: no other thread is there yet.
    unsafe { stoa_allocator::configure(server_limit) };
    stoa_exec::scheduler::internal::set_cache_release(stoa_allocator::internal::release_thread_cache);
    let outcome = match &cli.command {
        Command::Sql(args) => commands::sql::run(args),
        Command::Load(args) => commands::load::run(args),
        Command::Tpch(args) => commands::tpch::run(args),
        Command::Inspect(args) => commands::inspect::run(args),
        Command::Check(args) => commands::check::run(args),
        #[cfg(feature = "cluster")]
        Command::Serve(args) => stoa::internal::serve(args, &further),
        #[cfg(feature = "cluster")]
        Command::Demo(args) => commands::demo::run(args),
        #[cfg(feature = "cluster")]
        Command::Leaf(args) => stoa::internal::leaf(args, &further),
        #[cfg(feature = "cluster")]
        Command::Coordinator(args) => stoa::internal::coordinator(args, &further),
        #[cfg(feature = "cluster")]
        Command::Admin(args) => commands::admin::run(args),
        #[cfg(feature = "cluster")]
        Command::Cluster(command) => stoa::internal::cluster(command, &further),
        #[cfg(feature = "cluster")]
        Command::Certificates(args) => commands::certificates::run(args),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(stoa::Error::Output(e)) if e.kind() == std::io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            stoa::errln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}
