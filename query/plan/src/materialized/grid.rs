//! Divisions of the time line into buckets, ordered by refinement.

use stoa_kernels::calendar::civil;

pub(super) const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;

/// A set of bucket boundaries. A bucket includes its start. Times are in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grid {
    /// Every multiple of a positive `width` from `origin`.
    Fixed { width: i64, origin: i64 },
    /// The same in months, counted from January of the year 0.
    Months { width: i64, origin: i64 },
    /// A single boundary, as a comparison has.
    Split(i64),
}

impl Grid {
    pub const DAYS: Grid = Grid::Fixed { width: DAY, origin: 0 };

    /// The buckets of `date_trunc`.
    pub fn of_unit(name: &str) -> Option<Grid> {
        let name = name.to_ascii_lowercase();
        let (fixed, months) = (|width| Grid::Fixed { width, origin: 0 }, |width| Grid::Months { width, origin: 0 });
        Some(match name.strip_suffix('s').unwrap_or(&name) {
            "millisecond" => fixed(1000),
            "second" => fixed(SECOND),
            "minute" => fixed(60 * SECOND),
            "hour" => fixed(3600 * SECOND),
            "day" => Grid::DAYS,
            // 1970-01-01 was a Thursday.
            "week" => Grid::Fixed { width: 7 * DAY, origin: -3 * DAY },
            "month" => months(1),
            "quarter" => months(3),
            "year" => months(12),
            "decade" => months(120),
            "century" => Grid::Months { width: 1200, origin: 12 },
            "millennium" => Grid::Months { width: 12_000, origin: 12 },
            _ => return None,
        })
    }

    /// The buckets of `date_bin`.
    pub fn of_interval(months: i32, days: i32, nanos: i64, origin: i64) -> Option<Grid> {
        match (months, i64::from(days).checked_mul(DAY)?.checked_add(nanos / 1000)?) {
            (0, width @ 1..) => Some(Grid::Fixed { width, origin }),
            (1.., 0) => Some(Grid::Months { width: months.into(), origin: month_starting_at(origin)? }),
            _ => None,
        }
    }

    /// Whether each of its buckets lies within one bucket of `coarse`.
    pub fn refines(self, coarse: Grid) -> bool {
        let aligned = |at: i64, width: i64, origin: i64| at.rem_euclid(width) == origin.rem_euclid(width);
        match (self, coarse) {
            (Grid::Fixed { width, origin }, Grid::Fixed { width: wide, origin: at })
            | (Grid::Months { width, origin }, Grid::Months { width: wide, origin: at }) => {
                wide % width == 0 && aligned(at, width, origin)
            }
            (Grid::Fixed { .. }, Grid::Months { .. }) => self.refines(Grid::DAYS),
            (Grid::Fixed { width, origin }, Grid::Split(at)) => aligned(at, width, origin),
            (Grid::Months { width, origin }, Grid::Split(at)) => {
                month_starting_at(at).is_some_and(|at| aligned(at, width, origin))
            }
            (Grid::Months { .. }, Grid::Fixed { .. }) | (Grid::Split(_), _) => false,
        }
    }

    /// A grid in which the bucket of `t` determines the bucket of `t + offset` in this one.
    pub fn before_adding(self, offset: i64) -> Option<Grid> {
        match self {
            Grid::Fixed { width, origin } => Some(Grid::Fixed { width, origin: origin.checked_sub(offset)? }),
            Grid::Months { .. } => Grid::DAYS.before_adding(offset),
            Grid::Split(at) => at.checked_sub(offset).map(Grid::Split),
        }
    }

    /// This grid if it refines days, or days if they refine it.
    pub fn within_days(self) -> Option<Grid> {
        if self.refines(Grid::DAYS) { Some(self) } else { Grid::DAYS.refines(self).then_some(Grid::DAYS) }
    }
}

fn month_starting_at(time: i64) -> Option<i64> {
    let (year, month, day) = civil(time.div_euclid(DAY));
    (day == 1 && time % DAY == 0).then_some(year * 12 + month - 1)
}
