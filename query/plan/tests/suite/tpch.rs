//! The plans of the 22 queries of TPC-H over statistics of scale factor 1.

use crate::catalog::{Tables, tpch};

#[test]
fn all_plans_are_valid() {
    let tables = Tables::tpch();
    for number in 1..=22 {
        let sql = tpch(number);
        let queries = [2, 5].map(|leaves| tables.distribute_over(&sql, leaves));
        for (query, shape) in
            queries.into_iter().chain([tables.distribute(&sql)]).zip(["two leaves", "five leaves", "one process"])
        {
            if std::env::var("SHOW_PLANS").is_ok() {
                println!("== q{number:02}, {shape}\n{}", stoa_plan::explain::explain(&query, None));
            }
            stoa_plan::validate::validate(&query).unwrap_or_else(|e| panic!("q{number:02}, {shape}: {e}"));
        }
    }
}

/// What the nodes of a plan are, from the root on.
fn titles(query: &stoa_plan::Query) -> Vec<String> {
    let text = stoa_plan::explain::explain(query, None);
    let title = |line: &str| line.split("  [").next().unwrap_or_default().trim().to_owned();
    text.lines().filter(|line| line.contains("  [")).map(title).collect()
}

/// Of customers only twenty rows are sent: groups are whole where these are, and the rows that are sent there are narrow.
#[test]
fn between_leaves_what_moves_is_small() {
    let tables = Tables::tpch();
    let titles = titles(&tables.distribute_over(&tpch(10), 2));
    let moves = |title: &&String| ["Gather", "Shuffle", "Broadcast"].iter().any(|kind| title.starts_with(kind));
    let moves: Vec<_> = titles.iter().filter(moves).filter_map(|title| title.split('#').next()).collect();
    assert_eq!(moves, ["Gather", "Shuffle by o_custkey"], "{titles:?}");
    assert!(titles[1] == "Gather" && titles[2].ends_with("first 20") && titles[3].starts_with("Aggregate by"), "{titles:?}");
}

/// Where there are many groups, rows are joined where these are then whole, although the order that does so builds the larger side.
#[test]
fn many_groups_are_whole_where_rows_are_joined() {
    let sql = "SELECT c_custkey, c_name, sum(o_totalprice) FROM customer JOIN orders ON c_custkey = o_custkey GROUP BY";
    let tables = Tables::tpch();
    let aggregates = |keys: &str| {
        let titles = titles(&tables.distribute_over(&format!("{} {keys}", sql.replace("c_custkey, c_name", keys)), 8));
        titles.into_iter().filter(|title| title.starts_with("Aggregate")).collect::<Vec<_>>()
    };
    let whole = aggregates("c_custkey, c_name");
    // Below the join each leaf adds up its own orders.
    assert!(whole.len() == 2 && whole[0].starts_with("Aggregate by c_custkey") && whole[1].contains("by o_custkey"), "{whole:?}");
    assert_eq!(aggregates("c_mktsegment").len(), 2);
}

/// Orders are counted by customer before they meet their customers, where there are several of each.
#[test]
fn rows_of_an_outer_join_are_counted_below_it() {
    let tables = Tables::tpch();
    let counted = |sql: &str| titles(&tables.distribute(sql)).iter().any(|title| title.contains("by o_custkey"));
    assert!(counted(&tpch(13)));
    // What a join on the leaves needs is merged there, and not where the query was asked.
    let on_leaves = titles(&tables.distribute_over(&tpch(13), 2));
    assert_eq!(on_leaves.iter().filter(|title| *title == "Gather").count(), 1, "{on_leaves:?}");
    let query = |call: &str, join: &str| {
        format!("SELECT c_custkey, {call} FROM customer {join} JOIN orders ON c_custkey = o_custkey GROUP BY c_custkey")
    };
    assert!(counted(&query("count(o_comment), max(o_orderdate)", "LEFT")));
    for (call, join) in [
        ("count(*)", "LEFT"),
        ("count(o_comment), count(*)", "LEFT"),
        ("count(c_comment)", "LEFT"),
        ("count(coalesce(o_comment, ''))", "LEFT"),
        ("count(DISTINCT o_comment)", "LEFT"),
        ("count(o_comment)", "INNER"),
        ("count(c_comment)", "RIGHT"),
    ] {
        assert!(!counted(&query(call, join)), "{call}, {join}");
    }
    let one_each =
        "SELECT o_custkey, count(c_comment) FROM orders LEFT JOIN customer ON c_custkey = o_custkey GROUP BY o_custkey";
    assert!(!titles(&tables.distribute(one_each)).iter().any(|title| title.contains("by c_custkey")));
}

/// What need not move does not: the sides of a join that have the same shard key, and the smaller side where only that one has it.
#[test]
fn joins_move_the_side_that_costs_less() {
    let tables = Tables::tpch();
    let moves = |sql: &str, leaves| {
        let titles = titles(&tables.distribute_over(sql, leaves));
        titles.into_iter().filter(|title| title.starts_with("Shuffle") || title.starts_with("Broadcast")).collect::<Vec<_>>()
    };
    let joined = "SELECT sum(l_quantity) FROM lineitem JOIN orders ON l_orderkey = o_orderkey WHERE o_orderdate < '1993-01-01'";
    assert!(moves(joined, 3).is_empty());
    let routed = "SELECT c_name, o_orderdate FROM customer JOIN orders ON c_custkey = o_custkey WHERE o_orderdate < '1992-02-01'";
    assert_eq!(moves(routed, 3), ["Shuffle by o_custkey"]);
    let few = "SELECT c_name, o_orderdate FROM customer JOIN orders ON c_custkey = o_custkey WHERE c_acctbal < -999.5";
    assert_eq!(moves(few, 3), ["Broadcast"]);
}

/// Nothing moves where both sides have the join's key as their shard key: the smaller one is built, also if its rows are what comes out.
#[test]
fn dependent_joins_on_shard_keys_build_the_smaller_side() {
    let titles = titles(&Tables::tpch().distribute(&tpch(21)));
    for kind in ["Left anti", "Left semi"] {
        let join = titles.iter().find(|title| title.starts_with(kind)).unwrap();
        assert!(join.ends_with("build left, collocated"), "{join}");
    }
}

#[test]
fn rows_are_sorted_where_they_are_and_merged_above() {
    let tables = Tables::tpch();
    let titles = |sql: &str| titles(&tables.distribute(sql));
    let keys = "s_name DESC, s_suppkey NULLS FIRST";
    let sql = format!("SELECT s_name, s_suppkey FROM supplier ORDER BY {keys}");
    let scan = "Scan supplier: s_suppkey, s_name";
    let (merge, sort) = (format!("Merge sorted by {keys}"), format!("Sort by {keys}"));
    assert_eq!(titles(&sql), [&*merge, "Gather", &*sort, scan]);
    let (merge, sort) = (format!("{merge}, first 7, after 2"), format!("{sort}, first 9"));
    assert_eq!(titles(&format!("{sql} LIMIT 7 OFFSET 2")), [&*merge, "Gather", &*sort, scan]);
    let (merge, sort) = (format!("Merge sorted by {keys}, after 2"), format!("Sort by {keys}"));
    assert_eq!(titles(&format!("{sql} OFFSET 2")), [&*merge, "Gather", &*sort, scan]);
    let grouped = titles("SELECT s_nationkey, count(*) AS n FROM supplier GROUP BY s_nationkey ORDER BY n");
    let any = |what: &str| grouped.iter().any(|title| title.starts_with(what));
    assert!(any("Sort by") && !any("Merge"), "{grouped:?}");
}

fn starting_with(query: &stoa_plan::Query, word: &str) -> Vec<String> {
    titles(query).into_iter().filter(|title| title.starts_with(word)).collect()
}

#[test]
fn keys_that_others_determine_are_not_grouped_by() {
    let keys = "o_custkey, o_custkey - 1, o_orderkey % 3";
    let query = Tables::tpch().distribute(&format!("SELECT {keys}, count(*) FROM orders GROUP BY {keys}"));
    let aggregates = starting_with(&query, "Aggregate");
    assert!(aggregates.iter().all(|title| !title.contains("- 1")), "{aggregates:?}");
    assert!(aggregates.iter().any(|title| title.contains("% 3")), "{aggregates:?}");
}

#[test]
fn a_mode_of_many_rows_counts_its_values_first() {
    let tables = Tables::tpch();
    let modes = |sql: &str| stoa_plan::explain::explain(&tables.optimize(sql, 1), None).matches("mode(").count();
    assert_eq!(modes("SELECT l_returnflag, mode(l_shipmode), sum(l_tax) FROM lineitem GROUP BY 1"), 0);
    assert_eq!(modes("SELECT mode(l_suppkey) FILTER (WHERE l_tax > 0) FROM lineitem"), 0);
    assert_eq!(modes("SELECT l_orderkey, mode(l_shipmode) FROM lineitem GROUP BY 1"), 1, "its groups are small");
    assert_eq!(modes("SELECT mode(l_shipmode), median(l_tax) FROM lineitem"), 1, "a median has no parts");
}

#[test]
fn inputs_of_a_union_that_a_constant_rules_out_are_not_read() {
    let both = "SELECT 'c' AS kind, c_name AS name FROM customer UNION ALL SELECT 's', s_name FROM supplier";
    let query = Tables::tpch().distribute(&format!("SELECT name FROM ({both}) v WHERE kind = 's'"));
    assert_eq!(starting_with(&query, "Scan"), ["Scan supplier: s_name"]);
    assert!(starting_with(&query, "Filter").is_empty());
}

#[test]
fn leaves_send_the_keys_of_a_semi_join_once() {
    let tables = Tables::tpch();
    let groups = |sql: &str, leaves| starting_with(&tables.distribute_over(sql, leaves), "Aggregate").len();
    let moved = "SELECT s_name FROM supplier WHERE s_suppkey IN (SELECT l_suppkey FROM lineitem WHERE l_tax > 0.01)";
    assert_eq!((groups(moved, 3), groups(moved, 1)), (1, 0));
    assert_eq!(groups("SELECT o_clerk FROM orders WHERE o_orderkey IN (SELECT l_orderkey FROM lineitem)", 3), 0);
}

#[test]
fn groups_are_shuffled_once_for_themselves_and_their_window() {
    let sql =
        "SELECT sum(sum(l_tax)) OVER (PARTITION BY l_suppkey ORDER BY l_shipmode) FROM lineitem GROUP BY l_shipmode, l_suppkey";
    let query = Tables::tpch().distribute_over(sql, 3);
    let shuffles = starting_with(&query, "Shuffle");
    assert!(shuffles.len() == 1 && shuffles[0].contains("l_suppkey") && !shuffles[0].contains(','), "{shuffles:?}");
    assert!(
        titles(&query).iter().position(|title| title == "Gather") < titles(&query).iter().position(|t| t.starts_with("Window"))
    );
}

#[test]
fn leaves_try_to_group_rows_before_a_shuffle_where_the_estimate_is_unsure() {
    let tables = Tables::tpch();
    let tries = |keys: &str, call: &str| {
        let query = tables.distribute_over(&format!("SELECT {keys}, {call} FROM lineitem GROUP BY {keys}"), 3);
        stoa_plan::validate::validate(&query).unwrap();
        assert_eq!(starting_with(&query, "Shuffle").len(), 1, "{keys}");
        starting_with(&query, "Aggregate (local)").len()
    };
    assert_eq!(tries("regexp_replace(l_comment, 'a.*', '')", "avg(l_linenumber)"), 1);
    assert_eq!(tries("l_shipdate, l_commitdate, l_receiptdate", "count(*)"), 1);
    assert_eq!(tries("l_shipdate, l_commitdate, l_receiptdate", "stddev(l_tax)"), 0, "a single row has no plain value of it");
    assert_eq!(tries("l_shipdate, l_comment", "count(*)"), 0, "statistics have the values of one column");
}

#[test]
fn strings_that_are_grouped_by_meet_groups_in_place_of_rows() {
    let titles = titles(&Tables::tpch().distribute(&tpch(10)));
    let first = |begin: &str| titles.iter().position(|title| title.starts_with(begin)).unwrap_or_else(|| panic!("{titles:?}"));
    let last_join = &titles[first("Inner join")];
    assert!(last_join.contains("c_custkey"), "{titles:?}");
    assert!(titles[first("Inner join")..].iter().any(|title| title.starts_with("Aggregate")), "{titles:?}");
}

#[test]
fn grouping_sets_are_shuffled_by_an_even_common_key() {
    use stoa_plan::distribute::{Net, distribute_with_statistics};
    let (tables, net) = (Tables::tpch(), Net { leaves: 8, always_shuffle: false });
    let shuffle_keys = |sets: &str| -> Vec<usize> {
        let optimized = tables.optimize(&format!("SELECT sum(l_tax) FROM lineitem GROUP BY {sets}"), net.leaves);
        let query = distribute_with_statistics(optimized, net, &tables);
        stoa_plan::validate::validate(&query).unwrap();
        starting_with(&query, "Shuffle").iter().map(|title| title.split(',').count()).collect()
    };
    assert_eq!(shuffle_keys("ROLLUP (l_partkey, l_shipmode)"), [1, 1]);
    assert_eq!(shuffle_keys("ROLLUP (l_shipmode, l_partkey)"), [3, 2]);
    assert_eq!(shuffle_keys("CUBE (l_partkey, l_shipmode)"), [3, 2]);
}

#[test]
fn large_operators_send_few_rows_to_the_coordinator() {
    use stoa_plan::distribute::{Net, distribute_over_old_leaves, distribute_with_statistics};
    let (tables, net) = (Tables::tpch(), Net { leaves: 8, always_shuffle: false });
    for inner in [
        "median(l_extendedprice) AS v FROM lineitem",
        "sum(l_tax) AS v FROM lineitem GROUP BY ROLLUP (l_partkey, l_shipmode)",
        "stddev(l_tax) AS v FROM lineitem GROUP BY CUBE (l_partkey, l_shipmode)",
        "rank() OVER (ORDER BY o_totalprice) AS v FROM orders",
        "lead(o_custkey IGNORE NULLS) OVER (ORDER BY o_totalprice) AS v FROM orders",
        "lag(o_custkey) OVER (ORDER BY o_totalprice) AS v FROM orders",
        "lag(o_custkey, 2 IGNORE NULLS) OVER (ORDER BY o_totalprice) AS v FROM orders",
        "avg(o_totalprice) OVER (ORDER BY o_orderdate RANGE INTERVAL 7 DAY PRECEDING) AS v FROM orders",
        "first_value(o_custkey) OVER (ORDER BY o_orderdate GROUPS 2 PRECEDING) AS v FROM orders",
        "stddev(o_totalprice) OVER (ORDER BY o_orderdate) AS v FROM orders",
        "count(DISTINCT o_custkey) OVER (ORDER BY o_orderdate) AS v FROM orders",
        "median(o_totalprice) OVER (ORDER BY o_orderdate) AS v FROM orders",
    ] {
        let optimized = tables.optimize(&format!("SELECT max(v) FROM (SELECT {inner}) AS t"), net.leaves);
        assert_eq!(distribute_over_old_leaves(optimized.clone(), net).version(), 1, "{inner}");
        let query = distribute_with_statistics(optimized, net, &tables);
        stoa_plan::validate::validate(&query).unwrap();
        for plan in query.plans() {
            plan.walk(&mut |plan| {
                let gathers = matches!(plan.node, stoa_plan::Node::Exchange { kind: stoa_plan::ExchangeKind::Gather, .. });
                assert!(!gathers || plan.rows < 10_000.0, "{inner}: {}", plan.rows);
            });
        }
    }
}
