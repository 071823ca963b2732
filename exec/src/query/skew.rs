//! Joins over a skewed shuffle: leaves that kept the rows of frequent keys get copies of the rows that match them.
//!
//! Two small fragments do that. The first shuffles the kept keys, each with the position of its leaf. The second joins them with the
//! other input, which has been shuffled to the same places, and sends each result to the leaf that asked for it.

use std::sync::atomic::Ordering;

use stoa_plan::{ColumnId, DataType, Expr, Field, Join, JoinKind, Node, NodeId, Plan, Query, Side, Subplan};

use crate::query::executor::Executor;
use crate::query::remote::{Destination, Fragment, Leaves};
use crate::query::sent::{KnownRows, UNSHOWN};
use crate::{Error, Result};

impl Leaves<'_> {
    /// As [`Leaves::cut`], for a join that reads copies with one of its inputs.
    pub(super) fn cut_skewed(
        &self,
        exec: &Executor<'_>,
        join: &mut Join,
        copied: Side,
        subplans: &mut Vec<Subplan>,
    ) -> Result<()> {
        let malformed = || Error::Internal("an input of a skewed join is not shuffled by columns".into());
        let send = |side| {
            let Node::Exchange { input, kind } = &join.side(side).node else { return Err(malformed()) };
            Ok((self.send_once(exec, join.side(side), input)?, kind.shuffle_keys().ok_or_else(malformed)?))
        };
        // The keys of the build side may filter the probe side.
        send(join.build)?;
        let ((skewed, _), (rows, keys)) = (send(copied.other())?, send(copied)?);
        let sent_as = |key: &Expr| {
            let (id, field) = rows.columns.iter().find(|(_, field)| Some(field.id) == key.as_column())?;
            Some(Expr::Column(*id, field.ty))
        };
        let keys: Vec<Expr> = keys.iter().map(sent_as).collect::<Option<_>>().ok_or_else(malformed)?;
        let kept = self.sent.lock().kept_keys.get(&skewed.number).copied().ok_or_else(malformed)?;
        let number = self.copy_matches(exec, &rows, keys, kept, join.null_equals_null)?;
        join.side_mut(copied).node = KnownRows { number, ..rows }.scan(subplans);
        join.side_mut(copied.other()).node = skewed.scan(subplans);
        Ok(())
    }

    /// Returns the number under which each leaf reads `rows` together with the matches of its `kept` keys.
    fn copy_matches(
        &self,
        exec: &Executor<'_>,
        rows: &KnownRows,
        keys: Vec<Expr>,
        kept: u32,
        null_equals_null: bool,
    ) -> Result<u32> {
        let free = rows.fields.iter().map(|field| field.id.0 + 1).max().unwrap_or(0);
        let types = keys.iter().map(Expr::data_type).chain([DataType::UInt32]);
        let field = |(ty, id)| Field { id: ColumnId(id), name: "request".into(), ty, nullable: true };
        let requests: Vec<Field> = types.zip(free..).map(field).collect();
        let [requested, number] = [(); 2].map(|()| self.next.fetch_add(1, Ordering::Relaxed));

        let mut subplans = vec![];
        let root = Plan::new(KnownRows::whole(kept, requests.clone()).scan(&mut subplans));
        let to_owners = Destination::Shuffle { number: requested, keys: (0..keys.len() as u32).collect() };
        self.defer_unshown(exec, Query { subplans, root, output: requests.clone() }, to_owners)?;

        let mut subplans = vec![];
        let output = rows.fields.iter().chain(requests.last()).cloned().collect();
        let join = Join {
            kind: JoinKind::Inner,
            on: keys.into_iter().zip(requests.iter().map(|field| Expr::Column(field.id, field.ty))).collect(),
            left: Plan::new(KnownRows::whole(rows.number, rows.fields.clone()).scan(&mut subplans)),
            right: Plan::new(KnownRows::whole(requested, requests).scan(&mut subplans)),
            null_equals_null,
            residual: None,
            build: Side::Right,
            publishes: vec![],
        };
        let query = Query { subplans, root: Plan::new(Node::Join(Box::new(join))), output };
        self.defer_unshown(exec, query, Destination::Addressed { number, leaf: rows.fields.len() as u32, extends: rows.number })?;
        Ok(number)
    }

    /// Defers a fragment that is not part of the plan, on all leaves.
    pub(super) fn defer_unshown(&self, exec: &Executor<'_>, mut query: Query, destination: Destination) -> Result<()> {
        let mut next = UNSHOWN;
        for plan in query.plans_mut() {
            plan.walk_mut(&mut |node| (node.id, next) = (next, NodeId(next.0 - 1)));
        }
        let fragment = Fragment { query, once: false, only: false, destination, filters: vec![] };
        exec.recorder.add_all(&self.fragments.defer(&fragment, exec.ctx)?);
        Ok(())
    }
}
