//! Values that change when they are stored: an UPDATE reads them as storage keeps them, and quotients keep all their digits.

use arrow::util::display::array_value_to_string;
use stoa_engine::Session;

use super::cases::Dialect;
use super::routes::Client;

const TIMESTAMPS: &[&str] = &["'2020-01-01 00:00:00.75'", "'1969-12-31 23:59:59.449'", "'9999-12-31 23:59:59.999999'"];
const COLUMNS: [(&str, &[&str]); 11] = [
    ("DATETIME", TIMESTAMPS),
    ("DATETIME(1)", TIMESTAMPS),
    ("TIMESTAMP(2) NULL", &["'2024-11-03 01:59:59.996'"]),
    ("TIME(1)", &["'10:00:00.75'", "'23:59:59.99'", "'-23:59:59.95'", "'100:00:00.05'"]),
    ("YEAR", &["0", "1", "69", "70", "99", "1901"]),
    ("CHAR(5)", &["' a  '", "' '", "'a\t'"]),
    ("BINARY(3)", &["''", "x'ff'"]),
    ("FLOAT(5,1)", &["1.25", "-1.26", "0.95"]),
    ("DOUBLE(5,0)", &["1.5", "2.5", "-0.2"]),
    ("ENUM('a', 'B') COLLATE utf8mb4_general_ci", &["'A'", "'b '", "2"]),
    ("SET('a', 'b')", &["'b,a,a'", "''"]),
];

fn value(client: &Client, sql: &str) -> String {
    array_value_to_string(client.run(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))[0].column(0), 0).unwrap()
}

pub fn check(session: &Session) {
    let client = Client::new(session, Dialect::Preset, "America/New_York", false);
    for (ty, values) in COLUMNS {
        let columns = format!("id INT PRIMARY KEY, v {ty}, seen TEXT, changed DATETIME ON UPDATE CURRENT_TIMESTAMP");
        client.run(&format!("CREATE OR REPLACE TABLE t ({columns}); INSERT INTO t (id) VALUES (1)")).unwrap();
        for update in ["UPDATE t SET", "INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE"] {
            for new in values.iter().chain(&["NULL"]) {
                let sql = format!("{update} v = {new}, seen = hex(concat(v)), changed = NULL; SELECT seen FROM t");
                assert_eq!(value(&client, &sql), value(&client, "SELECT hex(concat(v)) FROM t"), "{ty}: {sql}");
                assert_eq!(value(&client, &format!("{update} v = {new}; SELECT count(changed) FROM t")), "0", "{ty}: {sql}");
            }
        }
    }
    quotients(&client);
}

fn quotients(client: &Client) {
    let row = "INSERT INTO t (id) VALUES (1)";
    for (rule, sql) in [
        ("", "INSERT INTO t VALUES (1, 1 / 3)".to_owned()),
        ("", "INSERT INTO t SELECT x, x / 3 FROM (SELECT 1 AS x) s ORDER BY x LIMIT 1".to_owned()),
        ("", format!("{row}; UPDATE t SET v = id / 3")),
        ("", format!("{row}; UPDATE t SET v = id / 3, id = v + 1")),
        ("", format!("{row}, (1) ON DUPLICATE KEY UPDATE v = id / 3")),
        ("", "MERGE INTO t USING (SELECT 1 AS x) s ON id = x WHEN NOT MATCHED THEN INSERT VALUES (x, x / 3)".to_owned()),
        ("AS (id / 3)", row.to_owned()),
        ("DEFAULT (length(uuid()) / 108)", row.to_owned()),
        ("DEFAULT (length(uuid()) / 108)", "INSERT INTO t VALUES (1, DEFAULT)".to_owned()),
    ] {
        let sql = format!("CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, v DECIMAL(9,8) {rule}); {sql}; SELECT v FROM t");
        // A computed default gives the displayed value.
        assert_eq!(value(client, &sql), if rule.starts_with("DEFAULT") { "0.33330000" } else { "0.33333333" }, "{sql}");
    }
}
