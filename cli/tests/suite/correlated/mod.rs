//! Random correlated subqueries give what a loop over the rows gives.
//!
//! All tables have the same column names, NULLs and rows that are there twice. `PROPTEST_CASES` sets how many queries are tried, and
//! `STOA_CORRELATED_SEED` which.

mod generate;
mod interpret;
mod query;

use std::collections::BTreeMap;
use std::path::Path;

use arrow::array::ArrayRef;
use arrow::util::display::array_value_to_string;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa::engine::{Engine, Outcome, Setup};
use stoa_exec::CancelToken;

use generate::Generator;
use interpret::{Interpreter, Tables};
use query::Value;

/// Queries with the same tables.
const CASES_PER_DATA: u64 = 25;
/// Of a hundred queries, how many may be refused.
const REFUSED_PERCENT: usize = 25;

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

fn open(folder: &Path) -> Engine {
    let mut setup = Setup { threads: 1, memory_limit: 1 << 30, ..Setup::from_env() };
    setup.storage.fsync = false;
    setup.storage.default_partitions = 2;
    let engine = Engine::with_setup(folder, &setup).unwrap();
    for table in query::TABLES {
        run(&engine, &format!("CREATE TABLE {table} (k INT, v INT)")).unwrap();
    }
    engine
}

/// The rows of a query, sorted.
fn run(engine: &Engine, sql: &str) -> Result<Vec<Vec<Value>>, String> {
    let mut rows = Vec::new();
    let mut each = |outcome| {
        if let Outcome::Rows { batches, .. } | Outcome::More(batches) = outcome {
            for batch in &batches {
                for row in 0..batch.num_rows() {
                    let value = |column: &ArrayRef| array_value_to_string(column, row).unwrap().parse().ok();
                    rows.push(batch.columns().iter().map(value).collect());
                }
            }
        }
        Ok(())
    };
    engine.run(sql, &CancelToken::default(), &mut each).map_err(|error| error.to_string())?;
    rows.sort();
    Ok(rows)
}

fn fill(engine: &Engine, random: &mut StdRng) -> Tables {
    let mut tables = Tables::new();
    for table in query::TABLES {
        let value = |random: &mut StdRng| random.random_bool(0.85).then(|| random.random_range(0..5));
        let mut rows: Vec<[Value; 2]> = (0..random.random_range(0..6)).map(|_| [value(random), value(random)]).collect();
        if let Some(row) = rows.first().copied().filter(|_| random.random_bool(0.3)) {
            rows.push(row);
        }
        run(engine, &format!("TRUNCATE TABLE {table}")).unwrap();
        if !rows.is_empty() {
            let text = |value: Value| value.map_or("NULL".to_owned(), |value| value.to_string());
            let rows: Vec<String> = rows.iter().map(|[k, v]| format!("({}, {})", text(*k), text(*v))).collect();
            run(engine, &format!("INSERT INTO {table} VALUES {}", rows.join(", "))).unwrap();
        }
        tables.insert(table, rows);
    }
    tables
}

#[test]
fn correlated_subqueries_give_what_a_loop_gives() {
    let (cases, seed) = (number("PROPTEST_CASES", 250), number("STOA_CORRELATED_SEED", 1));
    let folder = tempfile::tempdir().unwrap();
    let engine = open(folder.path());
    let (mut wrong, mut refused, mut tables) = (Vec::new(), BTreeMap::<String, (usize, String)>::new(), Tables::new());
    for case in 0..cases {
        let mut random = StdRng::seed_from_u64(seed.wrapping_mul(1 << 32).wrapping_add(case));
        if case % CASES_PER_DATA == 0 {
            tables = fill(&engine, &mut random);
        }
        let query = Generator::new(&mut random).query();
        let sql = query.to_string();
        let interpreter = Interpreter::new(&tables);
        let mut expected = interpreter.rows(&query);
        expected.sort();
        match run(&engine, &sql) {
            Ok(found) if found == expected || interpreter.failed() => {}
            Ok(found) => wrong.push(format!("{sql}\n  gives {found:?}\n  for   {expected:?}\n  of {tables:?}")),
            Err(error) if error.contains("more than one row returned") && interpreter.may_fail() => {}
            Err(error) if error.contains("not supported") || error.contains("name one of them anew") => {
                let kind = error.split(" at line").next().unwrap_or_default().to_owned();
                let entry = refused.entry(kind).or_insert((0, sql.clone()));
                entry.0 += 1;
                if sql.len() < entry.1.len() {
                    entry.1 = sql;
                }
            }
            Err(error) => wrong.push(format!("{sql}\n  fails: {error}")),
        }
    }
    wrong.sort_by_key(String::len);
    wrong.truncate(12);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    let count: usize = refused.values().map(|(count, _)| count).sum();
    println!("{count} of {cases} refused: {refused:#?}");
    assert!(count * 100 <= REFUSED_PERCENT * cases as usize, "{count} of {cases} are refused: {refused:#?}");
}
