//! The recycle bin keeps dropped tables and databases for a retention period.
//!
//! DROP renames an object to a [`DroppedName`], and UNDROP renames it back, each in one schema commit. Storage, replication and rebalancing
//! treat it like any other object. A [`Store`] hides it from every lookup, so it is reachable only through [`RecycleBin`].

pub(crate) mod expiry;
mod limits;

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stoa_columnstore::{SchemaChange, TableDef};
use stoa_plan::names::{DroppedName, TableName, shown};

use self::limits::Share;
use crate::{Result, Store, is_sequence};

pub use expiry::Expiry;

/// How long dropped objects are kept by default.
pub const DEFAULT_DROP_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// The dropped objects of a store.
pub trait RecycleBin: Store {
    /// How long an object that is dropped now is kept; zero disables the recycle bin.
    fn retention(&self) -> Duration;

    /// The dropped databases, and the dropped tables and sequences of all other databases, regardless of privileges.
    fn entries(&self) -> Vec<Dropped>;

    /// Free bytes of the fullest disk that holds data, if they are known.
    fn free_space(&self) -> Option<u64>;

    /// Bytes on disk of a live or dropped database.
    fn database_bytes(&self, key: &str) -> u64;

    /// Renames a database into or out of the recycle bin, in one commit.
    ///
    /// # Errors
    /// If it does not exist, or the new name is invalid or taken.
    fn rename_database(&self, from: &str, to: &str) -> Result<()>;

    /// Deletes a live or dropped database permanently.
    ///
    /// # Errors
    /// If it does not exist.
    fn purge_database(&self, name: &str) -> Result<()>;
}

/// An entry of the recycle bin.
#[derive(Clone, Debug)]
pub enum Dropped {
    /// A table or sequence, with names relative to the session's database.
    Table(Arc<TableDef>),
    /// A database, by its encoded [`DroppedName`].
    Database(String),
}

impl Dropped {
    pub(crate) fn key(&self) -> &str {
        match self {
            Dropped::Table(def) => &def.name,
            Dropped::Database(key) => key,
        }
    }

    pub(crate) fn name(&self) -> DroppedName<'_> {
        let name = TableName::decode(self.key()).table;
        DroppedName::decode(name).unwrap_or(DroppedName { name, id: 0, retention: u64::MAX })
    }

    pub(crate) fn bytes(&self, bin: &dyn RecycleBin) -> u64 {
        match self {
            Dropped::Table(def) => bin.bytes(&def.name),
            Dropped::Database(key) => bin.database_bytes(key),
        }
    }

    fn table(&self) -> Option<&TableDef> {
        match self {
            Dropped::Table(def) => Some(def),
            Dropped::Database(_) => None,
        }
    }
}

/// The dropped tables and databases, the latest first. Sequences go with their tables.
pub(crate) fn objects(bin: &dyn RecycleBin) -> Vec<Dropped> {
    let mut entries = bin.entries();
    entries.retain(|entry| !entry.table().is_some_and(is_sequence));
    entries.sort_by_cached_key(|entry| Reverse(entry.name().id));
    entries
}

/// Deletes objects, and the dropped sequences that no other dropped table uses.
pub(crate) fn purge(bin: &dyn RecycleBin, objects: &[&Dropped]) -> Result<()> {
    let (entries, keys): (_, HashSet<&str>) = (bin.entries(), objects.iter().map(|object| object.key()).collect());
    let others = || entries.iter().filter_map(Dropped::table).filter(|def| !keys.contains(def.name.as_str()));
    let used: HashSet<&str> =
        others().flat_map(|def| (0..def.columns.len()).filter_map(move |ordinal| def.computed(ordinal)?.sequence())).collect();
    let unused = others().filter(|def| is_sequence(def) && !used.contains(def.name.as_str()));
    let tables = objects.iter().filter_map(|object| object.table()).chain(unused);
    let changes: Vec<_> = tables.map(|def| SchemaChange::Drop(def.table_version())).collect();
    if !changes.is_empty() {
        bin.commit_schema(changes)?;
    }
    objects.iter().filter(|object| object.table().is_none()).try_for_each(|database| bin.purge_database(database.key()))
}

/// Purges objects and logs why. After a failure, the next check finds them again.
pub(crate) fn purge_automatically(bin: &dyn RecycleBin, objects: &[&Dropped], reason: &str) {
    if objects.is_empty() {
        return;
    }
    if let Err(error) = purge(bin, objects) {
        tracing::debug!(error = error.to_string(), "could not purge the recycle bin");
        return;
    }
    for entry in objects {
        let (object, id) = (shown(&original_key(entry.key())).into_owned(), entry.name().id);
        tracing::info!(object, id, "purged from the recycle bin: {reason}");
    }
}

/// The key that an object had before it was dropped. Other keys stay as they are.
pub(crate) fn original_key(key: &str) -> String {
    let name = TableName::decode(key);
    name.sibling(DroppedName::decode(name.table).map_or(name.table, |dropped| dropped.name))
}

/// The keys that tables get if they are dropped now; `None` if the recycle bin is disabled or has no room for their `bytes`.
pub(crate) fn dropped_keys(bin: &dyn RecycleBin, keys: &[&str], bytes: impl Fn(&str) -> u64) -> Option<Vec<String>> {
    admitted_keys(bin, keys, Share::of_table(keys.first()?, bin.database_name()), bytes)
}

fn admitted_keys(bin: &dyn RecycleBin, keys: &[&str], share: Share, bytes: impl Fn(&str) -> u64) -> Option<Vec<String>> {
    let retention = Some(bin.retention().as_secs()).filter(|seconds| *seconds > 0 && !keys.is_empty())?;
    if !limits::admit(bin, share, || keys.iter().map(|key| bytes(key)).sum()) {
        tracing::warn!(object = &*shown(&keys.join(", ")), "disk space is low: dropping without the recycle bin");
        return None;
    }
    let names: Vec<String> = keys.iter().map(|key| TableName::decode(key).folded()).collect();
    let entries = bin.entries();
    let earlier = entries.iter().map(Dropped::name).filter(|dropped| names.contains(&dropped.name.to_lowercase()));
    let id = earlier.map(|dropped| dropped.id).fold(wall_clock(), u64::max).saturating_add(1);
    let dropped = |key: &&str| {
        let name = TableName::decode(key);
        name.sibling(&DroppedName { name: name.table, id, retention }.encode())
    };
    Some(keys.iter().map(dropped).collect())
}

/// Moves a database to the recycle bin, or deletes it if that is disabled. Returns the message for the client.
///
/// # Errors
/// If it does not exist.
pub fn drop_database(bin: &dyn RecycleBin, name: &str) -> Result<String> {
    if TableName::decode(name).is_dropped() {
        return Err(crate::databases::missing(name));
    }
    match admitted_keys(bin, &[&name.to_lowercase()], Share::Database(name.to_lowercase()), |key| bin.database_bytes(key))
        .as_deref()
    {
        Some([key]) => bin.rename_database(name, key)?,
        _ => bin.purge_database(name)?,
    }
    Ok(format!("database {name} dropped"))
}

/// Parses a retention period: seconds, or an integer with the unit `s`, `m`, `h` or `d`.
///
/// # Errors
/// If it has another form, or exceeds 136 years.
pub fn parse_retention(text: &str) -> std::result::Result<Duration, String> {
    let units = [('s', 1), ('m', 60), ('h', 3600), ('d', 24 * 3600)];
    let (number, unit) =
        units.into_iter().find_map(|(suffix, unit)| Some((text.strip_suffix(suffix)?, unit))).unwrap_or((text, 1));
    let seconds = number.parse::<u32>().ok().and_then(|number| number.checked_mul(unit));
    seconds
        .map(|seconds| Duration::from_secs(seconds.into()))
        .ok_or_else(|| "expected seconds, or a period such as 30m, 12h or 7d".into())
}

/// Microseconds since 1970.
pub(crate) fn wall_clock() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64
}
