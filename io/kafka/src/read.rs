//! Reads a range of offsets.
//!
//! An offset counts as consumed only on evidence from the broker: its message, a later record batch, or the end of the
//! partition. Silence is an error, never a gap.

use stoa_ingest::internal::{ChunkSink, LogPosition, Request, SliceProgress};
use stoa_ingest::source::kafka::Cancelled;
use stoa_ingest::{Error, OffsetRange, Result};

use crate::chunk::Chunk;
use crate::native::{Consumer, Failure, Fetch, Message};
use crate::state::{self, Stall};
use crate::{POLL_INTERVAL, login, truncation};

pub(crate) fn read(
    consumer: &Consumer,
    request: Request<'_>,
    cancelled: Cancelled<'_>,
    sink: ChunkSink<'_>,
) -> Result<SliceProgress> {
    state::discover(consumer, cancelled)?;
    let range = request.range;
    let mut reader = Reader {
        consumer,
        range,
        cancelled,
        chunk: Chunk::new(range.partition, request.wants_attributes),
        progress: SliceProgress { next_offset: range.offsets.start, ..SliceProgress::default() },
    };
    let fetch = Fetch::start(consumer, range.partition, range.offsets.start)?;
    while reader.progress.next_offset < range.offsets.end && reader.progress.bytes < range.max_bytes.max(1) {
        if reader.chunk.is_full() {
            reader.chunk.flush(sink)?;
            login::renew(consumer, cancelled)?;
        }
        reader.advance(&fetch)?;
    }
    drop(fetch);
    // A record of the cursor's epoch proves that the log is the same, so only the first batch after an election pays for a check.
    if let Some(epoch) = request.epoch.filter(|&epoch| reader.progress.epoch != Some(epoch)) {
        truncation::verify(consumer, LogPosition { partition: range.partition, next: range.offsets.start, epoch }, cancelled)?;
    }
    reader.chunk.flush(sink)?;
    Ok(reader.progress)
}

struct Reader<'a> {
    consumer: &'a Consumer,
    range: &'a OffsetRange,
    cancelled: Cancelled<'a>,
    chunk: Chunk,
    progress: SliceProgress,
}

impl Reader<'_> {
    /// Waits until at least one more offset is consumed.
    fn advance(&mut self, fetch: &Fetch<'_>) -> Result<()> {
        let (partition, offset) = (self.range.partition, self.progress.next_offset);
        let mut stall = Stall::default();
        while !(self.cancelled)() {
            match fetch.poll(POLL_INTERVAL) {
                Some(message) => match message.value() {
                    Ok(value) => self.push(&message, value)?,
                    Err(failure) if failure.is_position() => {
                        self.skip_markers(fetch);
                        self.skip_to(message.offset(), None);
                    }
                    Err(failure) => return Err(self.error(&failure)),
                },
                None => self.skip_markers(fetch),
            }
            if self.progress.next_offset > offset {
                return Ok(());
            }
            stall.check(self.consumer, partition, offset)?;
        }
        Err(Error::Cancelled)
    }

    fn push(&mut self, message: &Message<'_>, value: Option<&[u8]>) -> Result<()> {
        let offset = message.offset();
        if (self.progress.next_offset..self.range.offsets.end).contains(&offset) {
            self.progress.bytes += self.chunk.push(message, value).map_err(|failure| self.error(&failure))? as u64;
            self.progress.tombstones += u64::from(value.is_none());
        }
        self.skip_to(offset.saturating_add(1), message.epoch());
        Ok(())
    }

    fn skip_markers(&mut self, fetch: &Fetch<'_>) {
        if let Some((offset, epoch)) = fetch.position() {
            self.skip_to(offset, epoch);
        }
    }

    /// An unknown epoch replaces a known one, which may have ended among the skipped offsets and would then look like a truncation.
    fn skip_to(&mut self, offset: i64, epoch: Option<i32>) {
        let offset = offset.min(self.range.offsets.end);
        if offset > self.progress.next_offset {
            (self.progress.next_offset, self.progress.epoch) = (offset, epoch);
        }
    }

    fn error(&self, failure: &Failure) -> Error {
        if failure.is_truncation() {
            // The retry finds out whether committed batches are affected.
            return self.consumer.unavailable(&format!("partition {} was truncated while it was read", self.range.partition));
        }
        let reason = if failure.is_out_of_range() {
            "the offset is out of range because it has expired or the log was truncated (use ALTER PIPELINE ... SET OFFSETS)"
        } else {
            &failure.reason
        };
        let reason = format!("partition {}, offset {}: {reason}", self.range.partition, self.progress.next_offset);
        Failure { code: failure.code, reason }.into_error(self.consumer.settings())
    }
}
