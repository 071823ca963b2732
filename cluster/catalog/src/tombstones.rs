//! Records of the tables and databases that were deleted from the catalog.
//!
//! Absence from the catalog proves nothing, because the catalog may be older than the leaves. A tombstone proves a drop, and its version
//! spares whatever got the name later. Every coordinator derives the tombstones from the commands that it applies.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use stoa_columnstore::TableDef;

use crate::supplement::{self, Metadata, Proposal};
use crate::{Catalog, CatalogError, Command, FeatureLevel};

/// Per kind. Older drops are forgotten, which only leaves files behind.
const LIMIT: usize = 10_000;

/// The latest drops, oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tombstones {
    /// The catalog version after the last drop.
    pub version: u64,
    /// Shared, because each drop copies the list.
    #[serde(serialize_with = "write_tables", deserialize_with = "read_tables")]
    tables: VecDeque<Arc<PurgedTable>>,
    /// Storage names, each with the catalog version after its purge.
    databases: VecDeque<(String, u64)>,
}

#[derive(Debug, Serialize, Deserialize)]
struct PurgedTable {
    /// The storage name at the time.
    database: String,
    /// Its last and former names.
    names: Vec<String>,
    identity: u64,
    version: u64,
}

fn write_tables<S: Serializer>(tables: &VecDeque<Arc<PurgedTable>>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(tables.iter().map(|table| &**table))
}

fn read_tables<'de, D: Deserializer<'de>>(from: D) -> Result<VecDeque<Arc<PurgedTable>>, D::Error> {
    Ok(Vec::<PurgedTable>::deserialize(from)?.into_iter().map(Arc::new).collect())
}

enum Dropped {
    Table { database: String, def: Arc<TableDef> },
    Database(String),
}

impl Tombstones {
    /// Applies an entry of the Raft log, and records its drops.
    ///
    /// # Errors
    /// As [`supplement::apply`].
    pub fn apply(self: &mut Arc<Self>, metadata: &mut Metadata, proposal: &Proposal) -> Result<(), CatalogError> {
        let (catalog, commands) = (Arc::make_mut(&mut metadata.catalog), proposal.commands());
        let recorded = commands.iter().filter(|_| catalog.feature_level >= FeatureLevel::V2);
        let drops: Vec<_> = recorded.flat_map(|command| drops(catalog, command)).collect();
        supplement::apply(catalog, Arc::make_mut(&mut metadata.supplement), proposal)?;
        if matches!(commands.first(), Some(Command::Recover(_))) {
            // They belong to another history.
            *self = Arc::default();
        }
        for dropped in drops {
            Arc::make_mut(self).record(catalog, dropped);
        }
        Ok(())
    }

    fn record(&mut self, after: &Catalog, dropped: Dropped) {
        match dropped {
            // A staged table gives up its entry when it replaces another.
            Dropped::Table { database, def } if has_successor(after, &database, &def) => return,
            Dropped::Table { database, def } => {
                let names: Vec<String> = def.former_names().iter().chain([&def.name]).cloned().collect();
                self.tables.retain(|old| old.names != names || old.database != database);
                self.tables.push_back(Arc::new(PurgedTable {
                    database,
                    names,
                    identity: def.identity(),
                    version: def.version(),
                }));
                self.tables.drain(..self.tables.len().saturating_sub(LIMIT));
            }
            Dropped::Database(name) => {
                self.tables.retain(|old| old.database != name);
                self.databases.retain(|(old, _)| *old != name);
                self.databases.push_back((name, after.version));
                self.databases.drain(..self.databases.len().saturating_sub(LIMIT));
            }
        }
        self.version = after.version;
    }

    /// Whether a table that a leaf holds was dropped.
    #[must_use]
    pub fn covers(&self, catalog: &Catalog, database: &str, held: &TableDef) -> bool {
        self.tables.iter().any(|table| {
            let has_identity = table.identity != 0 && table.identity == held.identity();
            held.version() <= table.version
                && (has_identity || table.names.iter().any(|name| name.eq_ignore_ascii_case(&held.name)))
                && catalog.current_name(&table.database) == database
        })
    }

    /// The catalog version after the last purge of a database with this storage name.
    #[must_use]
    pub fn purged_at(&self, database: &str) -> Option<u64> {
        self.databases.iter().find(|(name, _)| name == database).map(|(_, version)| *version)
    }
}

/// Whether a table of the catalog has the name of `held`, had it, or continues `held`.
#[must_use]
pub fn has_successor(catalog: &Catalog, database: &str, held: &TableDef) -> bool {
    catalog.database(database).is_ok_and(|database| {
        database.tables.contains_key(&held.name.to_lowercase())
            || database.tables.values().any(|known| known.table().was_called(&held.name) || known.table().continues(held))
    })
}

fn drops(before: &Catalog, command: &Command) -> Vec<Dropped> {
    match command {
        Command::Batch(commands) => commands.iter().flat_map(|command| drops(before, command)).collect(),
        Command::DropTable { database, table } => {
            let database = before.current_name(database);
            let known = before.databases.get(&database).and_then(|home| home.tables.get(&table.to_lowercase()));
            Vec::from_iter(known.map(|known| Dropped::Table { database, def: Arc::clone(known.table()) }))
        }
        Command::DropDatabase(name) => {
            let splits = before.database(name).into_iter().flat_map(|database| &database.splits.committed);
            splits.map(|(_, former)| former).chain([name]).map(|name| Dropped::Database(name.to_lowercase())).collect()
        }
        _ => vec![],
    }
}
