//! Functions of dates and times.

use super::{Gives, family};
use crate::{DataType, Value};

/// Seconds of an epoch have a fraction, other fields are integers.
fn part_type(_types: &[DataType], constants: &[Option<Value>]) -> DataType {
    match constants.first() {
        Some(Some(Value::Str(field))) if field.eq_ignore_ascii_case("epoch") => DataType::Float64,
        _ => DataType::Int32,
    }
}

family! {
    /// Functions of dates and times.
    TimeFunction {
        Now "now" / "current_timestamp" / "transaction_timestamp" / "statement_timestamp" (; digits: Integer) -> Gives::TIMESTAMP, [stable],
            "Start time of the statement as TIMESTAMPTZ. `digits` is the fractional seconds precision.";
        LocalTimestamp "localtimestamp" / "sysdate" (; digits: Integer) -> Gives::TIMESTAMP, [stable],
            "Start time of the statement as a TIMESTAMP in the session time zone.";
        CurrentDate "current_date" / "today" / "curdate" () -> Gives::DATE, [stable],
            "Date at the start of the statement, in the session time zone.";
        CurrentTime "current_time" / "curtime" / "localtime" (; digits: Integer) -> Gives::TIME, [stable],
            "Time of day at the start of the statement, in the session time zone. Returned as a string when it is a whole SELECT item.";
        UtcTimestamp "utc_timestamp" (; digits: Integer) -> Gives::TIMESTAMP, [stable],
            "Start time of the statement as a TIMESTAMP in UTC.";
        UtcDate "utc_date" () -> Gives::DATE, [stable],
            "Date at the start of the statement, in UTC.";
        UtcTime "utc_time" (; digits: Integer) -> Gives::TIME, [stable],
            "Time of day at the start of the statement, in UTC.";
        ConvertZone "convert_tz" (time: Time, from: Text, to: Text) -> Gives::TIMESTAMP, [fallible],
            "Converts a timestamp from one time zone to another.",
            "convert_tz(TIMESTAMP '2024-07-01 12:00:00', 'UTC', 'Europe/Berlin')" => "2024-07-01 14:00:00";
        TimeOf "time" / "to_time" (time: TimeOfDay) -> Gives::TIME, [fallible],
            "Extracts the time of day.", "time('2024-05-31 10:20:30')" => "10:20:30";
        MakeTime "make_time" / "maketime" (hour: Integer, minute: Integer, second: Double) -> Gives::TIME, [fallible],
            "Builds a TIME from its fields.", "make_time(10, 20, 30.5)" => "10:20:30.500";
        SecondsToTime "sec_to_time" (seconds: Double) -> Gives::TIME, [fallible],
            "Converts seconds since midnight to a TIME.", "sec_to_time(3723)" => "01:02:03";
        TimeToSeconds "time_to_sec" (time: TimeOfDay) -> Gives::BIGINT, [],
            "Converts a time to seconds since midnight.", "time_to_sec('01:02:03')" => "3723";
        ToChar "to_char" (time: Clock, pattern: Text) -> Gives::TEXT, [fallible],
            "Formats a date, time or interval with a PostgreSQL pattern. A date or time pattern that contains `%` uses strftime syntax.",
            "to_char(DATE '2024-05-31', 'DD.MM.YYYY')" => "31.05.2024", "to_char(DATE '2024-05-31', '%d.%m.%Y')" => "31.05.2024";
        DateFormat "date_format" / "time_format" (time: Clock, pattern: Text) -> Gives::TEXT, [fallible],
            "Formats a date or time with a MySQL pattern.", "date_format(DATE '2024-05-31', '%M %Y')" => "May 2024";
        ToDate "to_date" (text: Any; patterns: Text) -> Gives::DATE, [fallible, repeats],
            "Parses a date with the first matching PostgreSQL or strftime pattern.",
            "to_date('31.05.2024', 'DD.MM.YYYY')" => "2024-05-31";
        StrToDate "str_to_date" (text: Text, pattern: Text) -> Gives::TIMESTAMP, [fallible],
            "Parses a timestamp with a MySQL pattern.", "str_to_date('31.05.2024', '%d.%m.%Y')" => "2024-05-31 00:00:00";
        ToTimestamp "to_timestamp" / "to_timestamp_seconds" (value: Any; patterns: Text) -> Gives::TIMESTAMP, [fallible, repeats],
            "Parses a timestamp with the first matching pattern, or converts seconds since the Unix epoch.",
            "to_timestamp('31.05.2024 10:20', 'DD.MM.YYYY HH24:MI')" => "2024-05-31 10:20:00", "to_timestamp(86400)" => "1970-01-02 00:00:00";
        ToTimestampMillis "to_timestamp_millis" (value: Any; patterns: Text) -> Gives::TIMESTAMP, [fallible, repeats],
            "Like `to_timestamp`, but a number is in milliseconds.", "to_timestamp_millis(1500)" => "1970-01-01 00:00:01.500";
        ToTimestampMicros "to_timestamp_micros" (value: Any; patterns: Text) -> Gives::TIMESTAMP, [fallible, repeats],
            "Like `to_timestamp`, but a number is in microseconds.", "to_timestamp_micros(1500)" => "1970-01-01 00:00:00.001500";
        ToTimestampNanos "to_timestamp_nanos" (value: Any; patterns: Text) -> Gives::TIMESTAMP, [fallible, repeats],
            "Like `to_timestamp`, but a number is in nanoseconds.", "to_timestamp_nanos(1500000)" => "1970-01-01 00:00:00.001500";
        FromUnixtime "from_unixtime" (seconds: Any) -> Gives::TIMESTAMP, [fallible],
            "Converts seconds since the Unix epoch to a timestamp.", "from_unixtime(86400)" => "1970-01-02 00:00:00";
        ToUnixtime "to_unixtime" (time: Any; patterns: Text) -> Gives::BIGINT, [fallible, repeats],
            "Converts a date or timestamp to seconds since the Unix epoch.", "to_unixtime(DATE '1970-01-02')" => "86400";
        DateTrunc "date_trunc" / "datetrunc" (unit: Text, time: Time) -> Gives::TIMESTAMP, [fallible],
            "Truncates a timestamp or interval to a unit such as `year`, `month`, `week`, `day` or `hour`.",
            "date_trunc('month', DATE '2024-05-31')" => "2024-05-01 00:00:00";
        DateBin "date_bin" (width: Interval, time: Time; origin: Time) -> Gives::TIMESTAMP, [fallible],
            "Rounds a timestamp down to a bucket of size `width`, aligned to `origin` (default: 1970-01-01).",
            "date_bin(INTERVAL '15 minutes', TIMESTAMP '2024-05-31 10:20:30')" => "2024-05-31 10:15:00";
        DateDiff "date_diff" (unit: Text, start: Clock, end: Clock) -> Gives::BIGINT, [fallible],
            "Number of `unit` boundaries crossed from `start` to `end`.",
            "date_diff('month', DATE '2024-01-31', DATE '2024-03-01')" => "2";
        LastDay "last_day" (time: Time) -> Gives::DATE, [],
            "Last day of the month.", "last_day(DATE '2024-02-05')" => "2024-02-29";
        Date "date" (time: Time) -> Gives::DATE, [fallible],
            "Extracts the date from a timestamp.", "date('2024-05-31 10:20:30')" => "2024-05-31";
        MakeDate "make_date" (year: Integer, month: Integer, day: Integer) -> Gives::DATE, [fallible],
            "Builds a DATE from its fields.", "make_date(2024, 2, 29)" => "2024-02-29";
        DatePart "date_part" / "datepart" (field: Text, time: TimeOrInterval) -> Gives::Derived(part_type), [fallible],
            "Extracts a field, like `extract(field FROM time)`.", "date_part('year', DATE '2024-05-31')" => "2024";
        DayOfWeek "dayofweek" (time: Time) -> Gives::INT, [],
            "Day of the week, from 1 (Sunday) to 7 (Saturday).", "dayofweek(DATE '2024-05-31')" => "6";
        Weekday "weekday" (time: Time) -> Gives::INT, [],
            "Day of the week, from 0 (Monday) to 6 (Sunday).", "weekday(DATE '2024-05-31')" => "4";
        DayName "dayname" (time: Time) -> Gives::TEXT, [],
            "English name of the weekday.", "dayname(DATE '2024-05-31')" => "Friday";
        MonthName "monthname" (time: Time) -> Gives::TEXT, [],
            "English name of the month.", "monthname(DATE '2024-05-31')" => "May";
        WeekOfYear "weekofyear" (time: Time) -> Gives::INT, [],
            "ISO 8601 week number.", "weekofyear(DATE '2024-12-30')" => "1";
        YearWeek "yearweek" (time: Time; mode: Integer) -> Gives::INT, [],
            "Year and week as YYYYWW, using a MySQL week mode (0 to 7). Weeks start on Sunday in even modes and on Monday in odd modes.",
            "yearweek(DATE '2024-05-31')" => "202421", "yearweek(DATE '2024-12-30', 3)" => "202501";
        UnixTimestamp "unix_timestamp" (time: Time) -> Gives::BIGINT, [],
            "Whole seconds since the Unix epoch. Without an argument, uses the start time of the statement.",
            "unix_timestamp(DATE '1970-01-02')" => "86400";
        TimestampDiff "timestampdiff" (unit: Text, start: Clock, end: Clock) -> Gives::BIGINT, [fallible],
            "Number of complete units from `start` to `end`.",
            "timestampdiff(MONTH, DATE '2024-01-31', DATE '2024-03-30')" => "1";
        AddMonths "add_months" (time: DateOrTime, months: Integer) -> Gives::First, [fallible],
            "Adds months. The last day of a month maps to the last day of the resulting month.",
            "add_months(DATE '2024-02-29', 1)" => "2024-03-31";
        MonthsBetween "months_between" (end: Time, start: Time) -> Gives::DOUBLE, [],
            "Months from `start` to `end`, counting a day as 1/31 month. Has no fraction if both are the same day of the month or month ends.",
            "months_between(DATE '2024-03-31', DATE '2024-02-29')" => "1.0";
        Age "age" (end: Time, start: Time) -> Gives::INTERVAL, [fallible],
            "Calendar interval from `start` to `end`. `age(start)` uses the current date as the end.",
            "age(DATE '2024-05-31', DATE '2023-04-01') = INTERVAL '1 year 1 month 30 days'" => "true";
        Strftime "strftime" (time: Clock, pattern: Text) -> Gives::TEXT, [fallible],
            "Formats a date or time with a strftime pattern.", "strftime(DATE '2024-05-31', '%d.%m.%Y')" => "31.05.2024";
        Strptime "strptime" (text: Text, pattern: Text) -> Gives::TIMESTAMP, [fallible],
            "Parses a timestamp with a strftime pattern. Missing fields are taken from `1900-01-01 00:00:00`.",
            "strptime('31.05.2024', '%d.%m.%Y')" => "2024-05-31 00:00:00";
        TryStrptime "try_strptime" (text: Text, pattern: Text) -> Gives::TIMESTAMP, [fallible],
            "Like `strptime`, but returns NULL if the string does not match.",
            "try_strptime('soon', '%d.%m.%Y') IS NULL" => "true";
        LocalTime "to_local_time" (time: Time) -> Gives::TIMESTAMP, [],
            "Converts to a TIMESTAMP in the session time zone. A TIMESTAMP is returned unchanged.",
            "to_local_time(TIMESTAMP '2024-05-31 10:20:30')" => "2024-05-31 10:20:30";
    }
}
