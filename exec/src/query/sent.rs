//! Exchanges inside of fragments: what leaves send each other, and what this process gives them.
//!
//! Rows that several joins read are sent once: exchanges are equal if their plans are but for the names of columns.

use std::sync::atomic::Ordering;

use stoa_plan::distribute::shared::{keeps, kept};
use stoa_plan::{
    ColumnId, ExchangeKind, Expr, Field, Node, NodeId, Plan, Subplan, SubplanKind, SubplanScan, Values, is_repeatable, nameless,
};

use crate::context::held::{Held, Rows};
use crate::query::executor::Executor;
use crate::query::record_batches;
use crate::query::remote::{Destination, Leaves, of_leaves};
use crate::{Error, Result};

/// Rows that leaves have sent each other.
pub(super) struct Sent {
    exchange: NodeId,
    /// The plan of the exchange, without names.
    plan: Plan,
    /// Which of its columns they have.
    columns: Vec<usize>,
    number: u32,
    fields: Vec<Field>,
}

/// Rows that leaves have under a number: their columns, and those that an exchange reads under its names.
pub(super) struct KnownRows {
    number: u32,
    fields: Vec<Field>,
    columns: Vec<(ColumnId, Field)>,
}

impl Leaves<'_> {
    /// A plan without exchanges: the rows below each are sent first, and read where it was.
    pub(super) fn cut(&self, exec: &Executor<'_>, plan: &Plan, subplans: &mut Vec<Subplan>) -> Result<Plan> {
        exec.ctx.cancel.check()?;
        if let Some(rows) = kept(plan).and_then(|number| self.kept.lock().get(&number).cloned()) {
            return scan_kept(plan, rows, subplans);
        }
        match &plan.node {
            Node::Exchange { input, .. } => {
                let known = self.sent(exec, plan);
                let KnownRows { number, fields, columns } = match known {
                    Some(known) => known,
                    None => {
                        let (number, fields) = self.send(exec, plan, input)?;
                        self.remember(exec, plan, number, &fields);
                        KnownRows { number, columns: fields.iter().map(|f| (f.id, f.clone())).collect(), fields }
                    }
                };
                if !subplans.iter().any(|s| s.kind == SubplanKind::Received(number)) {
                    subplans.push(received(number, fields));
                }
                let node = Node::SubplanScan(SubplanScan { subplan: number, columns });
                Ok(Plan { id: plan.id, rows: plan.rows, node })
            }
            Node::SubplanScan(scan) => {
                if !subplans.iter().any(|s| s.kind == SubplanKind::Received(scan.subplan)) {
                    subplans.push(received(scan.subplan, self.give_shared(exec, scan.subplan)?));
                }
                Ok(plan.clone())
            }
            _ => {
                let mut copy = plan.clone();
                for (slot, input) in copy.inputs_mut().into_iter().zip(plan.inputs()) {
                    *slot = self.cut(exec, input, subplans)?;
                }
                Ok(copy)
            }
        }
    }

    /// Has the leaves make the rows of a shared subplan and keep them.
    pub fn keep(&self, exec: &Executor<'_>, shared: u32, plan: &Plan) -> Result<()> {
        let Some(input) = keeps(plan) else { return Err(Error::Internal(format!("subplan {shared} is not kept"))) };
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let fields = self.run_elsewhere(exec, plan, input, Destination::Stay(number))?;
        self.kept.lock().insert(shared, (number, fields));
        Ok(())
    }

    /// Runs a fragment whose rows go to leaves: their columns.
    fn run_elsewhere(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan, to: Destination) -> Result<Vec<Field>> {
        let fragment = self.fragment(exec, exchange, input, to)?;
        let profile = self.fragments.run(&fragment, exec.ctx, &mut |rows| {
            while rows.any()?.is_some() {}
            Ok(())
        })?;
        exec.recorder.add_all(&profile);
        Ok(fragment.query.output)
    }

    /// The number under which the rows below an exchange will be, their columns, and where they go.
    pub(super) fn destination(&self, exec: &Executor<'_>, exchange: &Plan) -> Result<(u32, Vec<Field>, Destination)> {
        let Node::Exchange { kind, .. } = &exchange.node else {
            return Err(Error::Internal("only rows below an exchange are sent".into()));
        };
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let fields: Vec<Field> = wanted(exec, exchange).into_iter().map(|(_, field)| field).collect();
        let destination = match kind {
            ExchangeKind::Broadcast => Destination::Leaves(number),
            ExchangeKind::Shuffle(by) => Destination::Shuffle { number, keys: positions(by, &fields)? },
            ExchangeKind::Gather => return Err(Error::Internal("a gather is not below another exchange".into())),
        };
        Ok((number, fields, destination))
    }

    /// Sends the rows below an exchange to every leaf: their number and columns.
    fn send(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan) -> Result<(u32, Vec<Field>)> {
        let (number, fields, destination) = self.destination(exec, exchange)?;
        if of_leaves(input) {
            return Ok((number, self.run_elsewhere(exec, exchange, input, destination)?));
        }
        if destination != Destination::Leaves(number) {
            return Err(Error::Internal("rows that are not on the leaves are not shuffled".into()));
        }
        let rows = exec.collect(input, &exec.once, "a broadcast")?;
        self.give(exec, number, &fields, &rows)?;
        Ok((number, fields))
    }

    /// Gives the leaves the rows of a shared subplan, once: their columns.
    fn give_shared(&self, exec: &Executor<'_>, number: u32) -> Result<Vec<Field>> {
        let rows = exec.shared.get(&number).ok_or_else(|| Error::Internal(format!("subplan {number} has not run")))?;
        let fields: Vec<Field> = rows.layout.columns.iter().map(|c| c.field.clone()).collect();
        if self.given.lock().insert(number) {
            self.give(exec, number, &fields, rows)?;
        }
        Ok(fields)
    }

    /// The rows of an exchange, if leaves have sent each other the same ones.
    pub(super) fn sent(&self, exec: &Executor<'_>, exchange: &Plan) -> Option<KnownRows> {
        let (plan, wanted) = (nameless(exchange), wanted(exec, exchange));
        let sent = self.sent.lock();
        let (sent, columns) = sent.iter().filter(|sent| sent.plan == plan).find_map(|sent| {
            let column = |(at, field): &(usize, Field)| {
                let known = sent.columns.iter().position(|column| column == at)?;
                Some((sent.fields[known].id, field.clone()))
            };
            Some((sent, wanted.iter().map(column).collect::<Option<Vec<_>>>()?))
        })?;
        if sent.exchange != exchange.id {
            exec.recorder.note(exchange.id, "the same rows as before".into());
        }
        Some(KnownRows { number: sent.number, fields: sent.fields.clone(), columns })
    }

    /// Remembers the number under which leaves have the rows of an exchange.
    pub(super) fn remember(&self, exec: &Executor<'_>, exchange: &Plan, number: u32, fields: &[Field]) {
        if is_repeatable(exchange) {
            let columns = wanted(exec, exchange).into_iter().map(|(at, _)| at).collect();
            let sent = Sent { exchange: exchange.id, plan: nameless(exchange), columns, number, fields: fields.to_vec() };
            self.sent.lock().push(sent);
        }
    }

    fn give(&self, exec: &Executor<'_>, number: u32, fields: &[Field], rows: &Rows) -> Result<()> {
        let mut bytes = 0;
        // What is on disk is loaded piece by piece.
        let goes_on = |batch: &Held, _: &Held| {
            bytes += batch.bytes_on_disk();
            let goes_on = bytes <= exec.ctx.piece();
            bytes = if goes_on { bytes } else { 0 };
            goes_on
        };
        for piece in rows.batches.chunk_by(goes_on) {
            let piece = Rows { layout: rows.layout.clone(), batches: piece.to_vec(), reservations: vec![] };
            self.fragments.give(number, &record_batches(fields, &piece, &exec.ctx.cancel)?.1, exec.ctx)?;
        }
        Ok(())
    }
}

/// A scan of the rows of a shared subplan that leaves keep, under their number and with their columns.
fn scan_kept(plan: &Plan, (number, fields): (u32, Vec<Field>), subplans: &mut Vec<Subplan>) -> Result<Plan> {
    let Node::Exchange { input, .. } = &plan.node else {
        return Err(Error::Internal("rows are kept without an exchange".into()));
    };
    let Node::SubplanScan(scan) = &input.node else { return Err(Error::Internal("kept rows are not scanned".into())) };
    if !subplans.iter().any(|subplan| subplan.kind == SubplanKind::Received(number)) {
        subplans.push(received(number, fields));
    }
    let node = Node::SubplanScan(SubplanScan { subplan: number, columns: scan.columns.clone() });
    Ok(Plan { id: input.id, rows: input.rows, node })
}

/// The declaration of rows that are received.
fn received(number: u32, fields: Vec<Field>) -> Subplan {
    // Numbers of nodes count up from 0.
    let plan = Plan { id: NodeId(u32::MAX - number), ..Plan::new(Node::Values(Values { fields, rows: vec![] })) };
    Subplan { kind: SubplanKind::Received(number), plan }
}

/// Where the columns of a shuffle are among those that are sent.
fn positions(by: &[Expr], fields: &[Field]) -> Result<Vec<u32>> {
    let position = |expr: &Expr| {
        let id = expr.as_column()?;
        fields.iter().position(|field| field.id == id).map(|at| at as u32)
    };
    by.iter()
        .map(|expr| position(expr).ok_or_else(|| Error::Internal("a shuffle is by a column that is not sent".into())))
        .collect()
}

/// The columns of an exchange that are read above it, and which of its columns they are.
fn wanted(exec: &Executor<'_>, exchange: &Plan) -> Vec<(usize, Field)> {
    exchange.fields().into_iter().enumerate().filter(|(_, field)| exec.required.wants(exchange, field.id)).collect()
}
