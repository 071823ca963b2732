//! Values whose order is known.

/// A column type with literals. `<` separates ascending ranks, and `=` the spellings of one rank. A type may have no value of a rank.
pub type Values = (&'static str, &'static str);

const NUMBERS: [Values; 5] = [
    ("INT", "-2 < 0 < 1 < < 9 < 10"),
    ("DECIMAL(9,2)", "-2 < 0 < 1 < 1.5 < 9 < 10"),
    ("DOUBLE", "-2 < '0' = '-0' < 1 < 1.5 < 9 < 10"),
    ("FLOAT", "-2 < '-0' < 1 < 1.5 < 9 < 10"),
    ("JSON", "'-2' < '0' = '0.0' < '1.00' < '1.50' = '15e-1' < '9' < '10'"),
];
pub const NUMERALS: Values = ("TEXT", "'-2' < '0' = '0.0' < '01' < '1.50' < '9' < '10'");
const BOOLEANS: Values = ("BOOLEAN", "< FALSE < TRUE");
const CASED: &str = "'a' = 'A' < 'B' < 'c' = 'C'";
const COLLATED: Values = ("TEXT COLLATE NOCASE", CASED);
const DATES: Values = ("DATE", "'2024-01-02' < < '2024-01-10'");
const TIMES: &str = "'2024-01-02' = '2024-01-02 00:00:00' < '2024-01-02 05:00:00' < '2024-01-10'";

/// Types that are compared with themselves.
pub const TYPES: [Values; 9] = [
    ("DOUBLE", "'-inf' < '0' = '-0' < 'inf' < 'NaN' = '-NaN'"),
    NUMBERS[3],
    NUMBERS[4],
    ("JSON", r#"'"b"' < '{"a":9,"b":1.10}' = '{"b": 1.1, "a": 9}' < '{"a":10}' < '[1.0]' < 'true'"#),
    COLLATED,
    ("INTERVAL", "'2 hours' < '1 day' = '24 hours' < '48 hours' < '1 month' = '30 days'"),
    ("DOUBLE[]", "'[-0.0]' < '[0.0, 1]' = '[-0.0, 1]' < '[9]' < '[10]'"),
    ("STRUCT(x DOUBLE, n INT)", r#"'{"x":0.0,"n":1}' = '{"x":-0.0,"n":1}' < '{"x":-0.0,"n":2}' < '{"x":1,"n":0}'"#),
    DATES,
];

/// More types for unique keys.
pub const NESTED_KEYS: [Values; 4] = [
    ("JSON[]", "['1'::JSON] = ['1.0'::JSON] < ['2'::JSON]"),
    ("STRUCT(j JSON, s TEXT)", "ROW('1'::JSON, '1') = ROW('1.0'::JSON, '1') < ROW('1'::JSON, '1.0')"),
    ("MAP(TEXT, JSON)", "MAP {'a': '1'::JSON, 'b': '2'::JSON} = MAP {'b': '2.0'::JSON, 'a': '1'::JSON} < MAP {'c': '1'::JSON}"),
    ("INTERVAL[]", "[INTERVAL '1 day'] = [INTERVAL '24 hours'] < [INTERVAL '1 month'] = [INTERVAL '30 days']"),
];

/// The types of the two operands.
pub fn pairs() -> Vec<[Values; 2]> {
    let mut mixed = vec![
        [NUMBERS[0], BOOLEANS],
        [COLLATED, ("TEXT", CASED)],
        [COLLATED, ("ENUM('c', 'a', 'B')", "'a' < 'B' < 'c'")],
        [DATES, ("TIMESTAMP", TIMES)],
        [("TIMESTAMP", TIMES), ("TEXT", TIMES)],
        [("TIMESTAMPTZ", TIMES), DATES],
    ];
    for (at, left) in NUMBERS.into_iter().enumerate().take(4) {
        mixed.extend(NUMBERS[at + 1..].iter().chain([&NUMERALS]).map(|right| [left, *right]));
    }
    mixed.into_iter().flat_map(|[a, b]| [[a, b], [b, a]]).chain(TYPES.map(|values| [values; 2])).collect()
}

/// Each literal with its rank.
pub fn ranked(literals: &str) -> Vec<(usize, &str)> {
    let ranks = literals.split('<').enumerate();
    ranks
        .flat_map(|(rank, equal)| equal.split('=').map(move |one| (rank, one.trim())))
        .filter(|(_, one)| !one.is_empty())
        .collect()
}
