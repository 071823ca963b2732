//! Plans batches of Kafka messages, and checks that the cursors still fit the topic.

use std::collections::{BTreeMap, BTreeSet};

use stoa_ingest::internal::{LeaderEpochs, LogPosition, Slice, SliceProgress};
use stoa_ingest::source::kafka::{Cancelled, PartitionState, Topic, TopicState};
use stoa_ingest::{Error, OffsetRange, Origin, Result};

use super::{Batch, Limits, Mode};
use crate::pipelines::now;
use crate::pipelines::state::{Cursor, ErrorRow, State};
use crate::{PartitionStatus, PipelineStatus};

/// A batch leaves out partitions rather than read less than this from each.
const MIN_SLICE_BYTES: u64 = 64 << 10;
/// The same for partitions with a backlog. A reader discards what it has prefetched, so small slices would fetch it many times.
const BACKLOG_SLICE_BYTES: u64 = 2 << 20;
/// The assumed size of a message.
const MESSAGE_BYTES: u64 = 128;
/// The most idle partitions that a background poll checks for truncation, so that a broker's restart does not hold up the busy ones.
const CHECKS_PER_POLL: usize = 16;
const REMEDY: &str = "to continue, run ALTER PIPELINE ... SET OFFSETS";

/// The topic as of the last poll.
pub(crate) struct TopicBacklog {
    mode: Mode,
    topic: Option<TopicState>,
    /// In the foreground, the end of each partition when it was first seen.
    ends: BTreeMap<i32, i64>,
    /// The partitions whose last slice had no messages.
    gaps: BTreeSet<i32>,
    /// The last cursor of each partition that was checked for truncation, and the epoch of the leader that confirmed it.
    verified: BTreeMap<i32, (LogPosition, i32)>,
}

impl TopicBacklog {
    pub(super) fn new(mode: Mode) -> TopicBacklog {
        TopicBacklog { mode, topic: None, ends: BTreeMap::new(), gaps: BTreeSet::new(), verified: BTreeMap::new() }
    }

    /// Remembers which partitions are inside compacted or aborted offsets.
    pub fn note_progress(&mut self, slices: &[Slice], progress: &[SliceProgress]) {
        for (slice, read) in slices.iter().zip(progress) {
            let Slice::Offsets(range, _) = slice else { continue };
            if read.bytes == 0 && read.tombstones == 0 {
                self.gaps.insert(range.partition);
            } else {
                self.gaps.remove(&range.partition);
            }
        }
    }

    pub(super) fn poll(&mut self, topic: &Topic, state: &State, cancelled: Cancelled<'_>) -> Result<()> {
        let (found, epochs) = topic.poll(cancelled)?;
        let is_same_topic = found.id == state.totals.topic_id;
        self.update(found);
        let most = if self.mode == Mode::Foreground { usize::MAX } else { CHECKS_PER_POLL };
        let unverified = self.partitions().filter(|_| is_same_topic).filter_map(|found| self.unverified(state, found, &epochs));
        for (position, leader) in unverified.take(most).collect::<Vec<_>>() {
            topic.verify(position, cancelled)?;
            self.verified.insert(position.partition, (position, leader));
        }
        Ok(())
    }

    /// The cursor and the leader epoch of a partition that has a new leader, but no batch that would notice a truncation.
    fn unverified(&self, state: &State, found: &PartitionState, epochs: &LeaderEpochs) -> Option<(LogPosition, i32)> {
        let partition = found.partition;
        let (cursor, leader) = (state.cursors.get(&partition)?, *epochs.get(&partition)?);
        let position = LogPosition { partition, next: cursor.next, epoch: cursor.epoch? };
        let is_known = position.epoch == leader || self.verified.get(&partition) == Some(&(position, leader));
        (cursor.next >= found.latest && !is_known).then_some((position, leader))
    }

    pub(super) fn update(&mut self, topic: TopicState) {
        if self.mode == Mode::Foreground {
            for partition in &topic.partitions {
                self.ends.entry(partition.partition).or_insert(partition.latest);
            }
        }
        self.topic = Some(topic);
    }

    fn partitions(&self) -> impl Iterator<Item = &PartitionState> {
        self.topic.iter().flat_map(|topic| &topic.partitions)
    }

    fn end(&self, partition: &PartitionState) -> i64 {
        self.ends.get(&partition.partition).map_or(partition.latest, |end| partition.latest.min(*end))
    }

    pub(super) fn has_backlog(&self, state: &State) -> bool {
        self.partitions().any(|partition| next_offset(state, partition) < self.end(partition))
    }

    /// Fails if a partition could not be polled. The others are loaded regardless.
    pub fn check_complete(&self, state: &State) -> Result<()> {
        let Some(topic) = &self.topic else { return Ok(()) };
        topic.complete()?;
        // A broker may not have heard of a new partition yet.
        let is_missing = |number: &&i32| topic.partitions.binary_search_by_key(*number, |found| found.partition).is_err();
        match state.cursors.keys().find(is_missing) {
            Some(number) => {
                Err(Error::Unavailable(format!("partition {number} is missing, as if the topic was recreated: {REMEDY}")))
            }
            None => Ok(()),
        }
    }

    pub(super) fn plan(&self, state: &State, limits: Limits, stop_on_error: bool, batch: &mut Batch) -> Result<()> {
        let Some(topic) = &self.topic else { return Ok(()) };
        if let Some(id) = &topic.id
            && let Some(old) = batch.change.totals.topic_id.replace(id.clone())
            && old != *id
        {
            return Err(Error::Invalid(format!("the topic was recreated (its ID changed from {old} to {id}): {REMEDY}")));
        }
        let mut behind = vec![];
        for partition in &topic.partitions {
            let cursor = checked_cursor(state, partition, stop_on_error, batch)?;
            if cursor.next < self.end(partition) {
                behind.push((cursor, self.end(partition)));
            }
        }
        self.divide(behind, limits, batch);
        Ok(())
    }

    /// Shares the bytes of a batch among the partitions that have waited longest. Each cursor comes with the end of its partition.
    fn divide(&self, mut behind: Vec<(Cursor, i64)>, limits: Limits, batch: &mut Batch) {
        behind.sort_by_key(|(cursor, _)| cursor.batch);
        let (mut chosen, mut total) = (BTreeMap::new(), 0);
        for (cursor, end) in behind.into_iter().take(limits.slices) {
            let count = (end - cursor.next).min(limits.offsets);
            let share = (count as u64).saturating_mul(MESSAGE_BYTES).clamp(MIN_SLICE_BYTES, BACKLOG_SLICE_BYTES);
            if total > 0 && total + share > limits.bytes {
                break;
            }
            total += share;
            chosen.insert(cursor.partition, (cursor.next..cursor.next + count, end, share, cursor.epoch));
            // The epoch belongs to the old offset. The reader reports that of the new one.
            batch.change.cursors.insert(cursor.partition, Cursor { epoch: None, ..cursor });
        }
        for (partition, (offsets, end, share, epoch)) in chosen {
            batch.slices.push(Slice::Offsets(
                if offsets.end < end && self.gaps.contains(&partition) {
                    // A gap can be far longer than the offset limit. This slice ends with the first message after it.
                    OffsetRange { partition, offsets: offsets.start..end, max_bytes: 1 }
                } else {
                    OffsetRange { partition, offsets, max_bytes: limits.bytes.saturating_mul(share) / total }
                },
                epoch,
            ));
        }
    }

    pub(super) fn describe(&self, state: &State, status: &mut PipelineStatus) {
        let stored = state.cursors.values().map(|cursor| (cursor.partition, (cursor.earliest, cursor.latest)));
        let mut offsets: BTreeMap<i32, (i64, i64)> = stored.collect();
        offsets.extend(self.partitions().map(|found| (found.partition, (found.earliest, found.latest))));
        status.partitions.clear();
        status.lag_offsets = 0;
        for (partition, (earliest, latest)) in offsets {
            let next = state.cursors.get(&partition).map_or(earliest, |cursor| cursor.next);
            status.lag_offsets = status.lag_offsets.saturating_add(latest.saturating_sub(next).max(0) as u64);
            status.partitions.push(PartitionStatus { partition, earliest, latest });
        }
    }
}

fn next_offset(state: &State, partition: &PartitionState) -> i64 {
    state.cursors.get(&partition.partition).map_or(partition.earliest, |cursor| cursor.next)
}

/// The cursor of a partition. A new one is stored even without messages, so that their later expiry is noticed.
fn checked_cursor(state: &State, found: &PartitionState, stop_on_error: bool, batch: &mut Batch) -> Result<Cursor> {
    let PartitionState { partition, earliest, latest } = *found;
    let stored = state.cursors.get(&partition);
    // A partition that is added to a topic begins at 0.
    let next = stored.map_or(if state.cursors.is_empty() { earliest } else { 0 }, |cursor| cursor.next);
    if next > latest {
        return Err(Error::Invalid(format!(
            "offset {next} is out of range: partition {partition} ends at {latest}, so the topic was truncated or recreated: {REMEDY}"
        )));
    }
    if next < earliest {
        let message = format!("offsets {next} to {} of partition {partition} expired before they were loaded", earliest - 1);
        if stop_on_error && stored.is_some() {
            return Err(Error::Invalid(format!("{message}, and its earliest offset is {earliest}: {REMEDY}")));
        }
        batch.change.add_error(ErrorRow::of_source(Some(Origin::Message { partition, offset: next }), message));
    }
    let last_batch = stored.map_or(0, |cursor| cursor.batch);
    let cursor = Cursor {
        partition,
        next: next.max(earliest),
        epoch: stored.and_then(|cursor| cursor.epoch).filter(|_| next >= earliest),
        earliest,
        latest,
        batch: last_batch,
        time: now(),
    };
    if stored.is_none() || next < earliest {
        batch.change.cursors.insert(partition, cursor.clone());
    }
    Ok(cursor)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits a batch of at most two partitions, and returns the partition, start and end of its slices.
    fn run(state: &mut State, id: &str, offsets: &[(i64, i64)], stop_on_error: bool) -> Result<Vec<(i32, i64, i64)>> {
        let partitions =
            offsets.iter().zip(0..).map(|(&(earliest, latest), partition)| PartitionState { partition, earliest, latest });
        let mut backlog = TopicBacklog::new(Mode::Background);
        backlog.update(TopicState { id: Some(id.to_owned()), partitions: partitions.collect(), unavailable: vec![] });
        let mut batch = Batch { slices: vec![], change: state.change() };
        backlog.plan(state, Limits { bytes: 1 << 20, readers: 1, slices: 2, offsets: 10 }, stop_on_error, &mut batch)?;
        let (mut ranges, mut progress) = (vec![], vec![]);
        for slice in &batch.slices {
            let Slice::Offsets(range, _) = slice else { panic!("{slice:?}") };
            ranges.push((range.partition, range.offsets.start, range.offsets.end));
            progress.push(SliceProgress { next_offset: range.offsets.end, ..SliceProgress::default() });
        }
        batch.advance(&progress).unwrap();
        state.apply(batch.change);
        Ok(ranges)
    }

    #[test]
    fn partitions_take_turns_and_new_ones_start_at_their_beginning() {
        let state = &mut State::default();
        assert_eq!(run(state, "a", &[(5, 99); 3], true).unwrap(), [(0, 5, 15), (1, 5, 15)]);
        assert_eq!(run(state, "a", &[(5, 99); 3], true).unwrap(), [(0, 15, 25), (2, 5, 15)]);
        assert_eq!(run(state, "a", &[(5, 99), (5, 99), (5, 99), (0, 3)], true).unwrap(), [(1, 15, 25), (3, 0, 3)]);
        assert_eq!(state.totals.errors, 0);
    }

    #[test]
    fn lost_messages_are_never_silent() {
        let state = &mut State::default();
        run(state, "a", &[(0, 10)], true).unwrap();
        for (id, offsets, reason) in [("a", (11, 20), "expired"), ("a", (0, 9), "truncated"), ("b", (0, 20), "recreated")] {
            assert!(run(state, id, &[offsets], true).unwrap_err().to_string().contains(reason));
        }
        assert_eq!(run(state, "a", &[(11, 20)], false).unwrap(), [(0, 11, 20)]);
        assert_eq!(state.totals.errors, 1);
    }
}
