//! The write operator of a statement on one leaf: its interface, client and server.

use std::sync::Arc;
use std::time::Duration;

use capnp::capability::Rc;
use stoa_schema::leaf_capnp::{write, write_setup};

use crate::Result;
use crate::connection::Remote;
use crate::io::blocking;
use crate::liveness::Liveness;
use crate::messages::{read_done, read_texts, write_done};
use crate::query::QueryLimits;
use crate::query::messages::{read_limits, write_limits};

/// In effect no limit: the time grows with the rows, and status calls detect a hung leaf.
const APPLY_TIME: Duration = Duration::from_secs(30 * 24 * 3600);

/// An open write operator. Dropping it discards the rows that it has staged.
pub trait LeafWrite: Send + Sync {
    /// Applies the staged rows to the transaction.
    ///
    /// # Errors
    /// A violated constraint, a conflict or cancellation. The caller must undo the statement.
    fn apply(&self) -> Result<Written>;

    /// Makes [`LeafWrite::apply`] return soon.
    fn cancel(&self);
}

/// Opens a write operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteSetup {
    /// Its number, from the same sequence as those of queries.
    pub write: u64,
    /// The limits of its statement.
    pub limits: QueryLimits,
    /// The encoded definition of the table.
    pub definition: Vec<u8>,
    /// A `WriteOperator` message of `plan.capnp`.
    pub operator: Vec<u8>,
    /// The masters.
    pub addresses: Vec<String>,
    /// For each partition, a position in `addresses`.
    pub owners: Vec<u32>,
}

/// The effects of a write operator on one leaf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// The partitions that changed.
    pub ordinals: Vec<u32>,
    /// Input rows of inserts and upserts.
    pub proposed: u64,
    /// Inserted rows.
    pub inserted: u64,
    /// New row versions, or rows that an upsert replaced.
    pub updated: u64,
    /// Deleted rows and the old versions of updated ones, except in upserts.
    pub removed: u64,
    /// Updates that kept all values.
    pub unchanged: u64,
}

impl WriteSetup {
    pub(super) fn encode(&self, mut to: write_setup::Builder<'_>) -> capnp::Result<()> {
        to.set_write(self.write);
        write_limits(&self.limits, to.reborrow().init_limits());
        to.set_definition(&self.definition);
        to.set_operator(&self.operator);
        to.set_addresses(&self.addresses[..])?;
        to.set_owners(&self.owners[..])
    }

    pub(super) fn decode(from: write_setup::Reader<'_>) -> capnp::Result<WriteSetup> {
        Ok(WriteSetup {
            write: from.get_write(),
            limits: read_limits(from.get_limits()?)?,
            definition: from.get_definition()?.to_vec(),
            operator: from.get_operator()?.to_vec(),
            addresses: read_texts(from.get_addresses()?)?,
            owners: from.get_owners()?.iter().collect(),
        })
    }
}

pub(super) struct RemoteWrite(pub Remote<(write::Client, Liveness)>);

impl LeafWrite for RemoteWrite {
    fn apply(&self) -> Result<Written> {
        self.0.call(APPLY_TIME, |(write, leaf)| async move {
            let call = async {
                let response = write.apply_request().send().promise.await?;
                read_done(response.get()?.get_result()?)?;
                let from = response.get()?.get_written()?;
                Ok(Written {
                    ordinals: from.get_ordinals()?.iter().collect(),
                    proposed: from.get_proposed(),
                    inserted: from.get_inserted(),
                    updated: from.get_updated(),
                    removed: from.get_removed(),
                    unchanged: from.get_unchanged(),
                })
            };
            leaf.while_answering("it is writing rows", call).await
        })
    }

    fn cancel(&self) {
        self.0.notify(|(write, _)| async move {
            let _ = write.cancel_request().send().promise.await;
        });
    }
}

pub(super) struct WriteServer(pub Arc<dyn LeafWrite>);

/// A call that is still applying rows has lost its coordinator.
impl Drop for WriteServer {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl write::Server for WriteServer {
    async fn apply(self: Rc<Self>, _: write::ApplyParams, mut results: write::ApplyResults) -> capnp::Result<()> {
        let write = self.0.clone();
        let applied = blocking(move || write.apply()).await;
        if let Ok(written) = &applied {
            let mut to = results.get().init_written();
            to.set_ordinals(&written.ordinals[..])?;
            to.set_proposed(written.proposed);
            to.set_inserted(written.inserted);
            to.set_updated(written.updated);
            to.set_removed(written.removed);
            to.set_unchanged(written.unchanged);
        }
        write_done(applied.map(drop), results.get().init_result());
        Ok(())
    }

    async fn cancel(self: Rc<Self>, _: write::CancelParams, _: write::CancelResults) -> capnp::Result<()> {
        self.0.cancel();
        Ok(())
    }
}
