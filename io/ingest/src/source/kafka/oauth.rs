//! The tokens of SASL/OAUTHBEARER. They are opaque here: the broker decides whether one is valid.
//!
//! No error quotes a token or the response of an issuer.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;
use std::{fmt, fs};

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
const FIXED_LIFETIME: Duration = Duration::from_secs(86_400);
/// Short, so that a replaced file takes effect soon.
const FILE_LIFETIME: Duration = Duration::from_secs(2);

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
            TokenSource::Fixed(value) => Ok(Token { value: value.clone(), lifetime: FIXED_LIFETIME }),
            TokenSource::File(path) => read_token(path.as_ref())
                .map_err(|error| Error::Denied(settings.message(&format!("could not read token file '{path}': {error}")))),
            TokenSource::Issuer { url, login, scope } => {
                let message = |reason: &str| settings.message(&format!("token endpoint {url}: {reason}"));
                issued_token(url, login, scope.as_deref(), &message, cancelled)
            }
        }
    }
}

#[cfg(feature = "remote")]
fn issued_token(
    url: &str,
    login: &(String, String),
    scope: Option<&str>,
    message: &dyn Fn(&str) -> String,
    cancelled: Cancelled<'_>,
) -> Result<Token> {
    use stoa_backup::internal::{ClientLogin, TokenError, request_token};

    /// Assumed if the issuer states none.
    const DEFAULT_LIFETIME: Duration = Duration::from_secs(120);
    match request_token(url, ClientLogin::Basic(login), scope, cancelled) {
        Ok((value, lifetime)) => Ok(Token { value, lifetime: lifetime.unwrap_or(DEFAULT_LIFETIME) }),
        Err(_) if cancelled() => Err(Error::Cancelled),
        Err(TokenError::Refused(reason)) => Err(Error::Denied(message(&reason))),
        Err(error) => Err(Error::Unavailable(message(&error.to_string()))),
    }
}

#[cfg(not(feature = "remote"))]
fn issued_token(_: &str, _: &(String, String), _: Option<&str>, _: &dyn Fn(&str) -> String, _: Cancelled<'_>) -> Result<Token> {
    Err(Error::Invalid("this build of Stoa does not support OIDC".into()))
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
