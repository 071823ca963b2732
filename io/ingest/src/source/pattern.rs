//! Selects files by name. A pattern is matched one path component at a time, so that a listing enters only folders that can match.

use glob::Pattern;

use crate::{Error, Result};

/// The characters that make a location a glob pattern.
pub(super) const WILDCARDS: [char; 3] = ['*', '?', '['];

/// Suffixes of files that are renamed when they are complete, and of editors' backups. Loading them would duplicate rows.
const TEMPORARY: [&str; 8] = [".tmp", ".temp", ".part", ".partial", ".filepart", ".crdownload", "._COPYING_", "~"];

#[derive(Clone, Debug)]
enum Part {
    /// `**`: any number of folders.
    Folders,
    Name(Pattern),
}

/// A relative glob pattern. Wildcards skip hidden and temporary names unless the pattern spells out their prefix or suffix.
#[derive(Clone, Debug)]
pub(super) struct PathPattern(Vec<Part>);

/// The indexes of the parts that may match the next component of a path.
pub(super) type Positions = Vec<usize>;

impl PathPattern {
    /// An empty pattern, or one that ends in `/` or `**`, matches all files at any depth.
    pub fn new(pattern: &str) -> Result<PathPattern> {
        let mut parts: Vec<&str> = pattern.split('/').collect();
        if parts.pop_if(|last| last.is_empty() || *last == "**").is_some() {
            parts.extend(["**", "*"]);
        }
        parts.dedup_by(|a, b| *a == "**" && *b == "**");
        let parse = |part: &str| if part == "**" { Ok(Part::Folders) } else { Pattern::new(part).map(Part::Name) };
        let parts = parts.into_iter().map(parse).collect::<std::result::Result<_, _>>();
        parts.map(PathPattern).map_err(|error| Error::Invalid(format!("invalid glob pattern '{pattern}': {}", error.msg)))
    }

    pub fn start(&self) -> Positions {
        self.reachable(0).collect()
    }

    fn reachable(&self, at: usize) -> std::ops::Range<usize> {
        match self.0.get(at) {
            Some(Part::Folders) => at..at + 2,
            Some(Part::Name(_)) => at..at + 1,
            None => at..at,
        }
    }

    /// The positions inside a folder; none if nothing in it can match. As in a shell, `**` does not follow symbolic links.
    pub fn enter(&self, positions: &[usize], folder: &str, is_link: bool) -> Positions {
        let step = |&at: &usize| match &self.0[at] {
            Part::Folders => (!is_link && is_visible(folder, "")).then_some(at),
            Part::Name(pattern) => matches(pattern, folder).then_some(at + 1),
        };
        let mut next: Positions = positions.iter().filter_map(step).flat_map(|at| self.reachable(at)).collect();
        next.sort_unstable();
        next.dedup();
        next
    }

    /// Whether a file of the folder with these positions matches.
    pub fn accepts(&self, positions: &[usize], file: &str) -> bool {
        positions.contains(&(self.0.len() - 1)) && matches!(self.0.last(), Some(Part::Name(pattern)) if matches(pattern, file))
    }

    /// Whether the relative path of a file matches.
    #[cfg(feature = "remote")]
    pub fn matches(&self, path: &str) -> bool {
        let mut folders = path.split('/');
        let file = folders.next_back().unwrap_or_default();
        self.accepts(&folders.fold(self.start(), |positions, folder| self.enter(&positions, folder, false)), file)
    }
}

fn matches(pattern: &Pattern, name: &str) -> bool {
    pattern.as_str() == name || (pattern.matches(name) && is_visible(name, pattern.as_str()))
}

/// Whether a location has `{a,b}` or `{1..9}`.
pub(super) fn has_braces(location: &str) -> bool {
    location
        .split('{')
        .skip(1)
        .filter_map(|rest| rest.split_once('}'))
        .any(|(inner, _)| inner.contains(',') || inner.contains(".."))
}

pub(super) fn is_visible(name: &str, pattern: &str) -> bool {
    // `_key=1` is a Hive partition.
    let is_hidden = name.starts_with('.') || (name.starts_with('_') && !name.contains('='));
    // Only root can read lost+found, which is at the top of most mounted volumes.
    name != "lost+found"
        && (!is_hidden || pattern.starts_with(['.', '_']))
        && TEMPORARY.iter().all(|suffix| !name.ends_with(suffix) || pattern.trim_end_matches('*').ends_with(suffix))
}
