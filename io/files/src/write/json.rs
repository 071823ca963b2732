//! JSON: an array with one object a row, or an object a line; NULL is `null`, decimals and 64-bit integers are numbers with all their digits.

use std::io::{self, Write};

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, FieldRef};
use stoa_kernels::internal::bytes;

use super::texts::Text;
use super::{BUFFER, Texts};

/// The end of an array.
pub(super) const END: &[u8] = b"\n]\n";

/// Writes an object a row. `first`: none was written before; `None`: the objects are lines, and no array.
pub(super) fn rows(out: &mut dyn Write, batch: &RecordBatch, mut first: Option<&mut bool>) -> io::Result<()> {
    let fields = batch.schema_ref().fields();
    let name = |(at, field): (usize, &FieldRef)| {
        Ok(format!("{}{}:", if at > 0 { "," } else { "" }, serde_json::to_string(field.name())?))
    };
    let names: Vec<String> = fields.iter().enumerate().map(name).collect::<io::Result<_>>()?;
    let forms = Vec::from_iter(fields.iter().map(|field| Form::of(field.data_type())));
    let texts = Texts::new(batch)?;
    let (columns, mut lines) = (texts.columns()?, Vec::with_capacity(2 * BUFFER));
    for row in 0..batch.num_rows() {
        lines.extend_from_slice(match first.as_mut().map(|first| std::mem::replace(*first, false)) {
            None => b"{",
            Some(true) => b"\n{",
            Some(false) => b",\n{",
        });
        for (column, (name, form)) in columns.iter().zip(names.iter().zip(&forms)) {
            lines.extend_from_slice(name.as_bytes());
            match column.get(row) {
                Some(text) => form.write(text, &mut lines)?,
                None => lines.extend_from_slice(b"null"),
            }
        }
        lines.extend_from_slice(if first.is_none() { b"}\n" } else { b"}" });
        if lines.len() >= BUFFER {
            out.write_all(&lines)?;
            lines.clear();
        }
    }
    out.write_all(&lines)
}

/// How the text of a value becomes JSON.
#[derive(Clone, Copy)]
enum Form {
    /// It is JSON.
    Plain,
    /// The same, except that NaN and the infinities are strings.
    Float,
    String,
}

impl Form {
    fn of(ty: &DataType) -> Form {
        match ty {
            DataType::Boolean | DataType::Decimal64(..) | DataType::Decimal128(..) => Form::Plain,
            ty if ty.is_integer() || ty.is_nested() => Form::Plain,
            ty if ty.is_floating() => Form::Float,
            _ => Form::String,
        }
    }

    #[inline(always)]
    fn write(self, text: Text<'_>, out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Form::Plain => text.append_to(out),
            Form::Float if text.bytes.last().is_some_and(u8::is_ascii_digit) => text.append_to(out),
            _ if text.has_any(|chunk| bytes::below(chunk, b' ') | bytes::equal(chunk, *b"\"\\")) => {
                serde_json::to_writer(out, simdutf8::basic::from_utf8(text.bytes).map_err(io::Error::other)?)?;
            }
            _ => {
                out.push(b'"');
                text.append_to(out);
                out.push(b'"');
            }
        }
        Ok(())
    }
}
