//! The proleptic Gregorian calendar on day numbers, which count from 1970-01-01.
//!
//! These scalar functions are inlined into their callers' loops. They do not overflow for day numbers up to 2^62 in magnitude.

/// Days of 400 years, after which the calendar repeats.
pub const ERA: i64 = 146_097;
/// Days from 0000-03-01 to 1970-01-01.
const EPOCH: i64 = 719_468;

/// MySQL's zero date, `0000-00-00`. It is the day before 0000-01-01, so it sorts before every date that MySQL has.
pub const ZERO_DAY: i64 = -719_529;
/// Midnight of [`ZERO_DAY`] in microseconds.
pub const ZERO_TIMESTAMP: i64 = ZERO_DAY * 86_400_000_000;
/// The largest magnitude of a TIME in microseconds: 838:59:59.
pub const MAX_TIME: i64 = 3_020_399_000_000;

/// Year, month, day of a day number, in 32 bits within an era (Neri and Schneider, "Euclidean affine functions and their application to
/// calendar algorithms").
#[inline]
#[must_use]
pub fn civil(days: i64) -> (i64, i64, i64) {
    let since = days + EPOCH;
    let (era, since) = if (0..1 << 29).contains(&since) { (0, since) } else { (since.div_euclid(ERA), since.rem_euclid(ERA)) };
    let quarters = 4 * since as u32 + 3;
    let (century, of_century) = (quarters / ERA as u32, (quarters % ERA as u32) | 3);
    let (year, of_year) = (100 * century + of_century / 1461, of_century % 1461 / 4);
    // Years begin in March: January and February are months 13 and 14.
    let both = 2141 * of_year + 197_913;
    let (month, day, is_next) = (both >> 16, (both & 0xffff) / 2141 + 1, u32::from(of_year >= 306));
    (era * 400 + i64::from(year + is_next), i64::from(month - 12 * is_next), i64::from(day))
}

/// The day number of a year, month, day.
#[inline]
#[must_use]
pub fn days_of(year: i64, month: i64, day: i64) -> i64 {
    let is_early = i64::from(month <= 2);
    let (year, month) = (year - is_early, month + 12 * is_early);
    let (era, year) =
        if (0..1 << 20).contains(&year) { (0, year as u32) } else { (year.div_euclid(400), year.rem_euclid(400) as u32) };
    let before = i64::from(1461 * year / 4 - year / 100 + year / 400);
    era * ERA + before + ((979 * month - 2919) >> 5) + day - 1 - EPOCH
}

/// How many days a month has.
#[inline]
#[must_use]
pub fn month_days(year: i64, month: i64) -> i64 {
    match month {
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// The day number of a date from user input; `None` if the date does not exist or its number exceeds 32 bits.
#[inline]
#[must_use]
pub fn checked_days_of(year: i32, month: i32, day: i32) -> Option<i32> {
    let (year, month, day) = (i64::from(year), i64::from(month), i64::from(day));
    if !(1..=12).contains(&month) || !(1..=month_days(year, month)).contains(&day) {
        return None;
    }
    i32::try_from(days_of(year, month, day)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn civil_dates_round_trip() {
        assert_eq!(civil(0), (1970, 1, 1));
        assert_eq!(days_of(1998, 9, 2), 10_471);
        let mut previous = civil(-800_000);
        for days in -799_999..800_000 {
            let (y, m, d) = civil(days);
            assert_eq!(days_of(y, m, d), days);
            let next = if previous.2 < month_days(previous.0, previous.1) {
                (previous.0, previous.1, previous.2 + 1)
            } else if previous.1 < 12 {
                (previous.0, previous.1 + 1, 1)
            } else {
                (previous.0 + 1, 1, 1)
            };
            assert_eq!((y, m, d), next);
            previous = next;
        }
    }

    #[test]
    fn invalid_and_distant_dates_are_refused() {
        for days in [i32::MIN, -719_528, 0, 19_782, i32::MAX] {
            let (year, month, day) = civil(days.into());
            assert_eq!(checked_days_of(year as i32, month as i32, day as i32), Some(days));
        }
        for (year, month, day) in [(2023, 2, 29), (2024, 13, 1), (2024, 0, 1), (2024, 4, 31), (2024, 4, 0), (i32::MAX, 1, 1)] {
            assert_eq!(checked_days_of(year, month, day), None);
        }
    }
}
