//! The option of nodes that store data for their archives. The released structs cannot gain a field for it.

use clap::{Arg, ArgMatches};

use super::parse_bytes;

const SPOOL_LIMIT: &str = "archive-spool-limit";

pub(super) fn argument() -> Arg {
    Arg::new(SPOOL_LIMIT)
        .long(SPOOL_LIMIT)
        .env("STOA_ARCHIVE_SPOOL_LIMIT")
        .default_value("16GiB")
        .value_name("BYTES")
        .value_parser(parse_bytes)
        .help("Extra disk space for what archives still lack; beyond it they get a gap")
}

pub(super) fn spool_limit(matches: &ArgMatches) -> Option<u64> {
    matches.try_get_one::<usize>(SPOOL_LIMIT).ok().flatten().map(|bytes| *bytes as u64)
}
