//! Which files statements may read and write.

use std::path::PathBuf;
use std::sync::Arc;

use stoa_admin::{AdminCommand, BackupsCommand};
use stoa_files::internal::{confined, leaves_folders};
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

    /// The same, unless that leaves no file.
    pub(crate) fn allowed_folders(&self) -> Result<Option<&[PathBuf]>> {
        if matches!(self.folders(), Some([])) { Err(Error::Invalid(NO_FOLDERS.into())) } else { Ok(self.folders()) }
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
        if found.iter().any(|file| leaves_folders(folders, file)) { Err(elsewhere(name)) } else { Ok(found) }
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
    if folders.is_empty() {
        return Err(Error::Invalid(NO_FOLDERS.into()));
    }
    confined(folders, name).ok_or_else(|| elsewhere(name))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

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
