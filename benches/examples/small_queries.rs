//! How long small queries take as a whole in a data directory, from the text to the rows: an upper bound of their planning.
//!
//! `cargo run --release -p stoa-bench --features examples --example small_queries -- FOLDER`, which should be empty.

use std::path::Path;
use std::time::Instant;

use stoa::engine::{Engine, Setup};
use stoa_exec::CancelToken;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const RUNS: usize = 10_000;

/// Queries whose `?` is another number each time: as a value it leaves their shape as it is, in a name it makes a new one.
const QUERIES: [(&str, &str); 4] = [
    ("a constant, shape seen", "SELECT 1"),
    ("a constant, shape new", "SELECT 1 AS a?"),
    ("a row by key, shape seen", "SELECT name FROM t WHERE id = ?"),
    ("a row by key, shape new", "SELECT name AS a? FROM t WHERE id = 17"),
];

fn main() -> Result<(), stoa::Error> {
    let folder = std::env::args().nth(1).expect("usage: small_queries FOLDER");
    let engine = Engine::with_setup(Path::new(&folder), &Setup::from_env())?;
    let run = |sql: &str| engine.run(sql, &CancelToken::default(), &mut |_| Ok(()));
    run("CREATE TABLE t (id BIGINT PRIMARY KEY, name TEXT)")?;
    run("INSERT INTO t SELECT i, 'customer ' || i FROM generate_series(1, 1000000) s (i)")?;
    for (what, query) in QUERIES {
        let mut times = Vec::with_capacity(RUNS);
        for number in 1..=RUNS {
            let (sql, began) = (query.replace('?', &(number * 97).to_string()), Instant::now());
            run(&sql)?;
            times.push(began.elapsed());
        }
        times.sort_unstable();
        println!("{what}: {:.1} µs in the median", times[RUNS / 2].as_secs_f64() * 1e6);
    }
    Ok(())
}
