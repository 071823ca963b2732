//! Cardinality of scans.

use std::rc::Rc;

use hashbrown::HashMap;

use super::texts::{self, TextScale};
use super::{ColumnEstimate, Estimate, Estimator, Origin, UNKNOWN_ROWS, bytes, place};
use crate::optimizer::selectivity;
use crate::{ColumnStatistics, DataType, Scan};

pub(super) fn estimate(estimator: &Estimator<'_>, scan: &Scan) -> Estimate {
    let table = estimator.table(&scan.table);
    let rows = table.as_ref().map_or(UNKNOWN_ROWS, |t| t.rows as f64);
    let mut columns = HashMap::new();
    for column in scan.columns.iter().chain(&scan.filter_columns) {
        let known = table.as_ref().and_then(|t| t.columns.get(column.ordinal as usize));
        let ty = column.field.ty;
        let ends = known.and_then(|c| c.min.as_ref().zip(c.max.as_ref()));
        let texts = ends.and_then(|(min, max)| Some(TextScale::between(bytes(min)?, bytes(max)?)));
        let min = known.and_then(|c| c.min.as_ref()).and_then(|v| place(v, ty, texts.as_ref()));
        let max = known.and_then(|c| c.max.as_ref()).and_then(|v| place(v, ty, texts.as_ref()));
        let unknown = known.is_some_and(|c| c.distinct.is_none() && ends.is_none());
        let span = match (min, max, ty) {
            (Some(_), Some(_), DataType::Float32 | DataType::Float64 | DataType::Utf8 | DataType::Binary) => rows,
            (Some(min), Some(max), DataType::Decimal { scale, .. }) => (max - min) * 10f64.powi(i32::from(scale)) + 1.0,
            (Some(min), Some(max), _) => max - min + 1.0,
            _ if known.is_some() => rows,
            _ => rows / 10.0,
        };
        let distinct = known.and_then(|c| c.distinct).unwrap_or(span).min(span.max(1.0)).clamp(1.0, rows.max(1.0));
        let share = |count: fn(&ColumnStatistics) -> u64| known.map_or(0.0, |c| count(c) as f64 / rows.max(1.0));
        let (nulls, frequent) = (share(|c| c.nulls), (share(|c| c.most_frequent), share(|c| c.tenth_frequent)));
        // The strings of two columns have no scale in common.
        let density = min.zip(max).filter(|_| texts.is_none()).map(|(min, max)| distinct / (max - min + 1.0));
        let empty = known.and_then(|known| texts::empty_share(known, distinct / rows.max(1.0)));
        let all = ColumnEstimate::of(distinct);
        columns.insert(column.field.id, ColumnEstimate { density, min, max, texts, nulls, empty, frequent, unknown, ..all });
    }
    let mut out = Estimate { rows, unfiltered: rows, columns };
    filter(estimator, scan, &mut out);
    let origin = scan.columns.first().map(|first| Origin { scan: first.field.id, rows: out.rows });
    out.columns.values_mut().for_each(|column| column.origin = origin);
    out
}

/// Reduces the estimate of a whole table by the filters of its scan.
fn filter(estimator: &Estimator<'_>, scan: &Scan, out: &mut Estimate) {
    let Some(sampled) = estimator.sampled(scan, out) else { return selectivity::apply(&scan.filters, out) };
    selectivity::apply_corrected(&sampled.evaluated, out, &|guess| sampled.share(guess));
    for (id, common) in &sampled.common {
        out.columns.entry(*id).and_modify(|column| column.common = Some(Rc::new(common.clone())));
    }
    let others = scan.filters.iter().filter(|filter| !sampled.evaluated.contains(filter));
    selectivity::apply(&Vec::from_iter(others.cloned()), out);
}
