//! Strings as numbers in their order, so that the share that a range keeps can be interpolated.
//!
//! Names of things often begin alike: `Customer#000000001`. Only what follows the common prefix of all values distinguishes them.

use std::sync::Arc;

use super::bytes;
use crate::ColumnStatistics;

/// Bytes behind the prefix that count.
const BYTES: usize = 6;

/// How the strings of a column become numbers.
#[derive(Clone, Debug)]
pub struct TextScale {
    /// What all values begin with.
    prefix: Arc<[u8]>,
    /// Whether digits follow it, which are ten of the 256 bytes.
    digits: bool,
}

impl TextScale {
    /// The scale of a column with these least and greatest values.
    pub fn between(min: &[u8], max: &[u8]) -> TextScale {
        let common = min.iter().zip(max).take_while(|(a, b)| a == b).count();
        let digits = [min, max].iter().all(|text| text[common..].iter().take(BYTES).all(u8::is_ascii_digit));
        TextScale { prefix: min[..common].into(), digits }
    }

    /// The place of a string among the others.
    pub fn number(&self, text: &[u8]) -> f64 {
        let base: f64 = if self.digits { 11.0 } else { 256.0 };
        let Some(rest) = text.strip_prefix(&*self.prefix) else {
            return if text < &*self.prefix { 0.0 } else { base.powi(BYTES as i32) };
        };
        if !self.digits {
            return (0..BYTES).fold(0.0, |sum, at| sum * base + f64::from(rest.get(at).copied().unwrap_or(0)));
        }
        // Behind all digits comes what begins with a letter, whatever follows that.
        let digits = rest.iter().position(|byte| *byte > b'9').unwrap_or(BYTES);
        let digit = |at: usize| if at < digits { rest.get(at).map_or(0, |byte| byte.max(&b'/') - b'/') } else { 10 };
        (0..BYTES).fold(0.0, |sum, at| sum * base + f64::from(digit(at)))
    }
}

/// The share of empty strings, which often stand for "none", if there are some and the average length is far below that of the greatest
/// string. `distinct`: the distinct values for each row; as many rows are not empty.
pub fn empty_share(column: &ColumnStatistics, distinct: f64) -> Option<f64> {
    let (least, greatest) = (bytes(column.min.as_ref()?)?, bytes(column.max.as_ref()?)?);
    let filled = (column.average_length? / greatest.len().max(1) as f64).max(distinct);
    (least.is_empty() && filled < 0.5).then_some(1.0 - filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_names_is_the_share_of_their_numbers() {
        let scale = TextScale::between(b"Brand 1", b"Brand 999");
        let number = |text: &str| scale.number(text.as_bytes());
        let share = (number("Brand 300") - number("Brand 200")) / (number("Brand 999") - number("Brand 1"));
        assert!((0.08..0.16).contains(&share), "{share}");
        let ascending = ["", "Brand", "Brand 1", "Brand 10", "Brand 2", "Brand 21", "Brand 999", "Brand x", "C"];
        assert!(ascending.map(number).is_sorted());
        assert!(number("A") < number("Brand 1") && number("Brand 999") < number("C"));
    }

    #[test]
    fn a_short_average_length_means_empty_strings() {
        let share = |least: &str, average_length, distinct| {
            let (min, max) = (Some(crate::Value::Str(least.into())), Some(crate::Value::Str("z".repeat(20).as_str().into())));
            empty_share(&ColumnStatistics { min, max, average_length: Some(average_length), ..Default::default() }, distinct)
        };
        assert_eq!((share("", 2.5, 0.01), share("", 2.5, 0.25)), (Some(0.875), Some(0.75)));
        assert_eq!((share("a", 2.5, 0.01), share("", 18.0, 0.01)), (None, None));
    }

    #[test]
    fn words_are_ordered_by_their_bytes() {
        let scale = TextScale::between(b"Amsterdam", b"Zurich");
        assert!(["Amsterdam", "Berlin", "Bern", "Zurich"].map(|text| scale.number(text.as_bytes())).is_sorted());
    }
}
