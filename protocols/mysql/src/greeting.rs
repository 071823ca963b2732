//! The first packet of a server, and the response of the client.

use stoa_types::Charset;

use crate::scramble::SALT;
use crate::wire::{Reader, text};
use crate::{Capabilities, Error, Outgoing, Result, Status};

/// `utf8mb4_general_ci`, the character set of all texts.
pub(crate) const UTF8: u8 = 45;
/// The method that is offered first.
pub(crate) const SHA2: &str = "caching_sha2_password";
/// Attributes of a client that are kept.
const ATTRIBUTES: usize = 64;

/// The first packet of a server.
#[derive(Clone, Debug)]
pub struct Greeting {
    /// Its version: `5.7.99-Name`, from which clients conclude what it can do.
    pub version: String,
    /// The number of the connection, by which KILL names it.
    pub connection: u32,
    /// Random bytes for the login, none of them zero.
    pub salt: [u8; SALT],
    /// What the server can do.
    pub capabilities: Capabilities,
}

impl Greeting {
    /// Writes the packet.
    pub fn write(&self, out: &mut Outgoing) {
        let [low, high] = [self.capabilities.0 as u16, (self.capabilities.0 >> 16) as u16].map(u16::to_le_bytes);
        out.packet(|out| {
            out.push(10);
            out.extend_from_slice(self.version.as_bytes());
            out.push(0);
            out.extend_from_slice(&self.connection.to_le_bytes());
            out.extend_from_slice(&self.salt[..8]);
            out.push(0);
            out.extend_from_slice(&low);
            out.push(UTF8);
            out.extend_from_slice(&Status::AUTOCOMMIT.0.to_le_bytes());
            out.extend_from_slice(&high);
            out.push(SALT as u8 + 1);
            out.extend_from_slice(&[0; 10]);
            out.extend_from_slice(&self.salt[8..]);
            out.push(0);
            out.extend_from_slice(SHA2.as_bytes());
            out.push(0);
        });
    }
}

/// The user, the database and the abilities of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// What both sides can do.
    pub capabilities: Capabilities,
    /// The user.
    pub user: String,
    /// The database, empty without one.
    pub database: String,
    /// Its attributes: `_client_name`, `program_name`, ...
    pub attributes: Vec<(String, String)>,
    /// The character set that the client names.
    pub charset: Charset,
    /// The proof of the password.
    pub(crate) proof: Vec<u8>,
    /// The method of the proof.
    pub(crate) method: String,
}

impl Response {
    /// Reads the response of a client to a server that can do `offered`.
    pub(crate) fn read(payload: &[u8], offered: Capabilities) -> Result<Response> {
        let mut from = Reader(payload);
        let capabilities = Capabilities(from.u32()?) & offered;
        if !capabilities.has(Capabilities::PROTOCOL_41) {
            return Err(Error::Malformed("client protocols older than MySQL 4.1 are not supported"));
        }
        // The largest packet that the client takes, its character set, and a reserve.
        let charset = charset_of(from.take(4 + 1 + 23)?[4].into());
        let user = text(from.terminated(), "user name")?.to_owned();
        let proof = if capabilities.has(Capabilities::PLUGIN_AUTH_LENENC) {
            from.bytes()?
        } else {
            let length = from.u8()?;
            from.take(length.into())?
        };
        let proof = proof.to_vec();
        let with_database = capabilities.has(Capabilities::CONNECT_WITH_DB);
        let database = if with_database { text(from.terminated(), "database name")?.to_owned() } else { String::new() };
        let (method, attributes) = ending(&mut from, capabilities)?;
        Ok(Response { capabilities, user, database, attributes, charset, proof, method })
    }

    /// Reads the wish of a client to be another user.
    pub(crate) fn change(payload: &[u8], capabilities: Capabilities) -> Result<Response> {
        let mut from = Reader(payload);
        let user = text(from.terminated(), "user name")?.to_owned();
        let length = from.u8()?;
        let proof = from.take(length.into())?.to_vec();
        let database = text(from.terminated(), "database name")?.to_owned();
        let charset = if from.is_empty() { Charset::Utf8 } else { charset_of(u16::from_le_bytes([from.u8()?, from.u8()?])) };
        let (method, attributes) = ending(&mut from, capabilities)?;
        Ok(Response { capabilities, user, database, attributes, charset, proof, method })
    }
}

/// The character set of a collation id. An unsupported one falls back to UTF-8.
fn charset_of(collation: u16) -> Charset {
    if matches!(collation, 5 | 8 | 15 | 31 | 47..=49 | 94) { Charset::Latin1 } else { Charset::Utf8 }
}

/// Method and attributes, with which both packets end.
fn ending(from: &mut Reader<'_>, capabilities: Capabilities) -> Result<(String, Vec<(String, String)>)> {
    let with_method = capabilities.has(Capabilities::PLUGIN_AUTH) && !from.is_empty();
    let method = if with_method { text(from.terminated(), "authentication plugin name")?.to_owned() } else { String::new() };
    let mut attributes = Vec::new();
    if capabilities.has(Capabilities::CONNECT_ATTRS) && !from.is_empty() {
        let mut all = Reader(from.bytes()?);
        while !all.is_empty() && attributes.len() < ATTRIBUTES {
            let (name, value) = (all.bytes()?, all.bytes()?);
            attributes.push((String::from_utf8_lossy(name).into_owned(), String::from_utf8_lossy(value).into_owned()));
        }
    }
    Ok((method, attributes))
}
