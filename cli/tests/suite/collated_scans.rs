//! Zone maps, searches and grouping by bytes give the results of computing a collation key for every row.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::fused_aggregates::Pair;

/// Syllables of strings: with one spelling, with both cases and spaces, with few accents, and with expansions and ignored characters.
const ALPHABETS: [[&str; 6]; 4] = [
    ["as", "K", "e_", "77", "ss", "l"],
    ["as", "AS", "k", "K ", " ", "77"],
    ["as", "é", "E", "77", "k", "漢"],
    ["ß", "ss", "e\u{301}", "\u{212a}", "７\t", "l·"],
];

fn load(collation: &str, syllables: [&str; 6]) -> Pair {
    let part = |divisor: u32| format!("['{}'][1 + n // {divisor} % 6]", syllables.join("', '"));
    let (short, long) = ([1, 6].map(part).join(" || "), [1, 6, 36, 216].map(part).join(" || "));
    let pair = Pair::new();
    assert!(pair.compare(&format!(
        "CREATE TABLE t (i INT, sorted TEXT, few TEXT, many TEXT, note TEXT, SORT KEY (sorted)) COLLATE {collation};
         INSERT INTO t SELECT i, {long}, CASE WHEN i % 50 > 0 THEN {short} END, {long} || repeat('-' || n % 1296, 6),
             CASE WHEN i % 70 > 0 THEN {long} || i * 7919 || {short} END FROM (SELECT i, i * 7919 % 20011 AS n FROM range(20000) r (i));
         OPTIMIZE TABLE t FLUSH"
    )));
    pair
}

fn random_query(rng: &mut StdRng, syllables: [&str; 6]) -> String {
    let [a, b, c] = [(); 3].map(|()| {
        let word: String = (0..2).map(|_| syllables[rng.random_range(0..6)]).collect();
        if rng.random_bool(0.5) { word.to_uppercase() } else { word }
    });
    let (s, row) = (["sorted", "few", "many", "note"][rng.random_range(0..4)], rng.random_range(0..20000));
    let condition = match rng.random_range(0..10) {
        0 => format!("{s} IN ('{a}', '{a}{b}', '{b}{c} ', NULL)"),
        1 => format!("{s} = (SELECT upper({s}) FROM t WHERE i = {row})"),
        2 => format!("{s} >= '{a}' AND {s} < '{b}{c}'"),
        3 => format!("{s} <> '{a}' AND {s} > '{b}{c}'"),
        4 | 5 => format!("{s} LIKE '{a}%'"),
        6 => format!("{s} NOT LIKE '%{a}%{b}%'"),
        7 => format!("{s} LIKE '%{a}' OR {s} LIKE '{b}_%{c}%'"),
        8 => format!("{s} LIKE '%{a}{b}%'"),
        _ => format!("{s} IN (SELECT upper({s}) FROM t WHERE i BETWEEN {row} AND {row} + 2)"),
    };
    // The FILTER uses no scan predicate and no runtime filter.
    format!(
        "SELECT 1 // ((SELECT sum(i) FROM t WHERE {condition}) IS NOT DISTINCT FROM total)::INT, total, n
         FROM (SELECT sum(i) FILTER (WHERE {condition}) AS total, count(*) AS n FROM t)"
    )
}

fn check(collation: &str, syllables: [&str; 6], rng: &mut StdRng) {
    let pair = load(collation, syllables);
    let fixed = ["sorted", "few", "note"].into_iter().flat_map(|s| {
        [
            format!("SELECT {s}, count(*), count(DISTINCT many) FROM t GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 9"),
            format!(
                "SELECT 1 // (count(*) = 0)::INT FROM t WHERE {s} < (SELECT min({s}) FROM t) OR {s} > (SELECT max({s}) FROM t)"
            ),
            format!(
                "SELECT 1 // (list(i ORDER BY i) = (SELECT list_sort(list(i ORDER BY {s} DESC NULLS LAST, i)[1:5]) FROM t))::INT
                 FROM (SELECT i FROM t ORDER BY {s} DESC NULLS LAST, i LIMIT 5)"
            ),
        ]
    });
    for sql in fixed.chain((0..20).map(|_| random_query(rng, syllables))) {
        assert!(pair.compare(&sql), "{collation}: {sql}");
    }
}

#[test]
#[ignore = "full tier"]
fn random_queries() {
    let mut rng = StdRng::seed_from_u64(1);
    let collations = ["utf8mb4_unicode_ci", "utf8mb4_general_ci", "utf8mb4_general_ci", "utf8mb4_uca1400_ai_ci"];
    collations.into_iter().zip(ALPHABETS).for_each(|(collation, syllables)| check(collation, syllables, &mut rng));
}

#[test]
#[ignore = "full tier"]
fn random_queries_under_other_collations() {
    let mut rng = StdRng::seed_from_u64(2);
    for collation in ["utf8mb4_bin", "noaccent", "utf8mb4_unicode_ci_v1", "utf8mb4_0900_as_ci", "latin1_general_ci"] {
        ALPHABETS.into_iter().for_each(|syllables| check(collation, syllables, &mut rng));
    }
}

#[test]
fn a_second_spelling_ends_grouping_by_bytes() {
    let pair = load("utf8mb4_general_ci", ALPHABETS[0]);
    let sql = "SELECT sorted, count(*) FROM t GROUP BY 1 ORDER BY 1";
    let rolled = "SELECT sorted, i % 2, count(*) FROM t GROUP BY CUBE (sorted, i % 2)";
    let with_least = "SELECT sorted, min(sorted), grouping(sorted) FROM t GROUP BY ROLLUP (sorted)";
    for (spelling, is_same) in [("asasasas", true), ("asasasAs", false), ("asasasas ", false), ("asasasás", false)] {
        assert!(pair.compare(&format!("BEGIN; INSERT INTO t (i, sorted) VALUES (-1, '{spelling}')")));
        for sql in [sql, rolled] {
            assert!(pair.compare(sql));
            assert_eq!(pair.notes(sql, "compared as bytes"), is_same, "{spelling}: {sql}");
        }
        assert!(pair.compare(with_least));
        assert!(pair.compare("ROLLBACK"));
    }
}

#[test]
fn scans_use_the_collation() {
    let pair = load("utf8mb4_general_ci", ALPHABETS[1]);
    for (sql, note) in [
        ("SELECT sum(i) FROM t WHERE sorted = 'zebra'", "values decoded=0"),
        ("SELECT sum(t.i) FROM t JOIN t u USING (note) WHERE u.i = 5", "values of collation keys"),
        ("SELECT note FROM t ORDER BY note LIMIT 3", "first rows by collation key"),
    ] {
        assert!(pair.notes(sql, note), "{sql}");
    }
    assert!(!pair.notes("SELECT sum(i) FROM t WHERE note LIKE '%ask77%'", "by decoded values"));
    assert!(!pair.notes("SELECT max(note) FROM t", "read note"));
}

#[test]
fn prefixes_use_indexes() {
    for collation in ["utf8mb4_bin", "utf8mb4_0900_ai_ci"] {
        let (pair, sql) = (load(collation, ALPHABETS[1]), "SELECT i FROM t WHERE note LIKE 'as77K k1%'");
        assert!(pair.compare("CREATE INDEX notes ON t (note)") && pair.compare(sql));
        assert!(pair.notes(sql, "notes (note)"), "{collation}");
    }
}

#[test]
fn facts_are_grouped_before_they_meet_collated_strings() {
    let pair = Pair::new();
    for sql in [
        "CREATE TABLE people AS SELECT i AS id, ('n' || i) COLLATE utf8mb4_general_ci AS name FROM generate_series(1, 70000) g (i)",
        "CREATE TABLE visits AS SELECT i % 7000 * 10 AS person, i % 7 AS n FROM generate_series(1, 100000) g (i)",
    ] {
        assert!(pair.compare(sql));
    }
    let sql = "SELECT name, sum(n) FROM people JOIN visits ON person = id GROUP BY name";
    assert!(pair.compare(sql) && pair.notes(sql, "part = sum(n)"));
}
