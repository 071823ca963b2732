//! Every form of comparison agrees with the known order of the values.
//!
//! A row has a value `v` and its rank `r`, an integer. A query must give the same result with either column in the place of `$`.

mod domains;

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use stoa_engine::Session;

use self::domains::{NESTED_KEYS, NUMERALS, TYPES, Values, pairs, ranked};
use crate::ddl::{embedded_and_on_leaves, ok, run};

const MODES: [&str; 3] = ["SET native_types = OFF;", "SET native_types = ON;", "/* dialect: mysql */ SET native_types = OFF;"];

/// Conditions on a row of each table. `?` is a comparison operator.
const OF_PAIRS: [&str; 7] = [
    "a.$ ? b.$",
    "a.$ IN (b.$, NULL)",
    "a.$ BETWEEN b.$ AND b.$",
    "a.$ IS DISTINCT FROM b.$",
    "CASE a.$ WHEN b.$ THEN 1 END",
    "nullif(a.$, b.$) IS NULL",
    "(a.$, a.id) ? (b.$, b.id)",
];

/// Conditions on a row of `a`.
const OF_SUBQUERIES: [&str; 6] = [
    "a.$ IN (SELECT $ FROM b WHERE id < 3)",
    "a.$ NOT IN (SELECT $ FROM b WHERE b.id < a.id)",
    "(a.$, 1) IN (SELECT $, id % 2 FROM b)",
    "a.$ ? ANY (SELECT $ FROM b WHERE b.id < a.id)",
    "a.$ ? ALL (SELECT $ FROM b WHERE r > 0)",
    "(SELECT count(*) FROM b WHERE a.$ ? b.$)",
];

/// Conditions on a row of `a` and a list `l` of values of `b`.
const OF_LISTS: [&str; 5] = [
    "a.$ = ANY(l)",
    "a.$ ? ALL(l)",
    "list_contains(l, a.$)",
    "list_position(l, a.$)",
    "list_has_any(l, (SELECT array_agg($) FROM a c WHERE c.id = a.id))",
];

const JOINS: [&str; 3] = [
    "SELECT a.id, b.id FROM a JOIN b ON a.$ ? b.$ ORDER BY 1, 2",
    "SELECT a.id, b.id FROM a LEFT JOIN b USING ($) ORDER BY 1, 2",
    "SELECT a.id, b.rank FROM a ASOF JOIN (SELECT $, r AS rank FROM b) b USING ($) ORDER BY 1",
];

/// Queries on tables of one type.
const OF_ONE_TYPE: [&str; 13] = [
    "SELECT id FROM a ORDER BY $, id",
    "SELECT id FROM a WHERE r >= 0 ORDER BY $, id DESC LIMIT 2",
    "SELECT id FROM a WHERE r < 2 ORDER BY $ DESC, id LIMIT 1",
    "SELECT min(id), count(*) FROM a GROUP BY $ ORDER BY 1",
    "SELECT rank() OVER (ORDER BY $), count(*) OVER (PARTITION BY $) FROM a ORDER BY id",
    "SELECT count(DISTINCT $), count(DISTINCT ($, 1)), len(array_agg(DISTINCT $)), json_length(json_agg(DISTINCT $)) FROM a",
    "SELECT len(string_split(string_agg(DISTINCT $, '|'), '|')), first(id ORDER BY $, id) FROM a",
    "SELECT greatest(a.$, b.$) = a.$, least(a.$, b.$) = a.$ FROM a, b ORDER BY a.id, b.id",
    "SELECT $ = (SELECT min($) FROM b), $ = (SELECT max($) FROM b), $ = (SELECT mode($) FROM b) FROM a ORDER BY id",
    "SELECT count(*) FROM (SELECT $ FROM a UNION SELECT $ FROM b) u",
    "SELECT count(*) FROM (SELECT $ FROM a EXCEPT SELECT $ FROM b WHERE id < 3) u",
    "SELECT count(*) FROM (SELECT $ FROM a WHERE id < 4 INTERSECT ALL SELECT $ FROM b WHERE id < 4) u",
    "WITH RECURSIVE c(x) AS (SELECT $ FROM a UNION SELECT $ FROM c, b) SELECT count(*) FROM c",
];

/// Queries whose results are values of `a`, as they are spelled there.
const KEEPS_VALUES: [&str; 7] = [
    "SELECT DISTINCT v FROM a",
    "SELECT v FROM a GROUP BY ROLLUP (v)",
    "SELECT v FROM a UNION SELECT v FROM a",
    "SELECT v FROM a INTERSECT ALL SELECT v FROM a",
    "SELECT mode(v) AS v FROM a GROUP BY r",
    "SELECT max(v) AS v FROM a GROUP BY r",
    "SELECT unnest(l) AS v FROM (SELECT array_agg(DISTINCT v) AS l FROM a) q",
];

fn create(session: &Session, table: &str, (ty, literals): Values, random: &mut StdRng) {
    let mut rows = Vec::from_iter(ranked(literals).into_iter().map(|(rank, literal)| format!("{rank}, {literal}")));
    rows.push("NULL, NULL".to_owned());
    rows.shuffle(random);
    let rows = Vec::from_iter(rows.iter().enumerate().map(|(id, row)| format!("({id}, {row})"))).join(", ");
    let key = if ty == "INTERVAL" { "id" } else { ["id", "v"].choose(random).unwrap() };
    ok(session, &format!("SET native_types = ON; CREATE OR REPLACE TABLE {table} (id INT, r INT, v {ty}, SHARD KEY ({key}))"));
    ok(session, &format!("INSERT INTO {table} VALUES {rows}"));
}

fn queries(has_one_type: bool) -> Vec<String> {
    let list = "(SELECT array_agg($ ORDER BY id) AS l FROM b WHERE id < 4) q";
    let mut all = Vec::from(OF_PAIRS.map(|form| format!("SELECT {form} FROM a, b ORDER BY a.id, b.id")));
    all.extend(OF_SUBQUERIES.map(|form| format!("SELECT {form} FROM a ORDER BY id")));
    all.extend(OF_LISTS.map(|form| format!("SELECT {form} FROM a, {list} ORDER BY id")));
    all.extend(JOINS.iter().chain(OF_ONE_TYPE.iter().filter(|_| has_one_type)).map(|query| (*query).to_owned()));
    all
}

/// Runs up to `count` forms for each pair of types.
fn check_forms(session: &Session, seed: u64, count: usize) {
    let (mut random, mut problems) = (StdRng::seed_from_u64(seed), vec![]);
    for [left, right] in pairs() {
        create(session, "a", left, &mut random);
        create(session, "b", right, &mut random);
        let mut queries = queries(left == right);
        queries.shuffle(&mut random);
        for query in queries.iter().take(count) {
            let op = ["=", "<>", "<", "<=", ">", ">="].choose(&mut random).unwrap();
            // List functions convert strings to numbers only with `native_types`.
            let needs_native = query.contains("list_") && [left, right].contains(&NUMERALS);
            let mode = if needs_native { &MODES[1] } else { MODES.choose(&mut random).unwrap() };
            let query = format!("{mode} {}", query.replace('?', op));
            let [found, expected] =
                ["v", "r"].map(|column| run(session, &query.replace('$', column)).map_err(|error| error.to_string()));
            if found != expected || found.is_err() {
                problems.push(format!("{} with {}: {query}: {found:?}, expected {expected:?}", left.0, right.0));
            }
        }
    }
    assert!(problems.is_empty(), "seed {seed}:\n{}", problems.join("\n"));
}

#[test]
fn forms_agree() {
    embedded_and_on_leaves(|session| check_forms(session, 1, 4));
}

#[test]
#[ignore = "full tier"]
fn all_forms_agree() {
    embedded_and_on_leaves(|session| check_forms(session, 2, usize::MAX));
}

#[test]
fn keys_never_replace_values() {
    embedded_and_on_leaves(|session| {
        for values in TYPES {
            create(session, "a", values, &mut StdRng::seed_from_u64(3));
            let written = ok(session, "SELECT v::TEXT FROM a ORDER BY id");
            for query in KEEPS_VALUES {
                let found = ok(session, &format!("SELECT v::TEXT FROM ({query}) q"));
                assert!(found.iter().all(|value| written.contains(value)), "{query}: {found:?} of {written:?}");
            }
            for condition in ["c.v = a.v", "c.id > 0"] {
                let query =
                    format!("SELECT (SELECT max(a.v::TEXT || repeat('', c.id)) FROM a c WHERE {condition}) FROM a ORDER BY id");
                assert_eq!(ok(session, &query), written, "{query}");
            }
        }
    });
}

#[test]
fn unique_keys_hold_one_row_of_each_rank() {
    embedded_and_on_leaves(|session| {
        for (ty, literals) in TYPES.into_iter().chain(NESTED_KEYS).filter(|(ty, _)| *ty != "INTERVAL") {
            ok(session, &format!("SET native_types = ON; CREATE OR REPLACE TABLE k (v {ty} PRIMARY KEY, r INT)"));
            let mut ranks = vec![];
            for (rank, literal) in ranked(literals) {
                let (insert, rank) = (format!("INSERT INTO k VALUES ({literal}, {rank})"), rank.to_string());
                assert_eq!(run(session, &insert).is_err(), ranks.contains(&rank), "{insert}");
                ok(session, &format!("{insert} ON CONFLICT (v) DO UPDATE SET r = excluded.r"));
                ranks.push(rank);
            }
            ranks.dedup();
            assert_eq!(ok(session, "SELECT r FROM k ORDER BY v"), ranks, "{ty}");
        }
    });
}
