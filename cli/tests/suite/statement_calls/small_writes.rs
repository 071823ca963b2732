//! Small writes that run on the leaves give the same rows, counts, insert ids and errors as on a single server.

use std::time::Duration;

use super::PATIENT;
use crate::isolation::connection::Connection;
use crate::isolation::on_server;
use crate::links::LinkedCluster;

const COLUMNS: &str = "n INT NOT NULL DEFAULT 5 CHECK (n < 1000), note VARCHAR(8), twice BIGINT AS (n * 2) STORED";
const TABLES: [&str; 5] = [
    "TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, ?)",
    "TABLE t (id BIGINT, ?, SHARD KEY (id))",
    "TABLE t (id BIGINT, ?)",
    "REFERENCE TABLE t (id BIGINT AUTO_INCREMENT PRIMARY KEY, ?)",
    "REFERENCE TABLE t (id BIGINT, ?)",
];
/// The join reads each leaf's copy of a REFERENCE table.
const CONTENTS: &str = "SELECT t.id, t.n, note, twice, count(u.id) FROM t, u GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3";

/// A session on the server and one on the cluster.
struct Pair([Connection; 2]);

impl Pair {
    /// Returns the reply of both.
    fn compare(&mut self, sql: &str, case: &str) -> String {
        self.0.iter_mut().for_each(|session| session.send(sql));
        let is_ordered = sql.contains(" INTO ") || sql.contains("ORDER BY");
        let [server, cluster] = self.0.each_mut().map(|session| {
            let reply = session.result_with_status();
            let mut values = Vec::from_iter(reply.split(' '));
            if !is_ordered && reply.starts_with("error") {
                // The number in "row 7:" depends on the order of the scan.
                values.retain(|word| word.strip_suffix(':').is_none_or(|number| number.parse::<u32>().is_err()));
            } else if !is_ordered {
                values.sort_unstable();
            }
            values.join(" ")
        });
        assert_eq!(cluster, server, "{case}: {sql}");
        server
    }

    fn ok(&mut self, sql: &str) {
        for session in &mut self.0 {
            session.ok(sql);
        }
    }

    /// `small_writes.txt` describes its format.
    fn run_script(&mut self, table: &str, begin: Option<&str>) {
        self.ok(&format!("DROP TABLE IF EXISTS t; CREATE {}", table.replace('?', COLUMNS)));
        begin.into_iter().for_each(|begin| self.ok(begin));
        for section in include_str!("small_writes.txt").split("\n\n").skip(1) {
            let (title, lines) = section.split_once('\n').unwrap();
            if (title.contains("(key)") && !table.contains("PRIMARY")) || (title.contains("(transaction)") && begin.is_none()) {
                continue;
            }
            let case = format!("{table}, {begin:?}, {title}");
            for line in lines.lines() {
                let reply = self.compare(line.trim_start_matches("! "), &case);
                assert_eq!(reply.starts_with("error"), line.starts_with('!'), "{case}: {line}: {reply}");
            }
            self.compare(CONTENTS, &case);
        }
        if begin.is_some() {
            // The commit is the first call to carry this rollback.
            self.ok("SAVEPOINT last; DELETE FROM t WHERE id < 20; ROLLBACK TO last; COMMIT");
        }
        let contents = self.compare(CONTENTS, table);
        assert!(!contents.starts_with("error"), "{contents}");
    }
}

fn compare_all(begins: &[Option<&str>]) {
    let cluster = LinkedCluster::start(1, 3, "PARTITIONS 6 REDUNDANCY 1", &PATIENT);
    cluster.set_round_trip(Duration::from_micros(200));
    on_server(&[], |address| {
        let mut pair = Pair([Connection::new(address, "root"), cluster.session(0)]);
        pair.ok("CREATE TABLE u (id BIGINT PRIMARY KEY, n INT); INSERT INTO u SELECT i, i FROM generate_series(1, 20) g(i)");
        for begin in begins {
            for table in TABLES {
                pair.run_script(table, *begin);
            }
        }
    });
}

#[test]
fn small_writes_match_a_single_server() {
    compare_all(&[None, Some("BEGIN")]);
}

#[test]
#[ignore = "full tier"]
fn small_writes_match_at_the_other_isolation_levels() {
    compare_all(&[
        Some("BEGIN ISOLATION LEVEL READ COMMITTED"),
        Some("BEGIN ISOLATION LEVEL SERIALIZABLE"),
        Some("SET innodb_snapshot_isolation = OFF; BEGIN"),
    ]);
}
