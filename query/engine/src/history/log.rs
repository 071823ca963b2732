//! A sequence of records with a budget of bytes and age, from which the oldest segments are removed.
//!
//! A segment is a file, followed by the bytes that are not written yet. Appending touches only memory, and no lock is held during I/O.
//! A process never appends to the file of an earlier one, whose tail may be torn.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use stoa_columnstore::internal::private_file;

use super::micros_since_epoch;

/// The largest segment, which is what a reader holds at a time.
const SEGMENT: u64 = 1 << 20;
/// Records are dropped while so many bytes wait for the disk.
const UNWRITTEN: usize = 4 << 20;
/// The least that a file counts for, which bounds their number.
const SMALLEST: u64 = 512;
/// Bytes and age are given up in so many steps.
const STEPS: u64 = 8;

/// What a log may keep. Times are in microseconds.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub bytes: u64,
    pub age: u64,
    pub now: u64,
}

/// See the module.
pub(super) struct Log {
    name: &'static str,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    segments: VecDeque<Segment>,
    last_number: u64,
    /// Removed segments whose files may still exist.
    obsolete: Vec<u64>,
}

#[derive(Default)]
struct Segment {
    number: u64,
    written: u64,
    tail: Vec<u8>,
    /// When this process began it; `None` if an earlier one did.
    began: Option<u64>,
    changed: u64,
}

impl Segment {
    fn bytes(&self) -> u64 {
        self.written + self.tail.len() as u64
    }
}

impl State {
    fn trim(&mut self, budget: Budget, has_files: bool) {
        let cost = |segment: &Segment| segment.bytes().max(SMALLEST);
        let mut total: u64 = self.segments.iter().map(cost).sum();
        while let Some(oldest) = self.segments.front()
            && (total > budget.bytes || budget.now.saturating_sub(oldest.changed) > budget.age)
        {
            total -= cost(oldest);
            self.obsolete.extend(has_files.then_some(oldest.number));
            self.segments.pop_front();
        }
    }
}

impl Log {
    pub fn new(name: &'static str) -> Log {
        Log { name, state: Mutex::default() }
    }

    fn path(&self, folder: &Path, number: u64) -> PathBuf {
        folder.join(format!("{}-{number:010}.history", self.name))
    }

    /// Takes over the files of earlier processes.
    pub fn open(&self, folder: &Path) {
        let segment = |entry: fs::DirEntry| {
            let (name, file) = (entry.file_name(), entry.metadata().ok().filter(fs::Metadata::is_file)?);
            let number: u32 =
                name.to_str()?.strip_prefix(self.name)?.strip_prefix('-')?.strip_suffix(".history")?.parse().ok()?;
            let changed = micros_since_epoch(file.modified().ok()?);
            Some(Segment { number: number.into(), written: file.len(), changed, ..Segment::default() })
        };
        let mut found: Vec<Segment> = fs::read_dir(folder).into_iter().flatten().flatten().filter_map(segment).collect();
        found.sort_by_key(|segment| segment.number);
        let (mut state, last) = (self.state.lock(), found.last().map_or(0, |segment| segment.number));
        found.extend(state.segments.drain(..).map(|own| Segment { number: last + own.number, ..own }));
        state.segments = found.into();
        state.last_number += last;
    }

    pub fn append(&self, record: &[u8], budget: Budget, has_files: bool) {
        let (mut state, length) = (self.state.lock(), record.len() as u64);
        let unwritten: usize = state.segments.iter().map(|segment| segment.tail.len()).sum();
        if length > budget.bytes / 2 || unwritten + record.len() > UNWRITTEN {
            return;
        }
        let has_room = |last: &Segment| {
            last.bytes() + length <= (budget.bytes / STEPS).min(SEGMENT)
                && last.began.is_some_and(|began| budget.now.abs_diff(began) <= budget.age / STEPS)
        };
        if !state.segments.back().is_some_and(has_room) {
            state.last_number += 1;
            let number = state.last_number;
            state.segments.push_back(Segment { number, began: Some(budget.now), ..Segment::default() });
        }
        if let Some(last) = state.segments.back_mut() {
            last.tail.extend_from_slice(record);
            last.changed = budget.now;
        }
        state.trim(budget, has_files);
    }

    pub fn trim(&self, budget: Budget, has_files: bool) {
        self.state.lock().trim(budget, has_files);
    }

    pub fn remove_obsolete(&self, folder: &Path) {
        let obsolete = std::mem::take(&mut self.state.lock().obsolete);
        for number in obsolete {
            // A file that remains is found and removed by the next process.
            let _ = fs::remove_file(self.path(folder, number));
        }
    }

    /// Writes what was appended. After a failure, the next call writes the same bytes to the same place. One thread calls this.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        let unwritten =
            |segment: &Segment| (!segment.tail.is_empty()).then(|| (segment.number, segment.written, segment.tail.clone()));
        let pending: Vec<_> = self.state.lock().segments.iter().filter_map(unwritten).collect();
        for (number, offset, bytes) in pending {
            let mut file = private_file().create(true).truncate(false).open(self.path(folder, number))?;
            file.seek(SeekFrom::Start(offset))?;
            file.write_all(&bytes)?;
            if let Some(segment) = self.state.lock().segments.iter_mut().rfind(|segment| segment.number == number) {
                segment.written += bytes.len() as u64;
                segment.tail = segment.tail.split_off(bytes.len());
            }
        }
        Ok(())
    }

    /// The number and the bytes of the newest segment up to a number. A file that cannot be read counts as damaged.
    pub fn read(&self, folder: Option<&Path>, up_to: u64) -> Option<(u64, Vec<u8>)> {
        let parts = |segment: &Segment| (segment.number, segment.written, segment.tail.clone());
        let (number, written, tail) = self.state.lock().segments.iter().rfind(|segment| segment.number <= up_to).map(parts)?;
        let mut bytes = vec![];
        if let Some(folder) = folder.filter(|_| written > 0) {
            let _ =
                File::open(self.path(folder, number)).and_then(|file| file.take(written.min(SEGMENT)).read_to_end(&mut bytes));
        }
        bytes.extend(tail);
        Some((number, bytes))
    }
}
