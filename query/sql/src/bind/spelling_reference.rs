//! The entries of the function reference for calls that the binder expands.

/// A line of the documentation of such functions.
#[derive(Clone, Copy, Debug)]
pub struct Spelling {
    /// The names, the first one with its parameters.
    pub usage: &'static str,
    /// What it stands for.
    pub meaning: &'static str,
    /// A call and its result, if it is the same in every session.
    pub example: Option<(&'static str, &'static str)>,
}

const fn line(usage: &'static str, meaning: &'static str, example: (&'static str, &'static str)) -> Spelling {
    Spelling { usage, meaning, example: Some(example) }
}

/// All of them.
pub const SPELLINGS: [Spelling; 40] = [
    line("if(condition, a, b), iff, iif", "`CASE WHEN condition THEN a ELSE b END`", ("if(1 > 2, 'a', 'b')", "b")),
    line("isnull(x)", "`x IS NULL`", ("isnull(NULL)", "true")),
    line("nvl2(x, a, b)", "`CASE WHEN x IS NOT NULL THEN a ELSE b END`", ("nvl2(NULL, 1, 2)", "2")),
    line(
        "decode(x, a, b, ...[, otherwise])",
        "Returns `b` if `x` equals `a`, and so on for each pair; NULL matches NULL. Defaults to `otherwise` or NULL.",
        ("decode(2, 1, 'one', 2, 'two', 'many')", "two"),
    ),
    line("field(x, a, b, ...)", "1-based index of `x` among the other arguments; 0 if not found.", ("field('b', 'a', 'b')", "2")),
    line("elt(n, a, b, ...)", "Returns the nth value; NULL if `n` is out of range.", ("elt(2, 'a', 'b')", "b")),
    line("mod(a, b), fmod", "`a % b`", ("mod(7, 3)", "1")),
    line("div(a, b)", "Integer division, like `a DIV b`.", ("div(7.5, 2)", "3")),
    line(
        "date_add(time, interval), adddate",
        "`time + interval`",
        ("date_add(DATE '2024-01-31', INTERVAL 1 MONTH)", "2024-02-29"),
    ),
    line("date_sub(time, interval), subdate", "`time - interval`", ("date_sub(DATE '2024-03-01', INTERVAL 1 DAY)", "2024-02-29")),
    line(
        "timestampadd(unit, n, time)",
        "`time + n * INTERVAL '1' unit`",
        ("timestampadd(MONTH, 1, DATE '2024-01-31')", "2024-02-29"),
    ),
    line(
        "datediff(end, start)",
        "Number of days from `start` to `end`.",
        ("datediff(DATE '2024-03-01', DATE '2024-02-01')", "29"),
    ),
    line(
        "year(x), quarter, month, week, day, dayofmonth, dayofyear, hour, minute, second",
        "Extracts the named field as an integer.",
        ("year(DATE '2024-05-31')", "2024"),
    ),
    line("week(x, mode)", "Week number, using a MySQL week mode (0 to 7); see `yearweek`.", ("week(DATE '2024-12-30', 1)", "53")),
    line("char(n, ...)", "Builds a string from Unicode code points.", ("char(83, 81, 76)", "SQL")),
    line("count_if(condition), countif", "Aggregate: number of rows where the condition is true.", ("count_if(1 > 0)", "1")),
    line(
        "arg_max(x, key), max_by",
        "Aggregate: `x` from the row with the largest `key`, ignoring rows where either is NULL.",
        ("arg_max('a', 1)", "a"),
    ),
    line(
        "arg_min(x, key), min_by",
        "Aggregate: `x` from the row with the smallest `key`, ignoring rows where either is NULL.",
        ("arg_min('a', 1)", "a"),
    ),
    line("version()", "Stoa version string.", ("left(version(), 4)", "Stoa")),
    Spelling {
        usage: "database(), schema(), current_database(), current_schema()",
        meaning: "Name of the current database, selected at login or by USE.",
        example: None,
    },
    Spelling {
        usage: "user(), current_user, session_user, current_role()",
        meaning: "Name of the session user, NULL in a data directory without users; its active roles.",
        example: None,
    },
    line(
        "addtime(time, interval), subtime",
        "`time + interval`, `time - interval`",
        ("addtime(TIME '10:00', '01:30')", "11:30:00"),
    ),
    line(
        "timediff(end, start)",
        "Interval from `start` to `end`.",
        ("timediff('10:30', '10:00') = INTERVAL '30 minutes'", "true"),
    ),
    line(
        "json_agg(x ORDER BY ...), json_arrayagg, json_group_array",
        "Aggregate: collects values into a JSON array.",
        ("json_agg('a')", "[\"a\"]"),
    ),
    line(
        "json_object_agg(key, value), json_objectagg, json_group_object",
        "Aggregate: collects key-value pairs into a JSON object.",
        ("json_object_agg('a', 1)", "{\"a\":1}"),
    ),
    line(
        "jsonb_set(document, path, new[, create])",
        "Like `json_set`, but parses `new` as JSON. If `create` is false, only replaces existing values.",
        ("jsonb_set('{\"a\":1}', '{a}', '[2]')", "{\"a\":[2]}"),
    ),
    line(
        "array_length(list, dimension)",
        "Length of a dimension; inner dimensions are those of the first element.",
        ("array_length([[1, 2]], 2)", "2"),
    ),
    line(
        "list_aggregate(list, name, ...), list_aggr, array_aggregate",
        "Applies the named aggregate function to the elements.",
        ("list_aggregate([1, 2], 'sum')", "3"),
    ),
    line("histogram(x)", "Aggregate: a map from each distinct value to its count.", ("histogram('a')", "{\"a\":1}")),
    line(
        "map_agg(k, v)",
        "Aggregate: collects key-value pairs into a map. Skips NULL keys; the others must be unique.",
        ("map_agg('a', 1)", "{\"a\":1}"),
    ),
    line("struct_keys(value)", "Names of the fields of a struct.", ("struct_keys({'a': 1})", "[\"a\"]")),
    line(
        "make_timestamptz(year, month, day, hour, minute, second[, zone])",
        "Builds a TIMESTAMPTZ from its fields in `zone`, or in the session time zone.",
        ("make_timestamptz(2024, 5, 31, 10, 20, 0, 'Asia/Tokyo')", "2024-05-31 01:20:00"),
    ),
    line(
        "make_timestamp(year, month, day, hour, minute, second)",
        "Builds a TIMESTAMP from its fields.",
        ("make_timestamp(2024, 5, 31, 10, 20, 0)", "2024-05-31 10:20:00"),
    ),
    line(
        "make_interval(years, months, weeks, days, hours, mins, secs)",
        "Builds an INTERVAL from its fields. Accepts named arguments.",
        ("make_interval(days => 2) = INTERVAL '2 days'", "true"),
    ),
    line(
        "time_bucket(width, time[, origin])",
        "Like `date_bin`, with default origin 2000-01-03 (2000-01-01 for months). An INTERVAL as `origin` shifts the default.",
        ("time_bucket(INTERVAL '1 hour', TIMESTAMP '2024-05-31 10:20')", "2024-05-31 10:00:00"),
    ),
    line(
        "to_char(number, pattern)",
        "Formats a number with a PostgreSQL pattern.",
        ("to_char(1234.5, 'FM9,999.00')", "1,234.50"),
    ),
    line(
        "to_number(text, pattern)",
        "Parses a number with a PostgreSQL pattern.",
        ("to_number('1,234.50', '9,999.99')", "1234.50"),
    ),
    line(
        "format(pattern, x, ...)",
        "Formats a string: `%s` inserts a value, `%L` a quoted literal and `%I` an identifier.",
        ("format('%s of %s', 1, 2)", "1 of 2"),
    ),
    line("typeof(x), pg_typeof", "Name of the data type of `x`.", ("typeof(1)", "BIGINT")),
    line("group_concat(x ORDER BY ... SEPARATOR s)", "`string_agg(x, s ORDER BY ...)`", ("group_concat('a' SEPARATOR ';')", "a")),
];
