//! Iceberg and Delta Lake tables as the files of a statement.

use std::sync::Arc;

use stoa_files::internal::LakeFormat;
use stoa_files::{Cancel, Files};
use stoa_lake::internal::{Storage, Version, iceberg_schema, open_delta, open_iceberg, open_iceberg_metadata};
use stoa_plan::DataType;
use stoa_plan::names::shown;
use stoa_sql::{FileTable, Zone};

use crate::file_access::FileAccess;
use crate::lake_catalogs::scanned_table;
use crate::stored_values::instant;
use crate::{Error, FileTables, Result};

/// The format that a table function or its `format` option asks for.
pub(crate) fn format_of(table: &FileTable) -> Option<LakeFormat> {
    match table.options.iter().find(|(name, _)| name == "format")?.1.to_lowercase().as_str() {
        "iceberg" => Some(LakeFormat::Iceberg),
        "delta" => Some(LakeFormat::Delta),
        _ => None,
    }
}

/// A location with the snapshot that is asked for.
#[derive(PartialEq)]
enum Request {
    Iceberg(String, Version),
    Delta(String, Option<u64>),
}

/// Opens the tables of a statement. A view and the statement may both name a table, and must see one snapshot of it.
pub(crate) struct Lakes<'a> {
    access: &'a FileAccess,
    /// That of a time without an offset.
    zone: Zone,
    cancel: &'a Cancel,
    opened: Vec<(Request, Arc<Files>)>,
}

impl<'a> Lakes<'a> {
    pub fn new(access: &'a FileAccess, zone: Zone, cancel: &'a Cancel) -> Lakes<'a> {
        Lakes { access, zone, cancel, opened: vec![] }
    }

    pub fn open(&mut self, table: &FileTable, format: LakeFormat) -> Result<Arc<Files>> {
        let request = self.request(table, format)?;
        if let Some((_, files)) = self.opened.iter().find(|(known, _)| *known == request) {
            return Ok(files.clone());
        }
        let storage = storage(self.access, self.cancel)?;
        let snapshot = match &request {
            Request::Iceberg(location, version) => open_iceberg(&storage, location, *version)?,
            Request::Delta(location, version) => open_delta(&storage, location, *version)?,
        };
        let files = Arc::new(Files::of_snapshot(snapshot, self.cancel)?);
        self.opened.push((request, files.clone()));
        Ok(files)
    }

    fn request(&self, table: &FileTable, format: LakeFormat) -> Result<Request> {
        let (function, known) = match format {
            LakeFormat::Iceberg => ("iceberg_scan", "either snapshot or as_of"),
            LakeFormat::Delta => ("delta_scan", "version"),
        };
        let location = match &table.paths[..] {
            [location] if !location.trim_end_matches('/').is_empty() => location.trim_end_matches('/').to_owned(),
            _ => return Err(Error::Invalid(format!("{function} takes the location of one table"))),
        };
        // The first option is the format of the function.
        let options: Vec<_> = table.options.iter().skip(1).map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Ok(match (format, &options[..]) {
            (LakeFormat::Iceberg, []) => Request::Iceberg(location, Version::Current),
            (LakeFormat::Iceberg, [("snapshot", id)]) => Request::Iceberg(location, Version::Snapshot(number("snapshot", id)?)),
            (LakeFormat::Iceberg, [("as_of", time)]) => Request::Iceberg(location, Version::AsOf(instant(time, self.zone)?)),
            (LakeFormat::Delta, []) => Request::Delta(location, None),
            (LakeFormat::Delta, [("version", version)]) => Request::Delta(location, Some(number("version", version)?)),
            _ => {
                let given = options.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
                return Err(Error::Invalid(format!("invalid options for {function}: it takes {known}, but got {given}")));
            }
        })
    }
}

/// Adds the current snapshot of an Iceberg table, given its metadata as JSON, under a name by which `FileTables::opened` finds it.
pub(crate) fn with_iceberg_table(
    files: FileTables,
    name: &str,
    metadata: &[u8],
    access: &FileAccess,
    cancel: &Cancel,
) -> Result<FileTables> {
    let table = scanned_table(name).unwrap_or_else(|| name.to_owned());
    let snapshot = open_iceberg_metadata(&storage(access, cancel)?, &shown(&table), metadata)?;
    Ok(files.with_snapshot(name, Files::of_snapshot(snapshot, cancel)?, access))
}

/// The columns of an Iceberg table: name, type without and type with `native_types`. Reads no file.
pub(crate) fn iceberg_columns(metadata: &[u8]) -> Result<Vec<(String, DataType, DataType)>> {
    Ok(iceberg_schema("the Iceberg table", metadata)?.columns()?)
}

fn storage(access: &FileAccess, cancel: &Cancel) -> Result<Storage> {
    #[cfg(feature = "backup")]
    crate::remote::enable_remote_files();
    Ok(Storage { folders: access.allowed_folders()?.map(Arc::from), cancel: cancel.clone() })
}

fn number<T: std::str::FromStr>(option: &str, text: &str) -> Result<T> {
    text.parse().map_err(|_| Error::Invalid(format!("invalid {option} '{text}': expected the number of an existing one")))
}
