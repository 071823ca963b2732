//! The partitions of a topic, their offsets and the topic's id, in three round trips whatever the number of partitions.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rdkafka::Offset;
use rdkafka::metadata::Metadata;
use stoa_ingest::internal::LeaderEpochs;
use stoa_ingest::source::kafka::{Cancelled, PartitionState, TopicState};
use stoa_ingest::{Error, Result};

use crate::POLL_INTERVAL;
use crate::native::{Code, Consumer, Failure, Listed, Reply, Requests};

/// The timeout of the first metadata request. Such a request cannot be cancelled, so it is repeated with growing timeouts.
const FIRST_WAIT: Duration = Duration::from_millis(200);
/// Time to try the other addresses of a host before "all brokers are down" is believed.
const RECONNECT_WAIT: Duration = Duration::from_secs(1);
/// The least time between the metadata requests of a consumer's stalled readers.
const REFRESH_INTERVAL: Duration = Duration::from_millis(500);

/// The partitions of each live broker. `None` has those without a leader.
type Leaders = BTreeMap<Option<i32>, Vec<i32>>;

/// Refreshes the consumer's metadata, and checks that the topic exists and that its leaders are allowed.
fn leaders(consumer: &Consumer, cancelled: Cancelled<'_>) -> Result<Leaders> {
    checked_leaders(consumer, &metadata(consumer, cancelled)?)
}

/// Prepares a new consumer for fetching.
pub(crate) fn discover(consumer: &Consumer, cancelled: Cancelled<'_>) -> Result<()> {
    if consumer.knows_topic() { Ok(()) } else { leaders(consumer, cancelled).map(drop) }
}

/// The time for which a fetch has made no progress.
#[derive(Default)]
pub(crate) struct Stall(Option<Instant>);

impl Stall {
    /// Fails if there is no point in waiting longer.
    pub fn check(&mut self, consumer: &Consumer, partition: i32, offset: i64) -> Result<()> {
        let waited = self.0.get_or_insert_with(Instant::now).elapsed();
        if waited > consumer.settings().timeout {
            return Err(consumer.unavailable(&format!("timed out reading partition {partition} at offset {offset}")));
        }
        if waited > POLL_INTERVAL { diagnose(consumer, waited) } else { Ok(()) }
    }
}

/// Looks for a new leader, or for the reason, after a reader has `waited` for a message.
///
/// The request may queue behind the fetch that the reader waits for, so a missing answer alone is no error.
fn diagnose(consumer: &Consumer, waited: Duration) -> Result<()> {
    if !consumer.claim_refresh(REFRESH_INTERVAL) {
        return Ok(());
    }
    match consumer.metadata(FIRST_WAIT) {
        Some(metadata) => checked_leaders(consumer, &metadata).map(drop),
        None => check_connections(consumer, waited),
    }
}

fn check_connections(consumer: &Consumer, waited: Duration) -> Result<()> {
    let faults = consumer.faults();
    if faults.denied.is_some() || waited > consumer.settings().timeout || (faults.all_down && waited > RECONNECT_WAIT) {
        return Err(consumer.unavailable("no broker is reachable"));
    }
    Ok(())
}

fn checked_leaders(consumer: &Consumer, metadata: &Metadata) -> Result<Leaders> {
    let settings = consumer.settings();
    if metadata.brokers().is_empty() {
        return Err(consumer.unavailable("the broker is still starting"));
    }
    let topic = metadata.topics().first().ok_or_else(|| consumer.unavailable("the broker did not describe the topic"))?;
    if let Some(code) = topic.error() {
        return Err(match code {
            // A broker that has just started may not know the topic yet. The retry asks again with a new consumer.
            Code::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART if consumer.knows_topic() => {
                consumer.unavailable("the topic does not exist")
            }
            Code::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART => Error::Invalid(settings.message("the topic does not exist")),
            _ => Failure::from(code).into_error(settings),
        });
    }
    let mut leaders = Leaders::new();
    for partition in topic.partitions() {
        let is_live = metadata.brokers().iter().any(|broker| broker.id() == partition.leader());
        leaders.entry(is_live.then(|| partition.leader())).or_default().push(partition.id());
    }
    for broker in metadata.brokers().iter().filter(|broker| leaders.contains_key(&Some(broker.id()))) {
        settings.check_advertised(&format!("{}:{}", broker.host(), broker.port()))?;
    }
    consumer.set_knows_topic();
    Ok(leaders)
}

fn metadata(consumer: &Consumer, cancelled: Cancelled<'_>) -> Result<Metadata> {
    let (started, timeout) = (Instant::now(), consumer.settings().timeout);
    let mut wait = FIRST_WAIT;
    while !cancelled() {
        if let Some(metadata) = consumer.metadata(wait) {
            return Ok(metadata);
        }
        check_connections(consumer, started.elapsed())?;
        std::thread::sleep(POLL_INTERVAL);
        wait = (wait * 2).min(timeout / 5).max(FIRST_WAIT);
    }
    Err(Error::Cancelled)
}

pub(crate) fn topic_state(consumer: &Consumer, cancelled: Cancelled<'_>) -> Result<(TopicState, LeaderEpochs)> {
    let leaders = leaders(consumer, cancelled)?;
    let (earliest, latest) = (Requests::new(consumer)?, Requests::new(consumer)?);
    for (_, partitions) in leaders.range(Some(0)..) {
        earliest.list_offsets(partitions, Offset::Beginning)?;
        latest.list_offsets(partitions, Offset::End)?;
    }
    let mut deadline = Instant::now() + consumer.settings().timeout;
    let mut earliest = offsets(consumer, &replies(consumer, &earliest, &mut deadline, cancelled)?);
    let mut latest = offsets(consumer, &replies(consumer, &latest, &mut deadline, cancelled)?);

    let (mut state, mut epochs, mut responsive) = (TopicState::default(), LeaderEpochs::new(), None);
    for (&leader, partitions) in &leaders {
        for &partition in partitions {
            match (earliest.remove(&partition), latest.remove(&partition)) {
                (Some(Ok(Listed { offset: earliest, .. })), Some(Ok(Listed { offset: latest, epoch }))) => {
                    epochs.extend(epoch.map(|epoch| (partition, epoch)));
                    state.partitions.push(PartitionState { partition, earliest, latest: latest.max(earliest) });
                    responsive = leader;
                }
                (Some(Err(Error::Unavailable(reason))), _) | (_, Some(Err(Error::Unavailable(reason)))) => {
                    state.unavailable.push((partition, reason));
                }
                (Some(Err(error)), _) | (_, Some(Err(error))) => return Err(error),
                _ => state.unavailable.push((partition, "its leader is not reachable".to_owned())),
            }
        }
    }
    state.partitions.sort_unstable_by_key(|partition| partition.partition);
    state.unavailable.sort_unstable();
    let broker = responsive.ok_or_else(|| consumer.unavailable("no partition has an available leader"))?;
    // Asked last, so that the offsets of a recreated topic never come with the old id.
    state.id = topic_id(consumer, broker, cancelled)?;
    Ok((state, epochs))
}

fn offsets(consumer: &Consumer, replies: &[Reply<'_>]) -> BTreeMap<i32, Result<Listed>> {
    let listed = replies.iter().flat_map(Reply::offsets);
    listed.map(|(partition, offset)| (partition, offset.map_err(|failure| failure.into_error(consumer.settings())))).collect()
}

fn topic_id(consumer: &Consumer, broker: i32, cancelled: Cancelled<'_>) -> Result<Option<String>> {
    let requests = Requests::new(consumer)?;
    requests.describe_topic(broker)?;
    let mut deadline = Instant::now() + consumer.settings().timeout;
    let reply = replies(consumer, &requests, &mut deadline, cancelled)?.pop();
    let reply = reply.ok_or_else(|| consumer.unavailable("the request for the topic's id timed out"))?;
    reply.topic_id().map_err(|failure| failure.into_error(consumer.settings()))
}

/// Waits for the replies. The first one shortens the deadline, so that a hung broker delays the other partitions less.
fn replies<'a>(
    consumer: &Consumer,
    requests: &Requests<'a>,
    deadline: &mut Instant,
    cancelled: Cancelled<'_>,
) -> Result<Vec<Reply<'a>>> {
    let mut replies = Vec::new();
    while requests.pending() > 0 {
        if cancelled() {
            return Err(Error::Cancelled);
        }
        if let Some(reply) = requests.poll(POLL_INTERVAL) {
            replies.push(reply);
            *deadline = (*deadline).min(Instant::now() + consumer.settings().timeout / 5);
        } else if let Some(denied) = consumer.faults().denied {
            return Err(denied);
        } else if Instant::now() > *deadline {
            break;
        }
    }
    Ok(replies)
}
