//! The location, CONFIG and CREDENTIALS of a mirror.

use std::path::PathBuf;

use crate::source::SourceAccess;
use crate::source::access::POSTGRES_PORT;
use crate::source::settings::{check_only, choice, list, text};
use crate::{Error, Result, SourceSpec};

const CONFIG: [&str; 8] = ["tables", "schema", "publication", "exclude_columns", "invalid_values", "mode", "ssl_mode", "ssl_ca"];

/// The values of `ssl_mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// `verify-full`, except on loopback without `ssl_ca`.
    Auto,
    /// Checks the certificate and the host name.
    VerifyFull,
    /// Checks only the certificate.
    VerifyCa,
    /// Checks nothing.
    Require,
    /// No TLS.
    Disable,
}

/// The certificates that the server's must be signed by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authority {
    /// Those of the operating system.
    System,
    /// A PEM file.
    File(PathBuf),
    /// PEM text.
    Text(String),
}

/// Valid settings that the allow-list covers. They have no `Debug`, because of the password.
#[derive(Clone)]
pub struct Settings {
    /// A name or an address, without brackets.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The database.
    pub database: String,
    /// The role that logs in.
    pub user: String,
    /// Its password, which may be empty.
    pub password: String,
    /// `ssl_mode`.
    pub tls: TlsMode,
    /// `ssl_ca`.
    pub authority: Authority,
    /// The schema of the tables.
    pub schema: String,
    /// `None` for all tables.
    pub tables: Option<Vec<String>>,
    /// As `table.column`.
    pub excluded: Vec<String>,
    /// The name of the publication.
    pub publication: String,
    /// The name of the replication slot.
    pub slot: String,
    /// A value that does not fit becomes NULL.
    pub nulls_invalid: bool,
    /// False in snapshot mode.
    pub streams: bool,
    /// Larger rows are refused.
    pub row_bytes: usize,
}

impl Settings {
    /// Checks a source without using the network.
    ///
    /// # Errors
    /// If a setting is invalid or the source is not allowed.
    pub fn new(spec: &SourceSpec, access: &SourceAccess, slot: String, row_bytes: usize) -> Result<Settings> {
        let (host, port, database) = parse_location(&spec.location)
            .ok_or_else(|| Error::Invalid("a POSTGRES location must have the form 'host[:port]/database'".into()))?;
        access.check_database(host, port, database)?;
        check_only(spec, "POSTGRES", &CONFIG, &["user", "password"], |_| false)?;
        let (config, credentials) = (&spec.config, &spec.credentials);
        let user = text(credentials, "user").ok_or_else(|| Error::Invalid("CREDENTIALS must have the key 'user'".into()))?;
        let schema = text(config, "schema").unwrap_or("public");
        let unqualified = |name: String| name.strip_prefix(&format!("{schema}.")).map_or_else(|| name.clone(), str::to_owned);
        let modes = [
            ("auto", TlsMode::Auto),
            ("verify-full", TlsMode::VerifyFull),
            ("verify-ca", TlsMode::VerifyCa),
            ("require", TlsMode::Require),
            ("disable", TlsMode::Disable),
        ];
        Ok(Settings {
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            database: database.to_owned(),
            user: user.to_owned(),
            password: text(credentials, "password").unwrap_or_default().to_owned(),
            tls: choice(config, "ssl_mode", modes)?,
            authority: match text(config, "ssl_ca") {
                None => Authority::System,
                Some(pem) if pem.contains("-----BEGIN") => Authority::Text(pem.to_owned()),
                Some(path) => Authority::File(access.check_path(path.as_ref())?),
            },
            schema: schema.to_owned(),
            tables: list(config, "tables", "orders")?.map(|names| names.into_iter().map(unqualified).collect()),
            excluded: list(config, "exclude_columns", "orders.note")?.unwrap_or_default(),
            publication: text(config, "publication").unwrap_or(&slot).to_owned(),
            slot,
            nulls_invalid: choice(config, "invalid_values", [("error", false), ("null", true)])?,
            streams: Settings::streams(spec)?,
            row_bytes,
        })
    }

    /// Whether a mirror follows the log after its copy.
    ///
    /// # Errors
    /// If `mode` is invalid.
    pub fn streams(spec: &SourceSpec) -> Result<bool> {
        choice(&spec.config, "mode", [("stream", true), ("snapshot", false)])
    }

    /// Whether `exclude_columns` names a column.
    #[must_use]
    pub fn excludes(&self, table: &str, column: &str) -> bool {
        self.excluded.iter().any(|name| name.strip_prefix(table).and_then(|rest| rest.strip_prefix('.')) == Some(column))
    }

    /// Whether `tables` allows a table.
    #[must_use]
    pub fn selects(&self, table: &str) -> bool {
        self.tables.as_ref().is_none_or(|tables| tables.iter().any(|name| name == table))
    }
}

fn parse_location(location: &str) -> Option<(&str, u16, &str)> {
    let location = ["postgres://", "postgresql://"].iter().find_map(|scheme| location.strip_prefix(scheme)).unwrap_or(location);
    let (address, database) = location.split_once('/')?;
    let (host, port) = match address.rsplit_once(':').filter(|_| !address.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (address, POSTGRES_PORT),
    };
    let is_address = |host: &str| host.strip_prefix('[')?.strip_suffix(']')?.parse::<std::net::Ipv6Addr>().ok();
    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    let is_valid = (is_name || is_address(host).is_some()) && !database.is_empty() && !database.contains(['?', '\0']);
    is_valid.then_some((host, port, database))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_have_a_host_and_a_database() {
        assert_eq!(parse_location("db.test/shop"), Some(("db.test", 5432, "shop")));
        assert_eq!(parse_location("postgres://[::1]:1/a b"), Some(("[::1]", 1, "a b")));
        for location in ["db.test", "db.test/", "/shop", "a:x/shop", "a,b/shop", "::1/shop", "a/shop?password=x"] {
            assert_eq!(parse_location(location), None, "{location}");
        }
    }
}
