//! The only way for the binder to read the session: its settings, its variables and the time.

use stoa_plan::Literal;

use super::zones;
use crate::{Catalog, Dialect, SessionNames, SqlError, Variable};

/// The settings that a part of a statement is bound with, and whether the plan depends on values that change between statements.
pub(super) struct Settings<'a> {
    /// The dialect of the statement, or of the view or expression in it that is being bound.
    pub(super) dialect: Dialect,
    /// The `native_types` setting of the session, or of the view or stored expression that is being bound.
    pub(super) native_types: bool,
    /// Whether the statement changes rows.
    pub(super) changes: bool,
    catalog: &'a dyn Catalog,
    now: i64,
    timeless: bool,
}

impl<'a> Settings<'a> {
    /// Also sets the time zone of the casts that this thread binds.
    pub(super) fn new(catalog: &'a dyn Catalog, dialect: Dialect) -> Self {
        zones::begin(catalog.session().zone);
        let now = catalog.timestamp().unwrap_or_else(|| chrono::Utc::now().timestamp_micros());
        Settings { dialect, native_types: catalog.native_types(), changes: false, catalog, now, timeless: true }
    }

    /// When the statement began, in microseconds since 1970. A plan that contains it must be marked as single-use.
    pub(super) fn now(&self) -> i64 {
        self.now
    }

    pub(super) fn set_now(&mut self, now: i64) {
        self.now = now;
    }

    /// The user, the database and the time zone.
    pub(super) fn session(&self) -> SessionNames {
        self.catalog.session()
    }

    /// The current value of a variable. Marks the plan as single-use.
    pub(super) fn variable(&mut self, variable: &Variable) -> Result<Literal, SqlError> {
        self.mark_single_use();
        self.catalog.variable(variable)
    }

    /// See [`Catalog::keeps_result_types`].
    pub(super) fn keeps_result_types(&self) -> bool {
        self.catalog.keeps_result_types()
    }

    /// See [`Catalog::has_sequences`].
    pub(super) fn has_sequences(&self) -> bool {
        self.catalog.has_sequences()
    }

    /// Records that binding the statement again may give another plan, or that the plan calls a volatile function.
    pub(super) fn mark_single_use(&mut self) {
        self.timeless = false;
    }

    /// Whether the plan is the same whenever the statement is bound.
    pub(super) fn is_timeless(&self) -> bool {
        self.timeless
    }
}
