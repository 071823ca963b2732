//! Which names suggest that a file is a copy of another. Equal contents alone do not, because two deliveries can be equal.

use std::collections::{HashMap, HashSet};
use std::time::SystemTime;

use stoa_ingest::FileVersion;
use stoa_ingest::internal::Found;

use crate::pipelines::state::KnownFile;

const SEPARATORS: [char; 3] = ['.', '-', '_'];
/// A name that more files share says nothing without their size.
pub(super) const MAX_NAMESAKES: usize = 8;

/// The folder and the name in it.
pub(super) fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('/').unwrap_or(("", name))
}

/// `app` and `app.log` for `app.log.1`.
pub(super) fn stems(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices(SEPARATORS).map(|(at, _)| &name[..at])
}

/// `app.log` for `app.log.1` and `app.log.2.gz`.
fn unnumbered(name: &str) -> &str {
    let is_generation = |(stem, number): &(&str, &str)| stem.contains('.') && number.parse::<u8>().is_ok();
    unpacked(name).rsplit_once('.').filter(is_generation).map_or(name, |(stem, _)| stem)
}

/// A name without the extension of its compression.
pub(super) fn unpacked(name: &str) -> &str {
    name.trim_end_matches(".gz").trim_end_matches(".zst")
}

/// What the members of a series have in common: a path without digits and hexadecimal IDs.
fn series(path: &str) -> String {
    let is_id =
        |part: &str| part.contains(|c: char| c.is_ascii_digit()) && part.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    let parts = unpacked(path).split('/').map(|part| if is_id(part) { "" } else { part });
    parts.flat_map(|part| part.chars().filter(|c| !c.is_ascii_digit()).chain(['/'])).collect()
}

/// The folders of a series, and those with different Hive values, hold different deliveries.
pub(super) fn may_move(from: &str, to: &str) -> bool {
    let [old_values, new_values] = [from, to].map(|folder| folder.split('/').filter(|part| part.contains('=')));
    from == to || (!to.contains('=') || old_values.eq(new_values)) && series(from) != series(to)
}

/// A path without its extension, apart from that of its compression.
fn base(path: &str) -> &str {
    let path = unpacked(path);
    path.rsplit_once('.').filter(|(_, extension)| !extension.contains('/')).map_or(path, |(base, _)| base)
}

/// The files that were followed to names that the source does not select.
#[derive(Default)]
pub(super) struct Generations {
    /// The earliest modification time in each [`series`].
    earliest: HashMap<String, SystemTime>,
    /// The [`base`] of each previous path.
    bases: HashSet<String>,
    /// The current paths, [`unpacked`].
    paths: HashSet<String>,
}

impl Generations {
    pub fn add(&mut self, previous: &str, found: &Found) {
        let earliest = self.earliest.entry(series(&found.file.name)).or_insert(found.modified);
        *earliest = found.modified.min(*earliest);
        self.bases.insert(base(previous).to_owned());
        self.paths.insert(unpacked(&found.file.name).to_owned());
    }

    /// Whether an unselected file is a later generation of a followed one, as when a log was rotated several times since the last poll.
    /// `web-2.log.1` is in the series of `web-1.log.1`, but belongs to another log. `listing` is sorted by name.
    pub fn continues(&self, found: &Found, listing: &[Found]) -> bool {
        let path = found.file.name.as_str();
        let is_log = |stem: &str| {
            let later = &listing[listing.partition_point(|listed| listed.file.name.as_str() < stem)..];
            let mut names = later.iter().map(|listed| listed.file.name.as_str()).take_while(|name| name.starts_with(stem));
            self.bases.contains(stem) || names.any(|name| base(name) == stem)
        };
        self.earliest.get(&series(path)).is_some_and(|time| found.modified >= *time)
            && !self.paths.contains(unpacked(path))
            && stems(path).filter(|stem| stem.len() > split(path).0.len()).any(is_log)
    }
}

type Files<'a> = Vec<&'a KnownFile>;

/// Known files by the names that their copies would have.
#[derive(Default)]
pub(super) struct Kin<'a> {
    /// The files with one name, by size and then by the series of their folder.
    by_name: HashMap<&'a str, HashMap<u64, HashMap<String, Files<'a>>>>,
    /// By [`unnumbered`] name.
    by_stem: HashMap<&'a str, Files<'a>>,
    /// By path without its extension.
    by_base: HashMap<&'a str, Files<'a>>,
}

impl<'a> Kin<'a> {
    /// An index of those `files` that may be the original of one of `copies`.
    pub fn of<'c>(files: impl Iterator<Item = &'a KnownFile>, copies: impl Iterator<Item = &'c str>) -> Kin<'a> {
        let wanted: HashSet<&str> = copies.map(|path| split(path).1).flat_map(|name| stems(name).chain([name])).collect();
        let mut kin = Kin::default();
        for known in files {
            let (path, (folder, name)) = (&known.file.name, split(&known.file.name));
            if wanted.contains(name.split('.').next().unwrap_or(name)) {
                kin.by_name
                    .entry(name)
                    .or_default()
                    .entry(known.file.size)
                    .or_default()
                    .entry(series(folder))
                    .or_default()
                    .push(known);
                kin.by_stem.entry(unnumbered(name)).or_default().push(known);
                kin.by_base.entry(path.rsplit_once('.').map_or(path, |(base, _)| base)).or_default().push(known);
            }
        }
        kin
    }

    /// Those with the name of a file in another folder, those to whose name it adds a suffix, and those that it packs or unpacks.
    pub fn originals(&self, file: &FileVersion) -> Files<'a> {
        let (path, (folder, name), mut all) = (file.name.as_str(), split(&file.name), Files::new());
        if let Some(sizes) = self.by_name.get(name) {
            let (own, few) = (series(folder), sizes.iter().take(if sizes.len() <= MAX_NAMESAKES { MAX_NAMESAKES } else { 0 }));
            let folders =
                sizes.get(&file.size).into_iter().chain(few.filter(|(size, _)| **size < file.size).map(|(_, folders)| folders));
            all.extend(folders.flatten().filter(|(series, _)| **series != own).flat_map(|(_, files)| files));
        }
        all.extend(stems(name).filter_map(|stem| self.by_stem.get(stem)).flatten());
        if unpacked(path) == path {
            all.extend(self.by_base.get(path).into_iter().flatten().filter(|known| unpacked(&known.file.name) == path));
        } else {
            all.extend(stems(path).filter_map(|base| self.by_base.get(base)).flatten());
        }
        all.retain(|known| known.file.name != path && may_move(split(&known.file.name).0, folder));
        all
    }
}
