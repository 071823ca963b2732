//! `CREATE DATABASE ... FROM ICEBERG`, and the entry that such a database stores.

use serde_json::{Value, json};

use super::pipeline::{PipelineProperties, REDACTED};
use crate::dialect::SqlMode;
use crate::{Dialect, SqlError, backquote_identifier};

/// The options whose values are secret.
const SECRETS: [&str; 2] = ["token", "credential"];

/// `CREATE DATABASE [IF NOT EXISTS] name FROM ICEBERG ...`.
#[derive(Clone, Debug, PartialEq)]
pub struct CatalogDatabase {
    /// The name of the database.
    pub name: String,
    /// Whether an existing database is fine.
    pub if_not_exists: bool,
    /// Where its tables are.
    pub catalog: IcebergCatalog,
}

/// An Iceberg REST catalog, as the user describes it.
#[derive(Clone, Debug, PartialEq)]
pub struct IcebergCatalog {
    /// Its URL.
    pub url: String,
    /// The options that may be shown.
    pub config: PipelineProperties,
    /// The secret ones.
    pub credentials: PipelineProperties,
}

impl IcebergCatalog {
    /// Moves the secrets in CONFIG to the credentials.
    pub(crate) fn new(
        url: String,
        mut config: PipelineProperties,
        mut credentials: PipelineProperties,
    ) -> Result<Self, SqlError> {
        if !credentials.0.keys().all(|key| SECRETS.contains(&key.as_str())) {
            return Err(SqlError::new("CREDENTIALS takes only the options 'token' and 'credential'"));
        }
        for (key, value) in SECRETS.into_iter().filter_map(|key| config.0.remove_entry(key)) {
            if credentials.0.insert(key.clone(), value).is_some() {
                return Err(SqlError::new(format!("option '{key}' is in both CONFIG and CREDENTIALS")));
            }
        }
        Ok(IcebergCatalog { url, config, credentials })
    }

    /// The text of the entry, with the credentials.
    #[must_use]
    pub fn encode(&self) -> String {
        json!({"type": "iceberg", "url": self.url, "config": self.config.0, "credentials": self.credentials.0}).to_string()
    }

    /// The catalog of an entry.
    ///
    /// # Errors
    /// If it is malformed, or of another type.
    pub fn decode(text: &str) -> Result<IcebergCatalog, SqlError> {
        let entry: Value = serde_json::from_str(text).unwrap_or_default();
        let properties = |name: &str| serde_json::from_value(entry[name].clone()).ok().map(PipelineProperties);
        let decode = || {
            let url = entry["url"].as_str().filter(|_| entry["type"] == "iceberg")?.to_owned();
            Some(IcebergCatalog { url, config: properties("config")?, credentials: properties("credentials")? })
        };
        decode().ok_or_else(|| SqlError::new("the definition of the catalog is damaged, or from a later release"))
    }

    /// The clauses after the name of the database, with a placeholder for the credentials.
    #[must_use]
    pub fn shown(&self, reader: Dialect) -> String {
        self.clauses(REDACTED, reader.is_mysql() && !reader.has(SqlMode::NO_BACKSLASH_ESCAPES))
    }

    fn clauses(&self, credentials: &str, escapes: bool) -> String {
        let string = |value: &str| {
            let quoted = format!("'{}'", value.replace('\'', "''"));
            if escapes { quoted.replace('\\', "\\\\") } else { quoted }
        };
        let text = format!("FROM ICEBERG {} CONFIG {}", string(&self.url), string(&self.config.to_json()));
        if self.credentials.0.is_empty() { text } else { format!("{text} CREDENTIALS {}", string(credentials)) }
    }
}

impl CatalogDatabase {
    /// The statement with its credentials, for the leader of a cluster.
    #[must_use]
    pub fn sql(&self) -> String {
        let if_missing = if self.if_not_exists { "IF NOT EXISTS " } else { "" };
        let clauses = self.catalog.clauses(&self.catalog.credentials.to_json(), false);
        format!("CREATE DATABASE {if_missing}{} {clauses}", backquote_identifier(&self.name))
    }
}
