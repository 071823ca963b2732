//! Options of the statement history, and the monitoring options of `stoa serve`. The released structs cannot gain fields for them.

use std::time::Duration;

use clap::{Arg, ArgMatches, Args as _, Command};
use stoa_engine::internal::HistoryOptions;
use stoa_engine::parse_retention;

use super::{NodeArgs, parse_bytes};

/// The options of nodes that a server has too.
const OF_NODES: [&str; 3] = ["metrics", "insecure_metrics", "slow_query"];

/// The options that were given.
#[derive(Clone, Debug, Default)]
pub(crate) struct MonitoringArgs {
    pub(crate) metrics: Option<String>,
    pub(crate) insecure_metrics: bool,
    pub(crate) history: HistoryOptions,
}

pub(super) fn history_arguments() -> [Arg; 2] {
    let option = |name, variable, default| Arg::new(name).long(name).env(variable).default_value(default);
    [
        option("history-size", "STOA_HISTORY_SIZE", "128MiB")
            .value_name("BYTES")
            .value_parser(parse_bytes)
            .help("Disk space for the statement history and its digests; 0 disables and deletes them"),
        option("history-retention", "STOA_HISTORY_RETENTION", "7d")
            .value_name("PERIOD")
            .value_parser(parse_retention)
            .help("How long the statement history is kept: seconds, or e.g. 12h, 30d; 0 disables and deletes it"),
    ]
}

pub(super) fn server_arguments() -> Vec<Arg> {
    let node = NodeArgs::augment_args(Command::new("node"));
    let shared = node.get_arguments().filter(|argument| OF_NODES.contains(&argument.get_id().as_str()));
    shared.cloned().chain(history_arguments()).collect()
}

fn given<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, name: &str) -> Option<T> {
    matches.try_get_one(name).ok().flatten().cloned()
}

impl MonitoringArgs {
    pub(super) fn read(matches: &ArgMatches) -> MonitoringArgs {
        let defaults = HistoryOptions::default();
        let history = HistoryOptions {
            size: given::<usize>(matches, "history-size").map_or(defaults.size, |size| size as u64),
            retention: given(matches, "history-retention").unwrap_or(defaults.retention),
            slow_query: given(matches, "slow_query").map_or(defaults.slow_query, Duration::from_secs_f64),
        };
        let insecure_metrics = given(matches, "insecure_metrics").unwrap_or(false);
        MonitoringArgs { metrics: given(matches, "metrics"), insecure_metrics, history }
    }
}
