//! Reads a range of offsets.
//!
//! An offset counts as consumed only on evidence from the broker: its message, a later record batch, or the end of the
//! partition. Silence is an error, never a gap.

use std::time::Instant;

use stoa_ingest::internal::{ChunkSink, Request, SliceProgress};
use stoa_ingest::source::kafka::Cancelled;
use stoa_ingest::{Error, OffsetRange, Result};

use crate::chunk::Chunk;
use crate::native::{Code, Consumer, Failure, Fetch, Message};
use crate::{POLL_INTERVAL, state};

/// Events that only tell how far fetching has come. Brokers return an oversized message whole, but the library suspects one after ten
/// fetches without a message, as when compaction has left only empty record batches.
const POSITION_EVENTS: [Code; 2] = [Code::RD_KAFKA_RESP_ERR__PARTITION_EOF, Code::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE];

pub(crate) fn read(
    consumer: &Consumer,
    request: Request<'_>,
    cancelled: Cancelled<'_>,
    sink: ChunkSink<'_>,
) -> Result<SliceProgress> {
    if !consumer.knows_topic() {
        state::leaders(consumer, cancelled)?;
    }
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
        }
        reader.advance(&fetch)?;
    }
    drop(fetch);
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
        let mut stalled = None;
        while !(self.cancelled)() {
            match fetch.poll(POLL_INTERVAL) {
                Some(message) => match message.value() {
                    Ok(value) => self.push(&message, value)?,
                    Err(failure) if POSITION_EVENTS.contains(&failure.code) => self.skip_to(message.offset()),
                    Err(failure) => return Err(self.error(failure)),
                },
                None => self.skip_to(fetch.position().unwrap_or(offset)),
            }
            if self.progress.next_offset > offset {
                return Ok(());
            }
            let waited = stalled.get_or_insert_with(Instant::now).elapsed();
            if waited > self.consumer.settings().timeout {
                return Err(self.consumer.unavailable(&format!("timed out reading partition {partition} at offset {offset}")));
            }
            if waited > POLL_INTERVAL {
                state::diagnose(self.consumer, waited)?;
            }
        }
        Err(Error::Cancelled)
    }

    fn push(&mut self, message: &Message<'_>, value: Option<&[u8]>) -> Result<()> {
        let offset = message.offset();
        if (self.progress.next_offset..self.range.offsets.end).contains(&offset) {
            self.progress.bytes += self.chunk.push(message, value).map_err(|failure| self.error(failure))? as u64;
            self.progress.tombstones += u64::from(value.is_none());
        }
        self.skip_to(offset.saturating_add(1));
        Ok(())
    }

    fn skip_to(&mut self, offset: i64) {
        self.progress.next_offset = offset.min(self.range.offsets.end).max(self.progress.next_offset);
    }

    fn error(&self, failure: Failure) -> Error {
        let reason = match failure.code {
            Code::RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET | Code::RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE => {
                "the offset is out of range because it has expired or the log was truncated (use ALTER PIPELINE ... SET OFFSETS)"
                    .to_owned()
            }
            _ => failure.reason,
        };
        let reason = format!("partition {}, offset {}: {reason}", self.range.partition, self.progress.next_offset);
        Failure { code: failure.code, reason }.into_error(self.consumer.settings())
    }
}
