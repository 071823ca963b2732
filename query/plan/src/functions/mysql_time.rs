//! The date and time operations of the MySQL dialect. The binder calls them; SQL cannot name them.

use super::{Gives, family};
use crate::DataType;

const MICROSECONDS: Gives = Gives::Type(DataType::Decimal { precision: 20, scale: 6 });

family! {
    /// Date and time operations with MySQL's ranges, its zero date, and NULL for invalid arguments.
    MySqlTimeFunction {
        ToDateTime "mysql datetime" (value: Any, rules: Integer, zone: Text) -> Gives::TIMESTAMP, [fallible],
            "Reads a string or number as a date and time.";
        ToTime "mysql time" (value: Any, rules: Integer) -> Gives::TIME, [fallible], "Reads a string or number as a TIME.";
        ToText "mysql time text" (time: Any, digits: Integer) -> Gives::TEXT, [], "Prints a date or time.";
        ToNumber "mysql time number" (time: Any) -> MICROSECONDS, [], "The digits of a date or time as a number.";
        Precision "mysql precision" (time: Any, digits: Integer) -> Gives::First, [],
            "Records the fractional digits of a time for the binder, which removes the call.";
        Round "mysql round time" (time: Any, digits: Integer) -> Gives::First, [], "Rounds the fractional seconds.";
        NonZero "mysql nonzero date" (time: DateOrTime) -> Gives::First, [], "NULL for the zero date.";
        InRange "mysql date in range" (time: DateOrTime) -> Gives::First, [], "NULL outside the years 1 to 9999.";
        Extract "mysql extract" (unit: Text, time: Any) -> Gives::BIGINT, [], "`EXTRACT`.";
        Week "mysql week" (time: Time, mode: Integer) -> Gives::INT, [], "`WEEK`.";
        Format "mysql date_format" (time: Any, pattern: Text) -> Gives::TEXT, [], "`DATE_FORMAT` and `TIME_FORMAT`.";
        GetFormat "mysql get_format" (kind: Text, standard: Text) -> Gives::TEXT, [], "`GET_FORMAT`.";
        ParseDateTime "mysql str_to_date" (text: Text, pattern: Text, rules: Integer) -> Gives::TIMESTAMP, [fallible],
            "`STR_TO_DATE` with a pattern that has a date.";
        ParseTime "mysql str_to_time" (text: Text, pattern: Text, rules: Integer) -> Gives::TIME, [fallible],
            "`STR_TO_DATE` with a pattern that has only a time.";
        Interval "mysql interval value" (value: Any, unit: Text) -> Gives::INTERVAL, [], "`INTERVAL value unit`.";
        AddInterval "mysql date_add" (time: Any, span: Interval, keeps_dates: Boolean) -> Gives::First, [],
            "`DATE_ADD` of a TIME or a string.";
        AddTime "mysql addtime" (time: Any, span: Any, sign: Integer) -> Gives::First, [], "`ADDTIME` and `SUBTIME`.";
        TimeDiff "mysql timediff" (end: Any, start: Any) -> Gives::TIME, [], "`TIMEDIFF`.";
        SecondsToTime "mysql sec_to_time" (seconds: Double) -> Gives::TIME, [], "`SEC_TO_TIME`.";
        MakeTime "mysql maketime" (hour: Integer, minute: Integer, second: Double) -> Gives::TIME, [], "`MAKETIME`.";
        MakeDate "mysql makedate" (year: Integer, day: Integer) -> Gives::DATE, [], "`MAKEDATE`.";
        FromDays "mysql from_days" (days: Integer) -> Gives::DATE, [], "`FROM_DAYS`.";
        ToSeconds "mysql to_seconds" (time: Time) -> Gives::BIGINT, [], "`TO_SECONDS`.";
        FromUnixTime "mysql from_unixtime" (seconds: Number) -> Gives::TIMESTAMP, [], "`FROM_UNIXTIME`, in UTC.";
        ToUnixTime "mysql unix_timestamp" (time: Time) -> MICROSECONDS, [], "`UNIX_TIMESTAMP`, in UTC.";
        PeriodAdd "mysql period_add" (period: Integer, months: Integer) -> Gives::BIGINT, [fallible], "`PERIOD_ADD`.";
        PeriodDiff "mysql period_diff" (end: Integer, start: Integer) -> Gives::BIGINT, [fallible], "`PERIOD_DIFF`.";
        ConvertZone "mysql convert_tz" (time: Time, from: Text, to: Text) -> Gives::TIMESTAMP, [], "`CONVERT_TZ`.";
    }
}
