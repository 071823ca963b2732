//! Strings that are UUIDs in canonical form, as 16 bytes each. The bytes have the order of the text.
//!
//! ```text
//! uuid = [[u8; 16]; rows]              zeros for NULL
//! ```

use std::ops::Range;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::buffer::Buffer;
use stoa_kernels::elementwise;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::condition::{BytesCondition, IntCondition};
use super::layout::Reader;
use super::text::Slices;
use super::width::{PACKED, WORDS};

const TEXT: usize = Hyphenated::LENGTH;

/// A column of UUIDs.
#[derive(Debug)]
pub(super) struct Uuids(Buffer);

/// Accepts only the text that a read restores.
fn parse(text: &[u8]) -> Option<[u8; 16]> {
    let is_canonical = text.len() == TEXT && !text.iter().any(u8::is_ascii_uppercase);
    Uuid::try_parse_ascii(text).ok().filter(|_| is_canonical).map(Uuid::into_bytes)
}

/// An integer of the same order.
fn key(bytes: [u8; 16]) -> i128 {
    i128::from_be_bytes(bytes) ^ i128::MIN
}

/// The payload, if every value is a canonical UUID.
pub(super) fn payload(array: &ArrayRef) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(array.len() * 16);
    for text in array.as_string_view_opt()? {
        out.extend(text.map_or(Some([0; 16]), |text| parse(text.as_bytes()))?);
    }
    Some(out)
}

/// A condition on the text as one on the bytes, if its constants allow that.
pub(super) fn condition(condition: &BytesCondition) -> Option<IntCondition> {
    let bound = |bound: &Option<(Vec<u8>, bool)>, open: i128, inwards: i128| match bound {
        None => Some(open),
        Some((text, included)) => key(parse(text)?).checked_add(if *included { 0 } else { inwards }),
    };
    Some(match condition {
        BytesCondition::Range(low, high) => IntCondition::Range(bound(low, i128::MIN, 1)?, bound(high, i128::MAX, -1)?),
        BytesCondition::NotEqual(text) => IntCondition::NotEqual(key(parse(text)?)),
        BytesCondition::In(texts) => {
            let mut keys: Vec<i128> = texts.iter().filter_map(|text| parse(text)).map(key).collect();
            keys.sort_unstable();
            IntCondition::In(keys)
        }
    })
}

impl Uuids {
    /// Reads and checks the payload.
    pub(super) fn open(reader: &mut Reader, rows: usize) -> Result<Uuids, String> {
        if rows > u32::MAX as usize / TEXT {
            return Err("too many rows".into());
        }
        reader.bulk(rows * 16).map(Uuids)
    }

    /// The bytes of some rows.
    pub(super) fn bytes(&self, rows: Range<usize>) -> &[u8] {
        self.0.as_chunks::<16>().0[rows].as_flattened()
    }

    /// The text of a row.
    pub(super) fn text(&self, row: usize) -> [u8; TEXT] {
        let mut text = [0; TEXT];
        Uuid::from_bytes(self.0.as_chunks().0[row]).hyphenated().encode_lower(&mut text);
        text
    }

    /// Reads rows.
    pub(super) fn read(&self, first_row: usize, rows: usize, selection: Option<&[u32]>) -> Slices {
        let texts: Vec<[u8; TEXT]> = match selection {
            None => (first_row..first_row + rows).map(|row| self.text(row)).collect(),
            Some(selection) => selection.iter().map(|row| self.text(first_row + *row as usize)).collect(),
        };
        let places = (0..texts.len()).map(|row| ((row * TEXT) as u32, TEXT as u32)).collect();
        Slices { buffer: Buffer::from_vec(texts.into_flattened()), places }
    }

    /// Which of the `rows` rows of a block pass.
    pub(super) fn mask(&self, condition: &IntCondition, block: usize, rows: usize, out: &mut [u64; WORDS]) {
        *out = [0; WORDS];
        elementwise::test(&self.0.as_chunks().0[block * PACKED..][..rows], out, |bytes| condition.passes(key(bytes)));
    }
}
