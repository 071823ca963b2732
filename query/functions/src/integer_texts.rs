//! Integers as short texts: digits are computed eight at a time in a word, and are a view without a buffer.

use arrow::array::{Array, Int64Array, StringViewArray};
use stoa_kernels::elementwise::extremes;

/// The texts of integers, if none has more than 12 characters.
pub(crate) fn short_texts(integers: &Int64Array) -> Option<StringViewArray> {
    extremes(integers.values()).filter(|(least, greatest)| *least > -100_000_000_000 && *greatest < 1_000_000_000_000)?;
    let views = integers.values().iter().map(|integer| view(*integer)).collect();
    // SAFETY: each view holds up to 12 characters of ASCII, with zeros behind them.
    Some(unsafe { StringViewArray::new_unchecked(views, vec![], integers.nulls().cloned()) })
}

fn view(integer: i64) -> u128 {
    let value = integer.unsigned_abs();
    let digits = u128::from(eight_digits(value / 100_000_000)) | u128::from(eight_digits(value % 100_000_000)) << 64;
    let zeros = (digits.trailing_zeros() / 8).min(15);
    let (text, length) = ((digits | u128::from_le_bytes([b'0'; 16])) >> (8 * zeros), u128::from(16 - zeros));
    if integer < 0 { (text << 8 | u128::from(b'-')) << 32 | (length + 1) } else { text << 32 | length }
}

/// A byte for each digit, the first one lowest. The products divide all fields of the word by 100, then by 10.
fn eight_digits(value: u64) -> u64 {
    let fours = (value / 10_000) | (value % 10_000) << 32;
    let hundreds = (fours * 5243) >> 19 & 0x7f_0000_007f;
    let twos = hundreds | (fours - 100 * hundreds) << 16;
    let tens = (twos * 103) >> 10 & 0xf_000f_000f_000f;
    tens | (twos - 10 * tens) << 8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_the_library() {
        let edges = (0..11).map(|digits| 10i64.pow(digits)).flat_map(|power| [power, 10 * power - 1, -power, 1 - 10 * power]);
        let integers: Int64Array = (0..10_000).map(|four| four * 1_0001_0001).chain(edges).map(Some).chain([None]).collect();
        let texts: StringViewArray = integers.iter().map(|integer| Some(integer?.to_string())).collect();
        let made = short_texts(&integers).unwrap();
        made.to_data().validate_full().unwrap();
        assert_eq!(made, texts);
        for long in [1_000_000_000_000, -100_000_000_000, i64::MIN] {
            assert_eq!(short_texts(&vec![1, long].into()), None);
        }
    }
}
