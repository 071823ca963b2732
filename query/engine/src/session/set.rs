//! Statements that read or change the session state: SET, SHOW VARIABLES, SHOW WARNINGS.

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::{DataType, Literal};
use stoa_sql::{Assignment, OfSession, QueryText, Setting, Statement};

use super::{Dispatcher, explain};
use crate::consumer::{Out, propagate_consumer_error};
use crate::context::diagnostics::Report;
use crate::context::variables;
use crate::statements::variables::{List, is_dialect_switch};
use crate::transaction::limits::Workload;
use crate::transaction::open::Open;
use crate::{Error, Outcome, Result};

impl Dispatcher {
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
                self.with_warnings("set")
            }
            OfSession::Scoped { database, settings, text } => {
                let session = database.as_ref().map_or_else(|| Ok(self.clone()), |name| self.on_database(name))?;
                return self.with_settings(settings, cancel, || session.run_all(text, cancel, progress, out));
            }
            OfSession::Show { list, query } => {
                // Looking at the session does not clear its warnings.
                let Report { warnings, error, .. } = self.cx().diagnostics.earlier().previous.clone();
                *self.cx().diagnostics.current() = Report { warnings, error, ..Report::default() };
                let plan = self.queries().physical(stoa_sql::bind_query(
                    query,
                    &List(self.queries().variables(), self.queries().variables().list(*list)),
                )?)?;
                return out.stream(|sink| self.queries().read_committed(&plan, cancel, progress, sink));
            }
            OfSession::Ignored(warning) => {
                warning.iter().for_each(|warning| self.cx().diagnostics.warn((*warning).to_owned()));
                String::new()
            }
            OfSession::ShowProfile { json } => return out.send(explain::last_profile(self.writes(), *json)?),
            OfSession::Locking(locking) => self
                .transactions()
                .run_locking(locking, &|name| self.queries().lock_targets(name), cancel)
                .map(|()| String::new())?,
            OfSession::StoredProgram(program) => self.skip_program(program, cancel).map(|()| String::new())?,
            OfSession::Nothing(message) => message.clone(),
        };
        out.send(Outcome::Done(message))
    }

    /// MySQL clients ask for warnings; others only see the message.
    pub(super) fn with_warnings(&self, message: &str) -> String {
        let warnings = self.cx().diagnostics.current().warnings.clone();
        if self.cx().client.mysql { String::new() } else { [vec![message.to_owned()], warnings].concat().join("; ") }
    }

    /// The value that is assigned to a system variable; `None` is DEFAULT.
    pub(super) fn setting_value(&self, setting: &Setting, cancel: &CancelToken) -> Result<Option<String>> {
        Ok(match setting {
            Setting::Default => None,
            Setting::Constant(value) => Some(value.clone()),
            Setting::Expression(query) => {
                Some(array_value_to_string(self.single_row(query, cancel)?.column(0), 0).map_err(stoa_exec::Error::from)?)
            }
        })
    }

    pub(super) fn assign(&self, assignment: &Assignment, cancel: &CancelToken) -> Result<()> {
        self.cx().diagnostics.current().overwritten.clear();
        match assignment {
            Assignment::Into(names, query) => self.select_into(names, query, cancel),
            Assignment::User(name, query) => {
                let value = self.cx().user_value(self.evaluate(query, cancel)?.swap_remove(0))?;
                self.cx().variables.lock().set_user(name, value)
            }
            Assignment::System(name, setting) => self.set_variable(name, self.setting_value(setting, cancel)?.as_deref(), cancel),
            Assignment::NamesCollation(name) => self.set_names_collation(name, cancel),
            Assignment::Local(name, value) => {
                let before = self.cx().variables.lock().outside_transaction(name)?;
                self.assign(&Assignment::System(name.clone(), value.clone()), cancel)?;
                self.cx().variables.lock().locals.extend([before]);
                if !self.transactions().writes_in_transaction() {
                    self.cx().diagnostics.warn("SET LOCAL has no effect outside a transaction".to_owned());
                }
                Ok(())
            }
            Assignment::Global(name) if name == "gtid_purged" || name == "gtid_slave_pos" => {
                self.cx().diagnostics.warn(format!("{name} is ignored: Stoa cannot replicate from MySQL"));
                Ok(())
            }
            Assignment::Global(name) => {
                let message = format!("variable '{name}' cannot be set globally: use SET SESSION");
                Err(Error::Known(Cause::ReadOnlyVariable, message))
            }
            Assignment::TransactionIsolation(level) => self.transactions().set_transaction_isolation(*level),
            Assignment::TransactionReadOnly(read_only) => self.transactions().set_transaction_read_only(*read_only),
        }
    }

    /// Drivers name MySQL's default collation on every connect, which must not change the results of a server that compares bytes.
    fn set_names_collation(&self, name: &str, cancel: &CancelToken) -> Result<()> {
        const DEFAULTS: [&str; 4] = ["utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb3_general_ci", "utf8_general_ci"];
        if self.cx().server_collation().is_some() || !DEFAULTS.iter().any(|default| name.eq_ignore_ascii_case(default)) {
            return self.set_variable("collation_connection", Some(name), cancel);
        }
        self.cx()
            .diagnostics
            .warn(format!("COLLATE {name} is ignored, so literals stay case-sensitive: use SET collation_connection"));
        Ok(())
    }

    fn set_variable(&self, name: &str, value: Option<&str>, cancel: &CancelToken) -> Result<()> {
        if name == "autocommit" {
            return self.transactions().set_autocommit(variables::normalized(name, value)? == "ON", cancel);
        }
        if value.is_none() {
            let global = variables::global::values(self.store());
            self.cx().variables.lock().renew_default(name, &global);
        }
        if let ("resource_pool", Some(pool)) = (name, value) {
            self.cx().pools().check_pool_choice(pool)?;
        }
        let warning = self.cx().variables.lock().set(name, value).map_err(|error| self.for_client(name, error))?;
        warning.into_iter().for_each(|warning| self.cx().diagnostics.warn(warning));
        if (is_dialect_switch(name) || name.starts_with("collation_") || name == "sql_require_primary_key")
            && self.cx().has_level_0_nodes()
        {
            self.cx().diagnostics.warn(format!("variable '{name}' has no effect until all nodes are upgraded"));
        } else if name == "collation_connection" && !self.cx().client.mysql {
            self.cx()
                .diagnostics
                .warn("variable 'collation_connection' has no effect outside the MySQL protocol: use COLLATE".to_owned());
        }
        if name.ends_with("_isolation") && self.transactions().in_transaction() {
            self.cx().diagnostics.warn("the open transaction keeps its isolation level".to_owned());
        }
        Ok(())
    }

    /// Only MySQL clients get MySQL's message for an unknown variable.
    pub(super) fn for_client(&self, name: &str, error: Error) -> Error {
        match error {
            Error::Known(kind @ Cause::UnknownVariable, _) if !self.cx().client.mysql => {
                Error::Known(kind, format!("unknown setting: {name}"))
            }
            error => error,
        }
    }

    /// Runs a statement with other values of some system variables.
    fn with_settings(&self, settings: &[Assignment], cancel: &CancelToken, run: impl FnOnce() -> Result<()>) -> Result<()> {
        let current = |setting: &Assignment| match setting {
            Assignment::System(name, _) if name != "autocommit" => {
                Ok((name.clone(), self.cx().variables.lock().get(name)?.to_owned()))
            }
            _ => Err(Error::Invalid("SET STATEMENT supports only session variables other than autocommit".into())),
        };
        let before = settings.iter().map(current).collect::<Result<Vec<_>>>()?;
        let ran = settings.iter().try_for_each(|setting| self.assign(setting, cancel)).and_then(|()| run());
        let variables = &mut self.cx().variables.lock();
        before.iter().try_for_each(|(name, value)| variables.set(name, Some(value)).map(drop)).and(ran)
    }

    /// The values of the expressions of a SET or EXECUTE.
    pub(super) fn evaluate(&self, query: &QueryText, cancel: &CancelToken) -> Result<Vec<Literal>> {
        self.first_values(&self.keeping_types().single_row(query, cancel)?)
    }

    /// A session whose results are not converted for the client.
    fn keeping_types(&self) -> Dispatcher {
        let mut session = self.scoped(|_| ());
        session.writes.queries.keeps_result_types = true;
        session
    }

    fn first_values(&self, row: &RecordBatch) -> Result<Vec<Literal>> {
        let values = row.columns().iter().zip(row.schema_ref().fields()).map(|(column, field)| {
            let ty = DataType::from_field(field).unwrap_or(DataType::Utf8);
            let column = arrow::compute::cast(column, &ty.to_arrow());
            let value = column.and_then(|column| stoa_sql::value_at(&column, 0)).map_err(stoa_exec::Error::from)?;
            // A string takes the collation of the connection when it is read.
            let is_plain = matches!(ty, DataType::Collated(_))
                || matches!(ty, DataType::Enum(_) | DataType::Uuid | DataType::Bit(_)) && !self.cx().variables.native_types();
            Ok(Literal { ty: if is_plain { ty.stored() } else { ty }, value })
        });
        values.collect()
    }

    pub(super) fn single_row(&self, query: &QueryText, cancel: &CancelToken) -> Result<RecordBatch> {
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
        let is_lost = matches!(&*self.transactions().open.lock(), Some(Open::Lost(_)));
        let session = if is_lost { &self.with_own_transaction() } else { self };
        self.transactions().limits().limit(Workload::reading(query.table_references()), cancel, |cancel| {
            session.dispatch(
                &Statement::Query(query.clone()),
                query.sql(),
                cancel,
                &self.cx().progress(),
                &mut Out::new(&mut each),
            )
        })?;
        row.filter(|_| count == 1)
            .ok_or_else(|| Error::Known(Cause::SeveralRows, format!("expected one value, got {count} rows")))
    }

    /// `SELECT ... INTO names`, or `DO` if there are none.
    fn select_into(&self, names: &[String], query: &QueryText, cancel: &CancelToken) -> Result<()> {
        let mut row = None;
        let mut each = |outcome| {
            let batches = match outcome {
                _ if names.is_empty() => vec![],
                Outcome::Rows { schema, .. } if schema.fields().len() != names.len() => {
                    let message = format!("INTO has {} variables for {} columns", names.len(), schema.fields().len());
                    return Err(Error::Known(Cause::ColumnCount, message));
                }
                Outcome::Rows { batches, .. } | Outcome::More(batches) => batches,
                Outcome::Plan(_) | Outcome::Done(_) => vec![],
            };
            for batch in batches.into_iter().filter(|batch| batch.num_rows() > 0) {
                if batch.num_rows() > 1 || row.replace(batch).is_some() {
                    return Err(Error::Known(Cause::TooManyRows, "Result consisted of more than one row".into()));
                }
            }
            Ok(())
        };
        self.transactions().limits().limit(Workload::reading(query.table_references()), cancel, |cancel| {
            propagate_consumer_error::<Error>(&mut each, None, |out| {
                self.keeping_types().dispatch(&Statement::Query(query.clone()), query.sql(), cancel, &self.cx().progress(), out)
            })
        })?;
        self.cx().diagnostics.set_changed_rows(row.is_some().into());
        let values = row.as_ref().map(|row| self.first_values(row)).transpose()?.unwrap_or_default();
        if values.len() < names.len() {
            self.cx().diagnostics.warn("No data - zero rows fetched, selected, or processed".to_owned());
        }
        for (name, value) in names.iter().zip(values) {
            let value = self.cx().user_value(value)?;
            self.cx().variables.lock().set_user(name, value)?;
        }
        Ok(())
    }
}
