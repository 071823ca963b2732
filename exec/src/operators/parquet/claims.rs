//! Bounds and NULL counts from footers enable the same fast paths as zone maps. Any program may have written a footer, so every batch
//! is checked before an operator sees it.

use arrow::array::{Array, ArrayRef};
use stoa_files::ColumnClaims;
use stoa_kernels::elementwise::fold;

use crate::operators::join::keys::integers;
use crate::{Bounds, LayoutColumn};

/// Adds claims to a column. Those that affect results need a statement that can be restarted.
pub(crate) fn add_claims(column: &mut LayoutColumn, claims: ColumnClaims, can_restart: bool) {
    column.numbered = claims.has_few_strings;
    if can_restart {
        column.bounds.range = claims.range.map(|(min, max)| (min.into(), max.into()));
        column.without_nulls = claims.without_nulls;
    }
}

/// Whether values are as their column claims.
pub(super) fn hold(column: &LayoutColumn, values: &ArrayRef) -> bool {
    if column.without_nulls && values.logical_null_count() > 0 {
        return false;
    }
    let Some((min, max)) = column.bounds.range else { return true };
    // AVX2 and NEON have no 64-bit minimum. Sign bits are enough.
    if values.null_count() == 0
        && values.data_type().primitive_width() == Some(8)
        && let Ok(width) = i64::try_from(max - min)
        && let Some(integers) = integers(values, false)
    {
        let signs = fold(&integers.values[..], 0i64, |signs, value| {
            let offset = value.wrapping_sub(min as i64);
            signs | offset | width.wrapping_sub(offset)
        });
        return signs >= 0;
    }
    Bounds::of([values]).range.is_none_or(|(low, high)| min <= low && high <= max)
}
