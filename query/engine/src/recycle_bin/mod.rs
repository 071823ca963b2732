//! The recycle bin keeps dropped tables and databases for a retention period.
//!
//! DROP renames an object to a [`DroppedName`], and UNDROP renames it back, each in one schema commit. Storage, replication and rebalancing
//! treat it like any other object. A [`Store`] hides it from every lookup, so it is reachable only through [`RecycleBin`].

mod directory;
mod expiry;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stoa_columnstore::{SchemaChange, TableDef};
use stoa_plan::names::{DroppedName, TableName};

use crate::{Result, Store};
pub(crate) use directory::ExpiryThread;
pub use expiry::Expiry;

/// How long dropped objects are kept by default.
pub const DEFAULT_DROP_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// The dropped objects of a store.
pub trait RecycleBin {
    /// How long an object that is dropped now is kept; zero disables the recycle bin.
    fn retention(&self) -> Duration;

    /// The dropped databases, and the dropped tables and sequences of all other databases, regardless of privileges.
    fn entries(&self) -> Vec<Dropped>;

    /// Bytes on disk of a dropped database.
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

    fn purge(&self, store: &dyn Store, bin: &dyn RecycleBin) -> Result<()> {
        match self {
            Dropped::Table(def) => store.commit_schema(vec![SchemaChange::Drop(def.table_version())]),
            Dropped::Database(key) => bin.purge_database(key),
        }
    }
}

/// The key that an object had before it was dropped. Other keys stay as they are.
pub(crate) fn original_key(key: &str) -> String {
    let TableName { database, table } = TableName::decode(key);
    TableName { database, table: DroppedName::decode(table).map_or(table, |dropped| dropped.name) }.encode()
}

/// The keys that objects get if they are dropped now; `None` if the recycle bin is disabled.
pub(crate) fn dropped_keys(bin: &dyn RecycleBin, keys: &[&str]) -> Option<Vec<String>> {
    let retention = Some(bin.retention().as_secs()).filter(|seconds| *seconds > 0 && !keys.is_empty())?;
    let names: Vec<String> = keys.iter().map(|key| TableName::decode(key).table.to_lowercase()).collect();
    let entries = bin.entries();
    let earlier = entries.iter().map(Dropped::name).filter(|dropped| names.contains(&dropped.name.to_lowercase()));
    let id = earlier.map(|dropped| dropped.id).fold(wall_clock(), u64::max).saturating_add(1);
    let dropped = |key: &&str| {
        let TableName { database, table: name } = TableName::decode(key);
        TableName { database, table: &DroppedName { name, id, retention }.encode() }.encode()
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
    match dropped_keys(bin, &[&name.to_lowercase()]).as_deref() {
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
fn wall_clock() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64
}
