//! The state of a session that outlasts a statement. Every protocol reads and changes it through [`Session`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stoa_plan::types::Charset;
use stoa_sql::{Dialect, Quoting, Reading, Zone};

use super::Session;
use super::diagnostics::Diagnostics;
use super::lock_tables::HeldLocks;
use super::named::NamedStatement;
use super::variables::Variables;
use crate::Result;
use crate::table_locks::NameLease;

/// See the module. The lock around it is never held while a statement runs.
#[derive(Default)]
pub(super) struct SessionState {
    pub variables: Variables,
    /// The embedding program forbids writes, and SQL cannot allow them again.
    pub forced_read_only: bool,
    /// Statements of PREPARE, by name.
    pub prepared: BTreeMap<String, Arc<NamedStatement>>,
    /// What the previous statement did.
    pub previous: Diagnostics,
    /// The result of the last PROFILE or EXPLAIN ANALYZE, as text and as JSON.
    pub profile: Option<[String; 2]>,
    /// The value of `found_rows()`.
    pub found_rows: u64,
    /// The value of `last_insert_id()`.
    pub last_insert_id: i64,
    pub locks: HeldLocks,
    /// The locks of `GET_LOCK`, and how often each was taken.
    pub named_locks: BTreeMap<String, (NameLease, i64)>,
    /// The stored functions and dependent views that were skipped, in lower case.
    pub skipped_objects: BTreeSet<String>,
}

/// The MySQL connection that a session belongs to.
pub struct ClientConnection {
    /// The value of `connection_id()`.
    pub id: u32,
    /// `user@host`.
    pub account: String,
    /// Whether affected rows include rows that an update left unchanged (`CLIENT_FOUND_ROWS`).
    pub found_rows: bool,
    /// The rows of SHOW STATUS.
    pub status: Box<dyn Fn() -> Vec<[String; 2]> + Send + Sync>,
}

impl Session {
    /// The same session, on a MySQL connection.
    #[must_use]
    pub fn with_connection(self, connection: ClientConnection) -> Session {
        Session { connection: Some(Arc::new(connection)), ..self }
    }

    /// A new session for the same client and current database: no transaction, temporary table, prepared statement or variable remains.
    #[must_use]
    pub fn reset(&self) -> Session {
        let Session { store, used, activity, mysql, clients, connection, access, .. } = self.clone();
        let session = Session { used, activity, mysql, clients, connection, access, ..Session::new(store) };
        session.set_read_only(self.state.lock().forced_read_only);
        session
    }

    /// Chooses the time zone of the session: a name such as `Europe/Berlin`, an offset such as `+02:00`, or `SYSTEM`, which is UTC.
    ///
    /// # Errors
    /// If there is no such zone.
    pub fn set_time_zone(&self, name: &str) -> Result<()> {
        self.state.lock().variables.set("time_zone", Some(name)).map(drop)
    }

    /// Whether results and files have native lists, structs, maps, UUIDs and zoned timestamps: the `native_types` variable.
    #[must_use]
    pub fn native_types(&self) -> bool {
        self.state.lock().variables.effective.native_types
    }

    pub(super) fn zone(&self) -> Zone {
        self.state.lock().variables.effective.zone
    }

    /// How `sql_mode` has a MySQL client's quotes read.
    #[must_use]
    pub fn quoting(&self) -> Quoting {
        self.state.lock().variables.effective.quoting
    }

    /// The MySQL dialect with the session's `sql_mode`.
    #[must_use]
    pub fn mysql_dialect(&self) -> Dialect {
        let dialect = self.state.lock().variables.effective.dialect;
        if dialect != dialect.at_level_0() && self.has_level_0_nodes() { dialect.at_level_0() } else { dialect }
    }

    /// How a MySQL client's statements are read.
    #[must_use]
    pub fn reading(&self) -> Reading {
        let effective = &self.state.lock().variables.effective;
        Reading { quoting: effective.quoting, version: effective.version, charset: effective.client_charset }
    }

    /// Starts with the character set of the client's handshake, if `client_charset_handshake` is on.
    pub fn use_handshake_charset(&self, charset: Charset) {
        let variables = &mut self.state.lock().variables;
        if charset == Charset::Latin1 && variables.get("client_charset_handshake").is_ok_and(|value| value == "ON") {
            for name in ["character_set_client", "character_set_connection", "character_set_results"] {
                // Both the name and the value are valid.
                let _ = variables.set(name, Some("latin1"));
            }
        }
    }

    /// `character_set_results`.
    #[must_use]
    pub fn result_charset(&self) -> Charset {
        self.state.lock().variables.effective.result_charset
    }

    /// The time that `SET timestamp` has fixed, in microseconds since 1970.
    pub(crate) fn timestamp(&self) -> Option<i64> {
        self.state.lock().variables.effective.timestamp
    }
}
