//! The plan of a query does not grow with the columns that it does not read.

use stoa_plan::Node;
use stoa_sql::{SqlError, Statement};

use crate::catalog::{Tables, bind, error, nodes};

/// The ordinals of each scan, over a table with the columns `col0` to `col999`.
fn scanned(sql: &str) -> Result<Vec<Vec<u32>>, SqlError> {
    let columns: Vec<String> = (0..1000).map(|k| format!("col{k} INT NOT NULL")).collect();
    let tables = Tables::of(&format!("CREATE TABLE w ({}, price INT, PRIMARY KEY (col5))", columns.join(", ")));
    let Statement::Query(query) = &stoa_sql::parse(sql)?[0] else { panic!("{sql}") };
    let query = stoa_sql::bind_query(query, &tables)?;
    let scans =
        nodes(&query.root).into_iter().filter_map(|plan| if let Node::Scan(scan) = &plan.node { Some(scan) } else { None });
    Ok(scans.map(|scan| scan.columns.iter().map(|column| column.ordinal).collect()).collect())
}

#[test]
fn scans_have_the_named_columns_and_the_keys() {
    let union = "SELECT sum(col700) FROM w WHERE w.col9 > 0 UNION ALL SELECT count(*) FROM w";
    assert_eq!(scanned(union).unwrap(), [vec![0, 5, 9, 700], vec![0, 5]]);
    assert_eq!(scanned("SELECT col8 FROM w GROUP BY col5").unwrap(), [[0, 5, 8]]);
    assert_eq!(scanned("SELECT * FROM w").unwrap()[0].len(), 1001);
    assert!(scanned("SELECT prize FROM w").unwrap_err().message.contains("did you mean 'price'?"));
}

#[test]
fn an_error_does_not_suggest_a_column_that_a_view_hides() {
    let columns: Vec<String> = (0..100).map(|k| format!("col{k} INT")).collect();
    let tables = Tables::of(&format!("CREATE TABLE w ({}, salary INT)", columns.join(", "))).view("v", "SELECT col1 FROM w");
    for sql in ["SELECT salery FROM v", "SELECT v.salery FROM v"] {
        let message = crate::catalog::bind_with(sql, &tables).unwrap_err().message;
        assert!(message.contains("salery") && !message.contains("salary"), "{message}");
    }
}

#[test]
fn only_the_terms_of_a_weighted_sum_count_towards_its_depth() {
    bind(&format!("SELECT e{} FROM t", " + -2 * e / 3".repeat(350))).unwrap();
    assert!(error(&format!("SELECT e{} FROM t", " * e".repeat(500))).contains("more than 400 levels"));
    assert!(error(&format!("SELECT e{} FROM t", " + e".repeat(4000))).contains("nested"));
    assert!(error(&format!("SELECT e{} FROM t", " + e".repeat(4001))).contains("more than 4000 operators in a row"));
}
