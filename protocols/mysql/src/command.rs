//! What a client asks for after its login.

use crate::wire::{Reader, text};
use crate::{Error, Result};

/// A command. Texts of SQL are bytes: strings in them may have any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command<'a> {
    /// The client leaves.
    Quit,
    /// Another database.
    InitDb(&'a str),
    /// Statements as text.
    Query(&'a [u8]),
    /// The columns of a table, as definitions.
    FieldList {
        /// The table.
        table: &'a str,
    },
    /// A line about the server.
    Statistics,
    /// Whether the server is there.
    Ping,
    /// Ends what a connection runs, and the connection.
    Kill(u32),
    /// Another user; the payload is for [`crate::Login::change_user`].
    ChangeUser(&'a [u8]),
    /// The session is reset.
    ResetConnection,
    /// Prepares a statement.
    Prepare(&'a [u8]),
    /// Runs a prepared statement.
    Execute {
        /// Which one.
        statement: u32,
        /// The rows wait to be fetched.
        cursor: bool,
        /// For [`crate::Parameters::read`].
        values: &'a [u8],
    },
    /// A part of a parameter's value.
    LongData {
        /// Of which statement.
        statement: u32,
        /// Of which parameter, from 0.
        parameter: u16,
        /// The part.
        bytes: &'a [u8],
    },
    /// Forgets a prepared statement.
    CloseStatement(u32),
    /// Forgets the long data and open rows of a prepared statement.
    ResetStatement(u32),
    /// Some of the rows that wait.
    Fetch {
        /// Of which statement.
        statement: u32,
        /// How many.
        rows: u32,
    },
    /// Whether texts may have several statements.
    MultiStatements(bool),
    /// A command that this server does not have.
    Unknown(u8),
}

/// What a cursor flag of 1 means: read-only, the one kind that there is.
const READ_ONLY: u8 = 1;

impl<'a> Command<'a> {
    /// Reads a payload.
    ///
    /// # Errors
    /// If it is shorter than the command needs, or a name is not UTF-8.
    pub fn read(payload: &'a [u8]) -> Result<Command<'a>> {
        let mut from = Reader(payload);
        Ok(match from.u8()? {
            0x01 => Command::Quit,
            0x02 => Command::InitDb(text(from.rest(), "database name")?),
            0x03 => Command::Query(from.rest()),
            0x04 => Command::FieldList { table: text(from.terminated(), "table name")? },
            0x09 => Command::Statistics,
            0x0c => Command::Kill(from.u32()?),
            0x0e => Command::Ping,
            0x11 => Command::ChangeUser(from.rest()),
            0x16 => Command::Prepare(from.rest()),
            0x17 => {
                let (statement, flags) = (from.u32()?, from.u8()?);
                if from.u32()? != 1 {
                    return Err(Error::Malformed("the iteration count must be 1"));
                }
                Command::Execute { statement, cursor: flags & READ_ONLY != 0, values: from.rest() }
            }
            0x18 => Command::LongData { statement: from.u32()?, parameter: from.u16()?, bytes: from.rest() },
            0x19 => Command::CloseStatement(from.u32()?),
            0x1a => Command::ResetStatement(from.u32()?),
            0x1b => Command::MultiStatements(from.u16()? == 0),
            0x1c => Command::Fetch { statement: from.u32()?, rows: from.u32()? },
            0x1f => Command::ResetConnection,
            other => Command::Unknown(other),
        })
    }

    /// Whether the client expects no response.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        matches!(self, Command::Quit | Command::LongData { .. } | Command::CloseStatement(_))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn commands_are_read() {
        assert_eq!(Command::read(b"\x03select 1"), Ok(Command::Query(b"select 1")));
        assert_eq!(Command::read(b"\x02shop"), Ok(Command::InitDb("shop")));
        assert_eq!(Command::read(b"\x04orders\0o%"), Ok(Command::FieldList { table: "orders" }));
        let execute = Command::Execute { statement: 7, cursor: true, values: b"rest" };
        assert_eq!(Command::read(b"\x17\x07\0\0\0\x01\x01\0\0\0rest"), Ok(execute));
        assert_eq!(Command::read(b"\x1c\x07\0\0\0\x02\0\0\0"), Ok(Command::Fetch { statement: 7, rows: 2 }));
        assert_eq!(Command::read(b"\x15"), Ok(Command::Unknown(0x15)));
        assert_eq!(Command::read(b"\x02\xff"), Err(Error::NotUtf8("database name")));
        assert!(Command::read(b"").is_err() && Command::read(b"\x17\x07\0").is_err());
    }

    proptest! {
        #[test]
        fn any_payload_is_a_command_or_an_error(payload in prop::collection::vec(any::<u8>(), 0..40)) {
            let _ = Command::read(&payload).map(|command| command.is_silent());
        }
    }
}
