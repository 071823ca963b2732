//! Points in an archive, and the choice of the one that a RESTORE means. A target is never replaced by another.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::head::Head;
use super::pins::milestones;
use super::schema::schema_in;
use super::timeline::{Timeline, TimelineSummary, timelines};
use crate::{Place, Result};

/// Microseconds. If the wall clock showed a time twice within this, the first is meant. Timelines may overlap as long.
const SMALL_STEP: u64 = 1_000_000;
/// An error lists the last so many windows.
const LISTED: usize = 5;

/// A restorable state. It reads like a backup, whose name is its text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Point {
    /// Its timeline.
    pub timeline: String,
    /// The number of the head that covers it.
    pub head: u64,
    /// Its logical time.
    pub time: u64,
}

/// What a RESTORE asks for.
#[derive(Clone, Copy, Debug)]
pub enum Moment<'a> {
    /// Microseconds since 1970.
    Time(i64),
    /// A milestone.
    Milestone(&'a str),
    /// The end of the archive.
    Latest,
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}.{}", self.timeline, self.head, self.time)
    }
}

impl Point {
    /// The point with a name.
    #[must_use]
    pub fn decode(name: &str) -> Option<Point> {
        let (timeline, rest) = name.split_once('@')?;
        let (head, time) = rest.split_once('.')?;
        Some(Point { timeline: timeline.to_owned(), head: head.parse().ok()?, time: time.parse().ok()? })
    }

    /// Its head, which must cover it.
    pub(crate) fn read_head(&self, place: &Place<'_>) -> Result<Head> {
        let head = Timeline { place, name: &self.timeline }.head(self.head)?;
        let start = head.anchors.first().unwrap_or(&head.end).time;
        if !(start..=head.end.time).contains(&self.time) {
            return Err(place.failed(format!("'{self}' is outside the restorable window")));
        }
        Ok(head)
    }
}

/// An instant in UTC, as AT TIME reads it.
#[must_use]
pub fn shown_time(utc: i64) -> String {
    chrono::DateTime::from_timestamp_micros(utc)
        .map(|time| time.format("%Y-%m-%d %H:%M:%S%.6f+00").to_string())
        .unwrap_or_default()
}

/// The one point that is meant of a database. Without a name, the archives of all databases count.
///
/// # Errors
/// If there is none or several, or the archive cannot be read.
pub fn find_point(place: &Place<'_>, database: Option<&str>, moment: Moment<'_>) -> Result<Point> {
    let all = timelines(place)?;
    if all.is_empty() {
        return Err(place.failed("it has no archive: see ALTER DATABASE ... SET ARCHIVE"));
    }
    let candidates = match moment {
        Moment::Time(utc) => all.iter().map(|one| points_at(place, one, utc)).collect::<Result<Vec<_>>>()?.concat(),
        Moment::Milestone(name) => milestones(place)?.into_iter().filter(|one| one.is_named(name)).map(|one| one.point).collect(),
        Moment::Latest => all.iter().map(|one| Timeline { place, name: &one.name }.end_of(&one.head)).collect(),
    };
    let is_meant = |name: &str| name.is_empty() || database.is_none_or(|database| name.eq_ignore_ascii_case(database));
    let mut points = Vec::new();
    for point in candidates {
        let schema = schema_in(Timeline { place, name: &point.timeline }, &point.read_head(place)?, point.time)?;
        points.extend(schema.is_none_or(|schema| is_meant(&schema.name)).then_some(point));
    }
    if matches!(moment, Moment::Latest) {
        points.retain(|point| !is_superseded(&point.timeline, &all));
        if let Some((point, damage)) =
            points.iter().find_map(|point| Some((point, summary(&point.timeline, &all)?.damage.as_ref()?)))
        {
            return Err(
                place.failed(format!("the end of the archive cannot be read ({damage}): use FROM '{point}' IN 'location'"))
            );
        }
    }
    let own = Vec::from_iter(all.iter().filter(|one| is_meant(&one.database)));
    match (&points[..], moment) {
        ([point], _) => Ok(point.clone()),
        ([], _) if own.is_empty() => {
            let others = Vec::from_iter(all.iter().map(|one| one.database.as_str())).join(", ");
            Err(place.failed(format!("no archive of '{}' found, only of {others}", database.unwrap_or_default())))
        }
        ([], Moment::Time(utc)) => {
            Err(place.failed(format!("{} is outside the restorable window: {}", shown_time(utc), windows(&own))))
        }
        ([], _) => Err(place.failed("the milestone does not exist: see SHOW ARCHIVE IN")),
        (points, _) => {
            let names = Vec::from_iter(points.iter().map(|point| format!("'{point}'"))).join(", ");
            let why = "the target is ambiguous, because several databases were archived or the clock was set back";
            Err(place.failed(format!("{why}: use FROM 'point' IN 'location' with one of {names} (see SHOW ARCHIVE IN)")))
        }
    }
}

fn summary<'a>(name: &str, all: &'a [TimelineSummary]) -> Option<&'a TimelineSummary> {
    all.iter().find(|one| one.name == name)
}

/// Whether the database of a timeline went on in another after this one had ended.
fn is_superseded(name: &str, all: &[TimelineSummary]) -> bool {
    summary(name, all).is_some_and(|own| {
        let mut later = all.iter().filter(|other| other.head.follows.as_deref() == Some(name) && other.database == own.database);
        later.any(|later| own.head.end.utc <= later.head.began + SMALL_STEP as i64)
    })
}

/// The points of a timeline at which the wall clock showed a time, or else those at which it skipped it.
fn points_at(place: &Place<'_>, summary: &TimelineSummary, utc: i64) -> Result<Vec<Point>> {
    let (timeline, mut points) = (Timeline { place, name: &summary.name }, Vec::new());
    for window in summary.head.windows.iter().filter(|window| (window.from..=window.to).contains(&utc)) {
        let head = timeline.search(window.heads[0]..=window.heads[1], |head| head.end.utc >= utc)?;
        let times = head.spans().filter_map(|(from, to)| from.time_at(to, utc));
        points.extend(
            times.map(|(time, is_skipped)| (is_skipped, Point { time: time.min(head.end.time), ..timeline.end_of(&head) })),
        );
    }
    let is_shown = points.iter().any(|(is_skipped, _)| !is_skipped);
    let mut points =
        Vec::from_iter(points.into_iter().filter(|(is_skipped, _)| !(is_shown && *is_skipped)).map(|(_, point)| point));
    points.sort_unstable();
    points.dedup_by(|later, earlier| later.time.abs_diff(earlier.time) <= if is_shown { SMALL_STEP } else { 0 });
    Ok(points)
}

fn windows(timelines: &[&TimelineSummary]) -> String {
    let all = timelines.iter().flat_map(|one| &one.head.windows);
    let all = Vec::from_iter(all.map(|window| format!("from {} to {}", shown_time(window.from), shown_time(window.to))));
    let skipped = all.len().saturating_sub(LISTED);
    all[skipped..].join(", and ") + if skipped > 0 { ", and earlier ones (see SHOW ARCHIVE IN)" } else { "" }
}
