//! Which files statements may read and write.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use stoa_admin::{AdminCommand, BackupsCommand};
use stoa_files::{Cancel, SeenFile, is_below};
use url::Url;

use crate::{Error, Result};

/// The files of a session's statements.
#[derive(Clone, Debug)]
pub enum FileAccess {
    /// All that the process can: it is the user's own.
    All,
    /// Those below some folders and addresses of the server that serves others. A name without a folder is one of the first of them.
    Below(Arc<[PathBuf]>),
    /// No files, but backups in any location: for local programs that have access to the data directory.
    BackupsOnly,
}

/// Why a server gives no files.
const NO_FOLDERS: &str = "server file access is disabled: start the server with --files DIR, or use `stoa load` and `stoa sql \
                          --format` to read and write client files";

impl FileAccess {
    /// The folders that files are confined to, if they are.
    fn folders(&self) -> Option<&[PathBuf]> {
        match self {
            FileAccess::All => None,
            FileAccess::Below(folders) => Some(folders),
            FileAccess::BackupsOnly => Some(&[]),
        }
    }

    /// The files that a name, a pattern or a folder stands for, to be read.
    ///
    /// # Errors
    /// If there are none, or they are not for the session.
    pub fn files(&self, name: &str) -> Result<Vec<PathBuf>> {
        self.expand(name, &Cancel::default())
    }

    /// As [`FileAccess::files`], until it is cancelled.
    pub(crate) fn expand(&self, name: &str, cancel: &Cancel) -> Result<Vec<PathBuf>> {
        #[cfg(feature = "backup")]
        crate::remote::enable_remote_files();
        let Some(folders) = self.folders() else { return Ok(stoa_files::expand_cancellable(name, cancel)?) };
        let path = below(folders, name)?;
        let found = stoa_files::expand_cancellable(&path.to_string_lossy(), cancel)?;
        // A link may lead elsewhere.
        let is_within = |file: &PathBuf| file.canonicalize().map_or(true, |file| is_below(folders, &file));
        if found.iter().all(is_within) { Ok(found) } else { Err(elsewhere(name)) }
    }

    /// How files that were found are now, for other nodes with the same folders; `None`: those do not have them.
    pub(crate) fn look(&self, files: &[PathBuf]) -> Option<Vec<SeenFile>> {
        let FileAccess::Below(folders) = self else { return None };
        files.iter().map(|file| SeenFile::look(file, folders)).collect()
    }

    /// The file or folder of a name, to be written.
    ///
    /// # Errors
    /// If it is not for the session.
    pub fn target(&self, name: &str) -> Result<PathBuf> {
        let path = match self.folders() {
            None => name.into(),
            Some(folders) => below(folders, name)?,
        };
        if stoa_files::is_address(&path) {
            let way_out = "write a local file and upload it with a tool such as curl or aws";
            return Err(Error::Invalid(format!("cannot write to URL '{name}': {way_out}")));
        }
        let FileAccess::Below(folders) = self else { return Ok(path) };
        // What is there already may be a link, and the first folder that is there too.
        let there = path.ancestors().find_map(|part| part.canonicalize().ok());
        if there.is_some_and(|there| is_below(folders, &there)) { Ok(path) } else { Err(elsewhere(name)) }
    }

    /// A command with its backup location resolved like the name of a file.
    pub(crate) fn confine(&self, command: &AdminCommand) -> Result<AdminCommand> {
        let mut command = command.clone();
        backup_place(&mut command).map_or(Ok(()), |place| self.confine_place(place)).map(|()| command)
    }

    /// Resolves a backup location like the name of a file.
    pub(crate) fn confine_place(&self, place: &mut String) -> Result<()> {
        if let FileAccess::Below(folders) = self {
            *place = self.resolve_backup_place(folders, place).ok_or_else(|| {
                let advice = "start the server with --files for it, or run the statement there with `stoa sql --data DIR`";
                Error::Invalid(format!("backup location '{place}' is outside the allowed directories: {advice}"))
            })?;
        }
        Ok(())
    }

    fn resolve_backup_place(&self, folders: &[PathBuf], place: &str) -> Option<String> {
        let name = match Url::parse(place) {
            Ok(url) if url.scheme() == "file" => url.to_file_path().ok()?,
            _ => place.into(),
        };
        // The final slash admits the address of a folder itself.
        let path = below(folders, name.join("").to_str()?).ok()?;
        let path =
            if stoa_files::is_address(&path) { path } else { std::path::absolute(self.target(name.to_str()?).ok()?).ok()? };
        path.into_os_string().into_string().ok()
    }
}

/// The backup location that a command reads or writes.
fn backup_place(command: &mut AdminCommand) -> Option<&mut String> {
    match command {
        AdminCommand::Backup { to: place, .. } | AdminCommand::Restore { from: place, .. } => Some(place),
        AdminCommand::Backups(command) => {
            let (BackupsCommand::List { place }
            | BackupsCommand::Check { place, .. }
            | BackupsCommand::Restore { place, .. }
            | BackupsCommand::RestoreTable { place, .. }
            | BackupsCommand::Drop { place, .. }
            | BackupsCommand::DropOld { place, .. }) = command;
            Some(place)
        }
        _ => None,
    }
}

fn elsewhere(name: &str) -> Error {
    Error::Invalid(format!("'{name}' is outside the allowed directories of this server (--files)"))
}

/// A name as a path below one of the folders, by its text.
fn below(folders: &[PathBuf], name: &str) -> Result<PathBuf> {
    let first = folders.first().ok_or_else(|| Error::Invalid(NO_FOLDERS.into()))?;
    let path = if stoa_files::is_address(Path::new(name)) { name.into() } else { first.join(name) };
    if stoa_files::is_address(&path) {
        let address = path.to_string_lossy();
        let is_within = folders.iter().any(|folder| is_below_address(&folder.to_string_lossy(), &address));
        return if is_within { Ok(path) } else { Err(elsewhere(name)) };
    }
    let climbs = path.components().any(|part| part == Component::ParentDir);
    let is_place = name.contains("://") || name == "-";
    let within = folders.iter().any(|folder| path.starts_with(folder));
    if climbs || is_place || !within { Err(elsewhere(name)) } else { Ok(path) }
}

/// Whether an address is below another one. Both are compared as written and as parsed, since parsing removes tabs and resolves `..`.
pub(crate) fn is_below_address(folder: &str, name: &str) -> bool {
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

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn addresses_are_not_written() {
        for name in ["s3://bucket/x.csv", "https://127.0.0.1/x.csv"] {
            let error = FileAccess::All.target(name).unwrap_err().to_string();
            assert!(error.contains("cannot write to URL"), "{error}");
        }
        assert_eq!(FileAccess::All.target("x.csv").unwrap(), Path::new("x.csv"));
    }

    #[test]
    fn backups_of_clients_stay_below_the_folders() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().to_str().unwrap();
        let access = FileAccess::Below([root.into(), "s3://bucket/open".into()].into());
        let list = |place: &str| AdminCommand::Backups(BackupsCommand::List { place: place.into() });
        for place in ["b", &format!("{root}/b"), &format!("file://{root}/b")] {
            assert_eq!(access.confine(&list(place)).unwrap(), list(&format!("{root}/b")));
        }
        assert_eq!(access.confine(&list("s3://bucket/open")).unwrap(), list("s3://bucket/open/"));
        for place in ["../b", "/b", "file:/b", &format!("file://{root}/..%2Fb"), "s3://bucket/opened", "s3://bucket/open/.."] {
            let backup = AdminCommand::Backup { database: String::new(), to: place.into(), incremental: false };
            assert!(access.confine(&list(place)).is_err() && access.confine(&backup).is_err(), "{place}");
            assert_eq!(FileAccess::BackupsOnly.confine(&backup).unwrap(), backup);
        }
        assert!(FileAccess::BackupsOnly.files("a.csv").is_err() && FileAccess::BackupsOnly.target("a.csv").is_err());
    }

    #[test]
    fn only_files_below_the_folders_are_for_clients() {
        let (folder, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(folder.path().join("a.csv"), "a\n1\n").unwrap();
        fs::write(other.path().join("b.csv"), "b\n1\n").unwrap();
        let access = FileAccess::Below([folder.path().to_owned()].into());
        assert_eq!(access.files("*.csv").unwrap(), [folder.path().join("a.csv")]);
        assert_eq!(access.files(&folder.path().join("a.csv").to_string_lossy()).unwrap().len(), 1);
        assert_eq!(access.target("x/y.csv").unwrap(), folder.path().join("x/y.csv"));
        let outside = other.path().join("b.csv").to_string_lossy().into_owned();
        for name in [outside.as_str(), "../b.csv", "-", "https://127.0.0.1/a.csv", "s3://a/b"] {
            assert!(access.files(name).is_err() && access.target(name).is_err(), "{name}");
        }
        let access = FileAccess::Below(["s3://bucket/open/".into(), "https://127.0.0.1/data".into()].into());
        for name in ["s3://bucket/open/a.csv", "https://127.0.0.1/data/x/b.parquet"] {
            assert_eq!(access.files(name).unwrap(), [PathBuf::from(name)]);
            assert!(access.target(name).unwrap_err().to_string().contains("cannot write to URL"), "{name}");
        }
        assert_eq!(access.files("a.csv").unwrap(), [PathBuf::from("s3://bucket/open/a.csv")]);
        for name in [
            "s3://bucket/opened/a.csv",
            "s3://bucket/open",
            "s3://bucket/closed/%2e%2e/open/a.csv",
            "s3://other/open/a.csv",
            "https://127.0.0.1/data/../a.csv",
            "https://127.0.0.1/data/%2e%2e/a.csv",
            "https://127.0.0.1/data/.\t./a.csv",
            "https://127.0.0.1/data/.. ",
            "https://127.0.0.1/data/..;/a.csv",
            "https://127.0.0.1/data/..%2Fa.csv",
            "s3://bucket/open/.\n./a.csv",
            "s3://bucket/open/%2e%2e/a.csv",
            "https://127.0.0.1/database.csv",
            "https://127.0.0.1@example.org/data/a.csv",
            "http://127.0.0.1/data/a.csv",
            "/etc/hosts",
            "../a.csv",
            "%2e%2e/a.csv",
        ] {
            assert!(access.files(name).is_err(), "{name}");
        }
        let access = FileAccess::Below([folder.path().to_owned()].into());
        #[cfg(unix)]
        {
            std::os::unix::fs::symlink(other.path(), folder.path().join("link")).unwrap();
            assert!(access.files("link/b.csv").is_err() && access.files("link/*").is_err() && access.target("link/c").is_err());
        }
        let error = FileAccess::Below([].into()).files("a.csv").unwrap_err().to_string();
        assert!(error.contains("--files"), "{error}");
    }
}
