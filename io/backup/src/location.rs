//! What the name of a place means.

use std::path::{Path as Folder, PathBuf};

use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use url::Url;

use crate::credentials;

/// A place that is open.
pub(crate) struct Opened {
    pub store: Box<dyn ObjectStore>,
    /// Where in the store it begins.
    pub prefix: Path,
    /// If it is one.
    pub folder: Option<PathBuf>,
}

/// Only what keeps what it is given.
#[derive(Debug, PartialEq, Eq)]
enum Location {
    Bucket(Url),
    Folder(PathBuf),
}

/// Opens a place; `create`: a folder that is not there is made.
pub(crate) fn open(place: &str, create: bool) -> Result<Opened, String> {
    let folder = match locate(place)? {
        Location::Folder(folder) => folder,
        Location::Bucket(url) => {
            crate::tls::install_provider();
            let prefix = Path::from_url_path(url.path()).map_err(|e| e.to_string())?;
            return Ok(Opened { store: Box::new(credentials::open(&url)?), prefix, folder: None });
        }
    };
    if create {
        make_folder(&folder).map_err(|e| e.to_string())?;
    }
    let store = LocalFileSystem::new_with_prefix(&folder).map_err(|e| e.to_string())?;
    let store = store.with_fsync(true).with_automatic_cleanup(true);
    Ok(Opened { store: Box::new(store), prefix: Path::default(), folder: Some(folder) })
}

fn locate(place: &str) -> Result<Location, String> {
    // A single letter is a drive.
    let is_scheme = |scheme: &str| scheme.len() > 1 && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
    if !place.split_once(":/").is_some_and(|(scheme, _)| is_scheme(scheme)) {
        return Ok(Location::Folder(place.into()));
    }
    let url = Url::parse(place).map_err(|e| e.to_string())?;
    if url.query().is_some() || url.fragment().is_some() {
        return Err("escape ? and # in a URL as %3F and %23".into());
    }
    match url.scheme() {
        "s3" | "s3a" if url.host_str().is_some_and(|bucket| !bucket.is_empty()) => Ok(Location::Bucket(url)),
        "s3" | "s3a" => Err("missing bucket name: expected s3://BUCKET/PREFIX".into()),
        "file" => {
            url.to_file_path().map(Location::Folder).map_err(|()| "not a local directory: expected file:///DIRECTORY".into())
        }
        other => Err(format!("backups to {other} are not supported: use a directory or s3://BUCKET/PREFIX")),
    }
}

/// Makes a folder, and its name and those of new ones above it last.
fn make_folder(folder: &Folder) -> std::io::Result<()> {
    let is_new = |folder: &&Folder| !folder.as_os_str().is_empty() && !folder.exists();
    let new: Vec<&Folder> = folder.ancestors().take_while(is_new).collect();
    std::fs::create_dir_all(folder)?;
    for above in new.into_iter().filter_map(Folder::parent) {
        sync_folder(if above.as_os_str().is_empty() { Folder::new(".") } else { above })?;
    }
    Ok(())
}

/// Makes the names in a folder last, where the file system can.
pub(crate) fn sync_folder(folder: &Folder) -> std::io::Result<()> {
    use std::io::ErrorKind::{InvalidInput, PermissionDenied};
    match std::fs::File::open(folder).and_then(|folder| folder.sync_all()) {
        Err(e) if matches!(e.kind(), InvalidInput | PermissionDenied) => Ok(()),
        synced => synced,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_folders_and_buckets_are_places() {
        let folder = |path: &str| Ok(Location::Folder(path.into()));
        for (place, found) in [
            ("/a/b", folder("/a/b")),
            ("b", folder("b")),
            ("file:///a/b%20c", folder("/a/b c")),
            ("file:/a", folder("/a")),
            ("FILE://localhost/a", folder("/a")),
            ("a:b/c", folder("a:b/c")),
            ("s3://bucket/a", Ok(Location::Bucket(Url::parse("s3://bucket/a").unwrap()))),
            ("s3a://bucket", Ok(Location::Bucket(Url::parse("s3a://bucket").unwrap()))),
        ] {
            assert_eq!(locate(place), found, "{place}");
        }
        for (place, message) in [
            ("memory:///x", "backups to memory are not supported"),
            ("gs://bucket/x", "backups to gs are not supported"),
            ("https://bucket.s3.amazonaws.com/x", "backups to https are not supported"),
            ("s3:/bucket/x", "missing bucket name"),
            ("s3:///x", "missing bucket name"),
            ("file://host/x", "not a local directory"),
            ("file:///x#1", "%23"),
        ] {
            let error = locate(place).unwrap_err();
            assert!(error.contains(message), "{place}: {error}");
        }
    }
}
