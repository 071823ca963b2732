//! Writes patched segments: newer versions of a segment that have a file for the changed columns, and share those of the others.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::compute::interleave;
use rayon::prelude::*;
use stoa_scheduler::step;

use super::Database;
use super::new_segments::{Contents, write_synced};
use crate::Result;
use crate::definition::TableDef;
use crate::disk::reserve::Purpose;
use crate::segment::Segment;
use crate::table::Table;
use crate::version::VERSION_5;

/// The most files of a segment. Each costs a mapping and a footer.
const MAX_FILES: usize = 8;
/// A column is held as it was, as it becomes and as it is encoded.
const COPIES: u64 = 3;
/// Per row and column: its source while it is interleaved, and a string view.
const SCRATCH_BYTES: u64 = 32;

/// New values for some rows of a column.
pub(super) struct Overlay<'a> {
    /// Distinct positions in the segment, one for each value.
    pub rows: &'a [u32],
    pub values: ArrayRef,
}

/// Returns the overlays of the column with an ordinal.
pub(super) type Overlays<'a> = dyn Fn(u32) -> Result<Vec<Overlay<'a>>> + Sync + 'a;

/// The ordinals in the file that patches these. They include those of the smallest earlier patch if there would be too many files.
fn written_columns(segment: &Segment, changed: &[u32]) -> Vec<u32> {
    let kept = |id: u64| segment.columns_of_file(id).map(|at| at as u32).filter(|at| !changed.contains(at));
    let parts = std::iter::once(segment).chain(segment.bases().iter().map(Arc::as_ref));
    let read = Vec::from_iter(parts.filter(|part| kept(part.id()).next().is_some()));
    let absorbed = read[..read.len().saturating_sub(1)].iter().min_by_key(|part| part.fingerprint().length);
    let absorbed = absorbed.filter(|_| read.len() >= MAX_FILES).into_iter().flat_map(|part| kept(part.id()));
    let mut written = Vec::from_iter(changed.iter().copied().chain(absorbed));
    written.sort_unstable();
    written
}

fn raw_bytes(segment: &Segment, ordinals: impl IntoIterator<Item = u32>) -> Result<u64> {
    ordinals.into_iter().try_fold(0u64, |sum, at| Ok(sum.saturating_add(segment.sizes(at as usize)?.0)))
}

/// The peak memory of patching some columns with values of about their present size.
pub(super) fn peak_bytes(segment: &Segment, changed: &[u32]) -> Result<u64> {
    let written = written_columns(segment, changed);
    let scratch = (written.len() * segment.rows()) as u64 * SCRATCH_BYTES;
    Ok(raw_bytes(segment, written)?.saturating_mul(COPIES).saturating_add(scratch))
}

/// Whether a patch of some columns is possible, and writes `margin` bytes less than rewriting a number of the segment's rows does.
pub(super) fn pays(
    database: &Database,
    def: &TableDef,
    segment: &Segment,
    changed: &[u32],
    rows: u64,
    margin: u64,
) -> Result<bool> {
    // A patch keeps rows in their order and partition, and their keys are not checked.
    let mut keys = def.sort_key.iter().chain(&def.shard_key).chain(def.unique_keys.iter().flat_map(|key| &key.columns));
    if changed.is_empty() || database.writable_version() < VERSION_5 || keys.any(|at| changed.contains(at)) {
        return Ok(false);
    }
    let all = u128::from(raw_bytes(segment, 0..def.columns.len() as u32)?) * u128::from(rows) / segment.rows() as u128;
    Ok(all > u128::from(margin) && all - u128::from(margin) > u128::from(raw_bytes(segment, changed.iter().copied())?))
}

/// Writes a segment that has the rows of `older`, with other values in the `changed` columns. It is durable when this returns, and
/// its file is deleted on drop unless it is committed.
pub(super) fn write(
    database: &Database,
    (table, partition): (&Table, usize),
    older: &Segment,
    changed: &[u32],
    overlays: &Overlays<'_>,
) -> Result<Arc<Segment>> {
    let ordinals = written_columns(older, changed);
    let column = |at: &u32| step(|| overlaid(older, *at, &if changed.contains(at) { overlays(*at)? } else { vec![] }));
    let columns = older.checked_scan(|| ordinals.par_iter().map(column).collect::<Result<Vec<_>>>())?;
    let rows = columns.first().map_or(0, arrow::array::Array::len);
    let contents = Contents { rows, column: &|at| Ok(columns[at].clone()), patched: Some((older, &ordinals)) };
    let segment = write_synced(database, (table, partition), contents, Purpose::Growth)?;
    if database.options.fsync {
        database.sync_partition(table.id, partition).map_err(|error| database.explain_write_error(error))?;
    }
    drop(columns);
    // After a failure the background build tries again.
    let _ = segment.index_files().build();
    Ok(segment)
}

fn overlaid(segment: &Segment, ordinal: u32, overlays: &[Overlay<'_>]) -> Result<ArrayRef> {
    if let [all] = overlays
        && all.rows.len() == segment.rows()
        && all.rows.is_sorted()
    {
        return Ok(Arc::clone(&all.values));
    }
    let old = segment.values(ordinal as usize, 0, segment.rows(), None)?;
    let mut sources = Vec::from_iter((0..segment.rows()).map(|row| (0, row)));
    for (source, overlay) in (1..).zip(overlays) {
        overlay.rows.iter().enumerate().for_each(|(at, row)| sources[*row as usize] = (source, at));
    }
    let arrays: Vec<&dyn Array> = std::iter::once(&*old).chain(overlays.iter().map(|overlay| &*overlay.values)).collect();
    Ok(interleave(&arrays, &sources)?)
}
