//! Messages that several services share. As in every `messages.rs`, writing and reading a message stand side by side, and a test has each
//! come back as it was.

use stoa_schema::common_capnp::{done, hello, listing, row_origin};

use crate::{Failure, FailureKind, MAJOR, MINOR, Result};

/// The longest name of a file in a message, in bytes; a longer one is cut.
const MAX_FILE: usize = 4096;

/// Where rows of a load came from, for error messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowOrigin {
    /// The file; empty: of none.
    pub file: String,
    /// They are lines of it, not rows.
    pub lines: bool,
    /// The number of the first.
    pub first: u64,
    /// The number of each row, counted from `first`, ascending; empty: they follow each other.
    pub numbers: Vec<u32>,
}

/// The first message of a connection: the version of a side, and the cluster secret that it has.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Hello {
    pub major: u16,
    pub minor: u16,
    /// Empty: none.
    pub secret: Vec<u8>,
}

impl Hello {
    /// The message of this version.
    pub fn new(secret: &[u8]) -> Hello {
        Hello { major: MAJOR, minor: MINOR, secret: secret.to_vec() }
    }
}

pub(crate) fn write_hello(hello: &Hello, mut to: hello::Builder<'_>) {
    to.set_major(hello.major);
    to.set_minor(hello.minor);
    to.set_secret(&hello.secret);
}

pub(crate) fn read_hello(from: hello::Reader<'_>) -> capnp::Result<Hello> {
    Ok(Hello { major: from.get_major(), minor: from.get_minor(), secret: from.get_secret()?.to_vec() })
}

/// Writes where rows came from.
pub(crate) fn write_origin(origin: &RowOrigin, mut to: row_origin::Builder<'_>) -> capnp::Result<()> {
    to.set_file(&origin.file[..origin.file.floor_char_boundary(MAX_FILE)]);
    to.set_lines(origin.lines);
    to.set_first(origin.first);
    to.set_numbers(&origin.numbers[..])
}

/// Reads where rows came from.
pub(crate) fn read_origin(from: row_origin::Reader<'_>) -> capnp::Result<RowOrigin> {
    let file = from.get_file()?;
    if file.len() > MAX_FILE {
        return Err(capnp::Error::failed(format!("a file name of {} bytes exceeds the limit of {MAX_FILE}", file.len())));
    }
    let numbers = from.get_numbers()?.iter().collect();
    Ok(RowOrigin { file: file.to_string()?, lines: from.get_lines(), first: from.get_first(), numbers })
}

/// A number that there may be none of, as messages have it: -1 for none.
pub(crate) fn write_count(count: Option<u64>) -> i64 {
    count.map_or(-1, |count| i64::try_from(count).unwrap_or(i64::MAX))
}

/// Reads a number that there may be none of.
pub(crate) fn read_count(count: i64) -> Option<u64> {
    u64::try_from(count).ok()
}

/// Writes the outcome of a call that returns nothing.
pub(crate) fn write_done(outcome: Result<()>, mut to: done::Builder<'_>) {
    match outcome {
        Ok(()) => to.set_done(()),
        Err(failure) => failure.write(to.init_failure()),
    }
}

/// Reads the outcome of a call that returns nothing.
pub(crate) fn read_done(from: done::Reader<'_>) -> Result<()> {
    match from.which().map_err(capnp::Error::from)? {
        done::Done(()) => Ok(()),
        done::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes rows that were asked for: an Arrow IPC stream.
pub(crate) fn write_listing(rows: Result<Vec<u8>>, mut to: listing::Builder<'_>) {
    match rows {
        Ok(rows) => to.set_rows(&rows),
        Err(failure) => failure.write(to.init_failure()),
    }
}

/// Reads rows that were asked for.
pub(crate) fn read_listing(from: listing::Reader<'_>) -> Result<Vec<u8>> {
    match from.which().map_err(capnp::Error::from)? {
        listing::Rows(rows) => Ok(rows?.to_vec()),
        listing::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// The failure of a call that nodes of earlier versions do not have.
pub(crate) fn newer_call(error: capnp::Error) -> Failure {
    match error.kind {
        capnp::ErrorKind::Unimplemented => {
            Failure::new(FailureKind::Fatal, "its version does not support this request: upgrade it and try again")
        }
        _ => error.into(),
    }
}

/// Reads a list of texts; writing one is `set_...(&texts[..])`.
pub(crate) fn read_texts(from: capnp::text_list::Reader<'_>) -> capnp::Result<Vec<String>> {
    from.iter().map(|text| Ok(text?.to_string()?)).collect()
}

/// Writes byte strings into a list of their number.
pub(crate) fn write_data(all: &[Vec<u8>], mut to: capnp::data_list::Builder<'_>) {
    for (i, data) in (0u32..).zip(all) {
        to.set(i, data);
    }
}

/// Reads a list of byte strings.
pub(crate) fn read_data(from: capnp::data_list::Reader<'_>) -> capnp::Result<Vec<Vec<u8>>> {
    from.iter().map(|data| Ok(data?.to_vec())).collect()
}

/// Writes a message, and what reading it gives.
#[cfg(test)]
pub(crate) fn round_trip<M: capnp::traits::Owned, T>(
    write: impl FnOnce(M::Builder<'_>),
    read: impl FnOnce(M::Reader<'_>) -> T,
) -> T {
    let mut message = capnp::message::Builder::new_default();
    write(message.init_root());
    read(message.get_root_as_reader().unwrap())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_messages_come_back() {
        let hello = Hello::new(b"secret");
        assert!(round_trip::<hello::Owned, _>(|to| write_hello(&hello, to), |from| read_hello(from).unwrap()) == hello);
        let origin = RowOrigin { file: "a.csv".into(), lines: true, first: 7, numbers: vec![0, 2] };
        let read = round_trip::<row_origin::Owned, _>(|to| write_origin(&origin, to).unwrap(), |from| read_origin(from).unwrap());
        assert_eq!(read, origin);
        for outcome in [Ok(()), Err(Failure::new(FailureKind::Conflict, "later"))] {
            assert_eq!(round_trip::<done::Owned, _>(|to| write_done(outcome.clone(), to), read_done), outcome);
        }
        for rows in [Ok(vec![1, 2]), Err(Failure::new(FailureKind::Fatal, "no"))] {
            assert_eq!(round_trip::<listing::Owned, _>(|to| write_listing(rows.clone(), to), read_listing), rows);
        }
    }

    #[test]
    fn long_names_of_files_are_cut() {
        let origin = RowOrigin { file: "é".repeat(MAX_FILE), ..RowOrigin::default() };
        let read = round_trip::<row_origin::Owned, _>(|to| write_origin(&origin, to).unwrap(), |from| read_origin(from).unwrap());
        assert_eq!(read.file.len(), MAX_FILE);
    }
}
