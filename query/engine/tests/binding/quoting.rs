//! Awkward strings and identifiers survive every construct that the binder expands.

use stoa_exec::CancelToken;
use stoa_plan::{DataType, Literal, Value};

use crate::Database;

const PIECES: [&str; 18] =
    ["'", "''", "\\", "\\'", "\"", "\"\"", "\\\"", "`", "``", "--", "/*", ")", "$1", "?", "\n", ";", "é", " public.x"];

/// Each piece by itself, and seeded combinations.
fn strings() -> Vec<String> {
    let mut state = 7_u64;
    let mut piece = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        PIECES[(state >> 33) as usize % PIECES.len()]
    };
    let mixed = (0..10).map(|_| ["x", piece(), piece(), piece(), piece()].concat());
    PIECES.iter().map(|piece| format!("a{piece}b")).chain(mixed).collect()
}

/// Queries that return the value `@`.
const VALUES: [&str; 16] = [
    "SELECT ARRAY(SELECT @) ->> 0",
    "SELECT ARRAY(SELECT @ FROM t ORDER BY 1) ->> 0",
    "SELECT ARRAY(SELECT DISTINCT @ FROM t ORDER BY 1) ->> 0",
    "SELECT list_transform([1], x -> @) ->> 0",
    "SELECT list_filter([@], x -> x IS NOT NULL) ->> 0",
    "SELECT [@ FOR x IN range(2) IF x > 0] ->> 0",
    "SELECT list_aggregate([@], 'string_agg')",
    "SELECT regexp_split_to_array(@, 'z') ->> 0",
    "SELECT flatten([[@]]) ->> 0",
    "SELECT min FROM (SUMMARIZE SELECT @ AS a)",
    "SELECT a FROM (SELECT @ AS a) q TABLESAMPLE (100 PERCENT)",
    "SELECT a FROM (SELECT @ AS a) q USING SAMPLE 5",
    "SELECT v FROM (SELECT @ AS a) q UNPIVOT (v FOR n IN (a))",
    "SELECT * FROM (SELECT 1 AS k, @ AS v) q PIVOT (max(v) FOR k IN (1))",
    "SELECT a FROM json_table(json_array(@), '$[*]' COLUMNS (a TEXT PATH '$')) j",
    "SELECT a FROM json_to_record(json_object('a', @)) AS j(a TEXT)",
];

#[test]
fn strings_are_unchanged() {
    let database = Database::new();
    for value in strings() {
        let literal = format!("'{}'", value.replace('\'', "''"));
        let parameter = [Literal { ty: DataType::Utf8, value: Value::Str(value.clone()) }];
        let expected = [value.as_str()];
        for query in VALUES {
            let written = query.replace('@', &literal);
            assert_eq!(database.ok(&written).values, expected, "{written}");
            assert_eq!(database.ok(&format!("CREATE OR REPLACE VIEW w AS {written}; FROM w")).values, expected, "{written}");
            let bound = database.run(&query.replace('@', "?"), &parameter, &CancelToken::default());
            assert_eq!(bound.unwrap().values, expected, "{query}");
        }
        database.ok(&format!("CREATE OR REPLACE TABLE p (k TEXT DEFAULT (lower({literal})) CHECK (k = {literal}), n INT)"));
        let pivot = database.ok("INSERT INTO p VALUES (DEFAULT, 7); PIVOT p ON k USING sum(n)");
        assert_eq!([pivot.names, pivot.values], [expected, ["7"]]);
    }
}

#[test]
fn identifiers_are_unchanged() {
    let database = Database::new();
    for (name, quote) in strings().iter().flat_map(|name| [(name.as_str(), "\""), (name, "`")]) {
        let quoted = [quote, &name.replace(quote, &quote.repeat(2)), quote].concat();
        let run = |sql: &str| database.ok(&sql.replace('@', &quoted));
        run("CREATE OR REPLACE TABLE @ AS SELECT 7 AS @");
        for (query, first) in [
            ("SUMMARIZE @", name),
            ("UNPIVOT @ ON @", name),
            ("SHOW COLUMNS FROM @ LIKE '%'", name),
            ("SELECT ARRAY(SELECT @ FROM @ ORDER BY @)", "[7]"),
            ("SELECT list_transform([7], @ -> @)", "[7]"),
            ("SELECT 7 UNION TABLE @", "7"),
        ] {
            assert_eq!(run(query).values[0], first, "{query} with {quoted}");
        }
        for query in [
            "SELECT @.@ FROM public.@ TABLESAMPLE (1 ROWS)",
            "SELECT * FROM @ PIVOT (count(*) FOR @ IN (7 AS @))",
            "SELECT * FROM json_table('[1]', '$[*]' COLUMNS (@ INT PATH '$')) j",
            "SELECT * FROM json_to_record('{}') AS j(@ INT)",
            "CREATE OR REPLACE VIEW w (@) AS SELECT * FROM main.@; FROM w",
        ] {
            assert_eq!(run(query).names, [name], "{query}");
        }
    }
}
