//! The cost model: the prices and thresholds by which the optimizer and distribution choose between equivalent plans.
//!
//! No result depends on these values. Cardinality defaults and limits that an algorithm needs stay with their code.
//! `benches/passes.py` measures the effect of each pass.

/// An estimated number of rows, groups or keys.
type Rows = f64;
/// An exact number of rows.
type Count = u64;
/// A number of aggregate calls.
type Calls = usize;
/// A number of leaves.
type Leaves = usize;
/// An estimated size.
type Bytes = f64;
/// The quotient of two quantities with the same unit.
type Ratio = f64;
/// Time, in multiples of one hash table probe.
type Probes = f64;

/// Declares each parameter once: its unit, its value and, for a cost gate, the value that opens the gate.
macro_rules! cost_model {
    ($($(#[$doc:meta])* $name:ident: $unit:ty = $value:expr $(, forced $forced:expr)?;)*) => {
        /// The prices and thresholds.
        pub struct CostModel {
            /// Opens the gates that are not a single threshold.
            pub is_forced: bool,
            $($(#[$doc])* pub $name: $unit,)*
        }

        /// The default model. Join ordering and distribution always use it; `Net::always_shuffle` opens the gates of distribution.
        pub const COSTS: CostModel = CostModel { is_forced: false, $($name: $value,)* };

        /// Applies rewrites regardless of their benefit, so that tests with small tables reach them.
        pub(crate) const FORCED: CostModel = CostModel { is_forced: true, $($($name: $forced,)?)* ..COSTS };
    };
}

cost_model! {
    // Shared by several passes
    /// Smaller inputs are processed too quickly for a rewrite to pay off.
    min_rewrite_input: Rows = 50_000.0, forced 0.0;
    /// Input rows per output row that justify an additional aggregation.
    min_preaggregation_reduction: Ratio = 4.0, forced 0.0;
    /// The average group size for rewrites that pay off only with few, large groups.
    min_large_group: Rows = 16.0, forced 0.0;
    /// The largest hash table that stays in the cache of one core.
    max_cached_table: Rows = 100_000.0, forced f64::INFINITY;
    /// Larger hash tables exceed the last-level cache.
    min_uncached_table: Rows = 1e6;
    /// The largest LIMIT that is applied below a join or window.
    max_pushed_limit: Count = 10_000;
    /// Rows or keys per row of a LIMIT that justify applying it early.
    min_limit_reduction: Ratio = 16.0, forced 0.0;
    /// With this many distinct keys, the first rows of a leaf have too few duplicates to preaggregate.
    min_high_cardinality: Rows = 100_000.0;

    // Join order
    /// Joins of smaller tables take less time than drawing samples of them.
    min_sampled_table: Rows = 10_000.0, forced 0.0;
    /// Inserting a row into a cached hash table.
    build_row: Probes = 2.0;
    /// Inserting a row into an uncached hash table.
    build_uncached_row: Probes = 4.0;
    /// Producing a joined row.
    output_row: Probes = 0.5;
    /// Filtering a row in a scan.
    scan_row: Probes = 0.2;
    /// Broadcasting a row.
    broadcast_row: Probes = 0.3;
    /// Moving a row out of the parallel part of the plan.
    gather_row: Probes = 3.0;
    /// Encoding, sending and decoding a byte.
    send_byte: Probes = 0.1;
    /// Grouping a row by one string.
    group_string: Probes = 3.0;
    /// Grouping a row by its join keys.
    group_row: Probes = 1.0;
    /// The typical size of the aggregate states of a group.
    group_state: Bytes = 24.0;
    /// Output rows per left row above which the right side of a left join probes.
    min_probe_fan_out: Ratio = 5.0;

    // Decisions that depend on the snapshot, which execution makes
    /// Scanned rows that cost as much as a lookup of a whole unique key, or as reading a row that an index finds.
    rows_per_probe: Ratio = 64.0;
    /// Scanned rows that cost as much as the search of a key prefix or a range in an ordered index.
    rows_per_search: Ratio = 256.0;
    /// The most join keys that a scan looks up in an index.
    max_index_keys: Rows = 4_096.0;
    /// Rows in memory whose spellings are checked in the time that grouping one row by its bytes saves.
    checked_spellings_per_row: Ratio = 4.0;

    // Planning a running query again
    /// The factor between a count and its estimate that may call for another plan.
    min_misestimate: Ratio = 8.0;
    /// The rows of the tables of a query, per operator, that justify estimating its cost again.
    min_replanned_rows: Rows = 10_000.0;
    /// The remaining work, per operator, that justifies optimizing a query again.
    min_replanned_work: Probes = 200_000.0;
    /// The rows of the tables of a query, per leaf, that justify a round trip to count the input of an exchange.
    min_counted_exchange: Rows = 1e6;

    // Eager aggregation
    /// Rows per group that justify an aggregation below a join.
    min_eager_reduction: Ratio = 2.0, forced 0.0;
    /// Rows per group that justify aggregating the nullable side of an outer join.
    min_eager_outer_reduction: Ratio = 3.0, forced 0.0;
    /// Rows per group that justify an aggregation below a join that does not expand.
    min_eager_fact_reduction: Ratio = 64.0, forced 0.0;
    /// Joined rows that must be saved per aggregated row.
    min_eager_saving: Ratio = 2.5, forced 0.0;
    /// Output rows per input row of an expanding join.
    min_join_expansion: Ratio = 4.0, forced 1.0;
    /// Fewer combinations of strings are grouped cheaply by dictionary codes.
    max_dictionary_groups: Rows = 65_536.0, forced 0.0;

    // Heavy hitters
    /// Larger average groups take far less memory than their buffered rows.
    max_sketch_group: Rows = 12.0;
    /// Smaller key ranges are grouped in an array, which is as fast as a sketch.
    max_dense_keys: Rows = (1 << 21) as f64;

    // Other passes
    /// Distinct arguments that justify sharing a DISTINCT aggregate among leaves.
    min_split_distinct: Rows = 50_000.0, forced 0.0;
    /// Smaller inputs are shuffled without trying to preaggregate.
    min_adaptive_input: Rows = 200_000.0, forced 0.0;
    /// The payload that justifies running joins twice.
    min_late_payload: Bytes = 2e6, forced 0.0;
    /// The payload that must be saved per row that is scanned again.
    min_late_payload_per_row: Bytes = 2.0, forced 0.0;
    /// Conditional aggregates that justify a second aggregation.
    min_conditional_calls: Calls = 3, forced 1;
    /// Sums of `x + constant` that justify a shared sum and count.
    min_shifted_sums: Calls = 4, forced 1;
    /// Rows that may be scanned again per row of a window.
    max_window_rescan: Ratio = 4.0, forced f64::INFINITY;
    /// The largest common subplan that a leaf keeps in memory.
    max_materialized: Rows = 4e6, forced f64::INFINITY;
    /// The largest fraction of probe keys that a useful runtime filter keeps.
    max_filter_selectivity: Ratio = 0.8, forced f64::INFINITY;
    /// The rows of an expanding join, per row that a semi join before it reads, that justify the semi join.
    min_reduced_expansion: Ratio = 16.0, forced 0.0;
    /// Rows per key above which a table is assumed to have duplicate keys.
    min_key_repetition: Ratio = 1.2, forced 0.0;

    // Distribution of writes
    /// The largest lookup whose rows the coordinator writes.
    max_gathered_write: Rows = 1_000.0;

    // Exchanges
    /// Sending, receiving and acknowledging one message between leaves.
    send_message: Probes = 10_000.0;
    /// With fewer leaves, a relay saves too few messages to justify its additional hop.
    min_relay_leaves: Leaves = 8, forced 2;
    /// The shuffle output of one leaf that a relay forwards in the time of one message.
    max_relayed_output: Bytes = 32_768.0, forced 256.0;
    /// The largest broadcast that one leaf sends to all others.
    max_relayed_broadcast: Bytes = 262_144.0, forced 768.0;
    /// Estimates are often too high, so a relay is tried up to this multiple of its limit.
    max_relay_overestimate: Ratio = 3.0, forced f64::INFINITY;
    /// The rows of one key, as a fraction of a leaf's average input, that a shuffle may send to one leaf.
    max_leaf_excess: Ratio = 0.25;
    /// One leaf joins fewer rows faster than their matches can be copied.
    min_skewed_key: Rows = 50_000.0;

    // Distribution of joins
    /// One node joins this many rows as fast as the leaves would after a shuffle.
    max_gathered_join: Rows = 200_000.0;
    /// A runtime filter with more keys leaves too many rows for one node.
    max_selective_filter: Rows = 50_000.0;
    /// Build bytes per probe byte that justify swapping the sides.
    min_swap_size: Ratio = 2.0;
    /// The data that can be sent in the time of one insertion into an array.
    dense_insert: Bytes = 8.0;
    /// The data that can be sent in the time of one insertion into a hash table.
    hash_insert: Bytes = 56.0;

    // Distribution of aggregates
    /// More partial groups are merged on the leaves.
    max_gathered_groups: Rows = 400_000.0;
    /// The coordinator merges this many partial groups in the time of an additional shuffle.
    min_merge_saving: Rows = 40_000.0;
    /// The lower threshold for groups that the leaves process further, or that have few rows.
    min_shuffled_groups: Rows = 20_000.0, forced 0.0;
    /// Above this, leaves send rows instead of partial groups.
    max_groups_per_row: Ratio = 0.3;
    /// The same limit for the groups of one leaf, whose table stays in the last-level cache.
    max_leaf_groups_per_row: Ratio = 0.5;
    /// Above this, leaves send rows instead of states, which are serialized one by one.
    max_states_per_row: Ratio = 0.1;
    /// The largest input for sending states that contain all their values.
    max_state_values: Rows = 50_000.0;
    /// Enough groups to give every leaf states to merge.
    min_parallel_groups: Rows = 100.0;

    // Multi-stage plans
    /// More partial groups of grouping sets are merged on the leaves.
    max_gathered_set_groups: Rows = 100_000.0;
    /// Quantiles of more rows are found by distributed selection.
    max_gathered_quantile: Rows = 500_000.0;
    /// With more groups per leaf, a shuffle by the group keys spreads quantiles well enough.
    max_selected_groups: Ratio = 2.0;
    /// Larger windows without PARTITION BY are partitioned by range.
    max_gathered_window: Rows = 200_000.0;
    /// Ranges go to leaves by hash, so an even load needs many per leaf.
    ranges_per_leaf: Ratio = 48.0;
    /// Every leaf receives one bound and one row of offsets per range.
    max_ranges: Rows = 4_096.0;
    /// The sample size per range.
    samples_per_range: Rows = 8.0;
    /// The largest fraction of a window's rows that is gathered for frames that cross the end of a range.
    max_edge_rows: Ratio = 0.02;

    // Distribution of limits, windows and subplans
    /// The largest LIMIT for which every fragment sends its first rows to one node.
    max_gathered_limit: Count = 100_000;
    /// The largest such LIMIT for groups that are sent as states.
    max_gathered_state_limit: Count = 1_000;
    /// Fewer groups are sent without applying a LIMIT first.
    min_limited_groups: Rows = 10_000.0;
    /// Rows per kept row that justify a top-N per window partition on each leaf.
    min_window_reduction: Ratio = 8.0;
    /// Larger shared subplans stay on the leaves.
    max_gathered_subplan: Rows = 5_000.0;
}

impl CostModel {
    /// The messages of one exchange between all pairs of leaves. They are negligible in clusters that are too small for relays.
    pub fn exchange(&self, leaves: f64) -> Probes {
        if leaves < self.min_relay_leaves as f64 { 0.0 } else { self.send_message * leaves * (leaves - 1.0) }
    }
}
