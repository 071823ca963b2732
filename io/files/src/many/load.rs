//! Files that are parsed with the column types and defaults of an existing table, as COPY and LOAD DATA do.

use std::path::PathBuf;

use stoa_functions::Zone;
use stoa_functions::internal::CastRules;

use super::{Files, open, paths};
use crate::{Error, Options, Sink, Table};

/// The table that files are loaded into.
pub(super) struct Target {
    pub table: Table,
    pub casts: CastRules,
}

impl Files {
    /// Files whose rows always have all columns of a table, in types that can be cast to the table's. Nothing is read yet.
    #[must_use]
    pub fn for_load(paths: Vec<PathBuf>, options: &Options, table: Table, zone: Zone) -> Files {
        Files::for_load_with(paths, options, table, CastRules::in_zone(zone))
    }

    /// As [`Files::for_load`], with the casts of a session.
    #[doc(hidden)]
    #[must_use]
    pub fn for_load_with(paths: Vec<PathBuf>, options: &Options, table: Table, casts: CastRules) -> Files {
        let keys = if options.hive_partitioning == Some(false) { vec![] } else { paths::keys(&paths) };
        let (columns, constants) = keys.into_iter().map(|key| ((key.name, key.ty), key.values)).unzip();
        let (options, target) = (options.clone(), Some(Target { table, casts }));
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
        let table = target
            .table
            .with_cast_folders(folders.collect(), target.casts)
            .map_err(|error| Error::content(path, error.to_string()))?;
        let source = open(path, &self.options, Some(&table))?.with_casts(target.casts);
        self.own_part(file, source)?.map_or(Ok(()), |source| source.read(&table, threads, sink))
    }
}
