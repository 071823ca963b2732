//! The server's side of the MySQL protocol as a codec: bytes in, bytes out.
//!
//! There are no sockets here and no threads. [`Incoming`] makes payloads of the bytes of a client, [`Login`] takes it through its
//! handshake, [`Command`] reads what it asks for, and [`Outgoing`] has the bytes of the response: [`Rows`] writes them straight from
//! Arrow columns. Invariants:
//! - No bytes of a client make it panic, and none make it reserve more memory than it was sent bytes.
//! - Every length is checked before it is used; a payload above the limit is refused at its first header.
//! - A password is in none of the errors.

#![forbid(unsafe_code)]

mod capabilities;
mod cell;
mod codes;
mod column;
mod command;
mod error;
mod error_number;
mod greeting;
mod key;
mod login;
mod numbers;
mod packet;
mod padding;
mod parameters;
mod response;
mod rows;
mod scramble;
mod wire;

pub use capabilities::{Capabilities, Status};
pub use cell::Cell;
pub use codes::ErrorCode;
pub use column::{Column, ColumnType};
pub use command::Command;
pub use error::{Error, Result};
pub use greeting::{Greeting, Response};
pub use key::PasswordKey;
pub use login::{Digest, Login, Step};
pub use packet::{FilePiece, Incoming, Outgoing, PACKET_BYTES, Payload};
pub use padding::Padding;
pub use parameters::{Parameters, Value};
pub use response::{
    Ending, LastHeader, Summary, cursor_header, end, error, field_list, file_request, prepared, result_header, summary,
};
pub use rows::{Form, Rows, write_padded_row, write_row};
pub use scramble::{sha1_digest, sha2_digest};

/// Items for Stoa's own crates, without a compatibility promise.
#[doc(hidden)]
pub mod internal {
    pub use crate::error_number::ErrorNumber;
    pub use crate::response::write_error;
}
