//! Fragments that run in rounds ([`crate::pipeline::rounds`]), one partition after the other.

use std::sync::Arc;

use stoa_plan::{Field, Plan};

use crate::context::held::Rows;
use crate::pipeline::Pipeline;
use crate::pipeline::rounds::{InRounds, Made, Outgoing};
use crate::query::exchange::runs_once;
use crate::query::executor::{Executor, Scope};
use crate::{Layout, Result};

/// A fragment that runs in rounds: once a partition, one partition after the other, each on all threads.
pub(crate) struct Rounds<'a> {
    exec: &'a Executor<'a>,
    plan: &'a Plan,
    scopes: std::vec::IntoIter<Scope>,
    now: Option<InRounds<Outgoing>>,
    fields: Vec<Field>,
    made: Arc<Made>,
}

impl<'a> Rounds<'a> {
    /// A fragment of which these columns are wanted, and no more rows than `wanted`.
    pub fn new(exec: &'a Executor<'a>, plan: &'a Plan, fields: Vec<Field>, wanted: Option<usize>) -> Result<Rounds<'a>> {
        let (partitions, rows) = exec.partitions(plan)?;
        let once = partitions <= 1 || runs_once(plan) || exec.prepare(plan)?;
        let scopes: Vec<Scope> = if once || wanted.is_none() && exec.is_small_share(plan, (partitions, rows)) {
            vec![Scope::default()]
        } else {
            (0..partitions).map(Scope::of_partition).collect()
        };
        Ok(Rounds { exec, plan, scopes: scopes.into_iter(), now: None, fields, made: Made::new(exec.context(), wanted) })
    }

    /// The pipeline of a plan, of which these columns are wanted.
    pub fn of(exec: &'a Executor<'a>, plan: &'a Plan, fields: Vec<Field>, pipeline: Pipeline) -> Result<Rounds<'a>> {
        let made = Made::new(exec.context(), None);
        let sink = Outgoing::new(&fields, &pipeline, made.clone(), exec.sends_codes)?;
        let now = Some(InRounds::new(pipeline, plan.id, sink));
        Ok(Rounds { exec, plan, scopes: vec![].into_iter(), now, fields, made })
    }

    /// Runs a round: the rows that it made, in the order of their morsels, and whether there is another one.
    pub fn round(&mut self) -> Result<(Rows, bool)> {
        let made = self.made.clone();
        let over = move || made.enough();
        let mut more = true;
        while more && !over() {
            let Some(now) = &mut self.now else {
                match self.scopes.next() {
                    Some(scope) => {
                        let pipeline = self.exec.open(self.plan, &scope)?;
                        let sink = Outgoing::new(&self.fields, &pipeline, self.made.clone(), self.exec.sends_codes)?;
                        self.now = Some(InRounds::new(pipeline, self.plan.id, sink));
                    }
                    None => more = false,
                }
                continue;
            };
            if !now.round(self.exec.context(), &over)? {
                self.now = None;
            }
        }
        let more = more && !self.made.is_full();
        let (batches, reservation) = self.made.take(self.exec.context());
        Ok((Rows { layout: Layout::of(&self.fields, &[]), batches, reservations: vec![reservation] }, more))
    }
}
