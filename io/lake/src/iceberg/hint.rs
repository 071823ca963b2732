//! Finds the current metadata file of a table in a folder. The newest file may belong to a commit that failed, so only a hint decides.

use crate::storage::Storage;
use crate::{Result, invalid};

const HINT: &str = "version-hint.text";
const ENDINGS: [&str; 3] = [".metadata.json", ".gz.metadata.json", ".metadata.json.gz"];
const MAX_HINT_BYTES: u64 = 1024;

/// The metadata file that a location stands for.
pub(super) fn metadata_file(storage: &Storage, location: &str) -> Result<String> {
    if [".json", ".json.gz"].iter().any(|ending| location.ends_with(ending)) {
        return Ok(location.to_owned());
    }
    let folder = format!("{location}/metadata");
    let hint = match storage.open(&format!("{folder}/{HINT}")) {
        Ok(hint) => hint,
        Err(error) => {
            let names = storage.list(&folder)?;
            return Err(if names.iter().any(|name| name == HINT) {
                error
            } else {
                invalid(location, without_hint(&folder, &names))
            });
        }
    };
    let text = hint.read(0, hint.size().min(MAX_HINT_BYTES))?;
    let text = String::from_utf8_lossy(&text);
    let text = text.trim_start_matches('\u{feff}').trim();
    if text.is_empty() || text.contains(['/', '\\']) || text.contains(char::is_control) {
        return Err(hint.invalid("the hint is neither a version nor the name of a metadata file"));
    }
    let stem = ENDINGS.iter().rev().find_map(|ending| text.strip_suffix(ending)).unwrap_or(text);
    let existing =
        |stem: &str| ENDINGS.iter().map(|ending| format!("{folder}/{stem}{ending}")).find(|file| storage.open(file).is_ok());
    let version = stem.parse::<u32>().ok().map(u64::from);
    let stem = version.map_or_else(|| stem.to_owned(), |version| format!("v{version}"));
    let hinted = existing(&stem).unwrap_or_else(|| format!("{folder}/{stem}{}", ENDINGS[0]));
    // These tables commit by renaming a file to the next version, and update the hint afterwards.
    let later = version.into_iter().flat_map(|version| (version + 1..).map_while(|next| existing(&format!("v{next}"))));
    Ok(later.last().unwrap_or(hinted))
}

fn without_hint(folder: &str, names: &[String]) -> String {
    let version = |name: &str| name.trim_start_matches('v').split(['-', '.']).next()?.parse::<u64>().ok();
    let files = names.iter().filter(|name| ENDINGS.iter().any(|ending| name.ends_with(ending)));
    match files.max_by_key(|name| (version(name), *name)) {
        Some(newest) => format!(
            "the Iceberg table has no {HINT}: pass its current metadata file to iceberg_scan. The newest one is '{folder}/{newest}', \
             which may not be committed"
        ),
        None => "this is not an Iceberg table: there is no metadata file in its 'metadata' folder".to_owned(),
    }
}
