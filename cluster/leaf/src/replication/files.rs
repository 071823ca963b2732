//! Sends the files of a master to one copy, in pieces.

use stoa_rpc::Result;
use stoa_rpc::internal::{FilePiece, FileRequest};
use stoa_rpc::replication::{FeatureLevel, FedCopy};

use super::Target;

/// The way of files to a copy.
#[derive(Clone, Copy)]
pub(super) struct FileRoute<'a> {
    pub target: &'a Target,
    pub address: &'a str,
    /// Carries the files below feature level 2.
    pub feed: Option<&'a dyn FedCopy>,
    pub is_full_copy: bool,
    /// The bytes per call.
    pub piece: usize,
}

impl Target {
    /// Whether files travel apart from the records.
    pub(super) fn has_file_calls(&self) -> bool {
        self.sender.peers.feature_level() >= FeatureLevel::V2
    }
}

impl FileRoute<'_> {
    /// Sends a file. `sent` gets the length of each piece, and its error ends the transfer.
    pub fn send(&self, name: &str, bytes: &[u8], sent: &mut dyn FnMut(u64) -> Result<()>) -> Result<()> {
        let feed = self.feed.filter(|_| !self.target.has_file_calls());
        for (offset, data) in (0..).step_by(self.piece).zip(bytes.chunks(self.piece)) {
            let is_last = offset + data.len() as u64 == bytes.len() as u64;
            match feed {
                Some(feed) => feed.file(name, data.to_vec(), is_last)?,
                None => self.call(name, Some(FilePiece { offset, data, is_last, is_full_copy: self.is_full_copy }))?,
            }
            sent(data.len() as u64)?;
        }
        Ok(())
    }

    /// Deletes a file that no record has named.
    pub fn discard(&self, name: &str) -> Result<()> {
        self.call(name, None)
    }

    fn call(&self, name: &str, piece: Option<FilePiece<'_>>) -> Result<()> {
        let Target { database, ordinal, term, sender } = self.target;
        sender.peers.leaf(self.address)?.receive_file(FileRequest { database, ordinal: *ordinal, term: *term, name, piece })
    }
}
