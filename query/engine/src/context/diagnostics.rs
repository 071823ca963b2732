//! What a statement reports besides its result: affected rows, insert id and warnings.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use stoa_exec::write::IdRange;
use stoa_plan::Literal;

use super::Context;
use crate::Result;
use crate::history::Ran;

/// The maximum number of warnings that a statement keeps, as MySQL's `max_error_count`.
const MAX_WARNINGS: usize = 1024;

/// MySQL's code for a condition without a code of its own.
pub(crate) const UNKNOWN_CODE: u16 = 1105;

/// What one statement did.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// `None` if the statement is not one that changes rows.
    pub affected: Option<u64>,
    /// Affected rows as MySQL counts them.
    pub changed: u64,
    /// The rows that an UPDATE matched, and those that it changed.
    pub updated: Option<(u64, u64)>,
    /// Rows of the result; `None` if the statement has no result set.
    pub found_rows: Option<u64>,
    /// The auto-increment values that were generated, in order.
    pub generated: Vec<RangeInclusive<i64>>,
    /// All generated values, written or not, with the ordinals of their columns.
    pub allocated: Vec<(usize, IdRange)>,
    /// The generated value that last restarted the statement.
    pub collided_id: Option<i64>,
    /// The auto-increment value of the last row that had its own.
    pub explicit_id: Option<i64>,
    /// The last argument of `LAST_INSERT_ID(value)`.
    pub assigned_id: Option<i64>,
    /// The values that user variables had before `:=` changed them.
    pub overwritten: BTreeMap<String, Literal>,
    pub warnings: Vec<String>,
    /// The MySQL code and the message.
    pub error: Option<(u16, String)>,
}

/// What remains of earlier statements.
#[derive(Default)]
pub(crate) struct Earlier {
    pub previous: Report,
    /// The result of the last PROFILE or EXPLAIN ANALYZE, as text and as JSON.
    pub profile: Option<[String; 2]>,
    /// The value of `found_rows()`.
    pub found_rows: u64,
    /// The value of `last_insert_id()`.
    pub last_insert_id: i64,
}

/// See the module.
#[derive(Clone, Default)]
pub(crate) struct Diagnostics {
    current: Arc<Mutex<Report>>,
    earlier: Arc<Mutex<Earlier>>,
    /// What the last query did, if it took some time.
    pub ran: Arc<Mutex<Option<Ran>>>,
}

impl Diagnostics {
    /// Of the statement that runs, or ran last.
    pub fn current(&self) -> MutexGuard<'_, Report> {
        self.current.lock()
    }

    pub fn earlier(&self) -> MutexGuard<'_, Earlier> {
        self.earlier.lock()
    }

    /// For a statement that runs beside others of the session.
    pub fn apart(&self) -> Diagnostics {
        Diagnostics { earlier: self.earlier.clone(), ..Diagnostics::default() }
    }

    /// How many rows the last statement inserted, updated, deleted, loaded or wrote to a file; `None`: it is none that does. A row that it
    /// replaced was deleted and inserted.
    pub(crate) fn affected_rows(&self) -> Option<u64> {
        self.current().affected
    }

    /// The first auto-increment value of the last successful statement that generated any; 0 if there was none.
    pub(crate) fn last_insert_id(&self) -> i64 {
        self.earlier().last_insert_id
    }

    pub(crate) fn warn(&self, warning: String) {
        let warnings = &mut self.current().warnings;
        if warnings.len() < MAX_WARNINGS {
            warnings.push(warning);
        }
    }

    pub(crate) fn set_changed_rows(&self, rows: u64) {
        self.set_affected_rows(Some(rows));
    }

    pub(crate) fn set_affected_rows(&self, rows: Option<u64>) {
        let mut diagnostics = self.current();
        (diagnostics.affected, diagnostics.changed) = (rows, rows.unwrap_or(0));
    }

    /// Called before each attempt of an INSERT, since a retry generates new values.
    pub(crate) fn forget_generated_ids(&self) {
        let mut diagnostics = self.current();
        diagnostics.generated.clear();
        diagnostics.allocated.clear();
        diagnostics.collided_id = None;
    }

    /// Takes over what another session did in place of this one.
    pub(crate) fn changed_as(&self, other: &Diagnostics) {
        let diagnostics = other.current().clone();
        *self.current() = diagnostics;
    }

    pub(crate) fn begin_statement(&self) {
        *self.current() = Report::default();
    }

    /// Makes the statement the previous one. `rows` is the size of its result set.
    pub(crate) fn end_statement(&self, rows: Option<u64>, ended: &Result<()>) {
        let mut diagnostics = self.current().clone();
        diagnostics.found_rows = diagnostics.found_rows.or(rows);
        let mut state = self.earlier();
        match (ended, diagnostics.generated.first()) {
            (Err(error), _) => diagnostics.error = Some((UNKNOWN_CODE, error.to_string())),
            (Ok(()), Some(ids)) => state.last_insert_id = *ids.start(),
            (Ok(()), None) => {}
        }
        state.found_rows = diagnostics.found_rows.unwrap_or(state.found_rows);
        state.previous = diagnostics;
    }
}

impl Context {
    /// Adds the leader's warnings, except those already raised here. The leader runs statements as for a MySQL client; other clients
    /// find its notices in the message.
    pub(crate) fn add_forwarded_warnings(&self, mut warnings: Vec<String>) {
        warnings.retain(|warning| self.client.mysql && !self.diagnostics.current().warnings.contains(warning));
        for warning in warnings {
            self.diagnostics.warn(warning);
        }
    }

    /// Whether the client leaves rows that an update did not change out of the affected rows.
    fn skips_unchanged_rows(&self) -> bool {
        self.client.connection.as_ref().is_some_and(|connection| !connection.found_rows)
    }

    /// Records an UPDATE; `unchanged` of its rows kept their values.
    pub(crate) fn set_updated_rows(&self, updated: u64, unchanged: u64) {
        self.diagnostics.set_changed_rows(updated);
        let mut diagnostics = self.diagnostics.current();
        diagnostics.updated = Some((updated, updated - unchanged));
        diagnostics.changed = if self.skips_unchanged_rows() { updated - unchanged } else { updated };
    }

    /// Records an upsert; `unchanged` of the updated rows kept their values.
    pub(crate) fn set_upserted_rows(&self, inserted: u64, updated: u64, unchanged: u64) {
        self.diagnostics.set_changed_rows(inserted + updated);
        let found = if self.skips_unchanged_rows() { 0 } else { unchanged };
        self.diagnostics.current().changed = inserted + 2 * (updated - unchanged) + found;
    }
}
