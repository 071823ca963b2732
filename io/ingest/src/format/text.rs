//! What CSV and JSON share: text is split into a chunk of records, whose fields are then parsed column by column.

use arrow::array::RecordBatch;
use stoa_files::decode::{Encoding, Kind, Records, UTF_8};
use stoa_files::internal::{Document, is_year, year_text};

use super::fields::{BatchBuilder, Fields, Target};
use super::memory::{Memory, excerpt};
use super::notices::MAX_UNMAPPED;
use super::sink::deliver;
use super::{Messages, Misfit, RecordSink};
pub(super) use crate::position::State;
use crate::{Origin, RejectKind, Rejected, Result};

/// A malformed record takes the memory of about so many cells.
const MALFORMED_CELLS: usize = 64;

/// A position between two records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    pub at: usize,
    /// The lines before it.
    pub line: u64,
    pub state: State,
    /// With ROOT, the enclosing JSON document. A slice never ends within one.
    pub document: Document,
}

/// A format of text.
pub(super) trait TextFormat: Sync {
    /// The lines before the records of a file or message.
    fn ignored_lines(&self) -> u64 {
        0
    }

    /// Adds records until the chunk is full or no complete one is left. `is_last`: nothing follows `text`.
    fn split(&self, fields: &Fields, text: &[u8], is_last: bool, cursor: &mut Cursor, chunk: &mut Chunk);

    /// A likely record boundary near the end of a block, and the likely state there. A wrong guess only costs time.
    fn boundary(&self, block: &[u8]) -> Option<(usize, (State, Document))>;

    /// Advice about a record that is too large.
    fn size_hint(&self) -> &'static str;

    /// The cell of each record that holds a field.
    fn cell(&self, field: usize) -> Option<usize>;

    /// The encoding of a field's binary values, unless they are hexadecimal.
    fn raw_bytes(&self, target: &Target) -> Option<&'static Encoding>;

    /// Whether a rejected record is a header that puts the fields of the following records in other cells.
    fn reorders(&self, _fields: &Fields, _record: &[u8]) -> bool {
        false
    }

    /// Whether a cell is NULL for this target, although other targets would take it as a value.
    fn is_null(&self, _target: &Target, _text: &[u8]) -> bool {
        false
    }
}

pub(super) fn ignoring(lines: u64) -> State {
    if lines == 0 { State::Records } else { State::Ignoring(lines) }
}

struct Malformed {
    position: u64,
    column: Option<String>,
    reason: String,
    bytes: Vec<u8>,
}

/// Records that are converted together.
#[derive(Default)]
pub(super) struct Chunk {
    /// The well-formed records, which have the same number of cells.
    pub records: Records,
    /// For each field, the rows that lack it and need a default.
    absent: Vec<Vec<usize>>,
    malformed: Vec<Malformed>,
    /// The rows before the first malformed record.
    before: Option<usize>,
    /// Warnings wait here, because a chunk that starts at a wrong guess is dropped: unmapped names, and fields that lost offsets.
    unmapped: Vec<String>,
    lost_offsets: Vec<usize>,
}

impl Chunk {
    #[inline]
    pub fn is_full(&self, memory: &Memory) -> bool {
        self.records.fields() + MALFORMED_CELLS * self.malformed.len() >= memory.max_cells
            || self.records.raw.len() >= 2 * memory.block
    }

    /// The memory of the chunk and of its converted rows.
    pub fn bytes(&self, converted: &RecordBatch) -> usize {
        let Records { raw, unescaped, fields, .. } = &self.records;
        let malformed = self.malformed.iter().map(|record| size_of::<Malformed>() + record.bytes.len() + record.reason.len());
        raw.len() + unescaped.len() + size_of_val(&fields[..]) + malformed.sum::<usize>() + stoa_exec::row_bytes(converted)
    }

    /// Notes a member that no field takes.
    pub fn set_unmapped(&mut self, name: &str) {
        if self.unmapped.len() < MAX_UNMAPPED && !self.unmapped.iter().any(|known| known == name) {
            self.unmapped.push(name.to_owned());
        }
    }

    /// Notes that the record which is being added lacks a field.
    pub fn set_absent(&mut self, field: usize) {
        if self.absent.len() <= field {
            self.absent.resize(field + 1, vec![]);
        }
        self.absent[field].push(self.records.rows());
    }

    pub fn reject(&mut self, position: u64, column: Option<String>, reason: String, bytes: &[u8]) {
        self.before.get_or_insert(self.records.rows());
        self.malformed.push(Malformed { position, column, reason, bytes: excerpt(bytes) });
    }

    /// The line and the text of each malformed record, and of each row with a value that does not fit.
    pub fn bad_records<'a>(&'a self, misfits: &'a [Misfit]) -> impl Iterator<Item = (u64, &'a [u8])> {
        let rows = misfits.iter().filter(|misfit| !misfit.reason.is_empty()).map(|misfit| misfit.row);
        let malformed = self.malformed.iter().map(|record| (record.position, &record.bytes[..]));
        malformed.chain(rows.map(|row| (self.records.line(row), self.records.text(row))))
    }

    pub fn clear(&mut self) {
        self.records.clear();
        self.absent.clear();
        self.malformed.clear();
        self.before = None;
    }

    /// Parses the cells as the types of the fields.
    pub fn convert(&mut self, format: &impl TextFormat, fields: &Fields) -> Result<(RecordBatch, Vec<Misfit>)> {
        let rows = self.records.rows();
        let width = self.records.fields() / rows.max(1);
        let (mut batch, mut texts) = (BatchBuilder::new(fields, rows), Vec::<Option<&[u8]>>::with_capacity(rows));
        for (field, target) in fields.targets.iter().enumerate() {
            let all_rows: Vec<usize>;
            texts.clear();
            let absent = if let Some(cell) = format.cell(field) {
                let cells = (0..rows).map(|row| self.records.field(row * width + cell));
                texts.extend(cells.map(|(text, kind)| (kind != Kind::Null && !format.is_null(target, text)).then_some(text)));
                if is_year(&target.column.ty, &target.column.sql_type) {
                    for (row, text) in texts.iter_mut().enumerate() {
                        let is_quoted = self.records.field(row * width + cell).1 == Kind::Quoted;
                        *text = text.map(|text| year_text(text, is_quoted));
                    }
                }
                self.lost_offsets.extend(target.discards_offset(&texts, fields.casts).then_some(field));
                self.absent.get(field).map(Vec::as_slice).unwrap_or_default()
            } else {
                all_rows = (0..rows).collect();
                all_rows.as_slice()
            };
            batch.push(&|rows| target.parse(&texts[rows], fields.casts, format.raw_bytes(target)), absent)?;
        }
        batch.finish()
    }

    /// Passes on the result of [`Chunk::convert`] and empties the chunk. `origin` locates a line as the [`Cursor`] counts it.
    pub fn deliver(
        &mut self,
        fields: &Fields,
        converted: (RecordBatch, Vec<Misfit>),
        origin: &(dyn Fn(u64) -> Origin + Sync),
        sink: &mut dyn RecordSink,
    ) -> Result<()> {
        self.unmapped.drain(..).for_each(|name| fields.notices.unmapped(&name));
        self.lost_offsets.drain(..).for_each(|field| fields.notices.discarded_offset(&fields.targets[field].column.name));
        let records = &self.records;
        let malformed = self.malformed.drain(..).map(|Malformed { position, column, reason, bytes }| {
            Ok(Rejected { origin: origin(position), kind: RejectKind::Parser, column, reason, bytes })
        });
        let locate = |row| Ok((origin(records.line(row)), excerpt(records.text(row))));
        deliver(converted, self.before.unwrap_or(records.rows()), malformed, &locate, sink)?;
        self.clear();
        Ok(())
    }
}

/// Splits each message on its own, so that none can run into the next, and converts their records together.
pub(super) fn read_messages(
    format: &impl TextFormat,
    fields: &Fields,
    encoding: Option<&'static Encoding>,
    messages: &Messages,
    sink: &mut dyn RecordSink,
) -> Result<()> {
    let mut flush = |chunk: &mut Chunk, first_lines: &[u64]| {
        let origin = |line| {
            let (offset, _) = messages.entries[first_lines.partition_point(|first| *first <= line) - 1];
            Origin::Message { partition: messages.partition, offset }
        };
        let converted = chunk.convert(format, fields)?;
        // The broker limits the size of a message, and a large one must not wait for memory forever.
        let _held = fields.memory.reserve(chunk.bytes(&converted.0).min(fields.memory.max_record))?;
        chunk.deliver(fields, converted, &origin, sink)
    };
    // Lines are numbered through all messages, and no two messages share a number.
    let (mut chunk, mut first_lines, mut cursor) = (Chunk::default(), vec![], Cursor::default());
    for (_, range) in &messages.entries {
        cursor = Cursor { at: 0, line: cursor.line + 1, state: ignoring(format.ignored_lines()), ..Cursor::default() };
        first_lines.push(cursor.line);
        let message = &messages.bytes[range.clone()];
        let marked = Encoding::for_bom(message).filter(|(marked, _)| encoding.is_none_or(|given| given == *marked));
        let (encoding, mark) = marked.unwrap_or((encoding.unwrap_or(UTF_8), 0));
        let decoded = (encoding != UTF_8).then(|| encoding.decode_without_bom_handling_and_without_replacement(&message[mark..]));
        let text = match &decoded {
            None => &message[mark..],
            Some(Some(text)) => text.as_bytes(),
            Some(None) => {
                chunk.reject(cursor.line, None, format!("the message is not valid {}", encoding.name()), message);
                continue;
            }
        };
        loop {
            format.split(fields, text, true, &mut cursor, &mut chunk);
            if !chunk.is_full(&fields.memory) {
                break;
            }
            flush(&mut chunk, &first_lines)?;
        }
    }
    flush(&mut chunk, &first_lines)
}
