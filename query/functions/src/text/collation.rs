//! Collation keys, and the forms in which patterns and searches match.

use arrow::array::ArrayRef;
use stoa_plan::Collation;

use crate::arguments::Arguments;
use crate::{Result, budget, refused};

/// The key of each string, or of each of its items if a separator is given.
pub(crate) fn key(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if let (2, Some(collation)) = (arguments.len(), constant(arguments)) {
        return arguments.collated_texts::<true>(collation);
    }
    if arguments.len() == 2 {
        return map(arguments, |collation, text, _, out| collation.write_key(text, out));
    }
    let separators = arguments.texts(2);
    map(arguments, |collation, list, row, out| write_items(collation, list, separators.at(row), out))
}

/// The folded form of each string, which is a LIKE pattern if an escape character is given. With a part, where that is found.
pub(crate) fn fold(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    if let (2, Some(collation)) = (arguments.len(), constant(arguments)) {
        return arguments.collated_texts::<false>(collation);
    }
    if arguments.len() == 2 {
        return map(arguments, |collation, text, _, out| collation.write_folded(text, out));
    }
    if arguments.len() == 4 {
        let parts = arguments.texts(3);
        let marks = map(arguments, |collation, text, row, out| write_matches(collation, text, parts.at(row), out))?;
        return budget::spend(0).map(|()| marks);
    }
    let escapes = arguments.texts(2);
    map(arguments, |collation, pattern, row, out| write_pattern(collation, pattern, escapes.at(row).chars().next(), out))
}

/// The collation that the second argument names in all rows.
fn constant(arguments: &Arguments<'_>) -> Option<Collation> {
    if arguments.is_column(1) { None } else { Collation::named(arguments.texts(1).at(0)) }
}

/// Maps each string with `write`, under the collation that the second argument names.
fn map(arguments: &Arguments<'_>, write: impl Fn(Collation, &str, usize, &mut String)) -> Result<ArrayRef> {
    let (texts, names) = (arguments.texts(0), arguments.texts(1));
    let constant = constant(arguments);
    arguments.write_texts(|row, out| {
        let Some(collation) = constant.or_else(|| Collation::named(names.at(row))) else {
            return refused(format!("collation '{}' does not exist", names.at(row)));
        };
        if arguments.len() == 4 {
            // A search holds a weight and a position for each character.
            budget::check_available(12 * (texts.at(row).len() + arguments.texts(3).at(row).len()))?;
        }
        write(collation, texts.at(row), row, out);
        Ok(())
    })
}

/// Writes `1` for each position at which `part` is found, and `0` for the others. Only an empty part is found at the end.
fn write_matches(collation: Collation, text: &str, part: &str, out: &mut String) {
    let is_printable = |text: &str| Collation::is_printable(text.as_bytes());
    let mark = |is_found: bool| (!budget::is_interrupted(part.len())).then_some(if is_found { '1' } else { '0' });
    if part.is_empty() {
        out.extend(std::iter::repeat_n('1', text.chars().count() + 1));
    } else if is_printable(text) && is_printable(part) {
        out.extend(text.as_bytes().windows(part.len()).map_while(|window| mark(window.eq_ignore_ascii_case(part.as_bytes()))));
    } else {
        out.extend(collation.match_starts(text, part).map_while(mark));
    }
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
