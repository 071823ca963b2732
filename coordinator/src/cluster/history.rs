//! Reads the statement history of other coordinators. One of the previous release has only its last statements.

use std::sync::Arc;

use stoa_engine::Error;
use stoa_engine::internal::{Page, PageCursor, PageRequest, PageSource};
use stoa_rpc::ipc::{one_chunk, read_chunk};
use stoa_rpc::peer::PeerService;

use super::Shared;
use super::sessions::{Request, checked};
use crate::admin::processes::REPLY_LIMIT;

/// The reply is a line with the next cursor as JSON, followed by the rows.
pub(super) fn serve(shared: &Shared, request: &PageRequest) -> stoa_rpc::Result<Vec<u8>> {
    let (rows, next) = shared.history.store().page(request).map_err(Error::into_failure)?;
    Ok([checked(serde_json::to_vec(&next))?, b"\n".to_vec(), one_chunk(&rows)?].concat())
}

/// The history of a coordinator, for a user.
pub(super) fn source(shared: &Shared, address: String, user: String) -> PageSource {
    let admin = shared.admin.clone();
    Arc::new(move |request| {
        let (request, user) = (request.clone(), user.clone());
        admin.ask_peers([address.clone()], REPLY_LIMIT, move |peer| ask(peer, &request, &user)).pop()?.1?
    })
}

fn ask(peer: &dyn PeerService, request: &PageRequest, user: &str) -> stoa_rpc::Result<Option<Page>> {
    let (chunk, next) = match peer.sessions(checked(serde_json::to_vec(&Request::History(request.clone())))?)? {
        Some(mut reply) => {
            let chunk = reply.split_off(reply.iter().position(|byte| *byte == b'\n').map_or(0, |at| at + 1));
            (chunk, checked(serde_json::from_slice::<Option<PageCursor>>(&reply))?)
        }
        None if request.digests => return Ok(None),
        None => (peer.statements(user)?, None),
    };
    let (schema, batches) = read_chunk(chunk)?;
    Ok(Some((batches.into_iter().next().unwrap_or_else(|| arrow::array::RecordBatch::new_empty(schema)), next)))
}
