//! Requests and replies for the verification and repair of segment files.

use stoa_schema::leaf_capnp::{checked_segments, file_part};

use crate::messages::read_texts;
use crate::{Cause, Failure, FailureKind, Result};

/// A position in a segment file, which is identified by its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentRequest {
    /// The database, in lower case.
    pub database: String,
    /// The partition.
    pub ordinal: u32,
    /// Bytes of the file.
    pub length: u64,
    /// Checksum of its footer.
    pub checksum: u64,
    /// The first byte to read.
    pub offset: u64,
}

/// The result of verifying some segments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SegmentFindings {
    /// What was wrong with each file that is healthy now.
    pub repaired: Vec<String>,
    /// The same for files that could not be repaired.
    pub damaged: Vec<String>,
    /// The segment ID with which to continue, if segments are left.
    pub next: Option<u64>,
}

/// The failure of a leaf that lacks these calls.
pub(super) fn unsupported() -> Failure {
    Failure::new(FailureKind::Fatal, "its version cannot verify files: upgrade it and try again").because(Cause::NotSupported)
}

pub(super) fn call_failed(error: capnp::Error) -> Failure {
    if error.kind == capnp::ErrorKind::Unimplemented { unsupported() } else { error.into() }
}

pub(super) fn write_part(part: Result<Vec<u8>>, mut to: file_part::Builder<'_>) {
    match part {
        Ok(bytes) => to.set_bytes(&bytes),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_part(from: file_part::Reader<'_>) -> Result<Vec<u8>> {
    match from.which().map_err(capnp::Error::from)? {
        file_part::Bytes(bytes) => Ok(bytes?.to_vec()),
        file_part::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

pub(super) fn write_findings(findings: Result<SegmentFindings>, to: checked_segments::Builder<'_>) -> capnp::Result<()> {
    match findings {
        Ok(findings) => {
            let mut to = to.init_checked();
            to.set_next(findings.next.unwrap_or(0));
            to.set_repaired(&findings.repaired[..])?;
            to.set_damaged(&findings.damaged[..])?;
        }
        Err(failure) => failure.write(to.init_failure()),
    }
    Ok(())
}

pub(super) fn read_findings(from: checked_segments::Reader<'_>) -> Result<SegmentFindings> {
    match from.which().map_err(capnp::Error::from)? {
        checked_segments::Checked(from) => Ok(SegmentFindings {
            repaired: read_texts(from.get_repaired()?)?,
            damaged: read_texts(from.get_damaged()?)?,
            next: Some(from.get_next()).filter(|next| *next > 0),
        }),
        checked_segments::Failure(failure) => Err(Failure::read(failure?)?),
    }
}
