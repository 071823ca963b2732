//! A leaf's reply to a task: its report, or the error of its reader.

use capnp::{message, serialize};
use stoa_schema::ingest_capnp::{self as wire, outcome};

use super::position::{read_position, write_position};
use super::{MAX_BYTES, decode, optional_text, text};
use crate::internal::{Report, Slice, SliceProgress};
use crate::{Error, Origin, RejectKind, Rejected, Result};

/// Encodes an outcome. One that is too large for a message becomes [`Error::Memory`].
#[must_use]
pub fn encode_outcome(outcome: &Result<Report>) -> Vec<u8> {
    let too_large = || encode_outcome(&Err(Error::Memory("the rejected records are too large for one message".into())));
    let is_huge = |rejected: &Rejected| rejected.bytes.len() + rejected.reason.len() > MAX_BYTES;
    let mut message = message::Builder::new_default();
    let mut to = message.init_root::<outcome::Builder<'_>>();
    match outcome {
        Ok(report) if report.rejected.iter().any(is_huge) => return too_large(),
        Ok(report) => write_report(report, to.init_report()),
        Err(Error::Record(rejected)) if is_huge(rejected) => return too_large(),
        Err(Error::Record(rejected)) => write_rejected(rejected, to.init_record()),
        Err(Error::Unavailable(reason)) => to.set_unavailable(reason),
        Err(Error::Changed(reason)) => to.set_changed(reason),
        Err(Error::Denied(reason)) => to.set_denied(reason),
        Err(Error::Invalid(reason)) => to.set_invalid(reason),
        Err(Error::Memory(reason)) => to.set_memory(reason),
        Err(Error::Cancelled) => to.set_cancelled(()),
    }
    if serialize::compute_serialized_size_in_words(&message) > MAX_BYTES / 8 {
        return too_large();
    }
    serialize::write_message_to_words(&message)
}

/// Decodes the outcome of reading these slices.
///
/// # Errors
/// That of the reader, or [`Error::Invalid`] if the message is malformed or its report does not match the slices.
pub fn decode_outcome(bytes: &[u8], slices: &[Slice]) -> Result<Report> {
    decode(bytes, |message| {
        Ok(match message.get_root::<outcome::Reader<'_>>()?.which()? {
            outcome::Report(report) => Ok(read_report(report?, slices)?),
            outcome::Record(rejected) => Err(Error::Record(Box::new(read_rejected(rejected?)?))),
            outcome::Unavailable(reason) => Err(Error::Unavailable(text(reason)?)),
            outcome::Changed(reason) => Err(Error::Changed(text(reason)?)),
            outcome::Denied(reason) => Err(Error::Denied(text(reason)?)),
            outcome::Invalid(reason) => Err(Error::Invalid(text(reason)?)),
            outcome::Memory(reason) => Err(Error::Memory(text(reason)?)),
            outcome::Cancelled(()) => Err(Error::Cancelled),
        })
    })?
}

fn write_report(report: &Report, mut to: wire::report::Builder<'_>) {
    let mut slices = to.reborrow().init_slices(report.slices.len() as u32);
    for (at, progress) in (0..).zip(&report.slices) {
        let mut to = slices.reborrow().get(at);
        to.set_next_offset(progress.next_offset);
        to.set_bytes(progress.bytes);
        to.set_rows(progress.rows);
        to.set_deletions(progress.deletions);
        to.set_filtered(progress.filtered);
        to.set_tombstones(progress.tombstones);
        to.set_leader_epoch(progress.epoch.unwrap_or(-1));
        if let Some(end) = &progress.end {
            write_position(end, to.init_end());
        }
    }
    let mut notices = to.reborrow().init_notices(report.notices.len() as u32);
    (0..).zip(&report.notices).for_each(|(at, notice)| notices.set(at, notice));
    let mut list = to.init_rejected(report.rejected.len() as u32);
    for (at, rejected) in (0..).zip(&report.rejected) {
        write_rejected(rejected, list.reborrow().get(at));
    }
}

fn read_progress(from: wire::slice_progress::Reader<'_>) -> capnp::Result<SliceProgress> {
    Ok(SliceProgress {
        next_offset: from.get_next_offset(),
        bytes: from.get_bytes(),
        rows: from.get_rows(),
        deletions: from.get_deletions(),
        filtered: from.get_filtered(),
        tombstones: from.get_tombstones(),
        epoch: Some(from.get_leader_epoch()).filter(|epoch| *epoch >= 0),
        end: from.has_end().then(|| read_position(from.get_end()?)).transpose()?,
    })
}

fn read_report(from: wire::report::Reader<'_>, slices: &[Slice]) -> capnp::Result<Report> {
    let progress = from.get_slices()?.iter().map(read_progress).collect::<capnp::Result<Vec<_>>>()?;
    let is_within = |(slice, progress): (&Slice, &SliceProgress)| match slice {
        Slice::File(slice) => progress.end.is_none_or(|end| end.prefix.bytes <= slice.file.size),
        Slice::Offsets(range, _) => (range.offsets.start..=range.offsets.end).contains(&progress.next_offset),
    };
    if progress.len() != slices.len() || !slices.iter().zip(&progress).all(is_within) {
        return Err(capnp::Error::failed("a report does not match its slices".into()));
    }
    Ok(Report {
        slices: progress,
        notices: from.get_notices()?.iter().map(text).collect::<capnp::Result<_>>()?,
        rejected: from.get_rejected()?.iter().map(read_rejected).collect::<capnp::Result<_>>()?,
    })
}

fn write_rejected(rejected: &Rejected, mut to: wire::rejected::Builder<'_>) {
    match &rejected.origin {
        Origin::File { name, line } => {
            let mut file = to.reborrow().init_file();
            file.set_name(name);
            file.set_line(line.unwrap_or(0));
        }
        Origin::Message { partition, offset } => {
            let mut message = to.reborrow().init_message();
            message.set_partition(*partition);
            message.set_offset(*offset);
        }
    }
    to.set_kind(match rejected.kind {
        RejectKind::Parser => wire::RejectKind::Parser,
        RejectKind::Constraint => wire::RejectKind::Constraint,
        RejectKind::DuplicateKey => wire::RejectKind::DuplicateKey,
    });
    if let Some(column) = &rejected.column {
        to.set_column(column);
    }
    to.set_reason(&rejected.reason);
    to.set_bytes(&rejected.bytes);
}

fn read_rejected(from: wire::rejected::Reader<'_>) -> capnp::Result<Rejected> {
    Ok(Rejected {
        origin: match from.which()? {
            wire::rejected::File(file) => {
                Origin::File { name: text(file.get_name())?, line: (file.get_line() > 0).then_some(file.get_line()) }
            }
            wire::rejected::Message(message) => {
                Origin::Message { partition: message.get_partition(), offset: message.get_offset() }
            }
        },
        kind: match from.get_kind()? {
            wire::RejectKind::Parser => RejectKind::Parser,
            wire::RejectKind::Constraint => RejectKind::Constraint,
            wire::RejectKind::DuplicateKey => RejectKind::DuplicateKey,
        },
        column: optional_text(from.has_column(), from.get_column())?,
        reason: text(from.get_reason())?,
        bytes: from.get_bytes()?.to_vec(),
    })
}
