//! Casts of the scalars within nested values. Unlike top-level scalars, these keep their logical types at run time.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, TimestampMicrosecondArray};
use arrow::datatypes::{DataType as Arrow, TimestampMicrosecondType};
use stoa_plan::DataType;

use super::Conversion;
use super::mismatch::{Converted, Mismatch, value_text};
use crate::arguments::{Argument, Arguments};
use crate::results::Made;
use crate::{Result, TIME, Zone, budget, cast, json, timestamp};

impl Conversion<'_> {
    pub(super) fn scalars(self, array: &ArrayRef, from: DataType, to: DataType) -> Converted {
        // As for scalars, a document keeps its quotes as text and a member does not.
        let keeps_text = to.is_json() || to == DataType::Utf8 && from != DataType::JsonMember;
        if from.is_json() && !keeps_text {
            return self.read(array, to);
        }
        budget::reserve(array.len() * size_of::<u128>())?;
        let result = self.try_scalars(array, from, to)?;
        if !self.safe && result.logical_null_count() > array.logical_null_count() {
            let (before, after) = (arrow::compute::is_null(array)?, arrow::compute::is_null(&result)?);
            if let Some(row) = (before.values() ^ after.values()).set_indices().next() {
                return Err(Mismatch::new(row, format!("cannot cast {} to {}", value_text(array, row), to.name())));
            }
        }
        Ok(result)
    }

    /// The cast with NULL for values that do not fit.
    fn try_scalars(self, array: &ArrayRef, from: DataType, to: DataType) -> Result<ArrayRef> {
        use DataType as T;
        let keep_if = |fits: bool, text: &str| if fits { Made::Part(0, text.len()) } else { Made::Nothing };
        match (from, to) {
            _ if from == to || from.is_json() => cast(array, &to.to_arrow(), true),
            (T::Utf8, T::Json | T::JsonArray) => map_texts(array, |text, _| keep_if(json::check(text).is_ok(), text)),
            _ if to.is_json() => self.write(array, from, to),
            (T::Instant, _) => self.try_scalars(&self.shifted(array, Zone::clock)?, T::Timestamp, to),
            (_, T::Instant) if from.stored() == T::Utf8 => {
                let instant = |text: &str| {
                    let (clock, zone) = timestamp::read_zoned(text)?;
                    Some(if zone.is_empty() { self.zone } else { Zone::parse(zone).ok()? }.instant(clock))
                };
                let texts = cast(array, &Arrow::Utf8View, true)?;
                Ok(Arc::new(texts.as_string_view().iter().map(|text| instant(text?)).collect::<TimestampMicrosecondArray>()))
            }
            (_, T::Instant) => self.shifted(array, Zone::instant),
            (_, T::Enum(labels)) => map_texts(array, |text, _| keep_if(labels.position(text).is_some(), text)),
            // UUIDs inside maps arrive from ADBC without their extension type.
            (T::Binary, T::Uuid) => {
                let bytes = cast(array, &Arrow::Binary, true)?;
                let mut texts = arrow::array::StringViewBuilder::with_capacity(array.len());
                let mut buffer = uuid::Uuid::encode_buffer();
                for value in bytes.as_binary::<i32>() {
                    let uuid = value
                        .and_then(|value| uuid::Uuid::from_slice(value).or_else(|_| uuid::Uuid::try_parse_ascii(value)).ok());
                    texts.append_option(uuid.map(|uuid| uuid.hyphenated().encode_lower(&mut buffer)));
                }
                Ok(Arc::new(texts.finish()))
            }
            (_, T::Uuid) => map_texts(array, |text, out| {
                let Ok(uuid) = uuid::Uuid::try_parse(text.trim()) else { return Made::Nothing };
                out.push_str(uuid.hyphenated().encode_lower(&mut uuid::Uuid::encode_buffer()));
                Made::Written
            }),
            // Arrow scales in the width of the target, which may be too narrow for the intermediate value.
            (_, T::Decimal { .. }) => cast(&cast(array, &crate::wide_type(to), true)?, &to.to_arrow(), true),
            _ => cast(array, &to.to_arrow(), true),
        }
    }

    /// Converts between instants and local times.
    pub(super) fn shifted(self, array: &ArrayRef, shift: fn(Zone, i64) -> i64) -> Result<ArrayRef> {
        let times = cast(array, &TIME, true)?;
        if self.zone == Zone::UTC {
            return Ok(times);
        }
        let times = times.as_primitive::<TimestampMicrosecondType>();
        Ok(Arc::new(times.unary_opt::<_, TimestampMicrosecondType>(|time| Some(shift(self.zone, time)))))
    }
}

fn map_texts(array: &ArrayRef, map: impl Fn(&str, &mut String) -> Made) -> Result<ArrayRef> {
    let texts = [Argument::Column(cast(array, &Arrow::Utf8View, true)?)];
    Arguments::new(&texts, array.len(), true).cut_or_write_texts(|_, text, out| Ok(map(text, out)))
}
