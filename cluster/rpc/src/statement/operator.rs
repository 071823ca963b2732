//! Both ends of the direct calls to a write operator.
//!
//! A transaction has one operator at a time. It is part of the context, so whichever call arrives first opens it. Operators are numbered,
//! and a late call cannot bring back one that has ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use stoa_schema::internal::statement_capnp::{context, operator_call};
use stoa_schema::leaf_capnp::write::{count_ids_results, returned_results};
use stoa_schema::leaf_capnp::{write_setup, written};

use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};
use crate::io::gone;
use crate::leaf::client::RemoteLeaf;
use crate::leaf::{IdCount, IdSlice, LeafTransaction, LeafWrite, WriteCall, WriteSetup, Written};
use crate::messages::{read_data, write_data};
use crate::transaction::write::{read_demands, read_ranges, write_demands, write_ranges};
use crate::{Failure, Result};

/// An operator as a context names it.
pub(super) struct OperatorSetup {
    /// Counts the operators of the transaction from 1.
    pub number: u64,
    /// A `WriteSetup` message.
    pub message: Vec<u8>,
}

impl OperatorSetup {
    pub fn write(&self, mut to: context::Builder<'_>) {
        to.set_operator_number(self.number);
        to.set_operator(&self.message);
    }
}

/// A write operator on one leaf. Dropped, it ends there.
pub struct DirectWrite {
    pub(super) leaf: RemoteLeaf,
    /// Queries of the transaction carry it while this lives.
    pub(super) _setup: Arc<OperatorSetup>,
    /// A `Context` message.
    pub(super) context: Vec<u8>,
    pub(super) returns_rows: bool,
    /// A call has been sent that ends it.
    pub(super) is_ending: AtomicBool,
}

impl DirectWrite {
    /// Opens it now, so that other leaves can send it rows.
    pub fn open(&self) -> WriteCall<()> {
        self.start(|mut to| to.set_open(()), |_| Ok(()))
    }

    fn start<T>(&self, write: impl FnOnce(operator_call::Builder<'_>), read: fn(Vec<u8>) -> Result<T>) -> WriteCall<T> {
        let message = encode::<operator_call::Owned>(|mut to| {
            to.set_context(&self.context);
            write(to);
            Ok(())
        });
        let link = &self.leaf.open.link;
        match message {
            _ if !link.stands() => Err(link.explain("it", gone())).into(),
            Ok(message) => WriteCall::direct(DirectCall::start(&self.leaf, Method::OPERATOR, message), read),
            Err(failure) => Err(failure).into(),
        }
    }
}

impl LeafWrite for DirectWrite {
    fn ingest(&self, step: u32, task: Vec<u8>) -> WriteCall<Vec<u8>> {
        let write = |to: operator_call::Builder<'_>| {
            let mut to = to.init_ingest();
            to.set_step(step);
            to.set_task(&task);
        };
        self.start(write, Ok)
    }

    fn count_ids(&self) -> WriteCall<Vec<IdCount>> {
        self.start(|mut to| to.set_count_ids(()), |reply| decode::<count_ids_results::Owned, _>(&reply, read_demands))
    }

    fn assign_ids(&self, slices: Vec<IdSlice>) -> WriteCall<()> {
        self.start(|to| write_ranges(&slices, to.init_assign_ids(slices.len() as u32)), |_| Ok(()))
    }

    fn apply(&self) -> WriteCall<Written> {
        self.is_ending.fetch_or(!self.returns_rows, Ordering::Relaxed);
        self.start(|mut to| to.set_apply(!self.returns_rows), |reply| decode::<written::Owned, _>(&reply, Written::decode))
    }

    fn returned(&self) -> WriteCall<Vec<Vec<u8>>> {
        self.start(
            |mut to| to.set_returned(()),
            |reply| decode::<returned_results::Owned, _>(&reply, |from| read_data(from.get_chunks()?)),
        )
    }

    fn cancel(&self) {
        self.is_ending.store(true, Ordering::Relaxed);
        DirectCall::notify(&self.leaf, Method::END_OPERATOR, self.context.clone());
    }
}

impl Drop for DirectWrite {
    fn drop(&mut self) {
        if !*self.is_ending.get_mut() {
            self.cancel();
        }
    }
}

/// The latest operator of a transaction on its leaf. Dropping it cancels the running calls.
#[derive(Default)]
pub(super) struct OpenOperator(Mutex<Latest>);

#[derive(Default)]
struct Latest {
    number: u64,
    /// `None` after its end.
    operator: Option<Arc<dyn LeafWrite>>,
}

impl Drop for Latest {
    fn drop(&mut self) {
        if let Some(operator) = &self.operator {
            operator.cancel();
        }
    }
}

impl OpenOperator {
    /// The operator of a context, which is opened if it is new.
    pub fn enter(&self, transaction: Arc<dyn LeafTransaction>, setup: &OperatorSetup) -> Result<Arc<dyn LeafWrite>> {
        let mut latest = self.0.lock();
        if setup.number > latest.number {
            let operator = transaction.write(decode::<write_setup::Owned, _>(&setup.message, WriteSetup::decode)?)?;
            *latest = Latest { number: setup.number, operator: Some(operator) };
        }
        latest.operator.clone().filter(|_| latest.number == setup.number).ok_or_else(Failure::cancelled)
    }

    /// Ends an operator, or keeps it from opening.
    pub fn end(&self, number: u64) {
        let mut latest = self.0.lock();
        if number >= latest.number {
            *latest = Latest { number, operator: None };
        }
    }
}

/// Makes a call, and returns its reply. `end` ends the operator.
pub(super) fn serve(operator: &dyn LeafWrite, call: operator_call::Reader<'_>, end: impl FnOnce()) -> Result<Vec<u8>> {
    match call.which().map_err(capnp::Error::from)? {
        operator_call::Open(()) => Ok(vec![]),
        operator_call::Ingest(from) => operator.ingest(from.get_step(), from.get_task()?.to_vec()).wait(|| ()),
        operator_call::CountIds(()) => {
            let counts = operator.count_ids().wait(|| ())?;
            encode::<count_ids_results::Owned>(|to| write_demands(&counts, to))
        }
        operator_call::AssignIds(ranges) => operator.assign_ids(read_ranges(ranges?)).wait(|| ()).map(|()| vec![]),
        operator_call::Apply(ends) => {
            let applied = operator.apply().wait(|| ());
            if ends {
                end();
            }
            applied.and_then(|counts| encode::<written::Owned>(|to| counts.encode(to)))
        }
        operator_call::Returned(()) => {
            let chunks = operator.returned().wait(|| ())?;
            encode::<returned_results::Owned>(|to| {
                write_data(&chunks, to.init_chunks(chunks.len() as u32));
                Ok(())
            })
        }
    }
}
