//! Statements about the recycle bin, which keeps dropped tables and databases.

/// What the recycle bin keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DroppedKind {
    /// A table with the sequences that it owns.
    Table,
    /// A database with its contents.
    Database,
}

/// `{TABLE | DATABASE} name [ID n]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedObject {
    /// Its kind.
    pub kind: DroppedKind,
    /// The name that it had.
    pub name: String,
    /// Selects one of several objects of that name.
    pub id: Option<u64>,
}

/// A statement about the recycle bin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recycle {
    /// `SHOW DROPPED [TABLES | DATABASES]`.
    Show(Option<DroppedKind>),
    /// `UNDROP object [AS name]`.
    Undrop {
        /// Without an ID, the one that was dropped last.
        object: DroppedObject,
        /// Its new name, without a database.
        new_name: Option<String>,
    },
    /// `PURGE object`, or `PURGE DROPPED` for all.
    Purge(Option<DroppedObject>),
    /// `DROP TABLE ... PURGE`.
    DropTables {
        /// The tables.
        names: Vec<String>,
        /// Whether a missing table is fine.
        if_exists: bool,
    },
    /// `DROP DATABASE ... PURGE`.
    DropDatabase {
        /// The database.
        name: String,
        /// Whether a missing database is fine.
        if_exists: bool,
    },
}

impl Recycle {
    pub(super) fn table_names_mut(&mut self) -> Vec<&mut String> {
        match self {
            Recycle::DropTables { names, .. } => names.iter_mut().collect(),
            Recycle::Undrop { object: DroppedObject { kind: DroppedKind::Table, name, .. }, .. }
            | Recycle::Purge(Some(DroppedObject { kind: DroppedKind::Table, name, .. })) => vec![name],
            _ => vec![],
        }
    }
}
