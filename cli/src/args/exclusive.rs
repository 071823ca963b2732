//! Options that exclude each other: the place where each was given decides which one counts.

use clap::ArgMatches;
use clap::parser::ValueSource;

use super::{Cli, Command};

impl Cli {
    /// Keeps one of two options that exclude each other.
    ///
    /// # Errors
    /// If both are at the same place.
    pub(super) fn chosen(mut self, matches: &ArgMatches) -> Result<Cli, String> {
        matches.subcommand().map_or(Ok(()), |(_, of_command)| self.choose(of_command))?;
        Ok(self)
    }

    fn choose(&mut self, matches: &ArgMatches) -> Result<(), String> {
        let engine = match &mut self.command {
            Command::Sql(args) => &mut args.engine,
            Command::Load(args) => &mut args.engine,
            Command::Tpch(args) => &mut args.engine,
            Command::Serve(args) => &mut args.engine,
            Command::Inspect(args) => &mut args.engine,
            Command::Coordinator(args) => {
                if args.bootstrap && args.join.is_some() {
                    match stronger(matches, "bootstrap", "join")? {
                        "join" => args.bootstrap = false,
                        _ => args.join = None,
                    }
                }
                return Ok(());
            }
            Command::Demo(_) => return Ok(()),
            // It is about clusters only.
            Command::Admin(_) | Command::Check(_) | Command::Leaf(_) | Command::Cluster(_) | Command::Certificates(_) => {
                return Ok(());
            }
        };
        if engine.data.is_some() && !engine.connect.is_empty() {
            match stronger(matches, "data", "connect")? {
                "data" => engine.connect.clear(),
                _ => engine.data = None,
            }
        }
        Ok(())
    }
}

/// Which of two options that exclude each other counts.
fn stronger<'a>(matches: &ArgMatches, one: &'a str, other: &'a str) -> Result<&'a str, String> {
    let place = |option: &str| matches.value_source(option).unwrap_or(ValueSource::DefaultValue);
    if place(one) != place(other) {
        return Ok(if place(one) > place(other) { one } else { other });
    }
    let (place, hint) = match place(one) {
        ValueSource::CommandLine => ("on the command line", "remove one of them"),
        ValueSource::EnvVariable => ("in the environment", "remove one of them, or choose one on the command line"),
        _ => ("in the configuration file", "remove one of them, or choose one on the command line"),
    };
    Err(format!("--{one} and --{other} cannot both be set {place}: {hint}"))
}
