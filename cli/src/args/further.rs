//! The options that have no field in [`super::Cli`], whose released structs cannot gain one.

/// See the module.
#[derive(Default)]
#[non_exhaustive]
pub struct FurtherArgs {
    /// Defaults of session variables.
    pub sessions: stoa_engine::SessionDefaults,
    #[cfg(feature = "cluster")]
    pub(crate) latency: super::latency::LatencyArgs,
    #[cfg(feature = "cluster")]
    pub(crate) monitoring: super::monitoring::MonitoringArgs,
}
