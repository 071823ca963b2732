//! Shared subplans whose rows stay on the leaves that make them, where all that reads them finds them.
//!
//! In a plan the root of such a subplan is a shuffle, and so is what is above every scan of it, by the columns by which its rows are apart.
//! None of them moves a row.

use super::{HashKey, Net, Place, exchange};
use crate::cost::COSTS;
use crate::{ColumnId, DataType, ExchangeKind, Expr, Node, Plan};

/// Whether leaves keep the rows of a subplan.
pub(super) fn is_kept(placed: &Plan, place: &Place, net: Net) -> bool {
    let many = net.leaves > 1 && placed.rows > COSTS.max_gathered_subplan;
    place.is_apart() && (many || net.always_shuffle)
}

/// Has leaves keep the rows of a subplan: marks its scans in `readers`, and returns its plan.
pub(super) fn keep<'a>(number: u32, placed: Plan, place: &Place, readers: impl IntoIterator<Item = &'a mut Plan>) -> Plan {
    let fields = placed.fields();
    let column = |key: &HashKey| fields.iter().find(|field| *key == field.id.into()).map(|field| (field.id, field.ty));
    let key =
        place.keys().iter().filter(|key| !key.is_empty()).find_map(|key| key.iter().map(column).collect::<Option<Vec<_>>>());
    let key = key.unwrap_or_default();
    let by = key.iter().map(|(id, ty)| Expr::Column(*id, *ty)).collect();
    readers.into_iter().for_each(|plan| read(plan, number, &key));
    exchange(placed, ExchangeKind::Shuffle(by))
}

/// Marks the scans of a subplan that leaves keep.
fn read(plan: &mut Plan, number: u32, key: &[(ColumnId, DataType)]) {
    match &plan.node {
        Node::SubplanScan(scan) if scan.subplan == number => {
            let column = |(id, ty): &(ColumnId, DataType)| {
                let (_, field) = scan.columns.iter().find(|(inner, _)| inner == id)?;
                Some(Expr::Column(field.id, *ty))
            };
            let by = key.iter().map(column).collect::<Option<Vec<_>>>().unwrap_or_default();
            *plan = exchange(plan.take(), ExchangeKind::Shuffle(by));
        }
        _ => plan.inputs_mut().into_iter().for_each(|input| read(input, number, key)),
    }
}

/// Where the rows are that leaves keep.
pub(super) fn place_of(by: &[Expr]) -> Place {
    let key: Option<Vec<HashKey>> = by.iter().map(HashKey::of).collect();
    Place::Spread(key.filter(|key| !key.is_empty()).into_iter().collect())
}

/// The plan whose rows leaves keep, if this is the plan of such a shared subplan.
#[must_use]
pub fn keeps(plan: &Plan) -> Option<&Plan> {
    if let Node::Exchange { input, kind: ExchangeKind::Shuffle(_) } = &plan.node { Some(input) } else { None }
}

/// The number of the shared subplan that leaves keep, if this is a scan of one.
#[must_use]
pub fn kept(plan: &Plan) -> Option<u32> {
    let Node::Exchange { input, kind: ExchangeKind::Shuffle(_) } = &plan.node else { return None };
    if let Node::SubplanScan(scan) = &input.node { Some(scan.subplan) } else { None }
}
