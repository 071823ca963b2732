//! Options of `stoa serve` and coordinators that set the defaults of session variables.

use clap::{Arg, ArgMatches, Args};
use stoa_engine::SessionDefaults;
use stoa_sql::IsolationLevel;

use super::Compatibility;
use super::nodes::parse_seconds;

const SNAPSHOT_ISOLATION: &str = "innodb_snapshot_isolation";

/// Defaults of session variables.
#[derive(Debug, Args)]
#[command(arg = snapshot_isolation())]
pub struct SessionArgs {
    /// Default time limit for a statement, in seconds; 0 disables it
    #[arg(long, value_name = "SECONDS", env = "STOA_STATEMENT_TIMEOUT", default_value_t = 0.0, value_parser = parse_seconds)]
    pub statement_timeout: f64,
    /// Default time after which an idle transaction is rolled back, in seconds; 0 disables it
    #[arg(long, value_name = "SECONDS", env = "STOA_IDLE_TRANSACTION_TIMEOUT", default_value_t = 0.0, value_parser = parse_seconds)]
    pub idle_transaction_timeout: f64,
    /// Default time after which an idle MySQL connection is closed, in seconds [default: never]
    #[arg(long, value_name = "SECONDS", env = "STOA_WAIT_TIMEOUT")]
    pub wait_timeout: Option<u32>,
    /// Default isolation level: auto, read-committed, repeatable-read or serializable
    #[arg(long, value_name = "LEVEL", env = "STOA_TRANSACTION_ISOLATION", default_value = "auto", value_parser = parse_level)]
    pub transaction_isolation: IsolationLevel,
    /// Turn native_types on by default: lists, structs, maps, UUIDs and time zones keep their types in results and files
    #[arg(long, env = "STOA_NATIVE_TYPES")]
    pub native_types: bool,
    /// Preset of session defaults: stoa, or mysql for MySQL's collation, types and version
    #[arg(long, value_name = "SYSTEM", env = "STOA_COMPATIBILITY", default_value = "stoa")]
    pub compatibility: Compatibility,
}

fn snapshot_isolation() -> Arg {
    Arg::new(SNAPSHOT_ISOLATION)
        .long("innodb-snapshot-isolation")
        .value_name("SWITCH")
        .env("STOA_INNODB_SNAPSHOT_ISOLATION")
        .default_value("on")
        .value_parser(parse_switch)
        .help("Default of innodb_snapshot_isolation: on, or off for InnoDB's REPEATABLE READ, where writers wait instead of failing")
}

fn parse_switch(value: &str) -> Result<bool, &'static str> {
    match value.to_ascii_lowercase().as_str() {
        "on" | "true" | "1" => Ok(true),
        "off" | "false" | "0" => Ok(false),
        _ => Err("expected on or off"),
    }
}

/// The defaults from options that have no field, because the released [`SessionArgs`] cannot gain one.
pub(super) fn further_defaults(matches: &ArgMatches) -> SessionDefaults {
    let is_off = matches!(matches.try_get_one(SNAPSHOT_ISOLATION), Ok(Some(false)));
    is_off.then(|| (SNAPSHOT_ISOLATION, "OFF".to_owned())).into_iter().collect()
}

fn parse_level(name: &str) -> Result<IsolationLevel, &'static str> {
    IsolationLevel::named(name).ok_or("expected auto, read-committed, repeatable-read or serializable")
}

impl SessionArgs {
    /// The global settings that the options give.
    pub(crate) fn settings(&self, further: &SessionDefaults) -> Vec<(&'static str, String)> {
        let mut settings = vec![
            ("compatibility", self.compatibility.name().to_owned()),
            ("statement_timeout", format!("{}s", self.statement_timeout)),
            ("idle_in_transaction_session_timeout", format!("{}s", self.idle_transaction_timeout)),
        ];
        if self.transaction_isolation != IsolationLevel::Auto {
            settings.push(("default_transaction_isolation", self.transaction_isolation.name().to_owned()));
        }
        settings.extend(self.native_types.then(|| ("native_types", "ON".to_owned())));
        settings.extend(self.wait_timeout.map(|seconds| ("wait_timeout", seconds.to_string())));
        settings.extend(further.iter().cloned());
        settings
    }
}
