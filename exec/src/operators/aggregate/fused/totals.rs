//! Maps slots to accumulators, and the totals of these back to keys and slots.

use std::sync::Arc;

use arrow::array::{ArrayRef, DictionaryArray, Float64Array, Int64Array, UInt32Array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::DataType as Arrow;
use stoa_kernels::lanes::{Combine, Kind, Op};
use stoa_plan::DataType;

use super::super::AggregateState;
use super::super::folds::Fold;
use super::super::slot::{Ids, Slot, SlotKind};
use super::inputs::Shape;
use super::lowering::{Graph, Linear, Number, Value};
use super::packing::Accumulator;
use super::terms::Measure;
use crate::Result;
use crate::batch::columns::gather;
use crate::expression::{from_i128, total_order};

/// The first accumulator, which tells the groups that exist.
pub(super) const ROW_COUNT: Accumulator = Accumulator { combine: Combine::Sum, node: None, range: (0, 0), mask: None };

/// How a slot follows from accumulators.
pub(super) struct Output {
    combine: Combine,
    /// The accumulator that counts its rows.
    count: usize,
    /// The accumulator of its lanes, unless its argument is constant.
    lanes: Option<usize>,
    /// The argument is `offset + scale * lane`.
    scale: i128,
    offset: i128,
}

impl Output {
    /// Adds the accumulators that a measure needs. Measures share equal ones.
    pub fn new(measure: &Measure, values: &[Value], graph: &mut Graph, accumulators: &mut Vec<Accumulator>) -> Output {
        let valid = |term: Option<usize>| values[term?].valid;
        let mask = graph.both(valid(measure.argument), valid(measure.filter));
        let number = measure.argument.map_or(Number::Undefined, |term| values[term].number);
        let (combine, Linear { node, range, scale, offset }) = match measure.kind {
            SlotKind::Ints(Fold::Sum) => (Combine::Sum, number.integer()),
            SlotKind::Ints(fold) => (Combine::Min, as_minimum(graph, number.integer(), fold)),
            SlotKind::Floats(Fold::Sum) => (Combine::FloatSum, Linear::of(graph.float(number), (0, 0))),
            SlotKind::Floats(fold) => {
                let floats = graph.float(number);
                let ordered = Linear::of(graph.op(Op::FloatOrder, &[floats], Kind::Wide), (0, 0));
                (Combine::Min, as_minimum(graph, ordered, fold))
            }
            _ => (Combine::Sum, Linear::constant(0)),
        };
        let mut position = |wanted: Accumulator| {
            accumulators.iter().position(|known| *known == wanted).unwrap_or_else(|| {
                accumulators.push(wanted);
                accumulators.len() - 1
            })
        };
        let lanes = node.map(|_| position(Accumulator { combine, node, range, mask }));
        Output { combine, count: position(Accumulator { mask, ..ROW_COUNT }), lanes, scale, offset }
    }

    fn update(&self, slot: &mut Slot, ids: &[u32], totals: &[Vec<i128>]) -> Result<()> {
        // A constant has the scale 0, so any accumulator serves as its lanes.
        let (counts, lanes) = (&totals[self.count], &totals[self.lanes.unwrap_or(self.count)]);
        let value = |lane: i128, rows: i128| lane.wrapping_mul(self.scale).wrapping_add(rows * self.offset);
        let (values, float) = (lanes.iter().map(|lane| value(*lane, 1) as i64), |bits: i64| f64::from_bits(bits.cast_unsigned()));
        let nulls = || Some(counts.iter().map(|count| *count > 0).collect::<NullBuffer>());
        let array: ArrayRef = match (&mut *slot, self.combine) {
            (Slot::Count(slot), _) => {
                ids.iter().zip(counts).for_each(|(id, count)| slot.0[*id as usize] += *count as i64);
                return Ok(());
            }
            (Slot::Ints(slot), Combine::Sum) => {
                let sums = lanes.iter().zip(counts).map(|(lane, count)| value(*lane, *count));
                return slot.add_sums(ids, sums, counts.iter().sum());
            }
            (Slot::Ints(_), _) => Arc::new(Int64Array::new(values.collect(), nulls())),
            (_, Combine::FloatSum) => Arc::new(Float64Array::from_iter_values(values.map(float))),
            _ => Arc::new(Float64Array::new(values.map(total_order).map(float).collect(), nulls())),
        };
        slot.update(&Ids::Many(ids), &[array])
    }
}

/// The same value in lanes whose minimum gives the wanted extreme.
fn as_minimum(graph: &mut Graph, value: Linear, fold: Fold) -> Linear {
    let Some(node) = value.node.filter(|_| (fold == Fold::Max) == (value.scale > 0)) else { return value };
    let (node, range) = (Some(graph.affine(node, -1, -1, Kind::Narrow)), (!value.range.1, !value.range.0));
    Linear { node, range, scale: -value.scale, offset: value.offset - value.scale }
}

/// The column of a key, from its digit in each group number.
pub(super) fn key_column(shape: &Shape, ty: DataType, digits: Vec<u32>) -> Result<ArrayRef> {
    let null = shape.cardinality() as u32 - 1;
    let nulls = shape.nullable.then(|| digits.iter().map(|digit| *digit != null).collect::<NullBuffer>());
    let digits: Vec<u32> = digits.into_iter().map(|digit| if shape.nullable && digit == null { 0 } else { digit }).collect();
    match &shape.entries {
        Some(entries) if *entries.data_type() == Arrow::Utf8View => {
            Ok(Arc::new(DictionaryArray::try_new(UInt32Array::new(digits.into(), nulls), entries.clone())?))
        }
        Some(entries) => gather(entries, &UInt32Array::new(digits.into(), nulls)),
        None if ty == DataType::Float64 => {
            Ok(Arc::new(Float64Array::new(digits.iter().map(|digit| shape.range.0 as f64 + f64::from(*digit)).collect(), nulls)))
        }
        None => from_i128(
            digits.iter().map(|digit| shape.offset + shape.scale * (shape.range.0 + i128::from(*digit))).collect(),
            nulls,
            ty,
        ),
    }
}

impl AggregateState {
    /// Adds the totals of some groups, which are listed per accumulator.
    pub(super) fn add_totals(&mut self, keys: &[ArrayRef], outputs: &[Output], totals: &[Vec<i128>]) -> Result<()> {
        self.check()?;
        let (plan, rows) = (self.plan.clone(), totals[0].len());
        let sets = self.finest().map_or_else(|| self.sets.clone(), |finest| vec![finest]);
        let of_sets = sets.iter().map(|set| plan.sets[*set].keys(keys, &plan.keys, rows));
        for keys in of_sets.chain(plan.sets.is_empty().then(|| keys.to_vec())) {
            self.used = true;
            if self.slots.is_empty() {
                // Asking for group numbers would replace a bitmap of keys with a larger index.
                self.insert_keys(&keys, rows)?;
                continue;
            }
            self.groups.assign(&keys, rows, &mut self.ids)?;
            for (slot, output) in self.slots.iter_mut().zip(outputs) {
                slot.resize(self.groups.len());
                output.update(slot, &self.ids, totals)?;
            }
        }
        self.rest.as_mut().map_or(Ok(()), |rest| rest.add_totals(keys, outputs, totals))
    }
}
