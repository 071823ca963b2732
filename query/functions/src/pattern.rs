//! Patterns of dates and times: PostgreSQL's (`YYYY-MM-DD`), MySQL's (`%Y-%m-%d`) and, where PostgreSQL's are meant and there is a `%`,
//! those of strftime. The first two are read into one form, which writes texts and reads them.

use chrono::DateTime;

use crate::calendar::{DAY, civil, days_of, iso_week, month_days, weekday};
use crate::parse::StrftimeReader;
use crate::time::zoned::{self, ZoneField};
use crate::timestamp::padded;
use crate::{Result, Zone, budget, refused};

/// Whose patterns are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgres,
    Mysql,
    Strftime,
}

/// A pattern that was read.
#[derive(Debug)]
pub(crate) enum Pattern {
    Items(Vec<Item>),
    /// As `chrono` has it; with items, which are quicker to write, if all of it has some, and as texts are read by it.
    Strftime(String, Option<Vec<Item>>, StrftimeReader),
}

/// A part of a pattern.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    Text(String),
    /// A number of a minimum width, with an optional `st`, `nd`, `rd` or `th` after it.
    Number {
        field: Field,
        width: usize,
        ordinal: Ordinal,
    },
    /// The name of a month or day of the week, filled up with blanks.
    Name {
        month: bool,
        short: bool,
        case: Case,
        width: usize,
    },
    Zone(ZoneField),
    /// AM or PM.
    Half {
        case: Case,
        dots: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ordinal {
    None,
    Lower,
    Upper,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Case {
    Lower,
    Upper,
    First,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    Year,
    /// Its last digits, as many as the width.
    YearEnd,
    IsoYear,
    Century,
    Quarter,
    Month,
    /// Weeks of seven days from the first of January.
    Week,
    /// Weeks from Sunday; the days before the first Sunday are in week 0.
    SundayWeek,
    IsoWeek,
    WeekOfMonth,
    Day,
    DayOfYear,
    /// From 0 for Sunday.
    Weekday0,
    /// From 1 for Sunday.
    Weekday1,
    /// From 1 for Monday.
    IsoWeekday,
    JulianDay,
    Hour,
    Hour12,
    Minute,
    Second,
    SecondOfDay,
    /// The first digits of the fraction, as many as the width.
    Fraction,
}

/// PostgreSQL's names: the word, whether it is a month's, whether it is the short one.
const NAMES: [(&str, bool, bool); 4] = [("MONTH", true, false), ("MON", true, true), ("DAY", false, false), ("DY", false, true)];

const MONTHS: [&str; 12] =
    ["January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"];
/// From Monday.
const WEEKDAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
/// Names are filled up to the longest.
const LONGEST: usize = 9;

/// PostgreSQL's numbers, longer ones before those that they begin with.
const POSTGRES: [(&str, Field, usize); 31] = [
    ("IYYY", Field::IsoYear, 4),
    ("YYYY", Field::Year, 4),
    ("YYY", Field::YearEnd, 3),
    ("YY", Field::YearEnd, 2),
    ("Y", Field::YearEnd, 1),
    ("CC", Field::Century, 2),
    ("Q", Field::Quarter, 1),
    ("MM", Field::Month, 2),
    ("MI", Field::Minute, 2),
    ("MS", Field::Fraction, 3),
    ("IW", Field::IsoWeek, 2),
    ("WW", Field::Week, 2),
    ("W", Field::WeekOfMonth, 1),
    ("DDD", Field::DayOfYear, 3),
    ("DD", Field::Day, 2),
    ("ID", Field::IsoWeekday, 1),
    ("D", Field::Weekday1, 1),
    ("J", Field::JulianDay, 1),
    ("HH24", Field::Hour, 2),
    ("HH12", Field::Hour12, 2),
    ("HH", Field::Hour12, 2),
    ("SSSSS", Field::SecondOfDay, 1),
    ("SSSS", Field::SecondOfDay, 1),
    ("SS", Field::Second, 2),
    ("US", Field::Fraction, 6),
    ("FF1", Field::Fraction, 1),
    ("FF2", Field::Fraction, 2),
    ("FF3", Field::Fraction, 3),
    ("FF4", Field::Fraction, 4),
    ("FF5", Field::Fraction, 5),
    ("FF6", Field::Fraction, 6),
];

fn number(field: Field, width: usize) -> Item {
    Item::Number { field, width, ordinal: Ordinal::None }
}

impl Pattern {
    pub(crate) fn new(text: &str, dialect: Dialect) -> Result<Pattern> {
        budget::check_pattern(text)?;
        match dialect {
            Dialect::Mysql => mysql(text).map(Pattern::Items),
            Dialect::Strftime => Ok(Pattern::of_percents(text)),
            Dialect::Postgres if text.contains('%') => Ok(Pattern::of_percents(text)),
            Dialect::Postgres => postgres(text).map(Pattern::Items),
        }
    }
}

/// A pattern of strftime in the form of the library, where `%f` has nine digits.
fn with_micros(pattern: &str) -> String {
    let (mut out, mut rest) = (String::with_capacity(pattern.len() + 1), pattern);
    while let Some((before, behind)) = rest.split_once('%') {
        let length = behind.chars().next().map_or(0, char::len_utf8);
        out.push_str(before);
        out.push_str(if behind.starts_with('f') { "%6" } else { "%" });
        out.push_str(&behind[..length]);
        rest = &behind[length..];
    }
    out.push_str(rest);
    out
}

/// Takes a word off the beginning, in whatever case.
pub(crate) fn strip<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    text.get(..word.len()).filter(|start| start.eq_ignore_ascii_case(word)).map(|_| &text[word.len()..])
}

fn case_of(word: &str) -> Case {
    match word.as_bytes() {
        [first, second, ..] if first.is_ascii_uppercase() && second.is_ascii_lowercase() => Case::First,
        [first, ..] if first.is_ascii_uppercase() => Case::Upper,
        _ => Case::Lower,
    }
}

fn postgres(text: &str) -> Result<Vec<Item>> {
    let mut items = Vec::new();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (literal, after) = quoted.split_once('"').unwrap_or((quoted, ""));
            items.push(Item::Text(literal.to_owned()));
            rest = after;
            continue;
        }
        let unfilled = rest.strip_prefix("FM").or_else(|| rest.strip_prefix("fm"));
        let (item, after) = match postgres_item(unfilled.unwrap_or(rest), unfilled.is_none()) {
            Some(found) => found,
            None if unfilled.is_some() || !next.is_ascii_alphabetic() => {
                let after = unfilled.unwrap_or(&rest[next.len_utf8()..]);
                (Item::Text(if unfilled.is_some() { String::new() } else { next.into() }), after)
            }
            None => {
                return refused(format!(
                    "unrecognized '{next}' in pattern '{text}': put literal text in double quotes, as in '\"{next}\"'"
                ));
            }
        };
        items.push(item);
        rest = after;
    }
    Ok(items)
}

/// The item that a text begins with, and what follows it.
fn postgres_item(text: &str, filled: bool) -> Option<(Item, &str)> {
    if let Some((field, after)) = ZoneField::parse(text) {
        return Some((Item::Zone(field), after));
    }
    for (word, month, short) in NAMES {
        if let Some(after) = strip(text, word) {
            let width = if filled && !short { LONGEST } else { 0 };
            return Some((Item::Name { month, short, case: case_of(text), width }, after));
        }
    }
    for (word, dots) in [("A.M.", true), ("P.M.", true), ("AM", false), ("PM", false)] {
        if let Some(after) = strip(text, word) {
            let case = if text.starts_with(|first: char| first.is_ascii_uppercase()) { Case::Upper } else { Case::Lower };
            return Some((Item::Half { case, dots }, after));
        }
    }
    let (field, width, after) = POSTGRES.iter().find_map(|(word, field, width)| Some((*field, *width, strip(text, word)?)))?;
    let (ordinal, after) = match (after.strip_prefix("TH"), after.strip_prefix("th")) {
        (Some(after), _) => (Ordinal::Upper, after),
        (_, Some(after)) => (Ordinal::Lower, after),
        _ => (Ordinal::None, after),
    };
    let fixed = matches!(field, Field::YearEnd | Field::Fraction);
    Some((Item::Number { field, width: if filled || fixed { width } else { 1 }, ordinal }, after))
}

fn mysql(text: &str) -> Result<Vec<Item>> {
    let mut items = Vec::new();
    let mut chars = text.chars();
    while let Some(next) = chars.next() {
        if next != '%' {
            items.push(Item::Text(next.into()));
            continue;
        }
        let Some(letter) = chars.next() else { return refused(format!("the pattern '{text}' ends with a '%'")) };
        match letter {
            'r' => items.extend(mysql("%h:%i:%s %p")?),
            'T' => items.extend(mysql("%H:%i:%s")?),
            letter => match mysql_item(letter) {
                Some(item) => items.push(item),
                None => return refused(format!("format specifier '%{letter}' in pattern '{text}' is not supported")),
            },
        }
    }
    Ok(items)
}

fn mysql_item(letter: char) -> Option<Item> {
    let name = |month, short| Item::Name { month, short, case: Case::First, width: 0 };
    Some(match letter {
        '%' => Item::Text('%'.into()),
        'a' => name(false, true),
        'W' => name(false, false),
        'b' => name(true, true),
        'M' => name(true, false),
        'D' => Item::Number { field: Field::Day, width: 1, ordinal: Ordinal::Lower },
        'p' => Item::Half { case: Case::Upper, dots: false },
        'c' => number(Field::Month, 1),
        'd' => number(Field::Day, 2),
        'e' => number(Field::Day, 1),
        'f' => number(Field::Fraction, 6),
        'H' => number(Field::Hour, 2),
        'k' => number(Field::Hour, 1),
        'h' | 'I' => number(Field::Hour12, 2),
        'l' => number(Field::Hour12, 1),
        'i' => number(Field::Minute, 2),
        'S' | 's' => number(Field::Second, 2),
        'j' => number(Field::DayOfYear, 3),
        'm' => number(Field::Month, 2),
        'U' => number(Field::SundayWeek, 2),
        'v' => number(Field::IsoWeek, 2),
        'w' => number(Field::Weekday0, 1),
        'x' => number(Field::IsoYear, 4),
        'Y' => number(Field::Year, 4),
        'y' => number(Field::YearEnd, 2),
        _ => return None,
    })
}

/// The items of a pattern of strftime, for years of four digits.
fn strftime(text: &str) -> Option<Vec<Item>> {
    let mut items = Vec::new();
    let mut chars = text.chars();
    while let Some(next) = chars.next() {
        if next != '%' {
            items.push(Item::Text(next.into()));
            continue;
        }
        match chars.next()? {
            'F' => items.extend(strftime("%Y-%m-%d")?),
            'T' => items.extend(strftime("%H:%M:%S")?),
            'R' => items.extend(strftime("%H:%M")?),
            'D' => items.extend(strftime("%m/%d/%y")?),
            'M' => items.push(number(Field::Minute, 2)),
            'B' => items.push(Item::Name { month: true, short: false, case: Case::First, width: 0 }),
            'A' => items.push(Item::Name { month: false, short: false, case: Case::First, width: 0 }),
            letter @ ('%' | 'a' | 'b' | 'p' | 'd' | 'H' | 'I' | 'S' | 'j' | 'm' | 'w' | 'Y' | 'y') => {
                items.push(mysql_item(letter)?);
            }
            _ => return None,
        }
    }
    Some(items)
}

/// The name of a month from 1 to 12.
pub(crate) fn month_name(month: i64) -> &'static str {
    name_of(true, false, month)
}

/// The name of a day of the week, from 1 for Monday.
pub(crate) fn weekday_name(day: i64) -> &'static str {
    name_of(false, false, day)
}

fn name_of(month: bool, short: bool, place: i64) -> &'static str {
    let names: &[&str] = if month { &MONTHS } else { &WEEKDAYS };
    let name = names.get(place as usize - 1).copied().unwrap_or_default();
    if short { &name[..name.len().min(3)] } else { name }
}

fn in_case(text: &str, case: Case, out: &mut String) {
    match case {
        Case::First => out.push_str(text),
        Case::Upper => out.extend(text.chars().map(|c| c.to_ascii_uppercase())),
        Case::Lower => out.extend(text.chars().map(|c| c.to_ascii_lowercase())),
    }
}

impl Pattern {
    /// Microseconds of the largest unit within which all times have one text.
    pub(crate) fn unit(&self) -> i64 {
        let (Pattern::Items(items) | Pattern::Strftime(_, Some(items), _)) = self else { return 1 };
        let of_item = |item: &Item| match item {
            Item::Text(_) | Item::Name { .. } | Item::Zone(_) => DAY,
            Item::Half { .. } => DAY / 24,
            Item::Number { field, .. } => match field {
                Field::Fraction => 1,
                Field::Second | Field::SecondOfDay => 1_000_000,
                Field::Minute => 60_000_000,
                Field::Hour | Field::Hour12 => DAY / 24,
                _ => DAY,
            },
        };
        items.iter().map(of_item).min().unwrap_or(DAY)
    }

    /// Formats a timestamp.
    pub(crate) fn write(&self, micros: i64, out: &mut String) -> Result<()> {
        self.write_zoned(micros, None, out)
    }

    /// Formats a local time. Time zone fields describe `zoned`, a zone and an instant.
    pub(crate) fn write_zoned(&self, micros: i64, zoned: Option<(Zone, i64)>, out: &mut String) -> Result<()> {
        let time = PointInTime::of(micros);
        let items = match self {
            Pattern::Items(items) => items,
            Pattern::Strftime(_, Some(items), _) if (0..10_000).contains(&time.year) => items,
            Pattern::Strftime(format, ..) => {
                let written = match zoned {
                    Some((zone, instant)) => zoned::strftime(format, zone, instant, out),
                    None => DateTime::from_timestamp_micros(micros)
                        .and_then(|time| time.naive_utc().format(format).write_to(out).ok()),
                };
                return written.map_or_else(|| refused(format!("invalid pattern '{format}'")), Ok);
            }
        };
        for item in items {
            match item {
                Item::Text(text) => out.push_str(text),
                Item::Zone(field) => field.write(zoned, out),
                Item::Number { field, width, ordinal } => {
                    let value = field.of(&time, *width);
                    padded(value, *width, out);
                    let suffix = || match (value % 100, value % 10) {
                        (11..=13, _) => "th",
                        (_, 1) => "st",
                        (_, 2) => "nd",
                        (_, 3) => "rd",
                        _ => "th",
                    };
                    match ordinal {
                        Ordinal::None => {}
                        Ordinal::Lower => out.push_str(suffix()),
                        Ordinal::Upper => in_case(suffix(), Case::Upper, out),
                    }
                }
                Item::Name { month, short, case, width } => {
                    let name = name_of(*month, *short, if *month { time.month } else { weekday(time.days) });
                    in_case(name, *case, out);
                    out.extend(std::iter::repeat_n(' ', width.saturating_sub(name.len())));
                }
                Item::Half { case, dots } => {
                    let afternoon = time.micros >= DAY / 2;
                    let text = match (afternoon, dots) {
                        (false, false) => "am",
                        (true, false) => "pm",
                        (false, true) => "a.m.",
                        (true, true) => "p.m.",
                    };
                    in_case(text, *case, out);
                }
            }
        }
        Ok(())
    }

    fn of_percents(text: &str) -> Pattern {
        let format = with_micros(text);
        let reader = StrftimeReader::new(&format);
        Pattern::Strftime(format, strftime(text), reader)
    }

    /// The local time of a text of this form, and its zone or else UTC; `None` if it does not match.
    pub(crate) fn read(&self, text: &str) -> Option<(i64, Zone)> {
        match self {
            Pattern::Items(items) => Some((crate::parse::read(items, text)?, Zone::UTC)),
            Pattern::Strftime(_, _, reader) => reader.read(text),
        }
    }
}

/// A timestamp by its day, also as a date, and the time of that day.
struct PointInTime {
    days: i64,
    year: i64,
    month: i64,
    day: i64,
    micros: i64,
}

impl PointInTime {
    fn of(micros: i64) -> PointInTime {
        let days = micros.div_euclid(DAY);
        let (year, month, day) = civil(days);
        PointInTime { days, year, month, day, micros: micros.rem_euclid(DAY) }
    }
}

impl Field {
    /// Its value for a timestamp.
    fn of(self, &PointInTime { days, year, month, day, micros: time }: &PointInTime, width: usize) -> i64 {
        let day_of_year = || days - days_of(year, 1, 1) + 1;
        let unit = |digits: usize| 10i64.pow(digits.min(9) as u32);
        match self {
            Field::Year => year,
            Field::YearEnd => year.rem_euclid(unit(width)),
            Field::IsoYear => iso_week(days).0,
            Field::Century => (year + 99).div_euclid(100),
            Field::Quarter => (month + 2) / 3,
            Field::Month => month,
            Field::Week => (day_of_year() - 1) / 7 + 1,
            Field::SundayWeek => (day_of_year() + 6 - weekday(days) % 7) / 7,
            Field::IsoWeek => iso_week(days).1,
            Field::WeekOfMonth => (day - 1) / 7 + 1,
            Field::Day => day,
            Field::DayOfYear => day_of_year(),
            Field::Weekday0 => weekday(days) % 7,
            Field::Weekday1 => weekday(days) % 7 + 1,
            Field::IsoWeekday => weekday(days),
            Field::JulianDay => days + 2_440_588,
            Field::Hour => time / 3_600_000_000,
            Field::Hour12 => (time / 3_600_000_000 + 11) % 12 + 1,
            Field::Minute => time / 60_000_000 % 60,
            Field::Second => time / 1_000_000 % 60,
            Field::SecondOfDay => time / 1_000_000,
            Field::Fraction => time % 1_000_000 / unit(6 - width.min(6)),
        }
    }
}

/// The names of months or of days of the week, for parsing.
pub(crate) fn names(month: bool) -> &'static [&'static str] {
    if month { &MONTHS } else { &WEEKDAYS }
}

/// Whether a day exists.
pub(crate) fn exists(year: i64, month: i64, day: i64) -> bool {
    (1..=12).contains(&month) && (1..=month_days(year, month)).contains(&day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strftime_has_microseconds() {
        assert_eq!(written("%H:%M:%S.%f|%%f", Dialect::Strftime), "14:07:09.123456|%f");
        for (text, micros) in [("2024-03-05 14:07:09.123456", 123_456), ("2024-03-05 14:07:09.5", 500_000)] {
            let read = Pattern::new("%Y-%m-%d %H:%M:%S.%f", Dialect::Strftime).unwrap().read(text).unwrap().0;
            assert_eq!(read % 1_000_000, micros, "{text}");
        }
    }

    fn written(pattern: &str, dialect: Dialect) -> String {
        let micros = crate::timestamp::read_micros("2024-03-05 14:07:09.123456").unwrap();
        let mut out = String::new();
        Pattern::new(pattern, dialect).unwrap().write(micros, &mut out).unwrap();
        out
    }

    /// As PostgreSQL 15 writes them.
    #[test]
    fn patterns_of_postgresql() {
        let cases = [
            ("YYYY YYY YY Y IYYY CC Q MM MI MS IW WW W", "2024 024 24 4 2024 21 1 03 07 123 10 10 1"),
            (
                "DDD DD ID D J HH24 HH12 HH SSSSS SS US FF3 AM pm A.M. p.m.",
                "065 05 2 3 2460375 14 02 02 50829 09 123456 123 PM pm P.M. p.m.",
            ),
            (
                "MONTH|Month|month|MON|Mon|mon|DAY|Day|DY|Dy|dy",
                "MARCH    |March    |march    |MAR|Mar|mar|TUESDAY  |Tuesday  |TUE|Tue|tue",
            ),
            ("FMMonth|FMDD|FMMM|DDTH|ddth|FMDDth|\"T\"HH24", "March|5|3|05TH|05th|5th|T14"),
            ("yyyy年mm月", "2024年03月"),
            ("%d.%m.%Y", "05.03.2024"),
        ];
        for (pattern, expected) in cases {
            assert_eq!(written(pattern, Dialect::Postgres), expected);
        }
        for pattern in ["YYYYx", "YYYY-MM-DDTHH24", "hello"] {
            assert!(Pattern::new(pattern, Dialect::Postgres).is_err(), "{pattern}");
        }
    }

    #[test]
    fn patterns_of_mysql() {
        let cases = [
            ("%M %Y", "March 2024"),
            ("%W %a %b %c %D %d %e %f", "Tuesday Tue Mar 3 5th 05 5 123456"),
            (
                "%H %h %I %i %j %k %l %m %p %r %S %T %U %v %w %x %y %%",
                "14 02 02 07 065 14 2 03 PM 02:07:09 PM 09 14:07:09 09 10 2 2024 24 %",
            ),
        ];
        for (pattern, expected) in cases {
            assert_eq!(written(pattern, Dialect::Mysql), expected);
        }
        assert!(Pattern::new("%Q", Dialect::Mysql).is_err());
    }

    /// Items write what `chrono` does.
    #[test]
    fn patterns_of_strftime() {
        let pattern = "%Y-%m-%d %H:%M:%S|%F %T %R %D|%a %A %b %B %p %I %j %w %y %%";
        assert!(matches!(Pattern::new(pattern, Dialect::Strftime), Ok(Pattern::Strftime(_, Some(_), _))));
        for text in ["2024-03-05 14:07:09.123456", "0999-12-31 00:00:00", "1969-12-31 23:59:59", "12024-01-01 00:30:00"] {
            let Some(micros) = crate::timestamp::read_micros(text) else { continue };
            let mut both = [String::new(), String::new()];
            Pattern::new(pattern, Dialect::Strftime).unwrap().write(micros, &mut both[0]).unwrap();
            Pattern::Strftime(pattern.into(), None, StrftimeReader::new(pattern)).write(micros, &mut both[1]).unwrap();
            assert_eq!(both[0], both[1]);
        }
        // Fractions and blanks are left to it.
        assert_eq!(written("%e %f", Dialect::Strftime), " 5 123456");
    }

    /// As PostgreSQL 15 reads them.
    #[test]
    fn texts_are_read_by_patterns() {
        let cases = [
            ("05 Mar 2024", "DD Mon YYYY", "2024-03-05 00:00:00"),
            ("20240305", "YYYYMMDD", "2024-03-05 00:00:00"),
            ("2024-3-5", "YYYY-MM-DD", "2024-03-05 00:00:00"),
            ("05/03/24", "DD/MM/YY", "2024-03-05 00:00:00"),
            ("2024-03-05 2:07 PM", "YYYY-MM-DD HH12:MI AM", "2024-03-05 14:07:00"),
            ("2024-065", "YYYY-DDD", "2024-03-05 00:00:00"),
            ("2024", "YYYY", "2024-01-01 00:00:00"),
            ("2024-03-05 10:20:30.5", "YYYY-MM-DD HH24:MI:SS.MS", "2024-03-05 10:20:30.500"),
            ("05.03.2024", "%d.%m.%Y", "2024-03-05 00:00:00"),
        ];
        for (text, pattern, expected) in cases {
            let mut out = String::new();
            crate::timestamp::write(Pattern::new(pattern, Dialect::Postgres).unwrap().read(text).unwrap().0, &mut out);
            assert_eq!(out, expected, "{text}");
        }
        for (text, pattern) in [("2024-13-05", "YYYY-MM-DD"), ("x", "YYYY"), ("12:30", "HH24:MI"), ("2024-02-30", "YYYY-MM-DD")] {
            assert_eq!(Pattern::new(pattern, Dialect::Postgres).unwrap().read(text), None, "{text}");
        }
    }
}
