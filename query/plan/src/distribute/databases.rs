//! Tables of several databases in one query: their partitions are on other leaves, and by other hashes.

use super::{Net, exchange, merged, place};
use crate::names::Reads;
use crate::{ExchangeKind, Node, Plan};

/// Distributes the largest parts of a plan that read one other database alone, and has their rows come to the merging fragment: from
/// there they go on as those of any subquery do.
pub(super) fn gather(plan: &mut Plan, net: Net) {
    match Reads::of(plan) {
        Reads::Nothing | Reads::One(None) => {}
        Reads::One(Some(_)) if !plan.uses_sequences() => {
            let (part, at) = place(plan.take(), net.into());
            *plan = merged(part, &at);
            let mut gathered = false;
            plan.walk(&mut |node| gathered |= matches!(node.node, Node::Exchange { .. }));
            if !gathered {
                // A REFERENCE table, which only the leaves have.
                *plan = exchange(plan.take(), ExchangeKind::Gather);
            }
        }
        Reads::One(Some(_)) | Reads::Several => plan.inputs_mut().into_iter().for_each(|input| gather(input, net)),
    }
}
