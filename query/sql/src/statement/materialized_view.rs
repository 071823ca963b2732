//! Statements about materialized views.

use super::QueryText;

/// A statement about materialized views.
#[derive(Clone, Debug, PartialEq)]
pub enum MaterializedViewStatement {
    /// `CREATE MATERIALIZED VIEW`.
    Create {
        /// The view.
        name: String,
        /// Whether it replaces a materialized view of that name.
        or_replace: bool,
        /// Whether an existing view of that name is kept.
        if_not_exists: bool,
        /// Its query.
        query: QueryText,
    },
    /// `DROP MATERIALIZED VIEW`.
    Drop {
        /// The views.
        names: Vec<String>,
        /// Whether missing views are skipped.
        if_exists: bool,
    },
    /// `ALTER MATERIALIZED VIEW ... RENAME TO`.
    Rename {
        /// The view.
        name: String,
        /// Its new name.
        to: String,
        /// Whether a missing view is skipped.
        if_exists: bool,
    },
    /// `REFRESH MATERIALIZED VIEW`, which builds missing states and changes no result.
    Refresh {
        /// The view.
        name: String,
    },
}

impl MaterializedViewStatement {
    pub(super) fn names_mut(&mut self) -> Vec<&mut String> {
        match self {
            Self::Create { name, .. } | Self::Refresh { name } => vec![name],
            Self::Drop { names, .. } => names.iter_mut().collect(),
            Self::Rename { name, to, .. } => vec![name, to],
        }
    }
}
