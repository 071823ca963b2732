//! Plans and profiles as JSON.

use std::time::Duration;

use serde_json::{Value, json};
use stoa_exec::Profile;
use stoa_plan::Query;
use stoa_plan::explain::{Explained, tree};

use crate::visible;

/// Bytes of a text in a stored profile.
const MAX_TEXT: usize = 2048;

/// The plans of a statement, each with its purpose.
pub(crate) type Plans = [(String, Explained)];

pub(crate) fn of_json(plans: &Plans, profile: Option<&Profile>, reads: &str, (planned, executed): (Duration, Duration)) -> Value {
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

/// The profile of a query that has run, for the history.
pub(crate) fn profile_json(query: &Query, profile: &Profile) -> String {
    stoa_plan::stack::with_depth(query.depth(), || {
        let mut json = of_json(&tree(query), Some(profile), "", (Duration::ZERO, profile.wall));
        redact(&mut json);
        json.to_string()
    })
}

/// Removes the secret parts of URLs, and cuts long texts such as IN lists.
fn redact(value: &mut Value) {
    match value {
        Value::String(text) => {
            *text = stoa_sql::redact_urls(text);
            if text.len() > MAX_TEXT {
                text.replace_range(text.floor_char_boundary(MAX_TEXT).., "...");
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(members) => members.values_mut().for_each(redact),
        _ => {}
    }
}

pub(crate) fn node(plan: &Explained, profile: Option<&Profile>) -> Value {
    let mut all = json!({
        "id": plan.id.0,
        "title": visible::visible(&plan.title),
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
