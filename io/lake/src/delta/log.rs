//! Chooses the log files of a version: the newest complete checkpoint, and every commit after it.
//!
//! `_last_checkpoint` is only a hint that may be stale, so the listing alone decides.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

const VERSION_DIGITS: usize = 20;
const UUID_CHARS: usize = 36;

/// The files that make up a version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Segment {
    pub checkpoint: Vec<String>,
    pub first_commit: u64,
    pub version: u64,
}

impl Segment {
    /// The names of its commits, from the newest one.
    pub fn commits(&self) -> impl Iterator<Item = String> {
        (self.first_commit..=self.version).rev().map(commit_name)
    }
}

fn commit_name(version: u64) -> String {
    format!("{version:020}.json")
}

/// The commits and checkpoints in a log folder.
#[derive(Default)]
pub(super) struct Listing<'a> {
    commits: BTreeSet<u64>,
    /// The files of each checkpoint by their number. A checkpoint has a version, a number of parts, and a name if it has only one.
    checkpoints: BTreeMap<(u64, u64, &'a str), BTreeMap<u64, &'a str>>,
}

impl<'a> Listing<'a> {
    pub fn new(names: &'a [String]) -> Listing<'a> {
        let mut listing = Listing::default();
        for name in names {
            let mut words = name.split('.');
            let digits = words.next().filter(|digits| digits.len() == VERSION_DIGITS);
            let Some(version) = digits.and_then(|digits| digits.parse::<i64>().ok()?.try_into().ok()) else { continue };
            let (checkpoint, part) = match words.collect::<Vec<_>>()[..] {
                ["json"] => {
                    listing.commits.insert(version);
                    continue;
                }
                ["checkpoint", "parquet"] => ((version, 1, name.as_str()), 1),
                ["checkpoint", uuid, "json" | "parquet"] if uuid.len() == UUID_CHARS => ((version, 1, name.as_str()), 1),
                ["checkpoint", part, parts, "parquet"]
                    if let (Ok(part), Ok(parts)) = (part.parse(), parts.parse())
                        && (1..=parts).contains(&part) =>
                {
                    ((version, parts, ""), part)
                }
                _ => continue,
            };
            listing.checkpoints.entry(checkpoint).or_default().insert(part, name);
        }
        listing.checkpoints.retain(|(_, parts, _), found| found.len() as u64 == *parts);
        listing
    }

    /// The files of a version; `None`: the latest.
    pub fn segment(&self, wanted: Option<u64>) -> Result<Segment, String> {
        let checkpoints = || self.checkpoints.iter().map(|((version, ..), files)| (*version, files));
        let latest = self.commits.last().copied().max(checkpoints().next_back().map(|(version, _)| version));
        let latest = latest.ok_or("this is not a Delta Lake table: there is no commit in its '_delta_log' folder")?;
        let version = wanted.unwrap_or(latest);
        if version > latest {
            return Err(format!("version {version} does not exist: the latest one is {latest}"));
        }
        let checkpoint = checkpoints().rfind(|(own, _)| *own <= version);
        let first_commit = checkpoint.map_or(0, |(own, _)| own + 1);
        if let Some(missing) = (first_commit..=version).find(|commit| !self.commits.contains(commit)) {
            let name = commit_name(missing);
            return Err(format!(
                "version {version} cannot be read: the log has a gap, in which commit {missing} ({name}) is missing"
            ));
        }
        let checkpoint = checkpoint.iter().flat_map(|(_, files)| files.values()).map(|name| (*name).to_owned()).collect();
        Ok(Segment { checkpoint, first_commit, version })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_starts_at_its_newest_complete_checkpoint() {
        let checkpoint = |version: u64, rest: &str| format!("{version:020}.checkpoint.{rest}");
        let mut names: Vec<String> = [2, 3, 4, 5, 7].map(commit_name).into();
        let parts = [1, 2].map(|part| checkpoint(3, &format!("{part:010}.{:010}.parquet", 2)));
        names.extend(parts.clone());
        names.extend([checkpoint(2, "parquet"), checkpoint(5, "0000000001.0000000002.parquet"), "_last_checkpoint".into()]);
        names.push(format!("{:020}.{:020}.compacted.json", 8, 9));
        let listing = Listing::new(&names);
        assert_eq!(listing.segment(Some(5)), Ok(Segment { checkpoint: parts.into(), first_commit: 4, version: 5 }));
        assert_eq!(listing.segment(Some(2)).unwrap().commits().count(), 0);
        for (version, error) in [(None, "commit 6"), (Some(1), "commit 0"), (Some(8), "the latest one is 7")] {
            assert!(listing.segment(version).unwrap_err().contains(error), "{version:?}");
        }
    }
}
