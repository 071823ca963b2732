//! Authentication by SCRAM-SHA-256, MD5 or a plain password.

use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use stoa_ingest::internal::mirror::Settings;
use stoa_ingest::{Error, Result};

use crate::connection::Connection;
use crate::malformed;
use crate::pgoutput::Reader;

const OK: u32 = 0;
const CLEARTEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

pub(crate) fn log_in(connection: &mut Connection, settings: &Settings) -> Result<()> {
    let password = settings.password.as_bytes();
    match request(connection)? {
        (OK, _) => return Ok(()),
        (CLEARTEXT, _) if connection.socket.is_private => connection.send(|to| frontend::password_message(password, to))?,
        (CLEARTEXT, _) => return Err(Error::Denied("PostgreSQL asks for a plain password, which requires TLS".into())),
        (MD5, salt) => {
            let hash = md5_hash(settings.user.as_bytes(), password, salt.try_into().map_err(|_| malformed("salt"))?);
            connection.send(|to| frontend::password_message(hash.as_bytes(), to))?;
        }
        (SASL, _) => scram(connection, password)?,
        _ => return Err(Error::Denied("PostgreSQL asks for an unsupported login method: use scram-sha-256".into())),
    }
    expect(connection, OK).map(drop)
}

/// The server must prove that it knows the password too.
fn scram(connection: &mut Connection, password: &[u8]) -> Result<()> {
    let failed = |error| Error::Denied(format!("SCRAM authentication with PostgreSQL failed: {error}"));
    let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
    connection.send(|to| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), to))?;
    scram.update(&expect(connection, SASL_CONTINUE)?).map_err(failed)?;
    connection.send(|to| frontend::sasl_response(scram.message(), to))?;
    scram.finish(&expect(connection, SASL_FINAL)?).map_err(failed)
}

fn request(connection: &mut Connection) -> Result<(u32, Vec<u8>)> {
    let (b'R', body) = connection.message()? else { return Err(malformed("authentication request")) };
    let mut reader = Reader(body);
    Ok((reader.u32()?, reader.0.to_vec()))
}

fn expect(connection: &mut Connection, expected: u32) -> Result<Vec<u8>> {
    let (kind, data) = request(connection)?;
    if kind == expected { Ok(data) } else { Err(malformed("authentication request")) }
}
