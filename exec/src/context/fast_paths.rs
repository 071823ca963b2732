//! The fast paths of the executor, each with a switch. Turning one off changes only speed.
//!
//! `benches/fast_paths.py` measures what each gains. It times only the queries that log a path, so ask [`Settings::uses`] last, once the
//! path is known to apply.

use std::fs::File;
use std::io::Write;
use std::sync::LazyLock;

use super::Settings;

/// Declares the enum and its table, so that neither can lack an entry.
macro_rules! fast_paths {
    ($($path:ident $name:literal $description:literal,)*) => {
        /// A strategy that may decline, in favour of a general one with the same results.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FastPath {
            $(#[doc = $description] $path,)*
        }

        /// The name and the description of each fast path, by its discriminant.
        pub const FAST_PATHS: &[(&str, &str)] = &[$(($name, $description),)*];
    };
}

fast_paths! {
    // Statements.
    PointQuery "point_query" "Runs a small query on the calling thread",
    InlineFragment "inline_fragment" "Starts a small fragment on the thread of the leaf's call",
    SmallWrite "small_write" "Sends a small write to its leaf as one call",
    SmallShare "small_share" "Runs a fragment over all partitions of a leaf at once if they have few rows",
    LoopInvariants "loop_invariants" "Builds the inputs of a recursive term once if no round changes them",
    // Scans.
    IndexLookup "index_lookup" "Finds rows by keys and indexes",
    IndexOrder "index_order" "Reads the first rows of a sort in the order of an index",
    MonotonicPredicates "monotonic_predicates" "Turns a comparison of `year(day)` or a similar function into a range of its column",
    CompoundPredicates "compound_predicates" "Evaluates OR, NOT and comparisons of two columns on encoded data",
    CollatedPredicates "collated_predicates" "Uses zone maps and indexes for predicates on collated columns",
    TextFilters "text_filters" "Evaluates string predicates on stored bytes",
    PredicateTables "predicate_tables" "Evaluates a predicate once per value of a small range",
    PathColumns "path_columns" "Reads JSON paths and struct fields from child columns",
    ZoneMapExtremes "zone_map_extremes" "Takes `min` and `max` from zone maps",
    ParquetPushdown "parquet_pushdown" "Applies filters while reading Parquet files",
    // Expressions.
    PerEntryExpressions "per_entry_expressions" "Evaluates an expression once per dictionary entry or per value of a small range",
    EagerBranches "eager_branches" "Evaluates cheap branches of CASE and COALESCE for all rows",
    CaseDictionary "case_dictionary" "Returns the constant strings of CASE as dictionary codes",
    PerfectHashLists "perfect_hash_lists" "Tests short IN lists of strings with a perfect hash table",
    PrefixSubstring "prefix_substring" "Cuts the first four characters out of string views",
    FusedJsonExtraction "fused_json_extraction" "Extracts a path from JSON text without converting the whole document",
    // Aggregation.
    FusedAggregation "fused_aggregation" "Computes the arguments and sums of few groups block by block",
    EncodedAggregation "encoded_aggregation" "Feeds fused aggregation with encoded columns",
    DirectAggregation "direct_aggregation" "Indexes accumulators by a dense integer key",
    RangeAggregation "range_aggregation" "Aggregates each range of a clustered key separately",
    RadixAggregation "radix_aggregation" "Partitions rows first if their keys rarely repeat",
    JointPartitions "joint_partitions" "Aggregates all partitions in one pipeline if there are many groups",
    PackedGroupKeys "packed_group_keys" "Packs group keys into one word",
    GroupArray "group_array" "Finds packed keys in an array instead of a hash table",
    GroupBitmap "group_bitmap" "Keeps the packed keys of DISTINCT in a bitmap",
    AscendingGroups "ascending_groups" "Groups ascending keys without an index",
    DictionaryGroups "dictionary_groups" "Caches groups by the dictionary codes of all keys",
    DeterminedKeys "determined_keys" "Groups by the integer keys alone while they determine the strings",
    BuildRowGroups "build_row_groups" "Groups the strings of a join's build side by their row",
    StringNumbers "string_numbers" "Groups repeated strings by numbers that all workers share",
    SeenCodes "seen_codes" "Skips dictionary codes that DISTINCT has seen",
    SparseStrings "sparse_strings" "Looks up a string once if most rows have it",
    KeyRuns "key_runs" "Looks up and sums each run of equal keys once",
    CombinedSums "combined_sums" "Updates the sums and counts of few groups in one pass",
    BatchedMoments "batched_moments" "Updates variances with one division per group and batch",
    PresenceCounts "presence_counts" "Omits counts that only decide whether a result is NULL",
    OrderedMerge "ordered_merge" "Merges the ascending groups of workers without hashing",
    ArrayMerge "array_merge" "Merges arrays and bitmaps of groups without partitioning",
    GroupByBytes "group_by_bytes" "Groups collated strings by their bytes if each has one spelling",
    FirstGroups "first_groups" "Drops the rows of groups beyond the limit of a sort",
    // Joins.
    DenseJoinKeys "dense_join_keys" "Indexes the build side by integer keys of a small range",
    BucketedJoinKeys "bucketed_join_keys" "Indexes sparse integer keys by a counting sort",
    PiecewiseIndex "piecewise_index" "Indexes a single integer key without concatenating it",
    ParallelIndex "parallel_index" "Builds that index on several threads",
    KeyOnlyIndex "key_only_index" "Keeps only the presence or the count of each key",
    ExtremesIndex "extremes_index" "Keeps only the extremes of each key for a semi join with a comparison",
    UniqueProbe "unique_probe" "Maps a unique integer key straight to its build row",
    KeyOrderedBuild "key_ordered_build" "Sorts build rows by their key if it has no gaps",
    NarrowBuildColumns "narrow_build_columns" "Stores integer columns of the build side as 16-bit or 32-bit offsets",
    BuildDictionaries "build_dictionaries" "Returns the strings of a small build side as dictionary codes",
    ProbeKeyReuse "probe_key_reuse" "Returns the probe side's key in place of the equal build key",
    MissFilter "miss_filter" "Puts a Bloom filter before a hash table if most lookups miss",
    JoinAsFilter "join_as_filter" "Evaluates a join that only filters in the scan",
    BandJoin "band_join" "Sorts build rows by a value that the join condition bounds",
    DisjunctiveJoin "disjunctive_join" "Indexes each equality of an OR",
    RangePartitionedJoin "range_partitioned_join" "Partitions a spilled join by ranges of a dense key",
    // Sorts and windows.
    PackedSortKeys "packed_sort_keys" "Packs sort keys into words for a radix sort",
    SortedPage "sorted_page" "Sorts only the rows between OFFSET and LIMIT",
    SortCutoff "sort_cutoff" "Filters the input of a sort with a large limit",
    TopNPushdown "top_n_pushdown" "Gives the threshold of a top-N sort to the scan",
    TopNTies "top_n_ties" "Compares all keys of a top-N sort in the scan",
    DictionaryThreshold "dictionary_threshold" "Compares a top-N threshold once per dictionary entry",
    IntegerThreshold "integer_threshold" "Compares a top-N threshold as a 64-bit integer",
    StreamingWindow "streaming_window" "Computes `row_number() OVER ()` batch by batch",
    DirectWindowInput "direct_window_input" "Feeds a window from fragments without gathering their rows first",
    WindowTopN "window_top_n" "Drops rows beyond a rank limit while the input of a window is collected",
    FirstRank "first_rank" "Finds the rows of rank 1 without sorting",
}

/// The environment variable with the comma-separated names of the paths that a process does not take.
pub const DISABLED_FAST_PATHS: &str = "STOA_DISABLED_FAST_PATHS";
/// The environment variable with a file to which a process appends the name of each path that it takes.
pub const FAST_PATH_LOG: &str = "STOA_FAST_PATH_LOG";

/// The switches of this process.
struct Switches {
    disabled: [bool; FAST_PATHS.len()],
    log: Option<File>,
}

// The `stoa` program refuses invalid values at start-up.
static SWITCHES: LazyLock<Switches> = LazyLock::new(|| Switches {
    disabled: parse_fast_paths(&std::env::var(DISABLED_FAST_PATHS).unwrap_or_default()).unwrap_or([false; _]),
    log: std::env::var_os(FAST_PATH_LOG).and_then(|path| File::options().append(true).create(true).open(path).ok()),
});

/// Whether each fast path is among comma-separated names.
///
/// # Errors
/// The valid names, if one is unknown.
pub fn parse_fast_paths(names: &str) -> Result<[bool; FAST_PATHS.len()], String> {
    let (known, mut listed) = (|| FAST_PATHS.iter().map(|(name, _)| *name), [false; _]);
    for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        let at = known().position(|known| known == name);
        listed[at.ok_or_else(|| format!("a comma-separated list of: {}", Vec::from_iter(known()).join(", ")))?] = true;
    }
    Ok(listed)
}

impl Settings {
    /// Whether to take a fast path.
    #[doc(hidden)]
    #[must_use]
    pub fn uses(&self, path: FastPath) -> bool {
        let Switches { disabled, log } = &*SWITCHES;
        let is_used = !self.no_fast_paths && !disabled[path as usize];
        if let Some(mut log) = log.as_ref().filter(|_| is_used) {
            // One write, so that the lines of threads do not mix. The log must not fail a query.
            let _ = log.write_all(format!("{}\n", FAST_PATHS[path as usize].0).as_bytes());
        }
        is_used
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_select_their_paths() {
        let listed = parse_fast_paths("band_join, point_query,").unwrap();
        assert!(listed[FastPath::BandJoin as usize] && listed[FastPath::PointQuery as usize]);
        assert_eq!(listed.iter().filter(|is_listed| **is_listed).count(), 2);
        assert_eq!(parse_fast_paths(""), Ok([false; _]));
        assert!(parse_fast_paths("band_join,bandjoin").unwrap_err().contains("band_join, "));
    }
}
