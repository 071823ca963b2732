//! Snappy blocks of random elements, whose content is built one byte at a time.

use stoa_kernels::snappy::decompress_with;

use crate::{Numbers, levels};

struct Block {
    numbers: Numbers,
    elements: Vec<u8>,
    content: Vec<u8>,
}

impl Block {
    fn up_to(&mut self, most: usize) -> usize {
        self.numbers.draw() as usize % most + 1
    }

    fn literal(&mut self, length: usize) {
        let [low, high] = (length as u16 - 1).to_le_bytes();
        self.elements.extend(if length <= 60 { vec![low * 4] } else { vec![61 * 4, low, high] });
        let bytes: Vec<u8> = (0..length).map(|_| self.numbers.draw() as u8).collect();
        self.elements.extend(&bytes);
        self.content.extend(bytes);
    }

    fn copy(&mut self, length: usize, offset: usize) {
        let offset = offset.min(self.content.len());
        let ([low, high], length) = ((offset as u16).to_le_bytes(), length as u8);
        let encoded = match self.up_to(20) {
            1 => vec![(length - 1) * 4 + 3, low, high, 0, 0],
            5.. if (4..12).contains(&length) && high < 8 => vec![high * 32 + (length - 4) * 4 + 1, low],
            _ => vec![(length - 1) * 4 + 2, low, high],
        };
        self.elements.extend(encoded);
        for _ in 0..length {
            self.content.push(self.content[self.content.len() - offset]);
        }
    }
}

/// A block and its content.
fn block(seed: u64) -> (Vec<u8>, Vec<u8>) {
    let mut block = Block { numbers: Numbers(seed), elements: vec![], content: vec![] };
    block.literal(1);
    for _ in 0..seed % 20 {
        let (kind, reach) = (block.up_to(6), [20, 80, 5000][block.up_to(3) - 1]);
        for _ in 0..block.up_to(40) {
            let (short, long, offset) = (block.up_to(5), block.up_to(64), block.up_to(reach));
            match kind {
                1 => block.literal(long * short),
                2 => block.copy(long, offset),
                3 => block.copy(1, offset),
                _ => {
                    let (short, offset) = if kind == 4 { (1, 8) } else { (short, offset) };
                    block.literal(short);
                    block.copy(8 - short, offset);
                }
            }
        }
    }
    let size = block.content.len();
    ([vec![size as u8 | 0x80, (size >> 7) as u8 | 0x80, (size >> 14) as u8], block.elements].concat(), block.content)
}

#[test]
fn blocks_decompress_and_damage_is_contained() {
    for seed in 0..300 {
        let ((mut bytes, content), mut numbers) = (block(seed), Numbers(seed));
        for isa in levels() {
            assert_eq!(decompress_with(isa, &bytes, content.len()).as_ref(), Some(&content), "seed {seed}");
            assert_eq!(decompress_with(isa, &bytes, content.len() + 1), None);
            assert_eq!(decompress_with(isa, &bytes[..bytes.len() - 1], content.len()), None);
            assert_eq!(decompress_with(isa, &[&bytes[..], &bytes[3..]].concat(), content.len()), None);
        }
        for _ in 0..8 {
            let at = numbers.draw() as usize % bytes.len();
            bytes[at] = numbers.draw() as u8;
            let results: Vec<_> = levels().map(|isa| decompress_with(isa, &bytes, content.len())).collect();
            assert!(results.iter().all(|result| *result == results[0]), "seed {seed}");
        }
    }
}

#[test]
fn copies_from_outside_the_output_are_refused() {
    for (offset, isa) in [0, 1, 2, 8, 200].into_iter().flat_map(|offset| levels().map(move |isa| (offset, isa))) {
        let bytes = [&[0x88, 0x04, 0, 42, 0x0d, offset][..], &[0; 1024]].concat();
        assert_eq!(decompress_with(isa, &bytes, 520).is_some(), offset == 1);
    }
}

#[test]
fn many_long_elements_decompress_with_wide_moves() {
    let mut block = Block { numbers: Numbers(1), elements: vec![], content: vec![] };
    for _ in 0..1000 {
        let (literal, copy, offset) = (block.up_to(40), block.up_to(40), 8 + block.up_to(80));
        block.literal(literal);
        block.copy(copy, offset);
    }
    for isa in levels() {
        let mut out = vec![];
        assert_eq!(stoa_kernels::snappy::append(isa, &block.elements, &mut out, block.content.len()), Some(block.elements.len()));
        assert_eq!(out, block.content);
    }
}
