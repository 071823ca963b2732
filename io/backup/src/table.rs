//! Reads one table of a backup.

use stoa_columnstore::{BackupTable, FetchFile};
use tempfile::TempDir;

use crate::{Place, Result};

impl Place<'_> {
    /// Finds a table in one manifest of a backup. Its files are downloaded to the returned directory.
    ///
    /// # Errors
    /// If the manifest is missing or damaged.
    pub fn open_table(&self, (backup, file): (&str, &str), table: &str) -> Result<Option<(BackupTable, TempDir)>> {
        let manifest = self.read(backup, file)?.ok_or_else(|| self.failed(format!("backups/{backup}/{file} is missing")))?;
        let scratch = tempfile::tempdir().map_err(|e| self.failed(format!("cannot create a temporary directory: {e}")))?;
        let table = BackupTable::open(&manifest, table, scratch.path()).map_err(|error| self.in_place(error, (backup, file)))?;
        Ok(table.map(|table| (table, scratch)))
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
