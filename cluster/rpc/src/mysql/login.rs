//! The login of a connection, with TLS if the client asks for it.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use stoa_mysql::{Capabilities, ErrorCode, Greeting, Incoming, Login, Outgoing, Payload, Step};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::client_error::ClientError;
use super::tcp::Tcp;
use super::{MySqlClient, MySqlError, MySqlSession, Port};
use crate::io::blocking;
use crate::security::Bytes;

/// Bytes of a payload before the login.
const LOGIN_BYTES: usize = 64 << 10;
/// Bytes that are read at once of a payload.
const PIECE: usize = 16 << 10;

/// A connection whose client has logged in.
pub(super) struct Entered {
    pub stream: Pin<Box<dyn Bytes>>,
    pub login: Login,
    pub session: Box<dyn MySqlSession>,
    /// The number of the packet that ends the login.
    pub next: u8,
}

/// Reads one payload, and nothing behind it.
async fn read(stream: &mut (impl AsyncRead + Unpin), expected: u8) -> Result<Payload, MySqlError> {
    let mut incoming = Incoming::new(LOGIN_BYTES);
    incoming.expect(expected);
    loop {
        match incoming.payload() {
            Ok(Some(payload)) => return Ok(payload),
            Ok(None) => {}
            Err(error) => return Err(MySqlError::new(error.code(), error.to_string())),
        }
        let mut piece = vec![0; incoming.lacks().min(PIECE)];
        stream.read_exact(&mut piece).await.map_err(|_| hung_up())?;
        incoming.push(&piece);
    }
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), out: &mut Outgoing) -> Result<(), MySqlError> {
    stream.write_all(&out.take()).await.map_err(|_| hung_up())?;
    stream.flush().await.map_err(|_| hung_up())
}

fn hung_up() -> MySqlError {
    MySqlError::new(ErrorCode::MalformedPacket, "the client has closed the connection")
}

/// Random bytes without a zero, which would end them for some clients.
fn salt() -> [u8; 20] {
    std::array::from_fn(|_| rand::random_range(1..=127))
}

/// Greets a client and logs it in. An error is sent to the client; there is none where the connection has ended.
pub(super) async fn log_in(port: &Arc<Port>, mut tcp: Tcp, from: IpAddr, number: u32) -> Option<Entered> {
    let capabilities = Capabilities::offered(port.security.tls.accepts());
    let greeting = Greeting { version: port.service.version(), connection: number, salt: salt(), capabilities };
    let mut out = Outgoing::new(0);
    greeting.write(&mut out);
    send(&mut tcp, &mut out).await.ok()?;
    let mut login = Login::new(greeting);
    let first = read(&mut tcp, 1).await;
    let first = match first {
        Ok(payload) => payload,
        Err(error) => return refuse(&mut tcp, 2, error.into()).await,
    };
    let mut out = Outgoing::new(first.next);
    let (mut stream, step): (Pin<Box<dyn Bytes>>, _) = match login.receive(&first.bytes, &mut out) {
        Ok(Step::Tls) => {
            let mut stream = port.security.tls.to_client(tcp).await?;
            let hello = match read(&mut stream, first.next).await {
                Ok(payload) => payload,
                Err(error) => return refuse(&mut stream, first.next, error.into()).await,
            };
            out = Outgoing::new(hello.next);
            (stream, login.receive(&hello.bytes, &mut out))
        }
        step => (Box::pin(tcp), step),
    };
    let entered = match step {
        Err(error) => Err(MySqlError::new(error.code(), error.to_string()).into()),
        Ok(_) if !login.is_encrypted() && !from.is_loopback() && !port.insecure => Err(refused(
            port,
            &login,
            from,
            MySqlError::new(ErrorCode::InsecureTransport, "remote clients must connect with TLS"),
        )),
        Ok(step) => authenticate(port, &mut stream, &mut login, step, &mut out, (from, number)).await,
    };
    // What the login has still to send goes before the last packet.
    let next = out.number();
    send(&mut stream, &mut out).await.ok()?;
    match entered {
        Ok(session) => Some(Entered { stream, login, session, next }),
        Err(error) => refuse(&mut stream, next, error).await,
    }
}

/// Sends the last packet of a connection.
async fn refuse<T>(stream: &mut (impl AsyncWrite + Unpin), number: u8, error: ClientError) -> Option<T> {
    let mut out = Outgoing::new(number);
    stoa_mysql::internal::write_error(&mut out, error.number, &error.message);
    let _ = send(stream, &mut out).await;
    None
}

/// Has the client prove its password, and gives it a session. `out` has the next number.
pub(super) async fn authenticate(
    port: &Arc<Port>,
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    login: &mut Login,
    first: Step,
    out: &mut Outgoing,
    (from, connection): (IpAddr, u32),
) -> Result<Box<dyn MySqlSession>, ClientError> {
    let mut step = first;
    let password = loop {
        step = match step {
            Step::Digest => login.prove(port.service.digest(&login.response().user), out),
            Step::Packet => {
                send(stream, out).await?;
                let payload = read(stream, out.number()).await?;
                *out = Outgoing::new(payload.next);
                if !login.is_encrypted() {
                    let port = port.clone();
                    let key = blocking(move || port.key()).await.map_err(of_node)?;
                    login.set_key(key.public());
                }
                login.receive(&payload.bytes, out).map_err(|error| MySqlError::new(error.code(), error.to_string()))?
            }
            Step::Encrypted(bytes) => {
                let (port, salt) = (port.clone(), login.salt().to_vec());
                let password = blocking(move || Ok(port.key()?.decrypt(&bytes, &salt))).await.map_err(of_node)?;
                password.map_or(Step::Refused, Step::Password)
            }
            Step::Password(password) => break Some(String::from_utf8(password).map_err(|_| denied(port, login, from))?),
            Step::Proved => break None,
            Step::Refused if port.service.old_digest(&login.response().user).is_some_and(|old| login.proves_other(&old)) => {
                break None;
            }
            Step::Refused => return Err(denied(port, login, from)),
            Step::NoMethod | Step::Tls => {
                let what = "the client does not support caching_sha2_password: upgrade the client";
                return Err(refused(port, login, from, MySqlError::new(ErrorCode::OldClient, what)));
            }
        };
    };
    let response = login.response().clone();
    let client = MySqlClient {
        connection,
        user: response.user,
        password,
        database: response.database,
        capabilities: response.capabilities,
        attributes: response.attributes,
        from,
    };
    let port = port.clone();
    let entered = blocking(move || Ok(port.service.log_in(client))).await;
    let mut session = entered.map_err(of_node)??;
    session.greet(login.response());
    Ok(session)
}

fn of_node(failure: crate::Failure) -> MySqlError {
    MySqlError::new(ErrorCode::TooManyConnections, failure.message)
}

fn refused(port: &Port, login: &Login, from: IpAddr, error: MySqlError) -> ClientError {
    port.service.refused(&login.response().user, from, &error.message);
    error.into()
}

fn denied(port: &Port, login: &Login, from: IpAddr) -> ClientError {
    let message = format!("Access denied for user '{}'@'{from}'", login.response().user);
    refused(port, login, from, MySqlError::new(ErrorCode::AccessDenied, message))
}
