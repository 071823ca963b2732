//! String functions that only MySQL has, or that it defines differently.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;

use crate::arguments::Arguments;
use crate::{Result, budget};

pub(super) fn trim(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (parts, leading, trailing) = (arguments.texts(1), arguments.values::<Int64Type>(2), arguments.values::<Int64Type>(3));
    arguments.cut_texts(|row, text| {
        let (part, mut from, mut to) = (parts.at(row), 0, text.len());
        while leading.at(row) != 0 && !part.is_empty() && text[from..].starts_with(part) {
            from += part.len();
        }
        while trailing.at(row) != 0 && !part.is_empty() && text[from..to].ends_with(part) {
            to -= part.len();
        }
        Ok((from, to))
    })
}

pub(super) fn ascii(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.compute::<Int64Type>(|row| values.at(row).first().copied().map_or(0, i64::from))
}

pub(super) fn ord(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.compute::<Int64Type>(|row| {
        let length = texts.at(row).chars().next().map_or(0, char::len_utf8);
        texts.at(row).bytes().take(length).fold(0, |all, byte| all * 256 + i64::from(byte))
    })
}

pub(super) fn from_integers(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    arguments.write_bytes(|row, out| {
        for at in (0..arguments.len()).filter(|at| arguments.is_present(*at, row)) {
            let number = arguments.values::<Int64Type>(at).at(row) as u32;
            out.extend_from_slice(&number.to_be_bytes()[(number | 1).leading_zeros() as usize / 8..]);
        }
        Ok(true)
    })
}

pub(super) fn quote(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_texts(|row, out| {
        let Some(text) = texts.get(row) else { return budget::push(out, "NULL") };
        out.push('\'');
        for character in text.chars() {
            match character {
                '\'' | '\\' => out.extend(['\\', character]),
                '\0' => out.push_str("\\0"),
                '\x1a' => out.push_str("\\Z"),
                _ => out.push(character),
            }
        }
        out.push('\'');
        Ok(())
    })
}

pub(super) fn make_set(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let bits = arguments.values::<Int64Type>(0);
    let members: Vec<_> = (1..arguments.len()).take(64).map(|at| arguments.texts(at)).collect();
    arguments.write_some_texts(|row, out| {
        let chosen = members.iter().enumerate().filter(|(bit, _)| (bits.at(row) >> *bit) & 1 == 1);
        for (at, member) in chosen.filter_map(|(_, member)| member.get(row)).enumerate() {
            out.push_str(if at > 0 { "," } else { "" });
            budget::push(out, member)?;
        }
        Ok(arguments.is_present(0, row))
    })
}

pub(super) fn export_set(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (bits, on, off) = (arguments.values::<Int64Type>(0), arguments.texts(1), arguments.texts(2));
    let separators = (arguments.len() > 3).then(|| arguments.texts(3));
    let counts = (arguments.len() > 4).then(|| arguments.values::<Int64Type>(4));
    arguments.write_texts(|row, out| {
        for bit in 0..counts.map_or(64, |counts| (counts.at(row) as u64).min(64)) {
            if bit > 0 {
                budget::push(out, separators.map_or(",", |separators| separators.at(row)))?;
            }
            budget::push(out, if (bits.at(row) >> bit) & 1 == 1 { on.at(row) } else { off.at(row) })?;
        }
        Ok(())
    })
}
