//! Exchanges inside of fragments: what leaves send each other, and what this process gives them.
//!
//! Rows that several joins read are sent once: exchanges are equal if their plans are but for the names of columns.

use std::collections::HashMap;
use std::sync::atomic::Ordering;

use stoa_plan::distribute::is_in_place;
use stoa_plan::distribute::shared::{keeps, kept};
use stoa_plan::{
    ColumnId, ExchangeKind, Expr, Field, Node, NodeId, Plan, Query, Side, Subplan, SubplanKind, SubplanScan, Values, nameless,
};

use crate::context::held::{Held, Rows};
use crate::query::executor::Executor;
use crate::query::outer_filters::FilterSource;
use crate::query::record_batches;
use crate::query::remote::{Destination, Leaves, of_leaves};
use crate::{Error, Result};

/// The number of nodes that run beside those of the plan, and that EXPLAIN does not show.
pub(super) const UNSHOWN: NodeId = NodeId(u32::MAX);

/// Rows that leaves have been sent, or will be by a deferred fragment.
#[derive(Default)]
pub(super) struct Sent {
    by_exchange: HashMap<NodeId, KnownRows>,
    /// Exchanges that others may repeat.
    plans: Vec<SentPlan>,
    /// Columns of shuffles that all leaves have as a whole.
    keys: HashMap<(NodeId, ColumnId), KnownRows>,
    /// The number of the frequent keys that each leaf kept, by the number of a skewed shuffle.
    pub kept_keys: HashMap<u32, u32>,
}

struct SentPlan {
    exchange: NodeId,
    /// The plan of the exchange, without names.
    plan: Plan,
    /// Which of its columns leaves have.
    columns: Vec<usize>,
}

/// Rows that leaves have under a number: their columns, and those that an exchange reads under its names.
#[derive(Clone)]
pub(super) struct KnownRows {
    pub number: u32,
    pub fields: Vec<Field>,
    pub columns: Vec<(ColumnId, Field)>,
}

impl KnownRows {
    /// All columns, under their own names.
    pub fn whole(number: u32, fields: Vec<Field>) -> KnownRows {
        KnownRows { number, columns: fields.iter().map(|field| (field.id, field.clone())).collect(), fields }
    }

    /// A scan of them, in a fragment with these subplans.
    pub fn scan(self, subplans: &mut Vec<Subplan>) -> Node {
        if !subplans.iter().any(|subplan| subplan.kind == SubplanKind::Received(self.number)) {
            let plan = Plan::new(Node::Values(Values { fields: self.fields, rows: vec![] }));
            subplans.push(Subplan { kind: SubplanKind::Received(self.number), plan });
        }
        Node::SubplanScan(SubplanScan { subplan: self.number, columns: self.columns })
    }
}

impl Sent {
    /// The keys of a filter among the rows of its exchange, if that has been sent.
    fn column(&self, source: &FilterSource) -> Option<KnownRows> {
        let mut rows = self.by_exchange.get(&source.exchange)?.clone();
        rows.columns.retain(|(_, field)| field.id == source.key);
        (rows.columns.len() == 1).then_some(rows)
    }

    /// The rows of an exchange with this plan that have the columns that are wanted.
    fn same(&self, plan: &Plan, wanted: &[(usize, Field)]) -> Option<KnownRows> {
        self.plans.iter().filter(|sent| sent.plan == *plan).find_map(|sent| {
            let rows = self.by_exchange.get(&sent.exchange)?;
            let column = |(at, field): &(usize, Field)| {
                let known = sent.columns.iter().position(|column| column == at)?;
                Some((rows.fields[known].id, field.clone()))
            };
            let columns = wanted.iter().map(column).collect::<Option<_>>()?;
            Some(KnownRows { number: rows.number, fields: rows.fields.clone(), columns })
        })
    }
}

impl Leaves<'_> {
    /// Takes the exchanges out of a plan: the rows below each are sent first, and read where it was.
    pub(super) fn cut(&self, exec: &Executor<'_>, plan: &mut Plan, subplans: &mut Vec<Subplan>) -> Result<()> {
        exec.ctx.cancel.check()?;
        if let Node::Join(join) = &mut plan.node
            && let Some(copied) = join.copied_side()
        {
            return self.cut_skewed(exec, join, copied, subplans);
        }
        let kept = kept(plan).and_then(|number| self.kept.lock().get(&number).cloned());
        let rows = match (&plan.node, kept) {
            (Node::Exchange { input, .. }, Some((number, fields))) => {
                let Node::SubplanScan(scan) = &input.node else {
                    return Err(Error::Internal("kept rows are not scanned".into()));
                };
                (plan.id, plan.rows) = (input.id, input.rows);
                KnownRows { number, fields, columns: scan.columns.clone() }
            }
            (Node::Exchange { input, .. }, None) => self.send_once(exec, plan, input)?,
            (Node::SubplanScan(scan), _) => {
                KnownRows { number: scan.subplan, fields: self.give_shared(exec, scan.subplan)?, columns: scan.columns.clone() }
            }
            _ => {
                // The keys of a build side may thin out what is sent for the probe side.
                let builds_right = matches!(&plan.node, Node::Join(join) | Node::AsofJoin(join) if join.build == Side::Right);
                let mut inputs = plan.inputs_mut();
                inputs.rotate_left(usize::from(builds_right));
                inputs.into_iter().try_for_each(|input| self.cut(exec, input, subplans))?;
                // Multi-stage plans are not pruned, so unused outputs may name columns that an exchange did not send.
                drop_unsent_outputs(exec, plan);
                return Ok(());
            }
        };
        plan.node = rows.scan(subplans);
        Ok(())
    }

    /// Sends the rows below an exchange, unless leaves have the same ones.
    pub(super) fn send_once(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan) -> Result<KnownRows> {
        if let Some(known) = self.sent.lock().by_exchange.get(&exchange.id) {
            return Ok(known.clone());
        }
        let (plan, wanted) =
            ((!stoa_plan::internal::has_volatile_calls(exchange)).then(|| nameless(exchange)), wanted(exec, exchange));
        let same = plan.as_ref().and_then(|plan| self.sent.lock().same(plan, &wanted));
        let rows = if let Some(same) = same {
            exec.recorder.note(exchange.id, "the same rows as before".into());
            same
        } else {
            let (columns, fields): (_, Vec<Field>) = wanted.into_iter().unzip();
            let number = self.send(exec, exchange, input, &fields)?;
            self.sent.lock().plans.extend(plan.map(|plan| SentPlan { exchange: exchange.id, plan, columns }));
            KnownRows::whole(number, fields)
        };
        self.sent.lock().by_exchange.insert(exchange.id, rows.clone());
        Ok(rows)
    }

    /// A scan of the keys of a filter, if every leaf has been sent all of them.
    pub(super) fn sent_keys(&self, source: &FilterSource, subplans: &mut Vec<Subplan>) -> Option<Node> {
        let sent = self.sent.lock();
        let keys = if source.is_shuffle { sent.keys.get(&(source.exchange, source.key)).cloned() } else { sent.column(source) };
        keys.map(|keys| keys.scan(subplans))
    }

    /// Has each leaf send the others its share of the keys of a filter, once, if these have been shuffled.
    pub(super) fn broadcast_keys(&self, exec: &Executor<'_>, source: &FilterSource) -> Result<()> {
        let (mut sent, name) = (self.sent.lock(), (source.exchange, source.key));
        let Some(share) = sent.column(source).filter(|_| !sent.keys.contains_key(&name)) else { return Ok(()) };
        let (output, mut subplans) = (vec![share.columns[0].1.clone()], vec![]);
        let root = Plan::new(share.scan(&mut subplans));
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.defer_unshown(exec, Query { subplans, root, output: output.clone() }, Destination::Leaves(number))?;
        exec.recorder.note(source.exchange, "keys broadcast for a run-time filter".into());
        sent.keys.insert(name, KnownRows::whole(number, output));
        Ok(())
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
    pub(super) fn run_elsewhere(
        &self,
        exec: &Executor<'_>,
        exchange: &Plan,
        input: &Plan,
        to: Destination,
    ) -> Result<Vec<Field>> {
        let fragment = self.fragment(exec, exchange, input, to)?;
        exec.recorder.add_all(&self.fragments.defer(&fragment, exec.ctx)?);
        Ok(fragment.query.output)
    }

    /// Sends these columns of the rows below an exchange to the leaves: their number.
    fn send(&self, exec: &Executor<'_>, exchange: &Plan, input: &Plan, fields: &[Field]) -> Result<u32> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let destination = match &exchange.node {
            Node::Exchange { kind: ExchangeKind::Broadcast, .. } => Destination::Leaves(number),
            Node::Exchange { kind: ExchangeKind::Shuffle(by), .. } if is_in_place(input, by) => Destination::Stay(number),
            Node::Exchange { kind: ExchangeKind::Shuffle(by), .. } => {
                Destination::Shuffle { number, keys: positions(by, fields)? }
            }
            Node::Exchange { kind: ExchangeKind::SkewedShuffle(by, skew), .. } => {
                let kept_keys = skew.frequent.then(|| self.next.fetch_add(1, Ordering::Relaxed));
                self.sent.lock().kept_keys.extend(kept_keys.map(|kept_keys| (number, kept_keys)));
                Destination::SkewedShuffle { number, keys: positions(by, fields)?, nulls: skew.nulls, kept_keys }
            }
            _ => return Err(Error::Internal("a gather is not below another exchange".into())),
        };
        if self.is_counted(exec, exchange, input) {
            self.send_counted(exec, (exchange, input), destination)?;
        } else if of_leaves(input) {
            self.run_elsewhere(exec, exchange, input, destination)?;
        } else if destination == Destination::Leaves(number) {
            self.give(exec, number, fields, &exec.collect(input, &exec.once, "a broadcast")?)?;
        } else {
            return Err(Error::Internal("rows that are not on the leaves are not shuffled".into()));
        }
        Ok(number)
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

/// Removes the unused outputs of a projection that its input cannot supply.
fn drop_unsent_outputs(exec: &Executor<'_>, plan: &mut Plan) {
    let Node::Project { input, exprs } = &plan.node else { return };
    let is_kept = |(field, expr): &(Field, Expr)| exec.required.wants(plan, field.id) || expr.reads_only(&input.fields());
    let unsent: Vec<_> = exprs.iter().filter(|output| !is_kept(output)).map(|(field, _)| field.id).collect();
    if let Node::Project { exprs, .. } = &mut plan.node {
        exprs.retain(|(field, _)| !unsent.contains(&field.id));
    }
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
