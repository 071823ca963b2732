//! The global settings as a session sees them. A follower passes a validated change to the leader as a statement.

use stoa_engine::internal::{AllowLists, GlobalSettings, NewValue, NodeSettings, SettingsStore};
use stoa_engine::{ClusterStore, Error, Result};
use stoa_exec::CancelToken;
use stoa_rpc::Cause;
use stoa_sql::internal::GlobalScope;
use stoa_sql::quote_identifier;

use super::Cluster;
use crate::admin::settings::{self, current_settings};

impl Cluster {
    /// The lists of the last reload, or those that the coordinator started with.
    pub(super) fn allow_lists(&self) -> AllowLists {
        let admin = &self.shared.admin;
        let initial = || AllowLists { files: self.shared.files.clone(), sources: admin.pipeline_sources.clone() };
        admin.settings.node.allow_lists().unwrap_or_else(initial)
    }
}

impl SettingsStore for Cluster {
    fn current(&self) -> &GlobalSettings {
        current_settings(&self.shared.admin)
    }

    fn has_session_defaults(&self) -> bool {
        self.user != crate::CLUSTER && !self.principal.is_forwarded()
    }

    fn set(&self, values: &[NewValue], cancel: &CancelToken) -> Result<()> {
        if values.iter().any(|value| value.scope == GlobalScope::PersistOnly) {
            let what = "SET PERSIST_ONLY is not supported on a cluster, whose nodes restart separately: use SET PERSIST";
            return Err(Error::Known(Cause::NotSupported, what.into()));
        }
        let item = |NewValue { name, value, .. }: &NewValue| match value {
            Some(value) => format!("{name} = '{}'", value.replace('\'', "''")),
            None => format!("{name} = DEFAULT"),
        };
        let items: Vec<String> = values.iter().map(item).collect();
        if self.forward(&format!("SET PERSIST {}", items.join(", ")), cancel)?.is_some() {
            return Ok(());
        }
        settings::store(&self.shared.admin, values.iter().map(|new| (new.name.to_owned(), new.value.clone())).collect())
    }

    fn reset_persisted(&self, name: Option<&str>, cancel: &CancelToken) -> Result<()> {
        let named = name.map(|name| format!("IF EXISTS {}", quote_identifier(name))).unwrap_or_default();
        if self.forward(&format!("RESET PERSIST {named}"), cancel)?.is_some() {
            return Ok(());
        }
        let stored = self.shared.admin.metadata().supplement;
        let removed = stored.settings.keys().filter(|stored| name.is_none_or(|name| name == *stored));
        settings::store(&self.shared.admin, removed.map(|name| (name.clone(), None)).collect())
    }

    fn nodes(&self) -> Vec<NodeSettings> {
        settings::reports(&self.shared.admin)
    }
}
