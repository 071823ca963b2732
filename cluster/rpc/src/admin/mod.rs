//! The administration of a cluster: commands, and the replies to them.

mod calls;
mod messages;

pub(crate) use calls::{AdminServer, call};
pub use stoa_admin::{AdminCommand, BackupsCommand, Grant, Password, UserCommand};

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminReply {
    /// A message for people.
    Text(String),
    /// Rows: an Arrow IPC stream.
    Rows(Vec<u8>),
}
