//! The kinds of catalog objects that store rows.

use stoa_schema::names::TableName;

use super::TableDef;

/// What a stored table is to SQL. Storage, replication and backups treat all kinds alike.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TableKind {
    /// An ordinary table.
    #[default]
    Table,
    /// The state of a sequence: one row of BIGINT columns.
    Sequence {
        /// Whether it belongs to a column and is dropped with it.
        owned: bool,
    },
    /// The offsets and errors of the pipeline in [`TableDef::pipeline`].
    Pipeline,
    /// The entries of a global unique key of another table, on a cluster.
    GlobalKey,
    /// The idempotency keys of the loads into the tables of a database.
    IngestKeys,
}

impl TableDef {
    /// What it is to SQL.
    #[must_use]
    pub fn kind(&self) -> TableKind {
        self.layout.kind
    }

    /// The same definition as another kind.
    #[must_use]
    pub fn with_kind(mut self, kind: TableKind) -> TableDef {
        self.layout.kind = kind;
        self
    }

    /// See [`TableName::is_dropped`].
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        TableName::decode(&self.name).is_dropped()
    }

    /// See [`TableName::is_temporary`]. Any kind can be temporary.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        TableName::decode(&self.name).is_temporary()
    }
}
