//! The text of DDL and administrative statements for the audit log.

use stoa_admin::AdminCommand;
use stoa_sql::{Access, CreateTable, Statement, quote_identifier, redact_statement};

use super::Ddl;
use crate::Result;
use crate::authorization::audit;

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
        let sql = match statement {
            // In the canonical form a password is always a string after IDENTIFIED.
            Statement::Admin(command @ AdminCommand::User(_)) => redact_statement(&command.sql()),
            Statement::CreateTableAs { .. } => redact_statement(text).chars().take(MAX_QUERY_CHARS).collect(),
            _ => redact_statement(text),
        };
        // Quoted names after a password are masked too.
        let accounts = statement.about_accounts().map(|statement| statement.grantees().join(", "));
        audit::log_statement(self.writes.store(), &self.writes.cx().activity, &sql, accounts.as_deref(), result);
    }
}
