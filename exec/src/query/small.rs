//! Small queries: all of their scans are lookups, and their operators run on the calling thread.
//!
//! Joins and aggregations of a few rows by key need no workers. How much such a query can do at most is known before it runs: the
//! more joins it has, the fewer rows its scans may give.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use stoa_columnstore::{Reads, Table};
use stoa_functions::budget::Budget;
use stoa_plan::{Expr, Literal, Node, NodeId, ParameterId, Plan, Query, Scan};

use super::lookup::{Answer, Found, FoundResult, Lookup, MOST_ROWS, ScanLookup};
use crate::context::held::Rows;
use crate::context::profile::Progress;
use crate::expression::Parameters;
use crate::pipeline::Pipeline;
use crate::query::executor::{Executor, Scope};
use crate::query::{Storage, guarded, record_batches, run_subplans};
use crate::{CancelToken, Error, MemoryBudget, QueryContext, Result, Settings};

/// After so many refusals in a row a plan is tried less often,
const REFUSALS: u32 = 4;
/// once in so many times.
const AGAIN: u32 = 64;
/// Bytes that a small query may hold.
const MEMORY: usize = 16 << 20;
/// The budget of its expressions.
pub(crate) const SMALL_BUDGET: Budget = Budget::Fixed(MEMORY);

/// A query that may read no more than a few rows. It is made of a plan once, and runs with other values each time.
///
/// It declines whatever could take long. A plan that was declined several times in a row is tried only now and then.
#[derive(Debug)]
pub struct SmallQuery {
    plan: Arc<Query>,
    kind: Kind,
    refused: AtomicU32,
}

#[derive(Debug)]
enum Kind {
    /// Of one table.
    Lookup(Box<Lookup>),
    /// Of several, or with operators that see all rows.
    Plan { scans: HashMap<NodeId, ScanLookup>, rows: usize },
}

/// How scans look up their rows.
pub(crate) struct Lookups<'a> {
    scans: &'a HashMap<NodeId, ScanLookup>,
    rows: usize,
    patient: bool,
}

impl SmallQuery {
    /// The small query for a distributed plan; `None` if it can be none.
    #[must_use]
    pub fn new(plan: &Arc<Query>) -> Option<SmallQuery> {
        let kind = match Lookup::new(plan) {
            Some(lookup) => Kind::Lookup(Box::new(lookup)),
            None => {
                let (mut scans, mut joins, mut is_small) = (HashMap::new(), 0, true);
                for part in plan.plans() {
                    part.walk(&mut |node| match &node.node {
                        Node::Scan(scan) => is_small &= ScanLookup::new(scan).map(|scan| scans.insert(node.id, scan)).is_some(),
                        Node::Join(join) => (joins, is_small) = (joins + 1, is_small && !join.on.is_empty()),
                        // They can make any number of rows.
                        Node::Recursive(_) | Node::Repeat { .. } | Node::Generate(_) => is_small = false,
                        _ => {}
                    });
                }
                let rows = MOST_ROWS.checked_shr(2 * joins).unwrap_or_default();
                if !is_small || scans.is_empty() && !is_constant(plan) || rows == 0 {
                    return None;
                }
                Kind::Plan { scans, rows }
            }
        };
        Some(SmallQuery { plan: plan.clone(), kind, refused: AtomicU32::new(0) })
    }

    /// Runs it. `None` if the query should take the ordinary way, also with its errors. It may take as long as to make an index, for the
    /// next times.
    #[must_use]
    pub fn run(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings) -> Option<FoundResult> {
        self.search(settings, |reads| match &self.kind {
            Kind::Lookup(lookup) => lookup.run(&*table(tables, lookup.table(), reads)?, (&parameters, settings)),
            Kind::Plan { scans, rows } => {
                let lookups = Lookups { scans, rows: *rows, patient: true };
                self.execute(lookups, tables, reads, parameters, settings).map(Found::Rows)
            }
        })
    }

    /// The same on a thread that must not wait.
    #[must_use]
    pub fn run_at_once(&self, tables: &dyn Storage, parameters: Parameters, settings: &Settings) -> Option<Answer<'_>> {
        self.search(settings, |reads| match &self.kind {
            Kind::Lookup(lookup) => lookup.run_at_once(&*table(tables, lookup.table(), reads)?, (&parameters, settings)),
            Kind::Plan { scans, rows } => {
                let lookups = Lookups { scans, rows: *rows, patient: false };
                Ok(Found::Rows(Answer::Batches(self.execute(lookups, tables, reads, parameters, settings)?)))
            }
        })
    }

    fn search<T>(&self, settings: &Settings, run: impl FnOnce(&Reads) -> Result<Found<T>>) -> Option<T> {
        let _budget = SMALL_BUDGET.enter();
        self.attempt(settings, || guarded(run).unwrap_or(Found::Declined))
    }

    /// Runs the operators of the plan.
    fn execute(
        &self,
        lookups: Lookups<'_>,
        tables: &dyn Storage,
        reads: &Reads,
        parameters: Parameters,
        settings: &Settings,
    ) -> Result<FoundResult> {
        let (plan, memory) = (&*self.plan, MemoryBudget::new(MEMORY));
        let ctx = QueryContext { settings: settings.clone(), cancel: CancelToken::default(), memory };
        let mut exec = Executor::new(tables, &ctx, Progress::default()).reading(reads);
        exec.lookups = Some(lookups);
        exec.parameters = parameters;
        run_subplans(plan, &mut exec)?;
        let pipeline = exec.open(&plan.root, &exec.once)?;
        let rows = exec.collect_pipeline(pipeline, &plan.root, "the result")?;
        record_batches(&plan.output, &rows, &ctx.cancel)
    }

    /// The same where the tables are in another process: `ask` sends the plan there, with its values.
    pub fn run_elsewhere(
        &self,
        values: &[(ParameterId, Literal)],
        settings: &Settings,
        ask: impl FnOnce(&Query) -> Option<FoundResult>,
    ) -> Option<FoundResult> {
        let is_planned = |(schema, _): &FoundResult| {
            let planned = self.plan.output.iter().map(|field| field.ty.to_arrow());
            planned.eq(schema.fields().iter().map(|field| field.data_type().clone()))
        };
        self.attempt(settings, || ask(&self.plan.with_values(values)).filter(is_planned).map_or(Found::Declined, Found::Rows))
    }

    /// Searches unless the plan was declined lately.
    fn attempt<T>(&self, settings: &Settings, search: impl FnOnce() -> Found<T>) -> Option<T> {
        let refused = self.refused.load(Ordering::Relaxed);
        let waits = refused >= REFUSALS && !refused.is_multiple_of(AGAIN) || settings.no_fast_paths;
        let found = if waits { Found::Declined } else { search() };
        let now = if let Found::Declined = found { refused.wrapping_add(1) } else { 0 };
        // Threads that run one plan share this cache line.
        if now != refused {
            self.refused.store(now, Ordering::Relaxed);
        }
        if let Found::Rows(found) = found { Some(found) } else { None }
    }
}

/// A table, whose read errors count from here on.
fn table(tables: &dyn Storage, name: &str, reads: &Reads) -> Result<Arc<Table>> {
    tables.table(name).inspect(|table| reads.add(table))
}

/// Whether a query computes nothing, as the `SELECT 1` by which pools check their connections.
fn is_constant(query: &Query) -> bool {
    let mut is_constant = query.subplans.is_empty();
    query.root.walk(&mut |plan| {
        let is_value = |expr: &&Expr| matches!(expr, Expr::Literal(_) | Expr::Parameter(..) | Expr::Column(..));
        is_constant &= matches!(plan.node, Node::Values(_) | Node::Project { .. }) && plan.expressions().iter().all(is_value);
    });
    is_constant
}

impl Executor<'_> {
    /// The rows of a scan that are looked up.
    pub(crate) fn look_up(&self, plan: &Plan, scan: &Scan, scope: &Scope, lookups: &Lookups<'_>) -> Result<Pipeline> {
        let declined = || Error::Unsupported("a small query that reads more than a few rows".into());
        let table = table(self.storage, &scan.table, &self.reads)?;
        let lookup = lookups.scans.get(&plan.id).ok_or_else(declined)?;
        // The keys of a join's build side, which are few.
        let keys = scan.runtime_filters.iter().filter_map(|(id, column)| {
            let column = lookup.columns().find(|own| own.field.id == *column)?;
            Some((column.ordinal as usize, self.filter(scope, *id)?.predicate()))
        });
        let (keys, most) = (keys.collect(), lookups.rows);
        let found = lookup.rows(&table, keys, most.saturating_add(1), (&self.parameters, &self.ctx.settings), lookups.patient)?;
        let Found::Rows(batch) = found else { return Err(declined()) };
        if batch.rows > most {
            return Err(declined());
        }
        let rows = Rows { layout: lookup.layout(), batches: vec![batch.into()], reservations: vec![] };
        Ok(self.rows(rows, false))
    }
}
