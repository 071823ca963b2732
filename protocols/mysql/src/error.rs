//! What is wrong with the bytes of a client, or cannot be sent to it.

use crate::ErrorCode;

/// An error of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A packet ends before what it should have, or a length in it is wrong.
    #[error("malformed packet: {0}")]
    Malformed(&'static str),
    /// A payload is longer than the limit.
    #[error("Got a packet bigger than 'max_allowed_packet' bytes ({limit})")]
    TooLarge {
        /// The limit.
        limit: usize,
    },
    /// A packet has another number than the one that follows.
    #[error("packets out of order: expected number {expected}, found {found}")]
    OutOfOrder {
        /// The number that would follow.
        expected: u8,
        /// The number of the packet.
        found: u8,
    },
    /// A text is not UTF-8.
    #[error("the {0} is not UTF-8: connect with the character set utf8mb4")]
    NotUtf8(&'static str),
    /// A parameter has a type that is not known.
    #[error("parameter {number} has the unknown type {ty}")]
    ParameterType {
        /// Which one, from 1.
        number: usize,
        /// The type's number.
        ty: u8,
    },
    /// A value has no form in the protocol.
    #[error("column '{column}' has {what}, which the MySQL protocol cannot represent")]
    Value {
        /// The column.
        column: String,
        /// The value.
        what: String,
    },
}

/// Result of reading or writing the protocol.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// The code that clients know it by.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Error::Malformed(_) => ErrorCode::MalformedPacket,
            Error::TooLarge { .. } => ErrorCode::PacketTooLarge,
            Error::OutOfOrder { .. } => ErrorCode::PacketsOutOfOrder,
            Error::NotUtf8(_) => ErrorCode::InvalidCharacters,
            Error::ParameterType { .. } => ErrorCode::NotSupported,
            Error::Value { .. } => ErrorCode::OutOfRange,
        }
    }
}
