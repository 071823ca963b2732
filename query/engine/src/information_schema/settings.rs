//! `SETTINGS`: the global settings of each node, and their sources.

use stoa_plan::Value;

use super::{Rows, Source, number, text};
use crate::context::variables::global::ALLOW_LIST;
use crate::resource_pools::is_administrator;
use crate::settings::{NodeSettings, SettingReport, SettingsStore};

pub(super) const COLUMNS: &str = "NAME VALUE SOURCE SCOPE PERSISTED_VALUE ERROR NODE_TYPE HOST #PORT";

/// Only administrators see the allow-lists.
pub(super) fn rows(source: &Source<'_>) -> Rows {
    let (store, mut rows) = (source.view.store, vec![]);
    let sees_all = is_administrator(store);
    for NodeSettings { address, kind, settings } in store.settings().map(SettingsStore::nodes).unwrap_or_default() {
        let (host, port) = address.rsplit_once(':').unzip();
        let node =
            [text(kind), host.map_or(Value::Null, text), port.and_then(|port| port.parse().ok()).map_or(Value::Null, number)];
        let mut add = |values: [Option<String>; 6]| {
            rows.push(values.into_iter().map(|value| value.map_or(Value::Null, text)).chain(node.clone()).collect());
        };
        let Some(settings) = settings else {
            add([None, None, None, None, None, Some("the node did not report its settings".to_owned())]);
            continue;
        };
        for SettingReport { name, value, source, scope, persisted, error } in settings {
            if sees_all || scope != ALLOW_LIST {
                add([Some(name), value, Some(source), Some(scope), persisted, error]);
            }
        }
    }
    Ok(rows)
}
