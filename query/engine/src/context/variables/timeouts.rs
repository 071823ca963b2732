//! The timeout variables.

use std::time::Duration;

/// The parsed timeout variables of a session; `None` is no limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timeouts {
    pub statement: Option<Duration>,
    pub max_execution_time: Option<Duration>,
    pub max_statement_time: Option<Duration>,
    pub idle_reader: Option<Duration>,
    pub idle_writer: Option<Duration>,
}

impl Timeouts {
    pub fn parse<'a>(get: impl Fn(&'static str) -> &'a str) -> Timeouts {
        let seconds = |name| Duration::try_from_secs_f64(get(name).parse().ok()?).ok().filter(|time| !time.is_zero());
        let milliseconds = |name| seconds(name).map(|time| time / 1000);
        let idle = |specific| {
            let of_mariadb = seconds(specific).or_else(|| seconds("idle_transaction_timeout"));
            of_mariadb.into_iter().chain(milliseconds("idle_in_transaction_session_timeout")).min()
        };
        Timeouts {
            statement: milliseconds("statement_timeout"),
            max_execution_time: milliseconds("max_execution_time"),
            max_statement_time: seconds("max_statement_time"),
            idle_reader: idle("idle_readonly_transaction_timeout"),
            idle_writer: idle("idle_write_transaction_timeout"),
        }
    }
}

/// Parses milliseconds, or a number with one of PostgreSQL's units. A positive time is at least 1, since 0 disables a timeout.
pub(super) fn parse_milliseconds(text: &str) -> Option<u64> {
    let units = [("us", 1e-3), ("ms", 1.0), ("s", 1e3), ("min", 6e4), ("h", 36e5), ("d", 864e5), ("", 1.0)];
    let (number, scale) = units.into_iter().find_map(|(unit, scale)| Some((text.trim().strip_suffix(unit)?, scale)))?;
    let value = number.trim().parse::<f64>().ok()? * scale;
    (0.0..=f64::from(u32::MAX)).contains(&value).then(|| (value.round() as u64).max(u64::from(value > 0.0)))
}
