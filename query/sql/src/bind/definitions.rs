//! The table of functions that are written in SQL, in terms of others. Names that a body makes up have a blank, so that they hide no name that an
//! argument reads.

/// A function, or one of its forms.
#[derive(Clone, Copy, Debug)]
pub struct Defined {
    /// Its name.
    pub name: &'static str,
    /// The names of its parameters.
    pub parameters: &'static [&'static str],
    /// What it stands for.
    pub body: &'static str,
    /// Description for the manual, which shows the body if there is none.
    pub meaning: Option<&'static str>,
    /// A call and its result; functions without one are listed as compatibility aliases.
    pub example: Option<(&'static str, &'static str)>,
}

const fn of(
    name: &'static str,
    parameters: &'static [&'static str],
    body: &'static str,
    example: (&'static str, &'static str),
) -> Defined {
    Defined { name, parameters, body, meaning: None, example: Some(example) }
}

const fn same(name: &'static str, parameters: &'static [&'static str], body: &'static str) -> Defined {
    Defined { name, parameters, body, meaning: None, example: None }
}

impl Defined {
    const fn meaning(self, meaning: &'static str) -> Defined {
        Defined { meaning: Some(meaning), ..self }
    }
}

/// All of them.
pub const DEFINED: &[Defined] = &[
    of("charindex", &["part", "text"], "locate(part, text)", ("charindex('b', 'abc')", "2")),
    same("charindex", &["part", "text", "start"], "locate(part, text, start)"),
    of(
        "quote_ident",
        &["name"],
        "CASE WHEN regexp_like(name, '^[a-z_][a-z0-9_]*$') AND NOT \"is keyword\"(name)
         THEN name ELSE '\"' || replace(name, '\"', '\"\"') || '\"' END",
        ("quote_ident('My column')", "\"My column\""),
    )
    .meaning("Quotes an identifier unless it is a plain lowercase name that PostgreSQL does not reserve."),
    same(
        "is keyword",
        &["name"],
        "contains(' all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both \
         case cast char character check coalesce collate collation column concurrently constraint create cross \
         current_catalog current_date current_role current_schema current_time current_timestamp current_user dec \
         decimal default deferrable desc distinct do else end except exists extract false fetch float for foreign \
         freeze from full grant greatest group grouping having ilike in initially inner inout int integer intersect \
         interval into is isnull join lateral leading least left like limit localtime localtimestamp national natural \
         nchar none normalize not notnull null nullif numeric offset on only or order out outer overlaps overlay \
         placing position precision primary real references returning right row select session_user setof similar \
         smallint some substring symmetric table tablesample then time timestamp to trailing treat trim true union \
         unique user using values varchar variadic verbose when where window with xmlattributes xmlconcat xmlelement \
         xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable ', ' ' || name || ' ')",
    ),
    of("quote_nullable", &["value"], "coalesce(quote_literal(value), 'NULL')", ("quote_nullable(NULL)", "NULL")),
    same("quote", &["value"], "coalesce(quote_literal(value), 'NULL')"),
    of("regexp_full_match", &["text", "pattern"], "regexp_like(text, '^(?:' || pattern || ')$')", ("regexp_full_match('abc', 'a.')", "false"))
        .meaning("True if the pattern matches the entire string."),
    same("prefix", &["text", "part"], "starts_with(text, part)"),
    same("suffix", &["text", "part"], "ends_with(text, part)"),
    of(
        "convert_from",
        &["bytes", "encoding"],
        "encode(CAST(bytes AS BLOB), 'charset ' || encoding)",
        ("convert_from(x'616263', 'UTF8')", "abc"),
    )
    .meaning("Decodes bytes from `UTF8`, `LATIN1` or `WIN1252`. Other encodings are supported only for ASCII."),
    of(
        "convert_to",
        &["text", "encoding"],
        "decode(CAST(text AS TEXT), 'charset ' || encoding)",
        ("hex(convert_to('abc', 'UTF8'))", "616263"),
    )
    .meaning("Encodes a string; the inverse of `convert_from`. A character that the encoding lacks is an error."),
    of("xor", &["a", "b"], "a ^ b", ("xor(5, 3)", "6")).meaning("Bitwise exclusive OR."),
    of("isinf", &["x"], "abs(x) = CAST('inf' AS DOUBLE)", ("isinf(1e0)", "false"))
        .meaning("True if `x` is positive or negative infinity."),
    of("isfinite", &["x"], "CAST(x AS TEXT) NOT IN ('inf', '-inf', 'NaN')", ("isfinite(1e0)", "true"))
        .meaning("True if `x` is neither infinite nor NaN."),
    of("clock_timestamp", &[], "now()", ("clock_timestamp() IS NULL", "false"))
        .meaning("Equivalent to `now()`; does not advance during a statement."),
    of(
        "justify_hours",
        &["span"],
        "\"all months\"(span) * INTERVAL '1 month' + \"days and time\"(extract(day FROM span) * 86400000000 + \"time micros\"(span))",
        ("justify_hours(INTERVAL '27 hours')", "1 days 3 hours"),
    )
    .meaning("Converts each 24 hours of an interval to one day."),
    of(
        "justify_days",
        &["span"],
        "\"months and days\"(\"all days\"(span)) + \"time micros\"(span) * INTERVAL '0.000001 seconds'",
        ("justify_days(INTERVAL '35 days')", "1 mons 5 days"),
    )
    .meaning("Converts each 30 days of an interval to one month."),
    of("justify_interval", &["span"], "\"balanced interval\"(\"all days\"(span) * 86400000000 + \"time micros\"(span))", ("justify_interval(INTERVAL '29 days 27 hours')", "1 mons 3 hours"))
        .meaning("Converts hours to days and days to months, so that all fields have one sign."),
    same("all months", &["span"], "extract(year FROM span) * 12 + extract(month FROM span)"),
    same("all days", &["span"], "\"all months\"(span) * 30 + extract(day FROM span)"),
    same("time micros", &["span"], "(extract(hour FROM span) * 60 + extract(minute FROM span)) * 60000000 + date_part('microsecond', span)"),
    same("months and days", &["n"], "n DIV 30 * INTERVAL '1 month' + n % 30 * INTERVAL '1 day'"),
    same("days and time", &["n"], "n DIV 86400000000 * INTERVAL '1 day' + n % 86400000000 * INTERVAL '0.000001 seconds'"),
    same("balanced interval", &["n"], "\"months and days\"(n DIV 86400000000) + n % 86400000000 * INTERVAL '0.000001 seconds'"),
    same("period months", &["n"], "(n DIV 100 + CASE WHEN n < 7000 THEN 2000 WHEN n < 10000 THEN 1900 ELSE 0 END) * 12 + n % 100 - 1"),
    of(
        "period_add",
        &["period", "months"],
        "(\"period months\"(period) + months) DIV 12 * 100 + (\"period months\"(period) + months) % 12 + 1",
        ("period_add(202411, 2)", "202501"),
    )
    .meaning("Adds months to a period in YYYYMM format."),
    of(
        "period_diff",
        &["period", "other"],
        "\"period months\"(period) - \"period months\"(other)",
        ("period_diff(202501, 202411)", "2"),
    )
    .meaning("Months from `other` to `period`, both in YYYYMM format."),
    of(
        "to_seconds",
        &["time"],
        "to_days(time) * 86400 + time_to_sec(CAST(CAST(time AS TIMESTAMP) AS TIME))",
        ("to_seconds('2024-01-01')", "63871286400"),
    )
    .meaning("Seconds since year 0."),
    of("epoch_us", &["time"], "CAST(round(extract(epoch FROM time) * 1000000) AS BIGINT)", ("epoch_us(DATE '1970-01-02')", "86400000000"))
        .meaning("Microseconds since the Unix epoch."),
    of("date_sub", &["unit", "since", "time"], "timestampdiff(unit, since, time)", ("date_sub('month', DATE '2024-01-31', DATE '2024-03-30')", "1")),
    same("datesub", &["unit", "since", "time"], "timestampdiff(unit, since, time)"),
    of("to_hours", &["count"], "count * INTERVAL '1 hour'", ("to_hours(2)", "2 hours"))
        .meaning("Builds an interval of `count` hours."),
    same("to_years", &["count"], "count * INTERVAL '1 year'"),
    same("to_quarters", &["count"], "count * INTERVAL '3 months'"),
    same("to_months", &["count"], "count * INTERVAL '1 month'"),
    same("to_weeks", &["count"], "count * INTERVAL '7 days'"),
    same("to_minutes", &["count"], "count * INTERVAL '1 minute'"),
    same("to_milliseconds", &["count"], "count * INTERVAL '0.001 seconds'"),
    same("to_microseconds", &["count"], "count * INTERVAL '0.000001 seconds'"),
    same(
        "time_bucket",
        &["width", "time"],
        "date_bin(width, time, CASE WHEN extract(year FROM CAST(width AS INTERVAL)) + extract(month FROM CAST(width AS INTERVAL)) = 0
                                    THEN TIMESTAMP '2000-01-03' ELSE TIMESTAMP '2000-01-01' END)",
    )
    .meaning("Like `date_bin`, with origin 2000-01-03 (2000-01-01 for months)."),
    same("millisecond", &["time"], "date_part('microsecond', time) DIV 1000"),
    of("days_in_month", &["time"], "day(last_day(time))", ("days_in_month(DATE '2024-02-01')", "29"))
        .meaning("Number of days in the month."),
    of("isoyear", &["time"], "yearweek(time, 3) DIV 100", ("isoyear(DATE '2024-12-30')", "2025"))
        .meaning("ISO 8601 week-numbering year."),
    same("century", &["time"], "extract(century FROM time)"),
    same("decade", &["time"], "extract(decade FROM time)"),
    same("millennium", &["time"], "extract(millennium FROM time)"),
    same("epoch_ns", &["time"], "epoch_us(time) * 1000"),
    same("get_current_timestamp", &[], "now()"),
    same("current_localtimestamp", &[], "localtimestamp"),
    same("date_from_parts", &["year", "month", "day"], "make_date(year, month, day)"),
    of(
        "round_even",
        &["x", "digits"],
        "CASE WHEN x <> round(x, digits) AND (x - trunc(x, digits)) * 2 = round(x, digits) - trunc(x, digits)
              THEN round(x * 0.5, digits) * 2 ELSE round(x, digits) END",
        ("round_even(2.345, 2)", "2.34"),
    )
    .meaning("Like `round`, but ties round to the even digit (banker's rounding)."),
    same("roundbankers", &["x", "digits"], "round_even(x, digits)"),
    of("even", &["x"], "ceil(abs(x) / 2e0) * 2 * sign(x)", ("even(-2.1)", "-4.0"))
        .meaning("Rounds away from zero to an even integer value."),
    of("safe_divide", &["a", "b"], "CAST(a AS DOUBLE) / nullif(b, 0)", ("safe_divide(1, 0)", "NULL"))
        .meaning("Floating-point division; NULL if `b` is zero."),
    of("div0", &["a", "b"], "CASE WHEN b = 0 THEN 0 ELSE CAST(a AS DOUBLE) / b END", ("div0(1, 0)", "0.0"))
        .meaning("Floating-point division; 0 if `b` is zero."),
    of("to_base", &["number", "base"], "conv(number, 10, base)", ("to_base(255, 16)", "FF")),
    of("equal_null", &["a", "b"], "a IS NOT DISTINCT FROM b", ("equal_null(NULL, NULL)", "true")),
    same(
        "text slice",
        &["text", "first", "last"],
        "substr(left(text, CASE WHEN last = -1 THEN 2147483647 WHEN last < 0 THEN last + 1 ELSE last END),
                CASE WHEN first < 0 THEN char_length(text) + first + 1 ELSE first END)",
    ),
    of("datefromparts", &["year", "month", "day"], "make_date(year, month, day)", ("datefromparts(2024, 2, 29)", "2024-02-29")),
    of("make_timestamp", &["microseconds"], "to_timestamp_micros(microseconds) AT TIME ZONE 'UTC'", ("make_timestamp(1500)", "1970-01-01 00:00:00.001500"))
        .meaning("Converts microseconds since the Unix epoch to a TIMESTAMP in UTC."),
    of("geomean", &["x"], "exp(avg(ln(x)))", ("geomean(4)", "4.0")).meaning("Aggregate: geometric mean."),
    same("geometric_mean", &["x"], "exp(avg(ln(x)))"),
    of(
        "weighted_avg",
        &["x", "weight"],
        "CAST(sum(x * weight) AS DOUBLE) / nullif(sum(CASE WHEN x IS NOT NULL THEN weight END), 0)",
        ("weighted_avg(3, 2)", "3.0"),
    )
    .meaning("Aggregate: weighted average."),
    of("sem", &["x"], "stddev_pop(x) / sqrt(count(x))", ("sem(1)", "0.0"))
        .meaning("Aggregate: standard error of the mean, using the population standard deviation."),
    of("mad", &["x"], "list_mad(array_agg(x))", ("mad(1)", "0.0")).meaning("Aggregate: median absolute deviation."),
    of("entropy", &["x"], "coalesce(list_entropy(array_agg(x)), 0)", ("entropy('a')", "0.0"))
        .meaning("Aggregate: Shannon entropy, in bits."),
    of("approx_top_k", &["x", "k"], "list_top_k(array_agg(x), k)", ("approx_top_k('a', 2)", "[\"a\"]"))
        .meaning("Aggregate: the `k` most frequent values, computed exactly."),
    of(
        "arg_max",
        &["x", "key", "n"],
        "array_slice(array_agg(x ORDER BY key DESC) FILTER (WHERE x IS NOT NULL AND key IS NOT NULL), 1, n)",
        ("arg_max('a', 1, 2)", "[\"a\"]"),
    )
    .meaning("Aggregate: array of `x` from the `n` rows with the largest keys."),
    same("max_by", &["x", "key", "n"], "array_slice(array_agg(x ORDER BY key DESC) FILTER (WHERE x IS NOT NULL AND key IS NOT NULL), 1, n)")
        .meaning("Aggregate: array of `x` from the `n` rows with the largest keys."),
    same("arg_min", &["x", "key", "n"], "array_slice(array_agg(x ORDER BY key) FILTER (WHERE x IS NOT NULL AND key IS NOT NULL), 1, n)")
        .meaning("Aggregate: array of `x` from the `n` rows with the smallest keys."),
    same("min_by", &["x", "key", "n"], "array_slice(array_agg(x ORDER BY key) FILTER (WHERE x IS NOT NULL AND key IS NOT NULL), 1, n)")
        .meaning("Aggregate: array of `x` from the `n` rows with the smallest keys."),
    same("collect_list", &["x"], "coalesce(array_agg(x) FILTER (WHERE x IS NOT NULL), [])"),
    same("collect_set", &["x"], "coalesce(array_agg(DISTINCT x) FILTER (WHERE x IS NOT NULL), [])"),
    same("count_star", &[], "count(*)"),
    of("quantile_disc", &["x", "share"], "percentile_disc(share) WITHIN GROUP (ORDER BY x)", ("quantile_disc(2, 0.5)", "2")),
    same("quantile", &["x", "share"], "percentile_disc(share) WITHIN GROUP (ORDER BY x)"),
    of("jsonb_path_exists", &["document", "path"], "json_exists(document, path)", ("jsonb_path_exists('{\"a\": 1}', '$.a')", "true")),
    of(
        "jsonb_path_query_first",
        &["document", "path"],
        "CASE WHEN regexp_like(regexp_replace(path, '\"[^\"]*\"', '', 'g'), '[*]| to ')
              THEN json_extract(json_parse(CAST(json_extract(document, path) AS TEXT)), '$[0]') ELSE json_extract(document, path) END",
        ("jsonb_path_query_first('{\"a\": 1}', '$.a')", "1"),
    )
    .meaning("The first value that matches `path`."),
    same("is json", &["text", "kind"], "CASE WHEN NOT json_valid(text) THEN FALSE WHEN kind = 'value' THEN TRUE
         WHEN kind = 'scalar' THEN json_typeof(json_parse(text)) NOT IN ('object', 'array') ELSE json_typeof(json_parse(text)) = kind END"),
    of("array_upper", &["array", "dimension"], "array_length(array, dimension)", ("array_upper(ARRAY[5, 6], 1)", "2"))
        .meaning("Index of the last element; NULL for an empty array."),
    of("array_lower", &["array", "dimension"], "CASE WHEN array_length(array, dimension) > 0 THEN 1 END", ("array_lower(ARRAY[5, 6], 1)", "1"))
        .meaning("Returns 1, or NULL for an empty array."),
    same("regexp_matches", &["text", "pattern"], "regexp_like(text, pattern)"),
    same("regexp_matches", &["text", "pattern", "flags"], "regexp_like(text, pattern, flags)"),
    of("list_reverse_sort", &["list"], "list_sort(list, 'DESC')", ("list_reverse_sort(ARRAY[1, NULL, 2])", "[2,1,null]"))
        .meaning("Sorts a list in descending order, NULLs last."),
    same("list_reverse_sort", &["list", "nulls"], "list_sort(list, 'DESC', nulls)"),
    same("array_reverse_sort", &["list"], "list_sort(list, 'DESC')"),
    same("list_string_agg", &["list"], "list_aggregate(list, 'string_agg')"),
    same("map_contains_value", &["entries", "value"], "list_contains(map_values(entries), value)"),
    of("array_pop_back", &["list"], "array_slice(list, 1, -2)", ("array_pop_back(ARRAY[1, 2])", "[1]"))
        .meaning("Removes the last element."),
    of("array_pop_front", &["list"], "array_slice(list, 2)", ("array_pop_front(ARRAY[1, 2])", "[2]"))
        .meaning("Removes the first element."),
    same("array_push_front", &["list", "value"], "array_prepend(value, list)"),
    of("array_union", &["list", "other"], "CASE WHEN list IS NOT NULL AND other IS NOT NULL THEN list_distinct(list_concat(list, other), TRUE) END",
        ("array_union(ARRAY[1, 2], ARRAY[2, 3])", "[1,2,3]"))
        .meaning("Distinct elements that occur in either array."),
    same("array_to_json", &["list"], "to_json(list)"),
    same("row_to_json", &["value"], "to_json(value)"),
    same("trim_array", &["list", "n"], "CASE WHEN n IS NOT NULL THEN list_resize(list, len(list) - n) END"),
    same("list_any_value", &["list"], "list_extract(list_distinct(list, FALSE), 1)"),
    same("map_contains_entry", &["entries", "k", "v"], "len(array_positions(map_extract(entries, k), v)) > 0"),
    same("enum_first", &["value"], "list_first(enum_range(value))"),
    same("enum_last", &["value"], "list_last(enum_range(value))"),
    same("explode", &["list"], "unnest(list)"),
    same("list_first", &["list"], "list_extract(list, 1)"),
    same("list_last", &["list"], "list_extract(list, -1)"),
    same("base64", &["value"], "encode(value, 'base64')"),
    of("fdiv", &["a", "b"], "CAST(a AS DOUBLE) / b", ("fdiv(7, 2)", "3.5")),
    of(
        "pg_size_pretty",
        &["bytes"],
        "CASE WHEN abs(bytes) < 10240 THEN CAST(bytes AS BIGINT) || ' bytes'
              WHEN abs(bytes) < 10485248 THEN CAST(round(bytes / 1024e0) AS BIGINT) || ' kB'
              WHEN abs(bytes) < 10736893952 THEN CAST(round(bytes / 1048576e0) AS BIGINT) || ' MB'
              WHEN abs(bytes) < 10994579406848 THEN CAST(round(bytes / 1073741824e0) AS BIGINT) || ' GB'
              ELSE CAST(round(bytes / 1099511627776e0) AS BIGINT) || ' TB' END",
        ("pg_size_pretty(123456789)", "118 MB"),
    )
    .meaning("Formats a size in bytes, kB, MB, GB or TB (powers of 1024)."),
    of(
        "format_bytes",
        &["bytes"],
        "CASE WHEN abs(bytes) < 1024 THEN CAST(bytes AS BIGINT) || ' bytes'
              WHEN abs(bytes) < 1048576 THEN printf('%.1f KiB', bytes / 1024e0)
              WHEN abs(bytes) < 1073741824 THEN printf('%.1f MiB', bytes / 1048576e0)
              WHEN abs(bytes) < 1099511627776 THEN printf('%.1f GiB', bytes / 1073741824e0)
              ELSE printf('%.1f TiB', bytes / 1099511627776e0) END",
        ("format_bytes(16384)", "16.0 KiB"),
    )
    .meaning("Formats a size in bytes, KiB, MiB, GiB or TiB."),
    of("parse_filename", &["path"], "regexp_replace(path, '^.*[/\\\\]', '')", ("parse_filename('a/b/c.csv')", "c.csv"))
        .meaning("Last component of a file path."),
    same("set_config", &["name", "value", "is_local"], "value").meaning("Returns `value`. Changing a setting is an error: use SET."),
    same("isnull", &["value"], "value IS NULL"),
    same("isnull", &["value", "other"], "coalesce(value, other)"),
    same("strlen", &["text"], "octet_length(text)"),
    same("from_hex", &["text"], "unhex(text)"),
];
