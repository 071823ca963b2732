//! `--compatibility mysql`, which is only a list of session defaults.
//!
//! Variables that change the meaning of a statement travel in its `Dialect`, so they reach the plan cache, stored definitions and
//! the leader of a cluster.

use super::{MYSQL_VERSION, names};
use crate::SessionDefaults;

const VALUES: [(&str, &str); 6] = [
    ("client_charset_handshake", "ON"),
    ("collation_connection", "utf8mb4_general_ci"),
    ("collation_server", "utf8mb4_general_ci"),
    ("default_transaction_isolation", "REPEATABLE-READ"),
    ("sql_mode", "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION"),
    ("version", concat!("8.0.99-Stoa-", env!("CARGO_PKG_VERSION"))),
];

/// The session defaults that make a server behave like MySQL 8.0.
#[must_use]
pub fn mysql_defaults() -> SessionDefaults {
    let switches = names().filter(|name| name.starts_with("mysql_")).map(|name| (name, "ON"));
    VALUES.into_iter().chain(switches).map(|(name, value)| (name, value.to_owned())).collect()
}

/// The value of `@@version` under these defaults.
#[must_use]
pub fn mysql_version(defaults: &SessionDefaults) -> String {
    defaults.iter().find(|(name, _)| *name == "version").map_or(MYSQL_VERSION, |(_, value)| value.as_str()).to_owned()
}

/// `8.0.16-Name` as 80016.
pub(super) fn version_number(version: &str) -> u32 {
    version.split(['.', '-']).take(3).fold(0, |number, part| number * 100 + u32::from(part.parse::<u8>().unwrap_or(0)))
}
