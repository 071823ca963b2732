//! The source of a scan as the `revision` of its message. No stored table reaches the reserved values.

use crate::ScanSource;

/// The encoding of [`ScanSource::Coordinator`].
pub const EXTERNAL: u64 = u64::MAX;

/// The encoding of [`ScanSource::LeafFiles`].
pub const ON_LEAVES: u64 = u64::MAX - 1;

impl ScanSource {
    pub(crate) fn decode(revision: u64) -> ScanSource {
        match revision {
            0 => ScanSource::Latest,
            EXTERNAL => ScanSource::Coordinator,
            ON_LEAVES => ScanSource::LeafFiles,
            revision => ScanSource::Stored { revision },
        }
    }

    /// The value of [`crate::Scan::revision`].
    #[must_use]
    pub fn encode(self) -> u64 {
        match self {
            ScanSource::Latest => 0,
            ScanSource::Coordinator => EXTERNAL,
            ScanSource::LeafFiles => ON_LEAVES,
            ScanSource::Stored { revision } => revision,
        }
    }
}
