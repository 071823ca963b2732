//! Commands that take microseconds and wait for nothing: they are answered on the thread that reads the connection.
//!
//! That saves the way to another thread and back, which takes longer than to look up a row. Whatever is not certain to be short is
//! declined before anything has happened.

use arrow::datatypes::DataType;
use stoa_columnstore::Datum;
use stoa_exec::Answer;
use stoa_mysql::{Cell, Command, Ending, Form, LastHeader, Outgoing, Rows, Status, end, write_padded_row};
use stoa_rpc::MySqlReply;
use stoa_rpc::session::Cancelled;

use crate::parameters::literal;
use crate::session::ClientSession;

impl ClientSession {
    /// Answers a command; `false` if it has to take the ordinary way.
    pub(crate) fn answer_at_once(&mut self, payload: &[u8], reply: &mut MySqlReply) -> bool {
        let Ok(command) = Command::read(payload) else { return false };
        let number = reply.out().number();
        let written = match command {
            Command::Ping | Command::LongData { .. } | Command::CloseStatement(_) | Command::MultiStatements(_) => {
                return self.command(&command, reply, &Cancelled::default()).is_ok();
            }
            Command::Execute { statement, cursor: false, values } => self.look_up(statement, values, reply.out()),
            Command::Query(text) => self.look_up_text(text, reply.out()),
            _ => None,
        };
        if written.is_none() {
            *reply.out() = Outgoing::new(number);
            return false;
        }
        self.inner.session().activity().touch();
        true
    }

    /// Writes the result of a prepared statement.
    fn look_up(&mut self, number: u32, values: &[u8], out: &mut Outgoing) -> Option<()> {
        let manner = (Form::Binary, self.ending(), self.status(false));
        let statement = self.prepared.get_mut(&number)?;
        let prepared = statement.prepared.as_ref().filter(|prepared| prepared.access() == stoa_sql::Access::Read)?;
        if statement.parameters.has_parts() {
            return None;
        }
        let values = statement.parameters.read(values).ok()?;
        let mut literals = Vec::with_capacity(values.len());
        for (at, value) in values.into_iter().enumerate() {
            literals.push(literal(value, statement.whole.get(at).is_some_and(|whole| *whole)).ok()?);
        }
        let header = &mut statement.header;
        self.inner.session().look_up(prepared, &literals, |answer| write(&answer, header, manner, out))??;
        statement.cursor = None;
        Some(())
    }

    /// The same for a SELECT.
    fn look_up_text(&mut self, text: &[u8], out: &mut Outgoing) -> Option<()> {
        let start = text.trim_ascii_start();
        let comment = start.starts_with(b"/*").then(|| start.windows(2).position(|pair| pair == b"*/")).flatten();
        let start = comment.map_or(start, |end| start[end + 2..].trim_ascii_start());
        let is_select = start.get(..6).is_some_and(|word| word.eq_ignore_ascii_case(b"SELECT"));
        // The engine declines every locking query. This only saves tokenizing the most common form twice.
        let locks = text.trim_ascii_end().last_chunk::<7>().is_some_and(|word| word.eq_ignore_ascii_case(b" UPDATE"));
        if !is_select || locks || self.inner.session().store().cluster().is_some() {
            return None;
        }
        let statements = self.read(text).ok()?;
        let [statement] = &statements[..] else { return None };
        let sql = stoa_sql::MySqlSource::new(statement);
        let manner = (Form::Text, self.ending(), self.status(false));
        let (source, header) = (self.source(&sql), &mut self.text_header);
        self.inner.session().look_up_source(source, |answer| write(&answer, header, manner, out))?
    }
}

/// Writes a result. `None` if a value has no form in the protocol, which the error of the ordinary way names.
fn write(answer: &Answer<'_>, header: &mut LastHeader, manner: (Form, Ending, Status), out: &mut Outgoing) -> Option<()> {
    let (form, ending, status) = manner;
    match answer {
        Answer::Row(schema, values) => {
            let mut cells = Vec::with_capacity(values.len());
            for (value, field) in values.iter().zip(schema.fields()) {
                cells.push(cell(value.as_ref(), field.data_type())?);
            }
            header.write(out, schema, ending, status);
            write_padded_row(out, schema, form, header.padding(), |at| cells[at]).ok()?;
        }
        Answer::Batches((schema, batches)) => {
            header.write(out, schema, ending, status);
            for batch in batches {
                let rows = Rows::new(batch, form).ok()?.with_padding(header.padding());
                (0..rows.len()).try_for_each(|row| rows.write(row, out)).ok()?;
            }
        }
    }
    end(out, ending, status, 0);
    Some(())
}

fn cell<'a>(value: Option<&'a Datum>, ty: &DataType) -> Option<Cell<'a>> {
    match value {
        None => Some(Cell::Null),
        Some(Datum::Int(value)) => Cell::of_integer(*value, ty),
        Some(Datum::Float(value)) if matches!(ty, DataType::Float32) => Some(Cell::Float32(*value as f32)),
        Some(Datum::Float(value)) => Some(Cell::Float64(*value)),
        Some(Datum::Bytes(bytes)) => Some(Cell::Bytes(bytes)),
    }
}
