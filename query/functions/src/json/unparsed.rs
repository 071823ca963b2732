//! Extraction from strings that are not yet known to be JSON: one pass validates a document and finds the value.

use arrow::array::ArrayRef;
use stoa_json::{MISMATCH, Template};
use stoa_kernels::views::INLINE;
use stoa_plan::functions::{Function, JsonFunction};

use super::path::Path;
use super::{Places, Value, extracted, require_valid};
use crate::arguments::{Argument, Arguments, Texts};
use crate::{Result, budget};

/// Fewer rows do not repay a template.
const MIN_ROWS: usize = 32;
/// Longer documents are not matched.
const MAX_DOCUMENT: usize = 8 << 10;
/// Documents that are matched together, and so should fit the L1 cache.
const CHUNK: usize = 64;
/// Speculation ends for a batch when poor chunks outnumber the others by this many.
const MAX_DEFICIT: usize = 3;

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
    let located = locate(arguments.texts(0), path, arguments.rows);
    arguments.cut_or_write_texts(|row, document, out| {
        let found = match located[row] {
            (start, end) if start < end => Some(Value::within(document, start as usize..end as usize)),
            (MISMATCH, _) => require_valid(document).map(|()| path.find(Value::of(document)))?,
            _ => path.find(Value::of(document)),
        };
        Ok(extracted(function, found, out))
    })
}

/// For each document that fits a template, the range of the value, which is empty if it is unknown. [`MISMATCH`] for the others.
fn locate(texts: Texts<'_>, path: &Path, rows: usize) -> Vec<(u32, u32)> {
    let (mut located, mut template, mut poor) = (vec![(MISMATCH, 0); rows], None, 0);
    let is_eligible = |view: &u128| (INLINE as usize + 1..=MAX_DOCUMENT).contains(&(*view as u32 as usize));
    for (chunk, (views, located)) in texts.views().chunks(CHUNK).zip(located.chunks_mut(CHUNK)).enumerate() {
        let Some(sample) = views.iter().position(is_eligible).filter(|_| 2 * poor < chunk + MAX_DEFICIT) else { continue };
        let (document, index) = (texts.at(chunk * CHUNK + sample), (views[sample] >> 64) as u32);
        let buffer = texts.buffers()[index as usize].as_slice();
        if template.is_none() && stoa_json::is_valid(document) {
            // After a poor chunk, array lengths are no longer expected to repeat.
            template = Template::of(document, path.find(Value::of(document)).map(Value::range).as_ref(), poor == 0);
        }
        let Some(own) = template.as_ref().filter(|_| buffer.len() < MISMATCH as usize) else { continue };
        let (mut positions, mut found, mut hits) = ([MISMATCH; CHUNK], [(0, 0); CHUNK], 0);
        for (at, view) in positions.iter_mut().zip(views) {
            *at = if is_eligible(view) && (view >> 64) as u32 == index { (view >> 96) as u32 } else { MISMATCH };
        }
        own.match_all(buffer, &mut positions, &mut found);
        for (((located, view), end), (from, to)) in located.iter_mut().zip(views).zip(&positions).zip(&found) {
            let start = (view >> 96) as u32;
            if *end != MISMATCH && end - start == *view as u32 {
                *located = (from.saturating_sub(start), to.saturating_sub(start));
                hits += 1;
            }
        }
        if hits * 2 < CHUNK && hits * 2 < views.iter().filter(|view| is_eligible(view)).count() {
            (template, poor) = (None, poor + 1);
        }
    }
    located
}
