//! The time to live (TTL) of a table's rows. Storage only keeps it; the engine deletes the rows.

use std::ops::RangeInclusive;

use arrow::datatypes::DataType;
use stoa_kernels::calendar::{civil, days_of, month_days};
use stoa_schema::manifest_capnp::ttl;

use super::TableDef;
use crate::{Error, Result};

const SECOND: i64 = 1_000_000;
pub(crate) const DAY: i64 = 86_400 * SECOND;
/// Keeps every cutoff after the year 1.
const MAX_YEARS: i64 = 1000;
/// Daylight saving time repeats less than this much local time.
const LONGEST_REPEAT: i64 = DAY / 8;

/// Name, months and microseconds.
const UNITS: [(&str, i64, i64); 8] = [
    ("SECOND", 0, SECOND),
    ("MINUTE", 0, 60 * SECOND),
    ("HOUR", 0, 3600 * SECOND),
    ("DAY", 0, DAY),
    ("WEEK", 0, 7 * DAY),
    ("MONTH", 1, 0),
    ("QUARTER", 3, 0),
    ("YEAR", 12, 0),
];

/// A row expires when its value of a column plus an interval is in the past. NULL never expires.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ttl {
    /// The ordinal of a DATE, TIMESTAMP or TIMESTAMPTZ column.
    pub column: u32,
    /// The number of units in the interval.
    pub count: u32,
    /// The unit's SQL keyword, in upper case.
    pub unit: String,
    /// The time zone of local times, days and months; empty for UTC.
    pub zone: String,
    /// When it was set or resumed, in microseconds since the Unix epoch.
    pub since: u64,
    /// Why expiry is paused.
    pub paused: Option<String>,
}

impl Ttl {
    /// The reason for pausing a restored table.
    pub const RESTORED: &str = "the table was restored from a backup";

    /// Months and microseconds of the unit.
    fn unit(&self) -> Option<(i64, i64)> {
        UNITS.iter().find(|(name, ..)| *name == self.unit).map(|(_, months, micros)| (*months, *micros))
    }

    /// The approximate length of the interval, in microseconds.
    pub(crate) fn period(&self) -> i64 {
        self.unit().map_or(0, |(months, micros)| (months * 365 * DAY / 12 + micros).saturating_mul(self.count.into()))
    }

    /// The values that have expired at the instant `now`, in microseconds. The first range starts at `i64::MIN`.
    ///
    /// `offset` gives the zone's UTC offset at an instant. If it changed during the interval, rows stay until they have expired by both
    /// elapsed time and local time.
    #[must_use]
    pub fn expired(&self, now: i64, of_instants: bool, offset: &dyn Fn(i64) -> i64) -> Vec<RangeInclusive<i64>> {
        let Some((months, micros)) = self.unit() else { return vec![] };
        let count = i64::from(self.count);
        let at = |time: i64| {
            if months == 0 {
                vec![RangeInclusive::new(i64::MIN, time - micros * count)]
            } else {
                months_before(time, months * count)
            }
        };
        if of_instants && months == 0 && micros < DAY {
            return at(now);
        }
        let (mut low, mut high) = (offset(now), offset(now));
        for end in at(now + offset(now)).iter().map(|range| range.end() - offset(now)).chain([now]) {
            for other in [end - LONGEST_REPEAT, end + LONGEST_REPEAT].map(offset) {
                (low, high) = (low.min(other), high.max(other));
            }
        }
        let in_utc = |range: RangeInclusive<i64>| match range.into_inner() {
            (i64::MIN, end) => i64::MIN..=end - high,
            (start, end) => start - low..=end - high,
        };
        at(now + low).into_iter().map(|range| if of_instants { in_utc(range) } else { range }).collect()
    }

    pub(super) fn check(&self, def: &TableDef) -> std::result::Result<(), String> {
        let column = def.columns.get(self.column as usize).ok_or("the TTL references an unknown column")?;
        if !matches!(column.ty, DataType::Date32 | DataType::Timestamp(..)) {
            return Err(format!(
                "TTL column '{}' must be DATE, TIMESTAMP or TIMESTAMPTZ, not {}",
                column.name,
                column.column_type()
            ));
        }
        if self.unit().is_none() {
            let units = UNITS.map(|(name, ..)| name).join(", ");
            return Err(format!("TTL unit '{}' is not supported: use one of {units}", self.unit));
        }
        if self.period() > MAX_YEARS * 365 * DAY { Err(format!("a TTL cannot exceed {MAX_YEARS} years")) } else { Ok(()) }
    }

    pub(super) fn write(&self, mut to: ttl::Builder<'_>) {
        to.set_column(self.column);
        to.set_count(self.count);
        to.set_unit(&self.unit);
        to.set_zone(&self.zone);
        to.set_since(self.since);
        self.paused.iter().for_each(|reason| to.set_paused(reason));
    }

    pub(super) fn read(from: ttl::Reader<'_>) -> capnp::Result<Ttl> {
        Ok(Ttl {
            column: from.get_column(),
            count: from.get_count(),
            unit: from.get_unit()?.to_string()?,
            zone: from.get_zone()?.to_string()?,
            since: from.get_since(),
            paused: from.has_paused().then_some(from.get_paused()?.to_string()?),
        })
    }
}

/// The times `t` with `t + months <= now`. They are not one range, because January 29 to 31 plus a month all fall on February 28.
fn months_before(now: i64, months: i64) -> Vec<RangeInclusive<i64>> {
    let ((year, month, day), time) = (civil(now.div_euclid(DAY)), now.rem_euclid(DAY));
    let (is_last_day, earlier) = (day == month_days(year, month), year * 12 + month - 1 - months);
    let (year, month) = (earlier.div_euclid(12), earlier.rem_euclid(12) + 1);
    let (days, midnight) = (month_days(year, month), |day| days_of(year, month, day) * DAY);
    let cutoff = if day > days { midnight(days) + DAY - 1 } else { midnight(day) + time };
    let clamped = (day + 1..=days).filter(|_| is_last_day).map(|day| midnight(day)..=midnight(day) + time);
    std::iter::once(i64::MIN..=cutoff).chain(clamped).collect()
}

impl TableDef {
    /// When its rows expire.
    #[must_use]
    pub fn ttl(&self) -> Option<&Ttl> {
        self.layout.ttl.as_deref()
    }

    /// The same definition with another TTL.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the column or the interval is unsuitable.
    pub fn with_ttl(mut self, ttl: Option<Ttl>) -> Result<TableDef> {
        if let Some(Err(what)) = ttl.as_ref().map(|ttl| ttl.check(&self)) {
            return Err(Error::Invalid(format!("table '{}': {what}", self.name)));
        }
        self.layout.ttl = ttl.map(Box::new);
        Ok(self)
    }

    /// The same definition with expiry paused, if it has a TTL.
    #[must_use]
    pub fn with_paused_ttl(mut self, reason: &str) -> TableDef {
        if let Some(ttl) = &mut self.layout.ttl {
            ttl.paused = Some(reason.to_owned());
        }
        self
    }
}
