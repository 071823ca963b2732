//! Cutoffs, compared with adding the interval to each value.

use arrow::datatypes::{Date32Type, IntervalYearMonthType};
use stoa_columnstore::Ttl;
use stoa_sql::Zone;

const HOUR: i64 = 3_600_000_000;
const DAY: i64 = 24 * HOUR;
/// 2023-12-09.
const START: i64 = 19_700 * DAY;

fn plus_months(time: i64, months: u32) -> i64 {
    let day = Date32Type::add_year_months_opt((time / DAY) as i32, IntervalYearMonthType::make_value(0, months as i32));
    i64::from(day.unwrap()) * DAY + time % DAY
}

#[test]
fn months_are_exact() {
    for count in [1, 12] {
        let ttl = Ttl { count, unit: "MONTH".into(), ..Ttl::default() };
        for now in (0..500).map(|day| START + day * DAY + 8 * HOUR) {
            let ranges = ttl.expired(now, false, &|_| 0);
            for time in (-30..30).map(|step| now - i64::from(count) * 30 * DAY + step * 8 * HOUR) {
                assert_eq!(ranges.iter().any(|range| range.contains(&time)), plus_months(time, count) <= now, "{time} at {now}");
            }
        }
    }
}

#[test]
fn daylight_saving_time_delays_expiry_by_at_most_an_hour() {
    let (zone, ttl) = (Zone::parse("America/New_York").unwrap(), Ttl { count: 1, unit: "DAY".into(), ..Ttl::default() });
    for now in (0..366 * 48).map(|step| START + step * HOUR / 2) {
        for of_instants in [false, true] {
            let cutoff = *ttl.expired(now, of_instants, &|instant| zone.clock(instant) - instant)[0].end();
            let (instant, local) = if of_instants { (cutoff, zone.clock(cutoff)) } else { (zone.instant(cutoff), cutoff) };
            let delay = (now - instant).min(zone.clock(now) - local) - DAY;
            assert!((0..=HOUR).contains(&delay), "{delay} at {now}");
        }
    }
}
