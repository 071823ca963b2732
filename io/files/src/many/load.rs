//! Files that are parsed with the column types and defaults of an existing table, as COPY and LOAD DATA do.

use std::path::PathBuf;

use stoa_functions::Zone;

use super::{Files, open, paths};
use crate::{Error, Options, Sink, Table};

/// The table that files are loaded into.
pub(super) struct Target {
    pub table: Table,
    /// Of timestamps without an offset.
    pub zone: Zone,
}

impl Files {
    /// Files whose rows always have all columns of a table, in types that can be cast to the table's. Nothing is read yet.
    #[must_use]
    pub fn for_load(paths: Vec<PathBuf>, options: &Options, table: Table, zone: Zone) -> Files {
        let keys = if options.hive_partitioning == Some(false) { vec![] } else { paths::keys(&paths) };
        let (columns, constants) = keys.into_iter().map(|key| ((key.name, key.ty), key.values)).unzip();
        let (options, target) = (options.clone(), Some(Target { table, zone }));
        Files { count: paths.len(), paths, columns, constants, forms: options.clone(), options, target, ..Files::default() }
    }

    /// The name of the table of [`Files::for_load`].
    #[must_use]
    pub fn loaded_into(&self) -> Option<&str> {
        self.target.as_ref().map(|target| target.table.name.as_str())
    }

    pub(super) fn load_one<S: Sink>(&self, file: usize, target: &Target, threads: usize, sink: &mut S) -> Result<(), S::Error> {
        let path = &self.paths[file];
        let folders = self.columns.iter().zip(&self.constants).map(|((name, _), values)| (name.clone(), values.slice(file, 1)));
        let table = target.table.with_folders(folders.collect()).map_err(|error| Error::content(path, error.to_string()))?;
        let source = open(path, &self.options, Some(&table))?.with_time_zone(target.zone);
        self.own_part(file, source)?.map_or(Ok(()), |source| source.read(&table, threads, sink))
    }
}
