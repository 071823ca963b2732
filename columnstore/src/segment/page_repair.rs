//! Read repair for damage that is found after a column was opened, on the first use of a page.

use std::sync::Arc;

use super::Segment;
use super::file::Blob;
use super::opened::Opened;
use crate::Error;
use crate::disk::paged::Repair;
use crate::error::corrupt;

impl Segment {
    /// Replaces a blob of a column in this opening of the file. It does not keep the segment alive, which owns the column.
    pub(super) fn page_repair(&self, opened: &Opened, ordinal: usize, blob: Blob) -> Repair {
        let (stored, name) = (Arc::downgrade(&self.stored), self.def.columns[ordinal].name.clone());
        let opening = self.stored.openings().take_while(|own| !std::ptr::eq(*own, opened)).count();
        Box::new(move |damage| {
            let stored =
                stored.upgrade().ok_or_else(|| Error::Unreadable(format!("column '{name}' of a removed segment: {damage}")))?;
            let named = |damage: &str| corrupt(&stored.path, &format!("column '{name}': {damage}"));
            let failed = stored.openings().nth(opening);
            // A read error explains the mismatch.
            let unreadable =
                failed.and_then(|failed| failed.file.check(&stored.path, &(blob.offset..blob.offset + blob.length)).err());
            let healthy = stored.recover(failed, unreadable.unwrap_or_else(|| named(damage)))?;
            healthy.lend();
            stored.compare_stamp_if_needed(healthy);
            healthy.file.pin(&stored.path)?.blob(blob, "its data").map_err(|damage| named(&damage))
        })
    }
}
