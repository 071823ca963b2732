//! The accounts of a data directory.
//!
//! They are one entry among the views, in JSON, so a schema change and the grants that follow it are one commit. `root` always exists.
//! While it is the only account and has never been changed, there is no entry and no user is stored.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_admin::ResourcePools;
use stoa_catalog::internal::{AccountChange, Accounts, ObjectChange, Objects};
use stoa_columnstore::{Database, SchemaChange, TableDef};
use stoa_plan::names::{LocalName, TableName, qualified};

use super::ROOT;
use crate::databases::{self, FIRST, Names};
use crate::resource_pools::PoolFile;
use crate::{Error, Result};

/// See the module.
pub(crate) struct DirectoryAccounts {
    database: Arc<Database>,
    pub pools: PoolFile,
    /// Held while accounts or objects change.
    changing: Mutex<()>,
    cached: Mutex<Cached>,
}

/// The entry as it was at a version of the definitions.
struct Cached {
    version: u64,
    text: Option<String>,
    accounts: Arc<Accounts>,
}

fn decode(text: Option<&str>) -> Result<Accounts> {
    let decoded = text.map_or_else(|| Ok(Accounts::default()), serde_json::from_str);
    decoded.map_err(|error| Error::Invalid(format!("cannot read the accounts of the data directory: {error}")))
}

/// The database and the key of a stored name, in lower case.
fn place(kept: &str) -> (String, String) {
    let name = TableName::decode(kept);
    (name.database_or(FIRST).to_lowercase(), name.folded())
}

fn kept(database: &str, name: &str) -> String {
    Names::default().kept(&qualified(&database.to_lowercase(), name)).into_owned()
}

impl DirectoryAccounts {
    pub fn open(database: &Arc<Database>) -> Result<DirectoryAccounts> {
        let (version, text) = (database.plan_versions().0, database.view(&LocalName::Accounts.encode()));
        let cached = Mutex::new(Cached { version, accounts: Arc::new(decode(text.as_deref())?), text });
        Ok(DirectoryAccounts {
            database: database.clone(),
            pools: PoolFile::open(database.root())?,
            changing: Mutex::default(),
            cached,
        })
    }

    /// At least as new as any definition that the caller has seen.
    pub fn current(&self) -> Arc<Accounts> {
        let (version, mut cached) = (self.database.plan_versions().0, self.cached.lock());
        if cached.version != version {
            let text = self.database.view(&LocalName::Accounts.encode());
            // Only this process writes the entry, so it can be read.
            if text != cached.text
                && let Ok(accounts) = decode(text.as_deref())
            {
                (cached.text, cached.accounts) = (text, Arc::new(accounts));
            }
            cached.version = version;
        }
        cached.accounts.clone()
    }

    /// Makes changes of accounts, all or none.
    pub fn change(&self, changes: &[AccountChange]) -> Result<()> {
        let (_changing, before) = (self.changing.lock(), self.current());
        let apply = |accounts: Accounts, pools, changes: &[AccountChange], version| {
            accounts.changed(pools, changes, self, version).map_err(|error| Error::Known(error.cause(), error.to_string()))
        };
        let with_root = |accounts| {
            let root = [AccountChange::CreateUser(ROOT.to_owned(), String::new())];
            apply(accounts, ResourcePools::default(), &root, 0).map(|(accounts, _)| accounts)
        };
        let creates_root = matches!(changes.first(), Some(AccountChange::CreateUser(name, _)) if name.eq_ignore_ascii_case(ROOT));
        let start = if before.users.is_empty() && !creates_root { with_root((*before).clone())? } else { (*before).clone() };
        // Pools have a file of their own. After a crash between the two writes, no user lacks its pool.
        let drops = changes.iter().any(|change| matches!(change, AccountChange::Drop(_)));
        let pending = self.pools.update(|pools| {
            let mut after;
            (after, *pools) = apply(start, pools.clone(), changes, self.database.lsn() + 1)?;
            if !after.users.is_empty() && after.user(ROOT).is_none() {
                return Err(Error::Invalid(format!(
                    "cannot drop '{ROOT}' while a data directory has other users: lock it instead"
                )));
            }
            if after == with_root(Accounts::default())? {
                after = Accounts::default();
            }
            if drops { self.write(vec![], &before, &after).map(|()| None) } else { Ok(Some(after)) }
        })?;
        pending.map_or(Ok(()), |after| self.write(vec![], &before, &after))
    }

    /// Commits changes of tables and views with those of their grants. `of_database` describes them if they all are of one database.
    pub fn commit_schema(&self, changes: Vec<SchemaChange>, of_database: Option<&ObjectChange<'_>>) -> Result<()> {
        let (_changing, before) = (self.changing.lock(), self.current());
        let mut after = (*before).clone();
        match of_database {
            Some(change) => after.follow(change),
            None if after == Accounts::default() => {}
            None => self.follow(&mut after, &changes),
        }
        self.write(changes, &before, &after)
    }

    /// As on a cluster, grants stay with the name if an object is replaced, and otherwise go with their object.
    fn follow(&self, accounts: &mut Accounts, changes: &[SchemaChange]) {
        let mut arriving = vec![];
        for (at, change) in changes.iter().enumerate() {
            let from = place(change.name());
            let successor = changes.iter().filter_map(SchemaChange::redefined).find(|(_, def)| place(&def.name) == from);
            let new = match change {
                SchemaChange::CreateView { .. } => continue,
                SchemaChange::DropView(_) if replaces_view(changes) => continue,
                SchemaChange::Drop(_) | SchemaChange::DropView(_) => {
                    accounts.follow(&ObjectChange::Relation { from, to: None });
                    continue;
                }
                SchemaChange::Alter { def, .. } if def.is_dropped() => successor.map_or(def, |(_, successor)| successor),
                SchemaChange::Alter { def, .. } | SchemaChange::Replace { def, .. } => def,
            };
            if let Some(old) = self.database.table(change.name()) {
                accounts.follow(&ObjectChange::Columns { table: from.clone(), old: &old.def, new });
            }
            if place(&new.name) != from {
                // Tables that are renamed together give up all of their names first.
                let aside = place(&LocalName::Displaced(&at.to_string()).encode());
                accounts.follow(&ObjectChange::Relation { from, to: Some(aside.clone()) });
                arriving.push(ObjectChange::Relation { from: aside, to: Some(place(&new.name)) });
            }
        }
        for change in &arriving {
            accounts.follow(change);
        }
    }

    fn write(&self, mut changes: Vec<SchemaChange>, before: &Accounts, after: &Accounts) -> Result<()> {
        let name = LocalName::Accounts.encode();
        if before != after {
            changes.extend((*before != Accounts::default()).then(|| SchemaChange::DropView(name.clone())));
            let sql =
                serde_json::to_string(after).map_err(|error| Error::Invalid(format!("cannot encode the accounts: {error}")))?;
            changes.extend((*after != Accounts::default()).then_some(SchemaChange::CreateView { name, sql }));
        }
        if changes.is_empty() { Ok(()) } else { Ok(self.database.commit_schema(&changes)?) }
    }
}

fn replaces_view(changes: &[SchemaChange]) -> bool {
    let views: Vec<_> = changes.iter().filter(|change| change.tables().next().is_none()).collect();
    matches!(views[..], [SchemaChange::DropView(old), SchemaChange::CreateView { name, .. }] if old == name)
}

impl Objects for DirectoryAccounts {
    fn has_database(&self, name: &str) -> bool {
        databases::exists(&self.database, &name.to_lowercase())
    }

    fn table_in(&self, database: &str, name: &str) -> Option<Arc<TableDef>> {
        self.database.table(&kept(database, name)).map(|table| table.def.clone())
    }

    fn has_view_in(&self, database: &str, name: &str) -> bool {
        let name = kept(database, name);
        databases::check_view_name(&name).is_ok() && self.database.view(&name).is_some()
    }

    fn is_external(&self, database: &str) -> bool {
        databases::catalog_entry(&self.database, &database.to_lowercase()).is_some()
    }

    fn all_tables(&self) -> Vec<Arc<TableDef>> {
        self.database.tables().iter().map(|table| table.def.clone()).collect()
    }

    fn has_server_password(&self) -> bool {
        true
    }
}
