//! SET GLOBAL, SET PERSIST and RESET PERSIST. An invalid item changes no global value.

use std::sync::atomic::Ordering;

use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_sql::Assignment;
use stoa_sql::internal::{GlobalScope, SettingsStatement};

use super::Dispatcher;
use crate::context::variables::global::{self, Checked};
use crate::resource_pools::is_administrator;
use crate::settings::{NewValue, SettingsStore};
use crate::{Error, Result};

impl Dispatcher {
    pub(super) fn change_settings(&self, statement: &SettingsStatement, cancel: &CancelToken) -> Result<String> {
        if !is_administrator(self.store()) {
            return Err(Error::Denied("changing global settings requires the CLUSTER privilege".into()));
        }
        if self.transactions().forced_read_only.load(Ordering::Relaxed) {
            return Err(Error::Known(Cause::ReadOnly, "cannot change global settings: the connection is read-only".into()));
        }
        let unsupported = || Error::Known(Cause::NotSupported, "this store does not support global settings".into());
        let store = self.store().settings().ok_or_else(unsupported)?;
        match statement {
            SettingsStatement::Set { assignments, scopes } => self.set_globally(store, assignments, scopes, cancel),
            SettingsStatement::ResetPersist { name, if_exists } => {
                let name = name.as_deref().map(global::stored_name);
                match name.filter(|name| !store.current().values().persisted.contains_key(*name)) {
                    Some(name) if *if_exists => self.cx().diagnostics.warn(not_persisted(name)),
                    Some(name) => return Err(Error::Invalid(not_persisted(name))),
                    None => store.reset_persisted(name, cancel)?,
                }
                Ok(self.with_warnings("reset"))
            }
        }
    }

    fn set_globally(
        &self,
        store: &dyn SettingsStore,
        assignments: &[Assignment],
        scopes: &[Option<GlobalScope>],
        cancel: &CancelToken,
    ) -> Result<String> {
        let (mut values, mut of_session) = (vec![], vec![]);
        for (assignment, scope) in assignments.iter().zip(scopes) {
            let (Assignment::System(name, setting), Some(scope)) = (assignment, *scope) else {
                of_session.push(assignment);
                continue;
            };
            let checked = global::check(name, self.setting_value(setting, cancel)?.as_deref());
            let Checked { name, value, warning } = checked.map_err(|error| self.for_client(name, error))?;
            warning.into_iter().for_each(|warning| self.cx().diagnostics.warn(warning));
            values.push(NewValue { name, value, scope });
        }
        of_session.into_iter().try_for_each(|assignment| self.assign(assignment, cancel))?;
        store.set(&values, cancel)?;
        let applied = store.current().values();
        for NewValue { name, .. } in &values {
            if let Some(error) = applied.errors.get(name) {
                self.cx().diagnostics.warn(format!("'{name}' is stored but not in effect: {error}"));
            }
        }
        Ok(self.with_warnings("set"))
    }
}

fn not_persisted(name: &str) -> String {
    format!("variable '{name}' is not persisted")
}
