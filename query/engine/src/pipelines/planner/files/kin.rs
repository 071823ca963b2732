//! Which names suggest that a file is a copy of another. Equal contents alone do not, because two deliveries can be equal.

use std::collections::HashMap;

use stoa_ingest::FileVersion;

use crate::pipelines::state::KnownFile;

const SEPARATORS: [char; 3] = ['.', '-', '_'];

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
    name.trim_end_matches(".gz").rsplit_once('.').filter(is_generation).map_or(name, |(stem, _)| stem)
}

/// Folders that differ only in digits, or in a Hive value, hold different deliveries.
fn may_move(from: &str, to: &str) -> bool {
    let [old_letters, new_letters] = [from, to].map(|folder| folder.bytes().filter(|byte| !byte.is_ascii_digit()));
    let [old_values, new_values] = [from, to].map(|folder| folder.split('/').filter(|part| part.contains('=')));
    from == to || !old_letters.eq(new_letters) && (!to.contains('=') || old_values.eq(new_values))
}

/// Known files by the names that their copies would have.
#[derive(Default)]
pub(super) struct Kin<'a> {
    by_name_and_size: HashMap<(&'a str, u64), Vec<&'a KnownFile>>,
    by_stem: HashMap<&'a str, Vec<&'a KnownFile>>,
}

impl<'a> Kin<'a> {
    pub fn of(files: impl Iterator<Item = &'a KnownFile>) -> Kin<'a> {
        let mut kin = Kin::default();
        for known in files {
            let name = split(&known.file.name).1;
            kin.by_name_and_size.entry((name, known.file.size)).or_default().push(known);
            kin.by_stem.entry(unnumbered(name)).or_default().push(known);
        }
        kin
    }

    /// Those with the name and size of a file in another folder, and those to whose name it adds a suffix.
    pub fn originals<'s>(&'s self, file: &'s FileVersion) -> Vec<&'a KnownFile> {
        let (folder, name) = split(&file.name);
        let moved: &HashMap<(&str, u64), Vec<&'a KnownFile>> = &self.by_name_and_size;
        let all = moved.get(&(name, file.size)).into_iter().chain(stems(name).filter_map(|stem| self.by_stem.get(stem)));
        all.flatten()
            .copied()
            .filter(|known| known.file.name != file.name && may_move(split(&known.file.name).0, folder))
            .collect()
    }
}
