//! The location, CONFIG and CREDENTIALS of a Kafka source.
//!
//! Only listed properties are accepted: others of librdkafka load libraries, run commands or would break exactly-once delivery.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::oauth::{self, OAuth};
use crate::source::SourceAccess;
use crate::{Error, Properties, Result, SourceSpec};

const DEFAULT_PORT: u16 = 9092;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: &str = "operation.timeout.ms";
const MECHANISMS: [&str; 4] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

/// Properties that are passed on as they are.
const PLAIN: &[&str] = &[
    "broker.address.family",
    "check.crcs",
    "client.id",
    "client.rack",
    "connections.max.idle.ms",
    "enable.ssl.certificate.verification",
    "receive.message.max.bytes",
    "sasl.mechanism",
    "sasl.username",
    "security.protocol",
    "socket.keepalive.enable",
    "ssl.ca.pem",
    "ssl.certificate.pem",
    "ssl.cipher.suites",
    "ssl.endpoint.identification.algorithm",
];
const SECRETS: &[&str] =
    &["sasl.password", "ssl.key.password", "ssl.key.pem", "ssl.keystore.password", oauth::CLIENT_SECRET, oauth::TOKEN];
const FILES: &[&str] = &[
    "ssl.ca.location",
    "ssl.certificate.location",
    "ssl.crl.location",
    "ssl.key.location",
    "ssl.keystore.location",
    oauth::TOKEN_FILE,
];

/// A validated Kafka source. Equal settings may share connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// The bootstrap brokers, as `host:port,host:port`.
    pub brokers: String,
    /// The name of the topic.
    pub topic: String,
    /// Properties for librdkafka.
    pub properties: Properties,
    /// How long a call may wait without progress.
    pub timeout: Duration,
    access: SourceAccess,
    oauth: Option<OAuth>,
}

impl Settings {
    pub(super) fn new(source: &SourceSpec, access: &SourceAccess) -> Result<Settings> {
        let (brokers, topic) = parse_location(&source.location).ok_or_else(|| {
            Error::Invalid("a Kafka location must have the form 'host[:port][,host[:port]...]/topic'".to_owned())
        })?;
        brokers.iter().try_for_each(|broker| access.check_broker(broker, topic))?;
        let mut properties = properties(source, access)?;
        check_security(&mut properties)?;
        let oauth = OAuth::take(&mut properties, access)?;
        let timeout = match properties.remove(TIMEOUT).map(|value| value.parse::<u64>()) {
            None => DEFAULT_TIMEOUT,
            Some(Ok(millis @ 100..=3_600_000)) => Duration::from_millis(millis),
            Some(_) => return Err(invalid(TIMEOUT, "must be between 100 and 3600000")),
        };
        let properties = Properties(properties);
        Ok(Settings { brokers: brokers.join(","), topic: topic.to_owned(), properties, timeout, access: access.clone(), oauth })
    }

    /// The source of tokens, if the mechanism is OAUTHBEARER.
    #[doc(hidden)]
    #[must_use]
    pub fn oauth(&self) -> Option<&OAuth> {
        self.oauth.as_ref()
    }

    /// Checks the `host:port` that a cluster advertises for a broker against the allow-list.
    ///
    /// # Errors
    /// [`Error::Denied`].
    pub fn check_advertised(&self, address: &str) -> Result<()> {
        let address = match address.rsplit_once(':') {
            Some((host, port)) if host.contains(':') && !host.starts_with('[') => format!("[{host}]:{port}"),
            _ => address.to_owned(),
        };
        let checked = self.access.check_broker(&address, &self.topic);
        checked.map_err(|error| Error::Denied(format!("the Kafka cluster advertises broker {address}: {error}")))
    }

    /// An error message that names the source. Secrets are removed from `reason`, which may come from a broker.
    #[must_use]
    pub fn message(&self, reason: &str) -> String {
        let secrets = SECRETS.iter().filter_map(|key| self.properties.0.get(*key)).filter(|secret| !secret.is_empty());
        let reason = secrets.fold(reason.to_owned(), |reason, secret| reason.replace(secret.as_str(), "***"));
        format!("Kafka topic '{}' at {}: {reason}", self.topic, self.brokers)
    }
}

pub(super) fn invalid(key: &str, problem: &str) -> Error {
    Error::Invalid(format!("Kafka property '{key}' {problem}"))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.len() < 250 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn parse_location(location: &str) -> Option<(Vec<String>, &str)> {
    let (brokers, topic) = location.strip_prefix("kafka://").unwrap_or(location).split_once('/')?;
    let brokers = brokers.split(',').map(|broker| parse_broker(broker.trim())).collect::<Option<_>>()?;
    is_name(topic).then_some((brokers, topic))
}

fn parse_broker(broker: &str) -> Option<String> {
    let (host, port) = match broker.rsplit_once(':') {
        Some((host, port)) if !broker.ends_with(']') => (host, port.parse::<u16>().ok()?),
        _ => (broker, DEFAULT_PORT),
    };
    let is_ipv6 = matches!(url::Host::parse(host), Ok(url::Host::Ipv6(_)));
    (port != 0 && (is_ipv6 || is_name(host))).then(|| format!("{host}:{port}"))
}

fn properties(source: &SourceSpec, access: &SourceAccess) -> Result<BTreeMap<String, String>> {
    if let Some(key) = SECRETS.iter().find(|key| source.config.0.contains_key(**key)) {
        return Err(invalid(key, "is a secret: move it from CONFIG to CREDENTIALS"));
    }
    let mut properties = BTreeMap::new();
    for (key, value) in source.config.0.iter().chain(&source.credentials.0) {
        let key = if key == "sasl.mechanisms" { "sasl.mechanism" } else { key.as_str() };
        let value = match key {
            _ if key.starts_with("schema.registry.") => continue,
            _ if value.contains('\0') => return Err(invalid(key, "contains a NUL character")),
            _ if FILES.contains(&key) => access.check_path(Path::new(value))?.to_string_lossy().into_owned(),
            _ if PLAIN.contains(&key) || oauth::PLAIN.contains(&key) || SECRETS.contains(&key) || key == TIMEOUT => value.clone(),
            "group.id" | "auto.offset.reset" | "enable.auto.commit" => {
                return Err(invalid(
                    key,
                    "is not supported: a pipeline stores its own offsets (use ALTER PIPELINE ... SET OFFSETS)",
                ));
            }
            _ => return Err(invalid(key, "is not supported")),
        };
        if properties.insert(key.to_owned(), value).is_some() {
            return Err(invalid(key, "is given twice"));
        }
    }
    Ok(properties)
}

/// Refuses TLS and SASL properties that would have no effect, and normalizes the name of the mechanism.
fn check_security(properties: &mut BTreeMap<String, String>) -> Result<()> {
    let protocol = properties.get("security.protocol").map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    for (layer, protocols) in [("ssl", "SSL or SASL_SSL"), ("sasl", "SASL_SSL or SASL_PLAINTEXT")] {
        if let Some(key) = properties.keys().find(|key| key.contains(layer) && !protocol.contains(layer)) {
            return Err(invalid(key, &format!("requires 'security.protocol' {protocols}")));
        }
    }
    if !protocol.starts_with("sasl") {
        return Ok(());
    }
    let mechanism = properties.entry("sasl.mechanism".to_owned()).or_default();
    mechanism.make_ascii_uppercase();
    if !MECHANISMS.contains(&mechanism.as_str()) {
        return Err(invalid("sasl.mechanism", &format!("must be one of {}", MECHANISMS.join(", "))));
    }
    if mechanism == "OAUTHBEARER" {
        return Ok(());
    }
    let missing = ["sasl.username", "sasl.password"].into_iter().find(|key| !properties.contains_key(*key));
    missing.map_or(Ok(()), |key| Err(invalid(key, "is required for SASL")))
}

#[cfg(test)]
mod tests {
    use super::parse_location;

    #[test]
    fn locations() {
        let (brokers, topic) = parse_location("a, b:1,[::1],[::1]:2/t.x").unwrap();
        assert_eq!((brokers.join(" ").as_str(), topic), ("a:9092 b:1 [::1]:9092 [::1]:2", "t.x"));
        for bad in ["a", "a/", "/t", "a,/t", "a:0/t", "a:x/t", "a b/t", "u:p@a:1/t", "ssl://a/t", "a/t/u", "a/^t.*"] {
            assert_eq!(parse_location(bad), None, "{bad}");
        }
    }
}
