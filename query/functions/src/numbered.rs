//! The numbers of ENUM, SET and BIT values.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, Int64Type, UInt64Type};
use stoa_error::Cause;
use stoa_plan::types::EnumType;

use crate::arguments::Arguments;
use crate::{Result, refused_for};

/// The type that the second argument declares.
fn declared(arguments: &Arguments<'_>) -> Result<Option<EnumType>> {
    let parse = || EnumType::parse(arguments.array(1).as_string_view_opt()?.iter().flatten().next()?);
    stoa_plan::types::internal::declared(parse).or_else(|error| refused_for(Cause::Other, error.to_string()))
}

pub(crate) fn label_number(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (texts, labels) = (arguments.texts(0), declared(arguments)?);
    // A value that an UPDATE has assigned but not yet stored may have another spelling.
    let number = |text: &str| labels?.number(text).or_else(|| labels?.number(&labels?.canonical(text)?));
    arguments.try_compute::<UInt64Type>(|row| Ok(number(texts.at(row)).unwrap_or(0)))
}

pub(crate) fn number_label(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (numbers, labels) = (arguments.texts(0), declared(arguments)?);
    arguments.write_texts(|row, out| {
        let number = numbers.at(row);
        let Some(text) = labels.and_then(|labels| labels.text(number.parse().ok()?)) else {
            return refused_for(Cause::WrongValue, format!("{number} is not a valid {}", arguments.texts(1).at(row)));
        };
        out.push_str(&text);
        Ok(())
    })
}

pub(crate) fn bytes_to_bits(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.try_compute::<UInt64Type>(|row| {
        let bits = values.at(row).iter().try_fold(0u64, |bits, byte| Some(bits.checked_mul(256)? | u64::from(*byte)));
        bits.map_or_else(|| refused_for(Cause::OutOfRange, "a binary value of more than 64 bits is not a number"), Ok)
    })
}

pub(crate) fn bits_to_bytes(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let values = arrow::compute::cast(&arguments.argument(0).expanded(arguments.rows)?, &DataType::UInt64)?;
    let (values, lengths) = (values.as_primitive::<UInt64Type>(), arguments.values::<Int64Type>(1));
    arguments.write_bytes(|row, out| {
        out.extend_from_slice(&values.value(row).to_be_bytes()[8 - lengths.at(row).clamp(1, 8) as usize..]);
        Ok(true)
    })
}
