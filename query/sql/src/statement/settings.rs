//! Statements that change global settings.

use crate::Assignment;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingsStatement {
    /// A SET with at least one global item.
    Set {
        /// All items. The global ones are [`Assignment::System`].
        assignments: Vec<Assignment>,
        /// The scope of each; `None` for the session.
        scopes: Vec<Option<GlobalScope>>,
    },
    /// `RESET PERSIST [[IF EXISTS] name]`.
    ResetPersist {
        /// The setting; otherwise all.
        name: Option<String>,
        /// Whether it need not be persisted.
        if_exists: bool,
    },
}

/// When a global value applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GlobalScope {
    /// Until the next start.
    Global,
    /// From now on.
    Persist,
    /// From the next start on.
    PersistOnly,
}
