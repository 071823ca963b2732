//! Requests of browsers: HTTP with small bodies, over TLS where the port has a certificate.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, SET_COOKIE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};

use crate::io::blocking;
use crate::listen::{ENTRY, UNAUTHENTICATED, accept_on, lacks_for_clients};
use crate::session::Cancelled;
use crate::{Io, Limits, Listener, Result, Security};

/// Bytes of the body of a request: a statement with its values.
const BODY_BYTES: usize = 4 << 20;
/// The time that a connection stays open without a request.
const IDLE: Duration = Duration::from_secs(60);

/// What a browser asks for.
#[derive(Clone, Debug, Default)]
pub struct WebRequest {
    /// Whether it may change something.
    pub is_post: bool,
    /// The path, without what follows `?`.
    pub path: String,
    /// The name and port that the browser used.
    pub host: String,
    /// The value of the `Cookie` header.
    pub cookies: String,
    /// The value of the `X-Stoa` header, which pages of other origins cannot set.
    pub mark: String,
    /// The body.
    pub body: Vec<u8>,
    /// Whether it came over TLS.
    pub secure: bool,
    /// Its address.
    pub from: Option<IpAddr>,
}

/// The response.
#[derive(Clone, Debug)]
pub struct WebResponse {
    /// 200, 401, ...
    pub status: u16,
    /// The type of the body.
    pub content_type: &'static str,
    /// A cookie to set.
    pub cookie: Option<String>,
    /// The body.
    pub body: Vec<u8>,
}

/// What serves browsers. Calls may block; `cancelled` is set when the browser is gone.
pub trait WebService: Send + Sync {
    /// Answers a request.
    fn answer(&self, request: &WebRequest, cancelled: &Cancelled) -> WebResponse;
}

/// Headers of every response: the page loads nothing from elsewhere, is in no frame, and its text stays text.
const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
];

/// Serves browsers on a port. Those on other machines need TLS.
///
/// # Errors
/// If the address cannot be listened on, or would be open to others without TLS, or without a login: `guarded` is whether there is one.
pub fn serve_web(
    io: &Io,
    address: &str,
    security: &Security,
    limits: Limits,
    guarded: bool,
    service: Arc<dyn WebService>,
) -> Result<Listener> {
    let (tls, lacks) = (security.tls.clone(), lacks_for_clients(guarded, security));
    accept_on(io, address, (limits, UNAUTHENTICATED), lacks, move |stream, _slot| {
        let (tls, service) = (tls.clone(), service.clone());
        async move {
            let (from, secure) = (stream.peer_addr().ok().map(|from| from.ip().to_canonical()), tls.accepts());
            let Ok(Some(stream)) = tokio::time::timeout(ENTRY, tls.to_client(stream)).await else { return };
            let service = service_fn(move |request| answer(request, service.clone(), (from, secure)));
            let mut server = http1::Builder::new();
            server.timer(TokioTimer::new()).header_read_timeout(IDLE);
            // The browser sees its errors itself.
            let _ = server.serve_connection(TokioIo::new(stream), service).await;
        }
    })
}

/// Cancels a request whose connection ends before its response is there.
struct CancelOnDrop(Cancelled);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

async fn answer(
    request: Request<Incoming>,
    service: Arc<dyn WebService>,
    (from, secure): (Option<IpAddr>, bool),
) -> std::result::Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let header = |name: HeaderName| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
    let mut asked = WebRequest {
        is_post: head.method == Method::POST,
        path: head.uri.path().to_owned(),
        host: header(HOST),
        cookies: header(COOKIE),
        mark: header(HeaderName::from_static("x-stoa")),
        body: vec![],
        secure,
        from,
    };
    if !asked.is_post && head.method != Method::GET {
        return Ok(response(text(405, "only GET and POST are supported\n")));
    }
    match tokio::time::timeout(IDLE, Limited::new(body, BODY_BYTES).collect()).await {
        Ok(Ok(body)) => asked.body = body.to_bytes().to_vec(),
        Ok(Err(_)) => return Ok(response(text(413, &format!("the request exceeds {BODY_BYTES} bytes\n")))),
        Err(_) => return Ok(response(text(408, "the request timed out\n"))),
    }
    let cancelled = Cancelled::default();
    let _gone = CancelOnDrop(cancelled.clone());
    let answered = blocking(move || Ok(service.answer(&asked, &cancelled))).await;
    Ok(response(answered.unwrap_or_else(|failure| text(503, &failure.message))))
}

/// A response of plain text.
fn text(status: u16, text: &str) -> WebResponse {
    WebResponse { status, content_type: "text/plain; charset=utf-8", cookie: None, body: text.as_bytes().to_vec() }
}

fn response(made: WebResponse) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(made.body)));
    *response.status_mut() = StatusCode::from_u16(made.status).unwrap_or_default();
    let headers = response.headers_mut();
    for (name, value) in HEADERS {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(made.content_type));
    if let Some(cookie) = made.cookie.and_then(|cookie| HeaderValue::from_str(&cookie).ok()) {
        headers.insert(SET_COOKIE, cookie);
    }
    response
}
