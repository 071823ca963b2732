//! Queries for a few rows of one leaf, which answers them as a whole: they give what fragments would.

use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;

use crate::nodes::Cluster;
use crate::operations::{page, pages, value};

/// Orders and their lines, sharded alike, and a REFERENCE table.
fn shop() -> Cluster {
    let cluster = Cluster::start_with(1, 2, &[("STOA_METRICS", "127.0.0.1:0")]);
    cluster.ok("CREATE TABLE orders (id BIGINT PRIMARY KEY, note TEXT, land INT); \
         CREATE TABLE lines (id BIGINT, amount INT, SHARD KEY (id)); \
         CREATE REFERENCE TABLE lands (land INT, name TEXT); \
         INSERT INTO orders SELECT i, 'a note of the order ' || i, i % 2 FROM generate_series(1, 40) s (i); \
         INSERT INTO lines SELECT i % 40 + 1, i FROM generate_series(0, 79) s (i); \
         INSERT INTO lands VALUES (0, 'even'), (1, 'odd')");
    cluster
}

/// How many lookups the leaves have answered.
fn lookups(cluster: &Cluster) -> u32 {
    let of_leaf = |leaf| {
        let metrics = page(&pages(cluster, leaf), "GET /metrics").1;
        if metrics.contains("stoa_lookups_total") { value(&metrics, "stoa_lookups_total") as u32 } else { 0 }
    };
    of_leaf("leaf1") + of_leaf("leaf2")
}

fn first_value(batches: &[RecordBatch]) -> Option<String> {
    batches.iter().find(|rows| rows.num_rows() > 0).map(|rows| array_value_to_string(rows.column(0), 0).unwrap())
}

#[test]
fn rows_by_key_are_looked_up_also_in_joins_and_sums() {
    let cluster = shop();
    let client = cluster.client();
    let check = |query: &str, right: &dyn Fn(u32) -> String| {
        let before = lookups(&cluster);
        let all: Vec<String> = (1..=20).map(|id| query.replace('?', &id.to_string())).collect();
        let found: Vec<String> = all.iter().map(|query| first_value(&client.query(query).unwrap().batches).unwrap()).collect();
        assert_eq!(found, (1..=20).map(right).collect::<Vec<_>>(), "{query}");
        assert!(lookups(&cluster) >= before + 10, "{query}");
    };
    check("SELECT note FROM orders WHERE id = ?", &|id| format!("a note of the order {id}"));
    check("SELECT sum(amount) FROM orders JOIN lines USING (id) WHERE id = ?", &|id| (2 * id + 38).to_string());
    check("SELECT name FROM orders JOIN lands USING (land) WHERE id = ?", &|id| ["even", "odd"][id as usize % 2].to_owned());
}

#[test]
fn lookups_see_changes_fail_and_fail_over_as_other_queries_do() {
    let cluster = shop();
    let client = cluster.client();
    let ask = |id: u32| client.query(&format!("SELECT 6 // land FROM orders WHERE id = {id}"));
    let share = |id: u32| first_value(&ask(id).unwrap().batches);
    let run = |sql: &str| client.execute(sql, &stoa_client::Cancelled::default(), &mut |_| Ok(())).unwrap();
    assert!([1, 3, 5].iter().all(|id| share(*id).unwrap() == "6") && lookups(&cluster) > 0);
    assert!(ask(2).unwrap_err().message.contains("division by zero"));
    assert_eq!(share(99), None);
    cluster.ok("UPDATE orders SET land = 2 WHERE id = 1");
    assert_eq!(share(1).unwrap(), "3");
    run("BEGIN; UPDATE orders SET land = 3 WHERE id = 1");
    let before = lookups(&cluster);
    assert!((0..5).all(|_| share(1).unwrap() == "2") && lookups(&cluster) > before);
    run("ROLLBACK");
    cluster.signal(1, "KILL");
    assert_eq!(share(1).unwrap(), "3");
    assert!((3..40).step_by(2).all(|id| share(id).unwrap() == "6"));
}
