//! What later rows have shown of files whose types were found out from other rows: a row that does not fit is kept in this process, and is
//! among those that are looked at when its file is opened again.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use memchr::memmem;
use parking_lot::Mutex;

use crate::remote::is_address;

/// Rows that are kept of a file: for each, the file was read again.
const ROWS: usize = 16;
/// Files of which rows are kept.
const FILES: usize = 64;
/// Bytes that are kept from such a row on, since those behind it are often like it.
const BYTES: usize = 64 << 10;

/// The rows that are kept of a file.
#[derive(Default)]
struct Kept {
    /// The size of the file and the time of its last change, if it has them.
    state: Option<(u64, SystemTime)>,
    rows: Vec<String>,
    texts: Vec<Vec<u8>>,
}

static KEPT: Mutex<BTreeMap<PathBuf, Kept>> = Mutex::new(BTreeMap::new());

/// The state of a file that can be read again; `None`: it cannot.
fn state(path: &Path) -> Option<Option<(u64, SystemTime)>> {
    if is_address(path) {
        return Some(None);
    }
    let about = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    Some(Some((about.len(), about.modified().ok()?)))
}

/// Keeps a row of a file; `text` is the part of the file that it is in. False: opening the file again would change nothing.
pub(crate) fn keep(path: &Path, row: &str, text: &[u8]) -> bool {
    let Some(state) = state(path) else { return false };
    let mut all = KEPT.lock();
    if all.len() >= FILES && !all.contains_key(path) {
        all.clear();
    }
    let kept = all.entry(path.to_owned()).or_default();
    if kept.state != state {
        *kept = Kept { state, ..Kept::default() };
    }
    if kept.rows.len() == ROWS || row.len() > BYTES || kept.rows.iter().any(|known| known == row) {
        return false;
    }
    kept.rows.push(row.to_owned());
    kept.texts.push([row.as_bytes(), b"\n"].concat());
    if let Some(at) = memmem::find(text, row.as_bytes()) {
        kept.texts.push(text[at..text.len().min(at + BYTES)].to_vec());
    }
    true
}

/// Texts that begin with such rows of a file.
pub(crate) fn of(path: &Path) -> Vec<Vec<u8>> {
    let all = KEPT.lock();
    let kept = all.get(path).filter(|kept| state(path) == Some(kept.state));
    kept.map(|kept| kept.texts.clone()).unwrap_or_default()
}

/// How many rows of files did not fit the types that were found out from others: once there are more, another look at the files finds other
/// types.
#[must_use]
pub fn evidence(paths: &[PathBuf]) -> usize {
    let kept = KEPT.lock();
    paths.iter().filter_map(|path| kept.get(path)).map(|kept| kept.rows.len()).sum()
}
