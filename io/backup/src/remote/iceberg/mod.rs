//! A client of one namespace of an Iceberg REST catalog.
//!
//! Requests go only below the catalog's URL and to the token endpoint, which the caller checks: of the catalog's own configuration only
//! the prefix is used, and neither that nor a name can leave the URL. Errors quote no response, because a server may echo a secret.

mod options;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::Url;

use self::options::{Authentication, Options, is_prefix};
use super::bucket::{Bucket, BucketConfig, escape};
use super::document::{Limits, get_json};
use super::oauth::{ClientLogin, TokenError, request_token};

/// The limits of a response with table metadata or a page of tables.
const LARGE: Limits = Limits { time: Duration::from_secs(60), bytes: 64 << 20 };
const LISTING: Limits = Limits { time: Limits::SMALL.time, ..LARGE };
const MAX_TABLES: usize = 100_000;
/// No further page is requested after this time.
const MAX_LISTING_TIME: Duration = Duration::from_secs(60);
/// After this time the catalog's configuration is requested again.
const CONFIG_LIFETIME: Duration = Duration::from_secs(300);
/// Assumed if the issuer states none. A token that expires earlier is replaced when the catalog refuses it.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);
/// An unused client is forgotten after this time, and with it its token.
const IDLE_TIME: Duration = Duration::from_secs(3600);

/// The clients with the time of their last use.
static CACHE: Mutex<Vec<(Instant, Arc<RestCatalog>)>> = Mutex::new(Vec::new());

type Cancelled<'a> = &'a dyn Fn() -> bool;
type Result<T> = std::result::Result<T, CatalogError>;

/// Why a request failed. Messages never contain credentials.
#[derive(Debug, thiserror::Error)]
pub enum CatalogError {
    /// No complete response arrived, or the request was cancelled.
    #[error("{0}")]
    Unreachable(String),
    /// An option is wrong, or the response is a refusal or malformed.
    #[error("{0}")]
    Invalid(String),
}

fn invalid(why: impl Into<String>) -> CatalogError {
    CatalogError::Invalid(why.into())
}

fn unreachable(url: &str, why: impl std::fmt::Display) -> CatalogError {
    CatalogError::Unreachable(format!("request to {url} failed: {why}"))
}

/// See the module.
pub struct RestCatalog {
    options: Options,
    /// The URL of the namespace, and when it expires.
    namespace: Mutex<Option<(String, Instant)>>,
    /// The OAuth2 token, and when it expires.
    token: Mutex<Option<(String, Instant)>>,
}

#[derive(Deserialize)]
struct Page {
    identifiers: Option<Vec<Identifier>>,
    #[serde(rename = "next-page-token")]
    next: Option<String>,
}

#[derive(Deserialize)]
struct Identifier {
    name: String,
}

/// The other members, such as vended credentials, are ignored.
#[derive(Deserialize)]
struct LoadedTable {
    metadata: serde_json::Map<String, Value>,
}

impl RestCatalog {
    /// A cached client for properties with Iceberg's names. This sends no request.
    ///
    /// # Errors
    /// If a property is unknown, missing or malformed.
    pub fn open(url: &str, properties: BTreeMap<String, String>) -> Result<Arc<RestCatalog>> {
        let (options, mut cache) = (Options::parse(url, properties)?, CACHE.lock());
        cache.retain(|(used, _)| used.elapsed() < IDLE_TIME);
        if let Some((used, catalog)) = cache.iter_mut().find(|(_, catalog)| catalog.options == options) {
            *used = Instant::now();
            return Ok(catalog.clone());
        }
        let catalog = Arc::new(RestCatalog { options, namespace: Mutex::default(), token: Mutex::default() });
        cache.push((Instant::now(), catalog.clone()));
        Ok(catalog)
    }

    /// The URLs that an allow-list must cover: the folder of the catalog's API, and the token endpoint.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        let issuer = if let Authentication::OAuth { url, .. } = &self.options.authentication { Some(url) } else { None };
        std::iter::once(format!("{}/v1/", self.options.url)).chain(issuer.cloned()).collect()
    }

    /// Reads the catalog's configuration anew, and checks that the namespace exists.
    ///
    /// # Errors
    /// If it does not, or a request fails.
    pub fn check(&self, cancelled: Cancelled<'_>) -> Result<()> {
        *self.namespace.lock() = None;
        let found: Option<Value> = self.get(&self.namespace_url(cancelled)?, Limits::SMALL, cancelled)?;
        found.map(drop).ok_or_else(|| self.no_namespace())
    }

    /// The names of the tables, without those that [`RestCatalog::load_table`] cannot request.
    ///
    /// # Errors
    /// If a request fails, or the listing exceeds its limits.
    pub fn list_tables(&self, cancelled: Cancelled<'_>) -> Result<Vec<String>> {
        let (first, began) = (format!("{}/tables", self.namespace_url(cancelled)?), Instant::now());
        let (mut url, mut names) = (first.clone(), vec![]);
        loop {
            let page: Page = self.get(&url, LISTING, cancelled)?.ok_or_else(|| self.no_namespace())?;
            names.extend(page.identifiers.into_iter().flatten().map(|table| table.name).filter(|name| is_name(name)));
            if names.len() > MAX_TABLES {
                return Err(invalid(format!("the namespace has more than {MAX_TABLES} tables")));
            }
            let Some(token) = page.next.filter(|token| !token.is_empty()) else { break };
            let next = format!("{first}?pageToken={}", escape(&token));
            if next == url {
                return Err(invalid("the catalog repeats a page of the list of tables"));
            }
            if began.elapsed() > MAX_LISTING_TIME {
                return Err(invalid(format!("listing the tables takes more than {} seconds", MAX_LISTING_TIME.as_secs())));
            }
            url = next;
        }
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// The current metadata of the table with exactly this name, as JSON; `None` if it does not exist.
    ///
    /// # Errors
    /// If a request fails, or the response exceeds 64 MiB.
    pub fn load_table(&self, name: &str, cancelled: Cancelled<'_>) -> Result<Option<Vec<u8>>> {
        if !is_name(name) {
            return Ok(None);
        }
        let url = format!("{}/tables/{}", self.namespace_url(cancelled)?, escape(name));
        let table: Option<LoadedTable> = self.get(&url, LARGE, cancelled)?;
        Ok(table.map(|table| Value::Object(table.metadata).to_string().into_bytes()))
    }

    fn no_namespace(&self) -> CatalogError {
        invalid(format!("namespace '{}' does not exist in {}", self.options.namespace.join("."), self.options.url))
    }

    /// The catalog's overrides take precedence over the options, and these over its defaults.
    fn namespace_url(&self, cancelled: Cancelled<'_>) -> Result<String> {
        if let Some(url) = unexpired(&self.namespace) {
            return Ok(url);
        }
        let Options { url, warehouse, prefix, namespace, .. } = &self.options;
        let query = warehouse.as_ref().map(|warehouse| format!("?warehouse={}", escape(warehouse))).unwrap_or_default();
        let config: Value = self
            .get(&format!("{url}/v1/config{query}"), Limits::SMALL, cancelled)?
            .ok_or_else(|| invalid(format!("{url}/v1/config was not found: check the URL and 'warehouse'")))?;
        let stated = |part: &str| config[part]["prefix"].as_str();
        let prefix = stated("overrides").or(prefix.as_deref()).or(stated("defaults")).unwrap_or_default().trim_matches('/');
        if !is_prefix(prefix) {
            return Err(invalid("the catalog's configuration has an invalid prefix"));
        }
        let slash = if prefix.is_empty() { "" } else { "/" };
        let url = format!("{url}/v1/{prefix}{slash}namespaces/{}", escape(&namespace.join("\u{1f}")));
        *self.namespace.lock() = Some((url.clone(), Instant::now() + CONFIG_LIFETIME));
        Ok(url)
    }

    /// A document; `None` if it does not exist.
    fn get<T: DeserializeOwned>(&self, url: &str, limits: Limits, cancelled: Cancelled<'_>) -> Result<Option<T>> {
        let shown = url.split('?').next().unwrap_or_default();
        let parsed = Url::parse(url).map_err(|error| invalid(format!("invalid URL {shown}: {error}")))?;
        let send = || {
            let headers = self.headers(&parsed, cancelled)?;
            get_json(parsed.clone(), headers, limits, cancelled).map_err(|error| unreachable(shown, error))
        };
        let (mut status, mut body) = send()?;
        // 419 is Iceberg's status for an expired token.
        if matches!(status, 401 | 419) && self.token.lock().take().is_some() {
            (status, body) = send()?;
        }
        let malformed = |_| invalid(format!("the response of {shown} is not that of an Iceberg REST catalog"));
        match status {
            200 => serde_json::from_slice(&body).map(Some).map_err(malformed),
            404 => Ok(None),
            _ => Err(refusal(shown, status, &body)),
        }
    }

    /// The headers that authenticate a GET.
    fn headers(&self, url: &Url, cancelled: Cancelled<'_>) -> Result<HeaderMap> {
        let token = match &self.options.authentication {
            Authentication::Anonymous => return Ok(HeaderMap::new()),
            Authentication::SigV4 { service, region } => {
                // Without an endpoint and keys, any bucket has the server's own credentials.
                let own =
                    BucketConfig { name: "catalog".into(), region: None, endpoint: None, keys: None, requester_pays: false };
                let signed = Bucket::open(&own).and_then(|own| own.sign_for(url, service, region.as_deref(), cancelled));
                return signed.map_err(|error| invalid(format!("cannot sign the request: {error}")));
            }
            Authentication::Token(token) => token.clone(),
            Authentication::OAuth { url: issuer, credential, scope } => match unexpired(&self.token) {
                Some(token) => token,
                None => {
                    let issued = request_token(issuer, ClientLogin::Fields(credential), Some(scope.as_str()), cancelled);
                    let (token, lifetime) = issued.map_err(|error| match error {
                        TokenError::Unreachable(error) => unreachable(issuer, error),
                        error => invalid(format!("token endpoint {issuer} issued no token: {error}")),
                    })?;
                    // The margin keeps a token from expiring during a request.
                    *self.token.lock() = Some((token.clone(), Instant::now() + lifetime.unwrap_or(TOKEN_LIFETIME) * 9 / 10));
                    token
                }
            },
        };
        let mut value = HeaderValue::from_str(&format!("Bearer {token}")).map_err(|_| invalid("invalid bearer token"))?;
        value.set_sensitive(true);
        Ok(HeaderMap::from_iter([(AUTHORIZATION, value)]))
    }
}

fn unexpired(cached: &Mutex<Option<(String, Instant)>>) -> Option<String> {
    cached.lock().as_ref().filter(|(_, expires)| Instant::now() < *expires).map(|(value, _)| value.clone())
}

/// Whether a name stays one path segment, even for a server that decodes a path before it resolves it.
fn is_name(name: &str) -> bool {
    !matches!(name, "" | ".") && !name.starts_with("..") && !name.contains(|c: char| c.is_control() || "/\\%".contains(c))
}

/// The error of a status, with the name of the server's exception.
fn refusal(url: &str, status: u16, body: &[u8]) -> CatalogError {
    let document: Value = serde_json::from_slice(body).unwrap_or_default();
    let is_exception = |name: &&str| name.len() <= 64 && name.ends_with("Exception") && name.chars().all(char::is_alphabetic);
    let exception = document["error"]["type"].as_str().filter(is_exception).map(|name| format!(", {name}")).unwrap_or_default();
    let what = match status {
        300..=399 => "redirects are not followed",
        401 | 419 => "authentication failed",
        403 => "access denied",
        _ => "unexpected response",
    };
    invalid(format!("request to {url} failed: {what} (HTTP status {status}{exception})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_leave_the_namespace() {
        assert!(["orders", "Order Items", "a.b", "größe", "a?b#c"].into_iter().all(is_name));
        assert!(!["", ".", "..", "..;", "a/b", "a\\b", "%2e%2e", "a\u{1f}b"].into_iter().any(is_name));
    }

    #[test]
    fn errors_quote_only_the_name_of_an_exception() {
        let body = |kind: &str| format!(r#"{{"error": {{"message": "hidden", "type": "{kind}"}}}}"#);
        let message = |kind: &str| refusal("http://127.0.0.1/v1", 401, body(kind).as_bytes()).to_string();
        assert!(message("NotAuthorizedException").ends_with("(HTTP status 401, NotAuthorizedException)"));
        assert!(!message("hidden").contains("hidden"));
    }
}
