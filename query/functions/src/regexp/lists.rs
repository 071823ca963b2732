//! The regular expression functions that return lists of substrings.

use arrow::array::ArrayRef;

use super::{Expressions, number};
use crate::Result;
use crate::arguments::Arguments;
use crate::nested::strings::substrings;

/// The groups of the first match, or the whole match if the pattern has none.
pub(crate) fn groups(call: &Arguments<'_>) -> Result<ArrayRef> {
    let mut expressions = Expressions::new(call, 2);
    substrings(call, |row, text, parts| {
        let expression = expressions.at(row)?;
        let groups = if expression.find(text, 0, true) { expression.places.len() } else { 0 };
        (usize::from(groups > 1)..groups).try_for_each(|group| parts.push(expression.place(group)))?;
        Ok(groups > 0)
    })
}

/// One group of every match.
pub(crate) fn all(call: &Arguments<'_>) -> Result<ArrayRef> {
    let mut expressions = Expressions::new(call, 3);
    substrings(call, |row, text, parts| {
        let (expression, group, mut end) = (expressions.at(row)?, number(call, 2, row, 0, 0)?, None);
        while let Some(found) = expression.next(text, end, group > 0) {
            end = Some(found.end);
            parts.push(expression.place(group))?;
        }
        Ok(true)
    })
}

/// As in PostgreSQL, an empty match at either end of the string does not split.
pub(crate) fn split(call: &Arguments<'_>) -> Result<ArrayRef> {
    let mut expressions = Expressions::new(call, 2);
    substrings(call, |row, text, parts| {
        let (expression, mut end) = (expressions.at(row)?, None);
        let matches = std::iter::from_fn(|| expression.next(text, end, false).inspect(|found| end = Some(found.end)));
        parts.push_between(matches.filter(|found| found.end > 0 && found.start < text.len()))?;
        Ok(true)
    })
}
