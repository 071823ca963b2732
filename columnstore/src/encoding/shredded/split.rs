//! Splits documents into templates and the values of slots. Memory is proportional to the input: absent values take one bit.

use stoa_kernels::internal::bytes::same;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryArray, BooleanArray, BooleanBufferBuilder, StringViewArray, StringViewBuilder, UInt8Array,
};
use arrow::buffer::{BooleanBuffer, NullBuffer};

use super::finder::{Finder, Found};
use super::presence::{Presence, expand};
use super::sample::choose_slots;
use super::scalars::{self, BARE, NULL, QUOTED};
use super::schema::{self, JsonType, MARKER_LIMIT, SlotDef, marker};
use super::views::ViewBuilder;
use crate::encoding::values::fixed_array;
use crate::{BLOCK_ROWS, Result};

/// The values of a child column, before encoding.
pub(crate) struct Child {
    pub(crate) values: ArrayRef,
    /// Whether these are the typed values of a slot. Queries filter no other children.
    pub(crate) is_typed: bool,
}

impl Child {
    fn auxiliary(values: ArrayRef) -> Child {
        Child { values, is_typed: false }
    }
}

/// The children of a shredded column; `None` if the documents have no frequent paths or are malformed.
pub(crate) fn shred(documents: &StringViewArray) -> Result<Option<Vec<Child>>> {
    let Some(defs) = choose_slots(documents) else { return Ok(None) };
    let mut slots: Vec<SlotBuilder> =
        defs.into_iter().map(|(def, values)| SlotBuilder::new(def, documents.len(), values)).collect();
    let Some(templates) = split(documents, &mut slots) else { return Ok(None) };
    let mut children = vec![Child::auxiliary(Arc::new(templates))];
    let defs = slots.into_iter().map(|slot| Ok(slot.finish(&mut children)?.to_bytes())).collect::<Result<Vec<_>>>()?;
    children.insert(schema::SCHEMA_CHILD, Child::auxiliary(Arc::new(BinaryArray::from_iter_values(defs))));
    Ok(Some(children))
}

/// Fills the slots and returns the templates.
fn split(documents: &StringViewArray, slots: &mut [SlotBuilder]) -> Option<StringViewArray> {
    let mut finder = Finder::new(slots.iter().map(|slot| &slot.def.keys));
    let (mut templates, mut template) = (ViewBuilder::with_capacity(documents.len()), String::new());
    let (mut scratch, mut template_row) = (Scratch::default(), None);
    for (row, document) in documents.iter().enumerate() {
        if row.is_multiple_of(BLOCK_ROWS) {
            stoa_scheduler::checkpoint();
        }
        let Some(document) = document else {
            templates.push("");
            continue;
        };
        if let (true, Some(row)) = (finder.find(document)?, template_row) {
            templates.repeat(row);
        } else {
            write_template(document, &finder.found, slots, &mut template)?;
            templates.push(&template);
            template_row = Some(row);
        }
        let first_escape = memchr::memchr(b'\\', document.as_bytes()).unwrap_or(document.len());
        for &Found { slot, start, end } in &finder.found {
            let slot = &mut slots[slot];
            slot.present.set_bit(row, true);
            let json = document.get(start..end)?;
            if slot.def.ty == JsonType::Text && end <= first_escape && matches!(json.as_bytes(), [b'"', .., b'"']) {
                slot.push_plain_string(document, start + 1..end - 1);
            } else {
                slot.push(json, &mut scratch);
            }
        }
    }
    Some(templates.finish(documents.nulls().cloned()))
}

fn write_template(document: &str, values: &[Found], slots: &[SlotBuilder], out: &mut String) -> Option<()> {
    let literal = |start, end| document.get(start..end).filter(|text: &&str| text.bytes().fold(u8::MAX, u8::min) >= MARKER_LIMIT);
    out.clear();
    let mut at = 0;
    for found in values {
        let prefix = &slots[found.slot].def.prefix;
        let gap = &document.as_bytes()[at..found.start];
        let with_prefix = same(&gap[gap.len().saturating_sub(prefix.len())..], prefix);
        let end = found.start - if with_prefix { prefix.len() } else { 0 };
        if at < end {
            out.push_str(literal(at, end)?);
        }
        for byte in marker(found.slot, with_prefix) {
            out.push(char::from(byte));
        }
        at = found.end;
    }
    out.push_str(literal(at, document.len())?);
    Some(())
}

/// Buffers for strings with escapes.
#[derive(Default)]
struct Scratch {
    unescaped: String,
    printed: Vec<u8>,
}

/// Marks an exception among the formats of a builder. It is not stored.
const EXCEPTION: u8 = u8::MAX;

struct SlotBuilder {
    def: SlotDef,
    present: BooleanBufferBuilder,
    /// The values of a text slot.
    texts: ViewBuilder,
    /// The bits of the values of any other slot.
    numbers: Vec<i64>,
    formats: Vec<u8>,
    exceptions: StringViewBuilder,
}

impl SlotBuilder {
    fn new(def: SlotDef, rows: usize, estimated_values: usize) -> SlotBuilder {
        let mut present = BooleanBufferBuilder::new(rows);
        present.append_n(rows, false);
        let capacity = rows.min(estimated_values + estimated_values / 8);
        let (texts, numbers) = if def.ty == JsonType::Text { (capacity, 0) } else { (0, capacity) };
        SlotBuilder {
            def,
            present,
            texts: ViewBuilder::with_capacity(texts),
            numbers: Vec::with_capacity(numbers),
            formats: Vec::with_capacity(capacity),
            exceptions: StringViewBuilder::with_capacity(0),
        }
    }

    /// Appends the content of a string without escapes to a text slot.
    #[inline(always)]
    fn push_plain_string(&mut self, document: &str, content: Range<usize>) {
        self.texts.push_part(document, content);
        self.formats.push(QUOTED);
    }

    #[inline]
    fn push(&mut self, json: &str, scratch: &mut Scratch) {
        let format = match self.def.ty {
            JsonType::Text => self.push_text(json, scratch),
            JsonType::Integer => self.push_number(scalars::parse_integer(json).map(|value| (value, 0))),
            JsonType::Boolean => self.push_number(scalars::parse_boolean(json).map(|value| (value.into(), 0))),
            JsonType::Timestamp => self.push_number(scalars::parse_timestamp(json)),
            JsonType::Double => {
                let parsed = scalars::parse_double(json);
                self.def.flags |= if matches!(parsed, Some((.., true))) { schema::LONG_DOUBLES } else { 0 };
                self.push_number(parsed.map(|(value, format, _)| (value.to_bits().cast_signed(), format)))
            }
        };
        self.formats.push(match format {
            Some(format) => format,
            None if json == "null" => NULL,
            None => {
                self.exceptions.append_value(json);
                EXCEPTION
            }
        });
    }

    #[inline(always)]
    fn push_number(&mut self, parsed: Option<(i64, u8)>) -> Option<u8> {
        self.numbers.push(parsed.map_or(0, |(bits, _)| bits));
        parsed.map(|(_, format)| format)
    }

    #[inline]
    fn push_text(&mut self, json: &str, Scratch { unescaped, printed }: &mut Scratch) -> Option<u8> {
        let Some(content) = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
            let value = Some(json).filter(|json| *json != "null");
            self.texts.push(value.unwrap_or_default());
            return value.map(|_| BARE);
        };
        if stoa_json::special(content.as_bytes(), 0) == content.len() {
            self.texts.push(content);
            return Some(QUOTED);
        }
        unescaped.clear();
        printed.clear();
        stoa_json::unescape_into(content, unescaped);
        self.texts.push(unescaped);
        let format = scalars::escape_format(content);
        scalars::print_text(unescaped, format, printed);
        (printed == json.as_bytes()).then_some(format)
    }

    fn values(&mut self) -> Result<ArrayRef> {
        let numbers = std::mem::take(&mut self.numbers);
        // A text slot also has the values of its exceptions.
        let (formats, untyped) = (&self.formats, if self.def.ty == JsonType::Text { NULL } else { EXCEPTION });
        let valid = || BooleanBuffer::collect_bool(formats.len(), |at| formats[at] != NULL && formats[at] != untyped);
        let nulls = memchr::memchr2(NULL, untyped, formats).map(|_| NullBuffer::new(valid()));
        Ok(match self.def.ty {
            JsonType::Text => Arc::new(std::mem::take(&mut self.texts).finish(nulls)),
            JsonType::Boolean => {
                Arc::new(BooleanArray::new(BooleanBuffer::collect_bool(numbers.len(), |at| numbers[at] != 0), nulls))
            }
            ty => fixed_array(&ty.to_arrow(), numbers.into(), self.formats.len(), nulls)?,
        })
    }

    /// Appends the children of the slot.
    fn finish(mut self, children: &mut Vec<Child>) -> Result<SlotDef> {
        let (values, present) = (self.values()?, self.present.finish());
        let SlotBuilder { mut def, mut formats, mut exceptions, .. } = self;
        let mut counts = [0usize; 256];
        formats.chunk_by(u8::eq).for_each(|run| counts[usize::from(run[0])] += run.len());
        let usual = (0..NULL).rev().max_by_key(|format| counts[usize::from(*format)]).unwrap_or(0);
        def.format = usual;
        def.flags |= if counts[usize::from(NULL)] > 0 { schema::JSON_NULLS } else { 0 };
        def.flags |= push_child(Child { values, is_typed: true }, &present, schema::SPARSE, children)?;
        if counts[usize::from(usual)] == formats.len() {
            return Ok(def);
        }
        if !def.is_sparse() {
            let compact = std::mem::replace(&mut formats, vec![usual; present.len()]);
            present.set_indices().zip(compact).for_each(|(row, format)| formats[row] = format);
        }
        let rows = BooleanBuffer::collect_bool(formats.len(), |at| formats[at] != usual && formats[at] != EXCEPTION);
        let unusual = UInt8Array::from(rows.set_indices().map(|at| formats[at]).collect::<Vec<_>>());
        if !unusual.is_empty() {
            def.flags |=
                schema::FORMATS | push_child(Child::auxiliary(Arc::new(unusual)), &rows, schema::SPARSE_FORMATS, children)?;
        }
        if counts[usize::from(EXCEPTION)] > 0 {
            let rows = BooleanBuffer::collect_bool(formats.len(), |at| formats[at] == EXCEPTION);
            let child = Child::auxiliary(Arc::new(exceptions.finish()));
            def.flags |= schema::EXCEPTIONS | push_child(child, &rows, schema::SPARSE_EXCEPTIONS, children)?;
        }
        Ok(def)
    }
}

/// Appends a child that has the values of the `present` rows. Returns `sparse_flag` if it is stored with a presence child.
fn push_child(child: Child, present: &BooleanBuffer, sparse_flag: u8, children: &mut Vec<Child>) -> Result<u8> {
    // Encodings spend as many bits on a NULL as on a value.
    if child.values.len() * 3 < present.len() * 2 {
        children.extend([Child::auxiliary(Presence::to_array(present)), child]);
        return Ok(sparse_flag);
    }
    children.push(Child { values: expand(&child.values, present.clone())?, ..child });
    Ok(0)
}
