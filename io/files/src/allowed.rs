//! Whether a name is below the folders and addresses that a server may use (`--files`).

use std::path::{Component, Path, PathBuf};

use url::Url;

use crate::{is_address, is_below};

/// A name as a path below one of the folders, by its text. A relative name is below the first one.
#[must_use]
pub fn confined(folders: &[PathBuf], name: &str) -> Option<PathBuf> {
    let path = if is_address(Path::new(name)) { name.into() } else { folders.first()?.join(name) };
    if is_address(&path) {
        let address = path.to_string_lossy();
        return folders.iter().any(|folder| is_below_address(&folder.to_string_lossy(), &address)).then_some(path);
    }
    let climbs = path.components().any(|part| part == Component::ParentDir);
    let is_place = name.contains("://") || name == "-";
    (!climbs && !is_place && folders.iter().any(|folder| path.starts_with(folder))).then_some(path)
}

/// Whether a link leads a [`confined`] path elsewhere.
#[must_use]
pub fn leaves_folders(folders: &[PathBuf], path: &Path) -> bool {
    !is_address(path) && path.canonicalize().is_ok_and(|path| !is_below(folders, &path))
}

/// Whether an address is below another one. Both are compared as written and as parsed, since parsing removes tabs and resolves `..`.
#[must_use]
pub fn is_below_address(folder: &str, name: &str) -> bool {
    // A pattern is listed from the folder before its first wildcard, whatever follows that.
    let lists_elsewhere = name.split_once('*').is_some_and(|(prefix, _)| !is_below_address(folder, prefix));
    if lists_elsewhere || !name.strip_prefix(folder.trim_end_matches('/')).is_some_and(|rest| rest.starts_with('/')) {
        return false;
    }
    let (Ok(folder), Ok(url)) = (Url::parse(folder), Url::parse(name)) else { return false };
    let rest = url.as_str().strip_prefix(folder.as_str().trim_end_matches('/')).and_then(|rest| rest.strip_prefix('/'));
    let Some(rest) = rest.map(str::to_ascii_lowercase) else { return false };
    // Web servers may decode a path, even twice, or drop `;` parameters before they resolve `..`. S3 keys are opaque.
    let is_ambiguous = matches!(url.scheme(), "http" | "https")
        && ["%0", "%25", "%2e", "%2f", "%5c", "%c0", "%c1", "%u", "%%"].iter().any(|escape| rest.contains(escape));
    let climbs = rest.split('/').any(|part| part.starts_with(".."));
    !is_ambiguous && !climbs && !rest.contains(['?', '#', '\\'])
}
