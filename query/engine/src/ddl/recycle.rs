//! UNDROP, PURGE and SHOW DROPPED. A user sees only the dropped objects on which they have the DROP privilege.

use std::cmp::Reverse;

use arrow::temporal_conversions::timestamp_us_to_datetime;
use stoa_admin::AdminCommand;
use stoa_columnstore::TableDef;
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::TableName;
use stoa_sql::{DroppedKind, DroppedObject, Recycle, Statement};

use super::drop::{Disposal, drop_tables};
use super::schema::SchemaTransaction;
use crate::authorization::row_policies::restricts;
use crate::names::kinds::sequences_of;
use crate::names::same_name;
use crate::outcome::text_table;
use crate::recycle_bin::{original_key, purge};
use crate::statements::expressions;
use crate::writes::Writes;
use crate::{Dropped, Error, Outcome, RecycleBin, Result, count, is_sequence, renamed};

pub(crate) fn run(writes: &Writes, statement: &Recycle, cancel: &CancelToken) -> Result<Outcome> {
    let bin =
        writes.store().recycle_bin().ok_or_else(|| Error::Known(Cause::NotSupported, "this store has no recycle bin".into()))?;
    let mut entries = bin.entries();
    entries.sort_by_key(|entry| Reverse(entry.name().id));
    let contents = Contents { writes, bin, entries };
    Ok(Outcome::Done(match statement {
        Recycle::Show(kind) => return contents.show(*kind),
        Recycle::Undrop { object, new_name } => match contents.find(object)?[0] {
            Dropped::Table(table) => contents.undrop_table(table, new_name.as_deref(), cancel)?,
            Dropped::Database(key) => {
                let name = new_name.as_ref().unwrap_or(&object.name);
                bin.rename_database(key, name).map_err(with_hint)?;
                format!("database {name} recovered")
            }
        },
        Recycle::Purge(Some(object)) => contents.purge(&contents.find(object)?)?,
        Recycle::Purge(None) => contents.purge(&contents.visible(None))?,
        Recycle::DropTables { names, if_exists } => drop_tables(writes.store(), names, *if_exists, Disposal::Purge, cancel)?,
        Recycle::DropDatabase { name, if_exists } => match bin.purge_database(name) {
            Err(error) if *if_exists && error.cause() == Cause::NoDatabase => format!("database {name} does not exist, skipping"),
            purged => purged.map(|()| format!("database {name} dropped"))?,
        },
    }))
}

struct Contents<'a> {
    writes: &'a Writes,
    bin: &'a dyn RecycleBin,
    /// The latest first.
    entries: Vec<Dropped>,
}

impl Contents<'_> {
    fn check_drop(&self, kind: DroppedKind, name: &str) -> Result<()> {
        self.writes.store().deployment().check(&match kind {
            DroppedKind::Table => Statement::DropTable { names: vec![name.to_owned()], if_exists: false },
            DroppedKind::Database => Statement::Admin(AdminCommand::DropDatabase { name: name.to_owned(), if_exists: false }),
        })
    }

    fn visible(&self, wanted: Option<DroppedKind>) -> Vec<&Dropped> {
        let is_visible = |entry: &&Dropped| {
            let kind = match entry {
                Dropped::Table(def) if is_sequence(def) || restricts(self.writes.store(), def) => return false,
                Dropped::Table(_) => DroppedKind::Table,
                Dropped::Database(_) => DroppedKind::Database,
            };
            wanted.is_none_or(|wanted| wanted == kind) && self.check_drop(kind, entry.key()).is_ok()
        };
        self.entries.iter().filter(is_visible).collect()
    }

    /// At least one entry.
    fn find(&self, DroppedObject { kind, name, id }: &DroppedObject) -> Result<Vec<&Dropped>> {
        let mut found = self.visible(Some(*kind));
        found.retain(|entry| same_name(&original_key(entry.key()), name) && id.is_none_or(|id| id == entry.name().id));
        if !found.is_empty() {
            return Ok(found);
        }
        self.check_drop(*kind, name)?;
        let (cause, kind) = match kind {
            DroppedKind::Table => (Cause::NoTable, "table"),
            DroppedKind::Database => (Cause::NoDatabase, "database"),
        };
        let id = id.map(|id| format!(" with ID {id}")).unwrap_or_default();
        let hint = match self.bin.retention().is_zero() {
            true => "it is disabled by --drop-retention 0, and in a cluster until all nodes are upgraded",
            false => "see SHOW DROPPED",
        };
        Err(Error::Known(cause, format!("{kind} '{name}'{id} does not exist in the recycle bin: {hint}")))
    }

    /// The sequences that were dropped with a table.
    fn sequences<'s>(&'s self, table: &'s TableDef) -> impl Iterator<Item = &'s TableDef> {
        self.entries.iter().filter_map(move |entry| match entry {
            Dropped::Table(def) if sequences_of(table).any(|used| used == def.name) => Some(&**def),
            _ => None,
        })
    }

    fn undrop_table(&self, table: &TableDef, new_name: Option<&str>, cancel: &CancelToken) -> Result<String> {
        let (store, original) = (self.writes.store(), original_key(&table.name));
        let name = new_name.map_or_else(|| original.clone(), |table| TableName::decode(&original).sibling(table));
        // Under another name, a view of another user might expose its rows.
        if new_name.is_some() && store.deployment().check_read(&table.name).is_err() {
            return Err(Error::Denied(format!("permission denied: UNDROP with a new name needs SELECT on table '{original}'")));
        }
        let mut transaction = SchemaTransaction::begin(store, &[&name], cancel)?;
        transaction.check_free(&name).map_err(with_hint)?;
        let mut sequences = vec![];
        for sequence in self.sequences(table) {
            let free = transaction.free_name(original_key(&sequence.name));
            transaction.alter(sequence, TableDef { name: free.clone(), ..sequence.clone() });
            sequences.push((&sequence.name, free));
        }
        let recovered =
            |key: &str| sequences.iter().find(|(from, _)| *from == key).map_or_else(|| original_key(key), |(_, to)| to.clone());
        let def = renamed(table, &recovered);
        let def = if new_name.is_some() { expressions::unqualified(self.writes.queries(), &def)? } else { def };
        transaction.alter(table, TableDef { name: name.clone(), ..def });
        transaction.commit()?;
        Ok(format!("table {name} recovered"))
    }

    fn purge(&self, entries: &[&Dropped]) -> Result<String> {
        purge(self.bin, entries)?;
        Ok(format!("{} purged", count(entries.len(), "object")))
    }

    fn show(&self, kind: Option<DroppedKind>) -> Result<Outcome> {
        let store = &self.writes.cx().store;
        let time = |micros: u64| {
            let time = i64::try_from(micros).ok().and_then(timestamp_us_to_datetime);
            time.map(|time| time.format("%Y-%m-%d %H:%M:%S").to_string()).unwrap_or_default()
        };
        let row = |entry: &Dropped| {
            let (name, key) = (entry.name(), entry.key());
            let (kind, database) = match entry {
                Dropped::Table(_) => ("TABLE", TableName::decode(key).database_or(store.database_name())),
                Dropped::Database(_) => ("DATABASE", name.name),
            };
            [
                name.name.into(),
                kind.into(),
                database.into(),
                name.id.to_string(),
                time(name.id),
                time(name.expires()),
                entry.bytes(self.bin).to_string(),
            ]
        };
        let rows: Vec<_> = self.visible(kind).into_iter().map(row).collect();
        text_table(&["Name", "Type", "Database", "Id", "Dropped", "Expires", "Bytes"], &rows)
    }
}

/// Adds the remedy to an error about a name that is taken.
pub(crate) fn with_hint(error: Error) -> Error {
    match error.cause() {
        cause @ (Cause::TableExists | Cause::DatabaseExists) => {
            Error::Known(cause, format!("{error}: choose another name with AS"))
        }
        _ => error,
    }
}
