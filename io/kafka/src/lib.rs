//! The Kafka client of pipelines, built on librdkafka.
//!
//! It joins no consumer group and commits no offsets. A partition is fetched only while a range of it is being read, so memory depends on
//! the number of concurrent readers, not on the backlog or the number of partitions.

#![cfg(feature = "librdkafka")]

mod chunk;
mod config;
mod login;
mod native;
mod pool;
mod read;
mod state;
mod truncation;

use std::sync::Arc;
use std::time::Duration;

use stoa_ingest::internal::{self, ChunkSink, LeaderEpochs, LogPosition, Request, read_values};
use stoa_ingest::source::kafka::{Cancelled, Client, MessageSink, Settings, TopicState, use_client};
use stoa_ingest::{OffsetRange, Result, SliceProgress};

/// Interval at which a waiting thread checks for cancellation.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Enables KAFKA pipelines in this process.
pub fn register() {
    use_client(&Librdkafka);
}

struct Librdkafka;

impl Client for Librdkafka {
    fn validate(&self, settings: &Settings) -> Result<()> {
        config::build(settings).map(drop)
    }

    fn state(&self, settings: &Arc<Settings>, cancelled: Cancelled<'_>) -> Result<TopicState> {
        self.poll(settings, cancelled).map(|(state, _)| state)
    }

    fn poll(&self, settings: &Arc<Settings>, cancelled: Cancelled<'_>) -> Result<(TopicState, LeaderEpochs)> {
        pool::with_consumer(settings, None, cancelled, |consumer| state::topic_state(consumer, cancelled))
    }

    fn verify(&self, settings: &Arc<Settings>, position: LogPosition, cancelled: Cancelled<'_>) -> Result<()> {
        pool::with_consumer(settings, Some(position.partition), cancelled, |consumer| {
            truncation::verify(consumer, position, cancelled)
        })
    }

    fn read(
        &self,
        settings: &Arc<Settings>,
        range: &OffsetRange,
        cancelled: Cancelled<'_>,
        sink: MessageSink<'_>,
    ) -> Result<SliceProgress> {
        read_values(range, sink, |request, sink| self.fetch(settings, request, cancelled, sink))
    }

    fn fetch(
        &self,
        settings: &Arc<Settings>,
        request: Request<'_>,
        cancelled: Cancelled<'_>,
        sink: ChunkSink<'_>,
    ) -> Result<internal::SliceProgress> {
        pool::with_consumer(settings, Some(request.range.partition), cancelled, |consumer| {
            read::read(consumer, request, cancelled, sink)
        })
    }
}
