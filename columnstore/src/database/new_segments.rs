//! Writes the files of new segments, which are deleted on drop unless a commit adds them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::{Array, ArrayRef};

use super::{Database, staging};
use crate::definition::TableDef;
use crate::disk::DiskFile;
use crate::disk::reserve::Purpose;
use crate::error::io_error;
use crate::segment::{Claim, ColumnSource, Segment, SegmentFormat, build_segment};
use crate::table::Table;
use crate::table::address::SEGMENTS;
use crate::values::sizes::pieces;
use crate::{Error, MAX_SEGMENT_ROWS, Result};

/// The values of a new segment's file.
#[derive(Clone, Copy)]
pub(crate) struct Contents<'a> {
    pub rows: usize,
    /// Columns that an index has are requested more than once.
    pub column: ColumnSource<'a>,
    /// If they are only some columns: the segment that has the others, and their ordinals.
    pub patched: Option<(&'a Segment, &'a [u32])>,
}

/// Writes and syncs the file of a segment, but not its folder.
pub(super) fn write_synced(
    database: &Database,
    (table, partition): (&Table, usize),
    contents: Contents<'_>,
    purpose: Purpose,
) -> Result<Arc<Segment>> {
    let built = database.build_segment(&table.def, database.new_segment(table.id, partition)?, contents, purpose);
    let (segment, file) = built.map_err(|error| database.explain_write_error(error))?;
    if database.options.fsync {
        file.sync().map_err(io_error(segment.path()))?;
    }
    Ok(segment)
}

impl Database {
    /// Writes rows as segments, durable when this returns. Their files are deleted on drop unless they are committed. Also
    /// returns the first row of each.
    pub(super) fn write_segments(
        &self,
        table: &Table,
        partition: usize,
        columns: &[ArrayRef],
        purpose: Purpose,
    ) -> Result<(Vec<Arc<Segment>>, Vec<usize>)> {
        let pieces = pieces(columns, self.options.segment_rows.min(MAX_SEGMENT_ROWS), self.options.segment_bytes);
        let mut segments = Vec::with_capacity(pieces.len());
        for rows in &pieces {
            let contents =
                Contents { rows: rows.len(), column: &|at| Ok(columns[at].slice(rows.start, rows.len())), patched: None };
            segments.push(write_synced(self, (table, partition), contents, purpose)?);
        }
        if self.options.fsync && !segments.is_empty() {
            self.sync_partition(table.id, partition).map_err(|error| self.explain_write_error(error))?;
        }
        Ok((segments, pieces.iter().map(|rows| rows.start).collect()))
    }

    /// Makes an I/O error retryable if this copy is no longer the master: a move may have deleted its folder.
    pub(crate) fn explain_write_error(&self, error: Error) -> Error {
        match error {
            Error::Io { .. } => self.check_master(&self.head.lock()).err().unwrap_or(error),
            other => other,
        }
    }

    /// The id and path of a new segment, whose folder exists.
    pub(crate) fn new_segment(&self, table: u64, partition: usize) -> Result<(u64, Claim)> {
        // A former master must not use the IDs of its successor, or recreate its folder after a move.
        let head = self.head.lock();
        self.check_master(&head)?;
        let id = self.next_segment_id.fetch_add(1, Ordering::Relaxed);
        let claim = self.files.claims.claim(self.files.segment_path(table, partition, id));
        drop(head);
        if id >= SEGMENTS {
            // Its row addresses would collide with others.
            let what = format!("{} has exhausted its {SEGMENTS} segment IDs", self.root().display());
            return Err(Error::Invalid(format!("{what}: load its tables into a new data directory")));
        }
        let folder = self.files.partition_folder(table, partition);
        self.files.disk.create_folder(&folder).map_err(io_error(&folder))?;
        Ok((id, claim))
    }

    /// Writes a segment, whose file is deleted on drop unless it is committed. The file is not synced yet.
    pub(crate) fn build_segment(
        &self,
        def: &Arc<TableDef>,
        (id, claim): (u64, Claim),
        Contents { rows, column, patched }: Contents<'_>,
        purpose: Purpose,
    ) -> Result<(Arc<Segment>, Box<dyn DiskFile>)> {
        let disk = &self.files.disk_for(purpose.max(super::headroom::of_rows(def)));
        let format =
            SegmentFormat { version: self.writable_version(), always_shred: self.options.eager_maintenance, plain_binary: false };
        let (path, held) = (claim.path.clone(), claim.hold()?);
        let ordinals = patched.map(|(_, ordinals)| ordinals.iter().map(|at| *at as usize));
        let some = ordinals.clone().map(|ordinals| Vec::from_iter(ordinals.map(|at| def.columns[at].clone())));
        let built =
            build_segment(&**disk, &path, some.as_ref().unwrap_or(&def.columns), rows, column, format).inspect_err(|_| {
                let _ = disk.remove(&path);
            })?;
        let all = def.column_numbers();
        let numbers: Option<Arc<[u32]>> = ordinals.map(|ordinals| ordinals.map(|at| all[at]).collect());
        let segment = Segment::new(self.files.segment_disk(), id, rows, path, built.written, def, numbers.as_ref());
        let segment = Arc::new(if let Some((older, _)) = patched { segment.patching(older) } else { segment });
        drop(held);
        segment.own_file(claim);
        self.files.upgrade_to(built.version, self.options.fsync)?;
        staging::announce(self, &segment);
        if patched.is_none() {
            segment.index_files().write(column);
        }
        Ok((segment, built.file))
    }

    /// The highest format version that every possible replica can read.
    pub(crate) fn writable_version(&self) -> u32 {
        self.options.clock.as_ref().map_or(crate::FORMAT_VERSION, |clock| clock.shared_version())
    }

    /// Syncs the folders of a partition, which makes the names of its segments durable.
    pub(crate) fn sync_partition(&self, table: u64, partition: usize) -> Result<()> {
        let folders = super::copy::unsynced_folders(self, table, partition);
        folders.iter().try_for_each(|folder| self.files.disk.sync_folder(folder).map_err(io_error(folder)))
    }
}
