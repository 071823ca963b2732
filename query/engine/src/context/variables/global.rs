//! The global values of variables: their validation, and the defaults of new sessions that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use stoa_error::Cause;

use super::Effect::{Fixed, Global, Works, WorksGlobally};
use super::preset::{mysql_defaults, mysql_version};
use super::{Variables, consequences, find, normalized};
use crate::settings::{GlobalSettings, SettingReport, SettingSource, Values};
use crate::{Error, Result, SessionDefaults, Store};

/// Variables that a client negotiates, or that only make sense for one session.
const SESSION_ONLY: [&str; 6] =
    ["autocommit", "character_set_client", "character_set_connection", "character_set_results", "resource_pool", "timestamp"];

/// The options that SIGHUP reloads.
const RELOADED: [&str; 4] = ["additional_secret", "files", "pipeline_sources", "secret"];

/// The values from SQL that the engine's own statements follow. Others, such as `sql_select_limit`, would break them.
const INTERNAL: [&str; 2] = ["compatibility", "native_types"];

/// The scope of the allow-lists in a report.
pub(crate) const ALLOW_LIST: &str = "CONFIGURATION FILE";

/// The name under which a variable is stored, if it is known.
pub(crate) fn stored_name(name: &str) -> &str {
    find(name).map_or(name, |found| found.0)
}

/// Whether a variable has no value per session.
pub(crate) fn is_global_only(name: &str) -> bool {
    find(name).is_ok_and(|found| found.3 == Global)
}

/// A global value that has passed [`check`].
pub(crate) struct Checked {
    pub name: &'static str,
    /// `None` is DEFAULT.
    pub value: Option<String>,
    pub warning: Option<String>,
}

/// Validates and normalizes a global value.
pub(crate) fn check(name: &str, value: Option<&str>) -> Result<Checked> {
    let refused = |why: &str| Err(Error::Known(Cause::ReadOnlyVariable, format!("variable '{name}' cannot be set {why}")));
    if RELOADED.contains(&name) {
        return refused("by SQL: change the configuration file and send SIGHUP");
    }
    let (name, _, _, effect) = *find(name)?;
    if SESSION_ONLY.contains(&name) {
        return refused("globally: use SET SESSION");
    }
    let Some(value) = value.map(|value| normalized(name, Some(value))).transpose()? else {
        return Ok(Checked { name, value: None, warning: None });
    };
    if let Some(why) = consequences::of_refusal(name, &value) {
        return Err(Error::Known(Cause::WrongSetting, why));
    }
    let warning = if matches!(effect, Global | WorksGlobally) { None } else { Variables::default().set(name, Some(&value))? };
    // A read-only variable accepts only the value that it has.
    Ok(Checked { name, value: (effect != Fixed).then_some(value), warning })
}

/// The variables whose defaults are not the built-in ones. `base` is what a Rust program has given its store.
fn resolve(values: &Values, base: &SessionDefaults) -> BTreeMap<&'static str, (String, SettingSource)> {
    let is_mysql = values.get("compatibility").is_some_and(|(preset, _)| preset == "mysql");
    let preset = if is_mysql { mysql_defaults() } else { SessionDefaults::default() };
    let mut all = BTreeMap::new();
    for (defaults, source) in [(base, SettingSource::Default), (&preset, SettingSource::Preset)] {
        all.extend(defaults.iter().map(|(name, value)| (stored_name(name), (value.clone(), source))));
    }
    for name in values.configured.keys().copied().chain(values.running.keys().map(String::as_str)) {
        if let (Ok(found), Some((value, source))) = (find(name), values.get(name)) {
            all.insert(found.0, (value.to_owned(), source));
        }
    }
    all
}

fn defaults(values: &Values, base: &SessionDefaults) -> SessionDefaults {
    resolve(values, base).into_iter().map(|(name, (value, _))| (name, value)).collect()
}

/// The current global values on a store, where they are not the built-in ones.
pub(crate) fn values(store: &dyn Store) -> SessionDefaults {
    match store.settings().filter(|settings| settings.has_session_defaults()) {
        Some(settings) => defaults(&settings.current().values(), &store.session_defaults()),
        None => store.session_defaults(),
    }
}

/// As [`values`], for the engine's own statements.
pub(crate) fn internal_values(store: &dyn Store) -> SessionDefaults {
    let Some(settings) = store.settings().filter(|settings| settings.has_session_defaults()) else {
        return store.session_defaults();
    };
    let mut values = Values::clone(&settings.current().values());
    values.running.retain(|name, _| INTERNAL.contains(&name.as_str()));
    defaults(&values, &store.session_defaults())
}

/// The value of a variable among [`values`], as SHOW VARIABLES prints it.
pub(crate) fn value(values: &SessionDefaults, name: &str) -> Result<String> {
    let (name, initial, ..) = *find(name)?;
    let given = values.iter().rev().find(|(known, _)| stored_name(known) == name);
    Ok(given.map_or_else(|| initial.to_owned(), |(_, value)| printed(name, value)))
}

/// An option may have a value that SQL could not set.
fn printed(name: &str, value: &str) -> String {
    normalized(name, Some(value)).unwrap_or_else(|_| value.to_owned())
}

/// The version with which a server greets MySQL clients.
#[must_use]
pub fn announced_version(settings: &GlobalSettings) -> String {
    mysql_version(&defaults(&settings.values(), &SessionDefaults::default()))
}

/// The settings of this node. `base` is [`Store::session_defaults`], or `None` on a node without sessions.
#[must_use]
pub fn report_settings(settings: &GlobalSettings, base: Option<&SessionDefaults>) -> Vec<SettingReport> {
    let values = settings.values();
    let resolved = resolve(&values, &base.cloned().unwrap_or_default());
    let mut names: BTreeSet<String> = values.configured.keys().copied().map(str::to_owned).collect();
    if base.is_some() {
        let works = |name: &&str| find(name).is_ok_and(|found| found.0 == *name && found.3 == Works);
        let settable = super::names().filter(works).filter(|name| !SESSION_ONLY.contains(name));
        names.extend(settable.chain(resolved.keys().copied()).map(str::to_owned));
        names.extend(values.running.keys().chain(values.persisted.keys()).cloned());
    }
    let report = |name: &str| {
        let (value, source) = match resolved.get(name) {
            Some((value, source)) => (Some(printed(name, value)), *source),
            None => (find(name).ok().map(|found| found.1.to_owned()), SettingSource::Default),
        };
        // Another release may have stored it.
        let invalid = || check(name, Some(values.running.get(name)?)).err().map(|error| error.to_string());
        SettingReport {
            name: name.to_owned(),
            value,
            source: source.name().to_owned(),
            scope: if find(name).is_ok_and(|found| matches!(found.3, Global | WorksGlobally)) { "NODE" } else { "SESSION" }
                .into(),
            persisted: values.persisted.get(name).cloned(),
            error: values.errors.get(name).cloned().or_else(invalid),
        }
    };
    names.iter().map(|name| report(name)).chain(report_allow_lists(&values)).collect()
}

fn report_allow_lists(values: &Values) -> Vec<SettingReport> {
    let Some(lists) = &values.allow_lists else { return vec![] };
    let files: Vec<String> = lists.files.iter().map(|folder| folder.display().to_string()).collect();
    let sources: Vec<String> = lists.sources.iter().map(ToString::to_string).collect();
    let report = |(name, entries): (&str, Vec<String>)| SettingReport {
        name: name.to_owned(),
        value: Some(entries.join(",")),
        source: values.source_of_option(name).name().to_owned(),
        scope: ALLOW_LIST.to_owned(),
        ..SettingReport::default()
    };
    [("files", files), ("pipeline_sources", sources)].map(report).into()
}
