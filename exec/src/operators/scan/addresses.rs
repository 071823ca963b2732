//! Filters on ranges and multiples of row addresses. The addresses of a segment are consecutive, so such a filter selects rows without reading any.

use std::ops::Range;
use std::sync::Arc;

use roaring::RoaringBitmap;
use stoa_columnstore::Scanned;
use stoa_plan::{BinaryOp, ColumnId, Expr, Literal, ROW_ADDRESS, Scan, Value};

use super::ScanSource;

fn address_column(scan: &Scan) -> Option<ColumnId> {
    scan.columns.last().filter(|column| column.ordinal == ROW_ADDRESS).map(|column| column.field.id)
}

impl ScanSource {
    /// If a filter keeps the multiples of some number, as that of a sample does, the rows of each segment that pass it.
    pub fn multiples(&self, scan: &Scan) -> Option<Vec<Arc<RoaringBitmap>>> {
        let address = address_column(scan)?;
        let step = scan.filters.iter().find_map(|filter| step(filter, address))?;
        let rows = |unit: &Scanned| {
            let first = unit.address.checked_next_multiple_of(step)? - unit.address;
            let rows = (first..unit.segment.rows() as u64).step_by(step as usize).map(|row| row as u32);
            RoaringBitmap::from_sorted_iter(rows).ok().map(Arc::new)
        };
        self.segments.iter().map(|source| rows(&source.scanned)).collect()
    }
}

/// The `n` of `address % n = 0`.
fn step(filter: &Expr, address: ColumnId) -> Option<u64> {
    let Expr::Binary { op: BinaryOp::Eq, left, right: remainder, .. } = filter else { return None };
    let Expr::Binary { op: BinaryOp::Mod, left: value, right: step, .. } = &**left else { return None };
    unsigned(step).filter(|_| value.as_column() == Some(address) && unsigned(remainder) == Some(0))
}

/// A segment in which the rows outside the ranges count as deleted; `None` if that leaves no row.
pub(super) fn narrowed(scan: &Scan, mut unit: Scanned) -> Option<Scanned> {
    let Some(address) = address_column(scan) else { return Some(unit) };
    let addresses = unit.address..unit.address + unit.segment.rows() as u64;
    for rejected in scan.filters.iter().filter_map(|filter| rejected(filter, address, &addresses)) {
        if rejected.len() == addresses.end - addresses.start {
            return None;
        }
        if !rejected.is_empty() {
            *Arc::make_mut(unit.deleted.get_or_insert_default()) |= rejected;
        }
    }
    Some(unit)
}

/// The rows that fail a filter, if it only compares their address with constants.
fn rejected(filter: &Expr, address: ColumnId, addresses: &Range<u64>) -> Option<RoaringBitmap> {
    let Expr::Binary { op, left, right, .. } = filter else { return None };
    let of = |side: &Expr| stoa_plan::stack::recurse(|| rejected(side, address, addresses));
    let row = |address: u64| (address.clamp(addresses.start, addresses.end) - addresses.start) as u32;
    match (op, &**left, &**right) {
        (BinaryOp::And, ..) => Some(of(left)? | of(right)?),
        (BinaryOp::Or, ..) => Some(of(left)? & of(right)?),
        (_, Expr::Column(id, _), Expr::Literal(Literal { value: Value::UInt(bound), .. })) if *id == address => {
            let mut rows = RoaringBitmap::new();
            rows.insert_range(match op {
                BinaryOp::GtEq => 0..row(*bound),
                BinaryOp::LtEq => row(bound.saturating_add(1))..row(u64::MAX),
                _ => return None,
            });
            Some(rows)
        }
        _ => None,
    }
}

fn unsigned(expr: &Expr) -> Option<u64> {
    if let Expr::Literal(Literal { value: Value::UInt(value), .. }) = expr { Some(*value) } else { None }
}
