//! The distinct-count sketch of a column. It is most of a footer, so it stays in the file until the optimizer needs it.

use std::ops::Range;
use std::sync::Arc;

use super::file::SegmentFile;
use crate::cache::{Cached, Charged};
use crate::checksum::checksum;
use crate::disk::paged::offset_in;
use crate::index::sketch::Sketch;

#[derive(Clone, Debug)]
pub(crate) enum FooterSketch {
    Built(Sketch),
    /// As it would be stored, which takes a few bytes for a constant.
    Encoded(Vec<u8>),
    /// Bytes of the mapped footer. The checksum detects changes since the footer was verified.
    Stored {
        place: Range<usize>,
        checksum: u64,
        decoded: Arc<Cached<Charged<Sketch>>>,
    },
}

impl FooterSketch {
    /// Refers to a slice of a verified footer.
    pub(super) fn within(footer: &[u8], bytes: &[u8]) -> Option<FooterSketch> {
        let start = offset_in(footer, bytes)?;
        Some(FooterSketch::Stored { place: start..start + bytes.len(), checksum: checksum(bytes), decoded: Arc::default() })
    }

    /// Identifies a stored sketch.
    pub(super) fn identity(&self) -> Option<(&Range<usize>, u64)> {
        if let FooterSketch::Stored { place, checksum, .. } = self { Some((place, *checksum)) } else { None }
    }

    /// `None` if it is not cached, and its bytes in the footer of the `file` are unavailable or damaged.
    pub(super) fn read(&self, file: impl FnOnce() -> Option<Arc<SegmentFile>>) -> Option<Sketch> {
        match self {
            FooterSketch::Built(sketch) => Some(sketch.clone()),
            FooterSketch::Encoded(bytes) => Sketch::from_bytes(bytes),
            FooterSketch::Stored { place, checksum: expected, decoded } => {
                let decode = || {
                    let bytes =
                        Some(file()?.footer().get(place.clone())?.to_vec()).filter(|bytes| checksum(bytes) == *expected)?;
                    let sketch = Sketch::from_bytes(&bytes)?;
                    let bytes = sketch.heap_bytes();
                    Some(Charged::new(sketch, bytes))
                };
                decoded.get_or_try_insert(|| decode().ok_or(())).ok().map(|sketch| Sketch::clone(&sketch))
            }
        }
    }
}
