//! The global settings of a node. A value from SQL takes precedence over the node's options, and those over the defaults.
//!
//! Names, types and defaults are in `context::variables::table`. New sessions read the defaults of their variables from here. A setting of
//! the node itself takes effect through the function that [`GlobalSettings::register`] was given.

pub(crate) mod admission;
pub(crate) mod file;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use stoa_exec::CancelToken;
use stoa_sql::internal::GlobalScope;

use crate::{AllowedSource, Result};

/// Values by name, as SHOW VARIABLES prints them.
pub type SettingValues = BTreeMap<String, String>;

/// Where a value comes from, in ascending precedence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SettingSource {
    /// Nothing has set it.
    #[default]
    Default,
    /// The `compatibility` setting.
    Preset,
    /// The configuration file.
    ConfigurationFile,
    /// An environment variable.
    Environment,
    /// The command line.
    CommandLine,
    /// SQL, until the next start.
    Global,
    /// SQL.
    Persisted,
}

impl SettingSource {
    pub(crate) fn name(self) -> &'static str {
        match self {
            SettingSource::Default => "DEFAULT",
            SettingSource::Preset => "PRESET",
            SettingSource::ConfigurationFile => "CONFIGURATION FILE",
            SettingSource::Environment => "ENVIRONMENT",
            SettingSource::CommandLine => "COMMAND LINE",
            SettingSource::Global => "GLOBAL",
            SettingSource::Persisted => "PERSISTED",
        }
    }
}

/// A validated item of SET.
#[derive(Clone, Debug)]
pub struct NewValue {
    /// The name in the table of variables.
    pub name: &'static str,
    /// `None` is DEFAULT.
    pub value: Option<String>,
    /// When it applies.
    pub scope: GlobalScope,
}

/// What SQL and pipelines may read. SQL cannot change it.
#[derive(Clone, Debug)]
pub struct AllowLists {
    /// `--files`.
    pub files: Arc<[PathBuf]>,
    /// `--pipeline-sources`.
    pub sources: Arc<[AllowedSource]>,
}

/// A setting on one node.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingReport {
    pub(crate) name: String,
    pub(crate) value: Option<String>,
    pub(crate) source: String,
    pub(crate) scope: String,
    pub(crate) persisted: Option<String>,
    pub(crate) error: Option<String>,
}

/// The settings of one node.
pub struct NodeSettings {
    /// Empty for a data directory.
    pub address: String,
    /// `server`, `coordinator` or `leaf`.
    pub kind: &'static str,
    /// `None` if the node did not answer.
    pub settings: Option<Vec<SettingReport>>,
}

/// Where a store keeps the values that SQL has set.
pub trait SettingsStore {
    /// The settings of this node, with every change that it has received.
    fn current(&self) -> &GlobalSettings;

    /// Whether new sessions take their defaults from them.
    fn has_session_defaults(&self) -> bool {
        true
    }

    /// Sets all of the values or none.
    ///
    /// # Errors
    /// If they cannot be stored.
    fn set(&self, values: &[NewValue], cancel: &CancelToken) -> Result<()>;

    /// Removes one persisted value, or all.
    ///
    /// # Errors
    /// If that cannot be stored.
    fn reset_persisted(&self, name: Option<&str>, cancel: &CancelToken) -> Result<()>;

    /// The settings of every node.
    fn nodes(&self) -> Vec<NodeSettings>;
}

type Apply = Box<dyn Fn(&str) -> std::result::Result<(), String> + Send>;

/// See the module.
#[derive(Default)]
pub struct GlobalSettings {
    values: Mutex<Arc<Values>>,
    /// Held during every change.
    appliers: Mutex<BTreeMap<&'static str, Apply>>,
}

/// The settings at one time.
#[derive(Clone, Default)]
pub(crate) struct Values {
    /// What applies unless SQL sets a value.
    pub configured: BTreeMap<&'static str, String>,
    pub sources: BTreeMap<&'static str, SettingSource>,
    /// The values from SQL that apply now, and those that apply after a restart.
    pub running: SettingValues,
    pub persisted: SettingValues,
    /// Why a running value is not in effect.
    pub errors: BTreeMap<&'static str, String>,
    pub allow_lists: Option<AllowLists>,
}

impl Values {
    /// The value in effect, unless that is the built-in default.
    pub fn get(&self, name: &str) -> Option<(&str, SettingSource)> {
        match self.running.get(name).filter(|_| !self.errors.contains_key(name)) {
            Some(value) if self.persisted.get(name) == Some(value) => Some((value, SettingSource::Persisted)),
            Some(value) => Some((value, SettingSource::Global)),
            None => Some((self.configured.get(name)?, self.source_of_option(name))),
        }
    }

    pub fn source_of_option(&self, name: &str) -> SettingSource {
        self.sources.get(name).copied().unwrap_or_default()
    }

    /// A value that the node refuses gives way to the configured one, as it would after a restart.
    fn apply(&mut self, name: &'static str, apply: &Apply) {
        self.errors.remove(name);
        let Some((value, _)) = self.get(name) else { return };
        if let Err(error) = apply(value) {
            tracing::warn!(setting = name, value, error, "cannot apply a global setting");
            let _ = self.configured.get(name).map(|configured| apply(configured));
            self.errors.insert(name, error);
        }
    }
}

impl GlobalSettings {
    pub(crate) fn values(&self) -> Arc<Values> {
        self.values.lock().clone()
    }

    fn change(&self, change: impl FnOnce(&mut Values, &mut BTreeMap<&'static str, Apply>)) {
        let mut appliers = self.appliers.lock();
        let mut values = Values::clone(&self.values());
        change(&mut values, &mut appliers);
        *self.values.lock() = Arc::new(values);
    }

    /// Makes a setting take effect on this node: `apply` gets its value now and after each change, and may refuse it with a reason.
    /// `configured` applies while SQL has set none. The setting needs a row in the table of variables, which validates its values.
    pub fn register(
        &self,
        name: &'static str,
        configured: impl std::fmt::Display,
        apply: impl Fn(&str) -> std::result::Result<(), String> + Send + 'static,
    ) {
        self.change(|values, appliers| {
            // What an earlier function controls must not keep a value that no longer follows SQL.
            if let (Some(earlier), Some(value)) = (appliers.remove(name), values.configured.insert(name, configured.to_string()))
            {
                let _ = earlier(&value);
            }
            values.apply(name, appliers.entry(name).or_insert(Box::new(apply)));
        });
    }

    /// As [`GlobalSettings::register`], for a setting whose values parse as `T` and always apply.
    pub fn register_parsed<T: std::str::FromStr + std::fmt::Display>(
        &self,
        name: &'static str,
        configured: T,
        apply: impl Fn(T) + Send + 'static,
    ) {
        self.register(name, configured, move |value| value.parse().map(&apply).map_err(|_| format!("invalid value '{value}'")));
    }

    /// Sets the defaults of session variables, and the preset, that the node's options give.
    pub fn configure(&self, options: impl IntoIterator<Item = (&'static str, String)>) {
        self.change(|values, _| values.configured.extend(options));
    }

    /// Records where the options were given.
    pub fn set_sources(&self, sources: impl IntoIterator<Item = (&'static str, SettingSource)>) {
        self.change(|values, _| values.sources.extend(sources));
    }

    /// Replaces the allow-lists that the store and its confined sessions started with.
    pub fn set_allow_lists(&self, lists: AllowLists) {
        self.change(|values, _| values.allow_lists = Some(lists));
    }

    /// The lists of [`GlobalSettings::set_allow_lists`].
    #[must_use]
    pub fn allow_lists(&self) -> Option<AllowLists> {
        self.values().allow_lists.clone()
    }

    /// Takes the values of a cluster's catalog, all of which are persisted.
    pub fn follow(&self, stored: &SettingValues) {
        if self.values().running != *stored {
            self.replace(stored.clone(), stored.clone());
        }
    }

    /// Replaces the values that SQL has set.
    fn replace(&self, running: SettingValues, persisted: SettingValues) {
        self.change(|values, appliers| {
            let before = std::mem::replace(&mut values.running, running);
            values.persisted = persisted;
            for (name, apply) in &*appliers {
                if before.get(*name) != values.running.get(*name) {
                    values.apply(name, apply);
                }
            }
        });
    }
}

/// Parses a size with an optional unit, such as `512MiB`.
///
/// # Errors
/// With what was expected.
pub fn parse_bytes(text: &str) -> std::result::Result<usize, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let number: f64 = text[..digits].parse().map_err(|_| "expected a size such as 512MiB or 4GiB".to_owned())?;
    let unit = match text[digits..].trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1.0,
        "k" | "kb" | "kib" => 1024.0,
        "m" | "mb" | "mib" => 1024.0 * 1024.0,
        "g" | "gb" | "gib" => 1024.0 * 1024.0 * 1024.0,
        unit => return Err(format!("unknown size unit '{unit}': use KiB, MiB or GiB")),
    };
    Ok((number * unit) as usize)
}
