//! Packs the accumulators of a group into 64-bit words, so that one addition updates several sums and counts.

use std::cmp::Reverse;

use stoa_kernels::lanes::{Combine, Kind, Op};

use super::lowering::Graph;
use crate::expression::bounds::{self, Range};

/// A sum, minimum or count per group.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Accumulator {
    pub combine: Combine,
    /// `None` counts rows.
    pub node: Option<usize>,
    /// The lanes of an integer sum.
    pub range: Range,
    /// The rows that take part. `None` is all.
    pub mask: Option<usize>,
}

/// Some bits of a word. Their part of the accumulator is `(bits + bias * rows of the group) << weight`.
#[derive(Clone, Copy, Debug)]
pub(super) struct BitField {
    pub accumulator: usize,
    node: Option<usize>,
    shift: u32,
    /// A field of 64 bits is signed.
    bits: u32,
    bias: i64,
    weight: u32,
}

impl BitField {
    #[inline]
    pub fn read(&self, word: i64, rows: i64) -> i128 {
        let own = (word >> self.shift) & (u64::MAX >> (64 - self.bits)).cast_signed();
        (i128::from(own) + i128::from(self.bias) * i128::from(rows)) << self.weight
    }
}

/// A word of a record, and the wide node that each row contributes to it.
pub(super) struct Word {
    pub combine: Combine,
    pub node: usize,
    pub fields: Vec<BitField>,
}

/// The words of a record, ordered by their operation. They hold the totals of fewer than `2^headroom` rows, for a headroom up to 31.
pub(super) fn pack(graph: &mut Graph, accumulators: &[Accumulator], headroom: u32) -> Vec<Word> {
    let of = |combine: Combine| accumulators.iter().enumerate().filter(move |(_, own)| own.combine == combine);
    let mut fields: Vec<BitField> = of(Combine::Sum).flat_map(|(at, sum)| sum_fields(graph, at, sum, headroom)).collect();
    // First fit, decreasing. The row count is last, so that a word starts with a node if it has one.
    fields.sort_by_key(|field| (field.node.is_none(), Reverse(field.bits)));
    let mut packed: Vec<(u32, Vec<BitField>)> = vec![];
    for field in fields {
        match packed.iter_mut().find(|(used, _)| used + field.bits <= 64) {
            Some((used, word)) => {
                word.push(BitField { shift: *used, ..field });
                *used += field.bits;
            }
            None => packed.push((field.bits, vec![field])),
        }
    }
    let mut words: Vec<Word> = packed.into_iter().map(|(_, fields)| sum_word(graph, fields, headroom)).collect();
    for (accumulator, &Accumulator { combine, node, mask, .. }) in of(Combine::FloatSum).chain(of(Combine::Min)) {
        let node = match (node, mask) {
            (Some(node), Some(mask)) => graph.op(Op::Keep(combine.identity()), &[node, mask], Kind::Wide),
            (Some(node), None) => graph.affine(node, 1, 0, Kind::Wide),
            (None, _) => continue,
        };
        let field = BitField { accumulator, node: Some(node), shift: 0, bits: 64, bias: 0, weight: 0 };
        words.push(Word { combine, node, fields: vec![field] });
    }
    words
}

/// The field of a sum, or one for each half of its values if a word would overflow.
fn sum_fields(graph: &mut Graph, accumulator: usize, sum: &Accumulator, headroom: u32) -> Vec<BitField> {
    let field = |node: Option<usize>, (low, high): Range, weight: u32| {
        let most = (high - low).max(1) * ((1 << headroom) - 1);
        BitField { accumulator, node, shift: 0, bits: most.ilog2() + 1, bias: low as i64, weight }
    };
    let (node, range) = match (sum.node, sum.mask) {
        (None, None) => return vec![field(None, (0, 1), 0)],
        (None, Some(mask)) => (graph.op(Op::Flags, &[mask], Kind::Narrow), (0, 1)),
        (Some(node), None) => (node, sum.range),
        (Some(node), Some(mask)) => (graph.op(Op::Keep(0), &[node, mask], Kind::Narrow), bounds::union(sum.range, (0, 0))),
    };
    let whole = field(Some(node), range, 0);
    if whole.bits < 64 {
        return vec![whole];
    }
    let [high, low] = [Op::High, Op::Low].map(|half| Some(graph.op(half, &[node], Kind::Wide)));
    vec![field(high, (range.0 >> 32, range.1 >> 32), 32), field(low, (0, u32::MAX.into()), 0)]
}

fn sum_word(graph: &mut Graph, mut fields: Vec<BitField>, headroom: u32) -> Word {
    if let [only] = &mut fields[..]
        && only.bits < 63
        && only.bias.unsigned_abs() < 1 << (62 - headroom)
    {
        // A signed sum needs no bias, which saves a pass over a wide node.
        (only.bits, only.bias) = (64, 0);
    }
    let constant_of = |field: &BitField| (if field.node.is_some() { field.bias.wrapping_neg() } else { 1 }) << field.shift;
    let mut constant = fields.iter().map(constant_of).fold(0, i64::wrapping_add);
    let mut nodes = fields.iter().filter_map(|field| Some((field.node?, field.shift)));
    let node = match nodes.next() {
        None => graph.op(Op::Fill(constant), &[], Kind::Wide),
        Some((first, _)) => {
            let all = nodes.fold(first, |lower, (node, shift)| {
                graph.op(Op::MulAdd(1 << shift, std::mem::take(&mut constant)), &[lower, node], Kind::Wide)
            });
            graph.affine(all, 1, constant, Kind::Wide)
        }
    };
    Word { combine: Combine::Sum, node, fields }
}
