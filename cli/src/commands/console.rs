//! The console of a server: a port for browsers.

use std::path::Path;
use std::sync::Arc;

use stoa_console::Console;
use stoa_rpc::{Io, Limits, Listener, Security, serve_web};
use stoa_server::Backend;

use super::port::listen;
use crate::Result;

/// Where the console is if nothing else was asked for.
const USUAL: &str = "127.0.0.1:8040";
/// Begins the line with its address.
pub(super) const CONSOLE_LINE: &str = "console: ";

/// Serves the console over a backend, and returns the line with its address. Without an address it takes the usual one of this machine, or a free one
/// if that is taken. It lives as long as the thread and the port are kept.
///
/// # Errors
/// If the address cannot be listened on, or others could reach it without TLS and a login.
pub(super) fn serve(
    address: Option<&str>,
    security: &Security,
    limits: &Limits,
    guarded: bool,
    backend: Arc<dyn Backend>,
    data: &Path,
) -> Result<(Io, Listener, String)> {
    let io = Io::start("stoa-console")?;
    let console = Arc::new(Console::new(backend, guarded).with_spool_folder(data));
    let open = |address: &str| serve_web(&io, address, security, limits.clone(), guarded, console.clone());
    let listener = listen(address, USUAL, open)?;
    let scheme = if security.tls.accepts() { "https" } else { "http" };
    let line = format!("{CONSOLE_LINE}{scheme}://{}/", listener.address());
    Ok((io, listener, line))
}
