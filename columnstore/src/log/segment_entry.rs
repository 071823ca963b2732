//! A segment as the manifest and the log name it.

use std::sync::Arc;

use roaring::RoaringBitmap;
use stoa_schema::manifest_capnp::{base_file, segment_entry};

use crate::segment::{FileFingerprint, Segment};
use crate::table::Stored;

#[derive(Clone)]
pub(crate) struct SegmentEntry {
    /// Its own file, whose ID is that of the segment.
    pub(crate) file: FileEntry,
    pub(crate) rows: usize,
    pub(crate) deleted: RoaringBitmap,
    /// The older files of a patched segment, newest first.
    pub(crate) bases: Vec<FileEntry>,
    /// See [`Segment::patched_at`].
    pub(crate) patched_at: u64,
    /// The open segment, if it was just written.
    pub(crate) segment: Option<Arc<Segment>>,
}

#[derive(Clone)]
pub(crate) struct FileEntry {
    pub(crate) id: u64,
    pub(crate) written: FileFingerprint,
    /// Numbers of the file's columns, where they are not those of the table as it is defined.
    pub(crate) columns: Option<Arc<[u32]>>,
    /// The change with this entry adds the file to the directory.
    pub(crate) is_new: bool,
}

impl FileEntry {
    fn of(part: &Segment, is_new: bool) -> FileEntry {
        FileEntry { id: part.id(), written: part.fingerprint(), columns: part.foreign_columns().cloned(), is_new }
    }
}

impl SegmentEntry {
    pub(crate) fn of(segment: &Arc<Segment>, deleted: RoaringBitmap) -> SegmentEntry {
        SegmentEntry {
            file: FileEntry::of(segment, true),
            rows: segment.rows(),
            deleted,
            bases: segment.bases().iter().map(|base| FileEntry::of(base, base.file().is_new())).collect(),
            patched_at: segment.patched_at().unwrap_or(0),
            segment: Some(Arc::clone(segment)),
        }
    }

    pub(crate) fn of_stored(stored: &Stored) -> SegmentEntry {
        SegmentEntry::of(&stored.segment, stored.deleted.as_deref().cloned().unwrap_or_default())
    }

    /// In the order of [`Segment::parts`].
    pub(crate) fn files(&self) -> impl Iterator<Item = &FileEntry> {
        std::iter::once(&self.file).chain(&self.bases)
    }

    /// The entry for copies of its files that have other IDs.
    pub(crate) fn renumbered(mut self, id: impl Fn(u64) -> u64) -> SegmentEntry {
        std::iter::once(&mut self.file).chain(&mut self.bases).for_each(|file| file.id = id(file.id));
        SegmentEntry { segment: None, ..self }
    }

    /// About its size in a message.
    pub(super) fn bytes(&self) -> usize {
        const FILE_BYTES: usize = 128;
        let of_file = |file: &FileEntry| FILE_BYTES + file.columns.as_ref().map_or(0, |numbers| numbers.len() * 4);
        self.deleted.serialized_size() + self.files().map(of_file).sum::<usize>()
    }
}

pub(super) fn fill_list(mut to: capnp::primitive_list::Builder<'_, u32>, numbers: &[u32]) {
    (0..).zip(numbers).for_each(|(at, number)| to.set(at, *number));
}

pub(crate) fn write_entry(from: &SegmentEntry, mut to: segment_entry::Builder<'_>) {
    to.set_id(from.file.id);
    to.set_rows(from.rows as u64);
    to.set_length(from.file.written.length);
    to.set_footer_checksum(from.file.written.footer_checksum);
    if !from.deleted.is_empty() {
        let mut bytes = Vec::with_capacity(from.deleted.serialized_size());
        // Writing to memory does not fail.
        let _ = from.deleted.serialize_into(&mut bytes);
        to.set_deleted(&bytes);
    }
    if let Some(numbers) = &from.file.columns {
        fill_list(to.reborrow().init_columns(numbers.len() as u32), numbers);
    }
    if !from.bases.is_empty() {
        to.set_patched_at(from.patched_at);
        let mut bases = to.init_bases(from.bases.len() as u32);
        (0..).zip(&from.bases).for_each(|(at, base)| write_base(base, bases.reborrow().get(at)));
    }
}

fn write_base(from: &FileEntry, mut to: base_file::Builder<'_>) {
    to.set_id(from.id);
    to.set_length(from.written.length);
    to.set_footer_checksum(from.written.footer_checksum);
    to.set_is_new(from.is_new);
    if let Some(numbers) = &from.columns {
        fill_list(to.init_columns(numbers.len() as u32), numbers);
    }
}

/// The outer error is the message's, the inner one the content's.
pub(crate) fn read_entry(from: segment_entry::Reader<'_>) -> capnp::Result<Result<SegmentEntry, String>> {
    let rows = from.get_rows() as usize;
    if rows == 0 || rows > crate::MAX_SEGMENT_ROWS {
        return Ok(Err(format!("segment {} has {rows} rows", from.get_id())));
    }
    let deleted = match from.get_deleted()? {
        [] => RoaringBitmap::new(),
        bytes => match RoaringBitmap::deserialize_from(bytes) {
            Ok(deleted) if deleted.max().is_none_or(|last| (last as usize) < rows) => deleted,
            _ => return Ok(Err(format!("the deleted rows of segment {} cannot be read", from.get_id()))),
        },
    };
    let written = FileFingerprint { length: from.get_length(), footer_checksum: from.get_footer_checksum() };
    let file = FileEntry { id: from.get_id(), written, columns: read_columns(from.get_columns()?), is_new: true };
    let bases = from.get_bases()?.iter().map(read_base).collect::<capnp::Result<_>>()?;
    Ok(Ok(SegmentEntry { file, rows, deleted, bases, patched_at: from.get_patched_at(), segment: None }))
}

fn read_base(from: base_file::Reader<'_>) -> capnp::Result<FileEntry> {
    let written = FileFingerprint { length: from.get_length(), footer_checksum: from.get_footer_checksum() };
    Ok(FileEntry { id: from.get_id(), written, columns: read_columns(from.get_columns()?), is_new: from.get_is_new() })
}

fn read_columns(numbers: capnp::primitive_list::Reader<'_, u32>) -> Option<Arc<[u32]>> {
    (!numbers.is_empty()).then(|| numbers.iter().collect())
}
