//! Options of `stoa serve` and coordinators that set the defaults of session variables.

use clap::Args;
use stoa_engine::SessionDefaults;
use stoa_sql::IsolationLevel;

use super::nodes::parse_seconds;

/// Defaults of session variables.
#[derive(Debug, Args)]
pub struct SessionArgs {
    /// Default time limit for a statement, in seconds; 0 disables it
    #[arg(long, value_name = "SECONDS", env = "STOA_STATEMENT_TIMEOUT", default_value_t = 0.0, value_parser = parse_seconds)]
    pub statement_timeout: f64,
    /// Default time after which an idle transaction is rolled back, in seconds; 0 disables it
    #[arg(long, value_name = "SECONDS", env = "STOA_IDLE_TRANSACTION_TIMEOUT", default_value_t = 0.0, value_parser = parse_seconds)]
    pub idle_transaction_timeout: f64,
    /// Default time after which an idle MySQL connection is closed, in seconds; 0 disables it
    #[arg(long, value_name = "SECONDS", env = "STOA_WAIT_TIMEOUT", default_value_t = 28800)]
    pub wait_timeout: u32,
    /// Default isolation level: auto, read-committed, repeatable-read or serializable
    #[arg(long, value_name = "LEVEL", env = "STOA_TRANSACTION_ISOLATION", default_value = "auto", value_parser = parse_level)]
    pub transaction_isolation: IsolationLevel,
}

fn parse_level(name: &str) -> Result<IsolationLevel, &'static str> {
    IsolationLevel::named(name).ok_or("expected auto, read-committed, repeatable-read or serializable")
}

impl SessionArgs {
    pub(crate) fn defaults(&self) -> SessionDefaults {
        SessionDefaults::from([
            ("statement_timeout", format!("{}s", self.statement_timeout)),
            ("idle_in_transaction_session_timeout", format!("{}s", self.idle_transaction_timeout)),
            ("wait_timeout", self.wait_timeout.to_string()),
            ("default_transaction_isolation", self.transaction_isolation.name().to_owned()),
        ])
    }
}
