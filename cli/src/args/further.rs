//! The options that have no field in [`super::Cli`], whose released structs cannot gain one.

#[cfg(feature = "cluster")]
use super::{Compatibility, latency::LatencyArgs, nodes, origin::Origin, sessions};

/// See the module.
#[derive(Default)]
#[non_exhaustive]
pub struct FurtherArgs {
    /// Defaults of session variables.
    pub sessions: stoa_engine::SessionDefaults,
    #[cfg(feature = "cluster")]
    pub(crate) latency: LatencyArgs,
    #[cfg(feature = "cluster")]
    pub(crate) origin: Origin,
    #[cfg(feature = "cluster")]
    pub(crate) additional_secret: String,
    #[cfg(feature = "cluster")]
    pub(crate) monitoring: super::monitoring::MonitoringArgs,
    #[cfg(feature = "cluster")]
    pub(crate) spool_limit: Option<u64>,
    /// That of `stoa cluster start`.
    #[cfg(feature = "cluster")]
    pub(crate) compatibility: Option<Compatibility>,
}

#[cfg(feature = "cluster")]
impl FurtherArgs {
    /// `matches` are those of `command`.
    pub(super) fn read(command: &str, matches: &clap::ArgMatches, arguments: Vec<std::ffi::OsString>) -> FurtherArgs {
        FurtherArgs {
            sessions: sessions::further_defaults(matches),
            latency: LatencyArgs::read(matches),
            monitoring: super::monitoring::MonitoringArgs::read(matches),
            spool_limit: super::archive::spool_limit(matches),
            origin: Origin::read(command, matches, arguments),
            additional_secret: matches
                .try_get_one::<String>(nodes::ADDITIONAL_SECRET)
                .ok()
                .flatten()
                .cloned()
                .unwrap_or_default(),
            compatibility: matches
                .subcommand()
                .and_then(|(_, start)| start.try_get_one::<Compatibility>(nodes::COMPATIBILITY).ok()?.copied()),
        }
    }
}
