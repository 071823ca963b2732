//! Whether backups can be restored: every file that they need is there, and is what it was.

use std::collections::HashMap;
use std::io::Write as _;

use stoa_columnstore::internal::verify_backup_file;
use stoa_columnstore::{BackupContents, FileFingerprint};

use super::{Error, Place, Result};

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
        let mut damages = Vec::new();
        for file in files {
            let mut damaged = |what: String| damages.push(Damage { file: format!("backups/{backup}/{file}"), what });
            let Some(manifest) = self.read(backup, file)? else {
                damaged("it is missing".into());
                continue;
            };
            let contents = match BackupContents::read(&manifest, std::path::Path::new("")) {
                Ok(contents) => contents,
                Err(stoa_columnstore::Error::Corrupt { what, .. }) => {
                    damaged(what);
                    continue;
                }
                Err(other) => return Err(other.into()),
            };
            for segment in contents.segments {
                damages.extend(self.check_segment(&segment.name(), seen)?);
            }
        }
        Ok(damages)
    }

    /// What is wrong with a segment, if anything is. It is read unless it was `seen`.
    pub(crate) fn check_segment(&self, name: &str, seen: &mut HashMap<String, Option<String>>) -> Result<Option<Damage>> {
        if !seen.contains_key(name) {
            seen.insert(name.to_owned(), self.read_segment(name)?);
        }
        Ok(seen[name].clone().map(|what| Damage { file: format!("segments/{name}"), what }))
    }

    fn read_segment(&self, name: &str) -> Result<Option<String>> {
        let Some(expected) = FileFingerprint::of_backup_name(name) else { return Ok(Some("its name is invalid".into())) };
        match self.lengths(&[self.path(&["segments", name])])?.pop().flatten() {
            Some(length) if length == expected.length => {}
            Some(length) => return Ok(Some(format!("it has {length} bytes instead of {}", expected.length))),
            None => return Ok(Some("it is missing".into())),
        }
        let mut file = tempfile::NamedTempFile::new().map_err(|e| self.failed(format!("cannot create a temporary file: {e}")))?;
        let path = file.path().to_owned();
        let mut write =
            |bytes: &[u8]| file.write_all(bytes).map_err(|source| stoa_columnstore::Error::Io { path: path.clone(), source });
        match self.fetch(name, expected.length, &mut write).and_then(|()| Ok(verify_backup_file(&path, expected)?)) {
            Err(Error::Storage(stoa_columnstore::Error::Corrupt { what, .. })) => self.forget_written(name).map(|()| Some(what)),
            checked => checked.map(|()| None),
        }
    }
}
