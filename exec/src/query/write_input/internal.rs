//! Feeds several steps of a write operator from one input. The leaves keep its rows, and one fragment per step selects among them.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use stoa_plan::write::WriteStep;
use stoa_plan::write::internal::{split_casts, step_columns};
use stoa_plan::{BinaryOp, DataType, Expr, Field, Literal, Node, Plan, Query, Value};
use stoa_scheduler::Workers;

use super::{feed, with_last_fragment};
use crate::context::profile::{Profile, Progress};
use crate::query::Storage;
use crate::query::remote::{Destination, Fragment, Fragments};
use crate::query::sent::KnownRows;
use crate::{Error, QueryContext, Result};

/// As [`super::run_write_input`], for the tagged rows of all steps of the operator with the number `write`.
///
/// # Errors
/// As [`super::run_write_input`].
pub fn run_tagged_input(
    workers: &Workers,
    query: &Query,
    tables: (&dyn Fragments, &dyn Storage),
    ctx: &QueryContext,
    progress: &Progress,
    (write, steps): (u64, &[WriteStep]),
) -> Result<Profile> {
    let [tag, _address, ..] = &query.output[..] else {
        return Err(Error::Internal("the input of a write operator has no tag".into()));
    };
    // The casts belong to the fragments of the steps, whose leaves hand them to the operator.
    let mut source = query.clone();
    let casts = split_casts(&mut source, query.output.len() - 2);
    with_last_fragment(workers, &source, tables, ctx, progress, |exec, leaves, fragment| {
        let number = leaves.next.fetch_add(1, Ordering::Relaxed);
        let kept = KnownRows::whole(number, fragment.query.output.clone());
        exec.recorder.add_all(&leaves.fragments.defer(&Fragment { destination: Destination::Stay(number), ..fragment }, ctx)?);
        (0u32..).zip(steps).try_for_each(|(step, WriteStep { kind, .. })| {
            let left = Box::new(Expr::Column(tag.id, tag.ty));
            let right = Box::new(Expr::Literal(Literal { ty: tag.ty, value: Value::Int(step.into()) }));
            let predicate = Expr::Binary { op: BinaryOp::Eq, left, right, ty: DataType::Bool };
            let mut subplans = vec![];
            let mut root = Plan::new(Node::Filter { input: Box::new(Plan::new(kept.clone().scan(&mut subplans))), predicate });
            let columns = step_columns(kind, query.output.len());
            let output = query.output[columns.clone()].to_vec();
            if let Some(casts) = &casts {
                let mut seen = HashSet::new();
                let stored = output.iter().map(|field| Field { ty: field.ty.stored(), ..field.clone() });
                let exprs =
                    stored.zip(casts.output[columns].iter().cloned()).filter(|(field, _)| seen.insert(field.id)).collect();
                root = Plan::new(Node::Project { input: Box::new(root), exprs });
            }
            let mut query = Query { subplans, root, output };
            query.number();
            let destination = Destination::Write { write, step };
            feed(exec, leaves, &Fragment { query, once: false, only: false, destination, filters: vec![] })
        })
    })
}
