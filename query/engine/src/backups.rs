//! What there is in a place for backups: SHOW BACKUPS, CHECK BACKUPS, DROP BACKUPS. They run wherever they are asked.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use arrow::temporal_conversions::timestamp_ms_to_datetime;
use stoa_admin::BackupsCommand;
use stoa_backup::internal::check_archives;
use stoa_backup::{Backup, CLUSTER, Damage, MANIFEST, Place, Removed, made_at, now};
use stoa_columnstore::{BackupContents, BackupSegment};
use stoa_exec::CancelToken;

use crate::backup::accounts::ACCOUNTS;
use crate::backup::{Definitions, Origin};
use crate::{Error, Outcome, Result, count, text_table};

const DAY: u64 = 24 * 3600 * 1000;

/// Makes a database, under its name and its new name, of a backup; both names may be empty. Returns what was done.
type Restore<'a> = dyn Fn(&str, &str, Origin<'_>) -> Result<String> + 'a;

/// Runs a command about the backups in a place.
///
/// # Errors
/// Those of the command.
pub fn manage_backups(command: &BackupsCommand, cancel: &CancelToken, restore: &Restore<'_>) -> Result<Outcome> {
    let cancelled = || cancel.check().is_err();
    let open = |place: &str| Place::open(place, false, &cancelled);
    match command {
        BackupsCommand::List { place } => show(&open(place)?),
        BackupsCommand::Check { place, backup } => check(&open(place)?, Some(&**backup).filter(|name| !name.is_empty())),
        BackupsCommand::Restore { database, new_name, place, backup } => {
            Ok(Outcome::Done(restore(database, new_name, Origin { place, backup: Some(backup) })?))
        }
        BackupsCommand::RestoreTable { .. } => Err(Error::Invalid("RESTORE TABLE must run in a session".into())),
        BackupsCommand::Drop { place, backup, force } => {
            let removed = open(place)?.remove(&BTreeSet::from([backup.clone()]), *force)?;
            Ok(Outcome::Done(done(&removed)))
        }
        BackupsCommand::DropOld { keep: 0, days: false, .. } => {
            Err(Error::Invalid("KEEP 0 would leave no backup: use DROP BACKUP to drop one by name".into()))
        }
        BackupsCommand::DropOld { place, keep, days } => {
            let place = open(place)?;
            let removed = place.remove(&old(&place, *keep, *days)?, false)?;
            Ok(Outcome::Done(done(&removed)))
        }
    }
}

/// Checks the backups in a place, with the columns of CHECK BACKUPS.
///
/// # Errors
/// If it cannot be read.
pub fn check_backups(place: &str, cancel: &CancelToken) -> Result<Outcome> {
    check(&Place::open(place, false, &|| cancel.check().is_err())?, None)
}

fn done(removed: &Removed) -> String {
    let Removed { backups, files, bytes, kept_for } = removed;
    let backups = count(backups, "backup");
    match kept_for {
        None => format!("{backups} dropped, {} removed ({})", count(files, "segment"), count(bytes, "byte")),
        Some(backup) => {
            format!("{backups} dropped; all segments stay, as backup {backup} is being made, or was cut off less than a day ago")
        }
    }
}

/// The description in a backup.
struct Description {
    /// The name of the database; a data directory has none.
    database: String,
    /// What a restore reads, if that is known.
    bytes: Option<u64>,
    /// The files with the manifests of its partitions.
    manifests: Vec<String>,
}

/// Reads the description of a whole backup; the inner error is what is wrong with its file.
fn describe(place: &Place<'_>, backup: &Backup) -> Result<std::result::Result<Description, Damage>> {
    let file = if backup.has(CLUSTER) { CLUSTER } else { MANIFEST };
    let damage = |what: String| Damage { file: format!("backups/{}/{file}", backup.name), what };
    let text = place.read(&backup.name, file)?.unwrap_or_default();
    let own: u64 = backup.files.values().sum();
    if file == CLUSTER {
        let described = |definitions: Definitions| Description {
            manifests: definitions.manifests(),
            database: definitions.database,
            bytes: definitions.bytes.map(|bytes| bytes + own),
        };
        return Ok(Definitions::decode(&text).map(described).map_err(damage));
    }
    let described = |contents: BackupContents| Description {
        database: String::new(),
        bytes: Some(own + contents.segments.iter().map(BackupSegment::length).sum::<u64>()),
        manifests: vec![MANIFEST.to_owned()],
    };
    match BackupContents::read(&text, Path::new("")) {
        Ok(contents) => Ok(Ok(described(contents))),
        Err(stoa_columnstore::Error::Corrupt { what, .. }) => Ok(Err(damage(what))),
        Err(other) => Err(other.into()),
    }
}

fn show(place: &Place<'_>) -> Result<Outcome> {
    let mut rows = Vec::new();
    for backup in place.backups()? {
        let (mut database, mut bytes, mut state) = (String::new(), String::new(), "unfinished");
        if backup.is_whole() {
            state = "damaged";
            if let Ok(found) = describe(place, &backup)? {
                (database, state) = (found.database, "whole");
                bytes = found.bytes.map(|bytes| bytes.to_string()).unwrap_or_default();
            }
        }
        let time = made_at(&backup.name).and_then(|time| timestamp_ms_to_datetime(i64::try_from(time).ok()?));
        let time = time.map(|time| time.format("%Y-%m-%d %H:%M:%S").to_string()).unwrap_or_default();
        rows.push([backup.name, database, time, state.to_owned(), bytes]);
    }
    text_table(&["Backup", "Database", "Time", "State", "Bytes"], &rows)
}

fn check(place: &Place<'_>, only: Option<&str>) -> Result<Outcome> {
    let (mut rows, mut seen) = (Vec::new(), HashMap::new());
    let mut all = place.backups()?;
    all.retain(|backup| only.is_none_or(|name| backup.name == name));
    for backup in &all {
        let mut row = |database: &str, state: &str, file: &str, what: &str| {
            rows.push([backup.name.as_str(), database, state, file, what].map(str::to_owned));
        };
        if !backup.is_whole() {
            row("", "unfinished", "", "");
            continue;
        }
        match describe(place, backup)? {
            Err(Damage { file, what }) => row("", "damaged", &file, &what),
            Ok(Description { database, mut manifests, .. }) => {
                manifests.extend(backup.has(ACCOUNTS).then(|| ACCOUNTS.to_owned()));
                let damages = place.check(&backup.name, &manifests, &mut seen)?;
                if damages.is_empty() {
                    row(&database, "whole", "", "");
                }
                damages.iter().for_each(|damage| row(&database, "damaged", &damage.file, &damage.what));
            }
        }
    }
    for (name, database, damages) in check_archives(place, only, &mut seen)? {
        let row = |state: &str, file: &str, what: &str| [&name, &database, state, file, what].map(str::to_owned);
        rows.extend(damages.is_empty().then(|| row("whole", "", "")));
        rows.extend(damages.iter().map(|damage| row("damaged", &damage.file, &damage.what)));
    }
    if let Some(name) = only.filter(|_| rows.is_empty()) {
        return Err(Error::Invalid(format!("backup '{name}' does not exist in this location: see SHOW BACKUPS")));
    }
    text_table(&["Backup", "Database", "State", "File", "Details"], &rows)
}

/// The names of the backups that go when so many stay, or those of so many days.
fn old(place: &Place<'_>, keep: u32, days: bool) -> Result<BTreeSet<String>> {
    let mut databases: BTreeMap<Option<String>, usize> = BTreeMap::new();
    let mut old = BTreeSet::new();
    for backup in place.backups()?.into_iter().filter(Backup::is_whole) {
        // One that cannot be read belongs to no database that is known, and stays.
        let Ok(found) = describe(place, &backup)? else { continue };
        let newer = databases.entry(backup.has(CLUSTER).then(|| found.database.to_lowercase())).or_default();
        let is_old = if days {
            made_at(&backup.name).is_some_and(|time| time + u64::from(keep) * DAY < now())
        } else {
            *newer >= keep as usize
        };
        if *newer > 0 && is_old {
            old.insert(backup.name);
        }
        *newer += 1;
    }
    Ok(old)
}
