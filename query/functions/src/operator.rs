//! Functions that stand for operators and casts.

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use stoa_error::Cause;
use stoa_plan::functions::OperatorFunction;
use stoa_plan::types::decimal_average;

use crate::arguments::Arguments;
use crate::{Result, Zone, digits, hash, json, keys, numbered, packed_floats, ranges, refused_for, text, time, zone};

/// The error of a scalar subquery with more than one row.
pub const SEVERAL_ROWS: &str = "more than one row returned by a subquery used as an expression";

pub(crate) fn evaluate(function: OperatorFunction, arguments: &Arguments<'_>) -> Result<ArrayRef> {
    use OperatorFunction as O;
    let expanded = || arguments.expanded();
    let no_session = || refused_for(Cause::NotSupported, "this function needs a session");
    match function {
        OperatorFunction::IntervalTimes => time::intervals::multiply(arguments),
        OperatorFunction::TruncateInterval => time::intervals::truncate(arguments),
        OperatorFunction::IntervalToChar => time::intervals::to_char(arguments),
        OperatorFunction::IntervalToText => time::intervals::to_text(arguments),
        OperatorFunction::AddInZone => time::zoned::add(arguments),
        OperatorFunction::CastInZone => crate::convert::cast_in_zone(arguments),
        OperatorFunction::TruncateInZone => time::zoned::truncate(arguments),
        OperatorFunction::InstantToChar => time::zoned::to_char(arguments),
        OperatorFunction::UtcOffset => time::zoned::utc_offset(arguments),
        OperatorFunction::ScientificField => text::printf::float_field(arguments, false),
        OperatorFunction::GeneralField => text::printf::float_field(arguments, true),
        OperatorFunction::PadField => text::printf::pad_field(arguments),
        OperatorFunction::CollationKey => text::collation::key(arguments),
        OperatorFunction::CollationFold => text::collation::fold(arguments),
        O::NextValue | O::SetValue | O::CurrentValue | O::LastValue | O::SetInsertId | O::ReadVariable | O::AssignVariable => {
            no_session()
        }
        O::GetLock | O::ReleaseLock | O::ReleaseAllLocks | O::IsFreeLock | O::IsUsedLock => no_session(),
        OperatorFunction::RoundTime => time::round(&expanded()?),
        OperatorFunction::JsonTable => json::table::rows(arguments),
        OperatorFunction::CutText => cut_text(arguments),
        OperatorFunction::LeftBytes => left_bytes(arguments),
        OperatorFunction::NumberKey => digits::keys(&expanded()?),
        OperatorFunction::JsonNumberKey => json::number_keys(arguments),
        OperatorFunction::SizedList => sized_list(arguments),
        OperatorFunction::KnownJson
        | OperatorFunction::ElementOrigin
        | OperatorFunction::EntryOrigin
        | OperatorFunction::ArithmeticOrigin => Ok(expanded()?.swap_remove(0)),
        OperatorFunction::ClockOf => zone::turned(arguments, Zone::clock),
        OperatorFunction::InstantOf => zone::turned(arguments, Zone::instant),
        OperatorFunction::ReadInstant => zone::read(arguments),
        OperatorFunction::NumberAsText => text::number_as_text(arguments),
        OperatorFunction::UuidOf => uuid_of(arguments),
        OperatorFunction::SecondsPart => time::seconds_part(&expanded()?),
        OperatorFunction::YearsPart => time::years_part(arguments),
        OperatorFunction::SplitElement => text::split_element(arguments),
        OperatorFunction::HasElement => json::has_element(arguments),
        OperatorFunction::ExtremeElement => json::extreme_element(arguments),
        OperatorFunction::ConcatMembers => json::operators::concat_members(arguments),
        OperatorFunction::JsonMinus => json::operators::minus(arguments),
        OperatorFunction::ZippedRows => json::zipped(arguments, true),
        OperatorFunction::SeriesArray => json::series(arguments),
        OperatorFunction::SortKey => keys::to_bytes(&expanded()?[0], keys::encode),
        OperatorFunction::ToBytes if arguments.len() > 1 => packed_floats::pack(&expanded()?[0]),
        OperatorFunction::ToBytes => keys::to_bytes(&expanded()?[0], keys::serialize),
        OperatorFunction::FromBytes if arguments.len() > 2 => packed_floats::unpack(&expanded()?[1]),
        OperatorFunction::FromBytes => keys::from_bytes(arguments.array(0), &expanded()?[1]),
        OperatorFunction::RangeKey => ranges::key(arguments),
        OperatorFunction::RangeBounds => ranges::bounds(arguments),
        OperatorFunction::RangeNumber => ranges::number(arguments),
        OperatorFunction::LabelNumber => numbered::label_number(arguments),
        OperatorFunction::NumberLabel => numbered::number_label(arguments),
        OperatorFunction::BytesToBits => numbered::bytes_to_bits(arguments),
        OperatorFunction::BitsToBytes => numbered::bits_to_bytes(arguments),
        OperatorFunction::KeyHash => hash::of_keys(arguments),
        OperatorFunction::SingleRow => single_row(arguments, &expanded()?),
        OperatorFunction::ExactAverage => exact_average(arguments),
    }
}

fn exact_average(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let counts = arguments.values::<Int64Type>(1);
    let average = |sum: i128, scale: i8, count: i64| (count > 0).then(|| decimal_average(sum, scale.into(), count));
    match arguments.array(0).data_type() {
        DataType::Int64 => {
            let sums = arguments.values::<Int64Type>(0);
            arguments.compute_some::<Float64Type>(|row| Ok(average(sums.at(row).into(), 0, counts.at(row))))
        }
        DataType::Decimal128(_, scale) => {
            let sums = arguments.values::<Decimal128Type>(0);
            arguments.compute_some::<Float64Type>(|row| Ok(average(sums.at(row), *scale, counts.at(row))))
        }
        other => refused_for(Cause::NotSupported, format!("an exact average of type {other} is not supported")),
    }
}

fn single_row(arguments: &Arguments<'_>, expanded: &[ArrayRef]) -> Result<ArrayRef> {
    let rows = arguments.values::<Int64Type>(1);
    let several = (0..arguments.rows).any(|row| expanded[1].is_valid(row) && rows.at(row) > 1);
    if several { refused_for(Cause::SeveralRows, SEVERAL_ROWS) } else { Ok(expanded[0].clone()) }
}

fn sized_list(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let array = arguments.expanded()?.swap_remove(0);
    let Some(lists) = array.as_list_opt::<i32>() else { return Ok(array) };
    let (sizes, safe) = (arguments.values::<Int64Type>(1), arguments.values::<Int64Type>(2));
    let unfit = BooleanBuffer::collect_bool(lists.len(), |row| {
        lists.is_valid(row) && i64::from(lists.value_length(row)) != sizes.at(row)
    });
    match unfit.set_indices().next() {
        None => Ok(array),
        Some(row) if safe.at(row) == 0 => {
            let (length, size) = (lists.value_length(row), sizes.at(row));
            refused_for(Cause::WrongValue, format!("cannot cast a list of length {length} to an array of size {size}"))
        }
        Some(_) => arrow::compute::nullif(lists, &BooleanArray::from(unfit)),
    }
}

fn uuid_of(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let texts = arguments.texts(0);
    arguments.write_some_texts(|row, out| match uuid::Uuid::try_parse(texts.at(row).trim()) {
        Ok(uuid) => {
            out.push_str(uuid.hyphenated().encode_lower(&mut uuid::Uuid::encode_buffer()));
            Ok(true)
        }
        Err(_) if arguments.len() > 1 => Ok(false),
        Err(_) => refused_for(Cause::WrongValue, format!("cannot cast string '{}' to UUID", texts.at(row))),
    })
}

fn cut_text(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let limits = arguments.values::<Int64Type>(1);
    let is_strict = arguments.flags(2);
    arguments.cut_texts(|row, text| match text.floor_char_boundary(usize::try_from(limits.at(row)).unwrap_or(0)) {
        end if end < text.len() && is_strict(row) => crate::refused("the result of GROUP_CONCAT exceeds group_concat_max_len"),
        end => Ok((0, end)),
    })
}

fn left_bytes(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, counts) = (arguments.bytes(0), arguments.values::<Int64Type>(1));
    arguments.write_bytes(|row, out| {
        let (value, count) = (values.at(row), usize::try_from(counts.at(row)).unwrap_or(0));
        out.extend_from_slice(&value[..value.len().min(count)]);
        Ok(true)
    })
}
