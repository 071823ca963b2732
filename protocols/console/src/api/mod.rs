//! The HTTP API: SingleStore's Data API, and uploads into tables. `docs/clients/http.md` specifies it. Invariants:
//! - Each request logs in, and has a session of its own that ends before the response does.
//! - No upload is read before the login.
//! - No web page can use it, even with credentials that the browser remembers. A browser names the origin of a POST, and an old one
//!   that does not can send only the media types of forms, which are refused.

mod arguments;
mod ingest;
mod login;
mod rows;
mod statement;

use stoa_error::{Failure, FailureKind};
use stoa_rpc::internal::{BodyError, ClientError, PLAIN, WebExchange};
use stoa_rpc::{MySqlError, WebResponse};
use stoa_server::ErrorCode;
use stoa_server::internal::client_error;

pub(crate) use self::login::AuditedLogins;
use self::statement::Shape;
use crate::{Console, JSON};

const PING: &str = "/ping";

/// An error with the status of its response.
#[derive(Debug)]
struct Refusal {
    status: u16,
    error: ClientError,
}

impl Refusal {
    fn new(status: u16, code: ErrorCode, message: impl Into<String>) -> Refusal {
        Refusal { status, error: MySqlError::new(code, message).into() }
    }

    /// The request itself is wrong.
    fn invalid(status: u16, message: impl Into<String>) -> Refusal {
        Refusal::new(status, ErrorCode::Unknown, message)
    }

    /// Clients of the Data API take the error number from this form.
    fn response(&self) -> WebResponse {
        let (number, state) = self.error.number.on_wire();
        plain(self.status, format!("Error {number} ({state}): {}\n", self.error.message))
    }
}

impl From<MySqlError> for Refusal {
    fn from(error: MySqlError) -> Refusal {
        ClientError::from(error).into()
    }
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Refusal {
        let status = match error.number.basic() {
            ErrorCode::AccessDenied => 401,
            ErrorCode::TableAccessDenied | ErrorCode::DatabaseAccessDenied | ErrorCode::PrivilegeDenied => 403,
            ErrorCode::NoSuchTable | ErrorCode::UnknownDatabase => 404,
            ErrorCode::Deadlock | ErrorCode::LockTimeout | ErrorCode::TooManyConnections | ErrorCode::Shutdown => 503,
            _ => 400,
        };
        Refusal { status, error }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        let refusal = Refusal::from(client_error(&failure));
        let status = match failure.kind {
            FailureKind::Denied => 403,
            FailureKind::Retryable | FailureKind::Altered | FailureKind::Memory | FailureKind::Cancelled => 503,
            FailureKind::Fatal => 500,
            FailureKind::User | FailureKind::DuplicateKey | FailureKind::Conflict => refusal.status,
        };
        Refusal { status, ..refusal }
    }
}

impl From<stoa_engine::Error> for Refusal {
    fn from(error: stoa_engine::Error) -> Refusal {
        error.into_failure().into()
    }
}

impl From<BodyError> for Refusal {
    fn from(error: BodyError) -> Refusal {
        let code = if matches!(error, BodyError::TooLong(_)) { ErrorCode::PacketTooLarge } else { ErrorCode::MalformedPacket };
        Refusal::new(error.status(), code, error.to_string())
    }
}

/// The path after the version, of which both are the same.
fn endpoint(path: &str) -> Option<&str> {
    path.strip_prefix("/api/v2/").or_else(|| path.strip_prefix("/api/v1/"))
}

/// Whether a request is for the API, and not for the page.
pub(crate) fn has_path(path: &str) -> bool {
    path == PING || endpoint(path).is_some()
}

pub(crate) fn serve(console: &Console, exchange: WebExchange) {
    match route(console, &exchange) {
        Ok(Some(response)) => exchange.respond(response),
        Ok(None) => {}
        Err(refusal) => exchange.respond(refusal.response()),
    }
}

/// `None`: the response was streamed.
fn route(console: &Console, exchange: &WebExchange) -> Result<Option<WebResponse>, Refusal> {
    let request = exchange.request();
    console.check_host(request).map_err(|why| Refusal::invalid(403, why))?;
    let Some(endpoint) = endpoint(&request.path) else { return Ok(Some(plain(200, "pong".to_owned()))) };
    if ["origin", "sec-fetch-site"].iter().any(|name| exchange.header(name).is_some()) {
        return Err(Refusal::invalid(403, "requests from web pages are not allowed"));
    }
    if !request.is_post {
        return Err(Refusal::invalid(405, "the API accepts only POST"));
    }
    match Vec::from_iter(endpoint.split('/'))[..] {
        ["exec"] => statement::run(console, exchange, Shape::Counts),
        ["query", "rows"] => statement::run(console, exchange, Shape::Objects),
        ["query", "tuples"] => statement::run(console, exchange, Shape::Tuples),
        ["ingest", database, table] if !database.is_empty() && !table.is_empty() => {
            ingest::run(console, exchange, database, table).map(Some)
        }
        _ => Err(Refusal::invalid(404, "unknown endpoint: use exec, query/rows, query/tuples or ingest/DATABASE/TABLE")),
    }
}

/// A header in lower case; empty if it is missing.
fn folded_header(exchange: &WebExchange, name: &str) -> String {
    String::from_utf8_lossy(exchange.header(name).unwrap_or_default()).trim().to_ascii_lowercase()
}

/// The media type of the body, and its character set if it has one.
fn content_type(exchange: &WebExchange) -> (String, Option<String>) {
    let header = folded_header(exchange, "content-type");
    let mut parts = header.split(';').map(str::trim);
    let media_type = parts.next().unwrap_or_default().to_owned();
    (media_type, parts.find_map(|part| part.strip_prefix("charset=")).map(|name| name.trim_matches('"').to_owned()))
}

fn plain(status: u16, text: String) -> WebResponse {
    WebResponse { status, content_type: PLAIN, cookie: None, body: text.into_bytes() }
}

fn success(body: Vec<u8>) -> WebResponse {
    WebResponse { status: 200, content_type: JSON, cookie: None, body }
}
