//! Decides how each segment is read, and puts the groups of an aggregation together.

use std::collections::HashSet;
use std::sync::Arc;

use stoa_columnstore::{MaterializedView, Stored};
use stoa_plan::materialized::{Match, Shape, merge_call};
use stoa_plan::{Aggregate, AggregateCall, AggregateFunction, Expr, Node, Plan, ScanColumn};

use super::region::{Region, Rescan};
use super::run::{collect, concat};
use super::segments::{Base, Covered};
use super::subtract::Subtraction;
use super::{plans, view_shape};
use crate::Result;
use crate::context::held::Rows;
use crate::context::profile::ViewSegments;
use crate::query::executor::{Executor, Scope};

/// An aggregation that matches a view.
pub(super) struct ViewReader<'a> {
    pub exec: &'a Executor<'a>,
    pub plan: &'a Plan,
    pub base: &'a Base<'a>,
    pub view: &'a MaterializedView,
    pub shape: Arc<Shape>,
    /// The aggregation, with values for its parameters.
    pub node: Box<Aggregate>,
    pub matched: Match,
    /// The columns of a state: keys, then calls.
    pub state_columns: Vec<ScanColumn>,
}

/// An aggregate that both rows and states can give.
#[derive(Clone)]
pub(super) struct Measure {
    /// Over the input of the aggregation.
    pub call: AggregateCall,
    /// Its position among the calls of the shape.
    pub state: usize,
}

/// A segment whose state is used, except for the groups of a region.
struct Used {
    covered: Covered,
    region: Option<Region>,
}

impl<'a> ViewReader<'a> {
    /// `None` if the view is gone or does not match.
    pub fn new(exec: &'a Executor<'a>, plan: &'a Plan, base: &'a Base<'a>, view: u64) -> Option<ViewReader<'a>> {
        let view = base.table.def.materialized_views().iter().find(|known| known.id == view)?;
        let shape = view_shape(&base.table.def, view)?;
        let mut bound = plan.clone();
        bound.inline_parameters(&|id| exec.parameters.get(&id).cloned());
        let Node::Aggregate(node) = bound.node else { return None };
        // The reason could quote the definition of a view that the user may not read.
        let note = || exec.recorder.note(plan.id, "states not used: the view does not match the parameter values".into());
        let matched = shape.matches(&node).inspect_err(|_| note()).ok()?;
        let state_columns =
            shape.state_fields().into_iter().zip(0..).map(|(field, ordinal)| ScanColumn { ordinal, field }).collect();
        Some(ViewReader { exec, plan, base, view, shape, node, matched, state_columns })
    }

    /// The groups, with the columns of the aggregation in their order; `None` if no state is of use.
    pub fn read(&self, scope: &Scope) -> Result<Option<(Rows, ViewSegments)>> {
        self.base.table.note_scan(&|_| None);
        let calls = self.node.calls.iter().zip(&self.matched.calls);
        let measures: Vec<Measure> = calls.map(|((_, call), state)| Measure { call: call.clone(), state: *state }).collect();
        let covered: Vec<Covered> = self.base.segments().filter_map(|stored| Covered::of(stored, self.view)).collect();
        let has_surplus = covered.iter().any(|own| own.surplus.is_some());
        let subtraction = if has_surplus { Subtraction::of(&self.shape, &measures) } else { None };
        let used = self.choose(covered, subtraction.is_some())?;
        if used.is_empty() {
            return Ok(None);
        }
        let surplus: Vec<_> = used.iter().filter_map(|own| Some((&own.covered, own.covered.surplus.as_ref()?))).collect();
        let mut parts = match subtraction.filter(|_| !surplus.is_empty()) {
            Some(subtraction) => {
                let all = self.read_used(&used, &subtraction.measures, Covered::rows_of_state)?;
                let deleted = self.over_rows(self.rows_plan(&subtraction.measures, vec![]), &surplus)?;
                vec![self.subtract(&subtraction, concat(all), deleted)?]
            }
            None => self.read_used(&used, &measures, Covered::common_rows)?,
        };
        let missing: Vec<_> = used.iter().filter_map(|own| Some((&own.covered, own.covered.missing.as_ref()?))).collect();
        if !missing.is_empty() {
            parts.push(self.over_rows(self.rows_plan(&measures, vec![]), &missing)?);
        }
        let other_rows = self.base.rows() - used.iter().map(|own| own.covered.stored.rows()).sum::<u64>();
        // Without keys, no rows still make a group.
        if other_rows > 0 || parts.is_empty() {
            parts.push(self.read_others(&used, self.rows_plan(&measures, vec![]), other_rows, scope)?);
        }
        let is_exact = |own: &&Used| own.region.is_none() && own.covered.surplus.is_none() && own.covered.missing.is_none();
        let from_states = used.iter().filter(is_exact).count() as u64;
        let scanned = (self.base.segments().count() - used.len()) as u64;
        Ok(Some((concat(parts), ViewSegments { from_states, corrected: used.len() as u64 - from_states, scanned })))
    }

    /// The segments whose states are worth reading.
    fn choose(&self, covered: Vec<Covered>, subtracts: bool) -> Result<Vec<Used>> {
        let (covered, empty): (Vec<Covered>, Vec<Covered>) = covered.into_iter().partition(|own| own.state.groups.is_some());
        let mut used: Vec<Used> = empty.into_iter().map(|covered| Used { covered, region: None }).collect();
        let cut = self.have_cut_groups(&covered)?;
        for (covered, is_cut) in covered.into_iter().zip(cut) {
            match self.rescan(&covered, is_cut, covered.surplus.as_ref().filter(|_| !subtracts))? {
                Rescan::Nothing => used.push(Used { covered, region: None }),
                Rescan::Region(region) => used.push(Used { covered, region: Some(region) }),
                Rescan::Segment => {}
            }
        }
        Ok(used)
    }

    /// The groups of states. Those of a region are computed from the `rows` of its segment.
    fn read_used(&self, used: &[Used], measures: &[Measure], rows: fn(&Covered) -> Stored) -> Result<Vec<Rows>> {
        let (mut parts, mut whole) = (vec![], vec![]);
        for Used { covered, region } in used.iter().filter(|own| own.covered.state.groups.is_some()) {
            if let Some(region) = region {
                parts.push(self.over_states(self.states_plan(measures, Some(region.other_groups.clone())), &[covered])?);
                parts.push(self.over_segment(self.rows_plan(measures, region.rows.clone()), rows(covered))?);
            } else {
                whole.push(covered);
            }
        }
        if !whole.is_empty() {
            parts.push(self.over_states(self.states_plan(measures, None), &whole)?);
        }
        Ok(parts)
    }

    /// Runs a plan over the rows in memory and the segments that are not in `used`.
    fn read_others(&self, used: &[Used], plan: Plan, rows: u64, scope: &Scope) -> Result<Rows> {
        let used: HashSet<_> = used.iter().map(|own| Arc::as_ptr(&own.covered.stored.segment)).collect();
        let other = |_: usize, stored: &Stored| (!used.contains(&Arc::as_ptr(&stored.segment))).then(|| stored.clone());
        let mut table = self.base.table.restricted(other, true);
        // The scan would merge the statistics of all partitions.
        for (_, partition) in table.partitions.iter_mut().enumerate().filter(|(at, _)| !self.base.reads(*at)) {
            *partition = Arc::default();
        }
        // Only this scan gets run-time filters: they may skip any rows, so the two sides of a subtraction would not agree.
        let own = self.base.partition.map_or_else(Scope::default, Scope::of_partition);
        for (id, _) in &self.base.scan.runtime_filters {
            if let Some(keys) = self.exec.filter(scope, *id) {
                own.publish(*id, keys);
            }
        }
        self.with_table(Arc::new(table), |exec| collect(exec, plan, rows, &own))
    }

    /// The aggregation over rows that also pass `filters`, which are over the columns of the shape.
    fn rows_plan(&self, measures: &[Measure], filters: Vec<Expr>) -> Plan {
        let mut input = self.node.input.clone();
        plans::add_filters(&mut input, filters, &self.shape.columns);
        let keys = self.node.keys.iter().map(|(_, key)| key.clone()).collect();
        let mut plan = plans::aggregate(input, keys, measures.iter().map(|measure| measure.call.clone()).collect());
        plan.rows = self.plan.rows;
        plan
    }

    /// The aggregation over the stored groups of which all rows pass the query's filters.
    fn states_plan(&self, measures: &[Measure], filter: Option<Expr>) -> Plan {
        let inside = self.matched.ranges.iter().flat_map(|ranges| &ranges.inside).cloned();
        let calls = measures.iter().map(|measure| self.merged(measure.state)).collect();
        let groups = plans::aggregate(self.states_scan(inside.chain(filter)), self.matched.keys.clone(), calls);
        if !self.matched.keys.is_empty() {
            return groups;
        }
        // The sum of no counts is NULL.
        let value = |(column, measure): (Expr, &Measure)| match measure.call.function {
            AggregateFunction::Count => plans::or_zero(column),
            _ => column,
        };
        let values = plans::columns(&groups).into_iter().zip(measures).map(value).collect();
        plans::project(groups, values)
    }

    /// Scans the stored groups that pass the query's filters on keys, and further `filters`.
    pub fn states_scan(&self, filters: impl IntoIterator<Item = Expr>) -> Plan {
        plans::scan(&self.state_columns, self.matched.filters.iter().cloned().chain(filters).collect())
    }

    pub fn state_column(&self, at: usize) -> Expr {
        plans::column(&self.state_columns[at].field)
    }

    /// The call that merges the stored values of a call of the shape.
    pub fn merged(&self, call: usize) -> AggregateCall {
        merge_call(&self.shape.calls[call], self.state_column(self.shape.keys.len() + call))
    }
}
