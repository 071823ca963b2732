//! A [`FedCopy`] as an RPC object.

use std::sync::Arc;

use capnp::capability::Rc;
use stoa_schema::leaf_capnp::fed_copy;

use super::FedCopy;
use super::messages::{read_position, read_record, write_stands};
use super::tail::write_part;
use crate::Result;
use crate::io::urgent;
use crate::messages::write_done;

pub(crate) struct FedCopyServer {
    copy: Arc<dyn FedCopy>,
}

impl FedCopyServer {
    pub fn new(copy: Arc<dyn FedCopy>) -> FedCopyServer {
        FedCopyServer { copy }
    }

    /// Runs a call of the copy beside the I/O thread.
    async fn call<T: Send + 'static>(&self, call: impl FnOnce(&dyn FedCopy) -> Result<T> + Send + 'static) -> Result<T> {
        let copy = self.copy.clone();
        urgent(move || call(&*copy)).await
    }
}

impl fed_copy::Server for FedCopyServer {
    async fn write(self: Rc<Self>, params: fed_copy::WriteParams, mut results: fed_copy::WriteResults) -> capnp::Result<()> {
        let records = params.get()?.get_records()?.iter().map(read_record).collect::<capnp::Result<_>>()?;
        write_stands(self.call(move |copy| copy.write(records)).await, results.get().init_result());
        Ok(())
    }

    async fn file(self: Rc<Self>, params: fed_copy::FileParams, mut results: fed_copy::FileResults) -> capnp::Result<()> {
        let params = params.get()?;
        let (name, data, last) = (params.get_name()?.to_string()?, params.get_data()?.to_vec(), params.get_last());
        write_done(self.call(move |copy| copy.file(&name, data, last)).await, results.get().init_result());
        Ok(())
    }

    async fn set_aside(self: Rc<Self>, _: fed_copy::SetAsideParams, mut results: fed_copy::SetAsideResults) -> capnp::Result<()> {
        write_done(self.call(|copy| copy.set_aside()).await, results.get().init_result());
        Ok(())
    }

    async fn read_tail(
        self: Rc<Self>,
        params: fed_copy::ReadTailParams,
        mut results: fed_copy::ReadTailResults,
    ) -> capnp::Result<()> {
        let after = read_position(params.get()?.get_after()?);
        write_part(self.call(move |copy| copy.read_tail(after)).await, results.get().init_result());
        Ok(())
    }

    async fn copy_anew(self: Rc<Self>, _: fed_copy::CopyAnewParams, mut results: fed_copy::CopyAnewResults) -> capnp::Result<()> {
        write_done(self.call(|copy| copy.begin_copy()).await, results.get().init_result());
        Ok(())
    }

    async fn finish_copy(
        self: Rc<Self>,
        _: fed_copy::FinishCopyParams,
        mut results: fed_copy::FinishCopyResults,
    ) -> capnp::Result<()> {
        write_stands(self.call(|copy| copy.finish_copy()).await, results.get().init_result());
        Ok(())
    }
}
