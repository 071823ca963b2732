//! What a statement reports besides its result: affected rows, insert id and warnings.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use stoa_exec::write::IdRange;
use stoa_plan::Literal;

use super::Session;
use crate::Result;

/// The maximum number of warnings that a statement keeps, as MySQL's `max_error_count`.
const MAX_WARNINGS: usize = 1024;
/// MySQL's code for a condition without a code of its own.
pub(super) const UNKNOWN_CODE: u16 = 1105;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Diagnostics {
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

impl Session {
    /// How many rows the last statement changed, as MySQL counts them: a row that an INSERT replaced or updated counts twice.
    #[must_use]
    pub fn changed_rows(&self) -> u64 {
        self.diagnostics.lock().changed
    }

    /// How many rows the last statement inserted, updated, deleted, loaded or wrote to a file; `None`: it is none that does. A row that it
    /// replaced was deleted and inserted.
    #[must_use]
    pub fn affected_rows(&self) -> Option<u64> {
        self.diagnostics.lock().affected
    }

    /// How many rows the last statement matched and changed, if it was an UPDATE. Only a MySQL connection tells the two apart.
    #[must_use]
    pub fn updated_rows(&self) -> Option<(u64, u64)> {
        self.diagnostics.lock().updated
    }

    /// The first auto-increment value that the last statement generated, or else the last one that it stored.
    #[must_use]
    pub fn insert_id(&self) -> Option<i64> {
        let diagnostics = self.diagnostics.lock();
        diagnostics.generated.first().map(|ids| *ids.start()).or(diagnostics.assigned_id).or(diagnostics.explicit_id)
    }

    /// The first auto-increment value of the last successful statement that generated any; 0 if there was none.
    #[must_use]
    pub fn last_insert_id(&self) -> i64 {
        self.state.lock().last_insert_id
    }

    /// How many warnings the last statement raised.
    #[must_use]
    pub fn warning_count(&self) -> usize {
        self.diagnostics.lock().warnings.len()
    }

    /// Takes the warnings of the last statement.
    #[must_use]
    pub fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut self.diagnostics.lock().warnings)
    }

    /// Records the error that a MySQL client was sent, for SHOW ERRORS.
    pub fn record_error(&self, code: u16, message: &str) {
        self.state.lock().previous = Diagnostics { error: Some((code, message.to_owned())), ..Diagnostics::default() };
    }

    pub(super) fn warn(&self, warning: String) {
        let warnings = &mut self.diagnostics.lock().warnings;
        if warnings.len() < MAX_WARNINGS {
            warnings.push(warning);
        }
    }

    /// Adds the leader's warnings, except those already raised here. The leader runs statements as for a MySQL client; other clients
    /// find its notices in the message.
    pub(super) fn add_forwarded_warnings(&self, mut warnings: Vec<String>) {
        warnings.retain(|warning| self.mysql && !self.diagnostics.lock().warnings.contains(warning));
        for warning in warnings {
            self.warn(warning);
        }
    }

    pub(super) fn set_changed_rows(&self, rows: u64) {
        self.set_affected_rows(Some(rows));
    }

    pub(super) fn set_affected_rows(&self, rows: Option<u64>) {
        let mut diagnostics = self.diagnostics.lock();
        (diagnostics.affected, diagnostics.changed) = (rows, rows.unwrap_or(0));
    }

    /// Whether the client leaves rows that an update did not change out of the affected rows.
    pub(super) fn skips_unchanged_rows(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| !connection.found_rows)
    }

    /// Records an UPDATE; `unchanged` of its rows kept their values.
    pub(super) fn set_updated_rows(&self, updated: u64, unchanged: u64) {
        self.set_changed_rows(updated);
        let mut diagnostics = self.diagnostics.lock();
        diagnostics.updated = Some((updated, updated - unchanged));
        diagnostics.changed = if self.skips_unchanged_rows() { updated - unchanged } else { updated };
    }

    /// Records an upsert; `unchanged` of the updated rows kept their values.
    pub(super) fn set_upserted_rows(&self, inserted: u64, updated: u64, unchanged: u64) {
        self.set_changed_rows(inserted + updated);
        let found = if self.skips_unchanged_rows() { 0 } else { unchanged };
        self.diagnostics.lock().changed = inserted + 2 * (updated - unchanged) + found;
    }

    /// Called before each attempt of an INSERT, since a retry generates new values.
    pub(super) fn forget_generated_ids(&self) {
        let mut diagnostics = self.diagnostics.lock();
        diagnostics.generated.clear();
        diagnostics.allocated.clear();
        diagnostics.collided_id = None;
    }

    /// Takes over what another session did in place of this one.
    pub(super) fn changed_as(&self, other: &Session) {
        let diagnostics = other.diagnostics.lock().clone();
        *self.diagnostics.lock() = diagnostics;
    }

    pub(super) fn begin_statement(&self) {
        *self.diagnostics.lock() = Diagnostics::default();
    }

    /// Makes the statement the previous one. `rows` is the size of its result set.
    pub(super) fn end_statement(&self, rows: Option<u64>, ended: &Result<()>) {
        let mut diagnostics = self.diagnostics.lock().clone();
        diagnostics.found_rows = diagnostics.found_rows.or(rows);
        let mut state = self.state.lock();
        match (ended, diagnostics.generated.first()) {
            (Err(error), _) => diagnostics.error = Some((UNKNOWN_CODE, error.to_string())),
            (Ok(()), Some(ids)) => state.last_insert_id = *ids.start(),
            (Ok(()), None) => {}
        }
        state.found_rows = diagnostics.found_rows.unwrap_or(state.found_rows);
        state.previous = diagnostics;
    }
}
