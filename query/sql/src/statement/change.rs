//! The statements that change the rows or the shape of a table.

use sqlparser::ast::Ident;

use stoa_plan::DataType;

use super::{Check, ColumnDef, CreateSequence, QueryText};
use crate::Shape;
use crate::dialect::StoredSql;
use crate::lexeme::Lexeme;
use crate::literals::Literals;

/// `INSERT INTO table [(columns)] VALUES ... | query`, for [`crate::bind_insert`].
#[derive(Clone, Debug, PartialEq)]
pub struct Insert {
    /// The table.
    pub table: String,
    /// The columns that it gives values for, in lower case unless they were quoted; none named: all.
    pub columns: Vec<String>,
    /// What becomes of a row whose key is in the table already.
    pub on_duplicate: OnDuplicate,
    /// The columns of the key that `ON CONFLICT` names, empty if it names none; `None` without that clause.
    pub conflict_key: Option<Vec<String>>,
    /// The columns that `ON DUPLICATE KEY UPDATE` or `DO UPDATE` assigns, as in [`Update::assigned`], but for those that take the new
    /// row's value of their own.
    pub assigned: Vec<String>,
    /// The same, including those.
    pub(crate) updated: Vec<String>,
    /// Whether it has a RETURNING, for [`Insert::bind_returning`].
    pub returning: bool,
    /// What the columns of the table are qualified with; `None`: its name.
    pub(crate) alias: Option<Ident>,
    /// The whole statement, without an alias of the table.
    pub(crate) source: QueryText,
}

impl Insert {
    /// All columns that `ON DUPLICATE KEY UPDATE` or `DO UPDATE` assigns.
    #[doc(hidden)]
    #[must_use]
    pub fn updated_columns(&self) -> &[String] {
        &self.updated
    }

    /// What stands behind rows of plain literals, `ON ...` and RETURNING, with all that it depends on: the same text means the same. `None` if it
    /// has values that may be others the next time.
    #[must_use]
    pub fn behind_rows(&self) -> Option<String> {
        let rest = Literals::read(self.source.lexemes())?.rest;
        let is_value = |part| match part {
            Lexeme::Text(..) | Lexeme::Bytes(_) => true,
            Lexeme::Number(digits) => digits.len() > 1,
            _ => false,
        };
        let mut parts = rest;
        if parts.any(is_value) {
            return None;
        }
        let rest = rest.to_text();
        let alias = self.alias.as_ref().map(ToString::to_string).unwrap_or_default();
        Some(StoredSql::new(&format!("INTO {} AS {alias} {rest}", self.table), self.source.dialect()).encode())
    }
}

/// What becomes of a row whose key is in the table already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum OnDuplicate {
    /// It is an error.
    #[default]
    Refuse,
    /// `REPLACE INTO`: it takes the place of the row that is there.
    Replace,
    /// `ON DUPLICATE KEY UPDATE`, `ON CONFLICT ... DO UPDATE`: the row that is there is changed, by [`crate::bind_duplicate_update`].
    Update,
    /// `INSERT IGNORE`, `ON CONFLICT ... DO NOTHING`: it is left out.
    Skip,
}

/// `UPDATE table [AS alias] SET column = expression, ... [FROM tables] [WHERE condition]`, for [`crate::bind_update`].
#[derive(Clone, Debug, PartialEq)]
pub struct Update {
    /// The table.
    pub table: String,
    /// The columns that are assigned, each once, in lower case unless they were quoted: the table's may differ in case.
    pub assigned: Vec<String>,
    /// Whether the table is joined with others, so that a row may be there several times.
    pub joined: bool,
    /// Whether it has a RETURNING, for [`Update::bind_returning`].
    pub returning: bool,
    /// The qualifier of the table, if [`Update::with_resolved_target`] chose it.
    pub(crate) target: Option<Ident>,
    /// The whole statement.
    pub(crate) source: QueryText,
}

impl Update {
    /// Whether it has a LIMIT.
    #[must_use]
    pub fn has_limit(&self) -> bool {
        self.source
            .bound(|| Ok(matches!(self.source.dml_tree()?.0, sqlparser::ast::Statement::Update(tree) if tree.limit.is_some())))
            .unwrap_or(false)
    }

    /// Its shape and text, for [`crate::bind_shared_update`]; `None` if it is planned for each run.
    #[must_use]
    pub fn shape(&self) -> Option<(Shape, String)> {
        self.source.shape_of_change()
    }
}

impl Delete {
    /// Whether it has a LIMIT.
    #[must_use]
    pub fn has_limit(&self) -> bool {
        self.source
            .bound(|| Ok(matches!(self.source.dml_tree()?.0, sqlparser::ast::Statement::Delete(tree) if tree.limit.is_some())))
            .unwrap_or(false)
    }

    /// As [`Update::shape`].
    #[must_use]
    pub fn shape(&self) -> Option<(Shape, String)> {
        self.source.shape_of_change()
    }
}

/// `DELETE FROM table [AS alias] [USING tables] [WHERE condition]`, for [`crate::bind_delete`].
#[derive(Clone, Debug, PartialEq)]
pub struct Delete {
    /// The table.
    pub table: String,
    /// Whether it has a RETURNING, for [`Delete::bind_returning`].
    pub returning: bool,
    /// The whole statement.
    pub(crate) source: QueryText,
}

/// `MERGE INTO table [AS alias] USING source ON condition WHEN ...`, for [`crate::bind_merge`].
#[derive(Clone, Debug, PartialEq)]
pub struct Merge {
    /// The table.
    pub table: String,
    /// The columns that are assigned, as in [`Update::assigned`].
    pub assigned: Vec<String>,
    /// Whether a clause inserts rows.
    pub inserts: bool,
    /// For each of them the columns that it gives values for, as in [`Insert::columns`].
    pub inserted: Vec<Vec<String>>,
    /// Whether a clause deletes rows.
    pub deletes: bool,
    /// Whether it has a RETURNING, for [`Merge::bind_returning`].
    pub returning: bool,
    /// The whole statement.
    pub(crate) source: QueryText,
}

/// `ALTER TABLE`.
#[derive(Clone, Debug, PartialEq)]
pub struct Alter {
    /// The table.
    pub table: String,
    /// Whether a missing table is fine.
    pub if_exists: bool,
    /// What is changed.
    pub change: AlterTable,
    /// Further changes of the same statement.
    pub more: Vec<AlterTable>,
}

impl Alter {
    /// One change of a table.
    #[must_use]
    pub fn of(table: String, change: AlterTable) -> Alter {
        Alter { table, if_exists: false, change, more: vec![] }
    }
}

/// The keys that ALTER TABLE replaces. An empty list removes a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StorageKeys {
    /// `SORT KEY (column, ...)`.
    pub sort: Option<Vec<String>>,
    /// `SHARD KEY (column, ...)`.
    pub shard: Option<Vec<String>>,
}

/// A change of a table's definition.
#[derive(Clone, Debug, PartialEq)]
pub enum AlterTable {
    /// `ADD COLUMN IF NOT EXISTS`, `DROP COLUMN IF EXISTS`: nothing if the table is so already.
    IfNeeded(Box<AlterTable>),
    /// `ADD [COLUMN]`: it comes last, and holds its default in the rows that are there.
    AddColumn(ColumnDef),
    /// Sets, removes, pauses or resumes the TTL.
    Ttl(super::AlterTtl),
    /// `[CONVERT TO] COLLATE`.
    SetCollation {
        /// The new default collation.
        collation: stoa_plan::Collation,
        /// Whether the existing string columns get it too.
        convert: bool,
    },
    /// `DROP [COLUMN]`.
    DropColumn(String),
    /// `DROP [COLUMN]` in MySQL, which also removes the column from all keys.
    DropKeyedColumn(String),
    /// The changes of one clause, such as a new column with its key and position. The first decides [`AlterTable::IfNeeded`].
    Compound(Vec<AlterTable>),
    /// `FIRST`, `AFTER c`.
    MoveColumn {
        /// The column.
        column: String,
        /// The column before it, if any.
        after: Option<String>,
    },
    /// After [`AlterTable::Modify`]: the column's values are converted as by an assignment in this dialect, not by CAST.
    AssignValues(String, crate::Dialect),
    /// `AUTO_INCREMENT = n`.
    RestartAutoIncrement(i64),
    /// A column is redeclared without AUTO_INCREMENT.
    DropAutoIncrement(String),
    /// A column is declared with `SERIES TIMESTAMP`.
    SetSeriesTimestamp(String),
    /// `ALGORITHM = INSTANT` or `NOCOPY`: a warning if the statement reads or rewrites rows.
    ExpectOnline,
    /// The warning for a clause that is ignored.
    Notice(String),
    /// `RENAME COLUMN a TO b`, `CHANGE a b`.
    RenameColumn {
        /// Its name.
        from: String,
        /// Its new name.
        to: String,
    },
    /// `RENAME [TO | AS]`.
    RenameTable(String),
    /// `ADD PRIMARY KEY (a, b)`, `ADD UNIQUE KEY`.
    AddKeys(Vec<NewKey>),
    /// `ADD {INDEX | KEY}`, `CREATE INDEX`.
    AddIndex(stoa_plan::types::declarations::Key),
    /// A clause about keys, comments or options.
    Declare(super::Declare),
    /// `DROP CONSTRAINT`, of any kind.
    DropConstraint {
        /// Its name.
        name: String,
        /// Whether a missing one is fine.
        if_exists: bool,
    },
    /// `DROP {INDEX | KEY}`.
    DropIndex(String),
    /// `ADD [CONSTRAINT name] CHECK (condition)`.
    AddCheck(Check),
    /// `DROP CHECK`.
    DropCheck {
        /// Its name.
        name: String,
        /// Whether a missing one is fine.
        if_exists: bool,
    },
    /// `ALTER COLUMN c SET DEFAULT`: the text of the expression; `None`: `DROP DEFAULT`.
    SetDefault {
        /// The column.
        column: String,
        /// The new default.
        default: Option<String>,
    },
    /// `ALTER COLUMN c ADD GENERATED BY DEFAULT AS IDENTITY`.
    Number {
        /// The column.
        column: String,
        /// The sequence that it gets; without a name it has one of the column's.
        sequence: CreateSequence,
    },
    /// `ALTER COLUMN c SET NOT NULL`, `DROP NOT NULL`.
    SetNullable {
        /// The column.
        column: String,
        /// Whether it may hold NULLs from now on.
        nullable: bool,
    },
    /// `ALTER COLUMN c TYPE type [USING expression]`.
    SetType {
        /// The column.
        column: String,
        /// Its new type.
        ty: DataType,
        /// The type as it was written.
        sql_type: String,
        /// The text of what its rows become; otherwise they are cast.
        using: Option<String>,
    },
    /// `MODIFY c type ...`, `CHANGE a b type ...`: type, NULLs and default are those of the new definition.
    Modify {
        /// The column.
        column: String,
        /// What it becomes.
        to: Box<ColumnDef>,
    },
}

/// A new unique key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewKey {
    /// Its name; empty: none was given.
    pub name: String,
    /// Its columns.
    pub columns: Vec<String>,
}

impl NewKey {
    /// The name of the primary key.
    pub const PRIMARY: &str = "PRIMARY";
}

/// What `OPTIMIZE TABLE` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Optimize {
    /// Nothing behind the table: sorted runs are merged as far as it pays.
    Merge,
    /// `FULL`: all rows become one sorted run.
    Full,
    /// `FLUSH`: rows in memory become segments.
    Flush,
}
