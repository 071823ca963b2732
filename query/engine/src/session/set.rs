//! Statements that read or change the session state: SET, SHOW VARIABLES, SHOW WARNINGS.

use std::time::UNIX_EPOCH;

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::{Collation, DataType, Literal, Value};
use stoa_sql::{
    Assignment, Catalog, OfSession, QueryText, SessionList, Setting, SqlError, Statement, SystemTable, TableInfo, Variable,
    Wanted,
};

use super::diagnostics::{Diagnostics, UNKNOWN_CODE};
use super::open::Open;
use super::variables::{self, integer, string};
use super::{Out, Outcome, Session, Workload};
use crate::information_schema::COLLATION;
use crate::{Error, Result};

/// Whether a variable changes the meaning of SQL text, which nodes at feature level 0 would not follow.
fn is_dialect_switch(name: &str) -> bool {
    name.starts_with("mysql_") && !matches!(name, "mysql_skip_stored_programs" | "mysql_table_locks")
}

impl Session {
    pub(super) fn run_of_session(
        &self,
        statement: &OfSession,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        let message = match statement {
            OfSession::Prepare { name, text } => self.prepare_named(name, stoa_sql::Source::of(text))?,
            OfSession::PrepareFrom { name, text } => self.prepare_from(name, text, cancel)?,
            OfSession::Execute { name, values, arguments } => {
                return self.execute_named(name, (values, arguments.as_ref()), cancel, progress, out);
            }
            OfSession::Deallocate { name } => self.deallocate(name.as_deref())?,
            OfSession::Set(assignments) => {
                assignments.iter().try_for_each(|assignment| self.assign(assignment, cancel))?;
                // MySQL clients ask for warnings; others only see the message.
                let warnings = self.diagnostics.lock().warnings.clone();
                if self.mysql { String::new() } else { [vec!["set".to_owned()], warnings].concat().join("; ") }
            }
            OfSession::Scoped { database, settings, text } => {
                let session = database.as_ref().map_or_else(|| Ok(self.clone()), |name| self.on_database(name))?;
                return self.with_settings(settings, cancel, || session.run_all(text, cancel, progress, out));
            }
            OfSession::Show { list, query } => {
                // Looking at the session does not clear its warnings.
                let Diagnostics { warnings, error, .. } = self.state.lock().previous.clone();
                *self.diagnostics.lock() = Diagnostics { warnings, error, ..Diagnostics::default() };
                let plan = self.physical(stoa_sql::bind_query(query, &List(self, self.list(*list)))?)?;
                return out.stream(|sink| self.read_committed(&plan, cancel, progress, sink));
            }
            OfSession::Ignored(warning) => {
                warning.iter().for_each(|warning| self.warn((*warning).to_owned()));
                String::new()
            }
            OfSession::ShowProfile { json } => return out.send(super::explain::last_profile(self, *json)?),
            OfSession::Locking(locking) => self.run_locking(locking, cancel).map(|()| String::new())?,
            OfSession::StoredProgram(program) => self.skip_program(program, cancel).map(|()| String::new())?,
            OfSession::Nothing(message) => message.clone(),
        };
        out.send(Outcome::Done(message))
    }

    fn assign(&self, assignment: &Assignment, cancel: &CancelToken) -> Result<()> {
        self.diagnostics.lock().overwritten.clear();
        match assignment {
            Assignment::Into(names, query) => self.select_into(names, query, cancel),
            Assignment::User(name, query) => {
                let value = self.user_value(self.evaluate(query, cancel)?.swap_remove(0))?;
                self.state.lock().variables.set_user(name, value)
            }
            Assignment::System(name, Setting::Default) => self.set_variable(name, None, cancel),
            Assignment::System(name, Setting::Constant(value)) => self.set_variable(name, Some(value), cancel),
            Assignment::System(name, Setting::Expression(query)) => {
                let value =
                    array_value_to_string(self.single_row(query, cancel)?.column(0), 0).map_err(stoa_exec::Error::from)?;
                self.set_variable(name, Some(&value), cancel)
            }
            Assignment::NamesCollation(name) => self.set_names_collation(name, cancel),
            Assignment::Local(name, value) => {
                let before = self.state.lock().variables.outside_transaction(name)?;
                self.assign(&Assignment::System(name.clone(), value.clone()), cancel)?;
                self.state.lock().variables.locals.extend([before]);
                if !self.writes_in_transaction() {
                    self.warn("SET LOCAL has no effect outside a transaction".to_owned());
                }
                Ok(())
            }
            Assignment::Global(name) if name == "gtid_purged" || name == "gtid_slave_pos" => {
                self.warn(format!("{name} is ignored: Stoa cannot replicate from MySQL"));
                Ok(())
            }
            Assignment::Global(name) => {
                let message = format!("variable '{name}' cannot be set globally: use SET SESSION");
                Err(Error::Known(Cause::ReadOnlyVariable, message))
            }
            Assignment::TransactionIsolation(level) => self.set_transaction_isolation(*level),
            Assignment::TransactionReadOnly(read_only) => self.set_transaction_read_only(*read_only),
        }
    }

    /// A value as a user variable holds it. Integers are BIGINT like literals, and MySQL's variables have only numbers and strings.
    pub(super) fn user_value(&self, Literal { ty, value }: Literal) -> Result<Literal> {
        Ok(match value {
            Value::Null => Literal { ty: DataType::Null, value },
            Value::Int(value) if ty.is_numeric() => integer(value),
            Value::UInt(value) => variables::unsigned(value),
            Value::Bool(value) if self.mysql => integer(value.into()),
            Value::Str(value) if self.mysql => string(value),
            Value::Int(count) if self.mysql => {
                let time = stoa_sql::array_of(&Literal { ty, value: Value::Int(count) }).map_err(stoa_exec::Error::from)?;
                if let Some(text) = stoa_files::mysql_time_text(&time) {
                    return Ok(string(text));
                }
                let value = stoa_sql::cast_value(value, ty, DataType::Utf8, false).map_err(stoa_exec::Error::from)?;
                Literal { ty: DataType::Utf8, value }
            }
            _ => Literal { ty, value },
        })
    }

    /// Drivers name MySQL's default collation on every connect, which must not change the results of a server that compares bytes.
    fn set_names_collation(&self, name: &str, cancel: &CancelToken) -> Result<()> {
        const DEFAULTS: [&str; 4] = ["utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb3_general_ci", "utf8_general_ci"];
        if self.server_collation().is_some() || !DEFAULTS.iter().any(|default| name.eq_ignore_ascii_case(default)) {
            return self.set_variable("collation_connection", Some(name), cancel);
        }
        self.warn(format!("COLLATE {name} is ignored, so literals stay case-sensitive: use SET collation_connection"));
        Ok(())
    }

    fn set_variable(&self, name: &str, value: Option<&str>, cancel: &CancelToken) -> Result<()> {
        if name == "autocommit" {
            return self.set_autocommit(variables::normalized(name, value)? == "ON", cancel);
        }
        if let ("resource_pool", Some(pool)) = (name, value) {
            self.check_pool_choice(pool)?;
        }
        let warning = self.state.lock().variables.set(name, value).map_err(|error| match error {
            Error::Known(kind @ Cause::UnknownVariable, _) if !self.mysql => {
                Error::Known(kind, format!("unknown setting: {name}"))
            }
            error => error,
        })?;
        warning.into_iter().for_each(|warning| self.warn(warning));
        if (is_dialect_switch(name) || name.starts_with("collation_") || name == "sql_require_primary_key")
            && self.has_level_0_nodes()
        {
            self.warn(format!("variable '{name}' has no effect until all nodes are upgraded"));
        } else if name == "collation_connection" && !self.mysql {
            self.warn("variable 'collation_connection' has no effect outside the MySQL protocol: use COLLATE".to_owned());
        }
        if name.ends_with("_isolation") && self.in_transaction() {
            self.warn("the open transaction keeps its isolation level".to_owned());
        }
        Ok(())
    }

    /// Runs a statement with other values of some system variables.
    fn with_settings(&self, settings: &[Assignment], cancel: &CancelToken, run: impl FnOnce() -> Result<()>) -> Result<()> {
        let current = |setting: &Assignment| match setting {
            Assignment::System(name, _) if name != "autocommit" => {
                Ok((name.clone(), self.state.lock().variables.get(name)?.to_owned()))
            }
            _ => Err(Error::Invalid("SET STATEMENT supports only session variables other than autocommit".into())),
        };
        let before = settings.iter().map(current).collect::<Result<Vec<_>>>()?;
        let ran = settings.iter().try_for_each(|setting| self.assign(setting, cancel)).and_then(|()| run());
        let variables = &mut self.state.lock().variables;
        before.iter().try_for_each(|(name, value)| variables.set(name, Some(value)).map(drop)).and(ran)
    }

    /// The values of the expressions of a SET or EXECUTE.
    pub(super) fn evaluate(&self, query: &QueryText, cancel: &CancelToken) -> Result<Vec<Literal>> {
        Session::first_values(&self.single_row(query, cancel)?)
    }

    pub(super) fn first_values(row: &RecordBatch) -> Result<Vec<Literal>> {
        let values = row.columns().iter().zip(row.schema_ref().fields()).map(|(column, field)| {
            let ty = DataType::from_field(field).unwrap_or(DataType::Utf8);
            let column = arrow::compute::cast(column, &ty.to_arrow());
            let value = column.and_then(|column| stoa_sql::value_at(&column, 0)).map_err(stoa_exec::Error::from)?;
            Ok(Literal { ty, value })
        });
        values.collect()
    }

    fn single_row(&self, query: &QueryText, cancel: &CancelToken) -> Result<RecordBatch> {
        let (mut row, mut count) = (None, 0);
        let mut each = |outcome| {
            let (Outcome::Rows { batches, .. } | Outcome::More(batches)) = outcome else { return Ok(()) };
            for batch in batches.into_iter().filter(|batch| batch.num_rows() > 0 && batch.num_columns() > 0) {
                count += batch.num_rows();
                row = Some(batch);
            }
            Ok(())
        };
        // The SET that restores a session after a failover must work although the transaction is lost.
        let is_lost = matches!(&*self.open.lock(), Some(Open::Lost(_)));
        let session = if is_lost { &self.with_own_transaction() } else { self };
        self.limit(Workload::reading(query.table_references()), cancel, |cancel| {
            session.dispatch(&Statement::Query(query.clone()), query.sql(), cancel, &self.progress(), &mut Out::new(&mut each))
        })?;
        row.filter(|_| count == 1)
            .ok_or_else(|| Error::Known(Cause::SeveralRows, format!("expected one value, got {count} rows")))
    }

    /// A system variable as SHOW VARIABLES prints it.
    fn setting(&self, name: &str) -> Result<String> {
        Ok(match name {
            "autocommit" => if self.autocommit() { "ON" } else { "OFF" }.to_owned(),
            "collation_database" => self.default_collation(&*self.here().store).map_or(COLLATION, Collation::name).to_owned(),
            "collation_connection" if !self.mysql || self.has_level_0_nodes() => COLLATION.to_owned(),
            "collation_server" if self.has_level_0_nodes() => COLLATION.to_owned(),
            _ if is_dialect_switch(name) && self.has_level_0_nodes() => "OFF".to_owned(),
            "error_count" => self.conditions(SessionList::Errors).len().to_string(),
            "identity" | "last_insert_id" => self.last_insert_id().to_string(),
            "timestamp" if self.timestamp().is_none() => {
                (UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as f64 / 1e6).to_string()
            }
            "resource_pool" => self.pool_name(),
            "transaction_isolation" | "tx_isolation" => self.reported_isolation().name().to_owned(),
            "warning_count" => self.conditions(SessionList::Warnings).len().to_string(),
            _ => self.state.lock().variables.get(name)?.to_owned(),
        })
    }

    /// The value that a new session has.
    fn global_setting(&self, name: &str) -> Result<String> {
        let initial = self.state.lock().variables.initial(name)?;
        let is_changed = name == "autocommit" || self.state.lock().variables.get(name)? != initial;
        if is_changed { Ok(initial) } else { self.setting(name) }
    }

    /// The value that the binder takes for a variable.
    pub(crate) fn variable(&self, variable: &Variable) -> std::result::Result<Literal, SqlError> {
        if let Some(value) = self.forwarded_value(variable) {
            return Ok(value);
        }
        let null = Literal { ty: DataType::Null, value: Value::Null };
        Ok(match (variable, &self.connection) {
            (Variable::User(name), _) => self.state.lock().variables.user(name).cloned().unwrap_or(null),
            (Variable::System(name) | Variable::Global(name), _) => {
                let value = if matches!(variable, Variable::Global(_)) { self.global_setting(name) } else { self.setting(name) };
                let value = value.and_then(|value| variables::typed(name, value));
                value.map_err(|error| SqlError { cause: error.cause(), ..SqlError::new(error.to_string()) })?
            }
            (Variable::ConnectionId, connection) => integer(connection.as_ref().map_or(0, |connection| connection.id.into())),
            (Variable::Account, Some(connection)) => string(connection.account.clone()),
            // Only clusters have other users.
            (Variable::Account, None) => string(self.view().session().user.unwrap_or_else(|| "root".to_owned())),
            (Variable::RowCount, _) => match &self.state.lock().previous {
                previous if previous.error.is_some() || previous.found_rows.is_some() && previous.affected.is_none() => {
                    integer(-1)
                }
                previous => variables::unsigned(previous.changed),
            },
            (Variable::FoundRows, _) => variables::unsigned(self.state.lock().found_rows),
        })
    }

    /// The rows of SHOW WARNINGS or SHOW ERRORS.
    fn conditions(&self, list: SessionList) -> Vec<Vec<Value>> {
        let previous = &self.state.lock().previous;
        let warnings =
            previous.warnings.iter().filter(|_| list == SessionList::Warnings).map(|text| ("Note", UNKNOWN_CODE, text));
        let all = warnings.chain(previous.error.iter().map(|(code, text)| ("Error", *code, text)));
        all.map(|(level, code, text)| vec![Value::Str(level.to_owned()), Value::Int(code.into()), Value::Str(text.clone())])
            .collect()
    }

    fn list(&self, list: SessionList) -> SystemTable {
        let text = |name: &str| (name.to_owned(), DataType::Utf8);
        let pairs: Vec<[String; 2]> = match list {
            SessionList::Variables => {
                variables::names().map(|name| [name.to_owned(), self.setting(name).unwrap_or_default()]).collect()
            }
            SessionList::GlobalVariables => {
                variables::names().map(|name| [name.to_owned(), self.global_setting(name).unwrap_or_default()]).collect()
            }
            SessionList::Status => self.connection.as_ref().map(|connection| (connection.status)()).unwrap_or_default(),
            SessionList::Optimizers => {
                let flag = |name: &str| (name.to_owned(), DataType::Bool);
                let rows = self.optimizer_options().disabled.membership().map(|(pass, disabled)| {
                    let [name, description] = [pass.name, pass.description].map(|text| Value::Str(text.to_owned()));
                    vec![name, Value::Bool(!disabled), Value::Bool(pass.required), description]
                });
                let columns = vec![text("name"), flag("enabled"), flag("required"), text("description")];
                return SystemTable { columns, rows: rows.collect() };
            }
            SessionList::Warnings | SessionList::Errors => {
                let rows = self.conditions(list);
                return SystemTable { columns: vec![text("Level"), ("Code".to_owned(), DataType::Int64), text("Message")], rows };
            }
        };
        let rows = pairs.into_iter().map(|pair| pair.map(Value::Str).to_vec()).collect();
        SystemTable { columns: vec![text("Variable_name"), text("Value")], rows }
    }
}

/// A catalog whose only table is a list of session state.
struct List<'a>(&'a Session, SystemTable);

impl Catalog for List<'_> {
    fn table(&self, _name: &str) -> Option<TableInfo> {
        None
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn names(&self) -> Vec<String> {
        vec![]
    }

    fn system_table(&self, name: &str, _wanted: &Wanted) -> std::result::Result<Option<SystemTable>, SqlError> {
        Ok((name == SessionList::TABLE).then(|| self.1.clone()))
    }

    fn variable(&self, variable: &Variable) -> std::result::Result<Literal, SqlError> {
        self.0.variable(variable)
    }
}
