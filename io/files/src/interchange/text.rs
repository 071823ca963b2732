//! The text of native types: JSON for nested values, and PostgreSQL's output for TIMESTAMPTZ and INTERVAL.

use std::fmt::{self, Write as _};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewBuilder};
use arrow::datatypes::{DataType as Arrow, Field, IntervalMonthDayNanoType, TimestampMicrosecondType};
use arrow::error::ArrowError;
use arrow::temporal_conversions::timestamp_us_to_datetime;
use stoa_functions::{Conversion, Zone, write_interval, write_time};
use stoa_plan::{DataType, json_metadata};

use super::leaves::{map_array, map_columns};
use super::{Result, import, is_uuid, native_type};

/// Marks the intervals of sessions with `native_types`, which have the same Arrow type as those of other sessions.
pub(super) const INTERVAL_STYLE_KEY: &str = "stoa.interval_style";

pub(crate) fn is_native_interval(field: &Field) -> bool {
    *field.data_type() == DataType::Interval.to_arrow() && field.metadata().contains_key(INTERVAL_STYLE_KEY)
}

/// A result with strings in place of the types that [`export`](super::export) produces.
///
/// # Errors
/// If a value has no text.
pub fn printable(batch: &RecordBatch) -> Result<RecordBatch> {
    map_columns(batch, &|field, array| {
        let array = match field.data_type() {
            ty if ty.is_nested() => {
                let ty = native_type(field);
                json(&import(array, ty)?, ty)?
            }
            Arrow::Timestamp(_, Some(zone)) => instants(&import(array, DataType::Instant)?, Zone::parse(zone)?)?,
            _ if crate::has_long_times(array) => stoa_functions::cast(array, &Arrow::Utf8View, false)?,
            _ if is_uuid(field) => import(array, DataType::Uuid)?,
            _ if is_native_interval(field) => interval_texts(array)?,
            _ => array.clone(),
        };
        Ok((field.clone(), array))
    })
}

/// As [`export`](super::export), in the types of the MySQL protocol: JSON, text, and DATETIME in `zone`.
///
/// # Errors
/// If a value has no text.
pub fn export_for_mysql(batch: &RecordBatch, zone: Zone) -> Result<RecordBatch> {
    map_columns(batch, &|field, array| {
        let array: ArrayRef = match DataType::from_field(field) {
            Some(ty) if ty.is_nested() => return Ok((field.clone().with_metadata(json_metadata()), json(array, ty)?)),
            Some(DataType::Interval) => interval_texts(array)?,
            Some(DataType::Instant) => {
                let instants = array.as_primitive::<TimestampMicrosecondType>();
                Arc::new(instants.unary::<_, TimestampMicrosecondType>(|instant| zone.clock(instant)))
            }
            _ => array.clone(),
        };
        Ok((field.clone(), array))
    })
}

/// As [`export`](super::export), for a file without `native_types`: nested values are JSON, in which a TIMESTAMPTZ has an offset.
///
/// # Errors
/// If a value has no text.
pub fn export_instants(batch: &RecordBatch, zone: Zone) -> Result<RecordBatch> {
    map_columns(batch, &|field, array| match DataType::from_field(field) {
        Some(DataType::Instant) => super::export::scalar(field, array, zone),
        Some(ty) if ty.is_nested() => {
            let json = Conversion { lossless: true, ..Conversion::default() }.apply(array, ty, DataType::Json)?;
            Ok((field.clone().with_metadata(json_metadata()), json))
        }
        _ => Ok((field.clone(), array.clone())),
    })
}

fn json(array: &ArrayRef, ty: DataType) -> Result<ArrayRef> {
    let (field, array) = map_array(&ty.to_field(""), array, &|field, leaf| {
        Ok((field.clone(), if matches!(leaf.data_type(), Arrow::Interval(_)) { interval_texts(leaf)? } else { leaf.clone() }))
    })?;
    let ty = DataType::from_field(&field.with_data_type(array.data_type().clone())).unwrap_or(ty);
    Conversion { lossless: true, ..Conversion::default() }.apply(&array, ty, DataType::Json)
}

fn formatted(array: &ArrayRef, write: impl Fn(usize, &mut String) -> fmt::Result) -> Result<ArrayRef> {
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(array.len()), String::new());
    for row in 0..array.len() {
        text.clear();
        let written = array.is_valid(row).then(|| write(row, &mut text)).transpose();
        let written = written.map_err(|_| ArrowError::CastError("timestamp out of range".into()))?;
        texts.append_option(written.map(|()| &text));
    }
    Ok(Arc::new(texts.finish()))
}

fn instants(array: &ArrayRef, zone: Zone) -> Result<ArrayRef> {
    let values = array.as_primitive::<TimestampMicrosecondType>().values();
    formatted(array, |row, out| {
        let local = zone.clock(values[row]);
        write!(out, "{} ", timestamp_us_to_datetime(local).ok_or(fmt::Error)?.date())?;
        write_time(local.rem_euclid(86_400_000_000).unsigned_abs() * 1000, out)?;
        let (sign, offset) = (if local < values[row] { '-' } else { '+' }, local.abs_diff(values[row]) / 1_000_000);
        match (offset / 3600, offset / 60 % 60, offset % 60) {
            (hours, 0, 0) => write!(out, "{sign}{hours:02}"),
            (hours, minutes, 0) => write!(out, "{sign}{hours:02}:{minutes:02}"),
            (hours, minutes, seconds) => write!(out, "{sign}{hours:02}:{minutes:02}:{seconds:02}"),
        }
    })
}

pub(crate) fn interval_texts(array: &ArrayRef) -> Result<ArrayRef> {
    let values = array.as_primitive::<IntervalMonthDayNanoType>().values();
    formatted(array, |row, out| write_interval(values[row], out))
}
