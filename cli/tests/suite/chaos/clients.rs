//! The clients of the chaos test, and the invariants that they check.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use stoa_testing::{let_time_pass, wait_until};

use super::connection::Connection;
use super::{ACCOUNTS, AMOUNT, COORDINATORS};
use crate::network::Network;

/// So many changes of a kind at least are acknowledged.
const ENOUGH: usize = 5;
/// The pause between the statements of a client, which leaves CPU time for recovery.
const PAUSE: Duration = Duration::from_millis(30);

/// Changes of a kind, by their numbers.
#[derive(Default)]
struct Changes {
    next: AtomicU64,
    acknowledged: Mutex<BTreeSet<u64>>,
    /// What came of them is not known: they are there, once, or not at all.
    open: Mutex<BTreeSet<u64>>,
}

impl Changes {
    fn count(&self) -> usize {
        self.acknowledged.lock().unwrap().len()
    }

    /// Those that are there; what was acknowledged must be, once.
    fn check(&self, what: &str, listed: &str) -> BTreeSet<u64> {
        let mut there = BTreeSet::new();
        for number in listed.lines().map(|line| line.parse().unwrap()) {
            assert!(there.insert(number), "{what} {number} is there twice");
        }
        let (acknowledged, open) = (self.acknowledged.lock().unwrap(), self.open.lock().unwrap());
        let lost: Vec<_> = acknowledged.difference(&there).collect();
        assert!(lost.is_empty(), "{what} {lost:?} are lost");
        let strange: Vec<_> = there.iter().filter(|n| !acknowledged.contains(n) && !open.contains(n)).collect();
        assert!(strange.is_empty(), "{what} {strange:?} are there and nobody wrote them");
        there
    }
}

/// From which account to which, and how much.
fn transfer(number: u64) -> (u64, u64, u64) {
    let from = number % ACCOUNTS;
    (from, (from + 1 + number / ACCOUNTS % (ACCOUNTS - 1)) % ACCOUNTS, number % 9 + 1)
}

pub struct Clients<'a> {
    network: &'a Network,
    pub ended: AtomicBool,
    rows: Changes,
    transfers: Changes,
    /// Rows of a REFERENCE table.
    rates: Changes,
    /// Successful reads through each coordinator.
    reads: [AtomicU64; COORDINATORS],
    /// The most rows that any reader has seen.
    seen: AtomicU64,
    /// How often statements failed, by message without its numbers.
    errors: Mutex<BTreeMap<String, u64>>,
}

impl Clients<'_> {
    pub fn new(network: &Network) -> Clients<'_> {
        let (ended, rows, transfers, rates, reads, seen, errors) = Default::default();
        Clients { network, ended, rows, transfers, rates, reads, seen, errors }
    }

    fn sql(&self, connection: &Connection, sql: &str) -> Result<String, String> {
        let reply = connection.sql(sql);
        if let Err(error) = &reply {
            let message = error.replace(char::is_numeric, "");
            *self.errors.lock().unwrap().entry(message).or_default() += 1;
            let_time_pass("a client backs off after an error", Duration::from_millis(50));
        }
        reply
    }

    fn write(&self, client: usize, changes: &Changes, statement: impl Fn(u64) -> String) {
        let connection = Connection::new(self.network, (0..COORDINATORS).map(|n| (client + n) % COORDINATORS));
        while !self.ended.load(Ordering::Relaxed) {
            let number = changes.next.fetch_add(1, Ordering::Relaxed);
            let done = self.sql(&connection, &statement(number)).is_ok();
            let kept = if done { &changes.acknowledged } else { &changes.open };
            kept.lock().unwrap().insert(number);
            let_time_pass("paces the workload", PAUSE);
        }
    }

    /// Reads through one coordinator only, even if it is cut off or has the wrong time.
    fn read(&self, coordinator: usize) {
        let connection = Connection::new(self.network, [coordinator]);
        while !self.ended.load(Ordering::Relaxed) {
            for read in [Self::read_rows, Self::read_accounts, Self::read_last_row, Self::read_rates] {
                if read(self, &connection).is_some() {
                    self.reads[coordinator].fetch_add(1, Ordering::Relaxed);
                }
                let_time_pass("paces the workload", PAUSE);
            }
        }
    }

    /// The single row of a query, unless it fails.
    fn query<const N: usize>(&self, coordinator: &Connection, sql: &str) -> Option<[u64; N]> {
        let reply = self.sql(coordinator, sql).ok()?;
        let numbers: Vec<u64> = reply.split([',', '\n']).filter_map(|n| n.parse().ok()).collect();
        Some(numbers.try_into().unwrap_or_else(|_| panic!("{sql}: {reply}")))
    }

    fn read_rows(&self, coordinator: &Connection) -> Option<()> {
        let (sure, seen) = (self.rows.count() as u64, self.seen.load(Ordering::SeqCst));
        let [count, distinct] = self.query(coordinator, "SELECT count(*) AS n, count(DISTINCT id) AS d FROM rows")?;
        assert_eq!(count, distinct, "duplicate rows");
        assert!(count >= sure.max(seen), "stale read through {coordinator}: {count} rows, {seen} seen and {sure} acknowledged");
        self.seen.fetch_max(count, Ordering::SeqCst);
        Some(())
    }

    /// A point lookup needs only one master, so a deposed one could answer it.
    fn read_last_row(&self, coordinator: &Connection) -> Option<()> {
        let id = *self.rows.acknowledged.lock().unwrap().last()?;
        let count = self.query(coordinator, &format!("SELECT count(*) AS n FROM rows WHERE id = {id}"))?;
        assert_eq!(count, [1], "stale read of row {id} through {coordinator}");
        Some(())
    }

    fn read_accounts(&self, coordinator: &Connection) -> Option<()> {
        let sure = self.transfers.count() as u64;
        let sql = "SELECT sum(amount) AS s, count(*) AS n, (SELECT count(*) FROM transfers) AS t FROM accounts";
        let [sum, accounts, transfers] = self.query(coordinator, sql)?;
        assert_eq!((sum, accounts), (ACCOUNTS * AMOUNT, ACCOUNTS), "torn read through {coordinator}");
        assert!(transfers >= sure, "stale read through {coordinator}: {transfers} of {sure} transfers");
        Some(())
    }

    /// Every account is joined with the rates on its own leaf. Without the join, any one leaf answers.
    fn read_rates(&self, coordinator: &Connection) -> Option<()> {
        let sure = self.rates.count() as u64;
        let [alone] = self.query(coordinator, "SELECT count(*) AS n FROM rates")?;
        assert!(alone > sure, "stale read through {coordinator}: {alone} rates after {sure} were acknowledged");
        let sql = "SELECT min(n) AS a, max(n) AS b FROM (SELECT count(*) AS n FROM accounts a, rates r GROUP BY a.id) AS joined";
        let [least, most] = self.query(coordinator, sql)?;
        assert!(least == most && most > sure, "{least} to {most} rates through {coordinator} after {sure} were acknowledged");
        Some(())
    }

    /// Runs all of them; whatever one finds ends the others.
    pub fn run(&self, meanwhile: impl FnOnce()) {
        let ends = |work: &dyn Fn()| {
            let done = catch_unwind(AssertUnwindSafe(work));
            self.ended.store(true, Ordering::Relaxed);
            done.unwrap_or_else(|why| resume_unwind(why));
        };
        let ends = &ends;
        std::thread::scope(|scope| {
            scope.spawn(move || ends(&|| self.write(0, &self.rows, |id| format!("INSERT INTO rows VALUES ({id})"))));
            scope.spawn(move || ends(&|| self.write(1, &self.rates, |id| format!("INSERT INTO rates VALUES ({id})"))));
            for client in [1, 2] {
                scope.spawn(move || {
                    ends(&|| {
                        self.write(client, &self.transfers, |number| {
                            let (from, to, amount) = transfer(number);
                            format!(
                                "BEGIN; UPDATE accounts SET amount = amount - {amount} WHERE id = {from}; INSERT INTO transfers \
                                 VALUES ({number}); UPDATE accounts SET amount = amount + {amount} WHERE id = {to}; COMMIT"
                            )
                        });
                    });
                });
            }
            for coordinator in 0..COORDINATORS {
                scope.spawn(move || ends(&|| self.read(coordinator)));
            }
            let enough = || self.rows.count() > ENOUGH && self.transfers.count() > ENOUGH;
            let done = catch_unwind(AssertUnwindSafe(|| {
                meanwhile();
                wait_until("the clients have written enough", || self.ended.load(Ordering::Relaxed) || enough());
            }));
            self.ended.store(true, Ordering::Relaxed);
            println!("errors: {:#?}", self.errors.lock().unwrap());
            done.unwrap_or_else(|why| resume_unwind(why));
        });
        assert!(self.rows.count() > ENOUGH && self.transfers.count() > ENOUGH, "the clients hardly wrote anything");
        assert!(self.reads.iter().all(|reads| reads.load(Ordering::Relaxed) > 0), "a coordinator answered no read");
        println!("{} rows, {} transfers, {:?} reads", self.rows.count(), self.transfers.count(), self.reads);
    }

    /// Everything that was acknowledged is there, once.
    pub fn check(&self) {
        let connection = Connection::new(self.network, 0..COORDINATORS);
        let ok = |sql: &str| connection.sql(sql).unwrap_or_else(|reply| panic!("{sql}: {reply}"));
        self.rows.check("row", &ok("SELECT id FROM rows"));
        self.rates.check("rate", &ok("SELECT id FROM rates WHERE id >= 0"));
        let mut accounts = vec![AMOUNT; ACCOUNTS as usize];
        for (from, to, amount) in self.transfers.check("transfer", &ok("SELECT id FROM transfers")).into_iter().map(transfer) {
            accounts[from as usize] = accounts[from as usize].wrapping_sub(amount);
            accounts[to as usize] = accounts[to as usize].wrapping_add(amount);
        }
        let line = |(id, amount): (usize, &u64)| format!("{id},{}\n", *amount as i64);
        let expected: String = accounts.iter().enumerate().map(line).collect();
        assert_eq!(ok("SELECT id, amount FROM accounts ORDER BY id"), expected);
    }
}
