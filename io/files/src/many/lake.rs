//! Detects Delta Lake, Iceberg and Hudi tables. Their folders retain superseded files, so a listing would return deleted rows.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use crate::remote::store;
use crate::{Cancel, Error};

/// Folders above a remote prefix that are probed, and keys listed per probe.
const PROBED_LEVELS: usize = 8;
const PROBED_KEYS: usize = 1000;

/// A table format that has a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LakeFormat {
    /// Apache Iceberg.
    Iceberg,
    /// Delta Lake.
    Delta,
}

impl LakeFormat {
    /// The format of the table whose own folder [`crate::expand`] has refused with this error.
    #[must_use]
    pub fn of_refused(error: &Error) -> Option<LakeFormat> {
        let Error::File { source, .. } = error else { return None };
        source.get_ref()?.downcast_ref::<Refused>().filter(|refused| refused.is_named)?.format.reader.map(|(format, _)| format)
    }
}

/// Files that belong to a table.
#[derive(Debug, thiserror::Error)]
#[error("the files of the {} table in '{root}' can contain deleted and outdated rows: {}", .format.name, .format.advice())]
struct Refused {
    format: &'static TableFormat,
    root: String,
    /// The root itself was asked for.
    is_named: bool,
}

#[derive(Debug)]
struct TableFormat {
    name: &'static str,
    /// With its table function.
    reader: Option<(LakeFormat, &'static str)>,
    /// The metadata folder in the root of a table.
    folder: &'static str,
    /// Whether a file in that folder identifies the format.
    is_marker: fn(&str) -> bool,
}

static FORMATS: [TableFormat; 3] = [
    TableFormat {
        name: "Delta Lake",
        reader: Some((LakeFormat::Delta, "delta_scan")),
        folder: "_delta_log",
        is_marker: |_| true,
    },
    TableFormat { name: "Apache Hudi", reader: None, folder: ".hoodie", is_marker: |_| true },
    TableFormat {
        name: "Apache Iceberg",
        reader: Some((LakeFormat::Iceberg, "iceberg_scan")),
        folder: "metadata",
        is_marker: |file| {
            [".metadata.json", ".metadata.json.gz", "version-hint.text", "-m0.avro"].iter().any(|end| file.ends_with(end))
        },
    },
];

impl TableFormat {
    fn error(&'static self, root: &str, is_named: bool) -> io::Error {
        io::Error::other(Refused { format: self, root: root.to_owned(), is_named })
    }

    fn advice(&self) -> String {
        match self.reader {
            Some((_, function)) => format!("query it with {function}, or list its current files by name"),
            None => "this format is not supported, so export the table, or list its current files by name".to_owned(),
        }
    }
}

/// Whether a file can hold the rows of such a table. Some writers use no extension.
fn is_data_file(file: &Path) -> bool {
    file.extension().is_none_or(|end| ["parquet", "orc", "avro"].iter().any(|known| end.eq_ignore_ascii_case(known)))
}

/// Fails if a local folder is the root of a table. `is_named`: the user has asked for this folder.
pub(super) fn check_folder(root: &Path, is_named: bool) -> io::Result<()> {
    let is_root = |format: &&TableFormat| {
        let entries = std::fs::read_dir(root.join(format.folder));
        // The empty name stands for the folder itself.
        entries.is_ok_and(|entries| {
            (format.is_marker)("") || entries.flatten().any(|entry| (format.is_marker)(&entry.file_name().to_string_lossy()))
        })
    };
    FORMATS.iter().find(is_root).map_or(Ok(()), |format| Err(format.error(&root.to_string_lossy(), is_named)))
}

/// Fails if a local file is a data file of a table.
///
/// # Errors
/// Names the table and its format.
pub fn check_local(files: &[PathBuf]) -> io::Result<()> {
    let parents: BTreeSet<&Path> = files.iter().filter(|file| is_data_file(file)).filter_map(|file| file.parent()).collect();
    let parents: Vec<PathBuf> = parents.iter().filter_map(|parent| parent.join(".").canonicalize().ok()).collect();
    let roots: BTreeSet<&Path> = parents.iter().flat_map(|parent| parent.ancestors()).collect();
    roots.into_iter().try_for_each(|root| check_folder(root, false))
}

/// The folders above an address or an object key, from the nearest one up to the bucket, which is empty for a key.
fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    let is_key = !name.contains("://");
    let folders = name.rmatch_indices('/').map(|(at, _)| &name[..at]);
    folders.take_while(move |folder| is_key || folder.contains("://")).chain(is_key.then_some(""))
}

/// The root and the format of the table whose metadata an object is.
fn marked_table(name: &str) -> Option<(&str, &'static TableFormat)> {
    FORMATS.iter().filter(|format| name.contains(format.folder)).find_map(|format| {
        let folder = format!("/{}/", format.folder);
        let (root, file) = name.rsplit_once(&folder).or_else(|| Some(("", name.strip_prefix(&folder[1..])?)))?;
        (format.is_marker)(file).then_some((root, format))
    })
}

/// Fails if one of `files` is a data file of a table whose metadata is in `listed`. Both are addresses, or keys of one bucket.
///
/// # Errors
/// Names the table and its format.
pub fn check_listed<'a>(files: impl IntoIterator<Item = &'a str>, listed: impl IntoIterator<Item = &'a str>) -> io::Result<()> {
    let tables: BTreeMap<&str, &'static TableFormat> = listed.into_iter().filter_map(marked_table).collect();
    if tables.is_empty() {
        return Ok(());
    }
    let mut folders = files.into_iter().filter(|file| is_data_file(Path::new(file))).flat_map(ancestors);
    folders.try_for_each(|root| tables.get(root).map_or(Ok(()), |format| Err(format.error(root, false))))
}

/// Fails if a remote file is a data file of a table. `listed` has all files below `prefix`.
pub(super) fn check_remote(files: &[&str], prefix: &str, listed: &[String], cancel: &Cancel) -> io::Result<()> {
    if !files.iter().any(|file| is_data_file(Path::new(file))) {
        return Ok(());
    }
    check_listed(files.iter().copied(), listed.iter().map(String::as_str))?;
    check_prefixes(&ancestors(prefix).skip(1).take(PROBED_LEVELS).collect::<Vec<_>>(), false, cancel)
}

/// Fails if a remote prefix is the root of a table. A prefix that cannot be listed passes, since access often ends at a folder.
pub(super) fn check_prefixes(roots: &[&str], are_named: bool, cancel: &Cancel) -> io::Result<()> {
    let store = store()?;
    let probe = &|root: &str, format: &'static TableFormat| {
        let files = store.list(&format!("{root}/{}/", format.folder), PROBED_KEYS, cancel).unwrap_or_default();
        if files.iter().any(|file| (format.is_marker)(file)) { Err(format.error(root, are_named)) } else { cancel.check() }
    };
    std::thread::scope(|scope| {
        let mut probes = vec![];
        for root in roots {
            for format in &FORMATS {
                probes.push(std::thread::Builder::new().spawn_scoped(scope, move || probe(root, format))?);
            }
        }
        probes.into_iter().try_for_each(|probe| probe.join().map_err(|_| io::Error::other("the listing failed"))?)
    })
}
