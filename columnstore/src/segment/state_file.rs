//! The file with the state of a materialized view for one segment; see docs/development/format.md.
//!
//! ```text
//! groups (a segment file) | their definition | deleted base rows | skip reason | trailer
//! ```

use std::path::Path;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use roaring::RoaringBitmap;

use super::opened::{Opened, Origin};
use super::sort::sorted;
use super::{FileFingerprint, Segment, SegmentDisk, SegmentFormat, build_segment};
use crate::checksum::checksum;
use crate::definition::codec::{decode_definition, encode_definition};
use crate::definition::{ColumnDef, TableDef};
use crate::disk::Disk;
use crate::error::{corrupt, io_error};
use crate::options::integrity::Integrity;
use crate::{Error, Result};

/// The 64-bit words of the trailer: the key, the fingerprint of the groups, two lengths and the checksum.
const TRAILER_WORDS: usize = 6;
const WORD: usize = size_of::<u64>();

/// The partial aggregates of a materialized view for one segment.
pub struct ViewState {
    /// A row for each group, sorted by the keys. `None`: there are no groups.
    pub groups: Option<Arc<Segment>>,
    /// The definition of `groups`.
    pub def: Arc<TableDef>,
    /// The rows of the base segment that are left out, because they were deleted when it was built.
    pub deleted: Option<Arc<RoaringBitmap>>,
}

/// What is written to a state file.
pub(crate) enum NewState {
    Groups(Box<TableDef>, Vec<ArrayRef>),
    /// Why the segment has no state.
    Skipped(String),
}

impl NewState {
    /// Groups whose first `keys` columns are their keys. They are skipped if they cannot be stored.
    pub(crate) fn of_groups(columns: Vec<ColumnDef>, keys: usize, values: Vec<ArrayRef>) -> NewState {
        // Readers go by position, and names must be unique.
        let named = |(at, column): (usize, ColumnDef)| ColumnDef { name: format!("c{at}"), ..column };
        let columns: Vec<ColumnDef> = columns.into_iter().enumerate().map(named).collect();
        let sort_key = (0..keys.min(columns.len())).filter(|at| !columns[*at].ty.is_nested()).map(|at| at as u32).collect();
        let def = TableDef { name: "state".into(), columns, sort_key, ..TableDef::default() };
        let fits = values.iter().map(Array::data_type).eq(def.columns.iter().map(|column| &column.ty))
            && values.iter().all(|column| column.len() == values[0].len());
        match def.check() {
            Ok(()) if fits => NewState::Groups(Box::new(def), values),
            Ok(()) => NewState::Skipped("internal error: the groups do not match their column types".into()),
            Err(error) => NewState::Skipped(error.to_string()),
        }
    }

    /// Creates the file, without syncing it.
    pub(super) fn write(self, disk: &dyn Disk, path: &Path, key: u64, deleted: Option<&RoaringBitmap>) -> Result<()> {
        let (mut tail, reason) = match &self {
            NewState::Groups(def, _) => (encode_definition(def), String::new()),
            NewState::Skipped(reason) => (Vec::new(), reason.clone()),
        };
        let (file, groups) = match self {
            NewState::Groups(def, values) if values.iter().any(|column| !column.is_empty()) => {
                let format = SegmentFormat { version: crate::version::BASE_VERSION, always_shred: false, plain_binary: true };
                let (columns, _) = sorted(values, &def)?;
                let built = build_segment(disk, path, &def.columns, columns[0].len(), &|at| Ok(columns[at].clone()), format)?;
                (built.file, built.written)
            }
            _ => (disk.create(path).map_err(io_error(path))?, FileFingerprint::default()),
        };
        let definition = tail.len() as u64;
        if let Some(deleted) = deleted {
            deleted.serialize_into(&mut tail).map_err(io_error(path))?;
        }
        let words = [key, groups.length, groups.footer_checksum, definition, tail.len() as u64 - definition];
        tail.extend(reason.bytes().chain(words.into_iter().flat_map(u64::to_le_bytes)));
        let sum = checksum(&tail);
        tail.extend(sum.to_le_bytes());
        file.append(&tail).map_err(io_error(path))
    }
}

/// The part of a file after the groups.
struct Tail {
    groups: FileFingerprint,
    /// `Err`: the skip reason.
    def: std::result::Result<TableDef, String>,
    deleted: Option<Arc<RoaringBitmap>>,
}

impl Tail {
    /// `None` if it is damaged or has another key.
    fn decode(file: &[u8], expected_key: u64) -> Option<Tail> {
        let trailer = file.last_chunk::<{ TRAILER_WORDS * WORD }>()?;
        let words: [u64; TRAILER_WORDS] =
            std::array::from_fn(|at| trailer[at * WORD..].first_chunk().copied().map_or(0, u64::from_le_bytes));
        let [key, length, footer_checksum, definition, deleted, sum] = words;
        // A copy cannot change after it is verified.
        let tail = file.get(usize::try_from(length).ok()?..file.len() - WORD).filter(|_| key == expected_key)?.to_vec();
        if checksum(&tail) != sum {
            return None;
        }
        let body = &tail[..tail.len().checked_sub(trailer.len() - WORD)?];
        let (definition, rest) = body.split_at_checked(usize::try_from(definition).ok()?)?;
        let (deleted, reason) = rest.split_at_checked(usize::try_from(deleted).ok()?)?;
        let def = match definition {
            [] => Err(String::from_utf8_lossy(reason).into_owned()),
            bytes => Ok(TableDef { partitions: 1, ..decode_definition(bytes).ok()? }),
        };
        let deleted = if deleted.is_empty() { None } else { Some(Arc::new(RoaringBitmap::deserialize_from(deleted).ok()?)) };
        Some(Tail { groups: FileFingerprint { length, footer_checksum }, def, deleted })
    }
}

/// An open state file.
pub(crate) struct StateFile {
    /// `Err`: why the segment was skipped.
    pub(crate) state: std::result::Result<Arc<ViewState>, String>,
    /// The deleted rows of the base segment at the time of the build.
    pub(crate) deleted: Option<Arc<RoaringBitmap>>,
    pub(crate) bytes: u64,
}

impl StateFile {
    /// Opens a state of segment `id` and verifies every byte. It shares the memory of `deleted` if it has an equal bitmap.
    pub(super) fn open(
        home: &SegmentDisk,
        id: u64,
        path: &Path,
        key: u64,
        deleted: Option<&Arc<RoaringBitmap>>,
    ) -> Result<StateFile> {
        let stamp = home.disk.stamp(path);
        let mut file = home.disk.map(path).map_err(io_error(path))?;
        let bytes = file.bytes.len() as u64;
        let tail = Tail::decode(&file.bytes, key).ok_or_else(|| corrupt(path, "it does not match its checksum or key"))?;
        let deleted = if tail.deleted.as_ref() == deleted { deleted.cloned() } else { tail.deleted };
        let def = match tail.def {
            Ok(def) => Arc::new(def),
            Err(reason) => return Ok(StateFile { state: Err(reason), deleted, bytes }),
        };
        let written = tail.groups;
        let open_groups = || {
            file.bytes = file.bytes.slice_with_length(0, written.length as usize);
            let opened = Opened::new(path, file, written, Some(Origin { disk: &home.disk, stamp }))?;
            opened.verify(path)?;
            // With an `Integrity` of its own, its damage is neither reported as the table's nor repaired from other copies.
            let disk = SegmentDisk { integrity: Integrity::default(), indexer: None, ..home.clone() };
            let segment = Segment::new(disk, id, opened.rows as usize, path.to_path_buf(), written, &def, None);
            segment.stored.push(opened);
            Ok::<_, Error>(Arc::new(segment))
        };
        let groups = (written.length > 0).then(open_groups).transpose()?;
        Ok(StateFile { state: Ok(Arc::new(ViewState { groups, def, deleted: deleted.clone() })), deleted, bytes })
    }

    /// To be called before the file is replaced or removed, once no further reader can get this. Present readers keep its bytes.
    pub(super) fn keep_for_readers(self: &Arc<Self>) {
        let Ok(state) = &self.state else { return };
        let Some(groups) = &state.groups else { return };
        // A reader gets each of these from the one before.
        let is_read = Arc::strong_count(self) > 1 || Arc::strong_count(state) > 1 || Arc::strong_count(groups) > 1;
        if let Some(opened) = groups.stored.current().filter(|_| is_read) {
            // After a failure they find the state damaged.
            let _ = opened.file.keep(groups.path());
        }
    }

    /// Whether no read has failed, and the mapping has not changed since it was verified.
    pub(super) fn is_intact(&self) -> bool {
        let Some(groups) = self.state.as_ref().ok().and_then(|state| state.groups.as_ref()) else { return true };
        let is_unchanged = |opened: &Opened| !(0..opened.columns()).any(|at| opened.is_changed(at));
        groups.begin_lookup() && !groups.stored.is_damaged() && groups.stored.current().is_some_and(is_unchanged)
    }
}
