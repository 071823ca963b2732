//! The identity files of a leaf. There are two equal ones, so that damage to one loses nothing.
//!
//! ```text
//! DIR/identity, DIR/identity.bak    lines of `key value`; the last line is `checksum` of all bytes before it
//! ```

use std::fs;
use std::io;
use std::path::Path;

use stoa_columnstore::checksum;
use stoa_columnstore::internal::replace_file;
use stoa_rpc::replication::{FeatureLevel, Identity};

const FILES: [&str; 2] = ["identity", "identity.bak"];

/// What a leaf remembers across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IdentityFile {
    pub identity: Identity,
    pub level: FeatureLevel,
    /// The leaf's address in the catalog.
    pub registered: String,
    /// The socket address that it listened on then.
    pub listen: String,
    pub coordinators: Vec<String>,
}

impl IdentityFile {
    /// Reads both files; `None` for one that is missing or damaged.
    pub fn read(directory: &Path) -> [Option<IdentityFile>; 2] {
        FILES.map(|name| {
            let path = directory.join(name);
            let file = fs::read_to_string(&path).ok().and_then(|text| IdentityFile::parse(&text));
            if file.is_none() && path.exists() {
                tracing::warn!(path = %path.display(), "ignoring a damaged identity file");
            }
            file
        })
    }

    /// Replaces each file atomically.
    pub fn write(&self, directory: &Path, fsync: bool) -> io::Result<()> {
        FILES.iter().try_for_each(|name| replace_file(&directory.join(name), self.text().as_bytes(), fsync))
    }

    fn text(&self) -> String {
        let IdentityFile { identity: Identity { cluster, node }, level, registered, listen, coordinators } = self;
        let body = format!(
            "cluster {cluster:016x}\nnode {node}\nlevel {level}\nregistered {registered}\nlisten {listen}\ncoordinators {}\n",
            coordinators.join(" ")
        );
        format!("{body}checksum {:016x}\n", checksum(body.as_bytes()))
    }

    fn parse(text: &str) -> Option<IdentityFile> {
        let (body, sum) = text.rsplit_once("checksum ")?;
        if u64::from_str_radix(sum.trim_end(), 16) != Ok(checksum(body.as_bytes())) {
            return None;
        }
        let value = |key: &str| body.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
        Some(IdentityFile {
            identity: Identity { cluster: u64::from_str_radix(value("cluster")?, 16).ok()?, node: value("node")?.parse().ok()? },
            level: FeatureLevel(value("level")?.parse().ok()?),
            registered: value("registered")?.to_owned(),
            listen: value("listen")?.to_owned(),
            coordinators: value("coordinators")?.split_whitespace().map(str::to_owned).collect(),
        })
    }
}
