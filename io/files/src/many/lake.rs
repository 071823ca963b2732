//! Detects Delta Lake, Iceberg and Hudi tables. Their folders retain superseded files, so a listing would return deleted rows.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use crate::Cancel;
use crate::remote::store;

/// Folders above a remote prefix that are probed, and keys listed per probe.
const PROBED_LEVELS: usize = 8;
const PROBED_KEYS: usize = 1000;

struct TableFormat {
    name: &'static str,
    /// The metadata folder in the root of a table.
    folder: &'static str,
    /// Whether a file in that folder identifies the format.
    is_marker: fn(&str) -> bool,
}

static FORMATS: [TableFormat; 3] = [
    TableFormat { name: "Delta Lake", folder: "_delta_log", is_marker: |_| true },
    TableFormat { name: "Apache Hudi", folder: ".hoodie", is_marker: |_| true },
    TableFormat {
        name: "Apache Iceberg",
        folder: "metadata",
        is_marker: |file| {
            [".metadata.json", ".metadata.json.gz", "version-hint.text", "-m0.avro"].iter().any(|end| file.ends_with(end))
        },
    },
];

impl TableFormat {
    fn error(&self, root: &str) -> io::Error {
        let why = "can contain deleted and outdated rows: export the table, or list its current files by name";
        io::Error::other(format!("{} tables are not supported, and the files in '{root}' {why}", self.name))
    }
}

/// Whether a file can hold the rows of such a table. Some writers use no extension.
fn is_data_file(file: &Path) -> bool {
    file.extension().is_none_or(|end| ["parquet", "orc", "avro"].iter().any(|known| end.eq_ignore_ascii_case(known)))
}

/// Fails if a local folder is the root of a table.
pub(super) fn check_folder(root: &Path) -> io::Result<()> {
    let is_root = |format: &&TableFormat| {
        let entries = std::fs::read_dir(root.join(format.folder));
        // The empty name stands for the folder itself.
        entries.is_ok_and(|entries| {
            (format.is_marker)("") || entries.flatten().any(|entry| (format.is_marker)(&entry.file_name().to_string_lossy()))
        })
    };
    FORMATS.iter().find(is_root).map_or(Ok(()), |format| Err(format.error(&root.to_string_lossy())))
}

/// Fails if a local file is a data file of a table.
///
/// # Errors
/// Names the table and its format.
pub fn check_local(files: &[PathBuf]) -> io::Result<()> {
    let parents: BTreeSet<&Path> = files.iter().filter(|file| is_data_file(file)).filter_map(|file| file.parent()).collect();
    let parents: Vec<PathBuf> = parents.iter().filter_map(|parent| parent.join(".").canonicalize().ok()).collect();
    let roots: BTreeSet<&Path> = parents.iter().flat_map(|parent| parent.ancestors()).collect();
    roots.into_iter().try_for_each(check_folder)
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
    let tables: BTreeMap<&str, &TableFormat> = listed.into_iter().filter_map(marked_table).collect();
    if tables.is_empty() {
        return Ok(());
    }
    let mut folders = files.into_iter().filter(|file| is_data_file(Path::new(file))).flat_map(ancestors);
    folders.try_for_each(|root| tables.get(root).map_or(Ok(()), |format| Err(format.error(root))))
}

/// Fails if a remote file is a data file of a table. `listed` has all files below `prefix`.
pub(super) fn check_remote(files: &[&str], prefix: &str, listed: &[String], cancel: &Cancel) -> io::Result<()> {
    if !files.iter().any(|file| is_data_file(Path::new(file))) {
        return Ok(());
    }
    check_listed(files.iter().copied(), listed.iter().map(String::as_str))?;
    check_prefixes(&ancestors(prefix).skip(1).take(PROBED_LEVELS).collect::<Vec<_>>(), cancel)
}

/// Fails if a remote prefix is the root of a table. A prefix that cannot be listed passes, since access often ends at a folder.
pub(super) fn check_prefixes(roots: &[&str], cancel: &Cancel) -> io::Result<()> {
    let store = store()?;
    let probe = &|root: &str, format: &TableFormat| {
        let files = store.list(&format!("{root}/{}/", format.folder), PROBED_KEYS, cancel).unwrap_or_default();
        if files.iter().any(|file| (format.is_marker)(file)) { Err(format.error(root)) } else { cancel.check() }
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
