//! Coalesces the byte ranges of a scan into requests.

use std::ops::Range;

/// A gap up to this size costs less than another request.
const SMALL_GAP: u64 = 64 << 10;
/// A gap up to this size is fetched too, unless it is larger than the range that follows it.
const LARGE_GAP: u64 = 1 << 20;

/// Sorted, disjoint ranges that cover the given ones. Only a single given range, or overlapping ones, can exceed `most_bytes`.
pub(super) fn coalesce(mut ranges: Vec<Range<u64>>, most_bytes: u64) -> Vec<Range<u64>> {
    ranges.retain(|range| !range.is_empty());
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, merged| {
        let is_near = |gap: u64| gap <= (next.end - next.start).clamp(SMALL_GAP, LARGE_GAP);
        let merges = next.start.checked_sub(merged.end).is_none_or(|gap| is_near(gap) && next.end - merged.start <= most_bytes);
        if merges {
            merged.end = merged.end.max(next.end);
        }
        merges
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_and_sizes_are_bounded() {
        let kib = |ranges: &[Range<u64>]| ranges.iter().map(|range| range.start << 10..range.end << 10).collect::<Vec<_>>();
        let given = kib(&[70..80, 0..10, 75..78, 200..210, 500..900, 900..5000, 7000..9000, 9999..9999]);
        assert_eq!(coalesce(given, 4 << 20), kib(&[0..80, 200..900, 900..5000, 7000..9000]));
    }
}
