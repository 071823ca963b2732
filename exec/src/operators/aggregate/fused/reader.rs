//! Reads the inputs of a program from a segment: as packed codes, as predicates on encoded data, or else from decoded columns.

use std::sync::Arc;

use arrow::array::{Array, NullArray};
use stoa_columnstore::{Column, Datum, FilterCounters, PreparedFilter};

use super::inputs::Operand;
use super::terms::{FusedPlan, Input};
use crate::Batch;
use crate::expression::in_sql_order;
use crate::operators::scan::EncodedMorsel;

/// The most rows that are computed per selected row, if all inputs are packed and otherwise. Sparser rows are compacted by the scan.
pub(super) const PACKED_WASTE: usize = 5;
const DECODED_WASTE: usize = 2;

/// The predicate of each input that has one, prepared for the last segment.
#[derive(Default)]
pub(super) struct SegmentFilters {
    segment: Option<usize>,
    of_inputs: Vec<Option<PreparedFilter>>,
}

enum Access<'a> {
    Packed(Box<Operand<'a>>),
    Filter(&'a Column, &'a PreparedFilter),
    Decoded(&'a Input),
}

pub(super) struct MorselReader<'a> {
    columns: Vec<&'a Column>,
    inputs: Vec<Access<'a>>,
    /// The most rows that are worth computing per selected row.
    pub waste: usize,
}

impl<'a> MorselReader<'a> {
    /// `None` if strings or nested values must be decoded. The scan sizes batches of those by their width.
    pub fn new(
        plan: &'a FusedPlan,
        morsel: &EncodedMorsel<'_>,
        pinned: &'a [Arc<Column>],
        filters: &'a mut SegmentFilters,
    ) -> Option<Self> {
        let columns: Vec<&'a Column> = pinned.iter().map(Arc::as_ref).collect();
        if filters.segment.replace(morsel.segment_number) != Some(morsel.segment_number) {
            let prepare = |input: &Input| {
                let (predicate, column) = (input.predicate.as_ref()?, columns[input.expression.columns()[0]]);
                Some(column.prepare(&in_sql_order(predicate, column.zone())))
            };
            filters.of_inputs = plan.inputs.iter().map(prepare).collect();
        }
        let (mut inputs, mut waste) = (vec![], PACKED_WASTE);
        for (input, filter) in plan.inputs.iter().zip(&filters.of_inputs) {
            let read = input.expression.columns();
            inputs.push(match (filter, Operand::packed(input, &columns)) {
                (Some(filter), _) => Access::Filter(columns[read[0]], filter),
                (None, Some(packed)) => Access::Packed(Box::new(packed)),
                (None, None) if read.iter().all(|at| is_cheap(columns[*at])) => {
                    waste = waste.min(if input.expression.is_expensive() { 1 } else { DECODED_WASTE });
                    Access::Decoded(input)
                }
                (None, None) => return None,
            });
        }
        Some(MorselReader { columns, inputs, waste })
    }

    /// An input for `decoded.rows` rows, of which those of the mask matter. `decoded` keeps their columns for the other inputs.
    /// An error declines, and the scan then reports it.
    pub fn operand(&self, at: usize, first_row: usize, mask: &[u64], decoded: &mut Batch) -> Option<Operand<'a>> {
        match &self.inputs[at] {
            Access::Packed(operand) => operand.verified(first_row, decoded.rows),
            Access::Filter(column, filter) => {
                let mut passing = mask.to_vec();
                column.filter_prepared(filter, first_row, decoded.rows, &mut passing, &mut FilterCounters::default()).ok()?;
                Some(Operand::condition(passing))
            }
            Access::Decoded(input) => {
                if decoded.columns.is_empty() {
                    decoded.columns.resize(self.columns.len(), Arc::new(NullArray::new(0)));
                }
                for &column in input.expression.columns() {
                    if decoded.columns[column].is_empty() {
                        decoded.columns[column] = self.columns[column].read(first_row, decoded.rows, None).ok()?;
                    }
                }
                Operand::evaluated(input, decoded)
            }
        }
    }
}

/// Whether a column decodes to numbers or dictionary codes.
fn is_cheap(column: &Column) -> bool {
    column.zone().min.as_ref().is_some_and(|min| !matches!(min, Datum::Bytes(_))) || column.encoded().dictionary().is_some()
}
