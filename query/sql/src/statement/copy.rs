//! Statements about files.

use super::{OnDuplicate, QueryText};

/// Options of a file, by the names that `stoa load` has for them.
pub type FileOptions = Vec<(String, String)>;

/// `COPY` and `LOAD DATA`.
#[derive(Clone, Debug, PartialEq)]
pub enum Copy {
    /// Rows into a file.
    To {
        /// The rows.
        query: QueryText,
        /// The file.
        path: String,
        /// How it is written.
        options: FileOptions,
    },
    /// Rows of a file into a table.
    From(CopyFrom),
}

/// Rows of a file into a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CopyFrom {
    /// The table.
    pub table: String,
    /// The columns in the order of the file; none: by name, or all. What a name that begins with `@` stands for is left out.
    pub columns: Vec<String>,
    /// The file.
    pub path: String,
    /// How it is written.
    pub options: FileOptions,
    /// The statement is `LOAD DATA`, whose options have MySQL's defaults for a MySQL client.
    pub load_data: bool,
    /// It is the client's, which sends it: `LOAD DATA LOCAL`.
    pub local: bool,
    /// What becomes of a row whose key is in the table already.
    pub on_duplicate: OnDuplicate,
}

/// A table of a statement's own: the rows of files.
#[derive(Clone, Debug, PartialEq)]
pub struct FileTable {
    /// Its name in the statement.
    pub name: String,
    /// The files, which may have `*`, `?` and `**` in their names.
    pub paths: Vec<String>,
    /// How they are written.
    pub options: FileOptions,
}
