//! Logs DDL and administrative statements with their user, once, on the node that the client is connected to.
//!
//! Every field is a string value, which the log formats quote and escape. So no name can forge a line or a field.

use stoa_admin::AdminCommand;
use stoa_sql::{Access, CreateTable, Statement, quote_identifier, redact_statement};

use super::Ddl;
use crate::{Error, Result};

/// Characters of CREATE TABLE AS that are logged; its query may contain any amount of data.
const MAX_QUERY_CHARS: usize = 4096;

/// The statement that creates the table of an ingest.
pub(crate) fn create_text(create: &CreateTable) -> String {
    let columns: Vec<_> =
        create.columns.iter().map(|column| format!("{} {}", quote_identifier(&column.name), column.sql_type)).collect();
    let or_replace = if create.or_replace { " OR REPLACE" } else { "" };
    let temporary = if create.temporary { " TEMPORARY" } else { "" };
    format!("CREATE{or_replace}{temporary} TABLE {} ({})", quote_identifier(&create.name), columns.join(", "))
}

impl Ddl<'_> {
    /// Logs a statement that has ended, if it is DDL or administration.
    pub(crate) fn log_ddl<T>(&self, statement: &Statement, text: &str, result: &Result<T>) {
        if !matches!(statement.access(), Access::Ddl | Access::Admin) || !tracing::enabled!(tracing::Level::INFO) {
            return;
        }
        let deployment = self.writes.store().deployment();
        if deployment.is_forwarded() {
            return;
        }
        let user = deployment.user_name();
        let sql = match statement {
            // In the canonical form a password is always a string after IDENTIFIED.
            Statement::Admin(command @ AdminCommand::User(_)) => redact_statement(&command.sql()),
            Statement::CreateTableAs { .. } => redact_statement(text).chars().take(MAX_QUERY_CHARS).collect(),
            _ => redact_statement(text),
        };
        let outcome = match result {
            Ok(_) => "done",
            Err(error) if error.kind() == stoa_error::FailureKind::Denied => "denied",
            Err(Error::Unknown(_)) => "unknown",
            Err(_) => "failed",
        };
        tracing::info!(user, database = self.writes.store().database_name(), outcome, sql, "DDL");
    }
}
