//! Basic authentication.
//!
//! Hashing a password takes far longer than a short query. A password that fits the backend's digest is therefore proved, as on the
//! MySQL port. The backend forgets a digest when its password changes, so nothing is cached here.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use stoa_engine::internal::log_login;
use stoa_rpc::MySqlClient;
use stoa_rpc::internal::WebExchange;
use stoa_server::{BackendSession, Capabilities, Digest, ErrorCode, sha1_digest, sha2_digest};

use super::Refusal;
use crate::Console;

/// The name of this port in the audit log.
const PORT: &str = "stoa http";
/// The requests of one user from one address are logged as one login per interval.
const AUDIT_INTERVAL: Duration = Duration::from_secs(60);
/// Beyond so many clients in an interval, some are logged more often.
const MAX_AUDITED: usize = 4096;

/// When the login of each user and address was last logged.
#[derive(Default)]
pub(crate) struct AuditedLogins(Mutex<HashMap<(String, IpAddr), Instant>>);

impl AuditedLogins {
    /// Whether a login is to be logged now. If so, the next interval begins.
    fn is_due(&self, client: &MySqlClient) -> bool {
        let (key, mut logged) = ((client.user.to_lowercase(), client.from), self.0.lock());
        if logged.get(&key).is_some_and(|last| last.elapsed() < AUDIT_INTERVAL) {
            return false;
        }
        if logged.len() >= MAX_AUDITED {
            logged.clear();
        }
        logged.insert(key, Instant::now());
        true
    }
}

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
        attributes: vec![("program_name".to_owned(), PORT.to_owned())],
        from: exchange.request().from.unwrap_or(IpAddr::from([0, 0, 0, 0])),
    };
    // An error without a number of its own is one of the node, such as a missing leader.
    let session = console.backend.log_in(&client).map_err(|error| match error.number.basic() {
        ErrorCode::Unknown => Refusal { status: 503, error },
        _ => error.into(),
    })?;
    // The backend logs failures, and the logins whose password it has checked itself.
    if console.audited.is_due(&client) && is_proved {
        log_login(&client.user, client.from, PORT, None);
    }
    exchange.admit().map_err(|failure| Refusal::new(503, ErrorCode::TooManyConnections, failure.message))?;
    client.password = None;
    Ok((session, client))
}

/// The user and the password.
pub(super) fn credentials(console: &Console, exchange: &WebExchange) -> Result<(String, String), Refusal> {
    let given = match exchange.header("authorization") {
        None if !console.is_guarded() => Some(("root".to_owned(), String::new())),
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
