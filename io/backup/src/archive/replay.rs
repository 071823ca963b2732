//! Computes the manifest of one data directory at a point. It depends only on the archive, so every node gets the same.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use stoa_columnstore::internal::{InDoubt, Replay, commits_decided, record_time};

use super::decompress;
use super::head::{Chain, Chunk, Head};
use super::point::Point;
use super::schema::schema_in;
use super::timeline::Timeline;
use crate::objects::SMALL_AT_ONCE;
use crate::{Error, Place, REFERENCE_FILE, Result};

/// The records of one log through a point.
struct Log<'p> {
    timeline: Timeline<'p>,
    chain: &'p Chain,
    time: u64,
    chunks: Vec<Chunk>,
}

/// The manifest that a backup at a point would have as `file`; `None` if it would have none.
pub(crate) fn manifest_at(place: &Place<'_>, point: &Point, file: &str) -> Result<Option<Vec<u8>>> {
    let (timeline, head) = (Timeline { place, name: &point.timeline }, point.read_head(place)?);
    let Some(log) = Log::open(timeline, &head, file, point.time)? else { return Ok(None) };
    place.progress.add_total(log.chunks.iter().map(|chunk| chunk.bytes.end - chunk.bytes.start).sum());
    let scratch = tempfile::tempdir().map_err(|e| place.failed(format!("cannot create a temporary directory: {e}")))?;
    let mut replay = log.base(scratch.path())?;
    log.each_record(&log.chunks, &mut |lsn, body| {
        if lsn != replay.lsn() + 1 {
            return Err(place.failed(format!("archive '{}' lacks record {} of {file}", point.timeline, replay.lsn() + 1)));
        }
        place.with_segments((&point.timeline, file), |fetch| replay.apply(body, fetch))
    })?;
    let committed = committed(timeline, &head, point.time, &replay.in_doubt())?;
    let mut tables = schema_in(timeline, &head, point.time)?.map(|schema| schema.tables);
    tables.iter_mut().for_each(|tables| tables.retain(|def| def.reference == (file == REFERENCE_FILE)));
    Ok(Some(replay.finish(&committed, tables.as_deref())?))
}

/// The transactions in doubt whose deciders had committed them at a time.
fn committed(timeline: Timeline<'_>, head: &Head, time: u64, in_doubt: &[InDoubt]) -> Result<BTreeSet<u64>> {
    let mut by_decider: BTreeMap<u32, Vec<InDoubt>> = BTreeMap::new();
    in_doubt.iter().for_each(|one| by_decider.entry(one.decider).or_default().push(*one));
    let mut committed = BTreeSet::new();
    for (decider, doubts) in by_decider {
        let missing = || timeline.place.failed(format!("archive '{}' lacks partition {decider}", timeline.name));
        let log = Log::open(timeline, head, &decider.to_string(), time)?.ok_or_else(missing)?;
        let since = doubts.iter().map(|one| one.since).min().unwrap_or(0);
        let mut open = BTreeSet::from_iter(doubts.iter().map(|one| one.transaction));
        let later = log.chunks.iter().position(|chunk| chunk.time >= since).unwrap_or(log.chunks.len());
        log.each_record(&log.chunks[later..], &mut |_, body| {
            committed.extend(commits_decided(body)?.filter(|transaction| open.remove(transaction)));
            Ok(())
        })?;
        if !open.is_empty() {
            let base = log.base(std::path::Path::new(""))?;
            committed.extend(open.into_iter().filter(|transaction| base.commits(*transaction)));
        }
    }
    Ok(committed)
}

impl<'p> Log<'p> {
    fn open(timeline: Timeline<'p>, head: &'p Head, file: &str, time: u64) -> Result<Option<Log<'p>>> {
        let Some((stream, chain)) = head.chain_at(file, time) else { return Ok(None) };
        let mut chunks = Vec::new();
        timeline.each_head(chain.log.iter().flat_map(|span| span.first..=span.last), &mut |earlier| {
            let own = earlier.streams.into_iter().filter(|earlier| earlier.name == stream.name);
            chunks.extend(own.flat_map(|own| own.chunks).filter(|chunk| chunk.lsns.end > chain.lsn + 1));
            Ok(())
        })?;
        Ok(Some(Log { timeline, chain, time, chunks }))
    }

    fn base(&self, scratch: &std::path::Path) -> Result<Replay> {
        Replay::open(&self.timeline.base(&self.chain.base)?, scratch).map_err(|error| match error {
            stoa_columnstore::Error::Corrupt { what, .. } => {
                self.timeline.place.damaged(&self.timeline.path(&self.chain.base), what)
            }
            other => Error::Storage(other),
        })
    }

    /// Passes on the LSNs and bodies of the records that follow the base, up to the first one after the point.
    fn each_record(&self, chunks: &[Chunk], each: &mut dyn FnMut(u64, &[u8]) -> Result<()>) -> Result<()> {
        let place = self.timeline.place;
        for batch in chunks.chunks(SMALL_AT_ONCE) {
            let ranges = Vec::from_iter(batch.iter().map(|chunk| (self.timeline.path(&chunk.object), chunk.bytes.clone())));
            for ((chunk, (path, _)), frame) in batch.iter().zip(&ranges).zip(place.get_ranges(&ranges)?) {
                if (place.cancelled)() {
                    return Err(Error::Cancelled);
                }
                let records = decompress(place, path, &frame)?;
                if self.each_in(chunk, &records, each)?.is_break() {
                    return Ok(());
                }
                place.progress.add_done(frame.len() as u64);
            }
        }
        Ok(())
    }

    fn each_in(&self, chunk: &Chunk, mut rest: &[u8], each: &mut dyn FnMut(u64, &[u8]) -> Result<()>) -> Result<ControlFlow<()>> {
        for lsn in chunk.lsns.clone() {
            let record =
                rest.split_first_chunk().and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
            let cut = || self.timeline.place.damaged(&self.timeline.path(&chunk.object), format!("record {lsn} is truncated"));
            let body;
            (body, rest) = record.ok_or_else(cut)?;
            if lsn <= self.chain.lsn {
                continue;
            }
            if record_time(body).is_some_and(|time| time > self.time) {
                return Ok(ControlFlow::Break(()));
            }
            each(lsn, body)?;
        }
        Ok(ControlFlow::Continue(()))
    }
}
