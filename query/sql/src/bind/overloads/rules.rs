//! How each scalar function takes an instant. A new time function or family does not compile until it is listed here, and the tests fail
//! for any other function or aggregate that would get a local time without declaring it.

use stoa_plan::functions::{
    Function, HashFunction, JsonFunction, MySqlFunction, MySqlTimeFunction, OperatorFunction, TimeFunction,
};

/// What a function does with a TIMESTAMPTZ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// It has no time parameter. An instant is a value like any other, or its text where a string is expected.
    Value,
    /// It reads the local date and time.
    Local,
    /// The same for two times, of which one may be a string with an offset.
    LocalPair,
    /// It reads the time in UTC.
    Utc,
    /// It counts from the epoch, and reads other times as local ones.
    Epoch,
    /// `epoch` counts from the epoch, and the other fields are local.
    Field,
    /// Hours and shorter units count elapsed time, and the others follow the local calendar.
    Difference,
    /// It returns the instant at which a local unit starts.
    Truncate,
    /// It returns the instant at which a bin starts.
    Bin,
    /// It moves the local date, and returns an instant.
    Shift,
    /// It prints the local time, and the zone if the pattern asks for it.
    Format,
    /// It returns an instant unchanged, and makes one of a string whose pattern has a zone.
    Parse,
}

pub(super) fn of(function: Function) -> Rule {
    use OperatorFunction as O;
    match function {
        Function::Time(function) => of_time(function),
        Function::MySqlTime(function) => of_mysql_time(function),
        Function::Operator(O::SecondsPart | O::YearsPart | O::InstantOf | O::NumberKey)
        | Function::Hash(HashFunction::Hex)
        | Function::Json(JsonFunction::ToJson)
        | Function::MySql(MySqlFunction::Signed | MySqlFunction::Unsigned | MySqlFunction::Saturated) => Rule::Local,
        Function::Operator(
            O::ClockOf
            | O::AddInZone
            | O::TruncateInZone
            | O::CastInZone
            | O::InstantToChar
            | O::UtcOffset
            | O::RoundTime
            | O::SortKey
            | O::ToBytes
            | O::FromBytes
            | O::KeyHash
            | O::SingleRow,
        ) => Rule::Utc,
        Function::Condition(_)
        | Function::Text(_)
        | Function::Pattern(_)
        | Function::Number(_)
        | Function::Json(_)
        | Function::Hash(_)
        | Function::Operator(_)
        | Function::Nested(_)
        | Function::MySql(_) => Rule::Value,
    }
}

fn of_time(function: TimeFunction) -> Rule {
    use TimeFunction as T;
    match function {
        T::Now
        | T::LocalTimestamp
        | T::CurrentDate
        | T::CurrentTime
        | T::UtcTimestamp
        | T::UtcDate
        | T::UtcTime
        | T::MakeTime
        | T::MakeDate
        | T::SecondsToTime
        | T::StrToDate => Rule::Value,
        T::ConvertZone
        | T::TimeOf
        | T::TimeToSeconds
        | T::DateFormat
        | T::ToDate
        | T::FromUnixtime
        | T::LastDay
        | T::Date
        | T::DayOfWeek
        | T::Weekday
        | T::DayName
        | T::MonthName
        | T::WeekOfYear
        | T::YearWeek
        | T::LocalTime => Rule::Local,
        T::Age | T::MonthsBetween => Rule::LocalPair,
        T::UnixTimestamp | T::ToUnixtime => Rule::Epoch,
        T::DatePart => Rule::Field,
        T::DateDiff | T::TimestampDiff => Rule::Difference,
        T::DateTrunc => Rule::Truncate,
        T::DateBin => Rule::Bin,
        T::AddMonths => Rule::Shift,
        T::ToChar | T::Strftime => Rule::Format,
        T::ToTimestamp | T::ToTimestampMillis | T::ToTimestampMicros | T::ToTimestampNanos | T::Strptime | T::TryStrptime => {
            Rule::Parse
        }
    }
}

/// MySQL converts a TIMESTAMP to local time for every function but `UNIX_TIMESTAMP`.
fn of_mysql_time(function: MySqlTimeFunction) -> Rule {
    use MySqlTimeFunction as M;
    match function {
        M::GetFormat
        | M::ParseDateTime
        | M::ParseTime
        | M::SecondsToTime
        | M::MakeTime
        | M::MakeDate
        | M::FromDays
        | M::FromUnixTime
        | M::PeriodAdd
        | M::PeriodDiff => Rule::Value,
        M::ToDateTime
        | M::ToTime
        | M::ToText
        | M::ToNumber
        | M::Extract
        | M::Week
        | M::Format
        | M::Interval
        | M::AddInterval
        | M::AddTime
        | M::TimeDiff
        | M::ToSeconds
        | M::ConvertZone => Rule::Local,
        M::ToUnixTime | M::Precision | M::Round | M::NonZero | M::InRange => Rule::Utc,
    }
}

#[cfg(test)]
mod tests {
    use stoa_plan::functions::{FAMILIES, Takes};

    use super::*;
    use crate::bind::aggregates;
    use crate::over::OneTable;
    use crate::{SessionNames, Statement, Zone};

    #[test]
    fn functions_with_a_time_parameter_have_a_rule() {
        use Takes::{Any, Clock, DateOrTime, Time, TimeOfDay, TimeOrInterval};
        for function in FAMILIES.iter().flat_map(|(_, functions)| functions()).filter(|function| of(*function) == Rule::Value) {
            for parameter in function.signature().parameters {
                assert!(![Any, Clock, DateOrTime, Time, TimeOfDay, TimeOrInterval].contains(&parameter.takes), "{function:?}");
            }
        }
    }

    #[test]
    fn only_aggregates_of_strings_read_local_time() {
        for name in aggregates::names().filter(|name| aggregates::named(name) != aggregates::named("string_agg")) {
            for args in ["t", "t, t", "t, 0.5"] {
                let sql = format!("SELECT {name}({args}) IS NULL FROM (VALUES (to_timestamp(0)), (to_timestamp(1))) v(t)");
                let Some(Statement::Query(query)) = crate::parse(&sql).unwrap().pop() else { panic!("{sql}") };
                let [utc, other] = [Zone::UTC, Zone::Offset(3600)].map(|zone| {
                    let session = &SessionNames { zone, ..SessionNames::default() };
                    crate::bind_query(&query, &OneTable { table: None, session, values: &[], parameters: None }).ok()
                });
                assert!(utc == other, "{sql}");
            }
        }
    }
}
