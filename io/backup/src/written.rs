//! Segments that are in a place as they were written.
//!
//! Reading them all to see whether they are whole would cost as much as copying them again. So each backup notes how the store lists the
//! segments that it wrote: a tag of their bytes, or in a folder the time of the file. What is listed otherwise later was touched since.

use std::collections::HashMap;

use object_store::ObjectMeta;
use stoa_columnstore::BackupSource;

use super::{Place, Result};

/// The folder of the notes, one for each file name of backups: nodes that write different ones do not meet.
const WRITTEN: &str = "written";

/// A segment as the store lists it.
pub(crate) struct Listed {
    pub length: u64,
    /// Another one after every change.
    pub mark: String,
}

impl Place<'_> {
    /// The segments that are there, by their names.
    pub(crate) fn segments(&self) -> Result<HashMap<String, Listed>> {
        let listed = |found: ObjectMeta| {
            let time = || found.last_modified.timestamp_micros().to_string();
            // A folder's tag has the number of the file in it, which is not the same on every node.
            let mark = found.e_tag.clone().filter(|_| self.client.folder.is_none()).unwrap_or_else(time);
            Some((found.location.filename()?.to_owned(), Listed { length: found.size, mark }))
        };
        Ok(self.list("segments")?.into_iter().filter_map(listed).collect())
    }

    /// How the store listed segments when they were written, by their names.
    pub(crate) fn written(&self, file: &str) -> Result<HashMap<String, String>> {
        let text = self.get(&self.path(&[WRITTEN, file]))?.unwrap_or_default();
        let line = |line: &str| line.split_once(' ').map(|(name, mark)| (name.to_owned(), mark.to_owned()));
        Ok(String::from_utf8_lossy(&text).lines().filter_map(line).collect())
    }

    fn write_written<'b>(&self, file: &str, all: impl Iterator<Item = (&'b str, &'b str)>) -> Result<()> {
        let text: String = all.map(|(name, mark)| format!("{name} {mark}\n")).collect();
        self.put(&self.path(&[WRITTEN, file]), text.as_bytes())
    }

    /// Notes how the segments of a state are listed that was copied; `known`: what was noted before.
    pub(crate) fn note_written(&self, file: &str, known: &HashMap<String, String>, source: &BackupSource) -> Result<()> {
        let now = self.segments()?;
        let own: HashMap<String, u64> = source.files().map(|segment| (segment.name, segment.length)).collect();
        let is_whole = |(name, listed): &(&String, &Listed)| match own.get(*name) {
            Some(length) => listed.length == *length,
            None => known.get(*name) == Some(&listed.mark),
        };
        self.write_written(file, now.iter().filter(is_whole).map(|(name, listed)| (name.as_str(), listed.mark.as_str())))
    }

    /// Has the next backup copy a segment again, whose bytes are wrong although the store lists it as before.
    pub(crate) fn forget_written(&self, segment: &str) -> Result<()> {
        for note in self.list(WRITTEN)? {
            let Some(file) = note.location.filename() else { continue };
            let known = self.written(file)?;
            if known.contains_key(segment) {
                let others = known.iter().filter(|(name, _)| *name != segment);
                self.write_written(file, others.map(|(name, mark)| (name.as_str(), mark.as_str())))?;
            }
        }
        Ok(())
    }
}
