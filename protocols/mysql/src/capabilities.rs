//! What client and server can do, and the state of a session, as bits.

use std::ops::{BitAnd, BitOr};

/// What one side of a connection can do. A feature counts if both sides have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capabilities(pub u32);

impl Capabilities {
    /// UPDATE counts the rows that it found, not those that it changed.
    pub const FOUND_ROWS: Capabilities = Capabilities(1 << 1);
    /// The response to the greeting names a database.
    pub const CONNECT_WITH_DB: Capabilities = Capabilities(1 << 3);
    /// LOAD DATA LOCAL INFILE.
    pub const LOCAL_FILES: Capabilities = Capabilities(1 << 7);
    /// The protocol of version 4.1, the only one that is spoken here.
    pub const PROTOCOL_41: Capabilities = Capabilities(1 << 9);
    /// TLS.
    pub const SSL: Capabilities = Capabilities(1 << 11);
    /// Several statements in one text.
    pub const MULTI_STATEMENTS: Capabilities = Capabilities(1 << 16);
    /// Several results of one text.
    pub const MULTI_RESULTS: Capabilities = Capabilities(1 << 17);
    /// The response names the method of its login.
    pub const PLUGIN_AUTH: Capabilities = Capabilities(1 << 19);
    /// The response has attributes of the client.
    pub const CONNECT_ATTRS: Capabilities = Capabilities(1 << 20);
    /// The proof in the response has a length of any size.
    pub const PLUGIN_AUTH_LENENC: Capabilities = Capabilities(1 << 21);
    /// Rows end with an OK packet.
    pub const DEPRECATE_EOF: Capabilities = Capabilities(1 << 24);

    /// Long passwords, long flags, transactions, logins by challenge, results of prepared statements: what every client can.
    const ALWAYS: Capabilities = Capabilities(1 | 1 << 2 | 1 << 13 | 1 << 15 | 1 << 18);

    /// What this server can do, with TLS or without.
    #[must_use]
    pub fn offered(tls: bool) -> Capabilities {
        let all = Capabilities::ALWAYS
            | Capabilities::FOUND_ROWS
            | Capabilities::CONNECT_WITH_DB
            | Capabilities::LOCAL_FILES
            | Capabilities::PROTOCOL_41
            | Capabilities::MULTI_STATEMENTS
            | Capabilities::MULTI_RESULTS
            | Capabilities::PLUGIN_AUTH
            | Capabilities::CONNECT_ATTRS
            | Capabilities::PLUGIN_AUTH_LENENC
            | Capabilities::DEPRECATE_EOF;
        if tls { all | Capabilities::SSL } else { all }
    }

    /// Whether all of `other` are among them.
    #[must_use]
    pub fn has(self, other: Capabilities) -> bool {
        self.0 & other.0 == other.0
    }
}

impl BitOr for Capabilities {
    type Output = Capabilities;

    fn bitor(self, other: Capabilities) -> Capabilities {
        Capabilities(self.0 | other.0)
    }
}

impl BitAnd for Capabilities {
    type Output = Capabilities;

    fn bitand(self, other: Capabilities) -> Capabilities {
        Capabilities(self.0 & other.0)
    }
}

/// The state of a session, which is in every response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status(pub u16);

impl Status {
    /// A transaction is open.
    pub const IN_TRANSACTION: Status = Status(1);
    /// Every statement is a transaction of its own unless one is open.
    pub const AUTOCOMMIT: Status = Status(2);
    /// Another result follows.
    pub const MORE_RESULTS: Status = Status(8);
    /// The rows wait to be fetched.
    pub const CURSOR: Status = Status(0x40);
    /// These were the last rows.
    pub const LAST_ROW: Status = Status(0x80);
    /// A backslash in a string is an ordinary character.
    pub const NO_BACKSLASH_ESCAPES: Status = Status(0x200);

    /// With another state if `set`.
    #[must_use]
    pub fn with(self, other: Status, set: bool) -> Status {
        if set { Status(self.0 | other.0) } else { self }
    }
}
