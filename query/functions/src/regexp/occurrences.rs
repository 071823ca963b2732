//! MySQL's `REGEXP_REPLACE`, which has a start position and can replace a single occurrence.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use regex::Captures;

use super::Expressions;
use crate::arguments::Arguments;
use crate::{Result, budget, refused};

pub(crate) fn replace(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, replacements, mut expressions) = (arguments.texts(0), arguments.texts(2), Expressions::new(arguments, 5));
    let (starts, occurrences) = (arguments.values::<Int64Type>(3), arguments.values::<Int64Type>(4));
    arguments.write_texts(|row, out| {
        let (text, nth) = (texts.at(row), occurrences.at(row));
        let mut boundaries = text.char_indices().map(|(at, _)| at).chain([text.len()]);
        let start = usize::try_from(starts.at(row).saturating_sub(1)).ok().and_then(|skipped| boundaries.nth(skipped));
        let Some(mut from) = start else { return refused("regexp_replace: the start position is out of range") };
        let (regex, mut copied, mut count) = (&expressions.at(row)?.regex, 0, 0);
        while from <= text.len()
            && (nth == 0 || count < nth.max(1))
            && let Some(groups) = regex.captures_at(text, from)
            && let Some(found) = groups.get(0)
        {
            budget::spend(found.end() - from + 1)?;
            count += 1;
            if count >= nth {
                budget::push(out, &text[copied..found.start()])?;
                expand(replacements.at(row), &groups, out)?;
                copied = found.end();
            }
            from = found.end();
            if found.is_empty() {
                from += text[from..].chars().next().map_or(1, char::len_utf8);
            }
        }
        budget::push(out, &text[copied..])
    })
}

/// Groups are written `$1` as in MySQL, or `\1` as in MariaDB and SingleStore.
fn expand(replacement: &str, groups: &Captures<'_>, out: &mut String) -> Result<()> {
    let mut characters = replacement.chars().peekable();
    while let Some(character) = characters.next() {
        if let Some(digit) = characters.next_if(|next| matches!(character, '$' | '\\') && next.is_ascii_digit()) {
            let group = usize::from(digit as u8 - b'0');
            if group >= groups.len() {
                return refused(format!("regexp_replace: the pattern has no group {group}"));
            }
            budget::push(out, groups.get(group).map_or("", |found| found.as_str()))?;
        } else {
            let literal = characters.next_if(|_| character == '\\').unwrap_or(character);
            budget::push(out, literal.encode_utf8(&mut [0; 4]))?;
        }
    }
    Ok(())
}
