//! Tests of 16 bytes at once, against loops over single bytes.

use stoa_kernels::internal::bytes::{self, Chunk, scalar};

use crate::{Numbers, mask_of};

/// Bytes next to those at which a carry or a sign could leak into a neighbour.
const EDGES: [u8; 12] = [0, 1, 0x1f, 0x20, b'"', b'#', b',', 0x7f, 0x80, 0x81, 0xa2, 0xff];

#[test]
fn chunks_give_one_bit_per_byte() {
    let mut numbers = Numbers(1);
    let mut draw = || EDGES[numbers.draw() as usize % EDGES.len()];
    for _ in 0..5000 {
        let chunk: Chunk = std::array::from_fn(|_| draw());
        let (wanted, limit) = ([draw(), draw(), draw()], draw().clamp(1, 128));
        let equal = mask_of(chunk.iter().map(|byte| wanted.contains(byte)))[0] as u16;
        assert_eq!([bytes::equal(&chunk, wanted), scalar::equal(&chunk, wanted)], [equal; 2], "{wanted:?} in {chunk:?}");
        let below = mask_of(chunk.iter().map(|byte| *byte < limit))[0] as u16;
        assert_eq!([bytes::below(&chunk, limit), scalar::below(&chunk, limit)], [below; 2], "{limit} in {chunk:?}");
    }
}

#[test]
fn a_byte_is_found_at_every_position_but_not_in_the_padding() {
    for length in 0..70 {
        for at in 0..=length {
            let text: Vec<u8> = (0..length).map(|position| u8::from(position < at)).collect();
            assert_eq!(bytes::find(&text, |chunk| bytes::equal(chunk, [0])), (at < length).then_some(at));
        }
    }
}

#[test]
fn every_byte_is_compared() {
    for length in 0..40 {
        let zeros = vec![0; length];
        assert!(bytes::same(&zeros, &zeros) && !bytes::same(&zeros, &vec![0; length + 1]));
        for at in 0..length {
            let mut other = zeros.clone();
            other[at] = 1;
            assert!(!bytes::same(&zeros, &other), "{at} of {length}");
        }
    }
}
