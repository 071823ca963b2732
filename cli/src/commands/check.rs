//! `stoa check`: whether everything that a data directory, or a place for backups, holds is as it was written.

#[cfg(feature = "backup")]
mod backups;
#[cfg(feature = "cluster")]
mod leaf;

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use comfy_table::Cell;
use stoa_columnstore::{CheckReport, Damage, Error as StorageError};

use crate::args::CheckArgs;
use crate::output::{right, text_table};
use crate::{Error, Result, progress};

#[cfg(feature = "cluster")]
pub(super) use backups::damaged;

/// The file that every data directory has.
const VERSION_FILE: &str = "stoa.version";
/// The folder that a leaf's directory has instead.
const DATABASES: &str = "databases";

/// Runs the command.
///
/// # Errors
/// [`Error::Damaged`] after all damage was printed; otherwise why the directory cannot be read.
pub fn run(args: &CheckArgs) -> Result<()> {
    #[cfg(feature = "backup")]
    if let Some(place) = args.data.to_str().filter(|place| backups::is_place(place)) {
        return backups::run(place);
    }
    let Found { directories, _lock } = directories(&args.data)?;
    let mut text = text_table(["directory", "tables", "segments", "rows", "bytes", "last LSN", "damages"]);
    let mut damages = Vec::new();
    for (directory, part) in &directories {
        let report = check(directory, *part)?;
        let numbers = [report.tables, report.segments, report.rows, report.bytes, report.lsn, report.damages.len() as u64];
        let name = Cell::new(directory.display());
        text.add_row(std::iter::once(name).chain(numbers.map(right)));
        damages.extend(report.damages);
    }
    let mut out = std::io::stdout();
    writeln!(out, "{text}")?;
    for Damage { path, what } in &damages {
        writeln!(out, "{}: {what}", path.display())?;
    }
    if damages.is_empty() { Ok(()) } else { Err(Error::Damaged(damages.len())) }
}

/// What is looked at.
struct Found {
    /// Data directories; of those that are a partition of a database, its ordinal and how many there are, if that is known.
    directories: Vec<(PathBuf, Option<(u32, u32)>)>,
    /// A leaf's folder is locked as long as this is there.
    _lock: Option<File>,
}

/// The data directories of a directory: itself or those of a leaf's partitions.
fn directories(root: &Path) -> Result<Found> {
    if root.join(VERSION_FILE).exists() {
        return Ok(Found { directories: vec![(root.to_owned(), None)], _lock: None });
    }
    let databases = root.join(DATABASES);
    if !databases.is_dir() {
        let what = "is not a data directory or a leaf directory: it has no stoa.version and no 'databases' subdirectory";
        return Err(Error::Invalid(format!("{} {what}", root.display())));
    }
    #[cfg(feature = "cluster")]
    return leaf::directories(root, &databases);
    #[cfg(not(feature = "cluster"))]
    Err(Error::Invalid(format!("{} is a leaf directory, but this build has no cluster support", root.display())))
}

fn check(directory: &Path, part: Option<(u32, u32)>) -> Result<CheckReport> {
    let bar = progress::bar(0, "checking", "segments");
    let show = |done, all| {
        bar.set_length(all);
        bar.set_position(done);
    };
    let report = CheckReport::of(directory, part, &show);
    bar.finish_and_clear();
    match report {
        // One without a proper version is damaged too.
        Err(StorageError::Corrupt { path, what }) => {
            Ok(CheckReport { damages: vec![Damage { path, what }], ..CheckReport::default() })
        }
        report => Ok(report?),
    }
}
