//! The client credentials grant of OAuth2, in the form that Iceberg's clients use: the client's ID and secret are fields of the request.

use std::time::Duration;

use serde_json::Value;

use super::{Cancelled, Result, invalid, unreachable};
use crate::remote::document::post_fields;

const MAX_TOKEN_BYTES: usize = 64 << 10;
/// Assumed if the issuer states none. A token that expires earlier is replaced when the catalog refuses it.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(3600);
const MAX_LIFETIME: Duration = Duration::from_secs(86_400);
/// The error codes of RFC 6749, section 5.2.
const REFUSALS: [&str; 6] =
    ["invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope"];

#[derive(PartialEq)]
pub(super) struct Client {
    /// The token endpoint.
    pub url: String,
    /// `id:secret`, or only a secret.
    pub credential: String,
    pub scope: String,
}

impl Client {
    /// A new token, and the time for which it is used.
    pub fn request_token(&self, cancelled: Cancelled<'_>) -> Result<(String, Duration)> {
        let mut form = vec![("grant_type", "client_credentials"), ("scope", self.scope.as_str())];
        match self.credential.split_once(':') {
            Some((id, secret)) => form.extend([("client_id", id), ("client_secret", secret)]),
            None => form.push(("client_secret", &self.credential)),
        }
        let (status, body) = post_fields(&self.url, None, &form, cancelled).map_err(|error| unreachable(&self.url, error))?;
        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        let Some(token) = document["access_token"].as_str().filter(|token| status == 200 && is_token(token)) else {
            let code = REFUSALS.into_iter().find(|code| document["error"] == *code);
            let code = code.map(|code| format!(", {code}")).unwrap_or_default();
            return Err(invalid(format!("token endpoint {} issued no token (HTTP status {status}{code})", self.url)));
        };
        let seconds = document["expires_in"].as_u64().or_else(|| document["expires_in"].as_str()?.parse().ok());
        // The margin keeps a token from expiring during a request.
        Ok((token.to_owned(), seconds.map_or(DEFAULT_LIFETIME, Duration::from_secs).min(MAX_LIFETIME) * 9 / 10))
    }
}

/// Whether a header can hold it.
pub(super) fn is_token(text: &str) -> bool {
    !text.is_empty() && text.len() <= MAX_TOKEN_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic())
}
