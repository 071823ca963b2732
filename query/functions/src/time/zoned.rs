//! Functions of an instant in a time zone: its UTC offset, addition, `date_trunc` and `to_char`.

use arrow::array::ArrayRef;
use arrow::datatypes::{Int32Type, IntervalMonthDayNanoType, TimestampMicrosecondType};
use chrono::format::{Fixed, Item as Specifier, StrftimeItems};
use chrono::{DateTime, FixedOffset};

use super::OUT_OF_RANGE;
use crate::arguments::{Arguments, Last};
use crate::calendar::DAY;
use crate::pattern::{Dialect, Item, Pattern};
use crate::timestamp::padded;
use crate::unit::Unit;
use crate::{Result, Zone, overflow};

/// A time zone field of a `to_char` pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ZoneField {
    Hours,
    Minutes,
    Offset,
    Abbreviation { lower_case: bool },
}

impl ZoneField {
    /// The field at the start of a pattern, and the rest of the pattern.
    pub(crate) fn parse(text: &str) -> Option<(ZoneField, &str)> {
        let name = ZoneField::Abbreviation { lower_case: text.starts_with('t') };
        let fields = [("TZH", ZoneField::Hours), ("TZM", ZoneField::Minutes), ("TZ", name), ("OF", ZoneField::Offset)];
        fields.into_iter().find_map(|(word, field)| Some((field, crate::pattern::strip(text, word)?)))
    }

    /// Writes the field for an instant in a zone. A timestamp without a zone has the offset 0 and no abbreviation.
    pub(crate) fn write(self, zoned: Option<(Zone, i64)>, out: &mut String) {
        let minutes = zoned.map_or(0, |(zone, instant)| offset_seconds(zone, instant) / 60);
        match self {
            ZoneField::Minutes => padded(minutes.abs() % 60, 2, out),
            ZoneField::Hours | ZoneField::Offset => {
                out.push(if minutes < 0 { '-' } else { '+' });
                padded(minutes.abs() / 60, 2, out);
                if self == ZoneField::Offset && minutes % 60 != 0 {
                    out.push(':');
                    ZoneField::Minutes.write(zoned, out);
                }
            }
            ZoneField::Abbreviation { lower_case } => {
                let name = zoned.map(|(zone, instant)| zone.abbreviation(instant)).unwrap_or_default();
                out.push_str(&if lower_case { name.to_lowercase() } else { name });
            }
        }
    }
}

/// Whether a `to_char` pattern has a time zone field.
#[must_use]
pub fn has_zone_field(pattern: &str) -> bool {
    match Pattern::new(pattern, Dialect::Postgres) {
        Ok(Pattern::Items(items)) => items.iter().any(|item| matches!(item, Item::Zone(_))),
        Ok(Pattern::Strftime(_, _, reader)) => reader.names_instant(),
        Err(_) => false,
    }
}

/// Formats an instant with a strftime pattern. `%z` and `%Z` are those of DuckDB.
pub(crate) fn strftime(format: &str, zone: Zone, instant: i64, out: &mut String) -> Option<()> {
    let offset = FixedOffset::east_opt(offset_seconds(zone, instant) as i32)?;
    let items = StrftimeItems::new(format).map(|item| match item {
        Specifier::Fixed(Fixed::TimezoneName) => Specifier::OwnedLiteral(zone.name().into()),
        Specifier::Fixed(Fixed::TimezoneOffset) => {
            let mut text = String::new();
            ZoneField::Offset.write(Some((zone, instant)), &mut text);
            Specifier::OwnedLiteral(text.into())
        }
        item => item,
    });
    DateTime::from_timestamp_micros(instant)?.with_timezone(&offset).format_with_items(items).write_to(out).ok()
}

fn offset_seconds(zone: Zone, instant: i64) -> i64 {
    (zone.clock(instant) - instant) / 1_000_000
}

pub(crate) fn utc_offset(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (instants, zones, mut last) = (arguments.values::<TimestampMicrosecondType>(0), arguments.texts(1), Last::default());
    arguments.try_compute::<Int32Type>(|row| Ok(offset_seconds(*last.get(zones.at(row), Zone::parse)?, instants.at(row)) as i32))
}

pub(crate) fn add(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (instants, spans) = (arguments.values::<TimestampMicrosecondType>(0), arguments.values::<IntervalMonthDayNanoType>(1));
    let (zones, mut last) = (arguments.texts(2), Last::default());
    arguments.try_compute::<TimestampMicrosecondType>(|row| {
        let zone = *last.get(zones.at(row), Zone::parse)?;
        zone.moved(instants.at(row), spans.at(row), 1).map_or_else(|| overflow(OUT_OF_RANGE), Ok)
    })
}

pub(crate) fn truncate(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (units, instants, zones) = (arguments.texts(0), arguments.values::<TimestampMicrosecondType>(1), arguments.texts(2));
    let (mut last_unit, mut last_zone) = (Last::default(), Last::default());
    arguments.try_compute::<TimestampMicrosecondType>(|row| {
        let (unit, zone) = (*last_unit.get(units.at(row), Unit::parse)?, *last_zone.get(zones.at(row), Zone::parse)?);
        let local = zone.clock(instants.at(row));
        let Some(start) = unit.start(unit.number(local)) else { return overflow(OUT_OF_RANGE) };
        Ok(match unit {
            // Keeping the offset separates the two hours that have the same local time in autumn.
            Unit::Fixed(..DAY, _) => instants.at(row).saturating_sub(local - start),
            _ => zone.instant(start),
        })
    })
}

pub(crate) fn to_char(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (instants, patterns, zones) = (arguments.values::<TimestampMicrosecondType>(0), arguments.texts(1), arguments.texts(2));
    let (mut last_pattern, mut last_zone) = (Last::default(), Last::default());
    arguments.write_texts(|row, out| {
        let (instant, zone) = (instants.at(row), *last_zone.get(zones.at(row), Zone::parse)?);
        let pattern = last_pattern.get(patterns.at(row), |text| Pattern::new(text, Dialect::Postgres))?;
        pattern.write_zoned(zone.clock(instant), Some((zone, instant)), out)
    })
}
