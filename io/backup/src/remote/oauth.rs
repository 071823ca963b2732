//! The client credentials grant of OAuth2, for Kafka brokers and Iceberg catalogs. No error quotes the response of an issuer.

use std::io;
use std::time::Duration;

use serde_json::Value;

use super::document::post_form;

const MAX_TOKEN_BYTES: usize = 64 << 10;
const MAX_LIFETIME: Duration = Duration::from_secs(86_400);
/// The error codes of RFC 6749, section 5.2.
const REFUSALS: [&str; 6] =
    ["invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope"];

/// How a client proves its identity to an issuer.
#[derive(Clone, Copy)]
pub enum ClientLogin<'a> {
    /// Its ID and secret, by HTTP basic authentication.
    Basic(&'a (String, String)),
    /// `id:secret` or only a secret, as fields of the request. Iceberg's clients do that.
    Fields(&'a str),
}

/// Why no token was issued.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// No complete response arrived, or the request was cancelled.
    #[error("{0}")]
    Unreachable(io::Error),
    /// The issuer refuses this request.
    #[error("{0}")]
    Refused(String),
    /// Any other response.
    #[error("the response contains no access token (HTTP status {0})")]
    Missing(u16),
}

/// Requests a token from an endpoint. Returns it with its lifetime, if the issuer states one.
///
/// # Errors
/// If none is issued.
pub fn request_token(
    url: &str,
    login: ClientLogin<'_>,
    scope: Option<&str>,
    cancelled: &dyn Fn() -> bool,
) -> Result<(String, Option<Duration>), TokenError> {
    let (mut form, mut basic) = (vec![("grant_type", "client_credentials")], None);
    form.extend(scope.map(|scope| ("scope", scope)));
    match login {
        ClientLogin::Basic(login) => basic = Some(login),
        ClientLogin::Fields(credential) => match credential.split_once(':') {
            Some((id, secret)) => form.extend([("client_id", id), ("client_secret", secret)]),
            None => form.push(("client_secret", credential)),
        },
    }
    let (status, body) = post_form(url, basic, &form, cancelled).map_err(TokenError::Unreachable)?;
    parse_response(status, &body)
}

fn parse_response(status: u16, body: &[u8]) -> Result<(String, Option<Duration>), TokenError> {
    let document: Value = serde_json::from_slice(body).unwrap_or_default();
    let refused = |reason: &str| Err(TokenError::Refused(format!("{reason} (HTTP status {status})")));
    match (status, document["access_token"].as_str().map(str::trim).filter(|token| is_token(token))) {
        (200, Some(token)) => {
            let seconds = document["expires_in"].as_u64().or_else(|| document["expires_in"].as_str()?.parse().ok());
            let lifetime = seconds.filter(|seconds| *seconds > 0).map(|seconds| Duration::from_secs(seconds).min(MAX_LIFETIME));
            Ok((token.to_owned(), lifetime))
        }
        (300..=399, _) => refused("redirects are not followed"),
        (400..=405, _) => {
            let code = REFUSALS.into_iter().find(|code| document["error"] == *code).map(|code| format!(": {code}"));
            refused(&format!("the request was refused{}", code.unwrap_or_default()))
        }
        _ => Err(TokenError::Missing(status)),
    }
}

/// Whether a header can hold it.
pub(super) fn is_token(text: &str) -> bool {
    !text.is_empty() && text.len() <= MAX_TOKEN_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetimes_are_bounded() {
        let longest = ("18446744073709551615", Some(86_400));
        for (stated, seconds) in [("60", Some(60)), ("\"60\"", Some(60)), ("null", None), ("-1", None), longest] {
            let body = format!(r#"{{"access_token": "a.b", "expires_in": {stated}}}"#);
            assert_eq!(parse_response(200, body.as_bytes()).unwrap().1, seconds.map(Duration::from_secs));
        }
    }

    #[test]
    fn errors_do_not_quote_the_response() {
        for status in [200, 307, 401, 429, 500] {
            for body in ["hidden", "[]", r#"{"error": "hidden"}"#, r#"{"access_token": "hidden\u0001"}"#] {
                let error = parse_response(status, body.as_bytes()).unwrap_err();
                assert_eq!(matches!(error, TokenError::Refused(_)), matches!(status, 307 | 401));
                assert!(!error.to_string().contains("hidden"));
            }
        }
    }
}
