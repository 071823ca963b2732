//! Basic authentication.
//!
//! Hashing a password takes far longer than a short query. A password that fits the backend's digest is therefore proved, as on the
//! MySQL port. The backend forgets a digest when its password changes, so nothing is cached here.

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use stoa_rpc::MySqlClient;
use stoa_rpc::internal::WebExchange;
use stoa_server::{BackendSession, Capabilities, Digest, ErrorCode, sha1_digest, sha2_digest};

use super::Refusal;
use crate::Console;

/// Logs the client of a request in, with this current database, and counts its connection.
pub(super) fn enter(
    console: &Console,
    exchange: &WebExchange,
    (user, password): (String, String),
    database: &str,
) -> Result<(Box<dyn BackendSession>, MySqlClient), Refusal> {
    let is_proved = fits(console.backend.digest(&user), password.as_bytes());
    let mut client = MySqlClient {
        connection: console.backend.number(0),
        user,
        password: (!is_proved).then_some(password),
        database: database.to_owned(),
        capabilities: Capabilities::default(),
        attributes: vec![("program_name".to_owned(), "stoa http".to_owned())],
        from: exchange.request().from.unwrap_or(IpAddr::from([0, 0, 0, 0])),
    };
    // An error without a number of its own is one of the node, such as a missing leader.
    let session = console.backend.log_in(&client).map_err(|error| match error.number.basic() {
        ErrorCode::Unknown => Refusal { status: 503, error },
        _ => error.into(),
    })?;
    exchange.admit().map_err(|failure| Refusal::new(503, ErrorCode::TooManyConnections, failure.message))?;
    client.password = None;
    Ok((session, client))
}

/// The user and the password.
pub(super) fn credentials(console: &Console, exchange: &WebExchange) -> Result<(String, String), Refusal> {
    let given = match exchange.header("authorization") {
        None if !console.guarded => Some(("root".to_owned(), String::new())),
        header => header.and_then(decode),
    };
    given.ok_or_else(|| Refusal::new(401, ErrorCode::AccessDenied, "Access denied: use HTTP basic authentication"))
}

fn decode(header: &[u8]) -> Option<(String, String)> {
    let (scheme, encoded) = str::from_utf8(header).ok()?.split_once(' ')?;
    let bytes = STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    // Python's `requests` encodes credentials in Latin-1.
    let text = String::from_utf8(bytes).unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect());
    text.split_once(':').map(|(user, password)| (user.to_owned(), password.to_owned()))
}

fn fits(digest: Digest, password: &[u8]) -> bool {
    let same = |a: &[u8], b: &[u8]| a.iter().zip(b).fold(0, |sum, (a, b)| sum | (a ^ b)) == 0;
    match digest {
        Digest::Unknown => false,
        Digest::Sha2(sha2) | Digest::Either { sha2: Some(sha2), .. } => same(&sha2, &sha2_digest(password)),
        Digest::Sha1(sha1) | Digest::Either { sha1, sha2: None } => same(&sha1, &sha1_digest(password)),
    }
}
