//! Conversions of a column that reject no row.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::Buffer;
use arrow::compute::concat;
use stoa_columnstore::{ColumnDef, conform_column};
use stoa_exec::batch::canonical;
use stoa_exec::{CancelToken, Result};

/// The values as the column would store them: rounded, trimmed or padded. Those that do not fit are unchanged, so WHERE can exclude them.
pub(super) fn normalized(column: &ColumnDef, values: &ArrayRef, cancel: &CancelToken) -> Result<ArrayRef> {
    let (ty, mut column) = (column.logical_type(), column.clone());
    column.nullable = true;
    // JSON is stored as written, and validating it is expensive.
    if ty.is_json() {
        return Ok(values.clone());
    }
    let (mut pending, mut parts) = (vec![values.clone()], vec![]);
    while let Some(part) = pending.pop() {
        cancel.check()?;
        match (conform_column(&column, &part), part.len() / 2) {
            (Ok(stored), _) if stored.len() == values.len() => return Ok(stored),
            (Ok(stored), _) => parts.push(compact(canonical(&stored, ty)?)),
            (Err(_), 0) => parts.push(compact(canonical(&part, ty)?)),
            (Err(_), half) => pending.extend([part.slice(half, part.len() - half), part.slice(0, half)]),
        }
    }
    Ok(concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?)
}

/// Copies strings that use little of their buffers. Substrings, or the rows that WHERE has left, must not keep whole records in memory.
pub(super) fn compact(values: ArrayRef) -> ArrayRef {
    let Some(strings) = values.as_string_view_opt() else { return values };
    let held: usize = strings.data_buffers().iter().map(Buffer::len).sum();
    if held > 0 && strings.total_buffer_bytes_used() < held / 4 { Arc::new(strings.gc()) } else { values }
}
