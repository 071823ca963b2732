//! The objects that archives need: those of restorable times, of pinned points, and of uploads that no head names yet.

use std::collections::{BTreeMap, BTreeSet};

use object_store::path::Path;
use stoa_columnstore::BackupContents;

use super::head::Head;
use super::timeline::{Timeline, names, number_of};
use super::{DAMAGED, pins, read};
use crate::remove::{GIVEN_UP, micros};
use crate::{Place, Result};

/// What some points of a timeline need.
#[derive(Default)]
pub(super) struct Needed {
    heads: BTreeSet<u64>,
    /// The last head of each span of records, by its first.
    spans: BTreeMap<u64, u64>,
    pub bases: BTreeSet<String>,
    pub schemas: BTreeSet<String>,
    /// With the length that each must have at least.
    pub logs: BTreeMap<String, u64>,
    pub segments: BTreeSet<String>,
}

impl Needed {
    /// Reads the heads for the windows of the newest one and for pinned ones. The segments of the bases are left out.
    pub fn of(
        timeline: Timeline<'_>,
        newest: &Head,
        pinned: impl Iterator<Item = u64>,
        go_on: &mut dyn FnMut() -> Result<()>,
    ) -> Result<Needed> {
        let restorable = newest.windows.iter().flat_map(|window| window.heads[0]..=window.heads[1]).chain(pinned);
        let mut needed = Needed::default();
        timeline.each_head(BTreeSet::from_iter(restorable), &mut |head| {
            needed.schemas.extend(head.layout.iter().map(|layout| layout.schema.clone()));
            for chain in head.streams.iter().flat_map(|stream| stream.interior.iter().chain([&stream.chain])) {
                needed.bases.insert(chain.base.clone());
                if let Some(span) = chain.log {
                    let last = needed.spans.entry(span.first).or_default();
                    *last = span.last.max(*last);
                }
            }
            needed.add_records(head);
            go_on()
        })?;
        let earlier =
            needed.spans.iter().flat_map(|(first, last)| *first..=*last).filter(|number| !needed.heads.contains(number));
        timeline.each_head(BTreeSet::from_iter(earlier), &mut |head| {
            needed.add_records(head);
            go_on()
        })?;
        Ok(needed)
    }

    fn add_records(&mut self, head: Head) {
        self.heads.insert(head.number);
        for stream in head.streams {
            self.segments.extend(stream.segments);
            for chunk in stream.chunks {
                let length = self.logs.entry(chunk.object).or_default();
                *length = chunk.bytes.end.max(*length);
            }
        }
    }

    /// Adds the segments of a base.
    pub fn add_base(&mut self, timeline: Timeline<'_>, base: &str) -> Result<()> {
        let contents = BackupContents::read(&timeline.base(base)?, std::path::Path::new(""));
        let contents = contents.map_err(|error| timeline.place.damaged(&timeline.path(base), error))?;
        self.segments.extend(contents.segments.iter().map(stoa_columnstore::BackupSegment::name));
        Ok(())
    }

    fn has(&self, timeline: Timeline<'_>, path: &Path, number: u64) -> bool {
        let name = path.prefix_match(&timeline.path("")).into_iter().flatten().map(|part| part.as_ref().to_owned());
        let name = Vec::from_iter(name).join("/");
        match name.split_once('/') {
            Some(("head", _)) => self.heads.contains(&number),
            Some(("base", _)) => self.bases.contains(&name),
            Some(("schema", _)) => self.schemas.contains(&name),
            Some(("log", _)) => self.logs.contains_key(&name),
            Some(("uploads", _)) => false,
            _ => true,
        }
    }
}

/// The objects of archives that nothing needs, at a time of the location's clock. Strikes the needed ones from `segments`, which must have
/// been listed before. `go_on` is called between requests.
///
/// # Errors
/// If any root cannot be read.
pub(crate) fn garbage(
    place: &Place<'_>,
    now: i64,
    segments: &mut BTreeMap<String, u64>,
    go_on: &mut dyn FnMut() -> Result<()>,
) -> Result<Vec<Path>> {
    let is_live = |(listed, pin): &(object_store::ObjectMeta, pins::Milestone)| {
        !pin.name.is_empty() || now - listed.last_modified.timestamp_micros() < micros(GIVEN_UP)
    };
    let mut timelines = Vec::new();
    for name in names(place)? {
        let timeline = Timeline { place, name: &name };
        // Listed before the newest head is read: an announcement is deleted only once a head has replaced it.
        timelines.push((place.list_below(&timeline.path("uploads"))?, timeline.newest()?, name));
    }
    // Read after the newest heads, so that new pins need not wait for removals.
    let (pins, expired): (Vec<_>, Vec<_>) = pins::all(place)?.into_iter().partition(is_live);
    let mut garbage = Vec::from_iter(expired.into_iter().map(|(listed, _)| listed.location));
    for (announced, newest, name) in timelines {
        let timeline = Timeline { place, name: &name };
        let last = newest.as_ref().map_or(0, |head| if head.is_closed { u64::MAX } else { head.number });
        for path in announced.iter().map(|listed| &listed.location).filter(|path| number_of(path) > Some(last)) {
            read::<Vec<String>>(place, path)?.iter().for_each(|segment| _ = segments.remove(segment));
        }
        let Some(newest) = newest else { continue };
        let pinned = pins.iter().filter(|(_, pin)| pin.point.timeline == name).map(|(_, pin)| pin.point.head);
        let mut needed = Needed::of(timeline, &newest, pinned, go_on)?;
        for base in needed.bases.clone() {
            needed.add_base(timeline, &base).and_then(|()| go_on())?;
        }
        segments.retain(|segment, _| !needed.segments.contains(segment));
        let is_garbage =
            |path: &Path| number_of(path).is_some_and(|number| number <= last && !needed.has(timeline, path, number));
        garbage.extend(place.list_below(&timeline.path(""))?.into_iter().map(|listed| listed.location).filter(is_garbage));
    }
    let marks = place.list(DAMAGED)?.into_iter().map(|listed| listed.location);
    garbage.extend(marks.filter(|mark| mark.filename().is_some_and(|name| segments.contains_key(name))));
    // Heads go first, so that a point is never found without its objects.
    garbage.sort_by_key(|path| !path.parts().any(|part| part.as_ref() == "head"));
    Ok(garbage)
}
