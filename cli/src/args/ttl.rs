//! Options of row expiry.

use std::time::Duration;

use clap::Args;
use stoa_engine::{TtlOptions, parse_retention};

/// Options of row expiry.
#[derive(Args, Clone, Copy, Debug)]
pub struct TtlArgs {
    /// How often expired rows are deleted from tables with a TTL: seconds, or e.g. 30m, 12h; 0 disables expiry
    #[arg(long, global = true, value_name = "PERIOD", env = "STOA_TTL_INTERVAL", default_value = "1m", value_parser = parse_retention)]
    pub ttl_interval: Duration,
    /// Pause TTL expiry after a forward clock jump or a downtime longer than this
    #[arg(long, global = true, value_name = "PERIOD", env = "STOA_TTL_MAX_CLOCK_JUMP", default_value = "1d", value_parser = parse_retention)]
    pub ttl_max_clock_jump: Duration,
}

impl From<TtlArgs> for TtlOptions {
    fn from(args: TtlArgs) -> TtlOptions {
        TtlOptions { interval: args.ttl_interval, max_clock_jump: args.ttl_max_clock_jump }
    }
}
