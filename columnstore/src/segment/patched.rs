//! Patched segments: those whose own file has only some columns, and that read the others from the files of older segments.
//!
//! All files of a segment have the same rows in the same order. The oldest is its *root*, and segments with the same root are
//! *siblings*. A file is deleted with the last segment that uses it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use super::Segment;
use super::stored::StoredSegment;

/// How a segment shares files with others.
#[derive(Default)]
pub(super) enum Sharing {
    /// It has one file, or none.
    #[default]
    Whole,
    Patched(Box<Patch>),
    /// It stands for one older file of a patched segment, which reads these ordinals from it.
    Base(Box<[bool]>),
}

pub(super) struct Patch {
    /// The older files, newest first.
    bases: Vec<Arc<Segment>>,
    /// By ordinal, the base that has the column.
    owners: Vec<Option<usize>>,
    /// When the first value in the bases was replaced, in seconds since the Unix epoch.
    since: u64,
}

fn now() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

impl Segment {
    /// Makes it read the columns that its file lacks from the own files of other segments, newest first.
    pub(crate) fn with_bases<'a>(mut self, files: impl IntoIterator<Item = &'a Segment>, since: u64) -> Segment {
        let (mut bases, mut owners) = (Vec::new(), vec![None; self.ordinals()]);
        for file in files {
            let mut base = file.own_file_as(&self.def);
            let supplies = |at: usize| owners[at].is_none() && self.place(at).is_err() && base.place(at).is_ok();
            let supplied: Box<[bool]> = (0..owners.len()).map(supplies).collect();
            owners.iter_mut().zip(&supplied).filter(|(_, is)| **is).for_each(|(owner, _)| *owner = Some(bases.len()));
            base.sharing = Sharing::Base(supplied);
            base.stored.is_shared.store(true, Ordering::SeqCst);
            bases.push(Arc::new(base));
        }
        let Some(root) = bases.last() else { return self };
        if let Some(stored) = Arc::get_mut(&mut self.stored) {
            // One hold then keeps the columns of all files.
            stored.cached = root.stored.cached.clone();
        }
        self.sharing = Sharing::Patched(Box::new(Patch { bases, owners, since }));
        self
    }

    /// Makes a new file of some columns the newer version of a segment. Files from which no column is read are left out.
    pub(crate) fn patching(self, older: &Segment) -> Segment {
        let is_read = |file: &&Segment| older.columns_of_file(file.id()).any(|at| self.place(at).is_err());
        let files = Vec::from_iter(std::iter::once(older).chain(older.bases().iter().map(Arc::as_ref)).filter(is_read));
        self.with_bases(files, older.patched_at().unwrap_or_else(now))
    }

    /// Its older files, newest first, each as a segment.
    pub(crate) fn bases(&self) -> &[Arc<Segment>] {
        if let Sharing::Patched(patch) = &self.sharing { &patch.bases } else { &[] }
    }

    /// Itself and its bases. Whatever concerns files and their indexes applies to each of these.
    pub(crate) fn parts(self: &Arc<Self>) -> impl Iterator<Item = &Arc<Segment>> {
        std::iter::once(self).chain(self.bases())
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &StoredSegment> {
        std::iter::once(self.file()).chain(self.bases().iter().map(|base| base.file()))
    }

    pub(crate) fn root(&self) -> &Segment {
        self.bases().last().map_or(self, Arc::as_ref)
    }

    /// When the first value in its bases was replaced, in seconds since the Unix epoch.
    pub(crate) fn patched_at(&self) -> Option<u64> {
        if let Sharing::Patched(patch) = &self.sharing { Some(patch.since) } else { None }
    }

    /// For how long its files have held replaced values.
    pub(crate) fn patch_age(&self) -> Option<Duration> {
        self.patched_at().map(|since| Duration::from_secs(now().saturating_sub(since)))
    }

    /// The part that has a column.
    pub(super) fn owner(&self, ordinal: usize) -> &Segment {
        let Sharing::Patched(patch) = &self.sharing else { return self };
        patch.owners.get(ordinal).copied().flatten().map_or(self, |at| &patch.bases[at])
    }

    /// The ID of the file that has a column; `None` if the column was added later.
    pub(crate) fn file_of(&self, ordinal: usize) -> Option<u64> {
        let owner = self.owner(ordinal);
        owner.place(ordinal).is_ok().then(|| owner.id())
    }

    /// The ordinals that it reads from the file with an ID.
    pub(crate) fn columns_of_file(&self, id: u64) -> impl Iterator<Item = usize> {
        (0..self.ordinals()).filter(move |at| self.file_of(*at) == Some(id))
    }

    /// The part that stores the indexes on some columns: a base that has all of them, so that a patch of others rebuilds nothing.
    pub(super) fn index_part(&self, columns: &[u32]) -> &Segment {
        self.bases().iter().find(|base| base.stores_index_on(columns)).map_or(self, Arc::as_ref)
    }

    pub(super) fn stores_index_on(&self, columns: &[u32]) -> bool {
        match &self.sharing {
            Sharing::Whole => true,
            Sharing::Patched(patch) => !patch.bases.iter().any(|base| base.stores_index_on(columns)),
            Sharing::Base(supplied) => columns.iter().all(|at| supplied.get(*at as usize) == Some(&true)),
        }
    }
}

impl StoredSegment {
    /// Whether a patched segment has ever used it as a base.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::SeqCst)
    }

    /// Whether this process wrote it and no record has added it yet.
    pub(crate) fn is_new(&self) -> bool {
        self.is_new.load(Ordering::Relaxed)
    }

    /// Whether the file is known to be gone. This is not reported as damage.
    pub(crate) fn is_missing(&self) -> bool {
        let is_gone = |error: std::io::Error| error.kind() == std::io::ErrorKind::NotFound;
        self.current().is_none() && self.home().is_some_and(|home| home.disk.length(&self.path).is_err_and(is_gone))
    }
}
