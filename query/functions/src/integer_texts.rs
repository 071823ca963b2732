//! Integers as short texts, and back: digits are computed eight at a time in a word, and are a view without a buffer.

use arrow::array::{Array, Int32Array, Int64Array, StringViewArray};
use stoa_kernels::elementwise::{extremes, map};

/// The texts of integers, if none has more than 12 characters.
pub(crate) fn short_texts(integers: &Int64Array) -> Option<StringViewArray> {
    extremes(integers.values()).filter(|(least, greatest)| *least > -100_000_000_000 && *greatest < 1_000_000_000_000)?;
    let views = integers.values().iter().map(|integer| view(*integer)).collect();
    // SAFETY: each view holds up to 12 characters of ASCII, with zeros behind them.
    Some(unsafe { StringViewArray::new_unchecked(views, vec![], integers.nulls().cloned()) })
}

/// The values of strings, if each is NULL or up to eight digits after an optional minus sign.
pub(crate) fn short_integers(texts: &StringViewArray) -> Option<Int32Array> {
    let values = map(texts.views(), parse);
    let are_valid =
        !values.contains(&INVALID) || values.iter().enumerate().all(|(row, value)| *value != INVALID || texts.is_null(row));
    are_valid
        .then(|| Int32Array::new(map(&values, |value| if value == INVALID { 0 } else { value }).into(), texts.nulls().cloned()))
}

/// Eight digits cannot have this value.
const INVALID: i32 = i32::MIN;

#[inline(always)]
fn parse(view: u128) -> i32 {
    const ONES: u64 = u64::MAX / 0xff;
    let is_negative = (view >> 32) as u8 == b'-';
    let (text, sign) = std::hint::select_unpredictable(is_negative, ((view >> 40) as u64, -1), ((view >> 32) as u64, 1));
    let missing = (8 + u32::from(is_negative)).wrapping_sub(view as u32);
    let digits = (text ^ (ONES * u64::from(b'0'))) << (missing % 8 * 8);
    let is_valid = (missing < 8) & (view as u32 <= 9) & ((digits | digits.wrapping_add(ONES * 0x76)) & (ONES * 0x80) == 0);
    let twos = digits.wrapping_mul(10 << 8 | 1) >> 8 & 0x00ff_00ff_00ff_00ff;
    let fours = twos.wrapping_mul(100 << 16 | 1) >> 16 & 0xffff_0000_ffff;
    if is_valid { (fours.wrapping_mul(10_000 << 32 | 1) >> 32) as i32 * sign } else { INVALID }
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
    fn short_integers_are_those_of_the_library() {
        let parsed = |text: &str| short_integers(&vec![Some(text), None].into());
        for text in ["0", "-0", "7", "007", "-42", "1234567", "99999999", "-87654321"] {
            assert_eq!(parsed(text), Some(vec![text.parse::<i32>().ok(), None].into()));
        }
        for text in ["", "-", "--1", "+1", " 1", "1 ", "1.0", "1:", "/1", "é", "1\0", "123456789", "1234567890123456"] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }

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
