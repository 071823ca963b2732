//! The names of databases in SQL and in storage.
//!
//! Leaves, commands and [`Catalog::databases`] identify a database by its *storage name*, which only a split changes. Statements and grants use its
//! *SQL name*. The two differ for a database that is in the recycle bin, was recovered under another name, or was created while a dropped
//! one had its name. So neither DROP nor UNDROP needs the leaves.

use stoa_columnstore::{DroppedName, TableDef};

use crate::{Applied, Catalog, CatalogError, Database, Definition, missing};

impl Database {
    /// Its name in statements and grants; in the recycle bin, an encoded [`DroppedName`].
    #[must_use]
    pub fn sql_name(&self) -> &str {
        self.alias.as_deref().unwrap_or(&self.name)
    }

    /// Its name in the recycle bin, if it is there.
    #[must_use]
    pub fn dropped(&self) -> Option<DroppedName<'_>> {
        DroppedName::decode(self.alias.as_deref()?)
    }
}

impl Catalog {
    /// The databases outside the recycle bin, with their storage names.
    pub fn live_databases(&self) -> impl Iterator<Item = (&String, &Database)> {
        self.databases.iter().filter(|(_, database)| database.dropped().is_none())
    }

    /// The database that a name in a statement refers to.
    ///
    /// # Errors
    /// If there is none outside the recycle bin.
    pub fn resolve(&self, name: &str) -> Result<&Database, CatalogError> {
        self.resolve_any(name).ok().filter(|database| database.dropped().is_none()).ok_or_else(|| missing("database", name))
    }

    /// As [`Catalog::resolve`], including the recycle bin.
    ///
    /// # Errors
    /// If there is none.
    pub fn resolve_any(&self, name: &str) -> Result<&Database, CatalogError> {
        let mut candidates = self.databases.get(&name.to_lowercase()).into_iter().chain(self.databases.values());
        candidates.find(|database| database.sql_name().eq_ignore_ascii_case(name)).ok_or_else(|| missing("database", name))
    }

    /// The SQL name for a storage name; an unknown one stays as it is.
    #[must_use]
    pub fn sql_name<'a>(&'a self, stored: &'a str) -> &'a str {
        self.database(&self.current_name(stored)).ok().and_then(|database| database.alias.as_deref()).unwrap_or(stored)
    }

    /// The storage name for a new database.
    ///
    /// # Errors
    /// If a database has this SQL name.
    pub fn new_storage_name(&self, name: &str) -> Result<String, CatalogError> {
        self.check_free_database(name)?;
        let mut names = std::iter::once(name.to_owned()).chain((self.version..).map(|number| format!("{name:.40}__{number}")));
        Ok(names
            .find(|name| {
                self.database(&self.current_name(name)).is_err()
                    && !self.is_split_target(&name.to_lowercase())
                    && self.resolve_any(name).is_err()
            })
            .unwrap_or_default())
    }

    pub(crate) fn check_free_database(&self, name: &str) -> Applied {
        self.resolve_any(name).map_or(Ok(()), |_| Err(CatalogError::Exists { kind: "database", name: name.to_owned() }))
    }

    pub(crate) fn rename_database(&mut self, from: &str, to: &str) -> Applied {
        let (stored, version) = (self.resolve_any(from)?.name.clone(), self.version + 1);
        self.check_free_database(to)?;
        let database = self.database_mut(&stored)?;
        database.alias = (!to.eq_ignore_ascii_case(&stored)).then(|| to.to_owned());
        if database.dropped().is_some() {
            // Leaves then refuse open transactions, and the statements of coordinators that have not seen the drop.
            for definition in database.tables.values_mut() {
                *definition = Definition::new(TableDef::clone(definition.table()).with_version(version));
            }
        }
        self.rename_database_in_grants(from, to);
        Ok(())
    }
}
