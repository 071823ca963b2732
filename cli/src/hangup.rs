//! SIGHUP: a node reads its certificates, its allow-lists and the cluster secrets again.
//!
//! A file with an error changes nothing. Options on the command line or in the environment keep their precedence over the file.

use nix::sys::signal::{SigSet, Signal};
use stoa_engine::internal::AllowLists;
use stoa_rpc::{Security, Tls};

use crate::args::further::FurtherArgs;
use crate::args::origin::Origin;
use crate::args::{Command, SourceArgs};
use crate::{Error, Result};

/// SIGHUP is blocked, and stays pending until [`Hangup::serve`].
pub(crate) struct Hangup(SigSet);

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("cannot wait for SIGHUP: {error}"))
}

impl Hangup {
    /// Call it before any other thread is started: all have to leave the signal to the one that waits for it, and inherit that.
    pub fn block() -> Result<Hangup> {
        let mut hangup = SigSet::empty();
        hangup.add(Signal::SIGHUP);
        hangup.thread_block().map_err(failed)?;
        Ok(Hangup(hangup))
    }

    /// Reloads at every SIGHUP from now on. `allow` takes the new allow-lists, and where they were given.
    pub fn serve(self, security: &Security, origin: &Origin, allow: impl Fn(AllowLists, &Origin) + Send + 'static) -> Result<()> {
        let (security, origin) = (security.clone(), origin.clone());
        let wait = move || {
            while self.0.wait().is_ok() {
                renew(&security.tls);
                if let Err(error) = reload(&security, &origin, &allow) {
                    // Further lines quote the file, which may hold a secret.
                    let error = error.to_string().lines().next().unwrap_or_default().to_owned();
                    tracing::error!(%error, "SIGHUP: cannot reload the configuration file; the previous values stay in use");
                }
            }
        };
        std::thread::Builder::new().name("stoa-hangup".to_owned()).spawn(wait).map(drop).map_err(failed)
    }
}

/// The lists that the options give.
pub(crate) fn allow_lists(files: &[std::path::PathBuf], sources: &SourceArgs) -> AllowLists {
    AllowLists { files: files.into(), sources: sources.allowed() }
}

fn renew(tls: &Tls) {
    match tls.reload() {
        Ok(()) if tls.is_used() => tracing::info!("SIGHUP: certificates reloaded; new connections use them"),
        Ok(()) => tracing::info!("SIGHUP: no certificates to reload"),
        Err(error) => tracing::error!(%error, "SIGHUP: cannot reload certificates; the previous ones stay in use"),
    }
}

fn reload(security: &Security, origin: &Origin, allow: &dyn Fn(AllowLists, &Origin)) -> Result<()> {
    let Some((cli, FurtherArgs { origin, additional_secret, .. })) = origin.read_again()? else { return Ok(()) };
    let (lists, secret) = match &cli.command {
        Command::Serve(args) => (allow_lists(&args.files, &args.sources), None),
        Command::Leaf(args) => (allow_lists(&args.files, &args.sources), Some(&args.node.secret)),
        Command::Coordinator(args) => (allow_lists(&args.files, &args.sources), Some(&args.node.secret)),
        _ => return Ok(()),
    };
    if let Some(secret) = secret {
        if secret.is_empty() && !security.current_secret().is_empty() {
            return Err(Error::Invalid("the cluster secret is missing, and a running node cannot do without it".into()));
        }
        security.set_secrets(secret.as_bytes(), additional_secret.as_bytes());
    }
    allow(lists, &origin);
    tracing::info!("SIGHUP: allow-lists and secrets reloaded from the configuration file");
    Ok(())
}
