//! The port of the console and the HTTP API: HTTP/1.1, over TLS where the port has a certificate.
//!
//! A service handles each request on a thread that may block, through a [`WebExchange`]. Invariants:
//! - Nothing is buffered without bound: the service reads the body at its own pace, and waits for a client that reads slowly.
//! - A client that stops sending or receiving loses its connection after [`IDLE`], which cancels its request.
//! - An incomplete body is an error for its reader, in both directions.

pub(crate) mod exchange;
pub(crate) mod request_body;
mod response_body;
mod stall;

use std::convert::Infallible;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_TYPE, COOKIE, EXPECT, HOST, HeaderName, HeaderValue, SET_COOKIE, WWW_AUTHENTICATE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::mpsc::unbounded_channel;

use self::exchange::{Step, WebExchange};
use self::request_body::RequestBody;
use self::response_body::{CancelOnDrop, ResponseBody};
use self::stall::WriteTimeout;
use crate::admission::{ConnectionSlot, Role};
use crate::io::blocking;
use crate::listen::{ENTRY, UNAUTHENTICATED, accept_on, lacks_for_clients};
use crate::session::Cancelled;
use crate::{Io, Limits, Listener, Result, Security};

/// The time that a connection stays open without a request, or without progress in one.
const IDLE: Duration = Duration::from_secs(60);
/// The media type of plain text.
pub const PLAIN: &str = "text/plain; charset=utf-8";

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

    /// Handles a request whose body has not been read. By default it collects a small body for [`WebService::answer`].
    #[doc(hidden)]
    fn exchange(&self, exchange: WebExchange) {
        exchange.answer_by(self);
    }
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
    accept_on(io, address, (limits, UNAUTHENTICATED), lacks, move |stream, slot| {
        let (tls, service) = (tls.clone(), service.clone());
        async move {
            let (from, secure) = (stream.peer_addr().ok().map(|from| from.ip().to_canonical()), tls.accepts());
            // The end of a streamed response must not wait for an acknowledgement.
            let _ = stream.set_nodelay(true);
            let Ok(Some(stream)) = tokio::time::timeout(ENTRY, tls.to_client(stream)).await else { return };
            let service = service_fn(move |request| answer(request, service.clone(), slot.clone(), (from, secure)));
            let mut server = http1::Builder::new();
            server.timer(TokioTimer::new()).header_read_timeout(IDLE);
            // The browser sees its errors itself.
            let _ = server.serve_connection(TokioIo::new(WriteTimeout::new(stream, IDLE)), service).await;
        }
    })
}

async fn answer(
    request: Request<Incoming>,
    service: Arc<dyn WebService>,
    slot: Rc<ConnectionSlot>,
    (from, secure): (Option<IpAddr>, bool),
) -> std::result::Result<Response<ResponseBody>, Infallible> {
    let (head, body) = request.into_parts();
    let header = |name: HeaderName| head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
    let request = WebRequest {
        is_post: head.method == Method::POST,
        path: head.uri.path().to_owned(),
        host: header(HOST),
        cookies: header(COOKIE),
        mark: header(HeaderName::from_static("x-stoa")),
        body: vec![],
        secure,
        from,
    };
    let (gone, (steps, mut taken)) = (CancelOnDrop(Cancelled::default()), unbounded_channel());
    let body = RequestBody::new(body, head.headers.contains_key(EXPECT), gone.0.clone());
    let (made, rest) = if request.is_post || head.method == Method::GET {
        let exchange = WebExchange { request, head, body: body.clone(), cancelled: gone.0.clone(), steps };
        let call = tokio::task::spawn_local(blocking(move || {
            service.exchange(exchange);
            Ok(())
        }));
        loop {
            match taken.recv().await {
                Some(Step::Admit(reply)) => drop(reply.send(slot.admit(Role::Client))),
                Some(Step::Respond(made, rest)) => break (made, rest),
                None => {
                    let failure = call.await.ok().and_then(Result::err);
                    break (text(503, failure.as_ref().map_or("the request was not answered\n", |why| &why.message)), None);
                }
            }
        }
    } else {
        (text(405, "only GET and POST are supported\n"), None)
    };
    body.discard(if slot.is_admitted() { IDLE } else { ENTRY });
    Ok(response(made, |first| ResponseBody::new(first, rest, gone)))
}

/// A response of plain text.
fn text(status: u16, text: &str) -> WebResponse {
    WebResponse { status, content_type: PLAIN, cookie: None, body: text.as_bytes().to_vec() }
}

fn response(made: WebResponse, body: impl FnOnce(Vec<u8>) -> ResponseBody) -> Response<ResponseBody> {
    let mut response = Response::new(body(made.body));
    *response.status_mut() = StatusCode::from_u16(made.status).unwrap_or_default();
    let headers = response.headers_mut();
    for (name, value) in HEADERS {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(made.content_type));
    if let Some(cookie) = made.cookie.and_then(|cookie| HeaderValue::from_str(&cookie).ok()) {
        headers.insert(SET_COOKIE, cookie);
    }
    // The page gets its refusals as JSON, and has a login form of its own.
    if made.status == 401 && made.content_type == PLAIN {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Stoa\", charset=\"UTF-8\""));
        // As on the other ports, each guess of a password costs a connection.
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}
