//! Kernel calls for timings and instruction counts. Each processes one block of rows, in the L1 cache.
//!
//! This crate depends only on the kernels, so that CI can afford a release build of it.

#![forbid(unsafe_code)]

use std::hint::black_box;
use stoa_kernels::bitpack::{self, BLOCK};
use stoa_kernels::lanes::{self, Combine, Kind, Lanes, Op, Positions, Records, Register};
use stoa_kernels::search::{Fingerprint, Marks};
use stoa_kernels::{Isa, compare, filter, grouped, hybrid, mask, probe, snappy};

/// Receives the name of a case and a function that runs it once at an instruction set level.
pub type Visitor<'a> = dyn FnMut(&str, &mut dyn FnMut(Isa)) + 'a;

/// Visits all cases.
pub fn visit(case: &mut Visitor<'_>) {
    bit_packing(case);
    selective_reads(case);
    comparisons(case);
    moves(case);
    aggregates(case);
    probes(case);
    join_keys(case);
    searches(case);
    fused_aggregates(case);
    parquet_pages(case);
}

/// Reproducible numbers (splitmix64).
struct Numbers(u64);

impl Numbers {
    fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn below(&mut self, limit: u64, count: usize) -> Vec<u64> {
        (0..count).map(|_| self.draw() % limit).collect()
    }

    /// A block's mask of about this share of rows.
    fn mask(&mut self, percent: u64) -> Vec<u64> {
        let mut mask = vec![0; BLOCK / 64];
        (0..BLOCK).filter(|_| self.draw() % 100 < percent).for_each(|row| mask[row / 64] |= 1 << (row % 64));
        mask
    }
}

fn packed(width: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    let values: Vec<u64> = (0..BLOCK).map(|_| 0).scan(Numbers(width as u64), |numbers, _: u64| Some(numbers.draw())).collect();
    bitpack::pack(&values, width, &mut bytes);
    bytes
}

fn bit_packing(case: &mut Visitor<'_>) {
    for width in [3, 12, 21] {
        let (bytes, mut out) = (packed(width), [0; BLOCK]);
        case(&format!("unpack/i32/{width}"), &mut |isa| bitpack::unpack_i32_with(isa, &bytes, width, 9, black_box(&mut out)));
    }
    for width in [7, 12, 24, 40] {
        let (bytes, mut out) = (packed(width), [0; BLOCK]);
        case(&format!("unpack/i64/{width}"), &mut |isa| bitpack::unpack_i64_with(isa, &bytes, width, 9, black_box(&mut out)));
    }
    for width in [3, 7, 12, 21, 40] {
        let (bytes, mut out, high) = (packed(width), [0; 16], 1 << (width - 1));
        case(&format!("compare_packed/{width}"), &mut |isa| {
            bitpack::compare_packed_with(isa, &bytes, width, 1, high, black_box(&mut out));
        });
    }
    for width in [3, 8, 11] {
        let (bytes, mut out, set) = (packed(width), [0; 16], Numbers(5).below(u64::MAX, 32));
        case(&format!("in_packed/{width}"), &mut |isa| {
            out.fill(u64::MAX);
            bitpack::in_packed_with(isa, &bytes, width, 0, &set, black_box(&mut out));
        });
    }
}

fn selective_reads(case: &mut Visitor<'_>) {
    let (bytes, directory) = (packed(21), bitpack::Directory::new(&[9], &[21]).expect("a valid width"));
    for step in [64, 3] {
        let rows: Vec<u32> = (0..BLOCK as u32).step_by(step).collect();
        case(&format!("read_packed/1_in_{step}"), &mut |isa| {
            black_box(directory.over_with(isa, &bytes).read::<i64>(0, BLOCK, Some(&rows), bitpack::Affine::IDENTITY));
        });
    }
    let ends: Vec<u32> = (8..=BLOCK as u32).step_by(8).collect();
    let runs = stoa_kernels::runs::RunStarts::new(&ends).expect("short runs");
    let (passing, mut out) = (Numbers(1).mask(50), [u64::MAX; BLOCK / 64]);
    case("retain_runs", &mut |isa| runs.retain_with(isa, &passing, 0, black_box(&mut out)));
}

/// Strings of 16 bytes.
fn searches(case: &mut Visitor<'_>) {
    let text: Vec<u8> = Numbers(6).below(256, 16 * BLOCK).into_iter().map(|byte| byte as u8).collect();
    let (mut marks, fingerprint) = (Marks::default(), Fingerprint::default());
    case("search/needle", &mut |isa| assert!(marks.find_needle_with(isa, &text, black_box(&text[100..108]))));
    case("search/fingerprint", &mut |isa| assert!(!marks.find_fingerprint_with(isa, &text, black_box(&fingerprint))));
}

fn comparisons(case: &mut Visitor<'_>) {
    let mut out = [0; BLOCK / 64];
    let wide: Vec<i64> = Numbers(1).below(1000, BLOCK).into_iter().map(u64::cast_signed).collect();
    case("range/i64", &mut |isa| compare::range_with(isa, &wide, 100, 500, black_box(&mut out)));
    let narrow: Vec<i32> = wide.iter().map(|value| *value as i32).collect();
    case("range/i32", &mut |isa| compare::range_with(isa, &narrow, 100, 500, black_box(&mut out)));
    let bytes: Vec<u8> = wide.iter().map(|value| *value as u8).collect();
    case("range/u8", &mut |isa| compare::range_with(isa, &bytes, 100, 200, black_box(&mut out)));
}

fn moves(case: &mut Visitor<'_>) {
    for percent in [2, 50, 98] {
        let (bits, mut out) = (Numbers(percent).mask(percent), Vec::with_capacity(2 * BLOCK));
        case(&format!("to_selection/{percent}%"), &mut |isa| {
            out.clear();
            mask::to_selection_with(isa, &bits, black_box(&mut out));
        });
    }
    let values = Numbers(2).below(u64::MAX, BLOCK);
    macro_rules! width {
        ($type:ty) => {
            let narrow: Vec<$type> = values.iter().map(|value| *value as $type).collect();
            for percent in [2, 50, 98] {
                let (bits, mut out) = (Numbers(percent).mask(percent), Vec::with_capacity(2 * BLOCK));
                case(&format!("filter/{}/{percent}%", stringify!($type)), &mut |isa| {
                    out.clear();
                    filter::filter_with(isa, &narrow, &bits, black_box(&mut out));
                });
            }
        };
    }
    width!(u8);
    width!(u16);
    width!(u32);
    width!(u64);
    width!(u128);
}

fn aggregates(case: &mut Visitor<'_>) {
    let values: Vec<i64> = Numbers(3).below(1 << 40, BLOCK).into_iter().map(u64::cast_signed).collect();
    let half = Numbers(50).mask(50);
    for count in [4, 8, 25, 200] {
        let groups: Vec<u8> = Numbers(4).below(count, BLOCK).into_iter().map(|group| group as u8).collect();
        let mut sums = vec![0i64; count as usize];
        case(&format!("grouped_sum/{count}"), &mut |isa| {
            grouped::wrapping_sum_with(isa, &groups, &values, None, black_box(&mut sums));
        });
        let wide: Vec<u32> = groups.iter().map(|group| u32::from(*group)).collect();
        // Numbers of this width go into registers where they can.
        case(&format!("grouped_sum/{count}/u32"), &mut |isa| {
            grouped::wrapping_sum_with(isa, &wide, &values, None, black_box(&mut sums));
        });
        case(&format!("grouped_sum/{count}/mask"), &mut |isa| {
            grouped::wrapping_sum_with(isa, &groups, &values, Some(&half), black_box(&mut sums));
        });
    }
}

fn probes(case: &mut Visitor<'_>) {
    let keys: Vec<i64> = Numbers(7).below(100_000, BLOCK).into_iter().map(u64::cast_signed).collect();
    let bits = Numbers(8).below(u64::MAX, 100_000 / 64 + 1);
    for percent in [2, 100] {
        let before = Numbers(percent).mask(percent);
        case(&format!("bitset_probe/{percent}%"), &mut |isa| {
            let mut mask = before.clone();
            probe::bitset_probe_with(isa, &keys, 0, &bits, black_box(&mut mask));
        });
    }
}

fn join_keys(case: &mut Visitor<'_>) {
    let (mut sorted, mut out, set) = (vec![], [0; 16], Numbers(5).below(u64::MAX, 32));
    bitpack::pack(&(0..BLOCK as u64).collect::<Vec<_>>(), 11, &mut sorted);
    case("in_packed/sorted", &mut |isa| {
        out.fill(u64::MAX);
        bitpack::in_packed_with(isa, &sorted, 11, 0, &set, black_box(&mut out));
    });
    let (codes, mut found) = (Numbers(7).below(1 << 24, BLOCK), [0; BLOCK]);
    let buckets = stoa_kernels::buckets::Buckets::new(&codes, 1 << 24).expect("evenly spread codes");
    case("locate_in_buckets", &mut |isa| {
        found.copy_from_slice(&codes);
        buckets.locate_with(isa, black_box(&mut found));
    });
}

fn fused_aggregates(case: &mut Visitor<'_>) {
    let mut numbers = Numbers(9);
    let groups = Register::Narrow(Box::new(Lanes(std::array::from_fn(|_| (numbers.draw() % 6) as i32))));
    let (mut values, mut positions) = (Register::new(Kind::Wide), Positions::new(6));
    case("lanes/product", &mut |isa| lanes::apply(isa, Op::Product(1, 100), [&groups; 2], black_box(&mut values), BLOCK));
    let mask = std::array::from_fn(|_| numbers.draw());
    positions.locate(Isa::Scalar, &groups, &mask, BLOCK);
    case("lanes/locate", &mut |isa| black_box(&mut positions).locate(isa, &groups, &mask, BLOCK));
    for words in [1, 2, 4] {
        let mut records = Records::new(Combine::Sum, words, &positions);
        case(&format!("lanes/sum/{words}"), &mut |isa| black_box(&mut records).update(isa, &positions, [&values; 4]));
    }
}

fn parquet_pages(case: &mut Visitor<'_>) {
    // The header of one bit-packed run of 128 groups, and random values.
    let (run, mut out) = ([vec![0x81, 0x02], packed(12)].concat(), Vec::with_capacity(2 * BLOCK));
    case("parquet/hybrid", &mut |isa| {
        out.clear();
        assert!(
            hybrid::Cursor::new(12).and_then(|mut cursor| cursor.read_with(isa, &run, 0..BLOCK, black_box(&mut out))).is_some()
        );
    });
    // The size and a literal of 8 bytes. Each further integer is a literal of 2 bytes and a copy of 6.
    let mut block = vec![0x80, 0x40, 7 << 2, 0, 0, 0, 0, 0, 0, 0, 0];
    block.extend((1..BLOCK).flat_map(|value| [1 << 2, value as u8, (value >> 8) as u8, (2 << 2) | 1, 8]));
    case("parquet/snappy", &mut |isa| assert!(black_box(snappy::decompress_with(isa, &block, 8 * BLOCK)).is_some()));
}
