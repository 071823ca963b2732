//! EXPLAIN and EXPLAIN ANALYZE (PROFILE), as text or as JSON.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stoa_exec::{CancelToken, Profile, ResultSink};
use stoa_plan::explain::{self, Explained, tree};
use stoa_plan::names::TableName;
use stoa_plan::optimizer::{PassReport, explain_views};
use stoa_plan::{Node, NodeId, Query, StatisticsSource};
use stoa_sql::QueryText;

use super::{Outcome, Session, write};
use crate::Result;

/// The plans of a statement, each with its purpose.
type Plans = [(String, Explained)];

/// Plans a query, and runs it if `analyze` is set. Of an INSERT, UPDATE or DELETE only the input runs.
pub(super) fn run(
    session: &Session,
    query: &QueryText,
    (analyze, as_json): (bool, bool),
    cancel: &CancelToken,
) -> Result<Outcome> {
    let start = Instant::now();
    let mut passes = query.traces_optimizer.then(Vec::new);
    let mut with_views = None;
    let mut optimize = |bound: Query| {
        session.check_inspection(&bound)?;
        let tables = session.view();
        let has_views = bound.scans().iter().any(|scan| !StatisticsSource::materialized_views(&tables, &scan.table).is_empty());
        with_views = has_views.then(|| bound.clone());
        session.physical_traced(bound, passes.as_mut())
    };
    let (mut plans, query) = if let Some(change) = query.explained_change() {
        let (write, on_leaves) = write::plan(session, &session.own_names(change), &mut optimize)?;
        (if on_leaves { write.tree_on_leaves() } else { write.tree() }, write.input)
    } else {
        // EXPLAIN ANALYZE takes no locks, so it refuses FOR UPDATE.
        let query =
            optimize(if analyze { stoa_sql::bind_query(query, &session.view())? } else { session.bind_described(query)?.0 })?;
        (tree(&query), Arc::new(query))
    };
    let reads = session.store.cluster().and_then(|cluster| cluster.partitions_read(&query)).unwrap_or_default();
    let is_visible = |table: &str, view: &str| {
        let name = TableName { database: TableName::decode(table).database, table: view }.encode();
        session.store.cluster().is_none_or(|cluster| cluster.check_read(&name).is_ok())
    };
    let views = with_views.map(|bound| explain_views(bound, &query, &session.view(), session.optimizer_options(), &is_visible));
    name_access_paths(session, &query, views.unwrap_or_default(), &mut plans);
    let planned = start.elapsed();
    let profile = if analyze {
        // The rows are not part of the answer.
        let sink = &mut ResultSink { take: &mut |_, _| Ok(()), whole: false, complete: false, relay: None };
        Some(session.read(&query, cancel, &session.progress(), sink)?)
    } else {
        None
    };
    let times = (planned, start.elapsed() - planned);
    let render = |as_json: bool| {
        if as_json {
            stoa_plan::stack::with_depth(query.depth(), || {
                let mut all = of_json(&plans, profile.as_ref(), &reads, times);
                if let Some(passes) = &passes {
                    all["optimizers"] = passes.iter().map(pass_json).collect();
                }
                serde_json::to_string_pretty(&all)
            })
            .unwrap_or_default()
        } else {
            text(&plans, profile.as_ref(), &reads, times) + &passes.as_deref().map(passes_text).unwrap_or_default()
        }
    };
    if analyze {
        let forms = [false, true].map(render);
        session.state.lock().profile = Some(forms);
    }
    Ok(Outcome::Plan(render(as_json)))
}

/// SHOW PROFILE.
pub(super) fn last_profile(session: &Session, as_json: bool) -> Result<Outcome> {
    let text = session.state.lock().profile.as_ref().map(|forms| forms[usize::from(as_json)].clone());
    text.map(Outcome::Plan).ok_or_else(|| crate::Error::Invalid("this session has no profile: run PROFILE query first".into()))
}

/// Adds the indexes that each scan can use, and the lines about materialized views, to the details of their nodes.
fn name_access_paths(session: &Session, query: &Query, views: Vec<(NodeId, String)>, plans: &mut Plans) {
    let mut lines = HashMap::new();
    for part in query.plans() {
        part.walk(&mut |plan| {
            if let Node::Scan(scan) = &plan.node
                && !scan.is_external()
                && let Some(def) = session.store.table(&scan.table)
            {
                lines.insert(plan.id, stoa_exec::explain_indexes(scan, &def));
            }
        });
    }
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

fn of_json(plans: &Plans, profile: Option<&Profile>, reads: &str, (planned, executed): (Duration, Duration)) -> Value {
    let plan = |(purpose, plan): &(String, Explained)| json!({ "purpose": purpose, "plan": node(plan, profile) });
    let mut all = json!({
        "planned_ms": planned.as_secs_f64() * 1e3,
        "partitions": Some(reads).filter(|reads| !reads.is_empty()),
        "plans": plans.iter().map(plan).collect::<Vec<_>>(),
    });
    if let Some(profile) = profile {
        all["executed_ms"] = json!(executed.as_secs_f64() * 1e3);
        all["peak_memory_bytes"] = json!(profile.peak_memory);
        all["kernels"] = json!(profile.kernels);
    }
    all
}

/// The profile of a query that has run.
pub(crate) fn profile_json(query: &Query, profile: &Profile) -> String {
    stoa_plan::stack::with_depth(query.depth(), || {
        of_json(&tree(query), Some(profile), "", (Duration::ZERO, profile.wall)).to_string()
    })
}

fn node(plan: &Explained, profile: Option<&Profile>) -> Value {
    let mut all = json!({
        "id": plan.id.0,
        "title": super::databases::visible(&plan.title),
        "details": plan.details,
        "expected_rows": plan.rows.round(),
    });
    // Within `json!` each level would be copied once for every level above it.
    all["inputs"] = plan.inputs.iter().map(|input| node(input, profile)).collect();
    if let Some(profile) = profile {
        let done = profile.nodes.get(&plan.id.0).cloned().unwrap_or_default();
        all["rows"] = json!(done.rows);
        all["batches"] = json!(done.batches);
        all["cpu_ms"] = json!(done.cpu.as_secs_f64() * 1e3);
        all["memory_bytes"] = json!(done.memory);
        all["groups"] = json!(done.groups);
        all["notes"] = json!(done.notes);
        all["scan"] = done.scan.map_or(Value::Null, |scan| {
            json!({
                "segments": scan.segments,
                "segments_skipped": scan.segments_skipped,
                "blocks": scan.blocks,
                "blocks_skipped": scan.blocks_skipped,
                "blocks_by_index": scan.blocks_by_index,
                "rows": scan.rows,
                "rows_selected": scan.rows_selected,
                "values_decoded": scan.values_decoded,
                "bytes": scan.bytes,
            })
        });
    }
    all
}
