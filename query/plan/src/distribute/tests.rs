//! Tests of distribution.

use super::*;
use crate::cost::COSTS;
use crate::{AggregateCall, AggregateFunction, FirstRows, Frame, Phase, ScanColumn, Window, WindowCall, WindowFunction};

fn field(id: u32) -> Field {
    Field { id: ColumnId(id), name: format!("c{id}"), ty: DataType::Int64, nullable: true }
}

fn column(id: u32) -> Expr {
    Expr::Column(ColumnId(id), DataType::Int64)
}

/// So many rows of a table of two columns, sharded by the first one.
fn scan(rows: f64) -> Plan {
    let columns = (0..2).map(|ordinal| ScanColumn { ordinal, field: field(ordinal) }).collect();
    let scan = Scan {
        table: "t".into(),
        columns,
        filters: vec![],
        filter_columns: vec![],
        runtime_filters: vec![],
        reference: false,
        shard_key: vec![0],
        revision: 0,
    };
    Plan { rows, ..Plan::new(Node::Scan(scan)) }
}

/// An aggregate of the second column's values in so many groups, by a column.
fn grouped(input: Plan, groups: f64, by: u32, (function, distinct): (AggregateFunction, bool)) -> Plan {
    let call = AggregateCall { function, args: vec![column(1)], distinct, filter: None, order_by: vec![], ty: DataType::Int64 };
    let aggregate = Aggregate {
        input,
        keys: vec![(field(2), column(by))],
        grouping_sets: vec![],
        grouping_id: None,
        calls: vec![(field(3), call)],
        phase: Phase::Single,
    };
    Plan { rows: groups, ..Plan::new(Node::Aggregate(Box::new(aggregate))) }
}

/// The exchanges of a plan on so many leaves, from the root on.
fn exchanges(plan: Plan, leaves: usize) -> Vec<&'static str> {
    let output = plan.fields();
    let query = distribute_over_leaves(Query { subplans: vec![], root: plan, output }, Net { leaves, always_shuffle: false });
    let mut found = Vec::new();
    query.root.walk(&mut |node| {
        if let Node::Exchange { kind, .. } = &node.node {
            found.push(match kind {
                ExchangeKind::Gather => "gather",
                ExchangeKind::Broadcast => "broadcast",
                ExchangeKind::Shuffle(_) | ExchangeKind::SkewedShuffle(..) => "shuffle",
            });
        }
    });
    found
}

#[test]
fn old_leaves_compute_exact_percentiles() {
    let mut root = grouped(scan(1e6), 10.0, 0, (AggregateFunction::ApproxPercentile, false));
    if let Node::Aggregate(aggregate) = &mut root.node {
        aggregate.calls[0].1.args.push(Expr::Literal(crate::Literal { ty: DataType::Float64, value: crate::Value::Float(0.5) }));
    }
    let query = Query { subplans: vec![], output: root.fields(), root };
    assert_eq!(query.version(), 2);
    assert_eq!(distribute_over_old_leaves(query, Net { leaves: 3, always_shuffle: false }).version(), 1);
}

#[test]
fn old_leaves_get_no_exact_averages() {
    let mut root = grouped(scan(1e6), 1000.0, 1, (AggregateFunction::Avg, false));
    if let Node::Aggregate(aggregate) = &mut root.node {
        (aggregate.calls[0].0.ty, aggregate.calls[0].1.ty) = (DataType::Float64, DataType::Float64);
    }
    let (query, net) = (Query { subplans: vec![], output: root.fields(), root }, Net { leaves: 2, always_shuffle: false });
    assert_eq!(distribute_over_leaves(query.clone(), net).version(), 2);
    assert_eq!(distribute_over_old_leaves(query, net).version(), 1);
}

#[test]
fn old_leaves_get_no_nested_values() {
    let ty = DataType::list(DataType::Int64);
    let list =
        Expr::Function { function: Function::Nested(crate::functions::NestedFunction::ListValue), args: vec![column(1)], ty };
    let mut filtered = scan(1e6);
    if let Node::Scan(scan) = &mut filtered.node {
        scan.filters.push(Expr::Unary { op: crate::UnaryOp::IsNull, input: Box::new(list) });
    }
    let mut collected = grouped(scan(1e6), 10.0, 0, (AggregateFunction::ArrayAgg, false));
    if let Node::Aggregate(aggregate) = &mut collected.node {
        (aggregate.calls[0].0.ty, aggregate.calls[0].1.ty) = (ty, ty);
    }
    for root in [filtered, collected] {
        let query = Query { subplans: vec![], output: root.fields(), root };
        let query = distribute_over_old_leaves(query, Net { leaves: 3, always_shuffle: false });
        let mut fragments = vec![];
        query.root.walk(&mut |node| fragments.extend(matches!(node.node, Node::Exchange { .. }).then(|| node.needs_version_2())));
        assert_eq!((query.version(), fragments), (2, vec![false]));
    }
}

/// The same plan over files that leaves read.
fn of_files(mut plan: Plan) -> Plan {
    plan.walk_mut(&mut |node| {
        if let Node::Scan(scan) = &mut node.node {
            (scan.revision, scan.shard_key) = (crate::ScanSource::LeafFiles.encode(), vec![]);
        }
    });
    plan
}

#[test]
fn leaves_read_files_to_make_less_of_their_rows() {
    let sums = (AggregateFunction::Sum, false);
    let limit = |input| Plan::new(Node::Limit { input: Box::new(input), fetch: Some(5), skip: 0 });
    let filter = |input| Plan::new(Node::Filter { input: Box::new(input), predicate: column(0) });
    assert_eq!(exchanges(of_files(grouped(scan(1e6), 10.0, 0, sums)), 3), ["gather"]);
    assert_eq!(exchanges(of_files(limit(filter(scan(1e6)))), 3), ["gather"]);
    for listed in [scan(1e6), limit(scan(1e6))] {
        assert_eq!(exchanges(of_files(listed), 3), Vec::<&str>::new());
    }
}

#[test]
fn addresses_of_a_reference_table_are_read_in_one_place() {
    let place_of = |ordinal| {
        let Plan { node: Node::Scan(mut scan), .. } = scan(1.0) else { panic!("a scan") };
        (scan.reference, scan.columns[0].ordinal) = (true, ordinal);
        scan_place(&scan)
    };
    assert_eq!((place_of(0), place_of(ROW_ADDRESS)), (Place::Everywhere, Place::Merged));
}

#[test]
fn what_is_much_to_merge_is_merged_on_the_leaves() {
    use AggregateFunction::{Count, Median, Sum};
    let (rows, few) = (COSTS.max_state_values * 2.0, COSTS.min_parallel_groups);
    let of = |rows, groups, call| exchanges(grouped(scan(rows), groups, 1, call), 3);
    // Each leaf may have all groups. A shuffle saves merging them once with three leaves, and nothing with two.
    for (leaves, most) in [(3, COSTS.min_merge_saving), (2, COSTS.max_gathered_groups / 2.0)] {
        let sums = |groups| exchanges(grouped(scan(1e9), groups, 1, (Sum, false)), leaves);
        assert_eq!(sums(most), ["gather"]);
        assert_eq!(sums(most + 1.0), ["gather", "shuffle"]);
    }
    // States that keep values are as large as these are many.
    for call in [(Count, true), (Median, false)] {
        assert_eq!(of(rows, few * 2.0, call), ["gather", "shuffle"]);
        assert_eq!(of(rows / 2.0, few * 2.0, call), ["gather"]);
        assert_eq!(exchanges(grouped(scan(rows), few * 2.0, 1, call), 1), ["gather"], "one leaf merges nothing");
    }
    assert_eq!(of(rows, few, (Count, true)), ["gather"], "few groups are few leaves' work");
}

#[test]
fn rows_are_sent_in_place_of_states_that_would_keep_them() {
    let net = Net { leaves: 3, always_shuffle: false };
    let below = |rows, change: fn(&mut Aggregate)| {
        let mut plan = grouped(scan(rows), 7.0, 1, (AggregateFunction::Median, false));
        let Node::Aggregate(aggregate) = &mut plan.node else { panic!("an aggregation") };
        change(aggregate);
        let Node::Aggregate(placed) = place(plan, net.into()).0.node else { panic!("an aggregation") };
        let Node::Exchange { kind, .. } = placed.input.node else { panic!("an exchange") };
        (placed.phase, kind)
    };
    let of_strings = |aggregate: &mut Aggregate| {
        aggregate.calls[0].1.args[0] = Expr::Column(ColumnId(1), DataType::Utf8).cast(DataType::Int64);
    };
    assert_eq!(below(1e6, |_| {}), (Phase::Single, ExchangeKind::Shuffle(vec![column(1)])));
    assert_eq!(below(1e6, |aggregate| aggregate.keys.clear()), (Phase::Single, ExchangeKind::Gather));
    let deviations = |groups| place(grouped(scan(1e6), groups, 1, (AggregateFunction::StddevPop, false)), net.into()).0.node;
    assert!(matches!(deviations(5e4), Node::Aggregate(last) if last.phase == Phase::Single));
    assert!(matches!(deviations(5e3), Node::Aggregate(last) if last.phase == Phase::Final));
    assert_eq!(below(1e3, |_| {}), (Phase::Final, ExchangeKind::Gather));
    assert_eq!(below(1e6, of_strings), (Phase::Final, ExchangeKind::Gather), "the rows have strings, the states numbers");
}

#[test]
fn preaggregation_is_adaptive_when_each_leaf_has_few_rows_of_a_group() {
    for (leaves, groups, expected) in [(2, 9e5, Phase::Partial), (16, 9e5, Phase::Local), (16, 1.5e5, Phase::Partial)] {
        let plan = grouped(scan(6e6), groups, 1, (AggregateFunction::Count, false));
        let placed = place(plan, Net { leaves, always_shuffle: false }.into()).0;
        let Node::Aggregate(first) = &placed.inputs()[0].inputs()[0].node else { panic!("{placed:?}") };
        assert_eq!(first.phase, expected, "{groups} groups on {leaves} leaves");
    }
}

#[test]
fn groups_by_the_shard_key_are_whole_where_they_are() {
    let plan = grouped(scan(1e9), 1e9, 0, (AggregateFunction::Count, true));
    let (placed, place) = place(plan, Net { leaves: 3, always_shuffle: false }.into());
    assert!(matches!(placed.node, Node::Aggregate(aggregate) if aggregate.phase == Phase::Single));
    assert_eq!(place, Place::Partitioned(vec![vec![ColumnId(2).into()]]));
}

/// Ranks of the second column in partitions by a column, or in one.
fn ranked(input: Plan, by: Option<u32>, first: Option<FirstRows>) -> Plan {
    let call = WindowCall {
        function: WindowFunction::Rank,
        args: vec![],
        distinct: false,
        filter: None,
        ignore_nulls: false,
        frame: Frame::default(),
    };
    let order_by = vec![SortKey { expr: column(1), descending: false, nulls_first: false }];
    let (partition_by, calls) = (by.into_iter().map(column).collect(), vec![(field(4), call)]);
    Plan::new(Node::Window(Box::new(Window { input, partition_by, order_by, calls, first })))
}

#[test]
fn windows_are_computed_where_their_partitions_are() {
    assert_eq!(exchanges(ranked(scan(1e6), Some(0), None), 2), ["gather"]);
    assert_eq!(exchanges(ranked(scan(1e6), Some(1), None), 2), ["gather", "shuffle"]);
    assert_eq!(exchanges(ranked(scan(1e6), Some(1), None), 1), ["gather"]);
    let sorted = ranked(scan(1e6), None, None);
    let query = distribute_over_leaves(
        Query { subplans: vec![], output: sorted.fields(), root: sorted },
        Net { leaves: 2, always_shuffle: false },
    );
    let Node::Window(window) = &query.root.node else { panic!("{query:?}") };
    let Node::Sort { input, keys, .. } = &window.input.node else { panic!("{query:?}") };
    assert!(sorted_below(input, keys).is_some(), "{query:?}");
}

#[test]
fn rows_that_are_not_wanted_are_not_sent() {
    let first = FirstRows { by: WindowFunction::Rank, rank: 3 };
    // Where a fifth of the rows is wanted, leaves would drop too few.
    for (rows, expected) in [(1e4, 2), (2e5, 1)] {
        let plan = Plan { rows, ..ranked(scan(1e6), Some(1), Some(first)) };
        let query = distribute_over_leaves(
            Query { subplans: vec![], output: plan.fields(), root: plan },
            Net { leaves: 2, always_shuffle: false },
        );
        let mut windows = 0;
        query.root.walk(&mut |node| windows += usize::from(matches!(&node.node, Node::Window(w) if w.first == Some(first))));
        assert_eq!(windows, expected, "{query:?}");
    }
}

/// The exchanges above the scans of a shared subplan of so many rows, whose groups by a column are the result, and whether leaves keep it.
fn of_shared(rows: f64, by: u32) -> (Vec<&'static str>, bool) {
    let columns = (0..2).map(|id| (ColumnId(id), field(id + 10))).collect();
    let read = Plan { rows, ..Plan::new(Node::SubplanScan(crate::SubplanScan { subplan: 0, columns })) };
    let mut root = grouped(read, 1000.0, by + 10, (AggregateFunction::Count, false));
    if let Node::Aggregate(aggregate) = &mut root.node {
        aggregate.calls[0].1.args = vec![];
    }
    let subplans = vec![crate::Subplan { kind: crate::SubplanKind::Shared(0), plan: scan(rows) }];
    let output = root.fields();
    let query = distribute_over_leaves(Query { subplans, root, output }, Net { leaves: 2, always_shuffle: false });
    let mut found = Vec::new();
    query.root.walk(&mut |node| match &node.node {
        Node::Exchange { .. } if shared::kept(node) == Some(0) => found.push("kept"),
        Node::Exchange { kind: ExchangeKind::Gather, .. } => found.push("gather"),
        Node::Aggregate(_) => found.push("aggregate"),
        _ => {}
    });
    (found, shared::keeps(&query.subplans[0].plan).is_some())
}

#[test]
fn many_rows_of_a_shared_subplan_stay_on_their_leaves() {
    assert_eq!(of_shared(1e6, 0), (vec!["gather", "aggregate", "kept"], true), "groups by the shard key are whole there");
    assert_eq!(of_shared(1e6, 1), (vec!["aggregate", "gather", "aggregate", "kept"], true));
    assert_eq!(of_shared(100.0, 0), (vec!["aggregate"], false), "few rows are read where the query was asked");
}

#[test]
fn groups_that_another_aggregation_puts_together_are_made_where_rows_are() {
    let mut plan = grouped(scan(1e9), 1e6, 1, (AggregateFunction::Sum, false));
    if let Node::Aggregate(aggregate) = &mut plan.node {
        aggregate.phase = Phase::Local;
    }
    let (placed, place) = place(plan, Net { leaves: 3, always_shuffle: false }.into());
    assert!(matches!(placed.node, Node::Aggregate(aggregate) if aggregate.phase == Phase::Single));
    assert_eq!(place, Place::Partitioned(vec![]));
}

#[test]
fn wide_rows_stay_where_they_are_if_narrow_ones_can_go() {
    let wide = |rows| {
        let Plan { node: Node::Scan(mut scan), .. } = scan(rows) else { panic!("a scan") };
        scan.columns = (20..40).map(|id| ScanColumn { ordinal: id, field: field(id) }).collect();
        Plan { rows, ..Plan::new(Node::Scan(scan)) }
    };
    let built = |rows: f64| {
        let on = vec![(column(1), column(20))];
        let (kind, residual, publishes) = (crate::JoinKind::Inner, None, vec![]);
        let (left, right, build) = (scan(rows), wide(1e5), crate::Side::Right);
        let join = crate::Join { kind, left, right, on, null_equals_null: false, residual, build, publishes };
        let (placed, _) = place(Plan::new(Node::Join(Box::new(join))), Net { leaves: 2, always_shuffle: false }.into());
        let Node::Join(join) = placed.node else { panic!("a join") };
        join.build
    };
    assert_eq!((built(1.5e5), built(1e7)), (crate::Side::Left, crate::Side::Right));
}

#[test]
fn large_outer_joins_are_shared_by_the_leaves() {
    let joined = |built: f64, probed: f64, filtered: bool| {
        let Plan { node: Node::Scan(mut other), .. } = scan(probed) else { panic!("a scan") };
        other.columns = (0..2).map(|ordinal| ScanColumn { ordinal, field: field(20 + ordinal) }).collect();
        other.runtime_filters.extend(filtered.then_some((crate::FilterId(0), ColumnId(21))));
        let (on, publishes) = (vec![(column(1), column(21))], other.runtime_filters.iter().map(|(id, _)| (*id, 0)).collect());
        let (left, right) = (scan(built), Plan { rows: probed, ..Plan::new(Node::Scan(other)) });
        let (kind, build) = (crate::JoinKind::Left, crate::Side::Left);
        let join = crate::Join { kind, left, right, on, null_equals_null: false, residual: None, build, publishes };
        exchanges(Plan::new(Node::Join(Box::new(join))), 2)
    };
    let (merged, shuffled) = (["gather", "gather"], ["gather", "shuffle", "shuffle"]);
    assert_eq!(joined(1e3, 1e5, false), merged);
    assert_eq!(joined(1e6, 1e7, false), shuffled);
    // A run-time filter of few keys leaves few rows of the probe side.
    assert_eq!(joined(1e4, 1e7, true), merged);
    assert_eq!(joined(1e6, 1e7, true), shuffled);
    assert_eq!(joined(1e6, 2e6, true), shuffled);
    assert_eq!(joined(1e8, 1e9, true), shuffled);
}

/// The distributed plan of an aggregation of a table's second column, grouped by it, on two leaves.
fn parts(function: AggregateFunction, ty: DataType) -> Plan {
    let mut plan = grouped(scan(1e6), 1000.0, 1, (function, false));
    if let Node::Aggregate(aggregate) = &mut plan.node {
        (aggregate.calls[0].0.ty, aggregate.calls[0].1.ty) = (ty, ty);
    }
    let query = Query { subplans: vec![], output: plan.fields(), root: plan };
    let query = distribute_over_leaves(query, Net { leaves: 2, always_shuffle: false });
    crate::validate::validate(&query).unwrap();
    query.root
}

#[test]
fn fragments_send_sums_where_these_make_the_result_and_states_otherwise() {
    use AggregateFunction::{Avg, Count, Max, StddevPop, Sum};
    let (int, float) = (DataType::Int64, DataType::Float64);
    let wide = DataType::Decimal { precision: 38, scale: 0 };
    for (function, ty, sent) in [
        (Count, int, vec![int]),
        (Max, int, vec![int]),
        (Sum, int, vec![wide]),
        (Avg, float, vec![wide, int]),
        (StddevPop, float, vec![DataType::Binary]),
    ] {
        let mut found = None;
        parts(function, ty).walk(&mut |node| {
            if let Node::Exchange { input, .. } = &node.node {
                found = Some(input.fields()[1..].iter().map(|field| field.ty).collect::<Vec<_>>());
            }
        });
        assert_eq!(found, Some(sent), "{function:?}");
    }
}

/// Parts of a sum of 38 digits may overflow where the whole does not, unless they are made of sums of narrower numbers.
#[test]
fn sums_of_all_digits_are_sent_as_numbers_if_they_add_up_narrow_ones() {
    let wide = DataType::Decimal { precision: 38, scale: 0 };
    let sum = |input, id, value| {
        let call = crate::optimizer::two_steps::call(AggregateFunction::Sum, vec![value], wide);
        let (keys, calls) = (vec![(field(id), column(id - 3))], vec![(Field { ty: wide, ..field(id + 1) }, call)]);
        let phase = if id == 4 { Phase::Local } else { Phase::Single };
        Plan::new(Node::Aggregate(Box::new(Aggregate { input, keys, grouping_sets: vec![], grouping_id: None, calls, phase })))
    };
    let any = column(0).cast(DataType::Float64).cast(wide);
    for (value, sent) in [(column(0), wide), (column(0).cast(wide), wide), (any, DataType::Binary)] {
        let root = sum(sum(scan(100.0), 4, value), 7, Expr::Column(ColumnId(5), wide));
        let query = Query { subplans: vec![], output: root.fields(), root };
        let mut found = None;
        distribute_over_leaves(query, Net { leaves: 2, always_shuffle: false }).root.walk(&mut |node| {
            if let Node::Exchange { input, .. } = &node.node {
                found = Some(input.fields()[1].ty);
            }
        });
        assert_eq!(found, Some(sent));
    }
}

#[test]
fn fragments_stop_at_their_first_distinct_rows() {
    let mut distinct = grouped(scan(1e7), 1e7, 1, (AggregateFunction::Count, false));
    if let Node::Aggregate(aggregate) = &mut distinct.node {
        aggregate.calls.clear();
    }
    let limited = |fetch| Plan::new(Node::Limit { input: Box::new(distinct.clone()), fetch: Some(fetch), skip: 0 });
    assert_eq!(exchanges(limited(10), 2), ["gather"]);
    assert_eq!(exchanges(limited(1_000_000), 2), ["gather", "shuffle"]);
    // As the tables of another database are, which are placed first.
    let root = exchange(limited(10), ExchangeKind::Gather);
    let query = Query { subplans: vec![], output: root.fields(), root };
    distribute_over_leaves(query, Net { leaves: 2, always_shuffle: false }).root.walk(&mut |node| {
        assert!(!matches!(&node.node, Node::Aggregate(aggregate) if aggregate.phase == Phase::Local), "its groups may repeat");
    });
}

#[test]
fn a_computed_key_is_shuffled_without_its_columns() {
    let mut root = grouped(scan(1e7), 1e7, 0, (AggregateFunction::Sum, false));
    if let Node::Aggregate(aggregate) = &mut root.node {
        aggregate.keys[0].1 = crate::optimizer::two_steps::function(crate::functions::ConditionFunction::Coalesce, column(0), 0);
    }
    let query = Query { subplans: vec![], output: root.fields(), root };
    let mut sent = vec![];
    distribute_over_leaves(query, Net { leaves: 2, always_shuffle: false }).root.walk(&mut |node| {
        if let Node::Exchange { input, kind: ExchangeKind::Shuffle(_) } = &node.node {
            sent.extend(input.fields().into_iter().map(|field| field.name));
        }
    });
    assert_eq!(sent, ["c1", "c2"]);
}

/// An inner join of two tables by the second column of each, as a type.
fn joined(rows: (f64, f64), ty: DataType) -> Plan {
    let right =
        Plan { rows: rows.1, ..Plan::new(Node::Project { input: Box::new(scan(rows.1)), exprs: vec![(field(5), column(1))] }) };
    let (kind, on, build) = (crate::JoinKind::Inner, vec![(column(1).cast(ty), column(5).cast(ty))], crate::Side::Right);
    let join =
        crate::Join { kind, left: scan(rows.0), right, on, null_equals_null: false, residual: None, build, publishes: vec![] };
    Plan::new(Node::Join(Box::new(join)))
}

#[test]
fn large_tables_by_computed_keys_are_not_built_on_every_leaf() {
    assert_eq!(exchanges(joined((1e7, 1e7), DataType::Utf8), 2), ["gather", "shuffle", "shuffle"]);
    for rows in [(1e8, 1e6), (1e4, 1e4)] {
        assert_eq!(exchanges(joined(rows, DataType::Utf8), 2), ["gather", "broadcast"]);
    }
}

#[test]
fn many_groups_by_floats_are_made_on_the_leaves() {
    let mut plan = grouped(scan(1e7), 1e7, 1, (AggregateFunction::Count, false));
    let Node::Aggregate(aggregate) = &mut plan.node else { panic!("an aggregation") };
    aggregate.keys = vec![(Field { ty: DataType::Float64, ..field(2) }, column(1).cast(DataType::Float64))];
    assert_eq!(exchanges(plan, 3), ["gather", "shuffle"]);
}

#[test]
fn a_union_of_shuffled_groups_stays_on_the_leaves() {
    let groups = |by, ids: [u32; 2]| (grouped(scan(1e7), 1e7, by, (AggregateFunction::Count, false)), ids.map(ColumnId).to_vec());
    let with = |other| {
        place_union(vec![groups(1, [2, 3]), other], &[field(8), field(9)], Net { leaves: 3, always_shuffle: false }.into()).1
    };
    assert_eq!(with(groups(1, [2, 3])), Place::Spread(vec![vec![ColumnId(8).into()]]));
    assert_eq!(with(groups(1, [3, 2])), Place::Spread(vec![]));
    assert_eq!(with(groups(0, [2, 3])), Place::Merged, "each partition would read all shuffled rows");
}

#[test]
fn a_window_is_shuffled_by_the_fewer_keys_of_the_next_one() {
    let mut finer = ranked(of_files(scan(1e6)), Some(1), None);
    let Node::Window(window) = &mut finer.node else { panic!("a window") };
    window.partition_by.push(column(0));
    assert_eq!(exchanges(ranked(finer, Some(1), None), 3), ["gather", "shuffle"]);
}

#[test]
fn leaves_of_level_1_get_no_new_collations() {
    struct Unknown;
    impl crate::StatisticsSource for Unknown {
        fn table(&self, _: &str) -> Option<crate::TableStatistics> {
            None
        }
    }
    let key = column(1).cast(DataType::Utf8).collation_key(crate::Collation::written("utf8mb4_general_ci").unwrap());
    let mut root = scan(1e6);
    if let Node::Scan(scan) = &mut root.node {
        scan.filters.push(crate::construct::is_not_null(key));
    }
    for (level, sent) in [(1, 0), (2, 2)] {
        let query = Query { subplans: vec![], output: root.fields(), root: root.clone() };
        assert!(crate::internal::needs_level_2(&query));
        let query = crate::internal::distribute_at_level(query, Net { leaves: 3, always_shuffle: false }, &Unknown, level);
        let mut fragments = vec![];
        query.root.walk(&mut |node| fragments.extend(matches!(node.node, Node::Exchange { .. }).then(|| node.level())));
        assert_eq!(fragments, [sent]);
    }
}
