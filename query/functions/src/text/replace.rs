//! Texts in which something is replaced.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use memchr::memmem::Finder;

use super::place;
use crate::arguments::{Arguments, Last};
use crate::{Result, budget, refused};

/// If a result may grow by more than this, the matches are counted first.
const UNCOUNTED_GROWTH: usize = 64 << 10;

pub(super) fn replace(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, parts, replacements) = (arguments.texts(0), arguments.texts(1), arguments.texts(2));
    let mut finders = Last::default();
    arguments.write_texts(|row, out| {
        let (text, part, replacement) = (texts.at(row), parts.at(row), replacements.at(row));
        if part.is_empty() {
            out.push_str(text);
            return Ok(());
        }
        let finder: &Finder<'_> = finders.get(part, |part| Ok(Finder::new(part)))?;
        let growth = replacement.len().saturating_sub(part.len());
        if growth * text.len() > UNCOUNTED_GROWTH {
            budget::grow(out, text.len() + growth * finder.find_iter(text.as_bytes()).count())?;
        }
        let mut copied = 0;
        for at in finder.find_iter(text.as_bytes()) {
            out.push_str(&text[copied..at]);
            out.push_str(replacement);
            copied = at + part.len();
        }
        out.push_str(&text[copied..]);
        Ok(())
    })
}

pub(super) fn regexp_escape(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        out.push_str(&regex::escape(texts.at(row)));
        Ok(())
    })
}

pub(super) fn reverse(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        out.extend(texts.at(row).chars().rev());
        Ok(())
    })
}

/// What becomes of characters: those of ASCII by their number, others in a sorted list.
struct Translation {
    ascii: [Option<char>; 128],
    others: Vec<(char, Option<char>)>,
}

impl Translation {
    fn new(from: &str, to: &str) -> Translation {
        let mut translation = Translation { ascii: std::array::from_fn(|code| Some(char::from(code as u8))), others: vec![] };
        let mut replacements = to.chars();
        let mut pairs: Vec<_> = from.chars().map(|character| (character, replacements.next())).collect();
        // The first of several counts.
        pairs.sort_by_key(|(character, _)| *character);
        pairs.dedup_by_key(|(character, _)| *character);
        for (character, replacement) in pairs {
            match translation.ascii.get_mut(character as usize) {
                Some(place) => *place = replacement,
                None => translation.others.push((character, replacement)),
            }
        }
        translation
    }

    fn of(&self, character: char) -> Option<char> {
        match self.ascii.get(character as usize) {
            Some(replacement) => *replacement,
            None => {
                self.others.binary_search_by_key(&character, |(from, _)| *from).map_or(Some(character), |at| self.others[at].1)
            }
        }
    }
}

pub(super) fn translate(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, from, to) = (arguments.texts(0), arguments.texts(1), arguments.texts(2));
    let mut translations = Last::default();
    arguments.write_texts(|row, out| {
        let known = translations.get((from.at(row), to.at(row)), |(from, to)| Ok(Translation::new(from, to)))?;
        out.extend(texts.at(row).chars().filter_map(|character| known.of(character)));
        Ok(())
    })
}

pub(super) fn overlay(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, news, starts) = (arguments.texts(0), arguments.texts(1), arguments.values::<Int64Type>(2));
    let lengths = (arguments.len() > 3).then(|| arguments.values::<Int64Type>(3));
    arguments.write_texts(|row, out| {
        let (new, start) = (news.at(row), starts.at(row));
        if start < 1 {
            return refused(format!("overlay: start position {start} must be at least 1"));
        }
        let length = lengths.map_or_else(|| new.chars().count() as i64, |lengths| lengths.at(row));
        put(texts.at(row), new, start, length.max(0), out);
        Ok(())
    })
}

/// MySQL's: with a start outside of the text nothing is replaced; a length below 0 reaches to the end.
pub(super) fn insert(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, starts, lengths) = (arguments.texts(0), arguments.values::<Int64Type>(1), arguments.values::<Int64Type>(2));
    let news = arguments.texts(3);
    arguments.write_texts(|row, out| {
        let (text, start, length) = (texts.at(row), starts.at(row), lengths.at(row));
        if start < 1 || start > text.chars().count() as i64 {
            out.push_str(text);
        } else {
            put(text, news.at(row), start, if length < 0 { i64::MAX } else { length }, out);
        }
        Ok(())
    })
}

/// Writes a text with `length` characters from `start` on replaced.
fn put(text: &str, new: &str, start: i64, length: i64, out: &mut String) {
    let index = |number: i64| usize::try_from(number).unwrap_or(usize::MAX);
    let from = place(text, index(start - 1));
    let to = from + place(&text[from..], index(length));
    out.push_str(&text[..from]);
    out.push_str(new);
    out.push_str(&text[to..]);
}

/// PostgreSQL's: in a literal with backslashes, which begins with E, they are doubled.
pub(super) fn quote_literal(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        let text = texts.at(row);
        out.push_str(if text.contains('\\') { "E'" } else { "'" });
        for character in text.chars() {
            out.push(character);
            if matches!(character, '\'' | '\\') {
                out.push(character);
            }
        }
        out.push('\'');
        Ok(())
    })
}
