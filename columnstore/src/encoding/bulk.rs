//! Filters that handle all blocks of a mask in one step.

use stoa_kernels::bitpack::Affine;
use stoa_kernels::{compare, mask, probe};

use super::body::{Body, FilterPlan};
use super::entries::{EntrySet, Shape};
use super::packed::PackedBlocks;
use super::residual::ResidualCondition;
use super::width::{PACKED, WORDS};

/// With at most one selected row in this many, gathering the rows is faster than comparing whole blocks.
const SPARSE_FOR_RANGES: usize = 256;
/// The same for lookups in a set.
const SPARSE_FOR_SETS: usize = 16;

/// Clears the bits of the rows that fail, or declines and returns false. The mask starts at a block and has no NULL rows.
pub(super) fn filter(body: &Body, plan: &FilterPlan, first_row: usize, mask: &mut [u64]) -> bool {
    match (body, plan) {
        (Body::BitPacked(body), FilterPlan::Residuals(condition)) => match condition {
            ResidualCondition::Range(low, high) => range(&body.blocks, first_row, (*low, *high), false, mask),
            ResidualCondition::NotEqual(value) => range(&body.blocks, first_row, (*value, *value), true, mask),
            _ if let Some((first, bits)) = condition.bitmap(&body.frame) => members(&body.blocks, first_row, first, bits, mask),
            _ if is_sparse(mask, SPARSE_FOR_SETS) => gathered(&body.blocks, first_row, mask, &|values, passes| {
                condition.decoded(&body.frame, values, passes);
            }),
            _ => return false,
        },
        (Body::BitPacked(body), FilterPlan::Entries(set)) => entries(&body.blocks, first_row, set, mask),
        (Body::Dictionary(body), FilterPlan::Entries(set)) => entries(&body.codes, first_row, set, mask),
        (Body::RunLength(body), FilterPlan::Entries(set)) => body.retain(set, first_row, mask),
        _ => return false,
    }
    true
}

/// Estimates the density from every eighth block.
pub(super) fn is_sparse(words: &[u64], one_in: usize) -> bool {
    let sample = || words.chunks(PACKED / 64).step_by(8);
    let limit = sample().map(<[u64]>::len).sum::<usize>() * 64 / one_in;
    sample().try_fold(limit, |left, block| left.checked_sub(mask::popcount(block))).is_some()
}

fn range(blocks: &PackedBlocks, first_row: usize, (low, high): (u64, u64), negated: bool, mask: &mut [u64]) {
    if !negated && is_sparse(mask, SPARSE_FOR_RANGES) {
        gathered(blocks, first_row, mask, &|values, passes| compare::range(values, low, high, passes));
    } else {
        blocks.retain_range(first_row / PACKED, (low, high), negated, mask);
    }
}

fn entries(codes: &PackedBlocks, first_row: usize, set: &EntrySet, mask: &mut [u64]) {
    match set.shape {
        Shape::Nothing => mask.fill(0),
        Shape::Everything => {}
        Shape::Range(low, high) => range(codes, first_row, (low, high), false, mask),
        Shape::Outside(low, high) => range(codes, first_row, (low, high), true, mask),
        Shape::Scattered => members(codes, first_row, 0, &set.bits, mask),
    }
}

/// Keeps the values in a set, whose first bit stands for the value `first`.
fn members(blocks: &PackedBlocks, first_row: usize, first: i128, set: &[u64], words: &mut [u64]) {
    // A small set is looked up in registers, as fast as values are compared.
    if is_sparse(words, if set.len() <= 4 { SPARSE_FOR_RANGES } else { SPARSE_FOR_SETS }) {
        return gathered(blocks, first_row, words, &|values, passes| probe::bitset_probe(values, first as i64, set, passes));
    }
    for (block, words) in (first_row / PACKED..).zip(words.chunks_mut(WORDS)).filter(|(_, words)| mask::any(words)) {
        if let Some(whole) = words.first_chunk_mut() {
            blocks.probe(block, first, set, whole);
        } else {
            let (mut padded, used) = ([0; WORDS], words.len());
            padded[..used].copy_from_slice(words);
            blocks.probe(block, first, set, &mut padded);
            words.copy_from_slice(&padded[..used]);
        }
    }
}

/// Clears the bits of the values that fail, in a mask of ones.
type Test<'a, T> = &'a dyn Fn(&[T], &mut [u64; PACKED / 64]);

/// Tests the values of the selected rows only.
fn gathered(blocks: &PackedBlocks, first_row: usize, words: &mut [u64], test: Test<'_, u64>) {
    let rows = words.len() * 64;
    retain_selected(words, &|selection, passes| {
        test(&blocks.read(first_row, rows, Some(selection), Affine::IDENTITY), passes);
    });
}

/// Tests the selected rows by their numbers, up to 1024 at a time.
pub(super) fn retain_selected(words: &mut [u64], test: Test<'_, u32>) {
    let mut selection = Vec::new();
    mask::to_selection(words, &mut selection);
    words.fill(0);
    for rows in selection.chunks(PACKED) {
        let mut passes = [u64::MAX; PACKED / 64];
        test(rows, &mut passes);
        for (rows, passes) in rows.chunks(64).zip(passes) {
            let mut rest = passes & mask::tail(rows.len());
            while rest != 0 {
                let row = rows[rest.trailing_zeros() as usize];
                words[row as usize / 64] |= 1 << (row % 64);
                rest &= rest - 1;
            }
        }
    }
}
