//! The tokens of SASL/OAUTHBEARER. They are opaque here: the broker decides whether one is valid.
//!
//! No error quotes a token or the response of an issuer.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;
use std::{fmt, fs};

use serde_json::Value;
#[cfg(feature = "remote")]
use stoa_backup::internal::post_form;

use super::settings::invalid;
use super::{Cancelled, Settings};
use crate::source::SourceAccess;
use crate::{Error, Result};

const PREFIX: &str = "sasl.oauthbearer.";
const METHOD: &str = "sasl.oauthbearer.method";
const ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
const CLIENT_ID: &str = "sasl.oauthbearer.client.id";
const SCOPE: &str = "sasl.oauthbearer.scope";
const EXTENSIONS: &str = "sasl.oauthbearer.extensions";
pub(super) const CLIENT_SECRET: &str = "sasl.oauthbearer.client.secret";
pub(super) const TOKEN: &str = "sasl.oauthbearer.token";
pub(super) const TOKEN_FILE: &str = "sasl.oauthbearer.token.location";
/// The properties that are neither secrets nor files.
pub(super) const PLAIN: [&str; 5] = [METHOD, ENDPOINT, CLIENT_ID, SCOPE, EXTENSIONS];

const MAX_TOKEN_BYTES: usize = 64 << 10;
/// Assumed if the issuer states none.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(120);
const MAX_LIFETIME: Duration = Duration::from_secs(86_400);
/// Short, so that a replaced file takes effect soon.
const FILE_LIFETIME: Duration = Duration::from_secs(2);
/// The error codes of RFC 6749, section 5.2.
const REFUSALS: [&str; 6] =
    ["invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope"];

/// A bearer token.
pub struct Token {
    /// Printable ASCII.
    pub value: String,
    /// The time for which it may be used without asking its source again.
    pub lifetime: Duration,
}

/// How a pipeline logs in with OAUTHBEARER.
#[derive(Clone, PartialEq)]
pub struct OAuth {
    source: TokenSource,
    /// The names and values of SASL extensions.
    pub extensions: Vec<[String; 2]>,
}

#[derive(Clone, PartialEq)]
enum TokenSource {
    Fixed(String),
    File(String),
    Issuer { url: String, login: (String, String), scope: Option<String> },
}

impl fmt::Debug for OAuth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OAuth").finish_non_exhaustive()
    }
}

impl OAuth {
    /// Removes the `sasl.oauthbearer.*` properties, so that librdkafka never contacts an issuer itself.
    pub(super) fn take(properties: &mut BTreeMap<String, String>, access: &SourceAccess) -> Result<Option<OAuth>> {
        if properties.get("sasl.mechanism").is_none_or(|name| name != "OAUTHBEARER") {
            let unused = properties.keys().find(|key| key.starts_with(PREFIX));
            return unused.map_or(Ok(None), |key| Err(invalid(key, "requires 'sasl.mechanism' OAUTHBEARER")));
        }
        let extensions = parse_extensions(&properties.remove(EXTENSIONS).unwrap_or_default())?;
        let (chosen, source) = match properties.remove(METHOD).map(|name| name.to_ascii_lowercase()).as_deref() {
            Some("oidc") => {
                let mut required = |key: &str| properties.remove(key).ok_or_else(|| invalid(key, "is required for OIDC"));
                let (url, login) = (required(ENDPOINT)?, (required(CLIENT_ID)?, required(CLIENT_SECRET)?));
                access.check_url(&url)?;
                (ENDPOINT, TokenSource::Issuer { url, login, scope: properties.remove(SCOPE) })
            }
            None | Some("default") => {
                if let Some(text) = properties.remove(TOKEN) {
                    (TOKEN, TokenSource::Fixed(parse_token(&text).ok_or_else(|| invalid(TOKEN, "is not a bearer token"))?))
                } else {
                    let missing = || invalid(METHOD, &format!("must be oidc unless '{TOKEN}' or '{TOKEN_FILE}' is given"));
                    (TOKEN_FILE, TokenSource::File(properties.remove(TOKEN_FILE).ok_or_else(missing)?))
                }
            }
            Some(_) => return Err(invalid(METHOD, "must be default or oidc")),
        };
        match properties.keys().find(|key| key.starts_with("sasl.") && *key != "sasl.mechanism") {
            Some(key) => Err(invalid(key, &format!("cannot be combined with '{chosen}'"))),
            None => Ok(Some(OAuth { source, extensions })),
        }
    }

    /// Gets the current token from its source.
    ///
    /// # Errors
    /// [`Error::Denied`] or [`Error::Unavailable`], because files and issuers recover without a change to the pipeline.
    pub fn token(&self, settings: &Settings, cancelled: Cancelled<'_>) -> Result<Token> {
        match &self.source {
            TokenSource::Fixed(value) => Ok(Token { value: value.clone(), lifetime: MAX_LIFETIME }),
            TokenSource::File(path) => read_token(path.as_ref())
                .map_err(|error| Error::Denied(settings.message(&format!("could not read token file '{path}': {error}")))),
            TokenSource::Issuer { url, login, scope } => {
                let message = |reason: &str| settings.message(&format!("token endpoint {url}: {reason}"));
                let mut form = vec![("grant_type", "client_credentials")];
                form.extend(scope.as_deref().map(|scope| ("scope", scope)));
                match post_form(url, login, &form, cancelled) {
                    Ok((status, body)) => parse_response(status, &body, &message),
                    Err(_) if cancelled() => Err(Error::Cancelled),
                    Err(error) if cfg!(feature = "remote") => Err(Error::Unavailable(message(&error.to_string()))),
                    Err(error) => Err(Error::Invalid(error.to_string())),
                }
            }
        }
    }
}

#[cfg(not(feature = "remote"))]
fn post_form(_: &str, _: &(String, String), _: &[(&str, &str)], _: Cancelled<'_>) -> io::Result<(u16, Vec<u8>)> {
    Err(io::Error::other("this build of Stoa does not support OIDC"))
}

fn parse_token(text: &str) -> Option<String> {
    let token = text.trim();
    let is_valid = !token.is_empty() && text.len() <= MAX_TOKEN_BYTES && token.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid.then(|| token.to_owned())
}

/// The names and values are those of RFC 7628, section 3.1.
fn parse_extensions(text: &str) -> Result<Vec<[String; 2]>> {
    let parse = |pair: &str| {
        let (name, value) = pair.trim().split_once('=')?;
        let is_name = !matches!(name, "" | "auth") && name.bytes().all(|byte| byte.is_ascii_alphabetic());
        (is_name && value.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic())).then(|| [name, value].map(str::to_owned))
    };
    let pairs: Option<_> = text.split_terminator(',').map(parse).collect();
    pairs.ok_or_else(|| invalid(EXTENSIONS, "must have the form name=value[,name=value...]"))
}

fn read_token(path: &Path) -> io::Result<Token> {
    // Opening a pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let text = io::read_to_string(File::open(path)?.take(MAX_TOKEN_BYTES as u64 + 1))?;
    let value = parse_token(&text).ok_or_else(|| io::Error::other("it does not contain a bearer token"))?;
    Ok(Token { value, lifetime: FILE_LIFETIME })
}

fn parse_response(status: u16, body: &[u8], message: &dyn Fn(&str) -> String) -> Result<Token> {
    let document: Value = serde_json::from_slice(body).unwrap_or_default();
    let message = |reason: &str| message(&format!("{reason} (HTTP status {status})"));
    match (status, document["access_token"].as_str().and_then(parse_token)) {
        (200, Some(value)) => {
            let seconds = document["expires_in"].as_u64().or_else(|| document["expires_in"].as_str()?.parse().ok());
            let lifetime = seconds.filter(|&seconds| seconds > 0).map_or(DEFAULT_LIFETIME, Duration::from_secs);
            Ok(Token { value, lifetime: lifetime.min(MAX_LIFETIME) })
        }
        (300..=399, _) => Err(Error::Denied(message("redirects are not followed"))),
        (400..=405, _) => {
            let code = REFUSALS.into_iter().find(|code| document["error"] == *code).map(|code| format!(": {code}"));
            Err(Error::Denied(message(&format!("the request was refused{}", code.unwrap_or_default()))))
        }
        _ => Err(Error::Unavailable(message("the response contains no access token"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetimes_are_bounded() {
        for (stated, seconds) in [("60", 60), ("\"60\"", 60), ("null", 120), ("-1", 120), ("18446744073709551615", 86_400)] {
            let body = format!(r#"{{"access_token": "a.b", "expires_in": {stated}}}"#);
            assert_eq!(parse_response(200, body.as_bytes(), &str::to_owned).unwrap().lifetime.as_secs(), seconds);
        }
    }

    #[test]
    fn errors_do_not_quote_the_response() {
        for status in [200, 307, 401, 429, 500] {
            for body in ["hidden", "[]", r#"{"error": "hidden"}"#, r#"{"access_token": "hidden\u0001"}"#] {
                let error = parse_response(status, body.as_bytes(), &str::to_owned).err().unwrap();
                assert_eq!(matches!(error, Error::Denied(_)), matches!(status, 307 | 401));
                assert!(!error.to_string().contains("hidden"));
            }
        }
    }
}
