//! Runs the statements about SQL functions, and skips those of a dump that Stoa cannot store.

use stoa_error::{Cause, FailureKind};
use stoa_exec::CancelToken;
use stoa_sql::internal::{FunctionAction, FunctionDefinition, FunctionStatement, function_name, shown_function};
use stoa_sql::{Catalog, SqlError, Variable};

use super::Dispatcher;
use crate::ddl::functions;
use crate::{Error, Outcome, Result, information_schema};

/// An [`Error::Sql`], so that a coordinator with a stale catalog tries again.
fn missing(key: &str) -> Error {
    Error::Sql(SqlError {
        cause: Cause::NoFunction,
        ..SqlError::new(format!("function '{}' does not exist", shown_function(key)))
    })
}

impl Dispatcher {
    pub(super) fn run_function_statement(&self, statement: &FunctionStatement, cancel: &CancelToken) -> Result<Outcome> {
        let (key, name) = (statement.key.as_str(), shown_function(&statement.key));
        let message = match &statement.action {
            FunctionAction::ShowCreate => {
                self.names().authorizer().check_read(key)?;
                let function = FunctionDefinition::decode(&self.store().view(key).ok_or_else(|| missing(key))?)?;
                return information_schema::show_create_function(
                    &self.queries().view().view,
                    key,
                    &function,
                    self.cx().client.mysql,
                );
            }
            FunctionAction::Create { or_replace, if_not_exists, definition } => {
                match self.create_function(key, definition.as_deref(), *or_replace, cancel)? {
                    Some(message) => message,
                    None if *if_not_exists => format!("function {name} already exists, skipping"),
                    None => return Err(Error::Known(Cause::FunctionExists, format!("function '{name}' already exists"))),
                }
            }
            FunctionAction::Drop { .. } if functions::remove(self.writes(), key, cancel)? => format!("function {name} dropped"),
            FunctionAction::Drop { if_exists } if *if_exists || self.was_skipped(key) => {
                format!("function {name} does not exist, skipping")
            }
            FunctionAction::Drop { .. } => return Err(missing(key)),
        };
        Ok(Outcome::Done(message))
    }

    /// Returns the message; `None` if a function exists and may not be replaced.
    fn create_function(
        &self,
        key: &str,
        definition: std::result::Result<&FunctionDefinition, &SqlError>,
        or_replace: bool,
        cancel: &CancelToken,
    ) -> Result<Option<String>> {
        let (exists, name) = (self.store().view(key).is_some(), shown_function(key));
        if exists && !or_replace {
            return Ok(None);
        }
        let checked = definition.map_err(|error| error.clone().into()).and_then(|own| functions::check(self.writes(), key, own));
        // The views that call it may have to be skipped too.
        if !checked.as_ref().is_ok_and(|checked| checked.missing.is_empty()) {
            self.skipped_objects.lock().extend(function_name(key).map(str::to_lowercase));
        }
        match checked {
            Ok(checked) => {
                Ok(functions::store(self.writes(), key, &checked, or_replace, cancel)?
                    .then(|| format!("function {name} created")))
            }
            Err(error) if !exists && self.skips(&error) => {
                self.report_skipped(format!("CREATE FUNCTION '{name}' was skipped, so calls to it will fail: {error}"));
                Ok(Some(String::new()))
            }
            Err(error) => Err(error),
        }
    }

    /// Whether a function with this error is skipped. MySQL does not check bodies, so a dump, which turns `foreign_key_checks` off, may have
    /// any error. Elsewhere a mistake should be reported.
    fn skips(&self, error: &Error) -> bool {
        let checks = self.queries().view().variable(&Variable::System("foreign_key_checks".to_owned()));
        let is_dump = checks.is_ok_and(|checks| matches!(checks.value, stoa_plan::Value::Int(0) | stoa_plan::Value::UInt(0)));
        self.cx().variables.effective().skips_stored_programs
            && error.kind() == FailureKind::User
            && (is_dump || error.cause() == Cause::NotSupported)
    }

    /// Whether DROP FUNCTION may name a function that was skipped, in this session or an earlier one.
    fn was_skipped(&self, key: &str) -> bool {
        let skips = self.cx().variables.effective().skips_stored_programs;
        if skips {
            self.report_skipped(format!("DROP FUNCTION '{}' was skipped: it does not exist", shown_function(key)));
        }
        skips
    }
}
