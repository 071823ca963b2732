//! Compresses unsigned integers with zstd, one byte position at a time. This captures runs, cycles, skew and outliers alike.
//!
//! ```text
//! planes = (length:u32 frame)*        at most 8; frame i has byte i of every integer, and missing bytes are 0
//! ```

use stoa_kernels::{bitpack, elementwise};

use super::compressed::{compress, decompress_into};

/// Appends the planes of some integers.
pub(super) fn write(values: &[u64], out: &mut Vec<u8>) -> Result<(), String> {
    let width = bitpack::width_of(elementwise::fold(values, 0u64, |all, value| all | value));
    for shift in (0..width).step_by(8) {
        let frame = compress(&elementwise::map(values, move |value| (value >> shift) as u8))?;
        out.extend((frame.len() as u32).to_le_bytes());
        out.extend(frame);
    }
    Ok(())
}

/// The decompressed planes.
pub(super) struct Planes(Vec<Vec<u8>>);

impl Planes {
    /// Decompresses the planes of `count` integers.
    pub(super) fn open(mut stored: &[u8], count: usize) -> Result<Planes, String> {
        let mut planes = Vec::new();
        while let Some((length, rest)) = stored.split_first_chunk().filter(|_| planes.len() < 8) {
            let (frame, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or("byte plane out of bounds")?;
            let mut plane = vec![0; count];
            decompress_into(frame, &mut plane)?;
            planes.push(plane);
            stored = rest;
        }
        if stored.is_empty() { Ok(Planes(planes)) } else { Err("unexpected bytes after the byte planes".into()) }
    }

    /// Fills `out` with the integers from `first` on.
    pub(super) fn read(&self, first: usize, out: &mut [u64]) {
        let range = first..first + out.len();
        let Some((highest, lower)) = self.0.split_last() else { return out.fill(0) };
        elementwise::update_by(out, &highest[range.clone()], |_, byte| u64::from(byte));
        for plane in lower.iter().rev() {
            elementwise::update_by(out, &plane[range.clone()], |value, byte| value << 8 | u64::from(byte));
        }
    }
}
