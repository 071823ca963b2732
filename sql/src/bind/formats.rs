//! `format` and `printf` with a pattern that is written out: a text for each part of it, put together.

use sqlparser::ast::{BinaryOperator, DataType as SqlType, ExactNumberInfo, Expr as Ast};

use super::shorthand::{as_type, number, text};
use super::spelling::{binary, call, case};

/// How a value is written: `-08.2f`.
#[derive(Debug, PartialEq, Eq)]
struct Form {
    left: bool,
    zeros: bool,
    thousands: bool,
    width: usize,
    precision: Option<usize>,
    kind: char,
}

/// Splits digits off a text.
fn digits(text: &str) -> (Option<usize>, &str) {
    let end = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    (text[..end].parse().ok(), &text[end..])
}

impl Form {
    /// The form at the beginning of a text, and what follows it.
    fn of(text: &str) -> Option<(Form, &str)> {
        let rest = text.trim_start_matches(['-', '<', '>', '0', ',', '\'']);
        let flags = &text[..text.len() - rest.len()];
        let (width, rest) = digits(rest);
        let (precision, rest) = match rest.strip_prefix('.') {
            Some(rest) => digits(rest),
            None => (None, rest),
        };
        let kind = rest.chars().next().filter(char::is_ascii_alphabetic).unwrap_or('s');
        let form = Form {
            left: flags.contains(['-', '<']),
            zeros: flags.contains('0'),
            thousands: flags.contains([',', '\'']),
            width: width.unwrap_or_default(),
            precision,
            kind,
        };
        Some((form, rest.strip_prefix(kind).unwrap_or(rest)))
    }

    fn written(&self, value: Ast) -> Option<Ast> {
        let plain = match (self.kind, self.precision) {
            ('d' | 'i' | 'u' | 's', None) if self.thousands => call("format", vec![value, number(0)]),
            ('f' | 'F', digits) if self.thousands => call("format", vec![value, number(digits.unwrap_or(6))]),
            ('d' | 'i' | 'u', _) | ('s', None) => value,
            ('s', Some(length)) => call("left", vec![value, number(length)]),
            ('f' | 'F', digits) => {
                let scale = i64::try_from(digits.unwrap_or(6)).ok().filter(|scale| *scale <= 30)?;
                as_type(value, SqlType::Decimal(ExactNumberInfo::PrecisionAndScale(38, scale)))
            }
            ('x', _) => call("to_hex", vec![value]),
            ('X', _) => call("upper", vec![call("to_hex", vec![value])]),
            ('I', _) => call("quote_ident", vec![value]),
            ('L', _) => call("coalesce", vec![call("quote_literal", vec![value]), text("NULL")]),
            _ => return None,
        };
        Some(if self.width == 0 { plain } else { self.filled(as_type(plain, SqlType::Text)) })
    }

    /// A text filled up to the width; a longer one stays as it is.
    fn filled(&self, value: Ast) -> Ast {
        let up_to = |name: &str, value: Ast, width: usize, with: &str| {
            let length = call("greatest", vec![call("char_length", vec![value.clone()]), number(width)]);
            call(name, vec![value, length, text(with)])
        };
        if self.left || !self.zeros {
            return up_to(if self.left { "rpad" } else { "lpad" }, value, self.width, " ");
        }
        let behind_sign = up_to("lpad", call("substr", vec![value.clone(), number(2)]), self.width - 1, "0");
        let below_zero = binary(Box::new(text("-")), BinaryOperator::StringConcat, Box::new(behind_sign));
        let is_below = call("starts_with", vec![value.clone(), text("-")]);
        case(None, vec![(is_below, below_zero)], Some(up_to("lpad", value, self.width, "0")))
    }
}

/// PostgreSQL's `format('%s of %2$s', a, b)` and C's `printf('%05.1f', a)`.
fn with_percents(pattern: &str, args: &[Ast]) -> Option<Vec<Ast>> {
    let (mut parts, mut rest, mut next) = (vec![], pattern, 0);
    while let Some((before, behind)) = rest.split_once('%') {
        parts.push(text(before));
        if let Some(behind) = behind.strip_prefix('%') {
            parts.push(text("%"));
            rest = behind;
            continue;
        }
        let (at, form) = match digits(behind) {
            (Some(place), form) if form.starts_with('$') => (place.checked_sub(1)?, &form[1..]),
            _ => (next, behind),
        };
        let (form, behind) = Form::of(form)?;
        parts.push(form.written(args.get(at)?.clone())?);
        (rest, next) = (behind, at + 1);
    }
    parts.push(text(rest));
    Some(parts)
}

/// DuckDB's `format('{} of {1}, {:.2f}', a, b, c)`.
fn with_braces(pattern: &str, args: &[Ast]) -> Option<Vec<Ast>> {
    let (mut parts, mut rest, mut next) = (vec![], pattern, 0);
    while let Some((before, behind)) = rest.split_once('{') {
        parts.push(text(before));
        let (place, behind) = digits(behind);
        let at = place.unwrap_or(next);
        let (form, behind) = Form::of(behind.strip_prefix(':').unwrap_or(behind))?;
        parts.push(form.written(args.get(at)?.clone())?);
        (rest, next) = (behind.strip_prefix('}')?, at + 1);
    }
    parts.push(text(rest));
    Some(parts)
}

/// The text that a pattern makes of values.
pub(super) fn formatted(pattern: &str, args: &[Ast]) -> Option<Ast> {
    let parts = if pattern.contains('%') || !pattern.contains('{') { with_percents } else { with_braces };
    Some(call("concat", parts(pattern, args)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_have_flags_width_and_precision() {
        let form = |left, zeros, width, precision, kind| Form { left, zeros, thousands: false, width, precision, kind };
        for (text, wanted, rest) in [
            ("d|", form(false, false, 0, None, 'd'), "|"),
            ("05d", form(false, true, 5, None, 'd'), ""),
            ("-8.2f kg", form(true, false, 8, Some(2), 'f'), " kg"),
            ("}", form(false, false, 0, None, 's'), "}"),
        ] {
            assert_eq!(Form::of(text), Some((wanted, rest)), "{text}");
        }
    }
}
