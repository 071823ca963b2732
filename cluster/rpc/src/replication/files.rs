//! Files from a master to a replica. Each piece is a direct call, so no log record or lease queues behind it.

use stoa_schema::leaf_capnp::file_request;

use crate::Result;
use crate::direct::{Method, decode, encode};
use crate::leaf::LeafService;
use crate::leaf::client::RemoteLeaf;

/// A call about one file of a copy.
#[derive(Clone, Copy, Debug)]
pub struct FileRequest<'a> {
    /// The storage name of the database.
    pub database: &'a str,
    /// The partition.
    pub ordinal: u32,
    /// The term of the master.
    pub term: u64,
    /// The file's name in the data directory, or [`super::MANIFEST`].
    pub name: &'a str,
    /// `None` deletes the file, unless a record has named it.
    pub piece: Option<FilePiece<'a>>,
}

/// Consecutive bytes of a file.
#[derive(Clone, Copy, Debug)]
pub struct FilePiece<'a> {
    /// 0 begins the file again.
    pub offset: u64,
    /// The bytes.
    pub data: &'a [u8],
    /// The file is complete and durable after the call.
    pub is_last: bool,
    /// The file belongs to the full copy that is in progress.
    pub is_full_copy: bool,
}

pub(crate) fn call(leaf: &RemoteLeaf, request: FileRequest<'_>) -> Result<()> {
    leaf.call_bulk(Method::FILE, request.piece.map_or(0, |piece| piece.data.len()), || {
        let header = encode::<file_request::Owned>(|mut to| {
            to.set_database(request.database);
            to.set_ordinal(request.ordinal);
            to.set_term(request.term);
            to.set_name(request.name);
            to.set_discard(request.piece.is_none());
            if let Some(piece) = request.piece {
                to.set_offset(piece.offset);
                to.set_last(piece.is_last);
                to.set_full_copy(piece.is_full_copy);
                to.set_length(piece.data.len() as u32);
            }
            Ok(())
        })?;
        // Inside the message, the bytes would need another buffer and copy.
        Ok([&header[..], request.piece.map_or(&[][..], |piece| piece.data)].concat())
    })
}

pub(crate) fn serve(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    decode::<file_request::Owned, _>(message, |from| {
        let start = message.len().checked_sub(from.get_length() as usize);
        let start = start.ok_or_else(|| capnp::Error::failed("a piece of a file is truncated".into()))?;
        let (offset, data) = (from.get_offset(), &message[start..]);
        let piece = FilePiece { offset, data, is_last: from.get_last(), is_full_copy: from.get_full_copy() };
        let request = FileRequest {
            database: from.get_database()?.to_str()?,
            ordinal: from.get_ordinal(),
            term: from.get_term(),
            name: from.get_name()?.to_str()?,
            piece: (!from.get_discard()).then_some(piece),
        };
        Ok(leaf.receive_file(request).map(|()| vec![]))
    })?
}
