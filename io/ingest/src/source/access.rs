//! The operator's allow-list: the folders, buckets, brokers, databases and URLs that pipelines may read.

use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use stoa_plan::pipeline::SourceKind;
use url::Url;

use crate::{Error, Result};

const KAFKA_PORT: u16 = 9092;
pub(super) const POSTGRES_PORT: u16 = 5432;
const ANY_BROKER: &str = "kafka://*.";
const WILDCARDS: &str = "wildcards are not supported, except in kafka://*.DOMAIN:PORT: an entry covers everything below it";
const FORMS: &str =
    "expected kafka://HOST:PORT[/TOPIC], postgres://HOST:PORT[/DATABASE], s3://BUCKET[/PREFIX] or http(s)://HOST[:PORT][/PATH]";

/// An entry of `--pipeline-sources`. It covers its path and everything below it. Host names are compared, never resolved.
/// In `kafka://*.domain:port`, the asterisk stands for one or more labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowedSource {
    /// `scheme://host:port` or `s3://bucket`.
    origin: String,
    /// Without slashes at its ends.
    path: String,
}

impl AllowedSource {
    fn covers(&self, origin: &str, path: &str) -> bool {
        let is_below = |rest: &str| self.path.is_empty() || rest.is_empty() || rest.starts_with('/');
        self.covers_origin(origin) && path.strip_prefix(&self.path).is_some_and(is_below)
    }

    fn covers_origin(&self, origin: &str) -> bool {
        let Some(domain) = self.origin.strip_prefix(ANY_BROKER) else { return self.origin == origin };
        let labels = origin.strip_prefix("kafka://").and_then(|address| address.strip_suffix(domain)?.strip_suffix('.'));
        labels.is_some_and(are_labels)
    }
}

fn are_labels(text: &str) -> bool {
    text.split('.').all(|label| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)))
}

/// A resolver takes a name that ends with a number for an IP address.
fn is_domain(text: &str) -> bool {
    are_labels(text) && text.rsplit('.').next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_alphabetic()))
}

impl FromStr for AllowedSource {
    type Err = String;

    /// Errors do not repeat the text, which may contain a password.
    fn from_str(text: &str) -> std::result::Result<AllowedSource, String> {
        let text = text.trim();
        if text.strip_prefix(ANY_BROKER).unwrap_or(text).contains('*') {
            return Err(WILDCARDS.into());
        }
        if let Some(location) = text.strip_prefix("s3://") {
            let (bucket, prefix) = split_bucket(location).ok_or(FORMS)?;
            return Ok(AllowedSource { origin: format!("s3://{bucket}"), path: prefix.trim_end_matches('/').to_owned() });
        }
        let url = Url::parse(text).map_err(|_| FORMS)?;
        let (scheme @ ("kafka" | "postgres" | "http" | "https"), Some(host)) = (url.scheme(), url.host_str()) else {
            return Err(FORMS.into());
        };
        if !url.username().is_empty() || url.password().is_some() || url.query().is_some() || url.fragment().is_some() {
            return Err("a user name, password, query or fragment is not allowed".into());
        }
        if host.strip_prefix("*.").is_some_and(|domain| !is_domain(domain)) {
            return Err("a wildcard must be followed by a domain name".into());
        }
        // The parser escapes `^`, which has no meaning in a path.
        let path = url.path().replace("%5E", "^");
        // Servers may decode a path or drop its parameters before they resolve `..`.
        if path.contains(['%', ';']) {
            return Err("the path must not contain % or ;".into());
        }
        let port = url.port_or_known_default().unwrap_or(if scheme == "kafka" { KAFKA_PORT } else { POSTGRES_PORT });
        let origin = format!("{scheme}://{}:{port}", host.to_ascii_lowercase());
        Ok(AllowedSource { origin, path: path.trim_matches('/').to_owned() })
    }
}

impl fmt::Display for AllowedSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.origin, if self.path.is_empty() { "" } else { "/" }, self.path)
    }
}

/// Splits `bucket/path`. `None`: the bucket name is invalid.
pub(super) fn split_bucket(location: &str) -> Option<(&str, &str)> {
    let (bucket, path) = location.split_once('/').unwrap_or((location, ""));
    let is_valid = bucket.starts_with(|c: char| c.is_ascii_alphanumeric())
        && bucket.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    is_valid.then_some((bucket, path))
}

/// The sources that pipelines may read. The default allows none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceAccess {
    unrestricted: bool,
    folders: Arc<[PathBuf]>,
    sources: Arc<[AllowedSource]>,
}

impl SourceAccess {
    /// Allows everything, for a process that serves only the user who started it.
    #[must_use]
    pub fn all() -> SourceAccess {
        SourceAccess { unrestricted: true, ..SourceAccess::default() }
    }

    /// Allows the folders of `--files` and the entries of `--pipeline-sources`.
    #[must_use]
    pub fn only(folders: Arc<[PathBuf]>, sources: Arc<[AllowedSource]>) -> SourceAccess {
        SourceAccess { unrestricted: false, folders, sources }
    }

    /// Whether everything is allowed.
    #[must_use]
    pub fn is_unrestricted(&self) -> bool {
        self.unrestricted
    }

    /// Checks a topic of the broker at `host:port`.
    ///
    /// # Errors
    /// If the address is malformed or not allowed.
    pub fn check_broker(&self, broker: &str, topic: &str) -> Result<()> {
        let is_plain = broker.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c));
        let parsed = format!("kafka://{broker}").parse::<AllowedSource>().ok().filter(|_| is_plain);
        let parsed = parsed.ok_or_else(|| Error::Invalid("invalid Kafka broker address: expected HOST:PORT".into()))?;
        self.check(&parsed.origin, topic)
    }

    /// Checks a database of a PostgreSQL server. Unlike a path, its name must match as a whole.
    pub(super) fn check_database(&self, host: &str, port: u16, database: &str) -> Result<()> {
        self.check(&format!("postgres://{}:{port}", host.to_ascii_lowercase()), &database.replace('/', "%2F"))
    }

    /// Checks the URL of an S3 endpoint, a schema registry or a token endpoint.
    ///
    /// # Errors
    /// If it is malformed or not allowed.
    pub fn check_url(&self, url: &str) -> Result<()> {
        if !Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https")) {
            return Err(Error::Invalid("invalid URL: expected http(s)://HOST[:PORT][/PATH]".into()));
        }
        let parsed: AllowedSource = url.parse().map_err(|why| Error::Invalid(format!("invalid URL: {why}")))?;
        self.check(&parsed.origin, &parsed.path)
    }

    /// Checks a key or a key prefix of a bucket.
    ///
    /// # Errors
    /// If it is not allowed.
    pub fn check_object(&self, bucket: &str, key: &str) -> Result<()> {
        self.check(&format!("s3://{bucket}"), key)
    }

    fn check(&self, origin: &str, path: &str) -> Result<()> {
        if self.unrestricted || self.sources.iter().any(|source| source.covers(origin, path)) {
            return Ok(());
        }
        let source = AllowedSource { origin: origin.to_owned(), path: path.to_owned() };
        Err(Error::Denied(format!("'{source}' is not an allowed pipeline source of this server: add it to --pipeline-sources")))
    }

    /// Checks a path, which need not exist, and makes it absolute. A relative path starts at the first allowed folder, or at the
    /// working directory if everything is allowed.
    ///
    /// # Errors
    /// If it is outside the allowed folders once symbolic links are resolved.
    pub fn check_path(&self, path: &Path) -> Result<PathBuf> {
        if self.unrestricted {
            return absolute(path);
        }
        let mut folders = self.folders.iter().filter(|folder| !stoa_files::is_address(folder)).peekable();
        let Some(first) = folders.peek() else {
            return Err(Error::Denied("server file access is disabled: start the server with --files DIR".into()));
        };
        let joined = absolute(first)?.join(path);
        let target = resolve_links(&joined);
        if climbs(path) || !folders.any(|folder| absolute(folder).is_ok_and(|folder| target.starts_with(resolve_links(&folder))))
        {
            return Err(Error::Denied(format!(
                "'{}' is outside the allowed directories of this server (--files)",
                path.display()
            )));
        }
        absolute(&joined)
    }

    /// The location to store for a pipeline. That of FS is absolute, so that file names do not depend on how a server is started.
    ///
    /// # Errors
    /// If a path is malformed or not allowed.
    pub fn resolve_location(&self, kind: SourceKind, location: &str) -> Result<String> {
        if kind != SourceKind::Fs {
            return Ok(location.to_owned());
        }
        if location.is_empty() || location.contains('\0') || stoa_files::is_address(Path::new(location)) {
            return Err(Error::Invalid("the location of an FS pipeline must be a directory, a file or a glob pattern".into()));
        }
        let path = self.check_path(Path::new(location))?.into_os_string().into_string();
        path.map_err(|path| Error::Invalid(format!("path '{}' is not valid UTF-8", path.to_string_lossy())))
    }
}

fn climbs(path: &Path) -> bool {
    path.components().any(|part| part == Component::ParentDir)
}

/// An absolute path. Symbolic links stay unless `..` has to be resolved, because an operator may point them elsewhere later.
fn absolute(path: &Path) -> Result<PathBuf> {
    let full =
        std::path::absolute(path).map_err(|error| Error::Invalid(format!("invalid path '{}': {error}", path.display())))?;
    Ok(if climbs(&full) { resolve_links(&full) } else { full })
}

/// Canonicalizes the part of a path that exists.
fn resolve_links(path: &Path) -> PathBuf {
    let resolve = |ancestor: &Path| {
        let mut resolved = ancestor.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(ancestor).ok()?);
        Some(resolved)
    };
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_contain_a_caret() {
        let access = SourceAccess::only(Arc::default(), ["https://registry.test/a^b".parse().unwrap()].into());
        access.check_url("https://registry.test/a^b/schemas").unwrap();
        assert!(access.check_url("https://registry.test/a^b/%5E%2F..").is_err());
    }

    #[test]
    fn a_wildcard_stands_for_whole_labels() {
        let entry: AllowedSource = "kafka://*.Kafka.test/t".parse().unwrap();
        assert_eq!(entry.to_string().parse().as_ref(), Ok(&entry));
        let access = SourceAccess::only(Arc::default(), [entry].into());
        for broker in ["b-1.kafka.test", "B1.eu.KAFKA.test:9092"] {
            access.check_broker(broker, "t").unwrap();
            assert!(access.check_broker(broker, "u").is_err());
        }
        for broker in "kafka.test .kafka.test a..kafka.test akafka.test a.kafka.test.x a.kafka.test:19092 *.kafka.test".split(' ')
        {
            assert!(access.check_broker(broker, "t").is_err(), "{broker}");
        }
        assert!(access.check_url("http://a.kafka.test:9092/t").is_err());
        for address in "* *:1 *. *.:1 b*.test *b.test a.*.test *.*.test *.test:* *.test/* *.0.0.1 *.0x1 *.a@test".split(' ') {
            assert!(format!("kafka://{address}").parse::<AllowedSource>().is_err(), "{address}");
        }
        assert!("https://*.kafka.test".parse::<AllowedSource>().is_err());
    }
}
