//! The global settings of a data directory.

use std::sync::Arc;

use stoa_exec::CancelToken;

use super::Embedded;
use crate::Result;
use crate::context::variables::global::report_settings;
use crate::settings::{GlobalSettings, NewValue, NodeSettings, SettingsStore};

impl Embedded {
    /// For a server, which adds its options.
    #[doc(hidden)]
    #[must_use]
    pub fn global_settings(&self) -> &Arc<GlobalSettings> {
        &self.settings.settings
    }
}

impl SettingsStore for Embedded {
    fn current(&self) -> &GlobalSettings {
        self.global_settings()
    }

    fn set(&self, values: &[NewValue], _: &CancelToken) -> Result<()> {
        self.settings.set(values)
    }

    fn reset_persisted(&self, name: Option<&str>, _: &CancelToken) -> Result<()> {
        self.settings.reset(name)
    }

    fn nodes(&self) -> Vec<NodeSettings> {
        let settings = Some(report_settings(self.current(), Some(&self.session_defaults)));
        vec![NodeSettings { address: String::new(), kind: "server", settings }]
    }
}
