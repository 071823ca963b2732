//! Chooses the slices of the next batch from a pipeline's state and the contents of its source.

pub(super) mod files;
mod topic;

use std::time::Instant;

use files::{Context, FileBacklog};
use stoa_exec::CancelToken;
use stoa_files::Cancel;
use stoa_ingest::internal::{Report, Slice, SliceProgress};
use stoa_ingest::source::Source;
use topic::TopicBacklog;

use super::state::{Change, State};
use super::{Pipeline, now};
use crate::{Error, PipelineStatus, Result};

/// Who runs a pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// A worker, which follows the source.
    Background,
    /// A statement, which loads what the source held at its first poll.
    Foreground,
    /// Nothing is loaded, so files need not settle.
    Inspect,
}

/// The bounds of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Bytes of the source. A batch always has at least one file or message.
    pub bytes: u64,
    /// So many files are taken whatever their size, to occupy all leaves.
    pub readers: usize,
    /// Files or partitions.
    pub slices: usize,
    /// Offsets per partition.
    pub offsets: i64,
}

impl Limits {
    /// Per reader. Large enough for well-filled segments.
    const FILE_BYTES: u64 = 64 << 20;
    /// Per reader.
    const MESSAGE_BYTES: u64 = 16 << 20;
    const SLICES: u64 = 1024;
    /// After so many halvings a batch is a single file or message.
    pub const MAX_HALVINGS: u32 = 24;

    /// `memory` is the limit of one statement. Batches are halved after they have exceeded it.
    pub fn new(pipeline: &Pipeline, memory: usize, readers: usize, halvings: u32) -> Limits {
        let definition = &pipeline.definition;
        let is_topic = definition.source == stoa_plan::pipeline::SourceKind::Kafka;
        let bytes = if is_topic { Limits::MESSAGE_BYTES } else { Limits::FILE_BYTES };
        Limits {
            bytes: ((bytes.min(memory as u64 / 8) * readers as u64) >> halvings).max(1),
            readers: (readers >> halvings).max(1),
            slices: definition.max_partitions_per_batch.unwrap_or(Limits::SLICES).clamp(1, Limits::SLICES) as usize,
            offsets: definition.max_offsets_per_batch_partition.and_then(|most| i64::try_from(most).ok()).unwrap_or(i64::MAX),
        }
    }
}

/// The contents of one transaction. Without slices, it only records findings about the source.
pub(super) struct Batch {
    pub slices: Vec<Slice>,
    pub change: Change,
}

impl Batch {
    pub fn is_empty(&self) -> bool {
        self.slices.is_empty() && self.change.is_empty()
    }

    /// Moves the cursors and the totals past what the readers have consumed.
    pub fn advance(&mut self, progress: &[SliceProgress]) -> Result<()> {
        let mismatch = || Error::from(stoa_exec::Error::Internal("the report of a batch does not match its slices".into()));
        if progress.len() != self.slices.len() {
            return Err(mismatch());
        }
        let (batch, time, mut has_advanced) = (self.change.batch(), now(), false);
        let Change { totals, cursors, .. } = &mut self.change;
        for (slice, read) in self.slices.iter().zip(progress) {
            match slice {
                Slice::File(_) => has_advanced = true,
                Slice::Offsets(range, _) => {
                    let cursor = cursors.get_mut(&range.partition).filter(|cursor| read.next_offset >= cursor.next);
                    let cursor = cursor.ok_or_else(mismatch)?;
                    has_advanced |= read.next_offset > cursor.next;
                    (cursor.next, cursor.batch, cursor.time) = (read.next_offset, batch, time);
                    cursor.epoch = read.epoch.or(cursor.epoch);
                }
            }
            totals.bytes += read.bytes;
            totals.filtered += read.filtered;
            totals.tombstones += read.tombstones;
        }
        (totals.batches, totals.last_batch_time) = (batch, time);
        if has_advanced { Ok(()) } else { Err(Error::retryable("the brokers returned none of the pending messages")) }
    }
}

/// What the source holds beyond the state. Only the part for its kind of source is ever filled.
pub(super) struct Planner {
    pub files: FileBacklog,
    pub topic: TopicBacklog,
    last_poll: i64,
}

impl Planner {
    pub fn new(mode: Mode) -> Planner {
        Planner { files: FileBacklog::new(mode), topic: TopicBacklog::new(mode), last_poll: 0 }
    }

    /// Asks the source for its contents. `state` must have been read before, so that no cursor is ahead of the answer.
    pub fn poll(&mut self, pipeline: &Pipeline, source: &Source, state: &State, cancel: &CancelToken) -> Result<()> {
        match source {
            Source::Files(files) => self.files.poll(Context::new(pipeline, files, state, &Cancel(cancel.flag().clone())))?,
            Source::Kafka(topic) => self.topic.poll(topic, state, &|| cancel.check().is_err())?,
        }
        self.last_poll = now();
        Ok(())
    }

    pub fn plan(&self, state: &State, limits: Limits, stop_on_error: bool) -> Result<Batch> {
        let mut batch = Batch { slices: vec![], change: state.change() };
        self.files.plan(limits, &mut batch)?;
        self.topic.plan(state, limits, stop_on_error, &mut batch)?;
        Ok(batch)
    }

    /// Moves the state past what the readers have consumed. Returns false if the slices held only incomplete records.
    pub fn advance(&mut self, batch: &mut Batch, report: &Report) -> Result<bool> {
        let mut has_read = !report.rejected.is_empty();
        for (slice, read) in batch.slices.iter().zip(&report.slices) {
            has_read |= if let Slice::File(file) = slice { self.files.advance(file, read, &mut batch.change) } else { true };
        }
        if has_read {
            batch.advance(&report.slices)?;
            self.topic.note_progress(&batch.slices, &report.slices);
            report.notices.iter().for_each(|notice| batch.change.add_notice(notice));
        }
        Ok(has_read)
    }

    /// Whether the source has answered a poll.
    pub fn has_polled(&self) -> bool {
        self.last_poll != 0
    }

    /// Whether the last poll found more that can be loaded now.
    pub fn has_backlog(&self, state: &State) -> bool {
        self.files.has_backlog() || self.topic.has_backlog(state)
    }

    /// The time of the next poll, given the one that the batch interval asks for.
    pub fn next_poll(&self, due: Instant) -> Instant {
        self.files.next_poll(due)
    }

    pub fn describe(&self, state: &State, status: &mut PipelineStatus) {
        if self.has_polled() {
            status.last_poll = self.last_poll;
            self.files.describe(status);
        }
        self.topic.describe(state, status);
    }
}
