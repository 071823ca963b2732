//! A bulk load into a leaf, and its client.

use stoa_schema::leaf_capnp::{load, load_rows};

use super::client::RemoteLeaf;
use crate::connection::{LONG, Remote};
use crate::direct::{Method, encode};
use crate::liveness::Liveness;
use crate::messages::{read_done, write_origin};
use crate::{Io, Result, RowOrigin};

/// Larger chunks would delay the other calls of the RPC connection.
const SMALL_BYTES: usize = 16 << 10;

/// Rows on their way into a partition. Dropped before they are committed, nothing of them stays.
pub trait Load: Send {
    /// Takes a chunk. Without `origin` its rows follow those before, or have no known origin.
    ///
    /// # Errors
    /// If a row does not fit the table, or cannot be stored.
    fn write(&mut self, chunk: Vec<u8>, origin: Option<RowOrigin>) -> Result<()>;

    /// Makes all rows durable; none is visible yet.
    ///
    /// # Errors
    /// If they cannot be stored.
    fn prepare(&mut self) -> Result<()>;

    /// Makes all rows visible.
    ///
    /// # Errors
    /// If that cannot be stored; nothing is visible then.
    fn commit(&mut self) -> Result<()>;
}

pub(crate) struct RemoteLoad {
    remote: Remote<(load::Client, Liveness)>,
    /// From feature level 2.
    direct: Option<RemoteLeaf>,
    handle: Option<u64>,
}

impl RemoteLoad {
    /// Call it on the I/O thread, with the response that returned the load.
    pub fn new(load: load::Client, io: Io, leaf: Liveness, response: impl Sized + 'static) -> RemoteLoad {
        RemoteLoad { remote: Remote::from_response(io, (load, leaf), response), direct: None, handle: None }
    }

    /// The same, with large chunks in direct calls to a leaf.
    pub fn with_direct_calls(self, direct: Option<RemoteLeaf>) -> RemoteLoad {
        RemoteLoad { direct, ..self }
    }

    fn write_direct(&mut self, leaf: &RemoteLeaf, chunk: &[u8], origin: Option<&RowOrigin>) -> Result<()> {
        let handle = match self.handle {
            Some(handle) => handle,
            None => self.call(|load| async move { Ok(load.handle_request().send().promise.await?.get()?.get_handle()) })?,
        };
        self.handle = Some(handle);
        leaf.call_bulk(Method::LOAD_ROWS, chunk.len(), || {
            encode::<load_rows::Owned>(|mut to| {
                to.set_handle(handle);
                to.set_chunk(chunk);
                origin.map_or(Ok(()), |origin| write_origin(origin, to.init_origin()))
            })
        })
    }

    /// Makes a call; a leaf that does not answer status calls meanwhile counts as hung.
    fn call<T: Send + 'static, F: Future<Output = Result<T>> + 'static>(
        &self,
        call: impl FnOnce(load::Client) -> F + Send + 'static,
    ) -> Result<T> {
        self.remote.call(LONG, move |(load, leaf)| async move { leaf.while_answering("it is receiving rows", call(load)).await })
    }
}

impl Load for RemoteLoad {
    fn write(&mut self, chunk: Vec<u8>, origin: Option<RowOrigin>) -> Result<()> {
        if let Some(leaf) = self.direct.clone().filter(|_| chunk.len() > SMALL_BYTES) {
            return self.write_direct(&leaf, &chunk, origin.as_ref());
        }
        self.call(move |load| async move {
            let mut request = load.write_request();
            request.get().set_chunk(&chunk);
            if let Some(origin) = &origin {
                write_origin(origin, request.get().init_origin())?;
            }
            let response = request.send().promise.await?;
            read_done(response.get()?.get_result()?)
        })
    }

    fn prepare(&mut self) -> Result<()> {
        self.call(|load| async move {
            let response = load.prepare_request().send().promise.await?;
            read_done(response.get()?.get_result()?)
        })
    }

    fn commit(&mut self) -> Result<()> {
        self.call(|load| async move {
            let response = load.commit_request().send().promise.await?;
            read_done(response.get()?.get_result()?)
        })
    }
}
