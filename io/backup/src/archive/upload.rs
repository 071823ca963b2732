//! Uploads the records, segments and bases of the data directories on one node, for one head.
//!
//! Memory use does not depend on the backlog: records are read from the log files, and leave in objects of a few megabytes.

use std::collections::BTreeMap;

use object_store::path::Path;
use serde::{Deserialize, Serialize};
use stoa_columnstore::internal::{AddedSegment, ArchivedLog, ArchivedRecord, Continuity};
use stoa_columnstore::{BackupSource, FileFingerprint, Position, VerifiedFile};
use stoa_error::internal::NEW_TIMELINE;

use super::head::{Chain, Chunk, LogSpan, Stream};
use super::timeline::Timeline;
use super::{DAMAGED, compress, encode};
use crate::segment_uploads::SegmentUploads;
use crate::{BEGUN, Error, Place, Result};

/// Bytes of records in a chunk, and of chunks in an object, beyond which the next one begins.
const CHUNK_BYTES: usize = 4 << 20;
/// A chain gets a new base after so many heads, which bounds the requests of a restore.
const CHAIN_HEADS: u64 = 720;
/// It also does after so many bytes of records, or after [`BASE_RATIO`] times the bytes of its base if that is more.
const CHAIN_BYTES: u64 = 256 << 20;
const BASE_RATIO: u64 = 8;

/// The head that an upload is for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    /// The location of the archive.
    pub location: String,
    /// Its timeline.
    pub timeline: String,
    pub(super) number: u64,
    pub(super) age: u64,
    /// A chain whose first record is this much older gets a new base, so that its heads can expire.
    pub(super) chain_age: u64,
    /// Whether a log that has diverged from the archive gets a new base. Otherwise that is an error.
    pub(super) may_diverge: bool,
    /// Whether to look for missing and damaged segments of the current states.
    pub(super) verifies: bool,
}

/// A log that was cut.
pub struct LogCut {
    /// The name of its stream.
    pub name: String,
    /// The log.
    pub log: ArchivedLog,
    /// A state from before the reading of the clocks, in case a base is needed.
    pub state: BackupSource,
    /// Its last record.
    pub end: Position,
    /// The stream in the previous head.
    pub previous: Option<Stream>,
    /// Its first state, if a split has just created it.
    pub origin: Option<BackupSource>,
}

/// Records that were uploaded.
#[derive(Default)]
struct Records {
    chunks: Vec<Chunk>,
    segments: Vec<String>,
    bytes: u64,
}

struct Uploader<'p> {
    timeline: Timeline<'p>,
    assignment: &'p Assignment,
    /// The name and the chunks so far of the next log object.
    object: (String, Vec<u8>),
}

/// Uploads what the next head needs of some logs, and returns their streams.
///
/// # Errors
/// If a log cannot be read or has diverged, or the location cannot be written; [`Error::Cancelled`].
pub fn upload(place: &Place<'_>, assignment: &Assignment, cuts: &[LogCut]) -> Result<Vec<Stream>> {
    let timeline = Timeline { place, name: &assignment.timeline };
    if cuts.iter().any(|cut| cut.previous.as_ref().map(Stream::position) != Some(cut.end))
        && !place.exists(&timeline.path(BEGUN))?
    {
        return Err(place.failed("this node cannot see the archive: a directory must be shared by all nodes"));
    }
    let mut uploader = Uploader { timeline, assignment, object: (Timeline::new_name("log", assignment.number), vec![]) };
    let streams = cuts.iter().map(|cut| uploader.stream(cut)).collect::<Result<_>>()?;
    uploader.finish_object().map(|()| streams)
}

impl Uploader<'_> {
    fn stream(&mut self, cut: &LogCut) -> Result<Stream> {
        let start = match (&cut.previous, &cut.origin) {
            (Some(previous), _) => Some((previous.chain.clone(), previous.position())),
            (None, Some(origin)) => Some((self.base_with_segments(origin)?, origin.position())),
            (None, None) => None,
        };
        let continued = match start {
            Some((chain, after)) => self.records(cut, after)?.map(|records| (self.extended(chain, &records), records)),
            None => None,
        };
        let (chain, interior, records) = match continued {
            Some((chain, records)) if !self.needs_base(&chain) || cut.state.lsn() <= chain.lsn => {
                (chain.clone(), Some(chain), records)
            }
            // The log has already brought the segments of this state.
            Some((chain, records)) if records.chunks.first().is_none_or(|first| first.lsns.start <= cut.state.lsn() + 1) => {
                (self.extended(self.base(&cut.state)?, &records), Some(chain), records)
            }
            Some((chain, records)) => (chain.clone(), Some(chain), records),
            None => {
                let lost = || self.timeline.place.failed("the spool was discarded during the upload of a base");
                let records = self.records(cut, cut.state.position())?.ok_or_else(lost)?;
                (self.extended(self.base_with_segments(&cut.state)?, &records), None, records)
            }
        };
        if self.assignment.verifies {
            self.segments_of(&cut.state)?;
        }
        let (Position { lsn, term, checksum }, Records { chunks, segments, .. }) = (cut.end, records);
        Ok(Stream { name: cut.name.clone(), end: [lsn, term, checksum], chain, interior, chunks, segments })
    }

    fn needs_base(&self, chain: &Chain) -> bool {
        let Assignment { number, age, chain_age, .. } = *self.assignment;
        chain.log.is_some_and(|span| {
            number - span.first >= CHAIN_HEADS
                || age.saturating_sub(span.age) >= chain_age
                || span.bytes >= CHAIN_BYTES.max(BASE_RATIO * chain.base_bytes)
        })
    }

    /// A chain with the records of this head.
    fn extended(&self, chain: Chain, records: &Records) -> Chain {
        if records.chunks.last().is_none_or(|last| last.lsns.end <= chain.lsn + 1) {
            return chain;
        }
        let Assignment { number, age, .. } = *self.assignment;
        let span = chain.log.unwrap_or(LogSpan { first: number, last: number, age, bytes: 0 });
        Chain { log: Some(LogSpan { last: number, bytes: span.bytes + records.bytes, ..span }), ..chain }
    }

    fn base(&self, state: &BackupSource) -> Result<Chain> {
        let manifest = state.manifest()?;
        let base = self.timeline.add("base", self.assignment.number, &compress(self.timeline.place, &manifest)?)?;
        Ok(Chain { base, lsn: state.lsn(), base_bytes: manifest.len() as u64, log: None })
    }

    fn base_with_segments(&self, state: &BackupSource) -> Result<Chain> {
        self.segments_of(state).and_then(|()| self.base(state))
    }

    fn segments_of(&self, state: &BackupSource) -> Result<()> {
        let files = BTreeMap::from_iter(state.files().map(|file| (file.name.clone(), file)));
        self.segments(&files, |file| file.open().map(Some)).map(drop)
    }

    /// Uploads the records after a position, and their segments. `None` if some are lost.
    fn records(&mut self, cut: &LogCut, after: Position) -> Result<Option<Records>> {
        let (mut records, mut segments) = (Records::default(), BTreeMap::new());
        let (mut raw, mut lsns, mut time) = (Vec::new(), after.lsn + 1..after.lsn + 1, 0);
        let continuity = cut.log.read((after, cut.end), &mut |record: ArchivedRecord<'_>| {
            raw.extend((record.body.len() as u32).to_le_bytes());
            raw.extend_from_slice(record.body);
            segments.extend(record.segments.into_iter().map(|segment| (segment.name(), segment)));
            (lsns.end, time) = (record.lsn + 1, time.max(record.time));
            if raw.len() >= CHUNK_BYTES || record.lsn == cut.end.lsn {
                records.bytes += raw.len() as u64;
                records.chunks.push(self.add_chunk(&raw, lsns.clone(), time)?);
                lsns.start = lsns.end;
                raw.clear();
            }
            Ok::<_, Error>(())
        })?;
        if continuity == Continuity::Diverged && !self.assignment.may_diverge {
            let why = "the archive has records that this data directory lacks, so it is a copy or was rolled back";
            return Err(self.timeline.place.failed(format!("{why}: {NEW_TIMELINE}")));
        }
        let open = |segment: &AddedSegment| cut.log.open_segment(segment);
        let is_whole = continuity == Continuity::Continues && self.segments(&segments, open)?;
        Ok(is_whole.then(|| Records { segments: segments.into_keys().collect(), ..records }))
    }

    fn add_chunk(&mut self, raw: &[u8], lsns: std::ops::Range<u64>, time: u64) -> Result<Chunk> {
        let (object, start) = (self.object.0.clone(), self.object.1.len() as u64);
        self.object.1.extend(compress(self.timeline.place, raw)?);
        let chunk = Chunk { object, bytes: start..self.object.1.len() as u64, lsns, time };
        if self.object.1.len() >= CHUNK_BYTES {
            self.finish_object()?;
        }
        if (self.timeline.place.cancelled)() { Err(Error::Cancelled) } else { Ok(chunk) }
    }

    fn finish_object(&mut self) -> Result<()> {
        let (name, bytes) = std::mem::replace(&mut self.object, (Timeline::new_name("log", self.assignment.number), vec![]));
        if bytes.is_empty() { Ok(()) } else { self.timeline.place.put(&self.timeline.path(&name), &bytes) }
    }

    /// Uploads the segments that the location lacks. Returns whether all could be opened.
    ///
    /// They are announced first. A removal that missed the announcement has listed only segments that existed before it.
    fn segments<F>(
        &self,
        files: &BTreeMap<String, F>,
        open: impl Fn(&F) -> stoa_columnstore::Result<Option<VerifiedFile>>,
    ) -> Result<bool> {
        if files.is_empty() {
            return Ok(true);
        }
        let place = self.timeline.place;
        let announcement =
            self.timeline.add("uploads", self.assignment.number, &encode(place, &Vec::from_iter(files.keys()))?)?;
        let paths = Vec::from_iter(files.keys().map(|name| place.path(&["segments", name])));
        let (mut lengths, mut damaged) = (place.lengths(&paths)?, Vec::new());
        if lengths.iter().any(Option::is_some) {
            let matters = |removal: &Path| place.may_remove(removal, |name| files.contains_key(name));
            place.wait_for_removals(&self.timeline.path(&announcement), &matters)?;
            (lengths, damaged) = (place.lengths(&paths)?, place.list(DAMAGED)?);
        }
        let (mut uploads, mut marks) = (SegmentUploads::new(place), Vec::new());
        for ((name, file), length) in files.iter().zip(lengths) {
            if (place.cancelled)() {
                return Err(Error::Cancelled);
            }
            let mark = damaged.iter().map(|mark| &mark.location).find(|mark| mark.filename() == Some(name));
            if mark.is_none() && length.is_some() && length == FileFingerprint::of_backup_name(name).map(|file| file.length) {
                continue;
            }
            let Some(file) = open(file)? else { return Ok(false) };
            uploads.push(name, &file)?;
            marks.extend(mark.cloned());
        }
        uploads.flush()?;
        place.delete_all(&marks)?;
        Ok(true)
    }
}
