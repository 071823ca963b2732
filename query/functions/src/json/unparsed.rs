//! Extraction from strings that are not yet known to be JSON: one pass validates a document and finds the value.

use arrow::array::ArrayRef;
use stoa_json::{PADDING, Template};
use stoa_plan::functions::{Function, JsonFunction};

use super::path::Path;
use super::{Places, Value, extracted, require_valid};
use crate::arguments::{Argument, Arguments};
use crate::{Result, budget};

/// Fewer rows do not repay a template.
const MIN_ROWS: usize = 32;
/// Longer documents do not become templates.
const MAX_DOCUMENT: usize = 8 << 10;
/// After this many misses, array lengths are no longer expected to repeat.
const STRICT_MISSES: usize = 4;
/// Speculation ends for a batch when misses exceed hits by this many.
const MAX_DEFICIT: usize = 16;

/// `function(json_parse(text), path...)`, given the text and constant paths that are not NULL. `function` is `Extract`, `Part` or
/// `ExtractText`.
///
/// # Errors
/// If a text is not JSON, or a path is invalid.
pub fn parse_and_extract(function: JsonFunction, arguments: &[Argument], rows: usize) -> Result<ArrayRef> {
    let arguments = Arguments::new(arguments, rows, true).reserved_for(Function::Json(function))?;
    let result = match &Places::new(&arguments, 1)?.paths[..] {
        [path] if path.has_only_keys() && rows >= MIN_ROWS => speculate(function, &arguments, path),
        _ => super::validate(&arguments).and_then(|()| super::extract(function, &arguments)),
    };
    // An interrupted search may have stopped early without an error.
    budget::spend(0)?;
    result
}

fn speculate(function: JsonFunction, arguments: &Arguments<'_>, path: &Path) -> Result<ArrayRef> {
    let (texts, mut template, mut hits, mut misses) = (arguments.texts(0), Template::default(), 0, 0usize);
    arguments.cut_or_write_texts(|row, document, out| {
        let padded = texts.padded(row, PADDING).filter(|_| misses < hits + MAX_DEFICIT);
        let found = if let Some(found) = padded.and_then(|padded| template.matches(document, padded)) {
            hits += 1;
            found.or_else(|| path.find(Value::of(document)))
        } else {
            require_valid(document)?;
            let found = path.find(Value::of(document));
            misses += usize::from(padded.is_some());
            if padded.is_some() && misses.is_power_of_two() && document.len() <= MAX_DOCUMENT {
                template = Template::of(document, found.map(Value::range).as_ref(), misses < STRICT_MISSES);
            }
            found
        };
        Ok(extracted(function, found, out))
    })
}
