//! A timeline: the heads that one database has written from SET ARCHIVE on.

use std::ops::RangeInclusive;

use object_store::path::Path;

use super::head::{Head, VERSION};
use super::point::Point;
use super::schema::schema_in;
use super::{GUARD, decode, decompress, pins, present, random};
use crate::{BEGUN, Error, MANIFEST, Place, Removed, Result, now};

const FOLDER: &str = "archive";
/// Heads that are in memory at once.
const BATCH: usize = 256;
const FALLBACKS: usize = 8;

/// See the module.
#[derive(Clone, Copy)]
pub(super) struct Timeline<'p> {
    pub place: &'p Place<'p>,
    pub name: &'p str,
}

/// A timeline, for listings.
pub struct TimelineSummary {
    /// Its name.
    pub name: String,
    /// The database of a cluster; empty for a data directory.
    pub database: String,
    /// Its newest readable head.
    pub head: Head,
    /// Why a newer one cannot be read.
    pub damage: Option<String>,
}

/// The names of all timelines, oldest first.
pub(super) fn names(place: &Place<'_>) -> Result<Vec<String>> {
    let listed = place.run(place.client.store.list_with_delimiter(Some(&place.path(&[FOLDER]))))?;
    let mut names = Vec::from_iter(listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned));
    names.sort_unstable();
    Ok(names)
}

/// The timelines that have a head, oldest first.
///
/// # Errors
/// If none of the last heads of one can be read.
pub fn timelines(place: &Place<'_>) -> Result<Vec<TimelineSummary>> {
    let mut all = Vec::new();
    for name in names(place)? {
        let timeline = Timeline { place, name: &name };
        let (head, damage) = match timeline.newest_readable()? {
            (Some(head), damage) => (head, damage.map(|error| error.to_string())),
            (None, Some(error)) => return Err(error),
            (None, None) => continue,
        };
        let database = schema_in(timeline, &head, head.end.time)?.map(|schema| schema.name).unwrap_or_default();
        all.push(TimelineSummary { name, database, head, damage });
    }
    Ok(all)
}

/// Checks that a location can hold an archive, and returns the name of a new timeline in it.
///
/// # Errors
/// If it cannot be written, or ignores conditions on writes.
pub fn begin_timeline(place: &Place<'_>) -> Result<String> {
    let name = format!("{:015}-{:08x}", now(), random() as u32);
    let timeline = Timeline { place, name: &name };
    place.prepare_for_writing()?;
    place.write(GUARD, MANIFEST, b"This location has an archive, which needs a later release of Stoa.\n")?;
    place.put(&timeline.path(BEGUN), b"")?;
    if place.create(&timeline.path(BEGUN), vec![])? {
        return Err(place.failed("the store ignores If-None-Match, which an archive needs to fence former writers"));
    }
    Ok(name)
}

/// Deletes a timeline with its milestones, and the segments that nothing else needs.
///
/// # Errors
/// If it does not exist, or may still be written and `force` is false; as [`Place::remove`].
pub fn drop_timeline(place: &Place<'_>, name: &str, force: bool) -> Result<Removed> {
    if !names(place)?.iter().any(|found| found == name) {
        return Err(place.failed(format!("archive '{name}' does not exist: see SHOW ARCHIVE IN")));
    }
    let timeline = Timeline { place, name };
    if !force && !timeline.newest()?.is_some_and(|head| head.is_closed) {
        let way_out = "run SET ARCHIVE OFF first, or use FORCE if its database is lost";
        return Err(place.failed(format!("archive '{name}' was not turned off: {way_out}")));
    }
    pins::drop_all_of(place, name)?;
    // Without heads, whatever an interruption leaves is not taken for restorable.
    for folder in [timeline.path("head"), timeline.path("")] {
        place.delete_all(&Vec::from_iter(place.list_below(&folder)?.into_iter().map(|found| found.location)))?;
    }
    place.remove(&std::collections::BTreeSet::new(), false)
}

/// The number of the head for which an object was written.
pub(super) fn number_of(path: &Path) -> Option<u64> {
    path.filename()?.split('-').next()?.parse().ok()
}

impl Timeline<'_> {
    /// The path of an object, by its name in the timeline.
    pub fn path(&self, object: &str) -> Path {
        object.split('/').filter(|part| !part.is_empty()).fold(self.place.path(&[FOLDER, self.name]), Path::join)
    }

    pub fn head_path(&self, number: u64) -> Path {
        self.path(&format!("head/{number:020}"))
    }

    /// Writes a new object for a head, and returns its name.
    pub fn add(&self, folder: &str, number: u64, bytes: &[u8]) -> Result<String> {
        let name = Timeline::new_name(folder, number);
        self.place.put(&self.path(&name), bytes).map(|()| name)
    }

    pub fn new_name(folder: &str, number: u64) -> String {
        format!("{folder}/{number:020}-{:016x}", random())
    }

    /// The manifest in a base.
    pub fn base(&self, name: &str) -> Result<Vec<u8>> {
        let path = self.path(name);
        decompress(self.place, &path, &present(self.place, &path, self.place.get(&path)?)?)
    }

    fn last_number(&self) -> Result<Option<u64>> {
        Ok(self.place.list_below(&self.path("head"))?.iter().filter_map(|found| number_of(&found.location)).max())
    }

    pub fn newest(&self) -> Result<Option<Head>> {
        self.last_number()?.map(|number| self.head(number)).transpose()
    }

    /// The newest of the last heads that can be read, and the error of the last head.
    pub fn newest_readable(&self) -> Result<(Option<Head>, Option<Error>)> {
        let mut damage = None;
        for number in (1..=self.last_number()?.unwrap_or(0)).rev().take(FALLBACKS) {
            match self.head(number) {
                Ok(head) => return Ok((Some(head), damage)),
                Err(error @ Error::Place { .. }) => damage = damage.or(Some(error)),
                Err(other) => return Err(other),
            }
        }
        Ok((None, damage))
    }

    pub fn head(&self, number: u64) -> Result<Head> {
        self.decode_head(number, self.place.get(&self.head_path(number))?)
    }

    fn decode_head(&self, number: u64, found: Option<Vec<u8>>) -> Result<Head> {
        let path = self.head_path(number);
        let head: Head = decode(self.place, &path, &present(self.place, &path, found)?)?;
        if head.version > VERSION {
            let what = format!("archive '{}' has version {}, but this release reads version {VERSION}", self.name, head.version);
            return Err(self.place.failed(what));
        }
        if head.number == number { Ok(head) } else { Err(self.place.damaged(&path, format!("it is head {}", head.number))) }
    }

    /// Reads heads in order, several at a time.
    pub fn each_head(&self, numbers: impl IntoIterator<Item = u64>, each: &mut dyn FnMut(Head) -> Result<()>) -> Result<()> {
        let mut numbers = numbers.into_iter();
        loop {
            let batch = Vec::from_iter(numbers.by_ref().take(BATCH));
            if batch.is_empty() {
                return Ok(());
            }
            let found = self.place.get_all(&Vec::from_iter(batch.iter().map(|number| self.head_path(*number))))?;
            batch.into_iter().zip(found).try_for_each(|(number, found)| each(self.decode_head(number, found)?))?;
        }
    }

    /// The first head that `is_reached` accepts, or else the last. It must accept all later ones too, apart from the last.
    pub fn search(&self, numbers: RangeInclusive<u64>, is_reached: impl Fn(&Head) -> bool) -> Result<Head> {
        let (mut low, mut high) = numbers.into_inner();
        while low < high {
            let middle = low.midpoint(high);
            if is_reached(&self.head(middle)?) { high = middle } else { low = middle + 1 }
        }
        self.head(low)
    }

    /// The point at the end of a head.
    pub fn end_of(&self, head: &Head) -> Point {
        Point { timeline: self.name.to_owned(), head: head.number, time: head.end.time }
    }
}
