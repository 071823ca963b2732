//! What a server answers: a summary, an error, or the header and the end of rows.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};

use crate::error_number::ErrorNumber;
use crate::wire::{NULL, put_bytes, put_length};
use crate::{Capabilities, Column, ErrorCode, Outgoing, Padding, Status};

/// Bytes of an error's text: clients keep 512 of them.
const MESSAGE: usize = 512;

/// What a statement without rows has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Rows that it inserted, changed or deleted.
    pub rows: u64,
    /// The number that an AUTO_INCREMENT column gave the first row.
    pub last_id: u64,
    /// Warnings that SHOW WARNINGS lists.
    pub warnings: u16,
    /// Words for people.
    pub text: String,
}

/// How the ends of results look to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// As summaries, not as EOF packets.
    pub as_summary: bool,
}

impl Ending {
    /// As a client with these capabilities expects it.
    #[must_use]
    pub fn of(capabilities: Capabilities) -> Ending {
        Ending { as_summary: capabilities.has(Capabilities::DEPRECATE_EOF) }
    }
}

/// Writes that a statement or command is done.
pub fn summary(out: &mut Outgoing, summary: &Summary, status: Status) {
    out.packet(|out| put_summary(out, 0, summary, status));
}

fn put_summary(out: &mut Vec<u8>, header: u8, summary: &Summary, status: Status) {
    out.push(header);
    put_length(out, summary.rows);
    put_length(out, summary.last_id);
    out.extend_from_slice(&status.0.to_le_bytes());
    out.extend_from_slice(&summary.warnings.to_le_bytes());
    if !summary.text.is_empty() {
        put_bytes(out, summary.text.as_bytes());
    }
}

/// Writes an error.
pub fn error(out: &mut Outgoing, code: ErrorCode, message: &str) {
    write_error(out, ErrorNumber::Basic(code), message);
}

/// As [`error`], for all error numbers.
pub fn write_error(out: &mut Outgoing, error: ErrorNumber, message: &str) {
    let (number, state) = error.on_wire();
    let message = out.charset.encode(&message.as_bytes()[..message.floor_char_boundary(MESSAGE)]);
    out.packet(|out| {
        out.push(0xff);
        out.extend_from_slice(&number.to_le_bytes());
        out.push(b'#');
        out.extend_from_slice(state.as_bytes());
        out.extend_from_slice(&message);
    });
}

/// Writes the columns of a result, behind which its rows come.
pub fn result_header(out: &mut Outgoing, schema: &Schema, ending: Ending, status: Status) {
    out.packet(|out| put_length(out, schema.fields().len() as u64));
    columns(out, schema);
    if !ending.as_summary {
        end_of(out, status, 0);
    }
}

/// The header of the last result of a statement: the next one mostly has the same, which is copied then.
#[derive(Debug, Default)]
pub struct LastHeader {
    /// What it was written of, and the number of its first packet.
    of: Option<(SchemaRef, (Ending, Status, u8))>,
    packets: Outgoing,
    padding: Padding,
}

impl LastHeader {
    /// As [`result_header`].
    pub fn write(&mut self, out: &mut Outgoing, schema: &SchemaRef, ending: Ending, status: Status) {
        let manner = (ending, status, out.number());
        if !self.of.as_ref().is_some_and(|(own, then)| Arc::ptr_eq(own, schema) && *then == manner) {
            *self = LastHeader {
                of: Some((schema.clone(), manner)),
                packets: Outgoing::new(out.number()),
                padding: Padding::of(schema),
            };
            result_header(&mut self.packets, schema, ending, status);
        }
        out.append(&self.packets);
    }

    /// The padding of the rows that follow it.
    #[must_use]
    pub fn padding(&self) -> &Padding {
        &self.padding
    }
}

/// Writes the columns of a result whose rows wait to be fetched.
pub fn cursor_header(out: &mut Outgoing, schema: &Schema, ending: Ending, status: Status) {
    out.packet(|out| put_length(out, schema.fields().len() as u64));
    columns(out, schema);
    // Whatever the client expects behind columns else: the state has that there is a cursor.
    end(out, ending, status.with(Status::CURSOR, true), 0);
}

/// Has the client send one of its files.
pub fn file_request(out: &mut Outgoing, name: &str) {
    out.packet(|out| {
        out.push(NULL);
        out.extend_from_slice(name.as_bytes());
    });
}

fn columns(out: &mut Outgoing, schema: &Schema) {
    let charset = out.charset;
    for field in schema.fields() {
        out.packet(|out| Column::of(field).write_in(charset, out));
    }
}

/// Writes the end of rows.
pub fn end(out: &mut Outgoing, ending: Ending, status: Status, warnings: u16) {
    if ending.as_summary {
        out.packet(|out| put_summary(out, 0xfe, &Summary { warnings, ..Summary::default() }, status));
    } else {
        end_of(out, status, warnings);
    }
}

fn end_of(out: &mut Outgoing, status: Status, warnings: u16) {
    out.packet(|out| {
        out.push(0xfe);
        out.extend_from_slice(&warnings.to_le_bytes());
        out.extend_from_slice(&status.0.to_le_bytes());
    });
}

/// Writes that a statement is prepared. `schema` has the columns of its rows as far as they are known without values; those that count
/// come when it runs.
pub fn prepared(out: &mut Outgoing, statement: u32, parameters: u16, schema: &Schema, ending: Ending, status: Status) {
    // More columns than the field can count are not announced.
    let count = u16::try_from(schema.fields().len()).unwrap_or(0);
    out.packet(|out| {
        out.push(0);
        out.extend_from_slice(&statement.to_le_bytes());
        out.extend_from_slice(&count.to_le_bytes());
        out.extend_from_slice(&parameters.to_le_bytes());
        out.extend_from_slice(&[0, 0, 0]);
    });
    let parameter = Field::new("?", DataType::Utf8, true);
    for _ in 0..parameters {
        out.packet(|out| Column::of(&parameter).write(out));
    }
    if parameters > 0 && !ending.as_summary {
        end_of(out, status, 0);
    }
    if count > 0 {
        columns(out, schema);
        if !ending.as_summary {
            end_of(out, status, 0);
        }
    }
}

/// Writes the columns of a table, as the answer to a list of fields.
pub fn field_list(out: &mut Outgoing, schema: &Schema, table: &str, ending: Ending, status: Status) {
    for field in schema.fields() {
        out.packet(|out| Column { table, ..Column::of(field) }.write_listed(out));
    }
    end(out, ending, status, 0);
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field};

    use super::*;

    #[test]
    fn results_end_as_the_client_expects() {
        let schema = Schema::new(vec![Field::new("n", DataType::Int64, false)]);
        for (as_summary, packets) in [(false, 4), (true, 3)] {
            let (mut out, ending) = (Outgoing::new(1), Ending { as_summary });
            result_header(&mut out, &schema, ending, Status::AUTOCOMMIT);
            end(&mut out, ending, Status::AUTOCOMMIT, 0);
            assert_eq!(out.number() - 1, packets);
            assert!(out.take().windows(5).any(|bytes| bytes == b"\x03def\0"));
        }
    }

    #[test]
    fn the_last_header_is_copied_only_where_it_is_the_same() {
        let [a, b] = ["a", "b"].map(|name| Arc::new(Schema::new(vec![Field::new(name, DataType::Int64, false)])));
        let (mut last, on, off) = (LastHeader::default(), Status::AUTOCOMMIT, Status::default());
        let cases = [
            (&a, false, on, 1),
            (&a, false, on, 1),
            (&b, false, on, 1),
            (&b, false, off, 1),
            (&b, true, off, 1),
            (&b, true, off, 2),
        ];
        for (schema, as_summary, status, first) in cases {
            let (mut copied, mut written) = (Outgoing::new(first), Outgoing::new(first));
            last.write(&mut copied, schema, Ending { as_summary }, status);
            result_header(&mut written, schema, Ending { as_summary }, status);
            assert_eq!((copied.number(), copied.take()), (written.number(), written.take()));
        }
    }

    #[test]
    fn an_error_has_its_number_and_state() {
        let mut out = Outgoing::new(1);
        error(&mut out, ErrorCode::NoSuchTable, &"é".repeat(400));
        let bytes = out.take();
        assert_eq!(&bytes[4..13], b"\xff\x7a\x04#42S02");
        assert_eq!(bytes.len(), 13 + MESSAGE);
    }

    #[test]
    fn a_prepared_statement_has_its_parameters() {
        let mut out = Outgoing::new(1);
        let schema = Schema::new(vec![Field::new("n", DataType::Int64, false)]);
        prepared(&mut out, 9, 2, &schema, Ending { as_summary: false }, Status::default());
        assert_eq!(out.number(), 7);
        assert_eq!(out.take()[4..16], [0, 9, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0]);
        let mut out = Outgoing::new(1);
        prepared(&mut out, 9, 0, &Schema::empty(), Ending { as_summary: false }, Status::default());
        assert_eq!(out.number(), 2);
    }
}
