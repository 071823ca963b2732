//! Connects the parts of a server or node to its global settings.

use std::sync::Arc;

use clap::ValueEnum;
use stoa_catalog::internal::Supplement;
use stoa_columnstore::internal::{DEFAULT_SPOOL_LIMIT, set_spool_limit};
use stoa_engine::internal::{AllowLists, GlobalSettings, HistoryOptions, HistoryStore, report_settings};
use stoa_leaf::internal::SettingsFollower;
use stoa_rpc::internal::ClientLimit;

use crate::args::LogLevel;
use crate::args::further::FurtherArgs;
use crate::args::origin::Origin;
use crate::operations::set_log_level;

/// Adds the options that every kind of node has.
pub(crate) fn configure(settings: &GlobalSettings, further: &FurtherArgs, level: LogLevel, lists: AllowLists) {
    settings.set_sources(further.origin.sources.iter().copied());
    settings.register_parsed("archive_spool_limit", further.spool_limit.unwrap_or(DEFAULT_SPOOL_LIMIT), set_spool_limit);
    settings.set_allow_lists(lists);
    let level = level.to_possible_value().map(|level| level.get_name().to_owned()).unwrap_or_default();
    settings.register("log_level", level, |level| set_log_level(LogLevel::from_str(level, true)?));
}

/// Takes the allow-lists of a reload.
pub(crate) fn reload(settings: &GlobalSettings, lists: AllowLists, origin: &Origin) {
    settings.set_sources(origin.sources.iter().copied().filter(|(name, _)| matches!(*name, "files" | "pipeline_sources")));
    settings.set_allow_lists(lists);
}

/// Has the ports for clients follow `max_connections`.
pub(crate) fn limit_clients(settings: &GlobalSettings, configured: usize, ports: Vec<ClientLimit>) {
    settings.register_parsed("max_connections", configured, move |clients| ports.iter().for_each(|port| port.set(clients)));
}

/// Has the history and the slow log follow their settings. Call it before the stored history is opened, which applies its limits.
pub(crate) fn configure_history(settings: &GlobalSettings, history: &Arc<HistoryStore>, configured: HistoryOptions) {
    let store = history.clone();
    settings.register_parsed("history_size", configured.size, move |size| {
        store.set_options(HistoryOptions { size, ..store.options() });
    });
    let store = history.clone();
    settings.register_seconds("history_retention", configured.retention, move |retention| {
        store.set_options(HistoryOptions { retention, ..store.options() });
    });
    let store = history.clone();
    settings.register_seconds("long_query_time", configured.slow_query, move |slow_query| {
        store.set_options(HistoryOptions { slow_query, ..store.options() });
    });
}

/// The settings of a leaf.
pub(crate) struct LeafSettings(pub Arc<GlobalSettings>);

impl SettingsFollower for LeafSettings {
    fn follow(&self, copy: &[u8], is_delta: bool) {
        match Supplement::last_in(copy) {
            Ok(None) if is_delta => {}
            Ok(supplement) => self.0.follow(&supplement.unwrap_or_default().settings),
            Err(error) => tracing::warn!(%error, "cannot read the global settings in the catalog copy"),
        }
    }

    fn report(&self) -> Vec<u8> {
        serde_json::to_vec(&report_settings(&self.0, None)).unwrap_or_default()
    }
}
