//! The rounds of a timeline: each asks its source for a cut, and commits it with the next head.

use std::time::{Duration, Instant};

use stoa_error::internal::NEW_TIMELINE;
use stoa_error::{Failure, FailureKind};

use super::clock::{Anchor, ClockSteps};
use super::head::{Head, Layout, Stream, VERSION};
use super::schema::SchemaHistory;
use super::timeline::Timeline;
use super::upload::Assignment;
use super::{encode, random};
use crate::{Error, Place};

/// An idle database writes heads at twice the last interval, up to this one.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// The most time that a chain with records goes without a new base.
const CHAIN_AGE: Duration = Duration::from_secs(3600);
/// Old heads expire after this fraction of the retention period, and at least daily.
const EXPIRIES: u32 = 8;
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A database whose logs are archived.
pub trait Source {
    /// Cuts all logs at one time, later than that of the previous head, and uploads them. `None` if nothing has changed, unless the round
    /// is forced.
    ///
    /// # Errors
    /// Retryable if the database was changing.
    fn cut(&self, round: &Round<'_>) -> Result<Option<Cut>, Failure>;

    /// The archive has a head, so what precedes it need not be kept.
    fn archived(&self, head: &Head);

    /// Whether its logs have a single copy and writer. A second writer then belongs to a copy of its directory.
    fn is_single(&self) -> bool;

    /// Why it must not write to its timeline.
    fn refusal(&self) -> Option<&str> {
        None
    }

    /// Called several times per second, on another thread than the rounds.
    fn watch_clock(&self) {}
}

/// What a source needs for a cut.
pub struct Round<'a> {
    /// The location.
    pub place: &'a Place<'a>,
    /// For [`super::upload::upload`].
    pub assignment: Assignment,
    /// The last head.
    pub previous: Option<&'a Head>,
    /// A head is due even if nothing has changed.
    pub is_forced: bool,
}

/// The result of a cut.
pub struct Cut {
    /// Its time.
    pub end: Anchor,
    /// The stored steps of the clocks. Those outside the head are ignored. Lost changes of definitions count as lost steps.
    pub steps: ClockSteps,
    /// The uploaded logs.
    pub streams: Vec<Stream>,
    /// For a cluster. Its `schema` is replaced if there is a new one.
    pub layout: Option<Layout>,
    /// The definitions, if they have changed.
    pub schema: Option<SchemaHistory>,
}

/// Why a round runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Demand {
    /// Its time has come.
    #[default]
    Routine,
    /// Someone waits for a head that covers the present.
    Head,
    /// The same, and the location gets the current segments that it lacks or that were found damaged.
    Verify,
    /// The same as `Head`, for the last head of the timeline.
    Close,
}

/// See the module.
pub struct Writer {
    timeline: String,
    follows: Option<String>,
    id: u64,
    /// Whether `last` was read.
    is_loaded: bool,
    last: Option<Head>,
    /// When this process took the cut of that head.
    cut_at: Option<Instant>,
    idle_interval: Duration,
    /// A head whose request failed. It may exist, so it is written again before any other.
    uncertain: Option<(Head, Instant)>,
    is_fenced: bool,
    /// Heads have expired since [`Writer::take_garbage`].
    has_garbage: bool,
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

impl Writer {
    /// Continues a timeline that has begun, and that `follows` another.
    #[must_use]
    pub fn new(timeline: String, follows: Option<String>) -> Writer {
        let (is_loaded, last, cut_at, idle_interval, uncertain, is_fenced, has_garbage) = Default::default();
        Writer { timeline, follows, id: random(), is_loaded, last, cut_at, idle_interval, uncertain, is_fenced, has_garbage }
    }

    /// The newest head, once a round has read it.
    #[must_use]
    pub fn last(&self) -> Option<&Head> {
        self.last.as_ref()
    }

    /// Whether a collection is due.
    pub(super) fn take_garbage(&mut self) -> bool {
        std::mem::take(&mut self.has_garbage)
    }

    /// Runs a round. Afterwards the archive has every commit that preceded it. `keep` is the retention period.
    ///
    /// # Errors
    /// Those of the source and the location.
    pub fn round(&mut self, place: &Place<'_>, source: &dyn Source, keep: Duration, demand: Demand) -> Result<(), Failure> {
        let name = self.timeline.clone();
        let timeline = Timeline { place, name: &name };
        let fence = self.is_fenced.then_some("another process writes this archive, probably from a copy of the data directory");
        if let Some(why) = source.refusal().or(fence) {
            return Err(place.failed(format!("{why}: {NEW_TIMELINE}")).into());
        }
        if let Some((head, cut_at)) = self.uncertain.clone() {
            self.commit(timeline, source, head, cut_at)?;
        }
        if !self.is_loaded {
            let newest = timeline.newest().map_err(|error| match error {
                Error::Place { why, .. } if why.contains(" is damaged: ") => place.failed(format!("{why}: {NEW_TIMELINE}")),
                other => other,
            })?;
            check_present(timeline, newest.as_ref())?;
            place.prepare_for_writing()?;
            (self.last, self.cut_at) = (newest, None);
            self.is_loaded = true;
        }
        // The head that ends the partitions before a split does not reach the present.
        while self.advance(timeline, source, keep, demand)? {}
        Ok(())
    }

    /// Writes a head, if one is due. Returns whether another must follow.
    fn advance(&mut self, timeline: Timeline<'_>, source: &dyn Source, keep: Duration, demand: Demand) -> Result<bool, Failure> {
        let (place, began, previous) = (timeline.place, Instant::now(), self.last.as_ref());
        // The wall clock may be wrong, so a start must not expire much.
        let since = |previous: &Head| (crate::now() as i64 * 1000).saturating_sub(previous.end.utc).max(0) as u64;
        let downtime = |previous: &Head| since(previous).min(micros(keep / EXPIRIES));
        let age = previous.map_or(0, |previous| previous.age + self.cut_at.map_or(downtime(previous), |at| micros(began - at)));
        let assignment = Assignment {
            location: place.client.name.clone(),
            timeline: self.timeline.clone(),
            number: previous.map_or(1, |previous| previous.number + 1),
            age,
            chain_age: micros(CHAIN_AGE.min(keep / 2)),
            may_diverge: !source.is_single(),
            verifies: demand == Demand::Verify,
        };
        let since = self.cut_at.map(|at| began - at);
        let is_forced = demand > Demand::Routine || since.is_none_or(|since| since >= self.idle_interval);
        let round = Round { place, assignment, previous, is_forced };
        let cut = match source.cut(&round) {
            Ok(Some(cut)) => cut,
            Ok(None) => return Ok(false),
            Err(failure) if failure.kind == FailureKind::User => {
                return Err(check_present(timeline, previous).map_or_else(Failure::from, |()| failure));
            }
            Err(failure) => return Err(failure),
        };
        let mut head = self.next_head(timeline, &round.assignment, cut)?;
        let is_split = head.layout.as_ref().is_some_and(|layout| layout.is_split);
        head.is_closed = demand == Demand::Close && !is_split;
        let is_idle = previous.is_some() && head.streams.iter().all(|stream| stream.chunks.is_empty());
        self.idle_interval = since.filter(|_| is_idle).map_or(Duration::ZERO, |since| IDLE_INTERVAL.min(2 * since));
        // An old head that cannot be read must not stop the archive. The collection reports it.
        self.has_garbage |= expire(timeline, &mut head, keep).unwrap_or(true);
        check_present(timeline, self.last.as_ref())?;
        self.commit(timeline, source, head, began).map(|()| is_split)
    }

    fn next_head(&self, timeline: Timeline<'_>, assignment: &Assignment, cut: Cut) -> crate::Result<Head> {
        let Cut { end, steps, streams, mut layout, schema } = cut;
        if let (Some(layout), Some(schema)) = (&mut layout, schema) {
            layout.schema = timeline.add("schema", assignment.number, &encode(timeline.place, &schema)?)?;
        }
        let previous = self.last.as_ref();
        let mut head = Head {
            version: VERSION,
            number: assignment.number,
            writer: self.id,
            follows: self.follows.clone(),
            began: previous.map_or(end.utc, |previous| previous.began),
            end,
            anchors: vec![],
            age: assignment.age,
            expired_at: previous.map_or(0, |previous| previous.expired_at),
            windows: previous.map(|previous| previous.windows.clone()).unwrap_or_default(),
            gaps: previous.map_or(0, |previous| previous.gaps),
            layout,
            streams,
            is_closed: false,
        };
        match previous.map(|previous| previous.end) {
            Some(start) if head.has_interior() && steps.complete_since <= start.time => {
                let within = steps.anchors.into_iter().filter(|step| start.time < step.time && step.time <= end.time);
                head.anchors = std::iter::once(start).chain(within).collect();
            }
            Some(_) => head.gaps += 1,
            None => {}
        }
        head.extend_windows();
        Ok(head)
    }

    fn commit(&mut self, timeline: Timeline<'_>, source: &dyn Source, head: Head, cut_at: Instant) -> Result<(), Failure> {
        let (path, bytes) = (timeline.head_path(head.number), encode(timeline.place, &head)?);
        self.uncertain = Some((head.clone(), cut_at));
        let is_own = timeline.place.create(&path, bytes)? || timeline.head(head.number)? == head;
        self.uncertain = None;
        if !is_own {
            (self.is_loaded, self.is_fenced) = (false, source.is_single());
            return Err(Failure::new(FailureKind::Retryable, "another process has written the next head of the archive"));
        }
        if self.last.as_ref().is_some_and(|last| last.gaps < head.gaps) {
            tracing::warn!(timeline = timeline.name, "the archive has a gap: records were lost before they were uploaded");
        }
        source.archived(&head);
        (self.last, self.cut_at) = (Some(head), Some(cut_at));
        Ok(())
    }
}

/// Fails if a timeline was deleted, or its directory is not mounted.
fn check_present(timeline: Timeline<'_>, last: Option<&Head>) -> crate::Result<()> {
    let path = last.map_or_else(|| timeline.path(crate::BEGUN), |last| timeline.head_path(last.number));
    let missing = || timeline.place.failed(format!("archive '{}' is missing: bring it back, or {NEW_TIMELINE}", timeline.name));
    timeline.place.exists(&path)?.then_some(()).ok_or_else(missing)
}

/// Takes the times beyond the retention period out of a new head's windows, if that is due. Returns whether it did.
fn expire(timeline: Timeline<'_>, head: &mut Head, keep: Duration) -> crate::Result<bool> {
    let first = head.windows.first().map_or(head.number, |window| window.heads[0]);
    let Some(limit) = head.age.checked_sub(micros(keep)).filter(|_| first + 1 < head.number) else { return Ok(false) };
    if head.age - head.expired_at < micros(DAY.min(keep / EXPIRIES)) {
        return Ok(false);
    }
    head.expired_at = head.age;
    let young = timeline.search(first + 1..=head.number - 1, |head| head.age > limit)?;
    let oldest = if young.age > limit { young.number - 1 } else { young.number };
    if oldest > first {
        head.expire_before(&timeline.head(oldest)?);
    }
    Ok(oldest > first)
}
