//! Files at `https://` and `s3://`, read with the access that backups have.

use std::io;
use std::sync::Arc;

use stoa_backup::RemoteFile;
use stoa_files::{Cancel, RemoteStore};

struct Opened(RemoteFile);

impl stoa_files::RemoteFile for Opened {
    fn size(&self) -> u64 {
        self.0.size()
    }

    fn etag(&self) -> Option<&str> {
        self.0.etag()
    }

    fn read(&self, from: u64, length: usize) -> io::Result<Vec<u8>> {
        self.0.read(from, length)
    }
}

struct Store;

impl RemoteStore for Store {
    fn open(&self, address: &str, cancel: &Cancel) -> io::Result<Arc<dyn stoa_files::RemoteFile>> {
        Ok(Arc::new(Opened(RemoteFile::open_cancellable(address, cancel.0.clone())?)))
    }

    fn is_below(&self, prefix: &str, address: &str) -> bool {
        stoa_files::internal::is_below_address(prefix, address)
    }

    fn list(&self, prefix: &str, limit: usize, cancel: &Cancel) -> io::Result<Vec<String>> {
        stoa_backup::list_files_cancellable(prefix, limit, &cancel.0)
    }
}

/// Lets this process read files at URLs. Sessions call it themselves.
pub fn enable_remote_files() {
    stoa_files::use_remote_store(Store);
}
