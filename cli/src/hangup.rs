//! SIGHUP: a node reads its certificates again, so that they are renewed without a restart.

use nix::sys::signal::{SigSet, Signal};
use stoa_rpc::Tls;

use crate::{Error, Result};

/// Reads certificates again at every SIGHUP from now on. Call it before any other thread is started: all have to leave the signal to the
/// one that waits for it here, and inherit that.
///
/// # Errors
/// If the signal cannot be waited for.
pub fn renew_certificates(tls: &Tls) -> Result<()> {
    let failed = |e: &dyn std::fmt::Display| Error::Invalid(format!("cannot wait for SIGHUP: {e}"));
    let mut hangup = SigSet::empty();
    hangup.add(Signal::SIGHUP);
    hangup.thread_block().map_err(|e| failed(&e))?;
    let tls = tls.clone();
    let wait = move || {
        while hangup.wait().is_ok() {
            renew(&tls);
        }
    };
    std::thread::Builder::new().name("stoa-hangup".to_owned()).spawn(wait).map_err(|e| failed(&e))?;
    Ok(())
}

fn renew(tls: &Tls) {
    match tls.reload() {
        Ok(()) if tls.is_used() => tracing::info!("SIGHUP: certificates reloaded; new connections use them"),
        Ok(()) => tracing::info!("SIGHUP: no certificates to reload; other settings require a restart"),
        Err(error) => tracing::error!(%error, "SIGHUP: cannot reload certificates; the previous ones stay in use"),
    }
}
