//! Uploads the segment files of backups and archives. An object appears only after the bytes read for it are confirmed, because it may
//! replace one that earlier backups need.

use object_store::path::Path;
use stoa_columnstore::VerifiedFile;

use crate::objects::SMALL_AT_ONCE;
use crate::{Place, Result};

/// Segments up to this size are uploaded several at a time. One by one, the latency of a store could keep an archive from catching up.
const SMALL_SEGMENT: usize = 1 << 20;

/// Segments on their way to a place. They are all there only after [`SegmentUploads::flush`].
pub(crate) struct SegmentUploads<'a, 'p> {
    place: &'a Place<'p>,
    small: Vec<(Path, Vec<u8>)>,
}

impl<'a, 'p> SegmentUploads<'a, 'p> {
    pub fn new(place: &'a Place<'p>) -> Self {
        SegmentUploads { place, small: Vec::new() }
    }

    pub fn push(&mut self, name: &str, file: &VerifiedFile) -> Result<()> {
        let (path, mut left) = (self.place.path(&["segments", name]), file.bytes());
        let length = left.len();
        let mut next = |wanted: u64| -> Result<Vec<u8>> {
            let part = left.split_off(..left.len().min(wanted as usize)).unwrap_or_default().to_vec();
            if left.is_empty() {
                file.confirm()?;
            }
            Ok(part)
        };
        if length > SMALL_SEGMENT {
            return self.place.upload(&path, length as u64, &mut next);
        }
        self.small.push((path, next(length as u64)?));
        if self.small.len() == SMALL_AT_ONCE { self.flush() } else { Ok(()) }
    }

    pub fn flush(&mut self) -> Result<()> {
        self.place.put_all(std::mem::take(&mut self.small))
    }
}
