//! The only way for the binder to read the session: its settings, its variables and the time.

use stoa_plan::functions::{Function, Volatility};
use stoa_plan::{DataType, Literal, Value};

use super::conversion::Moment;
use super::zones;
use crate::parameters::{Input, Read};
use crate::{Catalog, Dialect, SessionNames, SqlError, Variable};

/// The settings that a part of a statement is bound with, and the values of the session that it has read.
#[allow(clippy::struct_excessive_bools)]
pub(super) struct Settings<'a> {
    /// The dialect of the statement, or of the view or expression in it that is being bound.
    pub(super) dialect: Dialect,
    /// The `native_types` setting of the session, or of the view or stored expression that is being bound.
    pub(super) native_types: bool,
    /// Whether the statement changes rows.
    pub(super) changes: bool,
    /// Whether the result becomes a new table or a file.
    pub(super) stores_result: bool,
    /// Whether a row policy is being bound, which must not depend on anything that the session can set.
    pub(super) in_policy: bool,
    catalog: &'a dyn Catalog,
    now: i64,
    reads: Vec<Read>,
    /// The plan has values that depend on more than its rows and `reads`.
    varies: bool,
}

/// The time of a statement that begins now.
pub(super) fn now(session: &dyn Catalog) -> i64 {
    session.timestamp().unwrap_or_else(|| chrono::Utc::now().timestamp_micros())
}

/// The value of an input in a statement that began at `now`.
pub(super) fn read(session: &dyn Catalog, input: &Input, now: i64) -> Result<Literal, SqlError> {
    let (ty, value) = match input {
        Input::Time => (DataType::Timestamp, Value::Int(now)),
        Input::Variable(variable) => return session.variable(variable),
        Input::User => (DataType::Utf8, session.session().user.map_or(Value::Null, Value::Str)),
        Input::AccountName => (DataType::Utf8, session.account_name().map_or(Value::Null, Value::Str)),
        Input::Role => (DataType::Utf8, Value::Str(session.current_role())),
        Input::LastInsertId => (DataType::Int64, session.last_insert_id().map_or(Value::Null, Value::Int)),
    };
    Ok(Literal { ty, value })
}

impl<'a> Settings<'a> {
    /// Also sets the time zone of the casts that this thread binds.
    pub(super) fn new(catalog: &'a dyn Catalog, dialect: Dialect) -> Self {
        zones::begin(catalog.session().zone);
        let native_types = catalog.native_types();
        Settings {
            dialect,
            native_types,
            changes: false,
            stores_result: false,
            in_policy: false,
            catalog,
            now: now(catalog),
            reads: vec![],
            varies: false,
        }
    }

    /// When the statement began, in microseconds since 1970.
    pub(super) fn now(&mut self) -> i64 {
        self.note((Input::Time, Literal { ty: DataType::Timestamp, value: Value::Int(self.now) }));
        self.now
    }

    pub(super) fn set_now(&mut self, now: i64) {
        self.now = now;
    }

    /// Begins the row policies of a table, and returns the settings around them. `clock` replaces the time of the statement.
    pub(super) fn enter_policies(&mut self, clock: Option<i64>) -> Settings<'a> {
        if let Some(parameters) = clock.and(self.catalog.parameters()) {
            parameters.mark_single_use();
        }
        let (reads, now) = (std::mem::take(&mut self.reads), clock.unwrap_or(self.now));
        let own = Settings { changes: false, stores_result: false, in_policy: true, varies: false, now, reads, ..*self };
        std::mem::replace(self, own)
    }

    /// Restores the result of [`Settings::enter_policies`].
    pub(super) fn leave_policies(&mut self, mut outside: Settings<'a>) {
        // The policies that apply are not among the reads.
        outside.reads = std::mem::take(&mut self.reads);
        outside.varies |= !outside.in_policy;
        *self = outside;
    }

    /// Whether values depend on more than the rows and the reads; within row policies, whether theirs do.
    pub(super) fn varies(&self) -> bool {
        self.varies
    }

    /// The database and the time zone, which are part of the key of a cached plan. The user is an [`Input`].
    pub(super) fn session(&self) -> SessionNames {
        SessionNames { user: None, zone: zones::current(), ..self.catalog.session() }
    }

    /// The current value of an input.
    pub(super) fn input(&mut self, input: Input) -> Result<Literal, SqlError> {
        let input = match input {
            Input::User | Input::Variable(Variable::Account) if self.in_policy => Input::AccountName,
            Input::Variable(_) | Input::LastInsertId if self.in_policy => {
                return Err(SqlError::unsupported("a variable or session state in a row policy"));
            }
            input => input,
        };
        let value = read(self.catalog, &input, self.now).inspect_err(|_| self.mark_single_use())?;
        self.note((input, value.clone()));
        Ok(value)
    }

    /// Refuses `current_role()` in an expression that is bound without the roles of a session.
    pub(super) fn check_knows_roles(&self) -> Result<(), SqlError> {
        match self.catalog.refuses_functions() {
            Some(place) if !self.in_policy => Err(SqlError::unsupported(format!("current_role() in {place}"))),
            _ => Ok(()),
        }
    }

    /// The current value of a variable.
    pub(super) fn variable(&mut self, variable: &Variable) -> Result<Literal, SqlError> {
        self.input(Input::Variable(variable.clone()))
    }

    fn note(&mut self, read: Read) {
        if let Some(parameters) = self.catalog.parameters() {
            parameters.record().guards.push(read.clone());
        }
        self.reads.push(read);
    }

    pub(super) fn reads(&self) -> &[Read] {
        &self.reads
    }

    /// The inputs that were read, if nothing else can change the plan's values.
    pub(super) fn into_reads(self) -> Option<Vec<Read>> {
        (!self.varies).then_some(self.reads)
    }

    pub(super) fn moment(&self) -> Moment<'a> {
        Moment { session: self.catalog, now: self.now }
    }

    /// Whether values of the session may become parameters.
    pub(super) fn has_parameters(&self) -> bool {
        self.catalog.parameters().is_some()
    }

    /// See [`Catalog::keeps_result_types`].
    pub(super) fn keeps_result_types(&self) -> bool {
        self.catalog.keeps_result_types()
    }

    /// See [`Catalog::has_sequences`].
    pub(super) fn has_sequences(&self) -> bool {
        self.catalog.has_sequences()
    }

    /// Whether [`Input::LastInsertId`] exists.
    pub(super) fn has_insert_ids(&self) -> bool {
        self.catalog.last_insert_id().is_some()
    }

    /// Notes a function that the executor evaluates.
    pub(super) fn note_call(&mut self, function: Function) {
        match function.signature().volatility {
            Volatility::Immutable => {}
            Volatility::Volatile if !function.uses_sequence() => self.varies = true,
            _ => self.mark_single_use(),
        }
    }

    /// Notes a value that differs between databases or releases, but not between the executions of a cached plan.
    pub(super) fn note_context(&mut self) {
        self.varies = true;
    }

    /// Records that binding the statement again may give another plan, or that running it needs the session.
    pub(super) fn mark_single_use(&mut self) {
        self.varies = true;
        if let Some(parameters) = self.catalog.parameters() {
            parameters.mark_single_use();
        }
    }

    /// Whether the plan gives the same values for the same rows in every session and at any time.
    pub(super) fn is_immutable(&self) -> bool {
        !self.varies && self.reads.is_empty()
    }
}
