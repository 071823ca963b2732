//! Environment variables that are no options of the command line.
//!
//! Libraries read them where they are needed, and take the default if a value is none that they know. Here a process refuses such a value
//! before it begins.

use std::ffi::OsString;

use stoa_kernels::Isa;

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
}

/// All variables that are no options, those of tests included. docs/configuration.md has them from here.
pub const VARIABLES: [Variable; 33] = [
    production("STOA_ISA", Takes::Level, "the processor's", "Highest instruction set that kernels use"),
    production(
        "STOA_DURABILITY",
        Takes::Durability,
        "sync",
        "Embedded: rows are committed when they are on disk, or when the system has them",
    ),
    production("STOA_PARTITIONS", Takes::Count, "one a core", "Embedded: partitions of new tables"),
    production("STOA_SEGMENT_ROWS", Takes::Count, "1048576", "Rows of a full segment, at most the default"),
    production("STOA_FLUSH_ROWS", Takes::Count, "65536", "Rows in memory of a partition that are moved to a segment"),
    production("STOA_MERGE_BYTES", Takes::Count, "268435456", "Bytes of rows that one background merge takes"),
    production("STOA_MERGE_REST", Takes::Ratio, "1", "How long background merges pause after one, in times of its duration"),
    production("STOA_CHECKPOINT_BYTES", Takes::Count, "268435456", "Bytes of the log after which a checkpoint is written"),
    production("STOA_HISTORY", Takes::Path, "~/.stoa_history", "File with the history of the shell"),
    test("STOA_FSYNC", Takes::Switch, "1", "0: commits do not wait for the disk; a crash of the machine may lose them"),
    test("STOA_EAGER_MAINTENANCE", Takes::Switch, "0", "Flushes, merges and writes a manifest after every commit"),
    test("STOA_VECTOR_SIZE", Takes::Count, "4096", "Rows of a batch between operators"),
    test("STOA_HASH_ZERO", Takes::Switch, "0", "All hashes are equal"),
    test("STOA_SERIALIZE_STATES", Takes::Switch, "0", "Partial aggregates are serialized and read back"),
    test("STOA_SPILL", Takes::Switch, "0", "Operators keep nothing in memory that can be on disk"),
    test("STOA_NO_FAST_PATHS", Takes::Switch, "0", "Operators decode columns before they compute"),
    test("STOA_ALWAYS_SHUFFLE", Takes::Switch, "0", "Joins between leaves shuffle both sides"),
    test("STOA_CHAOS_SECONDS", Takes::Number, "12", "Duration of the chaos test"),
    test("STOA_CHAOS_SEED", Takes::Number, "1", "Faults of the chaos test"),
    test("STOA_KILL_ROUNDS", Takes::Number, "set by each test", "How often tests of failover and durability kill nodes"),
    test("STOA_SIMULATION_SEED", Takes::Number, "1", "First seed of the simulation"),
    test("STOA_SIMULATION_SEEDS", Takes::Number, "50", "Number of seeds of the simulation"),
    test("STOA_MODEL_SEED", Takes::Number, "1", "First seed of the model test of the storage"),
    test("STOA_MODEL_STEPS", Takes::Number, "12000", "Steps of the model test of the storage"),
    test("STOA_PLAN_CACHE_SEED", Takes::Number, "1", "Seed of the differential test of the plan cache"),
    test("STOA_CORRELATED_SEED", Takes::Number, "1", "Queries of the test of correlated subqueries"),
    test("STOA_FUZZ_CASES", Takes::Number, "400", "Changed messages that are sent to nodes"),
    test("STOA_WRITER_DIRECTORY", Takes::Path, "", "Set by the durability test for its own process: the data directory"),
    test("STOA_WRITER_ROUND", Takes::Number, "", "Set by the durability test for its own process: the round"),
    test("STOA_WRITE_GOLDEN", Takes::One, "", "Tests of `stoa-rpc` write golden messages that are missing"),
    test("STOA_REGENERATE", Takes::One, "", "Tests of `stoa-columnstore` write the golden data directory anew"),
    test("STOA_WRITE_DOCS", Takes::One, "", "Tests of `stoa` write this page anew"),
    test("STOA_SCHEMAS", Takes::Path, "schema/capnp", "Folder of the schemas that the example client in Python reads"),
];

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
            Takes::One | Takes::Path | Takes::Number => true,
        }
    }

    /// The values, for people.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Takes::Level => "scalar, avx2 or avx512",
            Takes::Durability => "sync or async",
            Takes::Count => "a whole number above 0",
            Takes::Ratio => "a number that is not negative",
            Takes::Switch => "0 or 1",
            Takes::One => "1",
            Takes::Path => "a path",
            Takes::Number => "a whole number",
        }
    }
}

/// Checks the variables that are set, as `get` gives them.
///
/// # Errors
/// Names the first one with a value that it does not take, and what it takes.
pub fn check(get: impl Fn(&str) -> Option<OsString>) -> Result<()> {
    for Variable { name, takes, .. } in VARIABLES {
        let Some(value) = get(name) else { continue };
        let value = value.to_string_lossy();
        if !takes.accepts(&value) {
            return Err(Error::Invalid(format!("{name} is '{value}' in the environment: it takes {}", takes.words())));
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
        ] {
            let error = with(name, value).unwrap_err().to_string();
            assert!(error.starts_with(&format!("{name} is '{value}' in the environment: it takes ")), "{error}");
        }
    }
}
