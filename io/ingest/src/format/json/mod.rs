//! JSON records. Values keep their text until they are parsed as the type of their column, so numbers lose no digits.

mod layout;

use std::borrow::Cow;
use std::collections::HashMap;

use arrow::datatypes::DataType as Arrow;
use memchr::memchr;
use serde::de::IgnoredAny;
use stoa_files::decode::{Encoding, Field, Kind, Records, UTF_8, compact};
use stoa_files::internal::{Arrays, Document, Framing, JsonCursor, Scope, indent};
use stoa_json::internal::is_too_deep;
use stoa_json::{Kind as JsonKind, Value};

use self::layout::Layout;
use super::fields::{Fields, IfAbsent, Target};
use super::text::{Chunk, Cursor, State, TextFormat};

/// The records that a [`Layout`] must match to be worth building.
const MIN_RUN: usize = 4;

/// The paths of the fields as a tree, so that each object is scanned once.
#[derive(Default)]
struct PathNode {
    /// The fields whose paths end here.
    fields: Vec<usize>,
    members: Vec<(String, PathNode)>,
    positions: HashMap<String, usize>,
}

impl PathNode {
    fn add(&mut self, path: &[String], field: usize, ignores_case: bool) {
        let mut node = self;
        for name in path {
            let key = if ignores_case { name.to_ascii_lowercase() } else { name.clone() };
            let at = *node.positions.entry(key).or_insert(node.members.len());
            if at == node.members.len() {
                node.members.push((name.clone(), PathNode::default()));
            }
            node = &mut node.members[at].1;
        }
        node.fields.push(field);
    }

    /// The index in `members` for a key.
    fn position(&self, key: &str, ignores_case: bool) -> Option<usize> {
        let folded = (ignores_case && key.bytes().any(|byte| byte.is_ascii_uppercase())).then(|| key.to_ascii_lowercase());
        self.positions.get(folded.as_deref().unwrap_or(key)).copied()
    }

    fn is_found(&self, found: &[Option<Value<'_>>]) -> bool {
        self.fields.iter().any(|field| found[*field].is_some())
    }

    /// Finds the values of the fields at and below this node. Of repeated keys, the last one counts.
    #[inline]
    fn extract<'a>(&self, value: Value<'a>, ignores_case: bool, has_escapes: bool, found: &mut [Option<Value<'a>>]) {
        self.fields.iter().for_each(|field| found[*field] = Some(value));
        if !self.members.is_empty() {
            self.extract_members(value, ignores_case, has_escapes, found, |_| ());
        }
    }

    #[inline(never)]
    fn extract_members<'a>(
        &self,
        value: Value<'a>,
        ignores_case: bool,
        has_escapes: bool,
        found: &mut [Option<Value<'a>>],
        mut unmapped: impl FnMut(&str),
    ) {
        let mut expected = 0;
        for (key, value) in value.members() {
            let quoted = key.text();
            let raw = &quoted[1..quoted.len() - 1];
            let key = if has_escapes { stoa_json::unescaped(raw) } else { Cow::Borrowed(raw) };
            // Members usually have the order of the fields.
            if self.members.get(expected).is_none_or(|(name, _)| *name != key) {
                let Some(at) = self.position(&key, ignores_case) else {
                    unmapped(&key);
                    continue;
                };
                let (name, node) = &self.members[at];
                // An exact match takes precedence.
                if *name != key && node.is_found(found) {
                    continue;
                }
                expected = at;
            }
            self.members[expected].1.extract(value, ignores_case, has_escapes, found);
            expected += 1;
        }
    }
}

/// The JSON format of a pipeline.
pub(super) struct Json {
    paths: PathNode,
    /// See [`crate::internal::Task::root`].
    root: Vec<String>,
}

/// The column at fault and the reason.
type Refusal = (Option<String>, String);

impl Json {
    pub fn new(fields: &Fields, root: &[String]) -> Json {
        let mut paths = PathNode::default();
        for (field, target) in fields.targets.iter().enumerate() {
            paths.add(&target.path, field, fields.implicit);
        }
        Json { paths, root: root.to_vec() }
    }

    pub fn has_root(&self) -> bool {
        !self.root.is_empty()
    }

    fn framing<'a>(&'a self, text: &'a [u8], is_last: bool) -> Framing<'a> {
        // `[]` is a record where only whole records are loaded.
        let top_level = if self.paths.members.is_empty() { Arrays::OfObjects } else { Arrays::OfObjectsOrEmpty };
        Framing { text, is_last, arrays: if self.has_root() { Arrays::At(&self.root) } else { top_level } }
    }

    /// Adds the lines after `model`, which ends at the cursor, while they have its layout. Returns their number.
    fn add_similar(&self, fields: &Fields, model: &str, text: &str, cursor: &mut JsonCursor, chunk: &mut Chunk) -> usize {
        let Some(layout) = Layout::of(model, &self.paths, fields.implicit) else { return 0 };
        let (mut found, mut count) = (vec![None; fields.targets.len()], 0);
        while !chunk.is_full(&fields.memory)
            && let Some((record, end)) = next_line(text, cursor.at)
            && let Some(has_escapes) = layout.extract(record, &mut found)
        {
            (cursor.at, cursor.line, count) = (end, cursor.line + 1, count + 1);
            Json::add_record(fields, record, cursor.line, has_escapes, &found, chunk);
        }
        count
    }

    /// Adds or rejects a valid record whose fields were found.
    fn add_record(fields: &Fields, record: &str, line: u64, has_escapes: bool, found: &[Option<Value<'_>>], chunk: &mut Chunk) {
        let first = chunk.records.fields();
        match Json::cells(fields, Value::of(record), has_escapes, found, chunk) {
            Ok(()) => chunk.records.add(line, record.as_bytes()),
            Err((column, reason)) => {
                chunk.records.fields.truncate(first);
                chunk.reject(line, column, reason, record.as_bytes());
            }
        }
    }

    /// Adds the cells of a record.
    fn cells(
        fields: &Fields,
        record: Value<'_>,
        has_escapes: bool,
        found: &[Option<Value<'_>>],
        chunk: &mut Chunk,
    ) -> Result<(), Refusal> {
        if fields.implicit && record.kind() != JsonKind::Object {
            return Err((None, "the record is not a JSON object".into()));
        }
        if fields.implicit && found.iter().all(Option::is_none) && record.members().next().is_some() {
            return Err((None, super::NO_MATCHING_FIELD.into()));
        }
        for (target, value) in fields.targets.iter().zip(found) {
            let refusal = |reason| (Some(target.column.name.clone()), reason);
            match value {
                Some(value) => push_cell(target, *value, has_escapes, fields.implicit, &mut chunk.records).map_err(refusal)?,
                None if target.is_required() => return Err(refusal(target.missing())),
                None => chunk.records.pad(1),
            }
        }
        for (field, target) in fields.targets.iter().enumerate() {
            if found[field].is_none() && !matches!(target.if_absent, IfAbsent::Null) {
                chunk.set_absent(field);
            }
        }
        Ok(())
    }
}

/// If only separators follow `at` on its line: the next complete line without separators around it, and the end of that text.
fn next_line(text: &str, at: usize) -> Option<(&str, usize)> {
    let (bytes, is_content) = (text.as_bytes(), |byte: &u8| !matches!(byte, b' ' | b'\t' | b'\r' | b','));
    let newline = at + bytes.get(at..)?.iter().position(is_content)?;
    let start = newline + 1 + indent(bytes[newline..].strip_prefix(b"\n")?);
    let line = text.get(start..start + memchr(b'\n', &bytes[start..])?)?.trim_ascii_end();
    let line = line.strip_suffix(',').unwrap_or(line);
    Some((line, start + line.len()))
}

/// Adds a value of the record that will be appended to `out.raw` next.
fn push_cell(target: &Target, value: Value<'_>, has_escapes: bool, implicit: bool, out: &mut Records) -> Result<(), String> {
    let (text, mut range, start) = (value.text(), value.range(), out.unescaped.len());
    let mut kind = if value.kind() == JsonKind::String { Kind::Quoted } else { Kind::Plain };
    match value.kind() {
        JsonKind::Null => kind = Kind::Null,
        JsonKind::Boolean if target.is_variable || target.column.ty.is_numeric() => {
            out.unescaped.push(if text == "true" { b'1' } else { b'0' });
        }
        // COPY TO writes documents as strings, and COPY FROM unwraps them.
        JsonKind::String if target.ty.is_json() && !(implicit && holds_document(text)) => {}
        JsonKind::String if has_escapes && text.contains('\\') => {
            let text: String = serde_json::from_str(text).map_err(|_| "invalid JSON: unpaired surrogate in a string")?;
            out.unescaped.extend_from_slice(text.as_bytes());
        }
        JsonKind::String => range = range.start + 1..range.end - 1,
        JsonKind::Object | JsonKind::Array if target.ty.is_json() || !(target.is_variable || target.path.is_empty()) => {
            compact(text.as_bytes(), &mut out.unescaped);
        }
        _ => {}
    }
    let (unescaped, base) = (out.unescaped.len() > start, out.raw.len());
    let (start, end) = if unescaped { (start, out.unescaped.len()) } else { (base + range.start, base + range.end) };
    out.fields.push(Field { start: start as u32, end: end as u32, kind, unescaped });
    Ok(())
}

/// Whether the content of a JSON string is JSON.
fn holds_document(string: &str) -> bool {
    serde_json::from_str::<String>(string).is_ok_and(|content| is_json(&content) && !is_too_deep(&content))
}

/// Whether a text is JSON. The fast check declines `\u` escapes and deep nesting.
pub(crate) fn is_json(text: &str) -> bool {
    stoa_json::is_valid(text) || serde_json::from_str::<IgnoredAny>(text).is_ok()
}

fn state_of(scope: Scope) -> (State, Document) {
    (if scope.in_array { State::InArray } else { State::Records }, scope.document)
}

impl TextFormat for Json {
    fn split(&self, fields: &Fields, text: &[u8], is_last: bool, position: &mut Cursor, chunk: &mut Chunk) {
        let scope = Scope { in_array: position.state == State::InArray, document: position.document };
        let (framing, cursor) =
            (self.framing(text, is_last), &mut JsonCursor { at: position.at, line: position.line, scope, last_bracket: None });
        let mut found = vec![None; fields.targets.len()];
        // Records of varying layout double the pause between attempts.
        let (mut utf8, mut scanned, mut pause) = (None, 0usize, 1usize);
        while !chunk.is_full(&fields.memory)
            && let Some((line, frame)) = framing.next(cursor, stoa_json::is_valid)
        {
            let record = match frame {
                Ok(record) => record,
                Err((bytes, reason)) => {
                    chunk.reject(line, None, reason, bytes);
                    continue;
                }
            };
            let has_escapes = memchr(b'\\', record.as_bytes()).is_some();
            found.fill(None);
            if fields.implicit {
                self.paths.extract_members(Value::of(record), true, has_escapes, &mut found, |name| chunk.set_unmapped(name));
            } else {
                self.paths.extract(Value::of(record), false, has_escapes, &mut found);
            }
            Json::add_record(fields, record, line, has_escapes, &found, chunk);
            scanned += 1;
            if scanned >= pause && (text.len() - cursor.at) / MIN_RUN >= record.len() {
                let text = *utf8.get_or_insert_with(|| std::str::from_utf8(text).unwrap_or_default());
                let run = self.add_similar(fields, record, text, cursor, chunk);
                (scanned, pause) = (0, if run < MIN_RUN { 2 * pause } else { 1 });
            }
        }
        let (state, document) = state_of(cursor.scope);
        *position = Cursor { at: cursor.at, line: cursor.line, state, document };
    }

    fn boundary(&self, block: &[u8]) -> Option<(usize, (State, Document))> {
        self.framing(block, false).boundary().map(|(at, scope)| (at, state_of(scope)))
    }

    fn size_hint(&self) -> &'static str {
        if self.has_root() { "" } else { ": if it wraps an array of records, use FORMAT JSON ROOT" }
    }

    fn cell(&self, field: usize) -> Option<usize> {
        Some(field)
    }

    fn raw_bytes(&self, target: &Target) -> Option<&'static Encoding> {
        (target.path.is_empty() && target.column.ty == Arrow::Binary).then_some(UTF_8)
    }
}
