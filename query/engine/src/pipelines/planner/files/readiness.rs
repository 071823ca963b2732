//! Decides when a file may be read, and when its end also ends a record.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use stoa_ingest::Result;
use stoa_ingest::internal::{FileSlice, Found, Probe, Writers};
use stoa_ingest::source::FolderEvents;

use super::identity::Unread;
use super::kin::{Kin, may_move, split};
use super::{Context, Framing, Mode};
use crate::pipelines::state::{FileState, KnownFile, Writing};

/// A file without a writer counts as complete once it has not been modified for this long.
const SETTLE: Duration = Duration::from_secs(2);
/// The same in the foreground, unless the file is seen to change.
const FOREGROUND_SETTLE: Duration = Duration::from_millis(250);
/// The same for what looks like a copy of a known file, whose original is probably about to be truncated or deleted.
const COPY_SETTLE: Duration = Duration::from_secs(5);
/// The same for an unterminated record, if either writers cannot be detected or they reopen the file.
const HOLD: Duration = Duration::from_mins(1);
/// The same if both apply.
const LONG_HOLD: Duration = Duration::from_mins(10);
/// Bounds the comparisons among equal new files.
const MAX_EQUAL: usize = 64;

/// How much of a file may be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readable {
    Nothing,
    /// Its terminated records.
    Records,
    All,
}

/// A file with unread bytes, and what the polls have shown about it.
pub(super) struct Pending {
    pub found: Found,
    /// As [`Unread::known`].
    pub known: KnownFile,
    pub is_new: bool,
    pub readable: Readable,
    /// This version has no further terminated record.
    pub is_drained: bool,
    /// It has changed since it was first listed.
    pub is_changing: bool,
    /// From then on, a listing that shows this version proves that the file has settled.
    pub settles_at: Instant,
    first_seen: Instant,
    /// When this version was first listed, and its age then.
    seen: (Instant, Duration),
    is_examined: bool,
    /// It was renamed into its folder.
    is_delivered: bool,
}

impl Pending {
    pub fn name(&self) -> &str {
        &self.found.file.name
    }

    pub fn bytes(&self) -> u64 {
        self.known.unread(&self.found.file)
    }

    pub fn slice(&self) -> FileSlice {
        let (file, mut start) = (self.found.file.clone(), self.known.track().position);
        // A head without a row may be a header that many files share, so the reader takes a longer one.
        if let Some(edges) = start.prefix.edges.as_mut().filter(|_| self.known.rows == 0) {
            (edges.head_bytes, edges.head) = (0, stoa_columnstore::checksum(&[]));
        }
        FileSlice { file, inode: self.found.id.inode, start, is_complete: self.readable == Readable::All }
    }
}

/// The assessment of one listing.
pub(super) struct Assessor<'a> {
    cx: &'a Context<'a>,
    mode: Mode,
    /// When the listing began.
    listed_at: Instant,
    clock: SystemTime,
    /// The known files that may be being copied: by name, and the logs.
    originals: OnceCell<(Kin<'a>, Vec<&'a KnownFile>)>,
    /// The names of the new files, by size and version.
    new: HashMap<(u64, String), Vec<String>>,
    /// The heads of the new files that are read while they are incomplete.
    heads: HashSet<Vec<u8>>,
}

impl<'a> Assessor<'a> {
    pub fn new(cx: &'a Context<'a>, mode: Mode, listed_at: Instant, clock: SystemTime) -> Assessor<'a> {
        Assessor { cx, mode, listed_at, clock, originals: OnceCell::new(), new: HashMap::new(), heads: HashSet::new() }
    }

    fn age(&self, time: SystemTime) -> Duration {
        self.clock.duration_since(time).unwrap_or_default()
    }

    /// Continues the observation of a file. The clock of its writer counts only at first sight.
    pub fn observe(&mut self, Unread { found, mut known, is_new, .. }: Unread, before: Option<Pending>) -> Pending {
        let (now, before) = (Instant::now(), before.filter(|before| before.found.id == found.id && before.is_new == is_new));
        if is_new {
            self.new.entry((found.file.size, found.file.version.clone())).or_default().push(found.file.name.clone());
        }
        let (size, writing) = match &before {
            Some(before) => (before.found.file.size, before.known.track().writing),
            None => (known.file.size, known.track().writing),
        };
        known.track_mut().writing =
            if writing == Writing::Closed && found.file.size > size { Writing::Reopened } else { writing };
        let (first_seen, age, wait) = match before {
            Some(before) if before.found.file == found.file => {
                let is_drained = before.is_drained && before.known.prefix() == known.prefix();
                return Pending { found, known, is_drained, ..before };
            }
            Some(before) => (before.first_seen, Duration::ZERO, SETTLE),
            None => {
                // A copy of a known file can keep its modification time.
                let last = if self.cx.state.files.is_empty() { found.modified } else { found.modified.max(found.touched) };
                let settle = if self.mode == Mode::Foreground { FOREGROUND_SETTLE } else { SETTLE };
                (now, self.age(found.modified), settle.saturating_sub(self.age(last)))
            }
        };
        let waits = !wait.is_zero() && self.mode != Mode::Inspect && self.cx.source.files_can_grow();
        Pending {
            found,
            known,
            is_new,
            readable: Readable::Nothing,
            is_drained: false,
            is_changing: first_seen != now,
            settles_at: if waits { now + wait } else { self.listed_at },
            first_seen,
            seen: (now, age),
            is_examined: false,
            is_delivered: false,
        }
    }

    /// Updates [`Pending::readable`].
    pub fn assess(&mut self, pending: &mut Pending, events: &FolderEvents) -> Result<()> {
        if pending.readable == Readable::All {
            return Ok(());
        }
        pending.readable = Readable::Nothing;
        let found = pending.found.clone();
        let (probe, path) = (self.cx.probe(&found), Path::new(&found.file.name));
        let writers = match probe.writers()? {
            Writers::Unknown if events.open.contains(path) => Writers::Some,
            writers => writers,
        };
        if writers != Writers::Some && pending.known.track().writing == Writing::Open {
            pending.known.track_mut().writing = Writing::Closed;
        }
        let arrives = pending.is_new && !pending.is_delivered && writers != Writers::Some && events.renamed.contains(path);
        if arrives {
            (pending.is_delivered, pending.settles_at) = (true, self.listed_at);
        }
        if pending.is_new && (arrives || !pending.is_examined) && self.may_be_copy(&found, &probe)? {
            pending.settles_at = pending.seen.0 + COPY_SETTLE;
            pending.first_seen = pending.settles_at;
        }
        pending.is_examined = true;
        let is_settled = pending.settles_at <= self.listed_at;
        let quiet = pending.seen.1.saturating_add(self.listed_at.saturating_duration_since(pending.seen.0));
        if is_settled && quiet >= self.hold(pending, writers, &probe)? {
            pending.readable = Readable::All;
        } else if self.cx.framing != Framing::Binary && !pending.is_drained && !is_damaged(&pending.known) {
            // A file that is written quickly is loaded in one piece.
            let is_due = is_settled || pending.is_changing && pending.first_seen + SETTLE <= self.listed_at;
            if (!pending.is_new || is_due && !self.is_being_copied(&found, &probe)?)
                && !probe.is_compressed()?
                && !probe.has_hole(pending.known.prefix().bytes)?
            {
                pending.readable = Readable::Records;
            }
        }
        Ok(())
    }

    /// How long a settled file must have been unchanged to be complete.
    fn hold(&self, pending: &Pending, writers: Writers, probe: &Probe<'_>) -> Result<Duration> {
        let is_terminator =
            |last| matches!(last, b'\n' | b'\r') || self.cx.framing == Framing::Json && matches!(last, b'}' | b']');
        Ok(match (writers, pending.known.track().writing) {
            (Writers::Some, _) | (_, Writing::Cut) => Duration::MAX,
            (Writers::None, Writing::Open | Writing::Closed) => Duration::ZERO,
            // Objects appear whole, and the decoders of binary and compressed files notice a missing end.
            _ if !self.cx.source.files_can_grow() || pending.is_delivered => Duration::ZERO,
            _ if self.cx.framing == Framing::Binary || probe.is_compressed()? => Duration::ZERO,
            (_, writing)
                if (writing != Writing::Reopened || is_damaged(&pending.known)) && is_terminator(probe.last_character()?) =>
            {
                Duration::ZERO
            }
            (Writers::Unknown, Writing::Reopened) => LONG_HOLD,
            _ => HOLD,
        })
    }

    fn may_be_copy(&self, found: &Found, probe: &Probe<'_>) -> Result<bool> {
        let is_local = self.cx.source.files_can_grow();
        if self.mode == Mode::Inspect || is_local && self.age(found.touched) > COPY_SETTLE {
            return Ok(false);
        }
        let (folder, name) = split(&found.file.name);
        let equal = self.new.get(&(found.file.size, found.file.version.clone())).filter(|_| found.file.size > 0);
        if equal
            .into_iter()
            .flatten()
            .take(MAX_EQUAL)
            .map(|path| split(path))
            .any(|(other, own)| own == name && other != folder && may_move(other, folder))
        {
            return Ok(true);
        }
        let present = || self.cx.state.files_after(self.cx.after).filter(|known| !known.is_gone());
        let (kin, logs) = self.originals.get_or_init(|| {
            (
                Kin::of(present(), self.new.values().flatten().map(String::as_str)),
                present().filter(|known| known.track().is_log).collect(),
            )
        });
        for known in kin.originals(&found.file) {
            if !is_local && known.file.size == found.file.size
                || probe.has_head(&known.prefix())?
                || is_local && probe.is_compressed()?
            {
                return Ok(true);
            }
        }
        any(logs.iter().copied(), |known| Ok(known.file.name != found.file.name && probe.has_head(&known.prefix())?))
    }

    /// Whether an incomplete new file is so far the start of another: a rotation's copy, or an upload that began again.
    fn is_being_copied(&mut self, found: &Found, probe: &Probe<'_>) -> Result<bool> {
        let files =
            self.cx.state.files_after(self.cx.after).filter(|known| !known.is_gone() || known.file.name == found.file.name);
        let longer = files.filter(|known| known.rows > 0 && known.file.size >= found.file.size);
        Ok(any(longer, |known| probe.has_head(&known.prefix()))? || !self.heads.insert(probe.head()?.to_vec()))
    }
}

/// Such a file is tried again only when it is complete, since each attempt may store the same error.
fn is_damaged(known: &KnownFile) -> bool {
    known.state == FileState::Skipped && known.prefix().bytes < known.file.size
}

fn any<'k>(files: impl Iterator<Item = &'k KnownFile>, test: impl Fn(&KnownFile) -> Result<bool>) -> Result<bool> {
    files.map(test).find(|result| !matches!(result, Ok(false))).unwrap_or(Ok(false))
}
