//! Decimal numbers of any length.

/// The most digits of a DECIMAL.
const MAX_DIGITS: usize = 38;

/// A decimal number: `0.DIGITS * 10^exponent`. The digits neither begin nor end with a zero; zero has none.
#[derive(Debug, Default)]
pub struct Number {
    negative: bool,
    digits: Vec<u8>,
    exponent: i64,
}

impl Number {
    /// Reads `-12.5`, `1e3`, ` .5 `; false for what is no number.
    pub fn read(&mut self, text: &str) -> bool {
        self.read_with(text, |exponent| exponent.parse::<i32>().ok().map(i64::from))
    }

    /// As [`Number::read`], for comparing the numbers of documents, whose exponents may have up to 18 digits.
    pub fn read_wide(&mut self, text: &str) -> bool {
        self.read_with(text, |exponent| exponent.parse::<i64>().ok().filter(|exponent| exponent.unsigned_abs() < 10u64.pow(18)))
    }

    fn read_with(&mut self, text: &str, parse_exponent: impl Fn(&str) -> Option<i64>) -> bool {
        let text = text.trim();
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) =
            unsigned.split_once(['e', 'E']).map_or((unsigned, "0"), |(mantissa, exponent)| (mantissa, exponent));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if mantissa.len() < 1 + usize::from(mantissa.contains('.')) || !all_digits(whole) || !all_digits(fraction) {
            return false;
        }
        let Some(exponent) = parse_exponent(exponent) else { return false };
        self.negative = text.starts_with('-');
        self.digits.clear();
        self.digits.extend(whole.bytes().chain(fraction.bytes()).skip_while(|digit| *digit == b'0'));
        let leading = whole.len() + fraction.len() - self.digits.len();
        self.exponent = exponent + whole.len() as i64 - leading as i64;
        while self.digits.last() == Some(&b'0') {
            self.digits.pop();
        }
        true
    }

    /// As a decimal of that scale without its point, rounded half away from zero; `None` beyond 38 digits.
    #[must_use]
    pub fn scaled(&self, scale: i8) -> Option<i128> {
        if self.digits.is_empty() {
            return Some(0);
        }
        let kept = self.exponent + i64::from(scale);
        if kept < 0 {
            return Some(0);
        }
        let kept = usize::try_from(kept).ok().filter(|kept| *kept <= MAX_DIGITS)?;
        let digit = |at: usize| self.digits.get(at).map_or(0, |digit| i128::from(digit - b'0'));
        let value = (0..kept).fold(0, |all, at| all * 10 + digit(at)) + i128::from(digit(kept) >= 5);
        Some(if self.negative { -value } else { value })
    }

    /// As a DECIMAL: its value without the point, precision and scale. `None` if it does not fit.
    #[must_use]
    pub fn exact(&self) -> Option<(i128, u8, i8)> {
        let after_point = (self.digits.len() as i64 - self.exponent).max(0);
        let scale =
            i8::try_from(after_point).ok().filter(|scale| usize::try_from(*scale).is_ok_and(|scale| scale <= MAX_DIGITS))?;
        let value = self.scaled(scale).filter(|value| value.unsigned_abs() < 10u128.pow(38))?;
        let before_point = u8::try_from(self.exponent.max(0)).ok()?;
        Some((value, (before_point + scale as u8).clamp(1, 38), scale))
    }

    /// Writes it without blanks and needless digits, so that equal numbers have one text.
    pub fn write(&self, out: &mut String) {
        let digits = self.digits.iter().map(|digit| char::from(*digit));
        let (count, exponent) = (self.digits.len() as i64, self.exponent);
        out.push_str(if self.negative && count > 0 { "-" } else { "" });
        match exponent {
            _ if count == 0 => out.push('0'),
            -5..=0 => {
                out.push_str("0.");
                out.extend((exponent..0).map(|_| '0'));
                out.extend(digits);
            }
            1..=40 => {
                let (whole, point) = (exponent.min(count) as usize, count > exponent);
                out.extend(digits.clone().take(whole));
                out.extend((count..exponent).map(|_| '0'));
                out.push_str(if point { "." } else { "" });
                out.extend(digits.skip(whole));
            }
            _ => {
                out.extend(digits.clone().take(1));
                out.push_str(if count > 1 { "." } else { "" });
                out.extend(digits.skip(1));
                out.push_str(&format!("e{}", exponent - 1));
            }
        }
    }

    /// Bytes that compare as the numbers do.
    pub fn key(&self, out: &mut Vec<u8>) {
        out.clear();
        if self.digits.is_empty() {
            return out.push(1);
        }
        let exponent = (self.exponent.clamp(i64::from(i32::MIN), i64::from(i32::MAX)) - i64::from(i32::MIN)) as u32;
        out.push(2);
        out.extend_from_slice(&exponent.to_be_bytes());
        if matches!(exponent, 0 | u32::MAX) {
            out.extend_from_slice(&self.exponent.to_be_bytes());
        }
        out.extend_from_slice(&self.digits);
        if self.negative {
            out.iter_mut().for_each(|byte| *byte = !*byte);
            out[0] = 0;
            out.push(u8::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_numbers_have_one_text() {
        let mut number = Number::default();
        for (text, expected) in [
            ("1.50", "1.5"),
            ("0.00012", "0.00012"),
            ("1e3", "1000"),
            ("-0.0", "0"),
            ("-12.5e1", "-125"),
            ("100", "100"),
            ("1.25e-9", "1.25e-9"),
            ("1e400", "1e400"),
        ] {
            let mut out = String::new();
            assert!(number.read(text));
            number.write(&mut out);
            assert_eq!(out, expected, "{text}");
        }
    }

    #[test]
    fn rounding_is_half_away_from_zero() {
        let mut number = Number::default();
        for (text, scale, expected) in [("1.005", 2, 101), ("-1.005", 2, -101), ("0.5", 0, 1), ("0.49", 0, 0), ("0.05", 0, 0)] {
            assert!(number.read(text));
            assert_eq!(number.scaled(scale), Some(expected), "{text}");
        }
    }

    #[test]
    fn keys_are_in_the_order_of_the_numbers() {
        let ascending =
            ["-1e50", "-12", "-11.5", "-11", "-1.25", "-1.2", "-0.01", "0", "1e-60", "0.01", "1.2", "1.25", "11", "12", "1e50"];
        let mut number = Number::default();
        let mut keys = Vec::new();
        for text in ascending {
            let mut key = Vec::new();
            assert!(number.read(text));
            number.key(&mut key);
            keys.push(key);
        }
        assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
        let key = |text: &str| {
            let (mut number, mut key) = (Number::default(), Vec::new());
            assert!(number.read(text));
            number.key(&mut key);
            key
        };
        assert_eq!(key("1.50"), key("0.15e1"));
        assert_eq!(key("-0.0"), key("0"));
    }
}
