//! The archive as the last source of a damaged segment.

use std::path::Path;
use std::time::{Duration, Instant};

use stoa_columnstore::FileFingerprint;
use stoa_error::{Failure, FailureKind};

use crate::Place;

/// The caller may hold locks of its data directory, so a store that sends nothing for this long is given up.
const SILENCE: Duration = Duration::from_secs(20);

/// As [`stoa_columnstore::RepairSource::fetch`], from a location.
///
/// # Errors
/// If the location has no healthy copy, or cannot be reached.
pub fn fetch_archived(
    location: &str,
    path: &Path,
    file: FileFingerprint,
    accept: &mut dyn FnMut(&[u8]) -> bool,
) -> Result<(), Failure> {
    let failed = |why: String| Failure::new(FailureKind::Fatal, why);
    let id = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok()).ok_or_else(|| failed("it is no segment".into()))?;
    let (heard, mut bytes) = (std::cell::Cell::new(Instant::now()), Vec::new());
    let gives_up = || heard.get().elapsed() > SILENCE;
    let mut take = |part: &[u8]| {
        heard.set(Instant::now());
        bytes.extend_from_slice(part);
        Ok(())
    };
    let fetched =
        Place::open(location, false, &gives_up).and_then(|place| place.fetch(&file.backup_name(id), file.length, &mut take));
    fetched.map_err(|error| failed(error.to_string()))?;
    accept(&bytes).then_some(()).ok_or_else(|| failed("the archive's copy is damaged".into()))
}
