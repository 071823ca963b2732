//! Schema changes that commit together, and the states of a table while DDL prepares one.

use super::TableDef;
use super::indexes::Revision;
use crate::{Error, Result};

/// The part that a table has in a running DDL statement. Recovery drops staged tables and makes the others live again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TableState {
    /// No DDL statement is working on it.
    #[default]
    Live,
    /// It is being built and has not been published.
    Staged,
    /// Its rows are being validated or copied, so writes are refused.
    Locked,
    /// Locked, and about to be renamed together with other tables, one of which may take its name.
    Renaming,
}

/// The version of a table that a change applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableVersion {
    /// The table's name.
    pub name: String,
    /// [`TableDef::version`].
    pub version: u64,
}

/// One part of an atomic schema change. All parts refer to the state before the commit, so tables can exchange names.
#[derive(Clone, Debug)]
pub enum SchemaChange {
    /// Drops a table.
    Drop(TableVersion),
    /// Drops a view.
    DropView(String),
    /// Creates a view. Another change may free its name.
    CreateView {
        /// Its name.
        name: String,
        /// Its stored text.
        sql: String,
    },
    /// Gives a table a new definition, which may have another name. Its rows stay.
    Alter {
        /// The table.
        table: TableVersion,
        /// Its new definition.
        def: TableDef,
    },
    /// Replaces a table with a staged one.
    Replace {
        /// The table, whose rows are dropped.
        table: TableVersion,
        /// The table that has the new rows.
        staged: TableVersion,
        /// The definition under which the staged table is published.
        def: TableDef,
    },
}

impl SchemaChange {
    /// The name of the table or view that changes.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            SchemaChange::Drop(table) | SchemaChange::Alter { table, .. } | SchemaChange::Replace { table, .. } => &table.name,
            SchemaChange::DropView(name) | SchemaChange::CreateView { name, .. } => name,
        }
    }

    /// The table whose rows are dropped.
    #[must_use]
    pub fn dropped(&self) -> Option<&TableVersion> {
        match self {
            SchemaChange::Drop(table) | SchemaChange::Replace { table, .. } => Some(table),
            SchemaChange::DropView(_) | SchemaChange::CreateView { .. } | SchemaChange::Alter { .. } => None,
        }
    }

    /// The table whose rows stay, and its new definition.
    #[must_use]
    pub fn redefined(&self) -> Option<(&TableVersion, &TableDef)> {
        match self {
            SchemaChange::Alter { table, def } | SchemaChange::Replace { staged: table, def, .. } => Some((table, def)),
            SchemaChange::Drop(_) | SchemaChange::DropView(_) | SchemaChange::CreateView { .. } => None,
        }
    }

    /// The tables that must be unchanged for it to commit.
    pub fn tables(&self) -> impl Iterator<Item = &TableVersion> {
        self.dropped().into_iter().chain(self.redefined().map(|(table, _)| table))
    }
}

impl TableDef {
    /// Its name and version.
    #[must_use]
    pub fn table_version(&self) -> TableVersion {
        TableVersion { name: self.name.clone(), version: self.version() }
    }

    /// Its part in a running DDL statement.
    #[must_use]
    pub fn state(&self) -> TableState {
        self.layout.state
    }

    /// The same definition in another state.
    #[must_use]
    pub fn with_state(mut self, state: TableState) -> TableDef {
        self.layout.state = state;
        self
    }

    /// Identifies the table across renames; 0 until it is first staged, locked or altered.
    #[must_use]
    pub fn identity(&self) -> u64 {
        self.layout.identity
    }

    /// The same definition with an identity, unless it has one.
    #[must_use]
    pub fn identified(mut self, identity: u64) -> TableDef {
        if self.layout.identity == 0 {
            self.layout.identity = identity;
        }
        self
    }

    /// The definition of a new staged table with the same columns and constraints.
    #[must_use]
    pub fn staged(mut self, name: String, identity: u64) -> TableDef {
        self.layout.former_names.clear();
        self.layout.widened = false;
        self.layout.revision = Revision::OfVersion;
        (self.name, self.layout.identity, self.layout.version) = (name, identity, 0);
        self.with_state(TableState::Staged)
    }

    /// This definition as the given version of the table that was called `former`.
    #[must_use]
    pub fn succeeding(mut self, former: &str, version: u64) -> TableDef {
        let name = std::mem::replace(&mut self.name, former.to_owned());
        self.rename(&name);
        (self.layout.version, self.layout.revision) = (version, self.layout.revision.committed());
        self
    }

    /// The names that the table had, oldest first.
    #[must_use]
    pub fn former_names(&self) -> &[String] {
        &self.layout.former_names
    }

    /// Whether this is known to define the same table as `other`, whatever their names. Coordinators of protocol 1.8 pass definitions on
    /// without their identity, but the name of a staged table is unique too.
    #[must_use]
    pub fn continues(&self, other: &TableDef) -> bool {
        (self.identity() != 0 && self.identity() == other.identity())
            || (other.state() == TableState::Staged && self.was_called(&other.name))
    }

    /// Whether a DDL statement has locked it against writes.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        matches!(self.state(), TableState::Locked | TableState::Renaming)
    }

    pub(crate) fn check_writable(&self) -> Result<()> {
        if self.is_locked() { Err(Error::Altered(self.name.clone())) } else { Ok(()) }
    }

    /// Whether rows that were valid under an earlier definition are certain to be valid under this one.
    pub(crate) fn accepts_rows_of(&self, earlier: &TableDef) -> bool {
        let numbers = earlier.column_numbers();
        let accepts = |(ordinal, number): (usize, &u32)| {
            let Some(before) = numbers.iter().position(|other| other == number) else {
                return self.columns[ordinal].nullable
                    || self.layout.columns.get(ordinal).is_some_and(|added| added.initial.is_some());
            };
            let is_numbered =
                |def: &TableDef, ordinal| def.computed(ordinal).is_some_and(|computed| computed.sequence().is_some());
            (self.columns[ordinal].nullable || !earlier.columns[before].nullable)
                && (!is_numbered(self, ordinal) || is_numbered(earlier, before))
        };
        self.checks.iter().all(|check| earlier.checks.contains(check)) && self.column_numbers().iter().enumerate().all(accepts)
    }
}
