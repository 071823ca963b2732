//! CONFIG and CREDENTIALS, and the rules that keep secrets out of the other clauses. No error quotes a value.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

use crate::SqlError;

/// Stands for the credentials in SHOW CREATE PIPELINE and SHOW CREATE DATABASE.
pub(crate) const REDACTED: &str = "<CREDENTIALS REDACTED>";

/// A CONFIG key that contains one of these has a secret value.
const SECRET_KEYS: [&str; 9] =
    ["password", "secret", "token", "access_key", "key.pem", "jaas", "user.info", "oauthbearer", "passphrase"];
/// The exceptions, each after `sasl.oauthbearer.`.
const PUBLIC_OAUTH_KEYS: [&str; 6] = ["method", "client.id", "scope", "extensions", "token.endpoint.url", "token.location"];

/// The members of CONFIG or CREDENTIALS. Values other than strings are JSON text. `Debug` omits the values.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PipelineProperties(pub BTreeMap<String, String>);

impl fmt::Debug for PipelineProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl PipelineProperties {
    /// Parses the argument of `clause`: a JSON object or an empty string.
    pub(crate) fn parse(clause: &str, text: &str) -> Result<Self, SqlError> {
        let members = match serde_json::from_str::<Value>(text) {
            Ok(Value::Object(members)) => members,
            _ if text.trim().is_empty() => return Ok(Self::default()),
            _ if text == REDACTED => return Err(SqlError::new(format!("replace {REDACTED} with the credentials of the source"))),
            Ok(_) => return Err(SqlError::new(format!("{clause} must be a JSON object"))),
            Err(error) => return Err(SqlError::new(format!("{clause} is not valid JSON ({error})"))),
        };
        let mut properties = BTreeMap::new();
        for (key, value) in members {
            let value = match value {
                Value::String(text) => text,
                Value::Null | Value::Object(_) => {
                    return Err(SqlError::new(format!("a value of {clause} cannot be null or an object")));
                }
                other => other.to_string(),
            };
            if !is_secret(&key) && (value.contains("://") || key.to_ascii_lowercase().contains("endpoint")) {
                check_url(&value)?;
            }
            properties.insert(key, value);
        }
        Ok(PipelineProperties(properties))
    }

    pub(crate) fn to_json(&self) -> String {
        Value::Object(self.0.iter().map(|(key, value)| (key.clone(), Value::from(value.as_str()))).collect()).to_string()
    }
}

pub(super) fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let is_public = key.strip_prefix("sasl.oauthbearer.").is_some_and(|rest| PUBLIC_OAUTH_KEYS.contains(&rest));
    !is_public && SECRET_KEYS.iter().any(|part| key.contains(part))
}

/// MySQL concatenates adjacent strings, so a forgotten keyword would append secrets to a location, which is shown and logged.
pub(crate) fn check_no_properties(location: &str) -> Result<(), SqlError> {
    if location.split('{').skip(1).any(|rest| rest.trim_start().starts_with('"')) {
        return Err(SqlError::new("expected CONFIG or CREDENTIALS before a JSON object"));
    }
    Ok(())
}

/// Refuses `[scheme://]user:password@host`. The password may contain slashes.
pub(crate) fn check_address(address: &str) -> Result<(), SqlError> {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    if rest.contains('@') && rest.split('/').next().is_some_and(|host| host.contains([':', '@'])) {
        return Err(SqlError::new("a user name or password in a URL is not supported: use CREDENTIALS"));
    }
    Ok(())
}

/// As [`check_address`], and refuses a query string, which may contain a token.
pub(crate) fn check_url(url: &str) -> Result<(), SqlError> {
    check_no_properties(url)?;
    check_address(url)?;
    if url.contains(['?', '#']) { Err(SqlError::unsupported("a query string or fragment in a URL")) } else { Ok(()) }
}
