//! Rows of leaves that are read while they come.
//!
//! Between a leaf and the reader are a few chunks, on their way and waiting. When they are not taken the connection takes no more, and then
//! the leaf pauses: a slow reader costs no memory on any node.

use arrow::array::RecordBatch;
use stoa_exec::{CancelToken, Error, LeafRows, Result};
use stoa_rpc::ipc::read_rows;
use stoa_rpc::{Failure, FailureKind, Gather};

/// The rows of a chunk of a leaf. Unreadable ones are an error of the leaf, not of the user: it is named.
pub(super) fn rows_of(chunk: Vec<u8>) -> std::result::Result<Vec<RecordBatch>, Failure> {
    let unreadable = |failure: Failure| Failure::new(FailureKind::Fatal, failure.message);
    read_rows(chunk).map_err(unreadable)
}

/// The rows of a fragment on its leaves.
pub(super) struct Reader<'a, 'b> {
    gather: &'a mut Gather<'b>,
    cancel: &'a CancelToken,
}

impl<'a, 'b> Reader<'a, 'b> {
    pub fn new(gather: &'a mut Gather<'b>, cancel: &'a CancelToken) -> Reader<'a, 'b> {
        Reader { gather, cancel }
    }

    fn chunk(&mut self, of: Option<usize>) -> Result<Option<(usize, Vec<u8>)>> {
        self.cancel.check()?;
        match self.gather.next(of) {
            None if self.gather.has_failed() => Err(Error::Cancelled),
            next => Ok(next),
        }
    }

    fn take(&mut self, of: Option<usize>) -> Result<Option<(usize, Vec<RecordBatch>)>> {
        let Some((leaf, chunk)) = self.chunk(of)? else { return Ok(None) };
        match rows_of(chunk) {
            Ok(batches) => Ok(Some((leaf, batches))),
            Err(failure) => {
                self.gather.fail(Some(leaf), failure);
                Err(Error::Cancelled)
            }
        }
    }
}

impl LeafRows for Reader<'_, '_> {
    fn leaves(&self) -> usize {
        self.gather.fragments()
    }

    fn next(&mut self, leaf: usize) -> Result<Option<Vec<RecordBatch>>> {
        Ok(self.take(Some(leaf))?.map(|(_, batches)| batches))
    }

    fn any(&mut self) -> Result<Option<(usize, Vec<RecordBatch>)>> {
        self.take(None)
    }

    fn any_chunk(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(self.chunk(None)?.map(|(_, chunk)| chunk))
    }
}
