//! Files that leaves read: where nothing on the leaves makes less of their rows, the merging fragment reads them itself.

use crate::{ExchangeKind, Node, Plan, ScanSource};

/// Has the merging fragment read the files whose rows would only be gathered: they come in the order of the files, and take one way less.
pub(super) fn list_here(plan: &mut Plan) {
    if let Node::Exchange { input, kind: ExchangeKind::Gather } = &mut plan.node
        && read_here(input)
    {
        *plan = input.take();
        return;
    }
    plan.inputs_mut().into_iter().for_each(list_here);
}

/// Whether a fragment only lists rows of a file; its scan is one of the merging fragment then.
fn read_here(plan: &mut Plan) -> bool {
    match &mut plan.node {
        Node::Scan(scan) if scan.is_on_leaves() && scan.filters.is_empty() => {
            scan.set_source(ScanSource::Coordinator);
            true
        }
        Node::Project { input, .. } | Node::Limit { input, .. } => read_here(input),
        _ => false,
    }
}
