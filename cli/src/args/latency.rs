//! Options of coordinators for slow links and disks. The released [`super::CoordinatorArgs`] cannot gain fields for them.

use std::time::Duration;

use clap::{Arg, ArgMatches};
use stoa_consensus::Options;

use super::nodes::parse_seconds;

/// Name, variable and help.
const OPTIONS: [(&str, &str, &str); 3] = [
    (
        "slow-leaf-latency",
        "STOA_SLOW_LEAF_LATENCY",
        "Round-trip or sync time below which a leaf is never fenced as slow, in seconds [default: 0.1]",
    ),
    (
        "raft-heartbeat",
        "STOA_RAFT_HEARTBEAT",
        "Heartbeat interval between coordinators, in seconds; election timeouts scale with it [default: 0.15]",
    ),
    (
        "raft-timeout",
        "STOA_RAFT_TIMEOUT",
        "Timeout of a Raft call between coordinators, in seconds; a catalog change may take twice as long [default: 5]",
    ),
];

/// The options that were given.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LatencyArgs {
    pub(crate) slow_leaf: Option<Duration>,
    raft_heartbeat: Option<Duration>,
    raft_timeout: Option<Duration>,
}

pub(super) fn arguments() -> [Arg; 3] {
    OPTIONS.map(|(name, variable, help)| {
        Arg::new(name).long(name).value_name("SECONDS").env(variable).value_parser(parse).help(help)
    })
}

fn parse(text: &str) -> Result<Duration, &'static str> {
    let seconds = parse_seconds(text).ok().filter(|seconds| (0.01..=600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("expected a number of seconds between 0.01 and 600")
}

impl LatencyArgs {
    pub(super) fn read(matches: &ArgMatches) -> LatencyArgs {
        let [slow_leaf, raft_heartbeat, raft_timeout] =
            OPTIONS.map(|(name, ..)| matches.try_get_one::<Duration>(name).ok().flatten().copied());
        LatencyArgs { slow_leaf, raft_heartbeat, raft_timeout }
    }

    pub(crate) fn raft(&self) -> Options {
        let defaults = Options::default();
        let heartbeat = self.raft_heartbeat.unwrap_or(defaults.heartbeat);
        let scale = heartbeat.div_duration_f64(defaults.heartbeat);
        Options {
            heartbeat,
            election_min: defaults.election_min.mul_f64(scale),
            election_max: defaults.election_max.mul_f64(scale),
            change_timeout: self.raft_timeout.map_or(defaults.change_timeout, |timeout| timeout * 2),
            ..defaults
        }
    }
}
