//! Differences between two versions of the catalog, which keep the copies on the leaves current.
//!
//! A copy is a sequence of JSON values: a [`Catalog`], then any number of [`CatalogDelta`]s. Deltas hold results rather than commands, so a
//! later release reads them the same way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, de};

use crate::{Catalog, Database, Definition, User};

/// New values by key; `None` removes the key.
type Changes<T> = BTreeMap<String, Option<T>>;

/// What turns one version of the catalog into another.
#[derive(Debug, Serialize, Deserialize)]
pub struct CatalogDelta {
    base: u64,
    version: u64,
    /// The catalog without databases and users, if that part changed.
    settings: Option<Catalog>,
    users: Changes<User>,
    databases: Changes<DatabaseDelta>,
}

#[derive(Debug, Serialize, Deserialize)]
struct DatabaseDelta {
    /// The database without tables and views, if it is new or that part changed.
    settings: Option<Database>,
    tables: Changes<Definition>,
    views: Changes<(String, String)>,
}

/// The keys whose values differ between two maps, each with its value in `new`.
pub fn differences<'n, A, B>(
    old: &BTreeMap<String, A>,
    new: &'n BTreeMap<String, B>,
    is_same: impl Fn(&A, &B) -> bool,
) -> Vec<(String, Option<&'n B>)> {
    let (mut old, mut found) = (old.iter().peekable(), Vec::new());
    for (key, value) in new {
        while let Some((removed, _)) = old.next_if(|(other, _)| *other < key) {
            found.push((removed.clone(), None));
        }
        if !old.next_if(|(other, _)| *other == key).is_some_and(|(_, before)| is_same(before, value)) {
            found.push((key.clone(), Some(value)));
        }
    }
    found.extend(old.map(|(removed, _)| (removed.clone(), None)));
    found
}

fn changes<T: Clone + PartialEq>(old: Option<&BTreeMap<String, T>>, new: &BTreeMap<String, T>) -> Changes<T> {
    differences(old.unwrap_or(&BTreeMap::new()), new, T::eq).into_iter().map(|(key, value)| (key, value.cloned())).collect()
}

fn patched<T>(mut map: BTreeMap<String, T>, changes: Changes<T>) -> BTreeMap<String, T> {
    for (key, value) in changes {
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        };
    }
    map
}

impl Database {
    fn settings(&self) -> Database {
        Database {
            tables: BTreeMap::new(),
            views: BTreeMap::new(),
            name: self.name.clone(),
            alias: self.alias.clone(),
            partitions: self.partitions.clone(),
            collation: self.collation.clone(),
            splits: self.splits.clone(),
            ..*self
        }
    }
}

impl DatabaseDelta {
    fn between(old: Option<&Database>, new: &Database) -> DatabaseDelta {
        DatabaseDelta {
            settings: Some(new.settings()).filter(|settings| old.is_none_or(|old| old.settings() != *settings)),
            tables: changes(old.map(|old| &old.tables), &new.tables),
            views: changes(old.map(|old| &old.views), &new.views),
        }
    }

    fn apply(self, old: Option<Database>) -> Option<Database> {
        let settings = self.settings.or_else(|| old.as_ref().map(Database::settings))?;
        let (tables, views) = old.map(|old| (old.tables, old.views)).unwrap_or_default();
        Some(Database { tables: patched(tables, self.tables), views: patched(views, self.views), ..settings })
    }
}

impl CatalogDelta {
    /// The changes from `old` to `new`.
    #[must_use]
    pub fn between(old: &Catalog, new: &Catalog) -> CatalogDelta {
        let databases = differences(&old.databases, &new.databases, Database::eq).into_iter().map(|(key, database)| {
            let delta = database.map(|database| DatabaseDelta::between(old.databases.get(&key), database));
            (key, delta)
        });
        CatalogDelta {
            base: old.version,
            version: new.version,
            settings: Some(new.settings()).filter(|settings| old.settings() != *settings),
            users: changes(Some(&old.users), &new.users),
            databases: databases.collect(),
        }
    }

    /// `None` if it was made for another catalog.
    fn apply(self, old: Catalog) -> Option<Catalog> {
        let settings = (old.version == self.base).then(|| self.settings.unwrap_or_else(|| old.settings()))?;
        let mut databases = old.databases;
        for (key, delta) in self.databases {
            if let (before, Some(delta)) = (databases.remove(&key), delta) {
                databases.insert(key, delta.apply(before)?);
            }
        }
        Some(Catalog { version: self.version, databases, users: patched(old.users, self.users), ..settings })
    }
}

impl Catalog {
    /// Reads the copy of a leaf, with all of its deltas.
    ///
    /// # Errors
    /// If it is empty or malformed.
    pub fn decode_copy(bytes: &[u8]) -> serde_json::Result<Catalog> {
        let mut values = serde_json::Deserializer::from_slice(bytes);
        let first = Catalog::deserialize(&mut values)?;
        values.into_iter::<CatalogDelta>().try_fold(first, |catalog, delta| {
            delta?.apply(catalog).ok_or_else(|| de::Error::custom("a delta does not match the catalog before it"))
        })
    }

    fn settings(&self) -> Catalog {
        Catalog {
            version: 0,
            databases: BTreeMap::new(),
            users: BTreeMap::new(),
            former_ids: self.former_ids.clone(),
            renumbered: self.renumbered.clone(),
            ttl_clock: self.ttl_clock.clone(),
            leaves: self.leaves.clone(),
            coordinators: self.coordinators.clone(),
            resource_pools: self.resource_pools.clone(),
            ..*self
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef};

    use super::*;
    use crate::Command;
    use crate::placement::PlacementKind;

    fn create_table(name: &str) -> Command {
        let column = ColumnDef {
            name: "a".into(),
            ty: DataType::Int64,
            nullable: true,
            sql_type: "BIGINT".into(),
            bitmap_index: BitmapIndex::Auto,
        };
        let def = TableDef { name: name.into(), columns: vec![column], ..TableDef::default() };
        Command::CreateTable { database: "d".into(), definition: Definition::new(def) }
    }

    fn history() -> Vec<Catalog> {
        let placement = PlacementKind::LoadBalanced;
        let create = Command::CreateDatabase { name: "d".into(), partitions: 2, redundancy: 1, placement, asynchronous: false };
        let commands = [
            Command::AddLeaf { address: "a:1".into(), group: None },
            create.clone(),
            create_table("t"),
            create_table("u"),
            Command::CreateView { database: "d".into(), name: "v".into(), sql: "SELECT 1".into(), or_replace: false },
            Command::CreateUser { name: "ada".into(), password_hash: "x".into() },
            Command::RenameDatabase { from: "d".into(), to: "e".into() },
            Command::DropTable { database: "d".into(), table: "t".into() },
            Command::DropDatabase("d".into()),
            create,
        ];
        let mut catalog = Catalog::default();
        commands.iter().map(|command| catalog.apply(command).map(|()| catalog.clone()).unwrap()).collect()
    }

    fn delta(old: &Catalog, new: &Catalog) -> Vec<u8> {
        serde_json::to_vec(&CatalogDelta::between(old, new)).unwrap()
    }

    #[test]
    fn deltas_lead_from_any_version_to_any_other() {
        let history = history();
        for (old, new) in history.iter().flat_map(|old| history.iter().map(move |new| (old, new))) {
            let copy = [serde_json::to_vec(old).unwrap(), delta(old, new)].concat();
            assert_eq!(Catalog::decode_copy(&copy).unwrap(), *new);
            assert_eq!(Catalog::decode_copy(&[&copy[..], &delta(new, old)].concat()).unwrap(), *old);
            assert_eq!(Catalog::decode_copy(&[copy, delta(old, new)].concat()).is_ok(), old == new);
        }
    }

    #[test]
    fn a_delta_omits_unchanged_tables() {
        let mut old = history().pop().unwrap();
        (0..200).for_each(|number| old.apply(&create_table(&format!("t{number}"))).unwrap());
        let mut new = old.clone();
        new.apply(&create_table("t100x")).unwrap();
        assert!(delta(&old, &new).len() < 2000);
    }
}
