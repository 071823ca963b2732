//! Statements that read or change the session state.

use crate::{IsolationLevel, Locking, QueryText, StoredProgram};

/// A statement that is about the session alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OfSession {
    /// `PREPARE name AS statement`.
    Prepare {
        /// The name of the statement.
        name: String,
        /// Its text.
        text: String,
    },
    /// `PREPARE name FROM string`.
    PrepareFrom {
        /// The name of the statement.
        name: String,
        /// A query for its text.
        text: QueryText,
    },
    /// `EXECUTE`.
    Execute {
        /// The name of the statement.
        name: String,
        /// The arguments as written.
        values: Vec<String>,
        /// A query with one column per argument, if there are any.
        arguments: Option<QueryText>,
    },
    /// `DEALLOCATE`.
    Deallocate {
        /// The name of the statement; otherwise all.
        name: Option<String>,
    },
    /// `SET`.
    Set(Vec<Assignment>),
    /// `USING database statement` and `SET STATEMENT assignments FOR statement`.
    Scoped {
        /// The current database while the statement runs.
        database: Option<String>,
        /// Settings while the statement runs.
        settings: Vec<Assignment>,
        /// The statement, which has no such prefix.
        text: String,
    },
    /// `SHOW VARIABLES`, `STATUS`, `WARNINGS` or `ERRORS`.
    Show {
        /// The rows.
        list: SessionList,
        /// A query over these rows, as the table [`SessionList::TABLE`].
        query: QueryText,
    },
    /// `SHOW PROFILE [JSON]`: the result of the session's last PROFILE.
    ShowProfile {
        /// Whether the answer is JSON.
        json: bool,
    },
    /// `LOCK TABLES`, `FLUSH TABLES WITH READ LOCK`, `UNLOCK TABLES`.
    Locking(Locking),
    /// DDL for a stored program, which is refused or skipped.
    StoredProgram(StoredProgram),
    /// A MySQL statement that has no effect, and the warning that it raises.
    Ignored(Option<&'static str>),
    /// What it asks for is so anyway; the message for people.
    Nothing(String),
}

impl Eq for QueryText {}

/// Session state that SHOW lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionList {
    /// System variables.
    Variables,
    /// The variables of a new session.
    GlobalVariables,
    /// Server counters.
    Status,
    /// Warnings and errors of the previous statement.
    Warnings,
    /// Errors of the previous statement.
    Errors,
    /// Optimizer passes.
    Optimizers,
}

impl SessionList {
    /// The name of the list in [`OfSession::Show`]'s query.
    pub const TABLE: &str = "session_list";
}

/// One item of a SET statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment {
    /// `@name = expression`: the lower-case name, and a query for the value.
    User(String, QueryText),
    /// `SELECT ... INTO @a, @b`. Without names it is `DO`, which discards the values.
    Into(Vec<String>, QueryText),
    /// `[SESSION] name = value`.
    System(String, Setting),
    /// `LOCAL name = value` for a timeout, which lasts until the transaction ends, as in PostgreSQL.
    Local(String, Setting),
    /// The COLLATE clause of SET NAMES.
    NamesCollation(String),
    /// `GLOBAL name = value` that changes no setting, such as the replication position in a dump.
    Global(String),
    /// `TRANSACTION READ ONLY` or `READ WRITE`, for the current or next transaction.
    TransactionReadOnly(bool),
    /// `TRANSACTION ISOLATION LEVEL`, for the current or next transaction.
    TransactionIsolation(IsolationLevel),
}

/// The new value of a system variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setting {
    /// `DEFAULT`.
    Default,
    /// A word, number or string; empty for NULL.
    Constant(String),
    /// A query for the value.
    Expression(QueryText),
}
