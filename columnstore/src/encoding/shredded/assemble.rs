//! Restores documents: the values of each slot are printed a block at a time, then spliced into the templates.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, UInt32Type};
use memchr::memmem::Finder;

use super::presence::RowSpan;
use super::schema::{MARKER_LIMIT, OpenChild, SCHEMA_CHILD, Schema, TEMPLATE_CHILD, expect, read_marker};
use super::slot::{JsonSlot, PADDING, Printed, Strings};
use crate::cache::Charged;
use crate::encoding::EncodedColumn;
use crate::encoding::values::damaged;
use crate::{BLOCK_ROWS, Datum, Result};

/// The documents of a shredded column. They may be *pruned* to a path: only the value at that path is then correct.
#[derive(Debug)]
pub struct JsonDocuments {
    templates: Arc<EncodedColumn>,
    /// `None`: the slot is pruned, and its values read as `0`.
    slots: Vec<Option<JsonSlot>>,
    prefix_bytes: Vec<u8>,
    prefixes: Vec<Range<usize>>,
    /// A quoted key of the path that only templates contain. Documents without it read as `{}`.
    needle: Option<Box<Finder<'static>>>,
    /// The document for each entry of the templates' dictionary, if all slots are pruned.
    entries: OnceLock<Charged<ArrayRef>>,
}

/// The state of a slot while a block is spliced.
struct Cursor<'a> {
    /// The prefix, followed by padding.
    prefix: &'a [u8],
    prefix_length: usize,
    bytes: &'a [u8],
    /// The places of its remaining values in `bytes`.
    places: std::slice::Iter<'a, (u32, u32)>,
}

/// The places of a pruned slot.
static PRUNED_PLACES: [(u32, u32); BLOCK_ROWS] = [(0, 1); BLOCK_ROWS];
/// The output is initialized this many bytes ahead, which stay in the cache until they are written.
const AHEAD: usize = 8 << 10;

/// Copies the first bytes of a buffer to `out[at..]`, and returns their end; `None` if they do not fit. A copy of fixed size is faster than
/// a call of `memcpy`.
#[inline(always)]
fn copy(out: &mut [u8], at: usize, buffer: &[u8], length: usize) -> Option<usize> {
    const HALF: usize = PADDING / 2;
    let rest = out.get_mut(at..)?;
    match (rest.first_chunk_mut::<PADDING>(), buffer.first_chunk::<PADDING>()) {
        (Some(to), Some(from)) if length <= PADDING => {
            to[..HALF].copy_from_slice(&from[..HALF]);
            if length > HALF {
                to[HALF..].copy_from_slice(&from[HALF..]);
            }
        }
        _ => rest.get_mut(..length)?.copy_from_slice(buffer.get(..length)?),
    }
    Some(at + length)
}

/// Writes a document to `out[at..]`, and returns its end; `None` if the template does not match the slots.
#[inline(never)]
fn splice(mut template: &[u8], cursors: &mut [Cursor<'_>], out: &mut [u8], mut at: usize) -> Option<usize> {
    loop {
        while let [first @ ..MARKER_LIMIT, second, rest @ ..] = template {
            let (slot, with_prefix) = read_marker(*first, *second);
            let cursor = cursors.get_mut(slot)?;
            let &(start, length) = cursor.places.find(|(_, length)| *length > 0)?;
            at = copy(out, at, cursor.prefix, if with_prefix { cursor.prefix_length } else { 0 })?;
            at = copy(out, at, cursor.bytes.get(start as usize..)?, length as usize)?;
            template = rest;
        }
        if template.is_empty() {
            return Some(at);
        }
        // The literal text up to the next control character, which is a marker or whitespace.
        let length = stoa_kernels::window::next_mark(template, 1, [0; 2]);
        at = copy(out, at, template, length)?;
        template = &template[length..];
    }
}

impl JsonDocuments {
    /// Opens the whole documents.
    pub(crate) fn open(children: &[Arc<EncodedColumn>], rows: usize) -> Result<JsonDocuments> {
        let open = |child: usize| children.get(child).cloned().ok_or_else(|| damaged("missing child of a shredded column"));
        JsonDocuments::pruned(&Schema::read(&*open(SCHEMA_CHILD)?)?, &[], rows, &open)
    }

    /// Opens only the children that the path of these keys needs.
    pub(crate) fn pruned(schema: &Schema, keys: &[String], rows: usize, open: OpenChild<'_>) -> Result<JsonDocuments> {
        let (mut slots, mut prefix_bytes, mut prefixes) = (vec![], vec![], vec![]);
        for def in &schema.slots {
            let is_needed = def.keys.iter().zip(keys).all(|(own, wanted)| own == wanted);
            slots.push(is_needed.then(|| JsonSlot::open(def, rows, open, None)).transpose()?);
            prefixes.push(prefix_bytes.len()..prefix_bytes.len() + def.prefix.len());
            prefix_bytes.extend_from_slice(&def.prefix);
        }
        prefix_bytes.extend([0; PADDING]);
        // A prefix starts with punctuation or whitespace, so it cannot start inside such a key.
        let words = keys.iter().rev().filter(|key| key.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c)));
        let mut needles = words.map(|key| Box::new(Finder::new(&format!("\"{key}\"")).into_owned()));
        let needle = needles.find(|needle| slots.iter().all(Option::is_none) && !may_contain(&prefix_bytes, needle));
        let templates = expect(open(TEMPLATE_CHILD)?, &DataType::Utf8View, rows)?;
        Ok(JsonDocuments { templates, slots, prefix_bytes, prefixes, needle, entries: OnceLock::new() })
    }

    /// The document of one row.
    pub(crate) fn value(&self, row: usize) -> Result<Datum> {
        let document = self.read(RowSpan { first: row, rows: 1, selection: Some(&[0]) })?;
        Ok(Datum::Bytes(Strings::of(&document).at(0).into()))
    }

    pub(crate) fn describe(&self) -> String {
        format!("{} paths, templates {}", self.slots.len(), self.templates.describe())
    }

    /// Reads documents. Pruned documents may have a dictionary.
    ///
    /// # Errors
    /// As [`EncodedColumn::read`].
    pub fn read(&self, span: RowSpan<'_>) -> Result<ArrayRef> {
        let templates = span.read(&self.templates)?;
        let Some(coded) = templates.as_dictionary_opt::<UInt32Type>().filter(|_| self.slots.iter().all(Option::is_none)) else {
            return self.assemble(&templates, span);
        };
        let entries = match self.entries.get() {
            Some(entries) => entries,
            None => {
                let entries = self.assemble(coded.values(), RowSpan { first: 0, rows: coded.values().len(), selection: None })?;
                self.entries.get_or_init(|| Charged::array(entries))
            }
        };
        Ok(Arc::new(coded.with_values(Arc::clone(entries))))
    }

    fn assemble(&self, templates: &ArrayRef, span: RowSpan<'_>) -> Result<ArrayRef> {
        let (texts, nulls, count) = (Strings::of(templates), templates.nulls(), span.count());
        let (mut out, mut places, mut values) = (Vec::new(), Vec::with_capacity(count), Printed::default());
        let mut at = 0;
        for done in (0..count).step_by(BLOCK_ROWS) {
            let end = count.min(done + BLOCK_ROWS);
            let mut cursors = self.print_slots(span, done..end, &mut values)?;
            // The most bytes that the slots add to one template, and to all.
            let (mut longest, mut total) = (0, 0);
            for (cursor, slot) in cursors.iter().zip(&self.slots) {
                let lengths = cursor.places.clone().map(|(_, length)| *length);
                let (most, sum) = if slot.is_none() {
                    (1, 0)
                } else {
                    lengths.fold((0, 0), |(most, sum), own| (own.max(most), sum + own as usize))
                };
                longest += most as usize + cursor.prefix_length;
                total += sum + if slot.is_none() { 0 } else { cursor.prefix_length * cursor.places.len() };
            }
            if done == 0 {
                // The first block predicts the size of the others.
                let row_bytes = total / end + (0..end).map(|row| texts.at(row).len()).sum::<usize>() / end + 2;
                out.reserve_exact(row_bytes * count.min(16 * BLOCK_ROWS) + if count > 1 { longest } else { 0 });
            }
            for row in done..end {
                let start = at;
                if nulls.is_none_or(|nulls| nulls.is_valid(row)) {
                    let template = texts.at(row).as_bytes();
                    let template =
                        if self.needle.as_ref().is_none_or(|key| may_contain(template, key)) { template } else { b"{}" };
                    let needed = at + template.len() + longest;
                    if out.len() < needed {
                        out.resize(out.capacity().clamp(needed, needed + AHEAD), 0);
                    }
                    at = splice(template, &mut cursors, &mut out, at)
                        .ok_or_else(|| damaged("a JSON template does not match its values"))?;
                }
                places.push((start as u32, (at - start) as u32));
            }
        }
        out.truncate(at);
        // Queries are charged for the capacity.
        if out.capacity() > out.len() + out.len() / 4 {
            out.shrink_to_fit();
        }
        Printed { bytes: out, places }.finish(nulls.cloned())
    }

    /// Prints the values of some of the selected rows.
    fn print_slots<'a>(&'a self, span: RowSpan<'_>, part: Range<usize>, values: &'a mut Printed) -> Result<Vec<Cursor<'a>>> {
        let (first, last) =
            span.selection.map_or((part.start, part.end - 1), |rows| (rows[part.start] as usize, rows[part.end - 1] as usize));
        let first = if span.selection.is_some() { first - first % BLOCK_ROWS } else { first };
        let selection: Option<Vec<u32>> = span.selection.map(|rows| rows[part].iter().map(|row| row - first as u32).collect());
        let span = RowSpan { first: span.first + first, rows: last + 1 - first, selection: selection.as_deref() };
        values.bytes.clear();
        values.places.clear();
        let mut printed = Vec::with_capacity(self.slots.len());
        for slot in self.slots.iter().flatten() {
            let start = values.places.len();
            printed.push((slot.print(span, values)?, start..values.places.len()));
            // Without this gap, the places of all slots would compete for one cache set.
            values.places.extend([(0, 0); 8]);
        }
        values.bytes.extend([0; PADDING]);
        let (values, mut printed) = (&*values, printed.into_iter());
        let cursor = |(slot, prefix): (&Option<JsonSlot>, &Range<usize>)| {
            let (bytes, places): (&[u8], &[_]) = match slot.as_ref().and_then(|_| printed.next()) {
                Some((bytes, places)) => (bytes.unwrap_or(&values.bytes), &values.places[places]),
                None => (&[b'0'; PADDING], &PRUNED_PLACES),
            };
            Cursor { prefix: &self.prefix_bytes[prefix.start..], prefix_length: prefix.len(), bytes, places: places.iter() }
        };
        Ok(self.slots.iter().zip(&self.prefixes).map(cursor).collect())
    }
}

/// Whether a text may contain a key, which escapes can disguise.
fn may_contain(text: &[u8], key: &Finder<'_>) -> bool {
    let is_unicode_escape = |at: usize| text.get(at + 1) == Some(&b'u');
    key.find(text).is_some() || memchr::memchr_iter(b'\\', text).any(is_unicode_escape)
}
