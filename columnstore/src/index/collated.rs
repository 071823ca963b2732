//! The summary of a collated column: zone maps of its collation keys, and its alphabet.

use arrow::array::{Array, StringViewArray};
use stoa_types::Collation;

use super::alphabet::Alphabet;
use super::summary::zones_of_bounds;
use super::zone::{Zone, encode_blocks};
use crate::BLOCK_ROWS;

/// The part that is in the footer.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CollatedSummary {
    pub(crate) collation: Collation,
    pub(crate) zone: Zone,
    /// The first rows with the least and with the greatest key; 0 if all are NULL.
    pub(crate) extremes: [u32; 2],
    pub(crate) alphabet: Alphabet,
}

/// A key and its first row.
type Extreme = (Vec<u8>, usize);

impl CollatedSummary {
    /// The summary, and the blob of the block zone maps.
    pub(crate) fn of(strings: &StringViewArray, collation: Collation) -> (CollatedSummary, Vec<u8>) {
        let (mut blocks, mut nulls, mut longest) = (vec![], vec![], 0);
        for first in (0..strings.len()).step_by(BLOCK_ROWS) {
            let all = first..strings.len().min(first + BLOCK_ROWS);
            let rows: Vec<usize> = all.clone().filter(|row| strings.is_valid(*row)).collect();
            let (mut bounds, mut at) = (None::<[Extreme; 2]>, 0);
            collation.for_each_key(rows.iter().map(|row| strings.value(*row)), |key| {
                let [min, max] = bounds.get_or_insert_with(|| [(key.to_vec(), rows[at]), (key.to_vec(), rows[at])]);
                let passed = if *key > max.0[..] { Some(max) } else { (*key < min.0[..]).then_some(min) };
                if let Some((bound, row)) = passed {
                    key.clone_into(bound);
                    *row = rows[at];
                }
                (at, longest) = (at + 1, key.len().max(longest));
            });
            blocks.push(bounds);
            nulls.push(all.len() - rows.len());
        }
        let least = blocks.iter().flatten().map(|[min, _]| min).min();
        let greatest = blocks.iter().flatten().rev().map(|[_, max]| max).max_by(|a, b| a.0.cmp(&b.0));
        let extremes = [least, greatest].map(|extreme| extreme.map_or(0, |(_, row)| *row as u32));
        let alphabet = Alphabet::of(strings, collation);
        let bounds = blocks.iter().map(|block| block.as_ref().map(|[min, max]| [&min.0[..], &max.0[..]]));
        let (zone, space, spans) =
            zones_of_bounds(bounds, &nulls, strings.len(), |length| alphabet.printable && longest <= length);
        let blob = if spans.len() > 1 { encode_blocks(&spans, &space) } else { Vec::new() };
        (CollatedSummary { collation, zone, extremes, alphabet }, blob)
    }
}
