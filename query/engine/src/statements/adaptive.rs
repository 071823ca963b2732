//! Lets a query with joins change its plan while it runs. The executor reports counts, and the optimizer answers on its thread.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_exec::Progress;
use stoa_exec::internal::{Adaptation, ParameterValues};
use stoa_plan::internal::{Feedback, Observed, Replanner, has_volatile_calls};
use stoa_plan::{Node, Query, Scan, StatisticsSource, SubplanKind, stack};

use super::Queries;
use super::sampling::Sampler;
use crate::authorization::row_policies::is_restricted;
use crate::plan_cache::Adaptable;

/// Keeps a bound query if it has a join and can start again.
pub(super) fn prepare(queries: &Queries, bound: &Query) -> Option<Adaptable> {
    let mut has_join = false;
    bound
        .plans()
        .into_iter()
        .for_each(|plan| plan.walk(&mut |node| has_join |= matches!(node.node, Node::Join(_) | Node::AsofJoin(_))));
    has_join.then_some(())?;
    let (files, view) = (&queries.names().files, queries.view());
    let rows = |scan: &Scan| match files.opened(&scan.table) {
        // Rows that a client or a system table gives may be readable only once.
        _ if files.scanned(&scan.table).is_some() => None,
        // The counts of operators can include hidden rows.
        None if is_restricted(queries.store(), &scan.table) => None,
        Some(_) => StatisticsSource::table(&view, &scan.table).map(|table| table.rows),
        None => (!scan.is_external()).then(|| queries.store().row_count(&scan.table).unwrap_or(0)),
    };
    let rows = bound.scans().into_iter().try_fold(0u64, |all, scan| Some(all.saturating_add(rows(scan)?)))?;
    let is_repeatable = !bound.plans().into_iter().any(has_volatile_calls);
    is_repeatable.then(|| Adaptable { bound: bound.clone(), adjust: None, rows, learned: Mutex::default() })
}

/// Calls `execute` with a progress that may replace `plan`, which was made from `adaptable` and has literals for its parameters.
pub(crate) fn run<T>(
    queries: &Queries,
    adaptable: Option<&Arc<Adaptable>>,
    (plan, values): (&Arc<Query>, &ParameterValues),
    progress: &Progress,
    execute: impl FnOnce(&Progress) -> T,
) -> T {
    let settings = queries.cx().variables.effective();
    let Some(adaptable) = adaptable.filter(|_| settings.adapts_joins) else { return execute(progress) };
    let is_forced = settings.forces_adaptation;
    let learned = adaptable.learned.lock().as_ref().filter(|(own, _)| own == values && !is_forced).map(|(_, own)| own.clone());
    let revise = {
        let (queries, adaptable, values) = (queries.clone(), adaptable.clone(), values.to_vec());
        move |feedback: &mut Feedback, observed: &Observed| revise(&queries, (&adaptable, &values), is_forced, feedback, observed)
    };
    let (feedback, size) =
        (learned.unwrap_or_else(|| Feedback::new(plan.clone())), (adaptable.rows, queries.store().net().leaves));
    let adaptation = Arc::new(Adaptation::new(plan.clone(), feedback, size, is_forced, Box::new(revise)));
    let result = execute(&progress.with_adaptation(Some(adaptation.clone())));
    if let Some(feedback) = Some(adaptation.feedback()).filter(|feedback| !feedback.is_empty() && !is_forced) {
        *adaptable.learned.lock() = Some((values.to_vec(), feedback));
    }
    result
}

fn revise(
    queries: &Queries,
    (adaptable, values): (&Adaptable, &ParameterValues),
    is_forced: bool,
    feedback: &mut Feedback,
    observed: &Observed,
) -> bool {
    let mut view = queries.view();
    view.sampler = Sampler::without_drawing();
    let options = view.settings.optimizer;
    let bound = || {
        let mut bound = stack::with_depth(adaptable.bound.depth(), || adaptable.bound.with_values(values));
        bound.subplans.retain(|subplan| values.iter().all(|(id, _)| subplan.kind != SubplanKind::Scalar(*id)));
        bound
    };
    let finish = |optimized| {
        let mut plan = queries.distributed(optimized, options);
        adaptable.adjust.as_ref().is_none_or(|adjust| adjust(&mut plan)).then_some(plan)
    };
    let net = queries.store().net();
    feedback.revise(observed, &Replanner { bound: &bound, statistics: &view, net, options, finish: &finish, is_forced })
}
