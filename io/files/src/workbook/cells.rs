//! Cells as fields of delimited text: strings in quotes, days and times as SQL writes them.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::io::BufRead;

use arrow::temporal_conversions::timestamp_ms_to_datetime;

use super::strings::SharedStrings;
use super::xml::{Step, attribute, walk};

const DAY: f64 = 86_400_000.0;
/// Days from the first of a workbook to 1970.
const EPOCH: f64 = 25_569.0;
/// The same from the first of those of old Macintoshes.
const EPOCH_1904: f64 = 24_107.0;

/// What a number stands for by the format of its cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shown {
    Number,
    /// A day, a time of day or both.
    Time,
    /// Hours that go on counting behind 24.
    Duration,
}

/// What cells refer to.
#[derive(Default)]
pub(super) struct Shared {
    pub strings: SharedStrings,
    /// By the number of a cell's style.
    pub styles: Vec<Shown>,
    /// Days are counted from 1904 on.
    pub from_1904: bool,
}

/// What the numbers of each style stand for.
pub(super) fn styles(xml: &mut dyn BufRead) -> Result<Vec<Shown>, String> {
    let (mut own, mut styles, mut of_cells) = (HashMap::new(), vec![], false);
    walk(xml, |step| {
        match step {
            Step::Begin(tag) => {
                let number = || attribute(tag, "numFmtId").and_then(|id| id.parse::<u32>().ok()).unwrap_or(0);
                match tag.local_name().as_ref() {
                    "numFmt" => {
                        own.entry(number()).or_insert(shown(&attribute(tag, "formatCode").unwrap_or_default()));
                    }
                    "cellXfs" => of_cells = true,
                    "xf" if of_cells => {
                        let id = number();
                        let usual = match id {
                            14..=22 | 27..=36 | 45 | 47 | 50..=58 => Shown::Time,
                            46 => Shown::Duration,
                            _ => Shown::Number,
                        };
                        styles.push(own.get(&id).copied().unwrap_or(usual));
                    }
                    _ => {}
                }
            }
            Step::End("cellXfs") => of_cells = false,
            _ => {}
        }
        Ok(())
    })?;
    Ok(styles)
}

/// What a format like `yyyy-mm-dd` or `#,##0.00 "Mio"` makes of numbers.
fn shown(format: &str) -> Shown {
    let (mut characters, mut found) = (format.chars(), Shown::Number);
    while let Some(character) = characters.next() {
        match character {
            ';' => break,
            // What follows is shown as it is, or as wide as it is.
            '\\' | '_' | '*' => drop(characters.next()),
            '"' => drop(characters.by_ref().find(|end| *end == '"')),
            '[' => {
                let inner: String = characters.by_ref().take_while(|end| *end != ']').collect();
                if !inner.is_empty() && inner.chars().all(|unit| matches!(unit, 'h' | 'H' | 'm' | 'M' | 's' | 'S')) {
                    return Shown::Duration;
                }
            }
            'y' | 'Y' | 'm' | 'M' | 'd' | 'D' | 'h' | 'H' | 's' | 'S' => found = Shown::Time,
            _ => {}
        }
    }
    found
}

/// A stored value as a field. `kind`: the type of the cell.
pub(super) fn field(value: &str, kind: &str, style: usize, shared: &Shared) -> Result<String, &'static str> {
    let quoted = |text: &str| if text.is_empty() { String::new() } else { format!("\"{}\"", text.replace('"', "\"\"")) };
    let trimmed = value.trim();
    Ok(match kind {
        "s" => quoted(trimmed.parse().ok().and_then(|at| shared.strings.get(at)).ok_or("a shared string does not exist")?),
        "str" | "inlineStr" => quoted(value),
        _ if trimmed.contains([',', '"', '\n', '\r']) => quoted(value),
        "b" => (!matches!(trimmed, "0" | "false")).to_string(),
        "d" => trimmed.trim_end_matches("T00:00:00").to_owned(),
        _ => match (shared.styles.get(style), trimmed.parse::<f64>()) {
            (Some(shown @ (Shown::Time | Shown::Duration)), Ok(days)) => {
                time(days, *shown, shared.from_1904).unwrap_or_else(|| trimmed.to_owned())
            }
            _ => trimmed.to_owned(),
        },
    })
}

/// A number of days as what it is shown as.
fn time(days: f64, shown: Shown, from_1904: bool) -> Option<String> {
    if shown == Shown::Duration && days >= 1.0 {
        let seconds = (days * DAY / 1000.0).round() as u64;
        return Some(format!("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60));
    }
    if !(0.0..3_000_000.0).contains(&days) {
        return None;
    }
    // Excel has a 29th of February 1900, so that the days before it are one further.
    let early = f64::from(!from_1904 && (1.0..60.0).contains(&days));
    let epoch = if from_1904 { EPOCH_1904 } else { EPOCH };
    let at = timestamp_ms_to_datetime(((days + early - epoch) * DAY).round() as i64)?;
    let (day, clock) = (at.date(), at.time());
    let mut out = String::new();
    // A string takes all that is written to it.
    let _ = match (days < 1.0, days.fract() * DAY < 0.5) {
        (true, _) => write!(out, "{clock}"),
        (_, true) => write!(out, "{day}"),
        _ => write!(out, "{day} {clock}"),
    };
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_tell_times_from_numbers() {
        for (format, expected) in [
            ("yyyy\\-mm\\-dd", Shown::Time),
            ("[$-409]d\\ mmm\\ yy;@", Shown::Time),
            ("h:mm AM/PM", Shown::Time),
            ("[h]:mm:ss", Shown::Duration),
            ("#,##0.00\\ \"days\"", Shown::Number),
            ("_-* #,##0.00\\ [$€-407]_-;[Red]0", Shown::Number),
            ("General", Shown::Number),
            ("0.00E+00", Shown::Number),
        ] {
            assert_eq!(shown(format), expected, "{format}");
        }
    }

    #[test]
    fn days_are_those_that_are_shown() {
        for (days, shown, from_1904, expected) in [
            (45322.0, Shown::Time, false, "2024-01-31"),
            (45322.4375, Shown::Time, false, "2024-01-31 10:30:00"),
            (43860.0, Shown::Time, true, "2024-01-31"),
            (0.4375, Shown::Time, false, "10:30:00"),
            (1.5, Shown::Duration, false, "36:00:00"),
            (1.0, Shown::Time, false, "1900-01-01"),
            (61.0, Shown::Time, false, "1900-03-01"),
        ] {
            assert_eq!(time(days, shown, from_1904).as_deref(), Some(expected), "{days}");
        }
        assert_eq!(time(-1.0, Shown::Time, false), None);
    }
}
