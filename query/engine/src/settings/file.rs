//! The persisted settings of a data directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use stoa_columnstore::internal::replace_file;
use stoa_sql::internal::GlobalScope;

use super::{GlobalSettings, NewValue, SettingValues};
use crate::{Error, Result};

const FILE: &str = "settings.json";

/// See the module.
pub(crate) struct SettingsFile {
    /// Locked during a change.
    directory: Mutex<PathBuf>,
    pub settings: Arc<GlobalSettings>,
}

impl SettingsFile {
    pub fn open(directory: &Path) -> Result<SettingsFile> {
        let (path, settings) = (directory.join(FILE), GlobalSettings::default());
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(persisted) => settings.follow(&persisted),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                let what = format!("cannot read {}: {error}; remove it to reset all persisted settings", path.display());
                return Err(Error::Invalid(what));
            }
        }
        Ok(SettingsFile { directory: Mutex::new(directory.to_owned()), settings: Arc::new(settings) })
    }

    pub fn set(&self, values: &[NewValue]) -> Result<()> {
        self.change(|running, persisted| {
            for NewValue { name, value, scope } in values {
                let targets = match scope {
                    GlobalScope::Global => vec![&mut *running],
                    GlobalScope::Persist => vec![&mut *running, &mut *persisted],
                    GlobalScope::PersistOnly => vec![&mut *persisted],
                };
                for target in targets {
                    match value {
                        Some(value) => target.insert((*name).to_owned(), value.clone()),
                        None => target.remove(*name),
                    };
                }
            }
        })
    }

    /// As in MySQL, the running values stay.
    pub fn reset(&self, name: Option<&str>) -> Result<()> {
        self.change(|_, persisted| persisted.retain(|other, _| name.is_some_and(|name| name != other)))
    }

    fn change(&self, change: impl FnOnce(&mut SettingValues, &mut SettingValues)) -> Result<()> {
        let directory = self.directory.lock();
        let before = self.settings.values();
        let (mut running, mut persisted) = (before.running.clone(), before.persisted.clone());
        change(&mut running, &mut persisted);
        if persisted != before.persisted {
            let unwritable = |error| Error::Invalid(format!("cannot write {}: {error}", directory.join(FILE).display()));
            let write = || replace_file(&directory.join(FILE), &serde_json::to_vec_pretty(&persisted)?, true);
            write().map_err(unwritable)?;
        }
        self.settings.replace(running, persisted);
        Ok(())
    }
}
