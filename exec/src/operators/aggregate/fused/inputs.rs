//! The inputs of a program for some rows: their shapes, and how their blocks are loaded into registers.

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::buffer::ScalarBuffer;
use arrow::datatypes::{DataType as Arrow, Date32Type, Float64Type, Int8Type, Int16Type, Int32Type, UInt32Type};
use stoa_columnstore::encoding::{CodeMapping, PackedCodes};
use stoa_columnstore::{BLOCK_ROWS, Column, Datum};
use stoa_functions::masks::{flags_of, or_else, words_of};
use stoa_kernels::divide::Divisor;
use stoa_kernels::elementwise;
use stoa_kernels::lanes::{Kind, Mask, Register, look_up};

use super::terms::{Input, Role};
use crate::Batch;
use crate::expression::bounds::{self, Range};
use crate::expression::{Evaluated, Ints, same};

/// Dictionaries up to this size are compared by value, so that a program can outlive a segment.
const COMPARED_ENTRIES: usize = 1024;
/// Integer dictionaries up to this size are converted to lanes for each morsel.
const LOOKED_UP_ENTRIES: usize = 2048;

/// What a program assumes about an input. A lane stands for `offset + scale * lane`, or for an entry of a dictionary.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    /// The lanes of the rows that are not NULL.
    pub range: Range,
    pub scale: i128,
    pub offset: i128,
    pub entries: Option<ArrayRef>,
    pub nullable: bool,
    /// The range is that of one batch.
    is_measured: bool,
}

impl Shape {
    fn of(range: Range) -> Shape {
        Shape { range, scale: 1, offset: 0, entries: None, nullable: false, is_measured: false }
    }

    fn of_entries(entries: &ArrayRef) -> Shape {
        Shape { entries: Some(entries.clone()), ..Shape::of((0, entries.len().max(1) as i128 - 1)) }
    }

    /// The number of values, with NULL.
    pub fn cardinality(&self) -> usize {
        usize::try_from(self.range.1 - self.range.0 + 1 + i128::from(self.nullable)).unwrap_or(usize::MAX)
    }

    fn has_same_mapping(&self, other: &Shape) -> bool {
        match (&self.entries, &other.entries) {
            (Some(own), Some(other)) => same(own, other) || own.len() <= COMPARED_ENTRIES && own == other,
            (None, None) => (self.scale, self.offset) == (other.scale, other.offset),
            _ => false,
        }
    }

    /// Whether a program for this shape is right for another one. It then adopts the other's dictionary, to compare by pointer next time.
    pub fn admits(&mut self, other: &Shape) -> bool {
        let covers =
            bounds::within(other.range, self.range) && (self.nullable || !other.nullable) && self.has_same_mapping(other);
        if covers {
            self.entries.clone_from(&other.entries);
        }
        covers
    }

    /// Grows to cover an earlier shape. Measured ranges grow geometrically, which bounds the number of compilations.
    pub fn include(&mut self, earlier: &Shape) {
        if !self.has_same_mapping(earlier) {
            return;
        }
        self.nullable |= earlier.nullable;
        if self.is_measured {
            let (low, high) = bounds::union(self.range, earlier.range);
            let slack = |has_grown: bool| if has_grown { (high - low) / 4 } else { 0 };
            let floor = if low < 0 { i64::MIN.into() } else { 0 };
            self.range =
                ((low - slack(low < earlier.range.0)).max(floor), (high + slack(high > earlier.range.1)).min(i64::MAX.into()));
        }
    }
}

#[derive(Clone)]
enum Values<'a> {
    None,
    /// With the lane of each code, if that is not the code itself.
    Packed(&'a Column, PackedCodes<'a>, Option<ScalarBuffer<i32>>),
    Narrow(ScalarBuffer<i32>),
    Wide(ScalarBuffer<i64>),
}

/// An input for some consecutive blocks.
#[derive(Clone)]
pub(super) struct Operand<'a> {
    pub shape: Shape,
    values: Values<'a>,
    /// The decoded rows that are not NULL, or that pass a condition. `None` is all.
    valid: Option<Vec<u64>>,
    /// The result of the evaluator, for other inputs with the same expression.
    pub source: Option<ArrayRef>,
}

/// The position of a block.
#[derive(Clone, Copy)]
pub(super) struct Block {
    pub in_segment: usize,
    pub in_batch: usize,
}

impl<'a> Operand<'a> {
    /// A stored column, if its codes fit narrow lanes and can stand for its values.
    pub fn packed(input: &Input, columns: &[&'a Column]) -> Option<Operand<'a>> {
        let column = columns[input.expression.column()?];
        let codes = column.encoded().lazy_codes()?;
        let mut table = None;
        let shape = match (codes.mapping, input.role, &column.zone().max) {
            (CodeMapping::Entries(entries), Role::Key, _) => Shape::of_entries(entries),
            (CodeMapping::Entries(entries), Role::Integer, _) if entries.len() <= LOOKED_UP_ENTRIES => {
                let (ints, (low, high)) = Ints::measured(&Evaluated::Array(entries.clone()))?;
                let last = i32::try_from(high - low).ok()?;
                let mut lanes = elementwise::map(ints.all(), |value| (value - low as i64) as i32);
                lanes.resize(lanes.len().next_power_of_two().max(8), 0);
                table = Some(lanes.into());
                Shape { offset: low, ..Shape::of((0, last.into())) }
            }
            (CodeMapping::Linear { base, step }, Role::Key | Role::Integer, Some(Datum::Int(max))) if base <= *max => {
                bounds::of_type(input.expression.data_type())?;
                let last = i32::try_from(max.checked_sub(base)? / i128::from(step)).ok()?;
                Shape { scale: step.into(), offset: base, ..Shape::of((0, last.into())) }
            }
            _ => return None,
        };
        let shape = Shape { nullable: column.encoded().null_count() > 0, ..shape };
        Some(Operand { shape, values: Values::Packed(column, codes, table), valid: None, source: None })
    }

    /// The operand for some rows of its segment, after their pages are verified.
    pub fn verified(&self, first_row: usize, rows: usize) -> Option<Operand<'a>> {
        match &self.values {
            Values::Packed(_, codes, _) if !codes.load(first_row, rows) => None,
            _ => Some(self.clone()),
        }
    }

    /// The rows that pass a condition.
    pub fn condition(passing: Vec<u64>) -> Operand<'a> {
        Operand { shape: Shape { nullable: true, ..Shape::of((0, 0)) }, values: Values::None, valid: Some(passing), source: None }
    }

    /// Evaluates an input. An error declines: it may stem from a filtered row, and otherwise the general path reports it.
    pub fn evaluated(input: &Input, batch: &Batch) -> Option<Operand<'a>> {
        if input.role == Role::Condition {
            return Some(Operand::condition(words_of(input.expression.filter(batch).ok()?.values())));
        }
        Operand::of_array(input, input.expression.evaluate(batch).ok()?)
    }

    /// The values of a key or a number.
    pub fn of_array(input: &Input, array: ArrayRef) -> Option<Operand<'a>> {
        let (shape, values, nulls) = match (input.role, array.as_dictionary_opt::<UInt32Type>()) {
            (Role::Key, Some(coded)) => {
                let codes = coded.keys().values().inner().clone();
                (Shape::of_entries(coded.values()), Values::Narrow(codes.into()), coded.nulls().cloned())
            }
            (Role::Float, _) => {
                let bits = array.as_primitive_opt::<Float64Type>()?.values().inner().clone();
                (Shape::of((0, 0)), Values::Wide(bits.into()), array.logical_nulls())
            }
            _ => {
                let (shape, values) = match (input.role, array.as_primitive_opt::<Float64Type>(), input.expression.step()) {
                    (Role::Key, Some(floats), _) => integral(floats)?,
                    (Role::Key, None, step @ 2..) => in_steps(integers(input, &array)?, step)?,
                    _ => integers(input, &array)?,
                };
                (shape, values, array.logical_nulls())
            }
        };
        let valid = nulls.filter(|nulls| nulls.null_count() > 0).map(|nulls| words_of(nulls.inner()));
        Some(Operand { shape: Shape { nullable: valid.is_some(), ..shape }, values, valid, source: Some(array) })
    }

    /// Loads the values of a block, truncated to the lanes of the register. A mask register gets the validity.
    pub fn load(&self, block: Block, out: &mut Register) {
        let first = block.in_batch * BLOCK_ROWS;
        match (&self.values, out) {
            (Values::Packed(column, ..), Register::Mask(out)) => column.encoded().validity(block.in_segment, out),
            (_, Register::Mask(out)) => **out = self.valid.as_ref().map_or([u64::MAX; _], |all| block_mask(all, block.in_batch)),
            (Values::Packed(_, codes, table), Register::Narrow(out)) => {
                codes.unpack(block.in_segment, &mut out.0);
                if let Some(table) = table {
                    look_up(stoa_kernels::isa(), table, out);
                }
            }
            // The program was compiled for a segment with a wider range.
            (Values::Packed(..), Register::Wide(out)) => {
                let mut narrow = Register::new(Kind::Narrow);
                self.load(block, &mut narrow);
                if let Register::Narrow(narrow) = narrow {
                    convert(&narrow.0, &mut out.0, i64::from);
                }
            }
            (Values::Narrow(values), Register::Narrow(out)) => convert(&values[first..], &mut out.0, |value| value),
            (Values::Narrow(values), Register::Wide(out)) => convert(&values[first..], &mut out.0, i64::from),
            (Values::Wide(values), Register::Narrow(out)) => convert(&values[first..], &mut out.0, |value| value as i32),
            (Values::Wide(values), Register::Wide(out)) => convert(&values[first..], &mut out.0, |value| value),
            (Values::None, _) | (_, Register::Empty) => {}
        }
    }
}

/// The integers of an array, in the range that the bounds of the input give, or else in their measured range.
fn integers<'a>(input: &Input, array: &ArrayRef) -> Option<(Shape, Values<'a>)> {
    let limits = bounds::of_type(input.expression.data_type())?;
    let is_useful = |range: &Range| range.0 <= range.1 && bounds::fits_i64(*range) && *range != limits;
    let known = if limits == (0, 1) { Some(limits) } else { input.expression.bounds().range.filter(is_useful) };
    let measured = |range: Range| Shape { is_measured: true, ..Shape::of(range) };
    let narrow: Option<ScalarBuffer<i32>> = match array.data_type() {
        Arrow::Boolean => Some(elementwise::map(&flags_of(array.as_boolean().values()), i32::from).into()),
        Arrow::Int8 => Some(elementwise::map(array.as_primitive::<Int8Type>().values(), i32::from).into()),
        Arrow::Int16 => Some(elementwise::map(array.as_primitive::<Int16Type>().values(), i32::from).into()),
        Arrow::Int32 => Some(array.as_primitive::<Int32Type>().values().clone()),
        Arrow::Date32 => Some(array.as_primitive::<Date32Type>().values().clone()),
        _ => None,
    };
    if let Some(values) = narrow {
        let extremes = || elementwise::extremes(&values).map(|(low, high)| measured((low.into(), high.into())));
        return Some((known.map(Shape::of).or_else(extremes)?, Values::Narrow(values)));
    }
    let value = Evaluated::Array(array.clone());
    let (ints, shape) = match known {
        Some(range) => (Ints::<i64>::of(&value).ok()?, Shape::of(range)),
        None => Ints::measured(&value).map(|(ints, range)| (ints, measured(range)))?,
    };
    Some((shape, Values::Wide(ints.into_buffer())))
}

/// Doubles that are all small integers, such as the bins of a histogram.
fn integral<'a>(floats: &Float64Array) -> Option<(Shape, Values<'a>)> {
    /// Adding it leaves the nearest integer in the low bits.
    const ROUNDER: f64 = (3u64 << 51) as f64;
    let (floats, integer) = (or_else(floats.values(), floats.nulls(), 0.0), |value: f64| (value + ROUNDER).to_bits() as i32);
    let differences = elementwise::fold(&floats, 0, |bits, value| bits | (f64::from(integer(value)).to_bits() ^ value.to_bits()));
    let values = (differences == 0).then(|| elementwise::map(&floats, integer))?;
    let (low, high) = elementwise::extremes(&values)?;
    Some((Shape { is_measured: true, ..Shape::of((low.into(), high.into())) }, Values::Narrow(values.into())))
}

/// Integers that are a multiple of `step` apart, such as truncated timestamps, as consecutive numbers.
fn in_steps<'a>((shape, values): (Shape, Values<'_>), step: i64) -> Option<(Shape, Values<'a>)> {
    let (Values::Wide(values), (low, high), scale) = (values, shape.range, i128::from(step)) else { return None };
    let shape = Shape { range: (low.div_euclid(scale), high.div_euclid(scale)), scale, offset: low.rem_euclid(scale), ..shape };
    Some((shape, Values::Wide(Divisor::new(step)?.floors(&values).into())))
}

#[inline]
fn convert<A: Copy, B: Copy>(values: &[A], out: &mut [B; BLOCK_ROWS], function: impl Fn(A) -> B) {
    let rows = values.len().min(BLOCK_ROWS);
    elementwise::update_by(&mut out[..rows], &values[..rows], |_, value| function(value));
}

/// One block of a mask, padded with zeros.
#[inline]
pub(super) fn block_mask(words: &[u64], block: usize) -> Mask {
    let words = &words[block * BLOCK_ROWS / 64..];
    words.first_chunk().copied().unwrap_or_else(|| std::array::from_fn(|at| words.get(at).copied().unwrap_or(0)))
}
