//! DDL as a leaf receives it.

/// A change of what a leaf has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Makes partitions of a database, and the database if it is not there.
    CreatePartitions {
        /// The database.
        database: String,
        /// Their numbers.
        ordinals: Vec<u32>,
    },
    /// Drops a database with all that it has.
    DropDatabase(String),
    /// Makes a table in every partition of a database that is here.
    CreateTable {
        /// The database.
        database: String,
        /// A message of `manifest.capnp`'s Table.
        definition: Vec<u8>,
    },
    /// Drops a table, if it is there.
    DropTable {
        /// The database.
        database: String,
        /// The table.
        table: String,
    },
    /// Removes all rows of a table.
    TruncateTable {
        /// The database.
        database: String,
        /// The table.
        table: String,
    },
    /// Gives a table a later version of its definition; nothing happens where it has that, or a later one.
    AlterTable {
        /// The database.
        database: String,
        /// A message of `manifest.capnp`'s Table.
        definition: Vec<u8>,
    },
}
