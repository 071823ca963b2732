//! Relayed results: where the rows of leaves are the result, their chunks go on to the client unread.
//!
//! Otherwise one thread of the coordinator would decode and encode all that its leaves make. The first rows are read as those of any result,
//! so that a small one comes whole and its query can be run again.

use std::time::Instant;

use stoa_plan::{ExchangeKind, Node, Query};

use crate::Result;
use crate::context::profile::LocalCounts;
use crate::query::delivery::Delivery;
use crate::query::executor::Executor;
use crate::query::received::passing_rows;
use crate::query::remote::{Destination, of_leaves};

/// Takes further rows of a result as a leaf has encoded them: its columns in their order, without names, strings perhaps as codes.
pub type Relay<'a> = &'a dyn Fn(Vec<u8>) -> Result<()>;

/// Runs the root of a query if that only gathers rows of leaves; false if it does more.
pub(super) fn relay_rows(query: &Query, exec: &Executor<'_>, result: &mut Delivery<'_, '_>, relay: Relay<'_>) -> Result<bool> {
    let (exchange, started) = (&query.root, Instant::now());
    let Node::Exchange { input, kind: ExchangeKind::Gather } = &exchange.node else { return Ok(false) };
    let Some(leaves) = exec.leaves.as_ref().filter(|_| of_leaves(input)) else { return Ok(false) };
    if query.output.iter().any(|field| field.ty.is_nested()) {
        // Clients of protocol 1.8 cannot unpack nested columns.
        return Ok(false);
    }
    let mut fragment = leaves.fragment(exec, exchange, input, Destination::Client)?;
    fragment.query.output.clone_from(&query.output);
    let profile = leaves.fragments.run(&fragment, exec.ctx, &mut |rows| {
        while !result.has_begun() {
            let Some((_, batches)) = rows.any()? else { return Ok(()) };
            result.part(&passing_rows(&query.output, &batches, exec.ctx)?)?;
        }
        exec.recorder.note(exchange.id, "relayed to the client".into());
        while let Some(chunk) = rows.any_chunk()? {
            relay(chunk)?;
        }
        Ok(())
    })?;
    exec.recorder.add_all(&profile);
    if let Some(sent) = profile.nodes.get(&input.id.0) {
        exec.recorder.add(exchange.id, &LocalCounts { rows: sent.rows, batches: sent.batches, nanos: 0 });
    }
    exec.recorder.note(exchange.id, format!("wall {:.3?}", started.elapsed()));
    Ok(true)
}
