//! Restores documents: the values of each slot are printed a block at a time, then spliced into the templates.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, UInt32Type};
use memchr::memmem::Finder;

use super::presence::RowSpan;
use super::scalars::{PADDING, append};
use super::schema::{MARKER_LIMIT, OpenChild, SCHEMA_CHILD, Schema, TEMPLATE_CHILD, expect, read_marker};
use super::slot::{JsonSlot, Printed, Strings};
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
    entries: OnceLock<ArrayRef>,
}

/// The state of a slot while a block is spliced.
struct Cursor {
    prefix: Range<usize>,
    /// The place of its next value; `None` if it is pruned.
    next: Option<usize>,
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
                self.entries.get_or_init(|| entries)
            }
        };
        Ok(Arc::new(coded.with_values(Arc::clone(entries))))
    }

    fn assemble(&self, templates: &ArrayRef, span: RowSpan<'_>) -> Result<ArrayRef> {
        let (texts, nulls, count) = (Strings::of(templates), templates.nulls(), span.count());
        let (mut out, mut places, mut values) = (Vec::new(), Vec::with_capacity(count), Printed::default());
        for done in (0..count).step_by(BLOCK_ROWS) {
            let end = count.min(done + BLOCK_ROWS);
            let mut cursors = self.print_slots(span, done..end, &mut values)?;
            // The first block predicts the size of the others.
            out.reserve_exact(match done {
                0 => values.bytes.len() * 2,
                BLOCK_ROWS => (out.len() / BLOCK_ROWS * 17 / 16 + 1) * (count - done).min(16 * BLOCK_ROWS),
                _ => 0,
            });
            for row in done..end {
                let start = out.len();
                if nulls.is_none_or(|nulls| nulls.is_valid(row)) {
                    let spliced = self.splice(texts.at(row).as_bytes(), &mut cursors, &values, &mut out);
                    spliced.ok_or_else(|| damaged("a JSON template references a missing value"))?;
                }
                places.push((start as u32, (out.len() - start) as u32));
            }
        }
        // Queries are charged for the capacity.
        if out.capacity() > out.len() + out.len() / 4 {
            out.shrink_to_fit();
        }
        Printed { bytes: out, places }.finish(nulls.cloned())
    }

    /// Prints the values of some of the selected rows.
    fn print_slots(&self, span: RowSpan<'_>, part: Range<usize>, values: &mut Printed) -> Result<Vec<Cursor>> {
        let (first, last) =
            span.selection.map_or((part.start, part.end - 1), |rows| (rows[part.start] as usize, rows[part.end - 1] as usize));
        let first = if span.selection.is_some() { first - first % BLOCK_ROWS } else { first };
        let selection: Option<Vec<u32>> = span.selection.map(|rows| rows[part].iter().map(|row| row - first as u32).collect());
        let span = RowSpan { first: span.first + first, rows: last + 1 - first, selection: selection.as_deref() };
        values.bytes.clear();
        values.places.clear();
        let mut cursors = Vec::with_capacity(self.slots.len());
        for (slot, prefix) in self.slots.iter().zip(&self.prefixes) {
            cursors.push(Cursor { prefix: prefix.clone(), next: slot.as_ref().map(|_| values.places.len()) });
            if let Some(slot) = slot {
                slot.print(span, values)?;
                // Without this gap, the places of all slots would compete for one cache set.
                values.places.extend([(0, 0); 8]);
            }
        }
        values.bytes.extend([0; PADDING]);
        Ok(cursors)
    }

    #[inline(always)]
    fn splice(&self, mut template: &[u8], cursors: &mut [Cursor], values: &Printed, out: &mut Vec<u8>) -> Option<()> {
        if self.needle.as_ref().is_some_and(|needle| !may_contain(template, needle)) {
            template = b"{}";
        }
        loop {
            while let [first @ ..MARKER_LIMIT, second, rest @ ..] = template {
                let (slot, with_prefix) = read_marker(*first, *second);
                let Cursor { prefix, next } = cursors.get_mut(slot)?;
                append(out, &self.prefix_bytes, prefix.start, if with_prefix { prefix.end - prefix.start } else { 0 });
                template = rest;
                let Some(next) = next else {
                    out.push(b'0');
                    continue;
                };
                while values.places.get(*next)?.1 == 0 {
                    *next += 1;
                }
                let (start, length) = values.places[*next];
                append(out, &values.bytes, start as usize, length as usize);
                *next += 1;
            }
            if template.is_empty() {
                return Some(());
            }
            // The literal text up to the next control character, which is a marker or whitespace.
            out.extend_from_slice(template.split_off(..stoa_kernels::window::next_mark(template, 1, [0; 2]))?);
        }
    }
}

/// Whether a text may contain a key, which escapes can disguise.
fn may_contain(text: &[u8], key: &Finder<'_>) -> bool {
    let is_unicode_escape = |at: usize| text.get(at + 1) == Some(&b'u');
    key.find(text).is_some() || memchr::memchr_iter(b'\\', text).any(is_unicode_escape)
}
