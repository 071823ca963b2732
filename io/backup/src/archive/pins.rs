//! Pins keep a point restorable beyond the retention period: milestones until they are dropped, and restores while they run.

use object_store::ObjectMeta;
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use super::point::Point;
use super::timeline::Timeline;
use super::{decode, encode, random};
use crate::{Place, Result};

const FOLDER: &str = "pins";

/// The content of a pin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Milestone {
    /// Its name; empty for a restore.
    pub name: String,
    /// What it keeps.
    pub point: Point,
    /// Its time, in microseconds since 1970.
    pub utc: i64,
}

impl Milestone {
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.name.to_lowercase() == name.to_lowercase()
    }
}

/// The pin of a running restore, which is removed when this is dropped.
pub struct RestorePin {
    location: String,
    name: String,
}

pub(super) fn all(place: &Place<'_>) -> Result<Vec<(ObjectMeta, Milestone)>> {
    let listed = place.list(FOLDER)?;
    let found = place.get_all(&Vec::from_iter(listed.iter().map(|pin| pin.location.clone())))?;
    let pin = |(listed, bytes): (ObjectMeta, Vec<u8>)| decode(place, &listed.location, &bytes).map(|pin| (listed, pin));
    listed.into_iter().zip(found).filter_map(|(listed, bytes)| Some((listed, bytes?))).map(pin).collect()
}

/// The milestones in a location, oldest first.
///
/// # Errors
/// If one cannot be read.
pub fn milestones(place: &Place<'_>) -> Result<Vec<Milestone>> {
    let mut all = Vec::from_iter(all(place)?.into_iter().map(|(_, pin)| pin).filter(|pin| !pin.name.is_empty()));
    all.sort_by_key(|pin| pin.utc);
    Ok(all)
}

/// Checks that the point of a new pin has not expired. A removal that missed the pin had read an earlier head, and so keeps the point too.
fn confirm(place: &Place<'_>, path: &Path, point: &Point) -> Result<()> {
    let check = || {
        let (newest, _) = Timeline { place, name: &point.timeline }.newest_readable()?;
        let is_named = |pin: &(ObjectMeta, Milestone)| pin.0.location != *path && !pin.1.name.is_empty() && pin.1.point == *point;
        if newest.is_some_and(|newest| newest.covers(point.head)) || all(place)?.iter().any(is_named) {
            return point.read_head(place).map(drop);
        }
        Err(place.failed(format!("'{point}' is outside the restorable window")))
    };
    check().inspect_err(|_| drop(place.delete_all(std::slice::from_ref(path))))
}

/// Names the point at the end of a head.
///
/// # Errors
/// If its timeline has a milestone of that name, or the location cannot be written.
pub fn create_milestone(place: &Place<'_>, name: &str, point: &Point) -> Result<Milestone> {
    let utc = Timeline { place, name: &point.timeline }.head(point.head)?.end.utc;
    let milestone = Milestone { name: name.to_owned(), point: point.clone(), utc };
    let key = stoa_columnstore::checksum(name.to_lowercase().as_bytes());
    let path = place.path(&[FOLDER, &format!("{}-milestone-{key:016x}", point.timeline)]);
    if !place.create(&path, encode(place, &milestone)?)? && super::read::<Milestone>(place, &path)? != milestone {
        return Err(place.failed(format!("milestone '{name}' already exists")));
    }
    confirm(place, &path, point).map(|()| milestone)
}

/// Drops the milestones of a name in a timeline, or in all. Returns whether there was one.
///
/// # Errors
/// If the location cannot be read or written.
pub fn drop_milestone(place: &Place<'_>, name: &str, timeline: Option<&str>) -> Result<bool> {
    let mut all = all(place)?;
    all.retain(|(_, pin)| pin.is_named(name) && timeline.is_none_or(|timeline| pin.point.timeline == timeline));
    place.delete_all(&Vec::from_iter(all.iter().map(|(listed, _)| listed.location.clone()))).map(|()| !all.is_empty())
}

pub(super) fn drop_all_of(place: &Place<'_>, timeline: &str) -> Result<()> {
    let paths = place.list(FOLDER)?.into_iter().map(|listed| listed.location);
    place.delete_all(&Vec::from_iter(paths.filter(|path| path.filename().is_some_and(|name| name.starts_with(timeline)))))
}

impl RestorePin {
    /// Pins a point; `None` if the location is read-only.
    ///
    /// # Errors
    /// If the point has expired.
    pub fn take(place: &Place<'_>, point: &Point) -> Result<Option<RestorePin>> {
        let name = format!("{}-restore-{:016x}", point.timeline, random());
        let path = place.path(&[FOLDER, &name]);
        if let Err(error) = place.put(&path, &encode(place, &Milestone { name: String::new(), point: point.clone(), utc: 0 })?) {
            tracing::info!(%error, "restoring without a pin");
            return Ok(None);
        }
        let pin = RestorePin { location: place.client.name.clone(), name };
        confirm(place, &path, point).map(|()| Some(pin))
    }
}

impl Drop for RestorePin {
    /// A pin that stays expires after a day.
    fn drop(&mut self) {
        let began = std::time::Instant::now();
        let gives_up = || began.elapsed().as_secs() >= 5;
        let _ = Place::open(&self.location, false, &gives_up)
            .and_then(|place| place.delete_all(&[place.path(&[FOLDER, &self.name])]));
    }
}
