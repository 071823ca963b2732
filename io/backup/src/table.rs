//! Reads the tables of a backup.

use stoa_columnstore::internal::BackupManifest;
use stoa_columnstore::{BackupTable, FetchFile};
use tempfile::TempDir;

use crate::{Place, Result};

/// A manifest whose tables can be read.
pub struct OpenManifest {
    /// Its tables and views.
    pub contents: BackupManifest,
    /// The length of its file.
    pub bytes: usize,
    /// Receives the files of its tables.
    scratch: TempDir,
}

impl Place<'_> {
    /// Finds a table in one manifest of a backup. Its files are downloaded to the returned directory.
    ///
    /// # Errors
    /// If the manifest is missing or damaged.
    pub fn open_table(&self, manifest: (&str, &str), table: &str) -> Result<Option<(BackupTable, TempDir)>> {
        let OpenManifest { mut contents, scratch, .. } = self.open_manifest(manifest)?;
        Ok(contents.take(table).map_err(|error| self.in_place(error, manifest))?.map(|table| (table, scratch)))
    }

    /// Reads one manifest of a backup.
    ///
    /// # Errors
    /// If it is missing or damaged.
    #[doc(hidden)]
    pub fn open_manifest(&self, (backup, file): (&str, &str)) -> Result<OpenManifest> {
        let manifest = self.read(backup, file)?.ok_or_else(|| self.failed(format!("backups/{backup}/{file} is missing")))?;
        let scratch = tempfile::tempdir().map_err(|e| self.failed(format!("cannot create a temporary directory: {e}")))?;
        let contents = BackupManifest::read(&manifest, scratch.path()).map_err(|error| self.in_place(error, (backup, file)))?;
        Ok(OpenManifest { contents, bytes: manifest.len(), scratch })
    }

    /// Runs a function that fetches the segments of one manifest of a backup.
    ///
    /// # Errors
    /// Those of the function, with the names that files have in this place.
    pub fn with_segments<T>(
        &self,
        manifest: (&str, &str),
        run: impl FnOnce(&mut FetchFile<'_>) -> stoa_columnstore::Result<T>,
    ) -> Result<T> {
        self.fetching(run)?.map_err(|error| self.in_place(error, manifest))
    }
}
