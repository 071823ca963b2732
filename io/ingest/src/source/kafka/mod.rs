//! Kafka topics. The client is registered by the program, so that this crate builds without librdkafka.

pub(crate) mod fetch;
mod oauth;
mod settings;

use std::sync::{Arc, OnceLock};

pub use settings::Settings;

use super::SourceAccess;
use crate::format::Messages;
use crate::internal::{self, Attributes, ChunkSink, LeaderEpochs, LogPosition, Request, read_values};
use crate::{Error, OffsetRange, Result, SliceProgress, SourceSpec};

/// Tells a waiting call that it should end with [`Error::Cancelled`].
pub type Cancelled<'a> = &'a (dyn Fn() -> bool + Sync);

/// Receives the messages of a range in order.
pub type MessageSink<'a> = &'a mut dyn FnMut(&Messages) -> Result<()>;

/// An implementation of the Kafka protocol.
pub trait Client: Send + Sync {
    /// Validates the values of the properties without connecting.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    fn validate(&self, settings: &Settings) -> Result<()>;

    /// Implements [`Topic::state`].
    ///
    /// # Errors
    /// As that method.
    fn state(&self, settings: &Arc<Settings>, cancelled: Cancelled<'_>) -> Result<TopicState>;

    /// Implements [`Topic::read`].
    ///
    /// # Errors
    /// As that method.
    fn read(
        &self,
        settings: &Arc<Settings>,
        range: &OffsetRange,
        cancelled: Cancelled<'_>,
        sink: MessageSink<'_>,
    ) -> Result<SliceProgress>;

    /// As [`Client::read`], with leader epochs and attributes.
    ///
    /// # Errors
    /// As that method, or if the client lacks attributes that are wanted.
    #[doc(hidden)]
    fn fetch(
        &self,
        settings: &Arc<Settings>,
        request: Request<'_>,
        cancelled: Cancelled<'_>,
        sink: ChunkSink<'_>,
    ) -> Result<internal::SliceProgress> {
        if request.wants_attributes {
            return Err(Error::Invalid("the Kafka client of this program reads only the values of messages".to_owned()));
        }
        self.read(settings, request.range, cancelled, &mut |messages| sink(messages, &Attributes::default()))
            .map(SliceProgress::current)
    }

    /// Implements [`Topic::poll`].
    ///
    /// # Errors
    /// As that method.
    #[doc(hidden)]
    fn poll(&self, settings: &Arc<Settings>, cancelled: Cancelled<'_>) -> Result<(TopicState, LeaderEpochs)> {
        Ok((self.state(settings, cancelled)?, LeaderEpochs::new()))
    }

    /// Implements [`Topic::verify`]. A client without leader epochs has nothing to compare.
    ///
    /// # Errors
    /// As that method.
    #[doc(hidden)]
    fn verify(&self, _settings: &Arc<Settings>, _position: LogPosition, _cancelled: Cancelled<'_>) -> Result<()> {
        Ok(())
    }
}

static CLIENT: OnceLock<&'static dyn Client> = OnceLock::new();

/// Registers the client of this process. Later calls have no effect.
pub fn use_client(client: &'static dyn Client) {
    CLIENT.get_or_init(|| client);
}

fn client() -> Result<&'static dyn Client> {
    let missing =
        "this build of Stoa does not support KAFKA pipelines: use a packaged stoa binary, or build it with `--features kafka`";
    CLIENT.get().copied().ok_or_else(|| Error::Invalid(missing.to_owned()))
}

/// The readable offsets of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionState {
    /// Its number.
    pub partition: i32,
    /// The first offset that has not expired.
    pub earliest: i64,
    /// The last stable offset: the end of the log, or the start of the oldest open transaction.
    pub latest: i64,
}

/// A topic as its brokers describe it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicState {
    /// Changes when the topic is recreated. Brokers before Kafka 2.8 have none.
    pub id: Option<String>,
    /// The partitions whose leaders answered, in ascending order.
    pub partitions: Vec<PartitionState>,
    /// The other partitions, each with the reason.
    pub unavailable: Vec<(i32, String)>,
}

impl TopicState {
    /// Checks that the offsets of all partitions are known.
    ///
    /// # Errors
    /// [`Error::Unavailable`].
    pub fn complete(&self) -> Result<()> {
        match self.unavailable.first() {
            Some((partition, reason)) => Err(Error::Unavailable(format!("Kafka partition {partition} is unavailable: {reason}"))),
            None => Ok(()),
        }
    }
}

/// A topic that a pipeline may read.
#[derive(Clone, Debug)]
pub struct Topic {
    settings: Arc<Settings>,
}

impl Topic {
    /// Checks the location, the properties and the allow-list without connecting.
    ///
    /// # Errors
    /// [`Error::Invalid`] or [`Error::Denied`].
    pub fn open(source: &SourceSpec, access: &SourceAccess) -> Result<Topic> {
        let settings = Settings::new(source, access)?;
        client()?.validate(&settings)?;
        Ok(Topic { settings: Arc::new(settings) })
    }

    /// Asks the brokers for the partitions and their offsets.
    ///
    /// # Errors
    /// If the topic does not exist, access is denied, or no partition is available.
    pub fn state(&self, cancelled: Cancelled<'_>) -> Result<TopicState> {
        client()?.state(&self.settings, cancelled)
    }

    /// As [`Topic::state`], with leader epochs.
    ///
    /// # Errors
    /// As that method.
    #[doc(hidden)]
    pub fn poll(&self, cancelled: Cancelled<'_>) -> Result<(TopicState, LeaderEpochs)> {
        client()?.poll(&self.settings, cancelled)
    }

    /// Checks that the log was not truncated before a position. Reading from the position checks this too.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it was; otherwise as [`Topic::state`].
    #[doc(hidden)]
    pub fn verify(&self, position: LogPosition, cancelled: Cancelled<'_>) -> Result<()> {
        client()?.verify(&self.settings, position, cancelled)
    }

    /// As [`Topic::read`], with leader epochs and attributes.
    pub(crate) fn fetch(
        &self,
        request: Request<'_>,
        cancelled: Cancelled<'_>,
        sink: ChunkSink<'_>,
    ) -> Result<internal::SliceProgress> {
        let range = request.range;
        if range.offsets.start < 0 {
            // The protocol gives negative offsets meanings such as "the end".
            return Err(Error::Invalid(format!("partition {}: offset {} is negative", range.partition, range.offsets.start)));
        }
        if range.offsets.is_empty() {
            return Ok(internal::SliceProgress { next_offset: range.offsets.start, ..internal::SliceProgress::default() });
        }
        client()?.fetch(&self.settings, request, cancelled, sink)
    }

    /// Passes the committed messages of a range to `sink`. The result has `next_offset`, `bytes` and `tombstones`.
    ///
    /// # Errors
    /// As [`Topic::state`], if the offsets no longer exist, or if `sink` fails.
    pub fn read(&self, range: &OffsetRange, cancelled: Cancelled<'_>, sink: MessageSink<'_>) -> Result<SliceProgress> {
        read_values(range, sink, |request, sink| self.fetch(request, cancelled, sink))
    }
}
