//! Decides which known file each listed file is. The rules apply in this order, and each known file has at most one successor:
//!
//! 1. The same inode, which still starts with the consumed bytes. This covers renames and appends.
//! 2. The same name, size and version, as after a move of the whole folder to another disk.
//! 3. A longer file of the same name that starts with them.
//! 4. A copy of the consumed bytes, possibly compressed, whose original has just been truncated, or has vanished and is its [`Kin`].
//! 5. A shorter copy of a truncated log, whose last records were read between the copy and the truncation.
//! 6. A compressed copy under any name that has kept the modification time of its vanished original.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::Path;

use stoa_ingest::internal::{
    FileId, FilePosition, Fingerprint, Found, Probe, RecordPosition, Resume, State as Decoding, Unlisted,
};
use stoa_ingest::{Error, Result};

use super::Context;
use super::kin::{Generations, Kin, MAX_NAMESAKES, split, stems, unpacked};
use crate::pipelines::state::{Change, ErrorRow, FileState, KnownFile, Presence, Writing};

/// A listing is not atomic, so a file counts as gone only if two in a row lack it. This bounds their number.
const MAX_LISTINGS: usize = 4;

/// A file with bytes that were neither loaded nor skipped.
pub(super) struct Unread {
    pub found: Found,
    /// Its row before these bytes. The state is `Changed` if it has replaced a processed file.
    pub known: KnownFile,
    /// It continues no known file.
    pub is_new: bool,
    /// Why it could not be compared with the known file.
    pub error: Option<Error>,
}

/// The differences between the stored files and their source, apart from unread bytes.
#[derive(Default)]
pub(super) struct Updates {
    pub put: BTreeMap<String, KnownFile>,
    pub removed: Vec<KnownFile>,
    pub warnings: Vec<ErrorRow>,
}

impl Updates {
    pub fn put(&mut self, known: KnownFile) {
        self.put.insert(known.file.name.clone(), known);
    }

    pub fn add_to(&self, change: &mut Change) {
        change.files.extend(self.put.clone());
        change.removed_files.extend_from_slice(&self.removed);
        self.warnings.iter().for_each(|warning| change.add_error(warning.clone()));
    }
}

/// A listing, compared with the state.
#[derive(Default)]
pub(super) struct Survey {
    /// By name.
    pub listing: Vec<Found>,
    /// The known files in these keep their state.
    pub unlisted: Vec<Unlisted>,
    pub unread: Vec<Unread>,
    pub updates: Updates,
}

/// Comparisons that read whole prefixes, by the name of the file. A stopped pipeline would repeat them at every poll.
pub(super) type Verdicts = HashMap<String, (Found, Fingerprint, Option<bool>)>;

/// Lists a source and identifies its files.
pub(super) fn survey(cx: &Context<'_>, verdicts: &mut Verdicts) -> Result<Survey> {
    let mut missed = BTreeSet::new();
    for attempt in 1..=MAX_LISTINGS {
        let mut matcher = Matcher::new(cx, cx.source.find_readable(cx.after, cx.cancel)?, verdicts);
        match matcher.run() {
            Err(Error::Changed(_)) => continue,
            result => result?,
        }
        let missing = BTreeSet::from_iter(matcher.missing().map(|known| known.file.name.as_str()));
        // A file that only this listing lacks can wait for the next poll, unless another has taken its name.
        if missing.difference(&missed).all(|name| attempt > 1 && matcher.listed(name).is_none()) {
            return Ok(matcher.finish(&missed));
        }
        missed = missing;
    }
    Err(Error::Changed("files were renamed or replaced during each attempt to list them".into()))
}

pub(super) fn vanished(name: &str, bytes: u64) -> ErrorRow {
    ErrorRow::of_file(name, format!("the file was removed or overwritten with {} not loaded", crate::count(bytes, "byte")))
}

/// Removes the unread files that a listing has, under any name or as a likely copy. Returns whether any remain.
pub(super) fn retain_lost(files: &mut Vec<&KnownFile>, listing: &[Found]) -> bool {
    if !files.is_empty() {
        let kin = Kin::of(files.iter().copied(), listing.iter().map(|found| &*found.file.name));
        let copied: HashSet<&str> =
            listing.iter().flat_map(|found| kin.originals(&found.file)).map(|known| &*known.file.name).collect();
        let present: HashSet<_> =
            listing.iter().map(|found| found.id.inode.map(|_| found.id).ok_or(&found.file.version)).collect();
        files.retain(|known| {
            let id = known.track().id;
            !copied.contains(&*known.file.name) && !present.contains(&id.inode.map(|_| id).ok_or(&known.file.version))
        });
    }
    !files.is_empty()
}

/// The fingerprint of a file that is not loaded. One that cannot be read has no checksums.
pub(super) fn fingerprint(cx: &Context<'_>, found: &Found) -> Result<Fingerprint> {
    match cx.probe(found).fingerprint() {
        Err(Error::Denied(_) | Error::Invalid(_)) => Ok(Fingerprint { bytes: found.file.size, ..Fingerprint::default() }),
        result => result,
    }
}

/// If a listed file continues a known one, the row that it inherits.
type Rule<'a, 'v> = fn(&mut Matcher<'a, 'v>, &'a KnownFile, &Found, &Probe<'_>) -> Result<Option<KnownFile>>;

struct Matcher<'a, 'v> {
    cx: &'a Context<'a>,
    /// The known files without a successor so far, by name.
    displaced: BTreeMap<&'a str, &'a KnownFile>,
    /// Those whose inodes have other contents now, with these files.
    truncated: BTreeMap<&'a str, Found>,
    /// The files without a predecessor so far.
    unmatched: Vec<(Found, Presence)>,
    generations: Generations,
    verdicts: &'v mut Verdicts,
    out: Survey,
}

impl<'a, 'v> Matcher<'a, 'v> {
    /// Pairs the files that have not changed.
    fn new(cx: &'a Context<'a>, (listing, unlisted): (Vec<Found>, Vec<Unlisted>), verdicts: &'v mut Verdicts) -> Self {
        let (mut stored, mut displaced) = (cx.state.files_after(cx.after).peekable(), vec![]);
        let (mut unmatched, mut unread) = (vec![], vec![]);
        for found in &listing {
            displaced.extend(std::iter::from_fn(|| stored.next_if(|known| known.file.name < found.file.name)));
            let is_same = |known: &&KnownFile| {
                known.file == found.file
                    && known.track.is_some_and(|track| track.id == found.id && track.presence == Presence::Listed)
            };
            match stored.next_if(is_same) {
                Some(known) if known.unread(&found.file) == 0 => {}
                Some(known) => unread.push(Unread { found: found.clone(), known: known.clone(), is_new: false, error: None }),
                None => unmatched.push((found.clone(), Presence::Listed)),
            }
        }
        let displaced = displaced.into_iter().chain(stored).filter(|known| !unmatched.is_empty() || !known.is_gone());
        let displaced = displaced.map(|known| (known.file.name.as_str(), known)).collect();
        verdicts.retain(|name, _| unmatched.binary_search_by(|(found, _)| found.file.name.cmp(name)).is_ok());
        let out = Survey { listing, unlisted, unread, updates: Updates::default() };
        Matcher { cx, displaced, truncated: BTreeMap::new(), unmatched, generations: Generations::default(), verdicts, out }
    }

    fn listed(&self, name: &str) -> Option<&Found> {
        self.out.listing.get(self.out.listing.binary_search_by(|found| found.file.name.as_str().cmp(name)).ok()?)
    }

    /// The displaced files that were there at the last poll, and would be listed if they still were.
    fn missing(&self) -> impl Iterator<Item = &'a KnownFile> {
        let is_hidden = |known: &KnownFile| self.out.unlisted.iter().any(|folder| folder.contains(&known.file.name));
        self.displaced.values().copied().filter(move |known| !known.is_gone() && !is_hidden(known))
    }

    fn run(&mut self) -> Result<()> {
        let mut inodes = HashMap::<FileId, Vec<&KnownFile>>::new();
        for known in self.displaced.values().filter(|known| known.track().id.inode.is_some()) {
            inodes.entry(known.track().id).or_default().push(known);
        }
        let state = self.cx.state;
        let by_inode = |found: &Found| inodes.get(&found.id).cloned().unwrap_or_default();
        let by_name = |found: &Found| Vec::from_iter(state.files.get(&found.file.name));
        self.apply(&by_inode, Self::same_inode)?;
        if self.add_rotated()? {
            self.apply(&by_inode, Self::same_inode)?;
        }
        self.apply(&by_name, Self::same_version)?;
        self.apply(&by_name, Self::longer)?;
        let is_rotated = |known: &&KnownFile| {
            self.truncated.contains_key(known.file.name.as_str())
                || known.track().is_log && self.listed(&known.file.name).is_some()
        };
        let kin = Kin::of(self.missing(), self.unmatched.iter().map(|(found, _)| &*found.file.name));
        let (logs, exports): (Vec<_>, Vec<_>) = self.missing().filter(is_rotated).partition(|known| known.track().is_log);
        // Their copies can have any name. But of two overwritten files, one may get the old contents of the other by chance.
        let rotated = |found: &Found| {
            let exports = if state.files.contains_key(&found.file.name) { &[] } else { &exports[..] };
            Vec::from_iter(logs.iter().chain(exports).copied().filter(|known| known.file.name != found.file.name))
        };
        self.apply(&|found| [kin.originals(&found.file), rotated(found)].concat(), Self::copy)?;
        self.apply(&rotated, Self::shorter_copy)?;
        let mut versions = HashMap::<&str, Vec<&KnownFile>>::new();
        for known in self.missing().filter(|known| unpacked(&known.file.name) == known.file.name) {
            versions.entry(&known.file.version).or_default().push(known);
        }
        let packed = |found: &Found| {
            let originals = versions.get(found.file.version.as_str()).filter(|originals| originals.len() <= MAX_NAMESAKES);
            originals.filter(|_| unpacked(&found.file.name) != found.file.name).cloned().unwrap_or_default()
        };
        self.apply(&packed, Self::copy)
    }

    /// Adds the files that the source does not select, but to whose names a missing file may have been rotated.
    fn add_rotated(&mut self) -> Result<bool> {
        let (mut folders, before) = (BTreeMap::<&str, HashSet<&str>>::new(), self.unmatched.len());
        for (folder, name) in self.missing().map(|known| split(&known.file.name)) {
            folders.entry(folder).or_default().insert(stems(name).next().unwrap_or(name));
        }
        for (folder, wanted) in folders {
            // An editor's backup has no number at its end, and does not make the edited file a new one.
            let is_wanted = |name: &str| {
                let mut last_parts = name.rsplit('.').take(if name.ends_with(".bak") || name.ends_with(".orig") { 0 } else { 2 });
                let (path, is_numbered) =
                    (format!("{folder}/{name}"), last_parts.any(|part| part.ends_with(|c: char| c.is_ascii_digit())));
                let was_selected = self.cx.state.files.get(&path).is_some_and(|known| known.track().presence == Presence::Listed);
                is_numbered && !was_selected && stems(name).any(|stem| wanted.contains(stem)) && self.listed(&path).is_none()
            };
            let found = self.cx.source.find_beside(Path::new(folder), &is_wanted)?;
            self.unmatched.extend(found.into_iter().map(|found| (found, Presence::Followed)));
        }
        Ok(self.unmatched.len() > before)
    }

    fn apply(&mut self, candidates: &dyn Fn(&Found) -> Vec<&'a KnownFile>, rule: Rule<'a, 'v>) -> Result<()> {
        'files: for (found, presence) in std::mem::take(&mut self.unmatched) {
            let (probe, mut candidates) = (self.cx.probe(&found), candidates(&found));
            candidates.retain(|known| self.displaced.contains_key(known.file.name.as_str()));
            candidates.sort_by_key(|known| (known.file.name != found.file.name, Reverse(known.prefix().bytes)));
            for known in candidates {
                match rule(self, known, &found, &probe) {
                    Ok(None) => continue,
                    Ok(Some(row)) => self.inherit(known, row, &found, presence),
                    Err(Error::Denied(_) | Error::Invalid(_)) if presence == Presence::Followed => continue,
                    Err(error @ (Error::Denied(_) | Error::Invalid(_))) => {
                        // The known file waits with it, unless it was only a guess.
                        if known.file.name == found.file.name || known.track().id == found.id {
                            self.displaced.remove(known.file.name.as_str());
                        }
                        let known = KnownFile::new(&found);
                        self.out.unread.push(Unread { found: found.clone(), known, is_new: false, error: Some(error) });
                    }
                    Err(error) => return Err(error),
                }
                continue 'files;
            }
            self.unmatched.push((found, presence));
        }
        Ok(())
    }

    fn inherit(&mut self, known: &KnownFile, mut row: KnownFile, found: &Found, presence: Presence) {
        self.displaced.remove(known.file.name.as_str());
        if presence == Presence::Followed {
            self.generations.add(&known.file.name, found);
        }
        // Under a name of its own, a replacement is a new delivery.
        let [old, new] = [&known.file, &found.file].map(|file| split(&file.name).1.split('.').next());
        if row.state == FileState::Changed && presence == Presence::Listed && old != new {
            row = KnownFile::new(found);
        }
        row.file.name.clone_from(&found.file.name);
        let track = row.track_mut();
        (track.id, track.presence) = (found.id, presence);
        if row.unread(&found.file) == 0 {
            row.file = found.file.clone();
        } else {
            self.out.unread.push(Unread { found: found.clone(), known: row.clone(), is_new: false, error: None });
        }
        if row.file.name != known.file.name {
            self.out.updates.removed.push(known.clone());
        }
        if row != *known {
            self.out.updates.put(row);
        }
    }

    fn has_prefix(&mut self, prefix: Fingerprint, found: &Found, probe: &Probe<'_>) -> Result<Option<bool>> {
        match self.verdicts.get(&found.file.name) {
            Some((seen, compared, verdict)) if seen == found && *compared == prefix => Ok(*verdict),
            _ => probe.has_prefix(&prefix).inspect(|verdict| {
                self.verdicts.insert(found.file.name.clone(), (found.clone(), prefix, *verdict));
            }),
        }
    }

    fn same_inode(&mut self, known: &'a KnownFile, found: &Found, probe: &Probe<'_>) -> Result<Option<KnownFile>> {
        let (prefix, has_grown) = (known.prefix(), found.file.size > known.file.size);
        let is_same = if prefix.bytes == 0 || known.has_version(&found.file) && found.id.born.is_some() {
            true
        } else if known.has_version(&found.file) || known.track().is_log && has_grown && prefix.edges.is_some() {
            probe.has_edges(&prefix)?
        } else {
            // Without a creation time, equal contents may be a new delivery that got the inode number of the last one.
            (has_grown || found.id.born.is_some()) && self.has_prefix(prefix, found, probe)? != Some(false)
        };
        if !is_same {
            self.truncated.insert(&known.file.name, found.clone());
        }
        Ok(is_same.then(|| known.clone()))
    }

    fn same_version(&mut self, known: &KnownFile, found: &Found, probe: &Probe<'_>) -> Result<Option<KnownFile>> {
        let is_reported = known.track.is_none() && known.state == FileState::Changed && known.file.name == found.file.name;
        let is_sent_again =
            known.is_gone() && found.id.inode.is_none() && known.track().id.born.is_some() && known.track().id != found.id;
        if !is_reported && (is_sent_again || !known.has_version(&found.file) || !probe.has_edges(&known.prefix())?) {
            return Ok(None);
        }
        let mut row = KnownFile { file: found.file.clone(), ..known.clone() };
        if known.track().id == FileId::default() && known.prefix().bytes > 0 {
            row.track_mut().position.prefix = fingerprint(self.cx, found)?;
        }
        Ok(Some(row))
    }

    fn copy(&mut self, known: &KnownFile, found: &Found, probe: &Probe<'_>) -> Result<Option<KnownFile>> {
        let FilePosition { prefix, resume } = known.track().position;
        let mut row = match self.same_version(known, found, probe)? {
            Some(row) => row,
            None if prefix.bytes == 0 => return Ok(None),
            // Unpacking keeps the modification time.
            None if unpacked(&known.file.name) == found.file.name && known.file.version == found.file.version => {
                let mut row = KnownFile { file: found.file.clone(), ..known.clone() };
                row.track_mut().position.prefix = probe.fingerprint()?;
                return Ok(Some(row));
            }
            None if self.has_prefix(prefix, found, probe)? != Some(false) => known.clone(),
            None => {
                let Some(continues) = probe.unpacks_to(&prefix)? else { return Ok(None) };
                let mut row = KnownFile { file: found.file.clone(), ..known.clone() };
                let can_resume =
                    known.state == FileState::Loaded && matches!(resume, Resume::At(_)) && known.track().writing != Writing::Cut;
                row.track_mut().position.prefix =
                    if continues && can_resume { Fingerprint::default() } else { probe.fingerprint()? };
                if continues && !can_resume && known.state != FileState::Changed {
                    let message = "the file was compressed before its end was loaded, and cannot be resumed".to_owned();
                    self.out.updates.warnings.push(ErrorRow::of_file(&found.file.name, message));
                }
                return Ok(Some(row));
            }
        };
        let mut state = Decoding::Records;
        if let Some(original) = self.truncated.get(known.file.name.as_str())
            && self.cx.framing == super::Framing::Lines
            && known.state == FileState::Loaded
            && found.file.size > prefix.bytes
            && (known.track().is_log || self.cx.probe(original).writers()? == stoa_ingest::internal::Writers::Some)
            && !matches!(resume, Resume::At(at) if at.state == Decoding::Unterminated)
            && probe.head()?.contains(&b'\n')
            && probe.last_character()? != b'\n'
            && !probe.is_compressed()?
        {
            // The writer was within a line. Neither half of it may pass for a record.
            probe.check_unchanged()?;
            (state, row.track_mut().writing) = (Decoding::Unterminated, Writing::Cut);
        }
        self.restart_truncated(known, state);
        Ok(Some(row))
    }

    /// Records what the new contents of a truncated file depend on.
    fn restart_truncated(&mut self, known: &KnownFile, state: Decoding) {
        let needs_header = matches!(known.track().position.resume, Resume::At(at) if at.needs_header);
        let start = RecordPosition { state, needs_header, ..RecordPosition::default() };
        if let Some(original) = self.truncated.get(known.file.name.as_str()).filter(|_| start != RecordPosition::default()) {
            let mut rest = KnownFile::new(original);
            rest.track_mut().position.resume = Resume::At(start);
            self.out.updates.put(rest);
        }
    }

    fn longer(&mut self, known: &KnownFile, found: &Found, probe: &Probe<'_>) -> Result<Option<KnownFile>> {
        let (track, has_grown) = (known.track(), found.file.size > known.file.size);
        let is_longer = if known.is_gone() {
            // An interrupted upload has begun again.
            has_grown && track.is_log && (track.writing == Writing::Open || known.unread(&known.file) > 0)
        } else {
            // An editor may have removed a bad record from the end of a log.
            has_grown || track.writing == Writing::Reopened
        };
        Ok((is_longer && self.has_prefix(known.prefix(), found, probe)? != Some(false)).then(|| known.clone()))
    }

    fn shorter_copy(&mut self, known: &KnownFile, found: &Found, probe: &Probe<'_>) -> Result<Option<KnownFile>> {
        let is_truncated_log = known.track().is_log && known.rows > 0 && self.truncated.contains_key(known.file.name.as_str());
        if !is_truncated_log || found.file.size >= known.prefix().bytes || !probe.has_head(&known.prefix())? {
            return Ok(None);
        }
        probe.check_unchanged()?;
        let mut row = known.clone();
        row.track_mut().position = FilePosition { prefix: probe.fingerprint()?, resume: Resume::AfterLoaded };
        self.restart_truncated(known, Decoding::Records);
        Ok(Some(row))
    }

    /// `missed` are the known files that the previous listing lacked too.
    fn finish(mut self, missed: &BTreeSet<&str>) -> Survey {
        let takes_empty_files = self.cx.source.policy().takes_empty_files;
        let is_later = |found: &Found| self.generations.continues(found, &self.out.listing);
        self.unmatched.retain(|(found, presence)| {
            (*presence == Presence::Listed || is_later(found)) && (found.file.size > 0 || takes_empty_files)
        });
        for (found, presence) in std::mem::take(&mut self.unmatched) {
            // A file that was read without yielding a row can be read again without duplicates.
            let replaced = self.displaced.get(found.file.name.as_str()).filter(|old| old.rows > 0 || old.batch == 0);
            let mut known = match (self.out.updates.put.get(&found.file.name), replaced) {
                (Some(rest), _) => rest.clone(),
                (None, Some(old)) if presence == Presence::Listed => {
                    KnownFile { state: FileState::Changed, rows: old.rows, batch: old.batch, ..KnownFile::new(&found) }
                }
                (None, _) => KnownFile::new(&found),
            };
            known.track_mut().presence = presence;
            self.out.unread.push(Unread { found, known, is_new: true, error: None });
        }
        for mut known in Vec::from_iter(self.missing().filter(|known| missed.contains(known.file.name.as_str())).cloned()) {
            if let (FileState::Loaded, bytes @ 1..) = (known.state, known.unread(&known.file)) {
                self.out.updates.warnings.push(vanished(&known.file.name, bytes));
            }
            known.track_mut().presence = Presence::Gone;
            self.out.updates.put.entry(known.file.name.clone()).or_insert(known);
        }
        self.out
    }
}
