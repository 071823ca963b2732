//! Tasks and reports as they were released: a slice of a file is the whole file.

use stoa_functions::internal::CastDialect;

use crate::internal::{self, FileSlice};
use crate::{Error, FileVersion, FormatSpec, OffsetRange, Rejected, Result, SkipErrors, SourceSpec, TransformSpec};

/// Everything that a reader needs apart from the definition of the target table.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// The source.
    pub source: SourceSpec,
    /// How records become fields.
    pub format: FormatSpec,
    /// How fields become rows.
    pub transform: TransformSpec,
    /// The errors that reject only their record.
    pub skip: SkipErrors,
    /// The parts to read. Of two rows with the same key, the one in the later slice is newer.
    pub slices: Vec<Slice>,
    /// The value of `pipeline_batch_id()`.
    pub batch_id: u64,
}

/// A part of a batch that one reader reads in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Slice {
    /// A whole file.
    File(FileVersion),
    /// Messages of one Kafka partition.
    Offsets(OffsetRange),
}

/// How much of a slice was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SliceProgress {
    /// The first offset that was not consumed; 0 for a file.
    pub next_offset: i64,
    /// Bytes of the source.
    pub bytes: u64,
    /// Rows that were passed on to the table.
    pub rows: u64,
    /// Records that WHERE excluded.
    pub filtered: u64,
    /// Messages without a value.
    pub tombstones: u64,
}

/// The result of reading slices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// One entry for each slice, in order.
    pub slices: Vec<SliceProgress>,
    /// The skipped records.
    pub rejected: Vec<Rejected>,
}

impl Task {
    pub(super) fn current(self) -> internal::Task {
        let Task { source, format, transform, skip, slices, batch_id } = self;
        let (slices, dialect) = (Slice::all_current(&slices), CastDialect::default());
        internal::Task {
            source,
            format,
            root: vec![],
            stream: internal::StreamSpec::default(),
            transform,
            skip,
            slices,
            batch_id,
            dialect,
        }
    }

    /// Fails if this type cannot express the task.
    pub(super) fn of(task: &internal::Task) -> Result<Task> {
        let internal::Task { source, format, transform, skip, slices, batch_id, .. } = task.clone();
        let slice = |slice| match slice {
            internal::Slice::File(slice) => Slice::File(slice.file),
            internal::Slice::Offsets(range, _) => Slice::Offsets(range),
        };
        let released = Task { source, format, transform, skip, slices: slices.into_iter().map(slice).collect(), batch_id };
        if released.clone().current() == *task {
            Ok(released)
        } else {
            Err(Error::Invalid("invalid pipeline message: it comes from a later release".into()))
        }
    }
}

impl Slice {
    pub(super) fn current(&self) -> internal::Slice {
        match self.clone() {
            Slice::File(file) => internal::Slice::File(FileSlice::whole(file)),
            Slice::Offsets(range) => internal::Slice::Offsets(range, None),
        }
    }

    pub(super) fn all_current(slices: &[Slice]) -> Vec<internal::Slice> {
        slices.iter().map(Slice::current).collect()
    }
}

impl SliceProgress {
    pub(crate) fn current(self) -> internal::SliceProgress {
        let SliceProgress { next_offset, bytes, rows, filtered, tombstones } = self;
        internal::SliceProgress { next_offset, bytes, rows, filtered, tombstones, ..internal::SliceProgress::default() }
    }

    pub(crate) fn of(progress: internal::SliceProgress) -> SliceProgress {
        let internal::SliceProgress { next_offset, bytes, rows, filtered, tombstones, .. } = progress;
        SliceProgress { next_offset, bytes, rows, filtered, tombstones }
    }
}

impl Report {
    pub(super) fn current(self) -> internal::Report {
        internal::Report {
            slices: self.slices.into_iter().map(SliceProgress::current).collect(),
            rejected: self.rejected,
            notices: vec![],
        }
    }

    pub(super) fn of(report: internal::Report) -> Report {
        Report { slices: report.slices.into_iter().map(SliceProgress::of).collect(), rejected: report.rejected }
    }
}
