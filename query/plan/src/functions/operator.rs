//! Functions that stand for operators and casts. Their names have a blank, so that statements do not call them; the front end does.
//! The sequence functions are the exception: statements call them, and the executor evaluates them through the session.

use super::{Gives, family};

family! {
    /// What stands for an operator or a cast.
    OperatorFunction {
        IntervalTimes "interval times" (interval: Interval, factor: Double) -> Gives::INTERVAL, [fallible],
            "An INTERVAL times a number.";
        RoundTime "round time" (time: Time, digits: Integer) -> Gives::TIMESTAMP, [fallible],
            "A time rounded to digits of a second.";
        LeftBytes "left bytes" (bytes: Bytes, count: Integer) -> Gives::BINARY, [],
            "The first bytes.";
        NumberKey "number key" (value: Any) -> Gives::BINARY, [fallible],
            "Bytes that compare as the number does that a text or number is, without rounding any.";
        JsonNumberKey "json number key" (document: Json) -> Gives::BINARY, [],
            "The same of the number that a document of JSON is, or has as its text; NULL for others.";
        KnownJson "known json" (text: Text) -> Gives::JSON, [],
            "A text that is known to be JSON.";
        ClockOf "clock of" (instant: Time, zone: Text) -> Gives::TIMESTAMP, [fallible],
            "What the clocks of a zone show at a point in time.";
        InstantOf "instant of" (clock: Time, zone: Text) -> Gives::TIMESTAMP, [fallible],
            "The point in time at which the clocks of a zone show something.";
        ReadInstant "read instant" (text: Text, zone: Text) -> Gives::TIMESTAMP, [fallible],
            "The point in time that a text names, by its own zone or else by the given one.";
        NumberAsText "number as text" (digits: Text, pattern: Text) -> Gives::TEXT, [fallible],
            "A number, whose digits are a text, by a pattern of PostgreSQL.";
        UuidOf "uuid of" (text: Text; lenient: Integer) -> Gives::TEXT, [fallible],
            "The UUID that a text is, in lower case with hyphens; an error if it is none, or else NULL.";
        SecondsPart "seconds part" (field: Text, time: Any) -> Gives::DOUBLE, [fallible],
            "Seconds or milliseconds with their fraction.";
        YearsPart "years part" (field: Text, time: Time) -> Gives::INT, [fallible],
            "Decade, century, millennium.";
        SplitElement "split element" (text: Text, separator: Text, place: Integer) -> Gives::TEXT, [],
            "The element of `json_split` at a place, from 0 or from -1 at the end, without the array.";
        JsonTable "json table" (document: Json, definition: Text) -> Gives::JSON, [repeats, fallible],
            "The rows of JSON_TABLE as an array of arrays.";
        CutText "cut text" (text: Text, bytes: Integer; strict: Boolean) -> Gives::TEXT, [fallible],
            "The longest prefix of whole characters that fits in a number of bytes. With `strict`, a longer text is an error.";
        HasElement "has element" (array: Json, value: Json, unknown: Integer) -> Gives::BOOLEAN, [],
            "Whether an element equals a value. With `unknown`, NULL where none does and one is null, as for IN.";
        ExtremeElement "extreme element" (array: Json, largest: Integer) -> Gives::JSON, [fallible],
            "The smallest element that is not null, or the largest.";
        ZippedRows "zipped rows" (array: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "An object for each place of several arrays, whose keys are the numbers of the arrays that have an element there.";
        SeriesArray "series array" (first: Integer, last: Integer, step: Integer, closed: Integer) -> Gives::JSON, [fallible],
            "The numbers of a series as an array; with `closed` the last one is among them.";
        SortKey "sort key" (value: Any) -> Gives::BINARY, [],
            "Bytes that compare as a nested value does. All nodes compute the same bytes.";
        ToBytes "to bytes" (value: Any; packed: Integer) -> Gives::BINARY, [],
            "A nested value as bytes, without loss. With `packed`, a vector as little-endian floats.";
        FromBytes "from bytes" (like: Any, bytes: Bytes; packed: Integer) -> Gives::First, [own_nulls, fallible],
            "Decodes a nested value of the first argument's type. With `packed`, a list of little-endian floats.";
        KeyHash "key hash" (key: Any, place: Integer) -> Gives::INT, [own_nulls],
            "A hash of a group key, another one for each place among the keys. All nodes give the same.";
        RangeKey "range key" (directions: Text, key: Value) -> Gives::BINARY, [repeats, own_nulls],
            "An abbreviated sort key for range partitioning. All nodes compute the same bytes.";
        RangeBounds "range bounds" (sample: Value, ranges: Integer, from: Double, to: Double) -> Gives::BINARY, [],
            "The bounds that divide a list of range keys into ranges of equal size, without those far outside `from` to `to`.";
        RangeNumber "range number" (bounds: Bytes, directions: Text, key: Value) -> Gives::INT, [repeats, own_nulls],
            "The range of a row, from 0. NULL bounds give a single range.";
        LabelNumber "label number" (value: Text, declared: Text) -> Gives::Type(crate::DataType::UInt64), [],
            "The position of an ENUM value, or the bit mask of a SET value.";
        NumberLabel "number label" (number: Text, declared: Text) -> Gives::TEXT, [fallible],
            "The ENUM value at a position, or the SET value of a bit mask.";
        BytesToBits "bytes to bits" (value: Bytes) -> Gives::Type(crate::DataType::UInt64), [fallible],
            "Bytes as a big-endian number.";
        BitsToBytes "bits to bytes" (value: Number, length: Integer) -> Gives::BINARY, [],
            "A BIT value as big-endian bytes.";
        TruncateInterval "truncate interval" (unit: Text, interval: Interval) -> Gives::INTERVAL, [fallible],
            "`date_trunc` of an INTERVAL.";
        AddInZone "add in zone" (instant: Time, interval: Interval, zone: Text) -> Gives::TIMESTAMP, [fallible],
            "An instant plus an INTERVAL, whose months and days follow the calendar of a time zone.";
        TruncateInZone "truncate in zone" (unit: Text, instant: Time, zone: Text) -> Gives::TIMESTAMP, [fallible],
            "`date_trunc` of an instant in a time zone.";
        CastInZone "cast in zone" (value: Any, target: Any, zone: Text, safe: Integer, to_text: Integer) -> Gives::First, [fallible, own_nulls],
            "A nested cast to the type of `target` that converts TIMESTAMPTZ values in a time zone. `to_text`: TEXT, not JSON.";
        IntervalToText "interval to text" (interval: Interval) -> Gives::TEXT, [fallible],
            "The cast of an interval to TEXT under `native_types`.";
        IntervalToChar "interval to char" (interval: Interval, pattern: Text) -> Gives::TEXT, [fallible],
            "`to_char` of an INTERVAL.";
        InstantToChar "instant to char" (instant: Time, pattern: Text, zone: Text) -> Gives::TEXT, [fallible],
            "`to_char` of an instant in a time zone.";
        UtcOffset "utc offset" (instant: Time, zone: Text) -> Gives::INT, [fallible],
            "The UTC offset of a time zone at an instant, in seconds.";
        ScientificField "scientific notation" (value: Double, precision: Integer) -> Gives::TEXT, [fallible],
            "The `%e` conversion of `printf`.";
        GeneralField "general notation" (value: Double, precision: Integer) -> Gives::TEXT, [fallible],
            "The `%g` conversion of `printf`.";
        PadField "pad field" (text: Text, width: Integer, fill: Text, alignment: Text, sign: Text) -> Gives::TEXT, [fallible],
            "A field of `format`, aligned by `<`, `>`, `^`, `=` (after the sign) or `.` (the same, not counting the sign).";
        ConcatMembers "concat members" (first: Json, second: Json) -> Gives::JSON, [],
            "`||` of JSON members: two strings are joined, and other values are treated as by `jsonb_concat`.";
        JsonMinus "json minus" (document: Json, operand: Integer) -> Gives::JSON, [],
            "A JSON number minus an integer, or any other document without that index or key.";
        CollationKey "collation key" (text: Text, collation: Text; separator: Text) -> Gives::TEXT, [],
            "A string whose byte order is the order of a collation. With a separator, a list of the keys of the items.";
        CollationFold "collation fold" (text: Text, collation: Text; escape: Text, part: Text) -> Gives::TEXT, [],
            "A string without the differences between characters that a collation ignores. With an escape, a LIKE pattern. \
             With a part, a 1 for each position at which it is found and a 0 for the others.";
        SizedList "sized list" (list: Value, size: Integer, safe: Integer) -> Gives::First, [fallible, own_nulls],
            "The size check of a cast to `T[size]`. A list of another length is an error, or NULL with `safe`.";
        ElementOrigin "element origin" (value: Value) -> Gives::First, [own_nulls],
            "Annotates an element or field during binding. Finished plans contain no annotations.";
        EntryOrigin "entry origin" (value: Value) -> Gives::First, [own_nulls],
            "Annotates a field or map value that was read with brackets.";
        ArithmeticOrigin "arithmetic origin" (value: Value) -> Gives::First, [own_nulls],
            "Annotates a number that was computed from elements.";
        NextValue "nextval" (sequence: Text) -> Gives::BIGINT, [fallible, volatile],
            "Advances a sequence and returns its new value.";
        SetValue "setval" (sequence: Text, value: Integer; called: Integer) -> Gives::BIGINT, [fallible, volatile],
            "Sets the value of a sequence.";
        CurrentValue "currval" (sequence: Text) -> Gives::BIGINT, [fallible, volatile],
            "The session's latest value of a sequence.";
        LastValue "lastval" () -> Gives::BIGINT, [fallible, volatile],
            "The session's latest value of any sequence.";
        ReadVariable "read variable" (name: Text) -> Gives::TEXT, [fallible, volatile],
            "A user variable that the statement assigns. The binder chooses the result type.";
        AssignVariable "assign variable" (value: Value, name: Text, id: Integer) -> Gives::First, [fallible, volatile, own_nulls],
            "`@name := value`. Copies of one assignment have the same id.";
        SetInsertId "set insert id" (value: Integer) -> Gives::BIGINT, [fallible, volatile], "`LAST_INSERT_ID(value)`.";
        GetLock "get lock" (name: Text, seconds: Double) -> Gives::BIGINT, [fallible, volatile, own_nulls], "`GET_LOCK`.";
        ReleaseLock "release lock" (name: Text) -> Gives::BIGINT, [fallible, volatile], "`RELEASE_LOCK`.";
        ReleaseAllLocks "release all locks" () -> Gives::BIGINT, [fallible, volatile], "`RELEASE_ALL_LOCKS`.";
        IsFreeLock "is free lock" (name: Text) -> Gives::BIGINT, [fallible, volatile], "`IS_FREE_LOCK`.";
        IsUsedLock "is used lock" (name: Text) -> Gives::BIGINT, [fallible, volatile], "`IS_USED_LOCK`.";
        SingleRow "single_row" (value: Any, rows: Integer) -> Gives::First, [fallible, own_nulls],
            "The value of a scalar subquery that was made a join: an error where the join found several rows for one.";
        ExactAverage "exact average" (sum: Number, count: Integer) -> Gives::DOUBLE, [],
            "The DOUBLE nearest to the quotient of a BIGINT or DECIMAL sum and a count; NULL for a count of 0.";
    }
}
