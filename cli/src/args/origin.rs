//! Where the options of a node were given, for `information_schema.SETTINGS` and for reading them again.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory};
use stoa_engine::internal::SettingSource;

use super::Cli;
use super::further::FurtherArgs;
use crate::{Error, Result, config};

/// The IDs of the options that feed global settings, each with its setting.
const OPTIONS: [(&str, &str); 20] = [
    ("archive-spool-limit", "archive_spool_limit"),
    ("compatibility", "compatibility"),
    ("connections", "max_connections"),
    ("files", "files"),
    ("history-retention", "history_retention"),
    ("history-size", "history_size"),
    ("idle_transaction_timeout", "idle_in_transaction_session_timeout"),
    ("innodb_snapshot_isolation", "innodb_snapshot_isolation"),
    ("log_level", "log_level"),
    ("memory_limit", "memory_limit"),
    ("native_types", "native_types"),
    ("pipeline_sources", "pipeline_sources"),
    ("queries", "queries"),
    ("query_memory", "query_memory"),
    ("queue", "queue"),
    ("queue_timeout", "queue_timeout"),
    ("slow_query", "long_query_time"),
    ("statement_timeout", "statement_timeout"),
    ("transaction_isolation", "default_transaction_isolation"),
    ("wait_timeout", "wait_timeout"),
];

/// See the module.
#[derive(Clone, Default)]
pub(crate) struct Origin {
    /// Empty if a Rust program has made the options.
    arguments: Vec<OsString>,
    /// By the name of the setting.
    pub sources: Vec<(&'static str, SettingSource)>,
}

impl Origin {
    pub(super) fn read(command: &str, matches: &ArgMatches, arguments: Vec<OsString>) -> Origin {
        let in_file = config::named(&arguments).map(|path| config::keys(&path, command)).unwrap_or_default();
        let source = |id: &str| match matches.ids().find(|given| *given == id).and_then(|_| matches.value_source(id)) {
            Some(ValueSource::CommandLine) => SettingSource::CommandLine,
            Some(ValueSource::EnvVariable) => SettingSource::Environment,
            Some(_) if in_file.contains(&id.replace('_', "-")) => SettingSource::ConfigurationFile,
            _ => SettingSource::Default,
        };
        Origin { sources: OPTIONS.map(|(id, setting)| (setting, source(id))).into(), arguments }
    }

    /// The options with the configuration file as it is now; `None` without one.
    pub fn read_again(&self) -> Result<Option<(Cli, FurtherArgs)>> {
        let Some(path) = config::named(&self.arguments).filter(|_| !self.arguments.is_empty()) else { return Ok(None) };
        let read = Cli::read_with_defaults(config::apply(Cli::command(), &path)?, self.arguments.clone());
        read.map(Some).map_err(|error| Error::Invalid(format!("{}: {error}", path.display())))
    }
}
