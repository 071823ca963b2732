//! The client of a bulk load into a leaf.

use stoa_schema::leaf_capnp::load;

use super::Load;
use crate::connection::{LONG, Remote};
use crate::liveness::Liveness;
use crate::messages::{read_done, write_origin};
use crate::{Io, Result, RowOrigin};

pub(crate) struct RemoteLoad {
    remote: Remote<(load::Client, Liveness)>,
}

impl RemoteLoad {
    /// Call it on the I/O thread, with the response that returned the load.
    pub fn new(load: load::Client, io: Io, leaf: Liveness, response: impl Sized + 'static) -> RemoteLoad {
        RemoteLoad { remote: Remote::from_response(io, (load, leaf), response) }
    }

    /// Makes a call; a leaf that does not answer status calls meanwhile counts as hung.
    fn call<F: Future<Output = Result<()>> + 'static>(
        &self,
        call: impl FnOnce(load::Client) -> F + Send + 'static,
    ) -> Result<()> {
        self.remote.call(LONG, move |(load, leaf)| async move { leaf.while_answering("it is receiving rows", call(load)).await })
    }
}

impl Load for RemoteLoad {
    fn write(&mut self, chunk: Vec<u8>, origin: Option<RowOrigin>) -> Result<()> {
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
