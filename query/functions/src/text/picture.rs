//! Numbers as texts by patterns of PostgreSQL, as `FM9,999.00`.

use arrow::array::ArrayRef;

use crate::arguments::{Arguments, Last};
use crate::{Result, refused};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Item {
    Digit,
    Point,
    Group,
    /// `S`: a sign in any case.
    Sign,
    /// `MI`: a minus.
    Minus,
    Other(char),
}

/// A pattern, read.
#[derive(Debug)]
struct Picture {
    items: Vec<Item>,
    /// Blanks stand for digits that the number does not have: there is no `FM`.
    padded: bool,
    /// `PR`: negative numbers are in angle brackets.
    brackets: bool,
    /// Digits before the point, and the first of them that is shown as 0.
    whole: usize,
    zeros_from: usize,
    /// Digits behind it, and how many of them are shown in any case.
    scale: usize,
    zeros_to: usize,
}

impl Picture {
    fn parse(pattern: &str) -> Result<Picture> {
        let mut picture =
            Picture { items: vec![], padded: true, brackets: false, whole: 0, zeros_from: usize::MAX, scale: 0, zeros_to: 0 };
        let mut rest = pattern;
        while let Some(character) = rest.chars().next() {
            let begins = |word: &str| rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
            let mut length = character.len_utf8();
            if begins("FM") || begins("PR") || begins("MI") {
                length = 2;
                match character.to_ascii_uppercase() {
                    'F' => picture.padded = false,
                    'P' => picture.brackets = true,
                    _ => picture.items.push(Item::Minus),
                }
            } else if begins("TH") || begins("RN") || begins("EE") || begins("V") {
                return refused(format!("to_char: '{rest}' is not supported in a numeric pattern"));
            } else if character == '"' {
                let text = rest[1..].split('"').next().unwrap_or_default();
                picture.items.extend(text.chars().map(Item::Other));
                length = (text.len() + 2).min(rest.len());
            } else {
                picture.add(character)?;
            }
            rest = &rest[length..];
        }
        if picture.whole + picture.scale == 0 {
            return refused(format!("to_char: the pattern '{pattern}' has no digits: 9 or 0"));
        }
        Ok(picture)
    }

    fn add(&mut self, character: char) -> Result<()> {
        let is_behind = self.items.contains(&Item::Point);
        let item = match character.to_ascii_uppercase() {
            '9' | '0' if is_behind => {
                self.scale += 1;
                if character == '0' {
                    self.zeros_to = self.scale;
                }
                Item::Digit
            }
            '9' | '0' => {
                if character == '0' {
                    self.zeros_from = self.zeros_from.min(self.whole);
                }
                self.whole += 1;
                Item::Digit
            }
            '.' | 'D' if is_behind => return refused("to_char: multiple decimal points in the pattern"),
            '.' | 'D' => Item::Point,
            ',' | 'G' => Item::Group,
            'S' => Item::Sign,
            'L' => Item::Other('$'),
            _ => Item::Other(character),
        };
        self.items.push(item);
        Ok(())
    }

    /// What stands right before the number.
    fn mark(&self, negative: bool) -> Option<char> {
        let sign = self.items.iter().position(|item| *item == Item::Sign);
        let first = self.items.iter().position(|item| *item == Item::Digit);
        let blank = self.padded.then_some(' ');
        match sign {
            _ if self.brackets => {
                if negative {
                    Some('<')
                } else {
                    blank
                }
            }
            Some(at) if Some(at) < first => Some(if negative { '-' } else { '+' }),
            Some(_) => None,
            None if self.items.contains(&Item::Minus) => None,
            None => {
                if negative {
                    Some('-')
                } else {
                    blank
                }
            }
        }
    }

    /// Appends a number, which has as many digits behind the point as the pattern.
    fn write(&self, digits: &str, out: &mut String) {
        let (is_signed, digits) = digits.strip_prefix('-').map_or((false, digits), |digits| (true, digits));
        let negative = is_signed && digits.contains(|digit: char| digit.is_ascii_digit() && digit != '0');
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let whole = whole.trim_start_matches('0');
        let whole = if whole.is_empty() && self.scale == 0 { "0" } else { whole };
        let is_too_long = whole.len() > self.whole;
        let start = self.whole.saturating_sub(whole.len());
        let from = start.min(self.zeros_from);
        let shown = if self.padded { self.scale } else { fraction.trim_end_matches('0').len().max(self.zeros_to) };
        let mut mark = self.mark(negative);
        let (mut place, mut behind) = (0, None);
        for item in &self.items {
            let begins = matches!(item, Item::Point) || (matches!(item, Item::Digit) && place >= from);
            if begins && let Some(mark) = mark.take() {
                out.push(mark);
            }
            match (item, behind) {
                (Item::Digit, Some(at)) => {
                    if at < shown {
                        out.push(if is_too_long {
                            '#'
                        } else {
                            char::from(fraction.as_bytes().get(at).copied().unwrap_or(b'0'))
                        });
                    }
                    behind = Some(at + 1);
                }
                (Item::Digit, None) => {
                    if place >= start {
                        out.push(if is_too_long { '#' } else { char::from(whole.as_bytes()[place - start]) });
                    } else if place >= from {
                        out.push('0');
                    } else if self.padded {
                        out.push(' ');
                    }
                    place += 1;
                }
                (Item::Point, _) => {
                    out.push('.');
                    behind = Some(0);
                }
                (Item::Group, _) if place > from => out.push(','),
                (Item::Sign, _) if place > 0 || behind.is_some() => out.push(if negative { '-' } else { '+' }),
                (Item::Minus, _) if negative => out.push('-'),
                (Item::Group | Item::Minus, _) if self.padded => out.push(' '),
                (Item::Group | Item::Minus | Item::Sign, _) => {}
                (Item::Other(character), _) => out.push(*character),
            }
        }
        match (self.brackets, negative) {
            (true, true) => out.push('>'),
            (true, false) if self.padded => out.push(' '),
            _ => {}
        }
    }
}

/// How many digits behind the point a pattern of a number has.
///
/// # Errors
/// If it is none.
pub fn digits_behind_point(pattern: &str) -> Result<i8> {
    let scale = Picture::parse(pattern)?.scale;
    i8::try_from(scale)
        .ok()
        .filter(|scale| *scale <= 30)
        .map_or_else(|| refused("to_char: a pattern can have at most 30 decimals"), Ok)
}

/// Numbers, as texts of digits, by the pattern that is the second argument.
pub(crate) fn written(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (numbers, patterns, mut last) = (arguments.texts(0), arguments.texts(1), Last::default());
    arguments.write_texts(|row, out| {
        last.get(patterns.at(row), Picture::parse)?.write(numbers.at(row), out);
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// PostgreSQL's answers.
    #[test]
    fn numbers_have_the_form_of_their_pattern() {
        for (digits, pattern, wanted) in [
            ("485", "999", " 485"),
            ("-485", "999", "-485"),
            ("5", "999", "   5"),
            ("-5", "999", "  -5"),
            ("485", "9999", "  485"),
            ("1485", "9,999", " 1,485"),
            ("485", "9,999", "   485"),
            ("148.500", "999.999", " 148.500"),
            ("148.500", "FM999.999", "148.5"),
            ("148.500", "FM999.990", "148.500"),
            ("1234567.89", "FM9,999,999.00", "1,234,567.89"),
            ("12", "000", " 012"),
            ("-5", "000", "-005"),
            ("0.10", "9.99", "  .10"),
            ("0.10", "0.99", " 0.10"),
            ("-0.10", "FM9.99", "-.1"),
            ("0", "999", "   0"),
            ("0.10", "FM0.99", "0.1"),
            ("485", "S999", "+485"),
            ("-485", "999S", "485-"),
            ("-485", "999MI", "485-"),
            ("485", "999MI", "485 "),
            ("485", "FM999MI", "485"),
            ("-485", "999PR", "<485>"),
            ("1485", "999", " ###"),
            ("485", "\"Good: \"999", "Good:  485"),
            ("1234.50", "FM$9,999.00", "$1,234.50"),
            ("-0", "9", " 0"),
        ] {
            let mut out = String::new();
            Picture::parse(pattern).unwrap().write(digits, &mut out);
            assert_eq!(out, wanted, "{digits} as {pattern}");
        }
        for wrong in ["", "x", "9.9.9", "RN", "999TH", "9EEEE"] {
            assert!(Picture::parse(wrong).is_err(), "{wrong}");
        }
    }
}
