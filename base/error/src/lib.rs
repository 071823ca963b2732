//! The kinds of errors: what a caller may do about each, decided where the error is made.
//!
//! Errors of every layer have a [`FailureKind`], and a [`Cause`] where clients choose by it. Between nodes an error is a [`Failure`], whose
//! form in messages is here too.

#![forbid(unsafe_code)]

mod cause;
mod count;
#[doc(hidden)]
pub mod internal;

use stoa_schema::common_capnp::failure;

pub use cause::Cause;
pub use count::count;

/// Why a call could not be done: by whose fault, and in words for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// What the caller may do about it.
    pub kind: FailureKind,
    /// What it is about.
    pub cause: Cause,
    /// Names the thing and, where there is one, the way out.
    pub message: String,
    /// Other than 0: what was asked for is of an earlier timestamp than this one, the oldest that can be read.
    pub moment: u64,
    /// Line and column of the error in the text of the statement, which are also at the end of the message; both counted from 1.
    pub place: Option<(u64, u64)>,
}

/// What a caller may do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// Change the query or the data.
    User,
    /// Try the same later, perhaps elsewhere.
    Retryable,
    /// Nothing.
    Fatal,
    /// The call was cancelled.
    Cancelled,
    /// Ask for less, or raise a limit of memory.
    Memory,
    /// Come with another secret, user or password.
    Denied,
    /// Another transaction came first: the same may succeed at once.
    Conflict,
    /// There is a row with the same unique key.
    DuplicateKey,
    /// The call is of another definition of a table than the one that is there: plan it again.
    Altered,
}

impl FailureKind {
    /// The very same may succeed when it is tried again.
    #[must_use]
    pub fn is_retryable(self) -> bool {
        matches!(self, FailureKind::Retryable | FailureKind::Conflict)
    }
}

/// Result of a call.
pub type Result<T> = std::result::Result<T, Failure>;

impl Failure {
    /// A failure of this kind.
    #[must_use]
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Failure {
        Failure { kind, cause: Cause::Other, message: message.into(), moment: 0, place: None }
    }

    /// The same with its cause.
    #[must_use]
    pub fn because(self, cause: Cause) -> Failure {
        Failure { cause, ..self }
    }

    /// The same, where only snapshots from this timestamp on can be read.
    #[must_use]
    pub fn with_oldest(self, timestamp: u64) -> Failure {
        Failure { moment: timestamp, ..self }
    }

    /// The oldest timestamp of a snapshot that can be read; 0: the failure has another reason.
    #[must_use]
    pub fn oldest(&self) -> u64 {
        self.moment
    }

    /// The caller cancelled.
    #[must_use]
    pub fn cancelled() -> Failure {
        Failure::new(FailureKind::Cancelled, "cancelled")
    }

    /// The other node is not there, or not any more.
    #[must_use]
    pub fn unreachable(address: &str, why: impl std::fmt::Display) -> Failure {
        Failure::new(FailureKind::Retryable, format!("cannot reach {address}: {why}"))
    }

    /// From a message; a kind that this version does not know is fatal.
    ///
    /// # Errors
    /// If the message is damaged.
    pub fn read(from: failure::Reader<'_>) -> capnp::Result<Failure> {
        use failure::Kind;
        let kind = match from.get_kind().unwrap_or(Kind::Fatal) {
            Kind::User => FailureKind::User,
            Kind::Retryable => FailureKind::Retryable,
            Kind::Fatal => FailureKind::Fatal,
            Kind::Cancelled => FailureKind::Cancelled,
            Kind::Memory => FailureKind::Memory,
            Kind::Denied => FailureKind::Denied,
            Kind::Conflict => FailureKind::Conflict,
            Kind::DuplicateKey => FailureKind::DuplicateKey,
            Kind::Altered => FailureKind::Altered,
        };
        let place = Some((from.get_line(), from.get_column())).filter(|(line, _)| *line > 0);
        // A later version may know more causes.
        let cause = from.get_cause().map_or(Cause::Other, Cause::from);
        Ok(Failure { kind, cause, message: from.get_message()?.to_string()?, moment: from.get_moment(), place })
    }

    /// Into a message.
    pub fn write(&self, mut to: failure::Builder<'_>) {
        use failure::Kind;
        to.set_kind(match self.kind {
            FailureKind::User => Kind::User,
            FailureKind::Retryable => Kind::Retryable,
            FailureKind::Fatal => Kind::Fatal,
            FailureKind::Cancelled => Kind::Cancelled,
            FailureKind::Memory => Kind::Memory,
            FailureKind::Denied => Kind::Denied,
            FailureKind::Conflict => Kind::Conflict,
            FailureKind::DuplicateKey => Kind::DuplicateKey,
            FailureKind::Altered => Kind::Altered,
        });
        to.set_cause(self.cause.into());
        to.set_message(&self.message);
        to.set_moment(self.moment);
        let (line, column) = self.place.unwrap_or_default();
        to.set_line(line);
        to.set_column(column);
    }
}

/// An exception of the RPC system: the connection broke, or the other side does not follow the protocol.
impl From<capnp::Error> for Failure {
    fn from(error: capnp::Error) -> Failure {
        let kind = match error.kind {
            // The last one: it ended in the middle of a message.
            capnp::ErrorKind::Disconnected | capnp::ErrorKind::Overloaded | capnp::ErrorKind::PrematureEndOfFile => {
                FailureKind::Retryable
            }
            _ => FailureKind::Fatal,
        };
        let why = if error.extra.is_empty() { error.kind.to_string() } else { error.extra };
        Failure::new(kind, format!("a call to another node failed: {why}"))
    }
}

/// A failure where the protocol has room for an exception only.
impl From<Failure> for capnp::Error {
    fn from(failure: Failure) -> capnp::Error {
        capnp::Error::failed(failure.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_carry_causes() {
        for cause in Cause::ALL {
            let failure = Failure::new(FailureKind::User, "why").because(*cause);
            let mut message = capnp::message::Builder::new_default();
            failure.write(message.init_root());
            let read = message.get_root_as_reader().and_then(Failure::read).unwrap();
            assert_eq!(read, failure);
        }
        // As an earlier version writes it.
        let mut message = capnp::message::Builder::new_default();
        message.init_root::<failure::Builder<'_>>().set_message("why");
        let read = message.get_root_as_reader().and_then(Failure::read).unwrap();
        assert_eq!(read, Failure::new(FailureKind::User, "why"));
    }
}
