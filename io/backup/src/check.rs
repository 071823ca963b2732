//! Whether backups can be restored: every file that they need is there, and is what it was.

use std::collections::HashMap;

use stoa_columnstore::{BackupContents, BackupSegment};

use super::written::Listed;
use super::{Place, Result};

/// A file of a place that is missing or damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The file, from the place on.
    pub file: String,
    /// What is wrong with it.
    pub what: String,
}

impl Place<'_> {
    /// Reads everything that a backup needs whose manifests are these files. `seen` has the segments that were read already, with what is
    /// wrong with them. A segment at a time is in the folder for temporary files.
    ///
    /// # Errors
    /// If the place cannot be read, or there is no room; [`Error::Cancelled`]. Damage is no error.
    pub fn check(&self, backup: &str, files: &[String], seen: &mut HashMap<String, Option<String>>) -> Result<Vec<Damage>> {
        let scratch = tempfile::tempdir().map_err(|e| self.failed(format!("cannot create a temporary directory: {e}")))?;
        let (there, mut damages) = (self.segments()?, Vec::new());
        for file in files {
            let mut damaged = |what: String| damages.push(Damage { file: format!("backups/{backup}/{file}"), what });
            let Some(manifest) = self.read(backup, file)? else {
                damaged("it is missing".into());
                continue;
            };
            let contents = match BackupContents::read(&manifest, scratch.path()) {
                Ok(contents) => contents,
                Err(stoa_columnstore::Error::Corrupt { what, .. }) => {
                    damaged(what);
                    continue;
                }
                Err(other) => return Err(other.into()),
            };
            for segment in contents.segments {
                let name = segment.name();
                if !seen.contains_key(&name) {
                    seen.insert(name.clone(), self.check_segment(segment, &there)?);
                }
                if let Some(Some(what)) = seen.get(&name) {
                    damages.push(Damage { file: format!("segments/{name}"), what: what.clone() });
                }
            }
        }
        Ok(damages)
    }

    /// What is wrong with a segment, if anything is.
    fn check_segment(&self, segment: BackupSegment, there: &HashMap<String, Listed>) -> Result<Option<String>> {
        let (name, length) = (segment.name(), segment.length());
        match there.get(&name) {
            Some(found) if found.length == length => {}
            Some(found) => return Ok(Some(format!("it has {} bytes instead of {length}", found.length))),
            None => return Ok(Some("it is missing".into())),
        }
        match self.fetching(|fetch| segment.check(fetch))? {
            Ok(()) => Ok(None),
            Err(stoa_columnstore::Error::Corrupt { what, .. }) => {
                self.forget_written(&name)?;
                Ok(Some(what))
            }
            Err(other) => Err(other.into()),
        }
    }
}
