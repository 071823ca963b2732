//! The values of variables and session functions, as statements read them.

use std::time::UNIX_EPOCH;

use stoa_plan::{Collation, DataType, Literal, Value};
use stoa_sql::internal::session_functions;
use stoa_sql::{Catalog, SessionList, SqlError, SystemTable, TableInfo, Variable, Wanted};

use crate::context::diagnostics::UNKNOWN_CODE;
use crate::context::variables::{self, global, integer, string};
use crate::information_schema::COLLATION;
use crate::transaction::Transactions;
use crate::{Result, SessionDefaults};

/// See the module.
pub(crate) struct VariableValues<'a> {
    pub(super) transactions: &'a Transactions,
}

impl VariableValues<'_> {
    /// The result of a session function in the session that forwarded the statement.
    fn forwarded_value(&self, variable: &Variable) -> Option<Literal> {
        if !self.transactions.cx().client.is_forwarded {
            return None;
        }
        let (name, _) = session_functions().find(|(_, own)| own == variable)?;
        self.transactions.cx().variables.lock().user(&format!("forwarded_{name}")).cloned()
    }

    /// A system variable as SHOW VARIABLES prints it.
    pub(crate) fn setting(&self, name: &str) -> Result<String> {
        Ok(match name {
            "autocommit" => if self.transactions.autocommit() { "ON" } else { "OFF" }.to_owned(),
            "collation_database" => self
                .transactions
                .cx()
                .default_collation(self.transactions.store())
                .map_or(COLLATION, Collation::reported_name)
                .to_owned(),
            "collation_connection" if !self.transactions.cx().client.mysql || self.transactions.cx().has_level_0_nodes() => {
                COLLATION.to_owned()
            }
            "collation_server" if self.transactions.cx().has_level_0_nodes() => COLLATION.to_owned(),
            _ if is_dialect_switch(name) && self.transactions.cx().has_level_0_nodes() => "OFF".to_owned(),
            _ if global::is_global_only(name) => global::value(&self.global_values(), name)?,
            "error_count" => self.conditions(SessionList::Errors).len().to_string(),
            "identity" | "last_insert_id" => self.transactions.cx().diagnostics.last_insert_id().to_string(),
            "timestamp" if self.transactions.cx().variables.timestamp().is_none() => {
                (UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as f64 / 1e6).to_string()
            }
            "resource_pool" => self.transactions.cx().pools().pool_name(),
            "transaction_isolation" | "tx_isolation" => self.transactions.reported_isolation().name().to_owned(),
            "warning_count" => self.conditions(SessionList::Warnings).len().to_string(),
            _ => self.transactions.cx().variables.lock().get(name)?.to_owned(),
        })
    }

    fn global_values(&self) -> SessionDefaults {
        global::values(self.transactions.store())
    }

    /// The value that a new session has.
    fn global_setting(&self, values: &SessionDefaults, name: &str) -> Result<String> {
        let initial = global::value(values, name)?;
        let is_changed = name == "autocommit" || self.transactions.cx().variables.lock().get(name)? != initial;
        if is_changed { Ok(initial) } else { self.setting(name) }
    }

    /// The value that the binder takes for a variable.
    pub(crate) fn variable(&self, variable: &Variable) -> std::result::Result<Literal, SqlError> {
        if let Some(value) = self.forwarded_value(variable) {
            return Ok(value);
        }
        Ok(match (variable, &self.transactions.cx().client.connection) {
            (Variable::User(name), _) => self.transactions.cx().variables.user(name),
            (Variable::System(name) | Variable::Global(name), _) => {
                let value = if matches!(variable, Variable::Global(_)) {
                    self.global_setting(&self.global_values(), name)
                } else {
                    self.setting(name)
                };
                let value = value.and_then(|value| variables::typed(name, value));
                value.map_err(|error| SqlError { cause: error.cause(), ..SqlError::new(error.to_string()) })?
            }
            (Variable::ConnectionId, connection) => integer(connection.as_ref().map_or(0, |connection| connection.id.into())),
            (Variable::Account, Some(connection)) => string(connection.account.clone()),
            (Variable::Account, None) => string(self.transactions.store().deployment().user_name()),
            (Variable::RowCount, _) => match &self.transactions.cx().diagnostics.earlier().previous {
                previous if previous.error.is_some() || previous.found_rows.is_some() && previous.affected.is_none() => {
                    integer(-1)
                }
                previous => variables::unsigned(previous.changed),
            },
            (Variable::FoundRows, _) => variables::unsigned(self.transactions.cx().diagnostics.earlier().found_rows),
        })
    }

    /// The rows of SHOW WARNINGS or SHOW ERRORS.
    pub(crate) fn conditions(&self, list: SessionList) -> Vec<Vec<Value>> {
        let previous = &self.transactions.cx().diagnostics.earlier().previous;
        let warnings =
            previous.warnings.iter().filter(|_| list == SessionList::Warnings).map(|text| ("Note", UNKNOWN_CODE, text));
        let all = warnings.chain(previous.error.iter().map(|(code, text)| ("Error", *code, text)));
        all.map(|(level, code, text)| vec![Value::Str(level.to_owned()), Value::Int(code.into()), Value::Str(text.clone())])
            .collect()
    }

    pub(crate) fn list(&self, list: SessionList) -> SystemTable {
        let text = |name: &str| (name.to_owned(), DataType::Utf8);
        let pairs: Vec<[String; 2]> = match list {
            SessionList::Variables => {
                variables::names().map(|name| [name.to_owned(), self.setting(name).unwrap_or_default()]).collect()
            }
            SessionList::GlobalVariables => {
                let values = self.global_values();
                variables::names().map(|name| [name.to_owned(), self.global_setting(&values, name).unwrap_or_default()]).collect()
            }
            SessionList::Status => {
                self.transactions.cx().client.connection.as_ref().map(|connection| (connection.status)()).unwrap_or_default()
            }
            SessionList::Optimizers => {
                let flag = |name: &str| (name.to_owned(), DataType::Bool);
                let rows = self.transactions.cx().variables.optimizer_options().disabled.membership().map(|(pass, disabled)| {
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

/// Whether a variable changes the meaning of SQL text, which nodes at feature level 0 would not follow.
pub(crate) fn is_dialect_switch(name: &str) -> bool {
    name.starts_with("mysql_") && !matches!(name, "mysql_skip_stored_programs" | "mysql_table_locks")
}

/// A catalog whose only table is a list of session state.
pub(crate) struct List<'a>(pub VariableValues<'a>, pub SystemTable);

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
