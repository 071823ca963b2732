//! JSON: an array with one object a row, or an object a line; NULL is `null`, decimals and 64-bit integers are numbers with all their digits.

use std::io::{self, Write};

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;

use super::Texts;

/// The end of an array.
pub(super) const END: &[u8] = b"\n]\n";

/// Writes an object a row. `first`: none was written before; `None`: the objects are lines, and no array.
pub(super) fn rows(out: &mut dyn Write, batch: &RecordBatch, mut first: Option<&mut bool>) -> io::Result<()> {
    let schema = batch.schema_ref();
    let names: Vec<String> = schema.fields().iter().map(|f| serde_json::to_string(f.name())).collect::<Result<_, _>>()?;
    let (texts, mut text) = (Texts::new(batch)?, String::new());
    for row in 0..batch.num_rows() {
        out.write_all(match &mut first {
            None => b"{",
            Some(first) => {
                if std::mem::replace(*first, false) {
                    b"\n{"
                } else {
                    b",\n{"
                }
            }
        })?;
        for (column, field) in schema.fields().iter().enumerate() {
            text.clear();
            let value = match texts.write(row, column, &mut text)? {
                true if !is_plain(field.data_type(), &text) => &serde_json::to_string(&text)?,
                true => &text,
                false => "null",
            };
            let comma = if column > 0 { "," } else { "" };
            write!(out, "{comma}{}:{value}", names[column])?;
        }
        out.write_all(if first.is_none() { b"}\n" } else { b"}" })?;
    }
    Ok(())
}

/// Whether a value has a form of its own in JSON, which is its text.
fn is_plain(ty: &DataType, text: &str) -> bool {
    match ty {
        DataType::Boolean | DataType::Decimal64(..) | DataType::Decimal128(..) => true,
        // NaN and the infinities have no form in JSON.
        ty if ty.is_floating() => text.parse::<f64>().is_ok_and(f64::is_finite),
        ty => ty.is_integer() || ty.is_nested(),
    }
}
