//! Whether archives can be restored: every object that their windows and milestones need is there, and is what it was.

use std::collections::HashMap;

use super::head::Head;
use super::roots::Needed;
use super::schema::{SchemaHistory, schema_in};
use super::timeline::{Timeline, names};
use super::{DAMAGED, decompress, pins, present, read};
use crate::{Damage, Error, Place, Result};

/// A check is repeated so often if objects expire while it runs.
const ATTEMPTS: usize = 3;

/// Reads one archive, or all. Returns the name, the database and the damages of each that has a head. `seen` is as for [`Place::check`].
///
/// # Errors
/// If the location cannot be listed, or there is no room; [`Error::Cancelled`].
pub fn check_archives(
    place: &Place<'_>,
    only: Option<&str>,
    seen: &mut HashMap<String, Option<String>>,
) -> Result<Vec<(String, String, Vec<Damage>)>> {
    let mut all = Vec::new();
    for name in names(place)?.into_iter().filter(|name| only.is_none_or(|only| name == only)) {
        let (timeline, mut findings) = (Timeline { place, name: &name }, Findings::default());
        let (mut database, mut checked) = (String::new(), None);
        for _ in 0..ATTEMPTS {
            let Some(newest) = findings.note(&format!("archive/{name}/head"), timeline.newest())?.flatten() else { break };
            let start = newest.windows.first().map(|window| window.heads[0]);
            if checked.replace(start) == Some(start) {
                break;
            }
            findings = Findings::default();
            database = schema_in(timeline, &newest, newest.end.time).ok().flatten().map(|schema| schema.name).unwrap_or_default();
            findings.check(timeline, &newest, seen)?;
            if findings.0.is_empty() {
                break;
            }
        }
        if checked.is_some() || !findings.0.is_empty() {
            all.push((name, database, findings.0));
        }
    }
    Ok(all)
}

#[derive(Default)]
struct Findings(Vec<Damage>);

impl Findings {
    /// Takes a failure to read a file for damage.
    fn note<T>(&mut self, file: &str, read: Result<T>) -> Result<Option<T>> {
        match read {
            Err(Error::Place { why, .. }) => self.0.push(Damage { file: file.to_owned(), what: why }),
            read => return read.map(Some),
        }
        Ok(None)
    }

    fn check(&mut self, timeline: Timeline<'_>, newest: &Head, seen: &mut HashMap<String, Option<String>>) -> Result<()> {
        let place = timeline.place;
        let file = |object: &str| place.relative(&timeline.path(object));
        let pins = self.note("pins", pins::milestones(place))?.unwrap_or_default();
        let pinned = pins.iter().filter(|pin| pin.point.timeline == timeline.name).map(|pin| pin.point.head);
        let Some(mut needed) = self.note(&file("head"), Needed::of(timeline, newest, pinned, &mut || Ok(())))? else {
            return Ok(());
        };
        for base in needed.bases.clone() {
            self.note(&file(&base), needed.add_base(timeline, &base))?;
        }
        for schema in &needed.schemas {
            self.note(&file(schema), read::<SchemaHistory>(place, &timeline.path(schema)))?;
        }
        for (log, length) in &needed.logs {
            self.note(&file(log), check_log(timeline, log, *length))?;
        }
        for name in needed.segments {
            if let Some(damage) = place.check_segment(&name, seen)? {
                // The location may be read-only.
                let _ = place.put(&place.path(&[DAMAGED, &name]), b"");
                self.0.push(damage);
            }
        }
        Ok(())
    }
}

fn check_log(timeline: Timeline<'_>, name: &str, length: u64) -> Result<()> {
    let (place, path) = (timeline.place, timeline.path(name));
    let frames = present(place, &path, place.get(&path)?)?;
    if (frames.len() as u64) < length {
        return Err(place.damaged(&path, "it is truncated"));
    }
    let mut rest = &frames[..];
    while !rest.is_empty() {
        let frame = zstd::zstd_safe::find_frame_compressed_size(rest).unwrap_or(rest.len());
        decompress(place, &path, rest.split_off(..frame).unwrap_or_default())?;
    }
    Ok(())
}
