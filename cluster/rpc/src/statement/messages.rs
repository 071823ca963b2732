//! The messages of `statement.capnp`.

use capnp::{Result, struct_list};
use stoa_schema::internal::statement_capnp::{context, mark, output, plan_call, read_point, reply, step, write};

use super::Reply;
use super::context::{Context, Mark, Marks, ReadPoint};
use super::operator::OperatorSetup;
use super::step::{Output, PlanCall, ResultLocks, Step, WriteReply, WriteRequest};
use crate::leaf::{IdSlice, LockReply, Written};
use crate::messages::{read_data, write_data, write_done};
use crate::transaction::locks::{Request, read_request, write_lock_request};
use crate::transaction::messages::{
    read_duplicates, read_partitions, read_rows, read_setup, write_duplicates, write_partitions, write_rows, write_setup,
};

/// Whether the plan with an id goes into the message.
type SendsPlan<'a> = &'a dyn Fn((u64, u64)) -> bool;

/// A `Context` message.
pub(super) struct Header {
    pub handle: u64,
    pub context: Context,
    pub marks: Marks,
    pub operator: Option<OperatorSetup>,
}

pub(super) fn write_header(handle: u64, from: &Context, marks: &Marks, mut to: context::Builder<'_>) -> Result<()> {
    let write_point = |from: &ReadPoint, mut to: read_point::Builder<'_>| {
        to.set_timestamp(from.timestamp);
        to.set_freshness(from.freshness.into());
    };
    to.set_handle(handle);
    if let Some(setup) = &from.setup {
        to.set_blind(setup.blind);
        write_setup(setup, to.reborrow().init_setup())?;
    }
    to.set_locks_writes(from.locks_writes);
    to.set_records_reads(from.records_reads);
    to.set_epoch(from.epoch);
    from.view.inspect(|view| write_point(view, to.reborrow().init_view()));
    from.current.inspect(|current| write_point(current, to.reborrow().init_current()));
    to.set_first_mark(marks.first);
    let mut list = to.init_marks(marks.list.len() as u32);
    for (at, mark) in (0..).zip(&marks.list) {
        let mut to = list.reborrow().get(at);
        match *mark {
            Mark::Savepoint => to.set_savepoint(()),
            Mark::Undo => to.set_undo(()),
            Mark::SetSavepoint(number) => to.set_set_savepoint(number),
            Mark::UndoTo(number) => to.set_undo_to(number),
        }
    }
    Ok(())
}

pub(super) fn read_header(from: context::Reader<'_>) -> Result<Header> {
    let read_point = |from: read_point::Reader<'_>| -> Result<ReadPoint> {
        Ok(ReadPoint { timestamp: from.get_timestamp(), freshness: from.get_freshness()?.into() })
    };
    let read_mark = |from: mark::Reader<'_>| {
        Ok(match from.which()? {
            mark::Savepoint(()) => Mark::Savepoint,
            mark::Undo(()) => Mark::Undo,
            mark::SetSavepoint(number) => Mark::SetSavepoint(number),
            mark::UndoTo(number) => Mark::UndoTo(number),
        })
    };
    let context = Context {
        setup: from.has_setup().then(|| read_setup(from.get_setup()?, from.get_blind())).transpose()?,
        locks_writes: from.get_locks_writes(),
        records_reads: from.get_records_reads(),
        epoch: from.get_epoch(),
        view: from.has_view().then(|| read_point(from.get_view()?)).transpose()?,
        current: from.has_current().then(|| read_point(from.get_current()?)).transpose()?,
    };
    let marks = Marks { first: from.get_first_mark(), list: from.get_marks()?.iter().map(read_mark).collect::<Result<_>>()? };
    let operator = OperatorSetup { number: from.get_operator_number(), message: from.get_operator()?.to_vec() };
    Ok(Header { handle: from.get_handle(), context, marks, operator: from.has_operator().then_some(operator) })
}

pub(super) fn write_steps(steps: &[Step], sends: SendsPlan<'_>, mut to: struct_list::Builder<'_, step::Owned>) -> Result<()> {
    (0..).zip(steps).try_for_each(|(at, step)| write_step(step, sends, to.reborrow().get(at)))
}

fn placed<'a>(table: &str, ordinal: u32, mut to: step::Builder<'a>) -> step::Builder<'a> {
    to.set_table(table);
    to.set_ordinal(ordinal);
    to
}

fn write_step(from: &Step, sends: SendsPlan<'_>, mut to: step::Builder<'_>) -> Result<()> {
    match from {
        Step::Lock(request) => write_lock_request(request, to.init_lock())?,
        Step::Insert { table, partitions, keeps_keys } => {
            let mut to = placed(table, 0, to).init_insert();
            to.set_keeps_keys(*keeps_keys);
            write_partitions(partitions, to.init_partitions(partitions.len() as u32))?;
        }
        Step::Delete { table, ordinal, addresses } => placed(table, *ordinal, to).set_delete(&addresses[..])?,
        Step::DeleteSet { table, ordinal, rows } => placed(table, *ordinal, to).set_delete_set(rows),
        Step::DeleteRows { table, ordinal, chunk } => placed(table, *ordinal, to).set_delete_rows(chunk),
        Step::Duplicates { table, ordinal, rows } => write_rows(rows, placed(table, *ordinal, to).init_duplicates())?,
        Step::Read { table, ordinal, addresses } => placed(table, *ordinal, to).set_read(&addresses[..])?,
        Step::Stage => to.set_stage(()),
        Step::Truncate { table, ordinal } => placed(table, *ordinal, to).set_truncate(()),
        Step::DisplacedKeys { table, ordinal, key } => placed(table, *ordinal, to).set_displaced_keys(*key),
        Step::HideKeys { table, ordinal, key, chunk } => {
            let mut to = placed(table, *ordinal, to).init_hide_keys();
            to.set_key(*key);
            to.set_chunk(chunk);
        }
        Step::Query { plan, locks: None } => write_plan(plan, sends, to.init_query().init_plan())?,
        Step::Query { plan, locks: Some(ResultLocks { table, limit }) } => {
            let mut to = placed(table, 0, to).init_query();
            to.set_locked_rows(*limit);
            write_plan(plan, sends, to.init_plan())?;
        }
        Step::Write(request) => write_write(request, sends, to.init_write())?,
        Step::Prepare { ordinals, decider, elsewhere } => {
            to.set_elsewhere(&elsewhere[..])?;
            placed("", *decider, to).set_prepare(&ordinals[..])?;
        }
        Step::Commit { ordinal, prepared } => placed("", *ordinal, to).set_commit(*prepared),
    }
    Ok(())
}

pub(super) fn read_steps(from: struct_list::Reader<'_, step::Owned>) -> Result<Vec<Step>> {
    from.iter().map(read_step).collect()
}

fn read_step(from: step::Reader<'_>) -> Result<Step> {
    let (table, ordinal) = (from.get_table()?.to_string()?, from.get_ordinal());
    Ok(match from.which()? {
        step::Lock(request) => match read_request(request?)? {
            Request::Lock(request) => Step::Lock(request),
            _ => return Err(capnp::Error::failed("this lock request cannot be a step".into())),
        },
        step::Insert(from) => {
            Step::Insert { table, partitions: read_partitions(from.get_partitions()?)?, keeps_keys: from.get_keeps_keys() }
        }
        step::Delete(addresses) => Step::Delete { table, ordinal, addresses: addresses?.iter().collect() },
        step::DeleteSet(rows) => Step::DeleteSet { table, ordinal, rows: rows?.to_vec() },
        step::DeleteRows(chunk) => Step::DeleteRows { table, ordinal, chunk: chunk?.to_vec() },
        step::Duplicates(rows) => Step::Duplicates { table, ordinal, rows: read_rows(rows?)? },
        step::Read(addresses) => Step::Read { table, ordinal, addresses: addresses?.iter().collect() },
        step::Stage(()) => Step::Stage,
        step::Truncate(()) => Step::Truncate { table, ordinal },
        step::DisplacedKeys(key) => Step::DisplacedKeys { table, ordinal, key },
        step::HideKeys(from) => Step::HideKeys { table, ordinal, key: from.get_key(), chunk: from.get_chunk()?.to_vec() },
        step::Query(query) => {
            let locks = from.has_table().then(|| ResultLocks { table, limit: query.get_locked_rows() });
            Step::Query { plan: read_plan(query.get_plan()?)?, locks }
        }
        step::Write(request) => Step::Write(Box::new(read_write(request?)?)),
        step::Prepare(ordinals) => Step::Prepare {
            ordinals: ordinals?.iter().collect(),
            decider: ordinal,
            elsewhere: from.get_elsewhere()?.iter().collect(),
        },
        step::Commit(prepared) => Step::Commit { ordinal, prepared },
    })
}

pub(super) fn write_plan(from: &PlanCall, sends: SendsPlan<'_>, mut to: plan_call::Builder<'_>) -> Result<()> {
    to.set_origin(from.id.0);
    to.set_number(from.id.1);
    if sends(from.id) {
        to.set_plan(&from.plan);
    }
    to.set_arguments(&from.arguments);
    to.set_ordinals(&from.ordinals[..])
}

pub(super) fn read_plan(from: plan_call::Reader<'_>) -> Result<PlanCall> {
    Ok(PlanCall {
        id: (from.get_origin(), from.get_number()),
        plan: from.get_plan()?.into(),
        arguments: from.get_arguments()?.to_vec(),
        ordinals: from.get_ordinals()?.iter().collect(),
    })
}

fn write_write(from: &WriteRequest, sends: SendsPlan<'_>, mut to: write::Builder<'_>) -> Result<()> {
    write_plan(&from.plan, sends, to.reborrow().init_plan())?;
    to.set_partitions(from.partitions);
    to.set_counts_unchanged(from.counts_unchanged);
    to.set_returns_rows(from.returns_rows);
    from.rows.iter().try_for_each(|rows| write_rows(rows, to.reborrow().init_rows()))?;
    from.expected.iter().try_for_each(|expected| expected.encode(to.reborrow().init_expected()))?;
    let mut list = to.init_generated(from.generated.len() as u32);
    for (at, (column, ids)) in (0..).zip(&from.generated) {
        let mut to = list.reborrow().get(at);
        to.set_column(*column);
        to.set_first(ids.first);
        to.set_increment(ids.increment);
        to.set_count(ids.count);
    }
    Ok(())
}

fn read_write(from: write::Reader<'_>) -> Result<WriteRequest> {
    let generated = from.get_generated()?.iter().map(|ids| {
        (ids.get_column(), IdSlice { first: ids.get_first(), increment: ids.get_increment(), count: ids.get_count(), offset: 0 })
    });
    Ok(WriteRequest {
        plan: read_plan(from.get_plan()?)?,
        partitions: from.get_partitions(),
        rows: from.has_rows().then(|| read_rows(from.get_rows()?)).transpose()?,
        generated: generated.collect(),
        counts_unchanged: from.get_counts_unchanged(),
        returns_rows: from.get_returns_rows(),
        expected: from.has_expected().then(|| Written::decode(from.get_expected()?)).transpose()?,
    })
}

pub(super) fn write_reply(from: Reply, mut to: reply::Builder<'_>) -> Result<()> {
    to.set_is_current(from.is_current);
    to.set_paused(from.is_paused);
    write_done(from.failure.map_or(Ok(()), Err), to.reborrow().init_result());
    let mut list = to.init_outputs(from.outputs.len() as u32);
    (0..).zip(from.outputs).try_for_each(|(at, output)| write_output(output, list.reborrow().get(at)))
}

pub(super) fn read_reply(from: reply::Reader<'_>) -> Result<Reply> {
    Ok(Reply {
        clock: 0,
        is_current: from.get_is_current(),
        outputs: from.get_outputs()?.iter().map(read_output).collect::<Result<_>>()?,
        failure: crate::messages::read_done(from.get_result()?).err(),
        is_lost: false,
        is_paused: from.get_paused(),
    })
}

pub(super) fn write_output(from: Output, mut to: output::Builder<'_>) -> Result<()> {
    match from {
        Output::Nothing => to.set_nothing(()),
        Output::Locked(LockReply { waiting, skipped }) => {
            let mut to = to.init_locked();
            to.set_waiting(waiting);
            to.set_skipped(&skipped[..])?;
        }
        Output::Duplicates(found) => write_duplicates(Ok(found), to.init_duplicates())?,
        Output::Rows(chunk) => to.set_rows(&chunk),
        Output::Written(WriteReply { counts, rows, replay }) => {
            let mut to = to.init_written();
            counts.encode(to.reborrow().init_counts())?;
            write_data(&rows, to.reborrow().init_rows(rows.len() as u32));
            write_steps(&replay, &|_| true, to.init_replay(replay.len() as u32))?;
        }
        Output::Timestamp(timestamp) => to.set_timestamp(timestamp),
        Output::Declined => to.set_declined(()),
        Output::UnknownPlan => to.set_unknown_plan(()),
    }
    Ok(())
}

pub(super) fn read_output(from: output::Reader<'_>) -> Result<Output> {
    Ok(match from.which()? {
        output::Nothing(()) => Output::Nothing,
        output::Locked(from) => {
            Output::Locked(LockReply { waiting: from.get_waiting(), skipped: from.get_skipped()?.iter().collect() })
        }
        output::Duplicates(found) => Output::Duplicates(read_duplicates(found?)?),
        output::Rows(chunk) => Output::Rows(chunk?.to_vec()),
        output::Written(from) => Output::Written(WriteReply {
            counts: Written::decode(from.get_counts()?)?,
            rows: read_data(from.get_rows()?)?,
            replay: read_steps(from.get_replay()?)?,
        }),
        output::Timestamp(timestamp) => Output::Timestamp(timestamp),
        output::Declined(()) => Output::Declined,
        output::UnknownPlan(()) => Output::UnknownPlan,
    })
}
