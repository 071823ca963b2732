//! Collation keys, and the forms in which patterns and searches match.

use arrow::array::ArrayRef;
use stoa_plan::Collation;

use crate::arguments::Arguments;
use crate::{Result, refused};

/// The key of each string, or of each of its items if a separator is given.
pub(crate) fn key(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if arguments.len() == 2 {
        return map(arguments, |collation, text, _, out| collation.write_key(text, out));
    }
    let separators = arguments.texts(2);
    map(arguments, |collation, list, row, out| write_items(collation, list, separators.at(row), out))
}

/// The folded form of each string, which is a LIKE pattern if an escape character is given.
pub(crate) fn fold(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if arguments.len() == 2 {
        return map(arguments, |collation, text, _, out| collation.write_folded(text, out));
    }
    let escapes = arguments.texts(2);
    map(arguments, |collation, pattern, row, out| write_pattern(collation, pattern, escapes.at(row).chars().next(), out))
}

/// Maps each string with `write`, under the collation that the second argument names.
fn map(arguments: &Arguments<'_>, write: impl Fn(Collation, &str, usize, &mut String)) -> Result<ArrayRef> {
    let (texts, names) = (arguments.texts(0), arguments.texts(1));
    let constant = if arguments.is_column(1) { None } else { Collation::named(names.at(0)) };
    arguments.write_texts(|row, out| {
        let Some(collation) = constant.or_else(|| Collation::named(names.at(row))) else {
            return refused(format!("collation '{}' does not exist", names.at(row)));
        };
        write(collation, texts.at(row), row, out);
        Ok(())
    })
}

/// Trailing spaces count, and an empty item stays empty.
fn write_items(collation: Collation, list: &str, separator: &str, out: &mut String) {
    let mut key = String::new();
    for (at, item) in list.split(separator).enumerate() {
        key.clear();
        if !item.is_empty() {
            collation.write_key(&[item, "."].concat(), &mut key);
        }
        out.extend((at > 0).then_some(separator));
        // A weight may be spelled as the separator is.
        out.push_str(&key.replace(separator, "\u{10ffff}"));
    }
}

/// Folding may turn a character into a wildcard or the escape character, so the result is escaped anew, with backslashes.
fn write_pattern(collation: Collation, pattern: &str, escape: Option<char>, out: &mut String) {
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if matches!(character, '%' | '_') {
            out.push(character);
            continue;
        }
        let literal = if Some(character) == escape { characters.next().unwrap_or(character) } else { character };
        let start = out.len();
        collation.write_folded(literal.encode_utf8(&mut [0; 4]), out);
        if out[start..].starts_with(['%', '_', '\\']) {
            out.insert(start, '\\');
        }
    }
}
