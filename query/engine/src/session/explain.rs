//! EXPLAIN and EXPLAIN ANALYZE (PROFILE), as text or as JSON.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stoa_exec::internal::PlanChange;
use stoa_exec::{CancelToken, Profile, ResultSink};
use stoa_plan::explain::{self, Explained, tree};
use stoa_plan::internal::{Basis, Observed, find_node};
use stoa_plan::names::TableName;
use stoa_plan::optimizer::{PassReport, explain_views};
use stoa_plan::write::Write;
use stoa_plan::{NodeId, Query, StatisticsSource};
use stoa_sql::{QueryText, Statement};

use crate::plan_cache::Adaptable;
use crate::plan_json::{Plans, of_json};
use crate::statements::adaptive;
use crate::write_plan::{Source, Verb};
use crate::writes::Writes;
use crate::writes::compile::{Optimize, compile_explained};
use crate::writes::leaf_write::LeafWrite;
use crate::{Error, Outcome, Result};

/// Plans a query, and runs it if `analyze` is set. Of an INSERT, UPDATE or DELETE only the input runs.
pub(crate) fn run(writes: &Writes, query: &QueryText, (analyze, as_json): (bool, bool), cancel: &CancelToken) -> Result<Outcome> {
    let start = Instant::now();
    let mut passes = query.traces_optimizer.then(Vec::new);
    let (mut with_views, mut adaptable) = (None, None);
    let mut optimize = |bound: Query| {
        writes.names().authorizer().check_inspection(&bound)?;
        let tables = writes.queries().view();
        let has_views = bound.scans().iter().any(|scan| !StatisticsSource::materialized_views(&tables, &scan.table).is_empty());
        with_views = has_views.then(|| bound.clone());
        let queries = if query.explained_change().is_some() { writes.queries().clone() } else { writes.queries().explaining() };
        let (plan, own) = queries.adaptable(bound, passes.as_mut())?;
        adaptable = own.filter(|_| query.explained_change().is_none()).map(Arc::new);
        Ok(plan)
    };
    let (mut plans, mut query) = if let Some(change) = query.explained_change() {
        write_tree(writes, &writes.names().own_names(change), &mut optimize)?
    } else {
        // EXPLAIN ANALYZE takes no locks, so it refuses FOR UPDATE.
        let query = optimize(if analyze {
            stoa_sql::bind_query(query, &writes.queries().view())?
        } else {
            writes.queries().bind_described(query)?.0
        })?;
        (tree(&query), Arc::new(query))
    };
    let planned = start.elapsed();
    let (profile, changes) = if analyze { profiled(writes, &mut query, adaptable.as_ref(), cancel)? } else { (None, vec![]) };
    let times = (planned, start.elapsed() - planned);
    if !changes.is_empty() {
        plans = tree(&query);
    }
    let reads = writes.store().deployment().partitions_read(&query).unwrap_or_default();
    let is_visible = |table: &str, view: &str| {
        let name = TableName::decode(table).sibling(view);
        writes.store().deployment().check_read(&name).is_ok()
    };
    let views = with_views.map(|bound| {
        explain_views(bound, &query, &writes.queries().view(), writes.cx().variables.optimizer_options(), &is_visible)
    });
    name_access_paths(writes, &query, views.unwrap_or_default(), &mut plans);
    let render = |as_json: bool| {
        if as_json {
            stoa_plan::stack::with_depth(query.depth(), || {
                let mut all = of_json(&plans, profile.as_ref(), &reads, times);
                if let Some(passes) = &passes {
                    all["optimizers"] = passes.iter().map(pass_json).collect();
                }
                if !changes.is_empty() {
                    all["plan_changes"] = changes.iter().map(change_json).collect();
                }
                serde_json::to_string_pretty(&all)
            })
            .unwrap_or_default()
        } else {
            let changes: String = changes.iter().enumerate().map(|(at, change)| change_text(at + 1, change)).collect();
            text(&plans, profile.as_ref(), &reads, times) + &changes + &passes.as_deref().map(passes_text).unwrap_or_default()
        }
    };
    if analyze {
        let forms = [false, true].map(render);
        writes.cx().diagnostics.earlier().profile = Some(forms);
    }
    Ok(Outcome::Plan(render(as_json)))
}

/// Runs a plan, and replaces it with the one that ran to the end. Also returns those that were given up.
fn profiled(
    writes: &Writes,
    query: &mut Arc<Query>,
    adaptable: Option<&Arc<Adaptable>>,
    cancel: &CancelToken,
) -> Result<(Option<Profile>, Vec<PlanChange>)> {
    let first = query.clone();
    adaptive::run(writes.queries(), adaptable, (&first, &[]), &writes.cx().progress(), |progress| {
        // The rows are not part of the answer.
        let sink = &mut ResultSink { take: &mut |_, _| Ok(()), whole: false, complete: false, relay: None };
        let profile = Some(writes.queries().read(&first, cancel, progress, sink)?);
        let Some(adaptation) = progress.adaptation() else { return Ok((profile, vec![])) };
        *query = adaptation.feedback().plan;
        Ok((profile, adaptation.changes()))
    })
}

fn estimated_rows(change: &PlanChange) -> f64 {
    find_node(&change.plan, change.observed.node).map_or(0.0, |node| node.rows.round())
}

fn change_text(number: usize, change: &PlanChange) -> String {
    let Observed { node, rows, basis } = change.observed;
    let how = if basis == Basis::Counted { "counted" } else { "projected" };
    let mark = |id| Vec::from_iter((id == node).then(|| format!("{how} rows={rows:.0}")));
    format!(
        "\nplan change {number} after {:.2} ms: {rows:.0} rows {how}, {} estimated. The plan before it:\n{}",
        change.after.as_secs_f64() * 1e3,
        estimated_rows(change),
        explain::text(&tree(&change.plan), Some(&mark))
    )
}

fn change_json(change: &PlanChange) -> Value {
    let Observed { node, rows, basis } = change.observed;
    json!({
        "after_ms": change.after.as_secs_f64() * 1e3,
        "node": node.0,
        "expected_rows": estimated_rows(change),
        "rows": rows.round(),
        "projected": basis != Basis::Counted,
        "plans": of_json(&tree(&change.plan), None, "", Default::default())["plans"].take(),
    })
}

type Properties = Vec<(String, Explained)>;

/// The write plan of an INSERT, UPDATE or DELETE, and the input of its operator.
fn write_tree(writes: &Writes, statement: &Statement, optimize: &mut Optimize<'_>) -> Result<(Properties, Arc<Query>)> {
    if let Some((resolved, statement)) = writes.queries().resolve_targets(statement)? {
        return write_tree(&writes.scoped(|names| *names = resolved), &statement, optimize);
    }
    writes.queries().check_privileges(statement)?;
    let plan = compile_explained(writes.queries(), statement, optimize)?;
    let (Source::Query(input), Some(kind)) = (&plan.source, plan.program.kinds().next().filter(|_| plan.verb != Verb::Merge))
    else {
        return Err(Error::Invalid("EXPLAIN supports only queries, INSERT, UPDATE and DELETE".into()));
    };
    let on_leaves = LeafWrite::of(writes, &plan, &[]).and_then(|mut write| write.plan.inputs.pop()).map(Arc::new);
    let input = on_leaves.clone().unwrap_or_else(|| Arc::new(input.plan().clone()));
    let write = Write { table: plan.def().name.clone(), kind: kind.clone(), input };
    Ok((if on_leaves.is_some() { write.tree_on_leaves() } else { write.tree() }, write.input))
}

/// SHOW PROFILE.
pub(super) fn last_profile(writes: &Writes, as_json: bool) -> Result<Outcome> {
    let text = writes.cx().diagnostics.earlier().profile.as_ref().map(|forms| forms[usize::from(as_json)].clone());
    text.map(Outcome::Plan).ok_or_else(|| crate::Error::Invalid("this session has no profile: run PROFILE query first".into()))
}

/// Adds the indexes that each scan can use, and the lines about materialized views, to the details of their nodes.
fn name_access_paths(writes: &Writes, query: &Query, views: Vec<(NodeId, String)>, plans: &mut Plans) {
    let mut lines = stoa_exec::internal::explain_access_paths(query, &|name| writes.store().table(name));
    for (node, line) in views {
        lines.entry(node).or_default().push(line);
    }
    let mut open: Vec<&mut Explained> = plans.iter_mut().map(|(_, plan)| plan).collect();
    while let Some(plan) = open.pop() {
        plan.details.extend(lines.remove(&plan.id).into_iter().flatten());
        open.extend(&mut plan.inputs);
    }
}

fn status(pass: &PassReport) -> &'static str {
    match pass.time {
        None => "disabled",
        Some(_) if pass.fired => "fired",
        Some(_) => "unchanged",
    }
}

fn passes_text(passes: &[PassReport]) -> String {
    let line = |pass: &PassReport| {
        format!("  {:<28}{:<10}{:.3} ms\n", pass.name, status(pass), pass.time.unwrap_or_default().as_secs_f64() * 1e3)
    };
    format!("\noptimizer passes:\n{}", passes.iter().map(line).collect::<String>())
}

fn pass_json(pass: &PassReport) -> Value {
    json!({ "name": pass.name, "status": status(pass), "ms": pass.time.unwrap_or_default().as_secs_f64() * 1e3 })
}

fn text(plans: &Plans, profile: Option<&Profile>, reads: &str, (planned, executed): (Duration, Duration)) -> String {
    let reads = if reads.is_empty() { String::new() } else { format!("{reads}\n") };
    let Some(profile) = profile else { return explain::text(plans, None) + &reads };
    let mut text = explain::text(plans, Some(&|node| profile.lines(node)));
    text.push_str(&reads);
    text.push_str(&format!(
        "\nplanned in {:.2} ms, executed in {:.2} ms, peak memory {:.1} MB, {} kernels\n",
        planned.as_secs_f64() * 1e3,
        executed.as_secs_f64() * 1e3,
        profile.peak_memory as f64 / 1e6,
        profile.kernels
    ));
    text
}
