//! Clients that run random transactions on lists, and record their history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use stoa_testing::{let_time_pass, wait_until};

use super::checker::{Anomaly, Key, Model, Operation, Outcome, Transaction, check};
use crate::chaos::connection::Connection;

pub const TABLES: [&str; 3] = ["sharded_lists", "reference_lists", "keyless_lists"];
/// Each level has its own keys in each table.
const KEYS: u64 = 200;
/// Transactions contend for a window of keys, which moves on so that the lists stay short.
const WINDOW: u64 = 6;
const TICKS_PER_KEY: u64 = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Auto,
    ReadCommitted,
    /// READ COMMITTED with FOR UPDATE on every read, which is two-phase locking.
    Locking,
    /// `innodb_snapshot_isolation = OFF`.
    Innodb,
    RepeatableRead,
    Serializable,
}

impl Level {
    pub const ALL: [Level; 6] =
        [Level::Auto, Level::ReadCommitted, Level::Locking, Level::Innodb, Level::RepeatableRead, Level::Serializable];

    fn setting(self) -> &'static str {
        match self {
            Level::Auto => "SET transaction_isolation = 'AUTO'",
            Level::ReadCommitted | Level::Locking => "SET transaction_isolation = 'READ-COMMITTED'",
            Level::Innodb => "SET innodb_snapshot_isolation = OFF",
            Level::RepeatableRead => "SET transaction_isolation = 'REPEATABLE-READ'",
            Level::Serializable => "SET transaction_isolation = 'SERIALIZABLE'",
        }
    }

    fn model(self) -> Model {
        match self {
            Level::ReadCommitted | Level::Innodb => Model::ReadCommitted,
            Level::Auto | Level::RepeatableRead => Model::SnapshotIsolation,
            Level::Locking | Level::Serializable => Model::Serializable,
        }
    }

    fn first_key(self, table: usize) -> Key {
        (table * Level::ALL.len() + self as usize) as u64 * KEYS
    }
}

/// The statements that create all lists, empty.
pub fn create_lists() -> String {
    let tables = "CREATE TABLE sharded_lists (id BIGINT PRIMARY KEY, list TEXT); \
        CREATE REFERENCE TABLE reference_lists (id BIGINT PRIMARY KEY, list TEXT); CREATE TABLE keyless_lists (id BIGINT, list TEXT)";
    TABLES.iter().enumerate().fold(tables.to_owned(), |sql, (table, name)| {
        let (first, last) = (Level::ALL[0].first_key(table), Level::ALL[0].first_key(table + 1) - 1);
        format!("{sql}; INSERT INTO {name} SELECT n, '' FROM generate_series({first}, {last}) g(n)")
    })
}

struct Statement {
    sql: String,
    appends: Vec<Operation>,
    /// The number of lists that it returns.
    rows: usize,
}

/// The transactions of one level.
pub struct Workload {
    level: Level,
    /// Also numbers the elements.
    clock: AtomicU64,
    history: Mutex<Vec<Transaction>>,
    /// How often transactions failed, by message without its numbers.
    errors: Mutex<BTreeMap<String, u64>>,
}

impl Workload {
    pub fn new(level: Level) -> Workload {
        Workload { level, clock: AtomicU64::new(0), history: Mutex::default(), errors: Mutex::default() }
    }

    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }

    pub fn commits(&self) -> usize {
        self.history.lock().iter().filter(|transaction| transaction.outcome == Outcome::Committed).count()
    }

    /// Runs transactions until `ended` is set.
    pub fn run_client(&self, connection: &Connection, seed: u64, pause: Duration, ended: &AtomicBool) {
        let mut random = StdRng::seed_from_u64(seed);
        while !ended.load(Ordering::Relaxed) {
            let count: usize = random.random_range(1..=4);
            let mut statements = Vec::from_iter((0..count).map(|_| self.statement(&mut random)));
            if count > 1 && random.random_bool(0.2) {
                // The checker reports these elements as garbage if they ever appear.
                let undone = &mut statements[random.random_range(0..count)];
                if undone.rows == 0 {
                    undone.sql = format!("SAVEPOINT s; {}; ROLLBACK TO SAVEPOINT s", undone.sql);
                    undone.appends.clear();
                }
            }
            let end = if random.random_bool(0.1) { "ROLLBACK" } else { "COMMIT" };
            self.record(connection, &statements, (count > 1).then_some(end));
            let_time_pass("paces the workload", pause);
        }
    }

    fn statement(&self, random: &mut StdRng) -> Statement {
        let (table, element) = (random.random_range(0..8usize).saturating_sub(5), self.tick());
        let count = random.random_range(0..4usize).max(1);
        let key = |_| self.level.first_key(table) + (element / TICKS_PER_KEY + random.random_range(0..WINDOW)) % KEYS;
        let (keys, name) = (BTreeSet::from_iter((0..count).map(key)), TABLES[table]);
        let ids = Vec::from_iter(keys.iter().map(Key::to_string)).join(", ");
        let update = format!("UPDATE {name} SET list = concat(list, ' {element}') WHERE id IN ({ids})");
        let (sql, rows) = match random.random_range(0..8) {
            0..4 => {
                let locks = if self.level == Level::Locking { " FOR UPDATE" } else { "" };
                let sql = format!("SELECT id, list FROM {name} WHERE id IN ({ids}){locks}");
                return Statement { sql, appends: vec![], rows: keys.len() };
            }
            4 => (format!("{update} RETURNING id, list"), keys.len()),
            5 if name != "keyless_lists" => {
                let values = Vec::from_iter(keys.iter().map(|key| format!("({key}, ' {element}')"))).join(", ");
                (format!("INSERT INTO {name} VALUES {values} ON DUPLICATE KEY UPDATE list = concat(list, VALUES(list))"), 0)
            }
            _ => (update, 0),
        };
        Statement { sql, appends: keys.iter().map(|key| Operation::Append(*key, element)).collect(), rows }
    }

    /// Runs a transaction, or without `end` an autocommit statement. An error closes the session, and so rolls back.
    fn record(&self, connection: &Connection, statements: &[Statement], end: Option<&str>) -> Outcome {
        let (began, mut operations, mut may_commit) = (self.tick(), vec![], false);
        let mut run = || -> Result<(), String> {
            connection.sql(self.level.setting())?;
            end.map(|_| connection.sql("BEGIN")).transpose()?;
            may_commit = end.is_none();
            for Statement { sql, appends, rows } in statements {
                operations.extend_from_slice(appends);
                let reply = connection.sql(sql)?;
                assert_eq!(reply.lines().count(), *rows, "{:?}: {sql}: {reply}", self.level);
                operations.extend(reply.lines().map(parse_read));
            }
            may_commit = end != Some("ROLLBACK");
            end.map(|end| connection.sql(end)).transpose().map(drop)
        };
        let result = run().inspect_err(|error| *self.errors.lock().entry(error.replace(char::is_numeric, "")).or_default() += 1);
        let outcome = match result {
            Ok(()) if may_commit => Outcome::Committed,
            Err(error) if may_commit && !error.contains("nothing was changed") => Outcome::Unknown,
            _ => Outcome::Aborted,
        };
        let ended = self.tick();
        self.history.lock().push(Transaction { operations, outcome, began, ended });
        outcome
    }

    /// Reads all lists, and panics if the history has an anomaly other than the allowed ones.
    pub fn check(&self, connection: &Connection, allowed: &[Anomaly]) {
        for (table, name) in TABLES.iter().enumerate() {
            let first = self.level.first_key(table);
            let sql = format!("SELECT id, list FROM {name} WHERE id >= {first} AND id < {}", first + KEYS);
            let read = [Statement { sql, appends: vec![], rows: KEYS as usize }];
            wait_until("the final read succeeds", || self.record(connection, &read, None) == Outcome::Committed);
        }
        println!("{:?}: {} commits, errors: {:#?}", self.level, self.commits(), self.errors.lock());
        let findings = check(&self.history.lock(), self.level.model()).into_iter().filter(|(found, _)| !allowed.contains(found));
        let findings = Vec::from_iter(findings.map(|(anomaly, example)| format!("{anomaly:?}: {example}")));
        assert!(findings.is_empty(), "{:?}:\n{}", self.level, findings.join("\n"));
    }
}

fn parse_read(row: &str) -> Operation {
    let (key, list) = row.split_once(',').unwrap();
    Operation::Read(key.parse().unwrap(), list.split_whitespace().map(|element| element.parse().unwrap()).collect())
}
