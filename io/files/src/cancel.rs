//! Cancellation of work that produces no rows for a long time, such as waiting for a server or decompressing.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A flag that stops reading once it is set. All values compare equal, because it does not affect how a file is parsed.
#[derive(Clone, Debug, Default)]
pub struct Cancel(pub Arc<AtomicBool>);

impl PartialEq for Cancel {
    fn eq(&self, _: &Cancel) -> bool {
        true
    }
}

impl Eq for Cancel {}

impl Cancel {
    /// Fails once the flag is set.
    #[doc(hidden)]
    pub fn check(&self) -> io::Result<()> {
        if self.0.load(Ordering::Relaxed) { Err(io::Error::other("reading was cancelled")) } else { Ok(()) }
    }

    /// A reader that fails after cancellation.
    pub(crate) fn reader<R: Read>(&self, input: R) -> Cancellable<R> {
        Cancellable { input, cancel: self.clone() }
    }
}

pub(crate) struct Cancellable<R> {
    input: R,
    cancel: Cancel,
}

impl<R: Read> Read for Cancellable<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.cancel.check()?;
        self.input.read(buffer)
    }
}
