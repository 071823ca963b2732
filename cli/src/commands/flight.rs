//! The port for clients of Arrow Flight SQL.

use std::sync::Arc;

use stoa_rpc::{Io, Limits, Listener, Security};
use stoa_server::Backend;

use crate::Result;

/// Begins the line with its address.
pub(super) const FLIGHT_LINE: &str = "clients of Arrow Flight SQL connect to ";

/// The port, served until this is dropped.
pub(super) struct Flight {
    _io: Io,
    listener: Listener,
    scheme: &'static str,
    cancel_all: Box<dyn Fn()>,
}

impl Flight {
    /// The line with its address.
    pub fn line(&self) -> String {
        format!("{FLIGHT_LINE}{}://{}", self.scheme, self.listener.address())
    }

    /// Changes the number of clients that it admits.
    pub fn client_limit(&self) -> stoa_rpc::internal::ClientLimit {
        self.listener.client_limit()
    }

    /// Takes no more connections.
    pub fn close(&self) {
        self.listener.close();
    }

    /// How many calls run.
    pub fn calls(&self) -> usize {
        self.listener.calls()
    }

    /// Cancels them.
    pub fn cancel_all(&self) {
        (self.cancel_all)();
    }
}

/// Serves clients of Flight SQL from a backend. Without an address the port is the usual one of this machine, or a free one if that is taken.
///
/// # Errors
/// If the address cannot be listened on, or others could reach it without TLS and a login.
#[cfg(feature = "flight")]
pub(super) fn serve(
    address: Option<&str>,
    security: &Security,
    limits: &Limits,
    guarded: bool,
    backend: Arc<dyn Backend>,
) -> Result<Option<Flight>> {
    /// Where servers of Flight SQL are by default.
    const USUAL: &str = "127.0.0.1:31337";
    let io = Io::start("stoa-flight")?;
    let server = Arc::new(stoa_flight::FlightServer::new(backend));
    let open = |address: &str| stoa_rpc::serve_flight(&io, address, security, limits.clone(), guarded, server.clone());
    let listener = super::port::listen(address, USUAL, open)?;
    let scheme = if security.tls.accepts() { "grpc+tls" } else { "grpc" };
    Ok(Some(Flight { _io: io, listener, scheme, cancel_all: Box::new(move || server.cancel_all()) }))
}

/// A build without the feature has no such port.
///
/// # Errors
/// If one was asked for.
#[cfg(not(feature = "flight"))]
pub(super) fn serve(
    address: Option<&str>,
    _security: &Security,
    _limits: &Limits,
    _guarded: bool,
    _backend: Arc<dyn Backend>,
) -> Result<Option<Flight>> {
    match address {
        Some(_) => {
            Err(crate::Error::Invalid("this build of stoa has no Arrow Flight SQL support: enable the 'flight' feature".into()))
        }
        None => Ok(None),
    }
}
