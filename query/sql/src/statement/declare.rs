//! The clauses of ALTER TABLE about keys, comments and options.

use stoa_plan::types::declarations::{ForeignKey, Key};

/// A change of a table's declarations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declare {
    /// `ADD {PRIMARY KEY | UNIQUE}`, `CREATE UNIQUE INDEX`.
    UniqueKey {
        /// The key.
        key: Key,
        /// Whether the default name is that of its first column, as in MySQL.
        mysql: bool,
    },
    /// `ADD FOREIGN KEY`.
    ForeignKey {
        /// The key.
        key: Box<ForeignKey>,
        /// The name, or an empty one, of the index that MySQL creates if none fits. `None` in other dialects.
        index: Option<String>,
    },
    /// `DROP FOREIGN KEY`.
    DropForeignKey {
        /// Its name.
        name: String,
        /// Whether a missing one is fine.
        if_exists: bool,
    },
    /// `RENAME INDEX`: the old and the new name.
    RenameIndex(String, String),
    /// `ALTER INDEX`: its name, and whether it becomes INVISIBLE.
    Invisible(String, bool),
    /// The comment of the table.
    Comment(String),
    /// A column and its comment.
    ColumnComment(String, String),
    /// A storage option and its value in SQL.
    Option(String, String),
}
