//! Environment variables that are no options of the command line.
//!
//! Libraries read them where they are needed, and take the default if a value is none that they know. Here a process refuses such a value
//! before it begins.

use std::ffi::OsString;

use stoa_exec::internal::{DISABLED_FAST_PATHS, FAST_PATH_LOG, parse_fast_paths};
use stoa_kernels::Isa;
use stoa_replication::internal::Periods;

use crate::{Error, Result};

/// An environment variable that is no option of the command line.
#[derive(Clone, Copy)]
pub struct Variable {
    /// Its name.
    pub name: &'static str,
    /// The values that it takes.
    pub takes: Takes,
    /// What holds without it.
    pub default: &'static str,
    /// What it is for.
    pub meaning: &'static str,
    /// Whether it is for tests alone.
    pub for_tests: bool,
}

/// What a variable takes.
#[derive(Clone, Copy)]
pub enum Takes {
    /// An instruction set.
    Level,
    /// When commits are acknowledged.
    Durability,
    /// A whole number above 0.
    Count,
    /// A number that is not negative.
    Ratio,
    /// Off or on.
    Switch,
    /// 1, or not to be set.
    One,
    /// A path.
    Path,
    /// A number that a test checks itself.
    Number,
    /// Any text.
    Text,
}

/// Variables that are not options, including those of tests. docs/administration/configuration.md has them from here.
pub const VARIABLES: [Variable; 37] = [
    production("STOA_ISA", Takes::Level, "detected", "Highest SIMD instruction set to use"),
    production(
        "STOA_DURABILITY",
        Takes::Durability,
        "sync",
        "Embedded mode: acknowledge commits once they are on disk (sync) or in the operating system's cache (async)",
    ),
    production("STOA_PARTITIONS", Takes::Count, "one per core", "Embedded mode: default number of partitions for new tables"),
    production("STOA_SEGMENT_ROWS", Takes::Count, "1048576", "Maximum rows per segment; capped at the default"),
    production("STOA_FLUSH_ROWS", Takes::Count, "65536", "In-memory rows per partition that trigger a flush to a segment"),
    production(
        "STOA_MERGE_BYTES",
        Takes::Count,
        "268435456",
        "Maximum bytes of row data in memory per background merge (compaction)",
    ),
    production("STOA_MERGE_REST", Takes::Ratio, "1", "Pause after a background merge, as a multiple of its duration"),
    production("STOA_RECLAIM_SECONDS", Takes::Count, "86400", "Age at which a segment with any deleted row is rewritten"),
    production("STOA_CHECKPOINT_BYTES", Takes::Count, "268435456", "Write-ahead log size that triggers a checkpoint, in bytes"),
    production("STOA_HISTORY", Takes::Path, "~/.stoa_history", "History file of the SQL shell"),
    test("STOA_FSYNC", Takes::Switch, "1", "0 disables fsync; a machine crash can then lose commits"),
    test("STOA_EAGER_MAINTENANCE", Takes::Switch, "0", "Flush, merge and checkpoint after every commit; shred all JSON"),
    test("STOA_INDEXES", Takes::Switch, "1", "0 disables and removes index files; results stay the same"),
    test("STOA_VECTOR_SIZE", Takes::Count, "4096", "Rows per batch passed between operators"),
    test("STOA_HASH_ZERO", Takes::Switch, "0", "Force all hash values to collide"),
    test("STOA_SERIALIZE_STATES", Takes::Switch, "0", "Serialize and deserialize partial aggregate states"),
    test("STOA_SPILL", Takes::Switch, "0", "Force operators to spill to disk"),
    test("STOA_NO_FAST_PATHS", Takes::Switch, "0", "Disable all fast paths of the executor"),
    test("STOA_ALWAYS_SHUFFLE", Takes::Switch, "0", "Force shuffles, relays and skew handling"),
    test("STOA_CHAOS_SECONDS", Takes::Number, "0", "Minimum duration of the chaos test, in seconds"),
    test("STOA_CHAOS_SEED", Takes::Number, "1", "Seed of the chaos test"),
    test("STOA_KILL_ROUNDS", Takes::Number, "set by each test", "Number of kill rounds in the failover and durability tests"),
    test("STOA_SIMULATION_SEED", Takes::Number, "1", "First seed of the simulation"),
    test("STOA_SIMULATION_SEEDS", Takes::Number, "30", "Number of simulation seeds to run"),
    test("STOA_MODEL_SEED", Takes::Number, "1", "First seed of the storage model test"),
    test("STOA_MODEL_STEPS", Takes::Number, "12000", "Number of steps in the storage model test"),
    test("STOA_PLAN_CACHE_SEED", Takes::Number, "1", "Seed of the differential plan cache test"),
    test("STOA_CORRELATED_SEED", Takes::Number, "1", "Seed of the correlated subquery test"),
    test("STOA_FUZZ_CASES", Takes::Number, "400", "Number of mutated messages that the fuzz test sends to nodes"),
    test("STOA_TEST_BUCKET", Takes::Text, "", "S3 bucket for the backup tests, on the store that the `AWS_*` variables name"),
    test("STOA_TEST_KAFKA", Takes::Text, "", "Address of a Kafka broker for the pipeline tests, instead of the mock"),
    test("STOA_WRITER_DIRECTORY", Takes::Path, "", "Internal: data directory of the durability test's child process"),
    test("STOA_WRITER_ROUND", Takes::Number, "", "Internal: round number of the durability test's child process"),
    test("STOA_WRITE_GOLDEN", Takes::One, "", "Write missing golden messages in the `stoa-rpc` and `stoa-plan` tests"),
    test("STOA_REGENERATE", Takes::One, "", "Regenerate the golden data directory in the `stoa-columnstore` tests"),
    test("STOA_WRITE_DOCS", Takes::One, "", "Regenerate the tables in configuration.md and functions.md in the `stoa` tests"),
    test("STOA_SCHEMAS", Takes::Path, "schema/capnp", "Schema directory for the example Python client"),
];

/// Continues [`VARIABLES`], whose length is part of the Rust API.
const MORE_VARIABLES: &[Variable] = &[
    production("STOA_BACKUP_KEY_FILE", Takes::Path, "none", "File with the key that encrypts backups and archives"),
    production("STOA_PAGER", Takes::Text, "PAGER, or less -FRSX", "Pager of the SQL shell; empty turns it off"),
    production(
        "STOA_MAPPED_FILES",
        Takes::Count,
        "half of vm.max_map_count",
        "Memory-mapped files above which the column cache closes unused ones; capped at the default",
    ),
    test(
        Periods::VARIABLE,
        Takes::Text,
        "",
        "Shorter heartbeat and lease periods in milliseconds, such as `heartbeat=100,lease=450`",
    ),
    test(DISABLED_FAST_PATHS, Takes::Text, "", "Comma-separated names of fast paths to disable"),
    test(FAST_PATH_LOG, Takes::Path, "", "File to which the name of a fast path is appended whenever it is taken"),
    test("STOA_REQUIRE_ALL_TESTS", Takes::One, "", "Fail a test that the machine cannot run, instead of printing `NOT TESTED`"),
];

/// All variables that are not options.
pub(crate) fn variables() -> impl Iterator<Item = Variable> {
    VARIABLES.into_iter().chain(MORE_VARIABLES.iter().copied())
}

const fn production(name: &'static str, takes: Takes, default: &'static str, meaning: &'static str) -> Variable {
    Variable { name, takes, default, meaning, for_tests: false }
}

const fn test(name: &'static str, takes: Takes, default: &'static str, meaning: &'static str) -> Variable {
    Variable { name, takes, default, meaning, for_tests: true }
}

impl Takes {
    fn accepts(self, value: &str) -> bool {
        match self {
            Takes::Level => Isa::from_name(value).is_some(),
            Takes::Durability => ["sync", "async"].iter().any(|word| word.eq_ignore_ascii_case(value)),
            Takes::Count => value.parse::<usize>().is_ok_and(|count| count > 0),
            Takes::Ratio => value.parse::<f64>().is_ok_and(|ratio| ratio.is_finite() && ratio >= 0.0),
            Takes::Switch => matches!(value, "0" | "1"),
            Takes::One | Takes::Path | Takes::Number | Takes::Text => true,
        }
    }

    /// The values, for people.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Takes::Level => "scalar, avx2 or avx512",
            Takes::Durability => "sync or async",
            Takes::Count => "a positive integer",
            Takes::Ratio => "a non-negative number",
            Takes::Switch => "0 or 1",
            Takes::One => "1",
            Takes::Path => "a path",
            Takes::Text => "text",
            Takes::Number => "an integer",
        }
    }
}

/// Checks the variables that are set, as `get` gives them.
///
/// # Errors
/// Names the first one with a value that it does not take, and what it takes.
pub fn check(get: impl Fn(&str) -> Option<OsString>) -> Result<()> {
    for Variable { name, takes, .. } in variables() {
        let Some(value) = get(name) else { continue };
        let value = value.to_string_lossy();
        let invalid = |expected: &str| {
            Error::Invalid(format!("invalid value '{value}' for environment variable {name}: expected {expected}"))
        };
        if !takes.accepts(&value) {
            return Err(invalid(takes.words()));
        }
        if name == Periods::VARIABLE {
            Periods::parse(&value).map_err(|expected| invalid(&expected))?;
        }
        if name == DISABLED_FAST_PATHS {
            parse_fast_paths(&value).map_err(|expected| invalid(&expected))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_nothing_takes_are_refused() {
        let with = |name: &'static str, value: &'static str| check(|asked| (asked == name).then(|| value.into()));
        for (name, value) in [("STOA_ISA", "AVX2"), ("STOA_DURABILITY", "Async"), ("STOA_MERGE_REST", "0"), ("STOA_FSYNC", "0")] {
            with(name, value).unwrap();
        }
        for (name, value) in [
            ("STOA_ISA", "sse9"),
            ("STOA_DURABILITY", "asink"),
            ("STOA_SEGMENT_ROWS", "0"),
            ("STOA_MERGE_REST", "-1"),
            ("STOA_FSYNC", ""),
            (Periods::VARIABLE, "lease=2000"),
            (DISABLED_FAST_PATHS, "band_join,bandjoin"),
        ] {
            let error = with(name, value).unwrap_err().to_string();
            assert!(error.starts_with(&format!("invalid value '{value}' for environment variable {name}: expected ")), "{error}");
        }
    }
}
