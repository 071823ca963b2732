//! The RPC objects that receive rows on a leaf, for a query or for a load.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use capnp::capability::Rc;
use parking_lot::Mutex;
use stoa_schema::common_capnp::row_sink;
use stoa_schema::leaf_capnp::{load, load_rows};

use super::{Delivery, Load};
use crate::Result;
use crate::direct::decode;
use crate::io::{blocking, gone};
use crate::messages::{read_origin, write_done};

/// Chunks that a delivery only keeps need no other thread. The lock is fair, so that those that wait stay in order.
pub(super) struct DeliveryServer(pub Arc<tokio::sync::Mutex<Box<dyn Delivery>>>);

impl DeliveryServer {
    /// Takes the last chunk, which may be empty.
    pub async fn finish(&self, last: Vec<u8>) -> Result<()> {
        if !last.is_empty() {
            self.take(last).await?;
        }
        self.0.lock().await.finish()
    }

    async fn take(&self, chunk: Vec<u8>) -> Result<()> {
        let mut delivery = self.0.clone().lock_owned().await;
        match delivery.keep(chunk)? {
            Some(chunk) => blocking(move || delivery.write(chunk)).await,
            None => Ok(()),
        }
    }
}

impl row_sink::Server for DeliveryServer {
    async fn write(self: Rc<Self>, params: row_sink::WriteParams, _: row_sink::WriteResults) -> capnp::Result<()> {
        Ok(self.take(params.get()?.get_chunk()?.to_vec()).await?)
    }

    async fn done(self: Rc<Self>, params: row_sink::DoneParams, _: row_sink::DoneResults) -> capnp::Result<()> {
        Ok(self.finish(params.get()?.get_chunk()?.to_vec()).await?)
    }
}

type SharedLoad = Arc<Mutex<Box<dyn Load>>>;

/// The loads that take direct calls, by handle.
static LOADS: Mutex<BTreeMap<u64, SharedLoad>> = Mutex::new(BTreeMap::new());

/// A load and its handle.
pub(crate) struct LoadServer(SharedLoad, u64);

impl LoadServer {
    pub fn new(load: Box<dyn Load>) -> LoadServer {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        LoadServer(Arc::new(Mutex::new(load)), NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl Drop for LoadServer {
    fn drop(&mut self) {
        LOADS.lock().remove(&self.1);
    }
}

/// Serves a direct call with rows of a load.
pub(crate) fn serve_rows(message: &[u8]) -> Result<Vec<u8>> {
    let (handle, chunk, origin) = decode::<load_rows::Owned, _>(message, |from| {
        let origin = if from.has_origin() { Some(read_origin(from.get_origin()?)?) } else { None };
        Ok((from.get_handle(), from.get_chunk()?.to_vec(), origin))
    })?;
    let load = LOADS.lock().get(&handle).cloned().ok_or_else(gone)?;
    load.lock().write(chunk, origin).map(|()| vec![])
}

impl load::Server for LoadServer {
    async fn handle(self: Rc<Self>, _: load::HandleParams, mut results: load::HandleResults) -> capnp::Result<()> {
        LOADS.lock().insert(self.1, self.0.clone());
        results.get().set_handle(self.1);
        Ok(())
    }

    async fn write(self: Rc<Self>, params: load::WriteParams, mut results: load::WriteResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (chunk, load) = (params.get_chunk()?.to_vec(), self.0.clone());
        let origin = if params.has_origin() { Some(read_origin(params.get_origin()?)?) } else { None };
        write_done(blocking(move || load.lock().write(chunk, origin)).await, results.get().init_result());
        Ok(())
    }

    async fn prepare(self: Rc<Self>, _: load::PrepareParams, mut results: load::PrepareResults) -> capnp::Result<()> {
        let load = self.0.clone();
        write_done(blocking(move || load.lock().prepare()).await, results.get().init_result());
        Ok(())
    }

    async fn commit(self: Rc<Self>, _: load::CommitParams, mut results: load::CommitResults) -> capnp::Result<()> {
        let load = self.0.clone();
        write_done(blocking(move || load.lock().commit()).await, results.get().init_result());
        Ok(())
    }
}
