//! The end of a fragment that feeds a write operator: it stages the rows of this leaf and sends the others to their masters.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryArray, RecordBatch};
use rayon::prelude::*;
use stoa_columnstore::{RowNames, RowSet};
use stoa_exec::batch::codes::in_one_batch;
use stoa_exec::scheduler::{Workers, step};
use stoa_exec::write::internal::{AssignmentCast, Piece};
use stoa_exec::write::{HeldRows, Routed, in_groups};
use stoa_exec::{CancelToken, row_bytes};
use stoa_plan::write::WriteKind;
use stoa_plan::write::internal::split_casts;
use stoa_rpc::ipc::RowForm;
use stoa_rpc::leaf::{Delivery, LeafService};
use stoa_rpc::{ChunkSink, Failure, FailureKind, Result};

use super::{DELETED, Staging};
use crate::outbox::{Outbox, Receiver};
use crate::query::Query;

/// Addresses in one bitmap, at about two bytes each at most.
const BITMAP_ROWS: u64 = 1 << 20;

/// The leaf on which a sink runs, as its query or its write operator sees it.
pub(crate) trait Node: Sync {
    fn workers(&self) -> &Workers;
    fn cancel_token(&self) -> &CancelToken;
    fn is_here(&self, address: &str) -> bool;
    fn peer(&self, address: &str) -> Result<Arc<dyn LeafService>>;
}

impl Node for Query {
    fn workers(&self) -> &Workers {
        Query::workers(self)
    }

    fn cancel_token(&self) -> &CancelToken {
        &self.context().cancel
    }

    fn is_here(&self, address: &str) -> bool {
        Query::is_here(self, address)
    }

    fn peer(&self, address: &str) -> Result<Arc<dyn LeafService>> {
        Query::peer(self, address)
    }
}

pub(crate) struct WriteSink<'a> {
    node: &'a dyn Node,
    staging: Arc<Staging>,
    step: u32,
    cast: Option<Arc<AssignmentCast>>,
    outbox: Outbox<'a>,
    /// Sent at the end, because bitmaps are small.
    deleted: RowSet,
    /// The input rows so far.
    rows: u64,
}

impl<'a> WriteSink<'a> {
    pub fn new(query: &'a Query, write: u64, step: u32) -> Result<WriteSink<'a>> {
        let staging = query.writes().get(write)?;
        query.context().memory.leave_room_for_writes();
        Ok(WriteSink::on(query, staging, step))
    }

    pub(super) fn on(node: &'a dyn Node, staging: Arc<Staging>, step: u32) -> WriteSink<'a> {
        WriteSink { outbox: outbox(node, &staging, step), node, staging, step, cast: None, deleted: RowSet::default(), rows: 0 }
    }

    /// Takes over the assignment casts of the fragment that feeds it, so that a value that does not fit is reported with its row.
    pub fn take_casts(&mut self, fragment: &mut stoa_plan::Query) -> Result<()> {
        let write = &self.staging.write;
        if write.operator().steps.get(self.step as usize).is_some_and(|step| step.kind != WriteKind::Delete)
            && let Some(casts) = split_casts(fragment, write.shape().columns.len())
        {
            self.cast = Some(Arc::new(AssignmentCast::compile(&casts, write.context())?));
        }
        Ok(())
    }

    /// Routes the rows that have waited for auto-increment values, and returns when they are staged.
    pub fn release(node: &'a dyn Node, staging: &Arc<Staging>, held: &[HeldRows]) -> Result<()> {
        held.chunk_by(|a, b| a.step == b.step).try_for_each(|held| {
            let mut sink = WriteSink::on(node, staging.clone(), held[0].step);
            sink.route_all(held, |rows| staging.write.route_held(rows))?;
            sink.finish().map(drop)
        })
    }

    /// The position of the leaf that has a partition; `None` for this leaf.
    fn owner(&self, ordinal: u32) -> Result<Option<usize>> {
        let unknown = || Failure::new(FailureKind::Fatal, format!("partition {ordinal} does not exist"));
        let owner = *self.staging.owners.get(ordinal as usize).ok_or_else(unknown)? as usize;
        Ok((!self.node.is_here(&self.staging.addresses[owner])).then_some(owner))
    }

    pub fn take(&mut self, batches: &[RecordBatch]) -> Result<()> {
        let (staging, number, cast) = (self.staging.clone(), self.step, self.cast.clone());
        let mut groups = vec![];
        for group in in_groups(batches, staging.write.context(), |batch| (batch.num_rows(), row_bytes(batch))) {
            groups.push((self.rows + 1, group));
            self.rows += group.iter().map(|batch| batch.num_rows() as u64).sum::<u64>();
        }
        self.route_all(&groups, |(first, group)| {
            let (write, mut rows) = (&staging.write, in_one_batch(group)?);
            if let Some(cast) = &cast {
                let source = Piece { columns: rows.columns().to_vec(), names: RowNames { first: *first, ..RowNames::default() } };
                let columns = cast.apply(write.shape(), &source, write.context())?.into_iter().map(|values| ("", values, true));
                rows = RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?;
            }
            write.route(number, &rows, *first)
        })
    }

    fn route_all<T: Sync>(&mut self, groups: &[T], route: impl Fn(&T) -> Result<Routed> + Sync) -> Result<()> {
        let workers = self.node.workers();
        for groups in groups.chunks(workers.threads().max(1)) {
            self.node.cancel_token().check()?;
            let routed: Vec<Result<Routed>> = match groups {
                [only] => vec![workers.run_small(|| route(only))],
                _ => workers.install(|| groups.par_iter().map(|group| step(|| route(group))).collect()),
            };
            routed.into_iter().try_for_each(|routed| self.deliver(routed?))?;
        }
        self.outbox.send()
    }

    fn deliver(&mut self, Routed { deleted, rows }: Routed) -> Result<()> {
        self.staging.write.union(&mut self.deleted, &deleted)?;
        rows.into_iter().try_for_each(|(ordinal, rows)| {
            let ordinal = self.staging.destination(ordinal, rows.num_rows());
            match self.owner(ordinal)? {
                Some(leaf) => self.outbox.put(leaf, &[rows]),
                None => self.staging.stage(ordinal, self.step, &rows),
            }
        })
    }

    /// Waits until all rows are staged, and returns the bytes sent.
    pub fn finish(mut self) -> Result<u64> {
        let mut bitmaps = outbox(self.node, &self.staging, DELETED);
        self.deleted.compress();
        for (ordinal, rows) in self.deleted.by_partition() {
            let Some(leaf) = self.owner(ordinal)? else {
                self.staging.write.stage_deleted(&rows)?;
                continue;
            };
            for piece in rows.pieces(BITMAP_ROWS) {
                let bitmap: ArrayRef = Arc::new(BinaryArray::from_iter_values([piece.to_bytes()]));
                bitmaps.put(leaf, &[RecordBatch::try_from_iter([("", bitmap)]).map_err(stoa_exec::Error::from)?])?;
            }
        }
        Ok(self.outbox.finish()? + bitmaps.finish()?)
    }
}

fn outbox<'a>(node: &'a dyn Node, staging: &Staging, number: u32) -> Outbox<'a> {
    let stream = |address: &String| Stream { node, address: address.clone(), write: staging.number, number, open: None };
    Outbox::new(
        node.workers(),
        staging.addresses.iter().map(|address| Receiver::Leaves(vec![Box::new(stream(address))])).collect(),
    )
}

/// Rows for the operator on another leaf. It opens with its first chunk, because most statements send none.
struct Stream<'a> {
    node: &'a dyn Node,
    address: String,
    write: u64,
    number: u32,
    open: Option<Box<dyn Delivery>>,
}

impl ChunkSink for Stream<'_> {
    fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        match &mut self.open {
            Some(open) => open.write(chunk),
            none => none.insert(self.node.peer(&self.address)?.receive(self.write, self.number)?).write(chunk),
        }
    }
}

impl Delivery for Stream<'_> {
    fn form(&mut self) -> Result<RowForm> {
        Ok(RowForm::Packed)
    }

    fn close(&mut self) {
        self.open.iter_mut().for_each(|open| open.close());
    }

    fn finish(&mut self) -> Result<()> {
        self.open.iter_mut().try_for_each(|open| open.finish())
    }
}
