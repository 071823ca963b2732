//! The order of joins, over statistics alone.

use crate::catalog::{Tables, tpch};
use stoa_plan::{Join, JoinKind, Node, Phase, Plan, Query};

/// Sales with four dimensions.
fn star() -> Tables {
    let key = |rows: i64| (rows as f64, Some((0, rows - 1)));
    let facts = |columns: Vec<(f64, Option<(i64, i64)>)>| &*Box::leak(columns.into_boxed_slice());
    let place = |rows| facts(vec![key(rows), (250.0, None), (25.0, None), (5.0, None)]);
    let tables = [
        (
            "days (d_key INT, d_year INT, d_month INT)",
            2557,
            facts(vec![key(2557), (7.0, Some((2015, 2021))), (84.0, Some((1, 84)))]),
        ),
        ("shops (s_key INT, s_city TEXT, s_country TEXT, s_region TEXT)", 2000, place(2000)),
        ("buyers (b_key INT, b_city TEXT, b_country TEXT, b_region TEXT)", 30_000, place(30_000)),
        ("articles (a_key INT, a_brand TEXT, a_kind TEXT, a_maker TEXT)", 200_000, place(200_000)),
        (
            "sales (o_day INT, o_shop INT, o_buyer INT, o_article INT, o_revenue BIGINT)",
            6_000_000,
            facts(vec![key(2557), key(2000), key(30_000), key(200_000), (1e6, Some((100, 1_000_100)))]),
        ),
    ];
    Tables::of(tables.map(|(table, rows, columns)| (format!("CREATE TABLE {table}"), (rows, columns))))
}

fn joins(query: &Query) -> Vec<&Join> {
    fn find<'a>(plan: &'a Plan, found: &mut Vec<&'a Join>) {
        if let Node::Join(join) = &plan.node {
            found.push(join);
        }
        plan.inputs().into_iter().for_each(|input| find(input, found));
    }
    let mut found = Vec::new();
    query.subplans.iter().map(|subplan| &subplan.plan).chain([&query.root]).for_each(|plan| find(plan, &mut found));
    found
}

/// Joins that multiply the rows of both sides.
fn products(query: &Query) -> usize {
    joins(query).into_iter().filter(|join| join.on.is_empty() && join.left.rows.min(join.right.rows) > 1.0).count()
}

#[test]
fn dimensions_are_not_multiplied() {
    let (tables, from) = (star(), ["days", "shops", "buyers", "articles", "sales"]);
    let conditions = "o_day = d_key AND o_shop = s_key AND o_buyer = b_key AND o_article = a_key AND b_region = 'x' AND s_country = 'y' \
                      AND d_year IN (2020, 2021) AND a_kind = 'z'";
    let mut rows = Vec::new();
    for first in 0..from.len() {
        let from = [&from[first..], &from[..first]].concat().join(", ");
        let sql = format!("SELECT d_year, s_city, a_brand, sum(o_revenue) FROM {from} WHERE {conditions} GROUP BY 1, 2, 3");
        let query = tables.optimize(&sql, 1);
        assert_eq!((joins(&query).len(), products(&query)), (4, 0), "{sql}");
        let join = joins(&query)[0];
        rows.push(format!("{:.3e}", join.left.rows.max(join.right.rows)));
        assert!(joins(&query).iter().all(|join| join.left.rows.max(join.right.rows) <= 6e6), "{sql}");
    }
    assert!(rows.iter().all(|each| *each == rows[0]), "the order of FROM changes estimates: {rows:?}");
}

#[test]
fn what_nothing_connects_is_joined_last_or_is_one_row() {
    let tables = star();
    let one = "SELECT count(*) FROM sales, days, (SELECT max(s_key) AS m FROM shops) x WHERE o_day = d_key AND o_shop = m";
    assert_eq!(products(&tables.optimize(one, 1)), 0);
    let apart = "SELECT o_shop FROM sales, shops, buyers, days WHERE o_shop = s_key AND d_year = 2015 AND b_region = 'x' AND b_key = o_buyer";
    let query = tables.optimize(apart, 1);
    assert_eq!(products(&query), 1);
    assert!(joins(&query)[0].on.is_empty(), "the days come last");
    for number in 1..=22 {
        assert_eq!(products(&Tables::tpch().optimize(&tpch(number), 1)), 0, "q{number:02}");
    }
}

#[test]
fn cross_products_are_chosen_only_for_provably_single_rows() {
    const KEY: (f64, Option<(i64, i64)>) = (30_000.0, Some((1, 30_000)));
    const TEXT: (f64, Option<(i64, i64)>) = (250.0, None);
    let tables: [(&str, u64, &'static [_]); 4] = [
        ("buyers (id INT NOT NULL, country TEXT, currency TEXT, PRIMARY KEY (id))", 30_000, &[KEY, TEXT, TEXT]),
        ("articles (a_key INT, kind TEXT)", 30_000, &[KEY, (15_000.0, None)]),
        ("sales (buyer INT, article INT)", 6_000_000, &[KEY, KEY]),
        ("featured (id INT)", 1, &[(1.0, Some((7, 7)))]),
    ];
    let tables = Tables::of(tables.map(|(table, rows, columns)| (format!("CREATE TABLE {table}"), (rows, columns))));
    let correlated = "country = 'US' AND currency = 'USD'";
    for (buyers, is_single) in [
        (format!("id FROM buyers WHERE {correlated}"), false),
        (format!("id FROM buyers WHERE {correlated} AND id IN (7, 8)"), false),
        (format!("id FROM buyers WHERE {correlated} LIMIT 2"), false),
        (format!("max(id) AS id FROM buyers WHERE {correlated} GROUP BY id % 100"), false),
        (format!("id FROM buyers WHERE {correlated} LIMIT 1"), true),
        ("id + 1 AS id FROM buyers WHERE id = 7".into(), true),
        ("max(id) AS id FROM buyers".into(), true),
        ("id FROM featured".into(), true),
    ] {
        for hint in ["", "MATERIALIZED"] {
            let star = "sales JOIN b ON buyer = id JOIN articles ON article = a_key WHERE kind = 'x'";
            let sql = format!("WITH b AS {hint} (SELECT {buyers}) SELECT * FROM {star}");
            let has_product = |leaves| joins(&tables.optimize(&sql, leaves)).iter().any(|join| join.on.is_empty());
            assert_eq!(has_product(1), is_single, "{sql}");
            assert!(is_single || !has_product(3), "{sql}");
        }
    }
}

#[test]
fn outer_joins_are_what_the_conditions_above_make_of_them() {
    let tables = star();
    let kinds = |from: &str| {
        let query = tables.optimize(&format!("SELECT count(*), max(b_city) FROM {from}"), 1);
        let mut kinds: Vec<JoinKind> = joins(&query).into_iter().map(|join| join.kind.clone()).collect();
        kinds.sort_by_key(|kind| format!("{kind:?}"));
        kinds
    };
    let sales = "sales LEFT JOIN buyers ON o_buyer = b_key";
    assert_eq!(kinds(sales), [JoinKind::Left]);
    assert_eq!(kinds(&format!("{sales} JOIN shops ON s_city = b_city")), [JoinKind::Inner, JoinKind::Inner]);
    assert_eq!(kinds(&format!("{sales} LEFT JOIN shops ON s_city = b_city")), [JoinKind::Left, JoinKind::Left]);
    assert_eq!(
        kinds(&format!("{sales} LEFT JOIN shops ON s_city = b_city WHERE s_region = 'x'")),
        [JoinKind::Inner, JoinKind::Inner]
    );
    assert_eq!(kinds(&format!("{sales} WHERE b_city IS NULL")), [JoinKind::Left], "a city can be NULL by itself");
    assert_eq!(kinds(&format!("{sales} WHERE b_key IS NULL")), [JoinKind::LeftAnti]);
    assert_eq!(kinds(&format!("{sales} WHERE b_key IS NULL OR b_city = 'x'")), [JoinKind::Left]);
    assert_eq!(kinds(&format!("{sales} WHERE coalesce(b_city, 'x') = 'x'")), [JoinKind::Left]);
    let full = "sales FULL JOIN buyers ON o_buyer = b_key";
    assert_eq!(kinds(&format!("{full} WHERE o_revenue > 0 OR b_city = 'x'")), [JoinKind::Full]);
    assert_eq!(kinds(&format!("{full} WHERE o_revenue > 0")), [JoinKind::Left]);
    assert_eq!(kinds(&format!("{full} WHERE o_revenue > 0 AND b_city = 'x'")), [JoinKind::Inner]);
    assert_eq!(kinds(&format!("{full} JOIN shops ON o_shop = s_key")), [JoinKind::Inner, JoinKind::Left]);
}

/// Scans of tables, and of shared subplans.
fn scans(query: &Query) -> (usize, usize) {
    let (mut tables, mut shared) = (0, 0);
    for plan in query.plans() {
        plan.walk(&mut |node| {
            tables += usize::from(matches!(node.node, Node::Scan(_)));
            shared += usize::from(matches!(node.node, Node::SubplanScan(_)));
        });
    }
    (tables, shared)
}

#[test]
fn an_aggregation_that_is_read_twice_runs_once() {
    let tables = star();
    let years = |sum: &str| format!("SELECT d_year AS y, sum({sum}) AS r FROM sales, days WHERE o_day = d_key GROUP BY d_year");
    let twice = |a: &str, b: &str| format!("SELECT a.y, a.r / b.r FROM ({a}) a, ({b}) b WHERE a.y = b.y + 1");
    let scans = |sql: &str| scans(&tables.optimize(sql, 1));
    assert_eq!(scans(&twice(&years("o_revenue"), &years("o_revenue"))), (2, 2));
    assert_eq!(scans(&twice(&years("o_revenue"), &years("o_revenue + 1"))), (4, 0), "they are not the same");
    assert_eq!(scans(&twice(&years("random()"), &years("random()"))), (4, 0), "each has numbers of its own");
    let best = format!("WITH t AS ({}) SELECT y FROM t WHERE r = (SELECT max(r) FROM t)", years("o_revenue"));
    assert_eq!(scans(&best), (2, 2), "also where a subquery reads it");
}

#[test]
fn any_number_of_tables_is_joined() {
    let tables = star();
    for count in [66, 130] {
        let joined: String = (1..count).map(|n| format!(" JOIN days j{n} ON j{n}.d_key = j{}.d_key", n - 1)).collect();
        let query =
            tables.optimize(&format!("SELECT count(*), max(j0.d_year), max(j{}.d_year) FROM days j0{joined}", count - 1), 1);
        assert_eq!((joins(&query).len(), products(&query)), (count - 1, 0), "{count} tables");
    }
}

#[test]
fn joins_below_a_limit_run_twice_if_that_saves_wide_rows() {
    let tables = star();
    let all = "SELECT * FROM sales JOIN articles ON o_article = a_key";
    let grouped = |calls: &str, having: &str| {
        let groups = format!("SELECT o_article, {calls} AS x FROM sales GROUP BY 1 {having}");
        format!("SELECT * FROM ({groups}) g JOIN articles ON o_article = a_key ORDER BY x LIMIT 9")
    };
    for (sql, twice) in [
        (format!("{all} ORDER BY o_revenue LIMIT 9"), true),
        (format!("{all} ORDER BY o_revenue - a_key LIMIT 9 OFFSET 90"), true),
        (grouped("sum(o_revenue)", "HAVING x > 5"), true),
        // Another run may have other rows.
        (grouped("sum(o_revenue * 1e0)", ""), false),
        (grouped("sum(o_revenue * 1e0)", "HAVING x > 5"), false),
        (grouped("any_value(o_revenue)", ""), false),
        (format!("{all} ORDER BY random() LIMIT 9"), false),
        (format!("{all} AND o_revenue > random() ORDER BY o_revenue LIMIT 9"), false),
        // It would not pay.
        (format!("{all} ORDER BY o_revenue LIMIT 20000"), false),
        ("SELECT * FROM sales JOIN shops ON o_shop = s_key ORDER BY o_revenue LIMIT 9".into(), false),
        ("SELECT o_day FROM sales JOIN articles ON o_article = a_key ORDER BY o_revenue LIMIT 9".into(), false),
        // Keys may be NULL.
        ("SELECT * FROM sales FULL JOIN articles ON o_article = a_key ORDER BY o_revenue LIMIT 9".into(), false),
    ] {
        for leaves in [1, 3] {
            assert_eq!(joins(&tables.optimize(&sql, leaves)).len(), if twice { 3 } else { 1 }, "{sql} on {leaves}");
        }
    }
}

#[test]
fn many_strings_are_grouped_by_their_join_key_first() {
    let facts = |columns: Vec<(f64, Option<(i64, i64)>)>| &*Box::leak(columns.into_boxed_slice());
    let (key, name) = ((100_000.0, Some((1, 100_000))), (100_000.0, None));
    let tables = [
        ("people (p_key INT, name TEXT, mail TEXT, city TEXT)", 100_000, facts(vec![key, name, name, (250.0, None)])),
        (
            "visits (person INT, site INT, seconds BIGINT)",
            3_000_000,
            facts(vec![key, (10.0, Some((1, 10))), (1e3, Some((0, 999)))]),
        ),
    ];
    let tables = Tables::of(tables.map(|(table, rows, columns)| (format!("CREATE TABLE {table}"), (rows, columns))));
    let aggregations = |select: &str, keys: &str, leaves| {
        let sql = format!("SELECT {select} FROM visits JOIN people ON person = p_key GROUP BY {keys}");
        let mut found = 0;
        tables.optimize(&sql, leaves).root.walk(&mut |node| found += usize::from(matches!(node.node, Node::Aggregate(_))));
        found
    };
    let all = "name, mail, site, sum(seconds), count(*), max(seconds)";
    let [once, twice] = [4, 1].map(|leaves| aggregations(all, "name, mail, site", leaves));
    assert_eq!(twice, once + 1, "leaves with fewer rows than there are keys join them first");
    assert_eq!(aggregations(all, "name, mail, site", 2), twice, "those with more group them first");
    let sql = format!("SELECT {all} FROM visits JOIN people ON person = p_key GROUP BY name, mail, site");
    let is_local = |plan: &Plan| matches!(&plan.node, Node::Aggregate(groups) if groups.phase == Phase::Local);
    tables.optimize(&sql, 2).root.walk(&mut |node| assert!(!is_local(node), "strings meet each group once, not once a leaf"));
    assert_eq!(aggregations("city, site, sum(seconds)", "city, site", 1), once, "few strings");
    assert_eq!(aggregations("p_key, name, sum(seconds)", "p_key, name", 1), twice, "sums of BIGINTs have more digits below");
    assert_eq!(aggregations("name, mail, max(seconds * 2)", "name, mail", 1), once, "a product that may overflow");
    assert_eq!(aggregations("p_key, name, sum(site), count(*)", "p_key, name", 1), twice, "a number beside them");
    assert_eq!(aggregations("name, mail, avg(seconds)", "name, mail", 1), twice, "averages of sums and counts");
    assert_eq!(aggregations("name, mail, count(DISTINCT site)", "name, mail", 1), twice, "a distinct argument is a key");
    assert_eq!(aggregations("name, mail, median(site)", "name, mail", 1), once, "a median needs each row");
    let pairs = |other: &str| {
        let mut found = 0;
        let query = tables.optimize(&format!("SELECT count(*) FROM visits a JOIN {other}"), 1);
        query.root.walk(&mut |node| found += usize::from(matches!(node.node, Node::Aggregate(_))));
        found
    };
    assert_eq!(pairs("people ON person = p_key"), once, "a join that gives a row for each");
    assert!(pairs("visits b ON a.site = b.site") > once, "one that multiplies rows");
}

#[test]
fn conditions_of_unknown_effect_make_filters() {
    let tables = star();
    let published = |condition: &str, leaves| {
        let sql = format!("SELECT count(*) FROM sales, shops WHERE o_shop = s_key AND {condition}");
        joins(&tables.optimize(&sql, leaves)).iter().map(|join| join.publishes.len()).sum::<usize>()
    };
    assert_eq!(published("s_city <> 'x'", 1), 1);
    assert_eq!(published("s_city <> 'x'", 2), 0);
    assert_eq!(published("s_city = 'x'", 2), 1);
    assert_eq!(published("o_revenue > 5", 1), 0, "all shops are there");
}

#[test]
fn comparisons_that_take_nulls_as_equal_are_keys() {
    let tables = star();
    for join in ["JOIN shops ON", "LEFT JOIN shops ON", "JOIN days ON o_day = d_key JOIN shops ON", "CROSS JOIN shops WHERE"] {
        let sql = format!("SELECT count(s_city) FROM sales {join} o_shop IS NOT DISTINCT FROM s_key");
        assert_eq!(products(&tables.optimize(&sql, 1)), 0, "{sql}");
    }
}

#[test]
fn totals_of_few_partitions_are_joined() {
    let tables = star();
    let count =
        |window: &str| joins(&tables.optimize(&format!("SELECT o_buyer, sum(o_revenue) OVER ({window}) FROM sales"), 1)).len();
    assert_eq!(
        ["", "PARTITION BY o_shop", "PARTITION BY o_shop ORDER BY o_day", "PARTITION BY o_revenue"].map(count),
        [1, 1, 0, 0]
    );
}
