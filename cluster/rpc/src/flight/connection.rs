//! A connection: HTTP/2, whose requests are calls with a login or with the token of a session.

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::Future;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use arrow_flight::flight_service_server::FlightServiceServer;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tonic::body::Body;
use tonic::codegen::Service;

use super::methods::{Methods, status};
use super::{FlightClient, FlightError, FlightSession, Port};
use crate::admission::{ConnectionSlot, LimitedReader, Role};
use crate::io::{ALLOWANCE, Allowance, blocking};
use crate::listen::ENTRY;
use crate::{Failure, FailureKind};

/// Bytes of a message from a client: a batch of rows, which libraries send as large as they have it.
const MESSAGE_BYTES: usize = 1 << 30;
/// Bytes that a client may send ahead, in a call and in all of a connection.
const AHEAD: u32 = 4 << 20;
/// Bytes that wait to be sent in a call.
const UNSENT: usize = 2 << 20;
/// How often a client that sends nothing is asked whether it is there.
const ALIVE: Duration = Duration::from_secs(30);
/// Begins the header with the token of a session.
const BEARER: &str = "Bearer ";

/// The session of a request, as the methods find it.
#[derive(Clone)]
pub(super) struct Caller(pub Arc<dyn FlightSession>);

/// Runs the calls of a connection on its thread, with what the connection may have under way.
#[derive(Clone)]
struct OnThread(Arc<Allowance>);

impl<F: Future<Output = ()> + 'static> Executor<F> for OnThread {
    fn execute(&self, call: F) {
        tokio::task::spawn_local(ALLOWANCE.scope(self.0.clone(), call));
    }
}

pub(super) async fn serve(port: Arc<Port>, stream: TcpStream, slot: Rc<ConnectionSlot>) {
    let _ = stream.set_nodelay(true);
    let Ok(from) = stream.peer_addr().map(|from| from.ip().to_canonical()) else { return };
    let Ok(Some(stream)) = tokio::time::timeout(ENTRY, port.security.tls.to_http2_client(stream)).await else { return };
    let methods = FlightServiceServer::new(Methods { calls: port.calls.clone() }).max_decoding_message_size(MESSAGE_BYTES);
    let (stands, unnamed) = (Arc::new(()), RefCell::default());
    let connection = Rc::new(Connection { port, slot: slot.clone(), from, methods, stands, unnamed });
    let service = service_fn(move |request| answer(connection.clone(), request));
    let mut server = http2::Builder::new(OnThread(slot.allowance().clone()));
    server.timer(TokioTimer::new()).max_send_buf_size(UNSENT);
    server.keep_alive_interval(ALIVE).initial_stream_window_size(AHEAD).initial_connection_window_size(AHEAD);
    let served = server.serve_connection(TokioIo::new(LimitedReader::new(stream, slot.clone())), service);
    let mut served = std::pin::pin!(served);
    // The client sees how its connection ends.
    if tokio::time::timeout(ENTRY, &mut served).await.is_err() && slot.is_admitted() {
        let _ = served.await;
    }
}

struct Connection {
    port: Arc<Port>,
    slot: Rc<ConnectionSlot>,
    from: IpAddr,
    methods: FlightServiceServer<Methods>,
    /// There as long as the connection.
    stands: Arc<()>,
    /// The token of the session for calls without a login or token.
    unnamed: RefCell<Option<String>>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.stands = Arc::default();
        let service = self.port.service.clone();
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn_blocking(move || service.left());
        }
    }
}

/// The login of a request.
#[derive(Debug, PartialEq, Eq)]
enum Authorization {
    Token(String),
    Password(String, String),
    Nothing,
}

async fn answer(connection: Rc<Connection>, mut request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
    let (session, token) = match connection.enter(&request).await {
        Ok(entered) => entered,
        Err(error) => return Ok(status(error).into_http()),
    };
    request.extensions_mut().insert(Caller(session));
    let mut response = connection.methods.clone().call(request).await?;
    // Clients send it with their next calls.
    if let Some(token) = token.and_then(|token| HeaderValue::from_str(&format!("{BEARER}{token}")).ok()) {
        response.headers_mut().insert(AUTHORIZATION, token);
    }
    Ok(response)
}

impl Connection {
    /// The session of a request, and its token if it is a new one.
    async fn enter(&self, request: &Request<Incoming>) -> Result<(Arc<dyn FlightSession>, Option<String>), FlightError> {
        let unnamed = || self.unnamed.borrow().clone();
        let login = match (authorization(request.headers().get(AUTHORIZATION)), unnamed()) {
            (Some(Authorization::Token(token)), _) | (Some(Authorization::Nothing), Some(token)) => {
                let over = || FlightError::NoLogin("the session has expired or the password has changed: connect again".into());
                let session = self.port.service.session(&token, &Arc::downgrade(&self.stands)).ok_or_else(over)?;
                self.slot.admit(Role::Client)?;
                return Ok((session, None));
            }
            (Some(Authorization::Password(user, password)), _) => {
                // Guessing passwords costs a connection each.
                self.slot.use_try()?;
                Some((user, password))
            }
            (Some(Authorization::Nothing), None) => None,
            (None, _) => {
                let what = "invalid 'authorization' header: supply a user and a password";
                return Err(Failure::new(FailureKind::User, what).into());
            }
        };
        let is_unnamed = login.is_none();
        let (port, client) =
            (self.port.clone(), FlightClient { login, from: self.from, connection: Arc::downgrade(&self.stands) });
        let (session, token) = blocking(move || Ok(port.service.enter(&client))).await??;
        self.slot.admit(Role::Client)?;
        if is_unnamed {
            *self.unnamed.borrow_mut() = Some(token.clone());
        }
        Ok((session, Some(token)))
    }
}

/// The login in a header; `None` if it cannot be read.
fn authorization(header: Option<&HeaderValue>) -> Option<Authorization> {
    let Some(header) = header else { return Some(Authorization::Nothing) };
    let (method, what) = header.to_str().ok()?.split_once(' ')?;
    if method.eq_ignore_ascii_case(BEARER.trim_end()) {
        return Some(Authorization::Token(what.trim().to_owned()));
    }
    let login = String::from_utf8(STANDARD_NO_PAD.decode(what.trim().trim_end_matches('=')).ok()?).ok()?;
    let (user, password) = login.split_once(':').filter(|_| method.eq_ignore_ascii_case("Basic"))?;
    Some(Authorization::Password(user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_have_a_token_or_a_password() {
        let read = |text: &str| authorization(Some(&HeaderValue::from_str(text).unwrap()));
        let password = |user: &str, password: &str| Some(Authorization::Password(user.into(), password.into()));
        assert_eq!(authorization(None), Some(Authorization::Nothing));
        assert_eq!(read("Bearer 12ab"), Some(Authorization::Token("12ab".into())));
        // ada:a:b, and an empty password; some clients leave out the padding.
        assert_eq!((read("Basic YWRhOmE6Yg=="), read("basic cm9vdDo")), (password("ada", "a:b"), password("root", "")));
        for wrong in ["", "Basic", "Basic ?", "Basic YWRh", "Digest YWRhOmE6Yg=="] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
