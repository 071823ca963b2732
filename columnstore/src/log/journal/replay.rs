//! The entries of a journal, and their replay into logs. A journal file has the format of a log file, with an entry in each record:
//!
//! ```text
//! entry: u64 offset in the log file, the header of the record before, the path of the log file, a zero byte, the record
//! ```
//!
//! An entry applies only directly after the record that it names, and replaces no intact record. So a directory that was rolled back or
//! exchanged gets at most a continuation of its own history.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use crate::disk::{Disk, LocalDisk};
use crate::log::durable::DurablePrefix;
use crate::log::{HEADER, MAGIC, parse, parse_header, read_file};

pub(super) struct Entry<'a> {
    /// Relative to the folder that the journal serves.
    pub path: &'a str,
    pub offset: u64,
    pub previous: &'a [u8; HEADER],
    pub record: &'a [u8],
}

impl Entry<'_> {
    pub fn encode(&self) -> Vec<u8> {
        [&self.offset.to_le_bytes()[..], self.previous, self.path.as_bytes(), &[0], self.record].concat()
    }

    fn decode(body: &[u8]) -> Option<Entry<'_>> {
        let (offset, rest) = body.split_first_chunk()?;
        let (previous, rest) = rest.split_first_chunk()?;
        let end = memchr::memchr(0, rest)?;
        let path = std::str::from_utf8(&rest[..end]).ok()?;
        let is_below = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
        is_below.then(|| Entry { path, offset: u64::from_le_bytes(*offset), previous, record: &rest[end + 1..] })
    }

    /// Puts the record into the content of its log, if it is missing there. Returns its offset then.
    fn apply(&self, log: &mut Vec<u8>) -> Option<usize> {
        let at = usize::try_from(self.offset).ok()?;
        let before = log.get(at.checked_sub(HEADER + parse_header(self.previous).ok()?.length)?..at)?;
        if !before.starts_with(self.previous) || parse(&log[at..]).is_ok() {
            return None;
        }
        let end = at + self.record.len();
        log.resize(log.len().max(end), 0);
        log[at..end].copy_from_slice(self.record);
        Some(at)
    }
}

/// The entries of journal files, each up to its first damage.
#[derive(Default)]
pub(super) struct Contents {
    bodies: Vec<Vec<u8>>,
    pub damaged: Vec<PathBuf>,
}

impl Contents {
    pub fn add(&mut self, path: &Path, bytes: &[u8]) {
        let read = read_file(path, bytes, 1, &mut |record| {
            self.bodies.push(record.body.to_vec());
            Ok(())
        });
        if let Err(error) = read {
            tracing::error!(%error, "the journal is damaged: after a power failure, copies may lack their last commits");
            self.damaged.push(path.to_owned());
        }
    }

    fn by_log(&self) -> BTreeMap<&str, Vec<Entry<'_>>> {
        let mut logs: BTreeMap<&str, Vec<Entry<'_>>> = BTreeMap::new();
        for entry in self.bodies.iter().filter_map(|body| Entry::decode(body)) {
            logs.entry(entry.path).or_default().push(entry);
        }
        logs
    }

    /// A local log of `directory` that a replay would change. Unreadable logs are left to whoever opens them.
    pub fn incomplete_log(&self, root: &Path, directory: &Path) -> Option<PathBuf> {
        self.by_log().into_iter().find_map(|(path, entries)| {
            let path = root.join(path);
            let mut log = path.starts_with(directory).then(|| std::fs::read(&path))?.ok()?;
            let lacks_record = entries.iter().any(|entry| entry.apply(&mut log).is_some());
            (lacks_record && !is_continued(&LocalDisk, &path).ok()?).then_some(path)
        })
    }

    /// Restores and syncs the logs that the entries name. Returns these logs, each with its failure if there was one.
    pub fn replay(&self, disk: &dyn Disk, root: &Path) -> Vec<Arc<DurablePrefix>> {
        let restored = self.by_log().into_iter().map(|(path, entries)| {
            let path = root.join(path);
            let failure = restore(disk, &path, &entries).err().filter(|error| error.kind() != ErrorKind::NotFound);
            Arc::new(DurablePrefix::closed(path, failure))
        });
        restored.collect()
    }
}

fn restore(disk: &dyn Disk, path: &Path, entries: &[Entry<'_>]) -> io::Result<()> {
    let (mut log, file) = (disk.read(path)?.to_vec(), disk.open(path)?);
    if let Some(first) = entries.iter().filter_map(|entry| entry.apply(&mut log)).min()
        && !is_continued(disk, path)?
    {
        file.truncate(first as u64)?;
        file.append(&log[first..])?;
        tracing::info!("restored the end of {} from the journal", path.display());
    }
    file.sync()
}

/// Whether a later file of the same log has a record.
fn is_continued(disk: &dyn Disk, path: &Path) -> io::Result<bool> {
    for (name, is_folder) in disk.list(path.parent().unwrap_or(path))? {
        let other = path.with_file_name(name);
        let is_later = !is_folder && other.extension() == path.extension() && other.as_path() > path;
        if is_later && disk.read_start(&other, MAGIC.len() as u64)?.starts_with(&MAGIC) {
            return Ok(true);
        }
    }
    Ok(false)
}
