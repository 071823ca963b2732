//! A coordinator's cache of statistics, by table. They affect plans and listings, never query results.
//!
//! The first statement that needs a table fetches its statistics, and concurrent ones wait for that. While the table is in use they are
//! refreshed in the background before they expire. Unused tables cost nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use stoa_columnstore::TableDef;
use stoa_plan::codec::TableSummary;

use crate::cluster::{Database, Shared};

/// Older statistics are fetched before use, because another coordinator may have loaded the table.
const MAX_AGE: Duration = Duration::from_secs(10);
/// From this age on, a use starts a background refresh.
const REFRESH_AGE: Duration = Duration::from_secs(5);
/// How long a background refresh waits for more tables.
const BATCH_DELAY: Duration = Duration::from_millis(200);
/// The pause after the leaves did not answer, or lacked a table.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The relative change of the row count from which statistics are fetched again.
const DRIFT: f64 = 0.2;
/// Fewer new or deleted rows do not cause a fetch, unless the table was empty.
const MIN_GROWTH: u64 = 100;

/// The statistics of some tables by name in lower case; `None` if a leaf did not answer.
type Fetch<'a> = &'a dyn Fn(&[String]) -> Option<BTreeMap<String, TableSummary>>;

/// Cached statistics, by database.
#[derive(Default)]
pub struct Summaries(Mutex<HashMap<String, Arc<Cache>>>);

#[derive(Default)]
struct Cache {
    state: Mutex<State>,
    fetched: Condvar,
}

#[derive(Default)]
struct State {
    tables: HashMap<String, Entry>,
    /// The tables of the next background refresh. A thread waits for it unless this is empty.
    queued: BTreeSet<String>,
    failed: Option<Instant>,
}

#[derive(Default)]
struct Entry {
    /// The definition for which the statistics were fetched.
    def: Option<Arc<TableDef>>,
    summary: Option<Arc<TableSummary>>,
    /// `None`: they must be fetched before use.
    fetched: Option<Instant>,
    /// Rows that this coordinator has added, less those it deleted, since the last fetch began.
    growth: i64,
    is_fetching: bool,
    /// The running fetch began before the last bulk write.
    is_overtaken: bool,
}

impl Entry {
    fn is_for(&self, def: &Arc<TableDef>) -> bool {
        self.def.as_ref().is_some_and(|own| Arc::ptr_eq(own, def))
    }

    fn is_fresh(&self, def: &Arc<TableDef>, max_age: Duration) -> bool {
        let max_age = if self.summary.is_some() { max_age } else { RETRY_DELAY };
        self.is_for(def) && self.fetched.is_some_and(|fetched| fetched.elapsed() < max_age)
    }

    fn store(&mut self, def: &Arc<TableDef>, summary: Option<TableSummary>) {
        let now = Instant::now();
        self.summary = summary.map(|summary| Arc::new(TableSummary { sketches: vec![], ..summary }));
        self.def = Some(def.clone());
        self.fetched = (!self.is_overtaken).then_some(now);
    }
}

impl Cache {
    /// Fetches the tables that are older than `max_age`. If that fails, their old statistics stay.
    fn load(&self, database: &Database, keys: &[String], max_age: Duration, fetch: Fetch<'_>) -> MutexGuard<'_, State> {
        let defs = || keys.iter().filter_map(|key| database.tables.get_key_value(key));
        let mut state = self.state.lock();
        self.fetched.wait_while(&mut state, |state| {
            defs().any(|(key, def)| state.tables.get(key).is_some_and(|entry| entry.is_fetching && !entry.is_fresh(def, max_age)))
        });
        // An entry that is being fetched was fresh a moment ago.
        let is_due = |entry: &Entry, def| !entry.is_fetching && !entry.is_fresh(def, max_age);
        let due: Vec<_> = defs().filter(|(key, def)| state.tables.get(*key).is_none_or(|entry| is_due(entry, *def))).collect();
        if due.is_empty() {
            return state;
        }
        let names: Vec<String> = due.iter().map(|(key, _)| String::clone(key)).collect();
        let mut found = None;
        if state.failed.is_none_or(|failed| failed.elapsed() >= RETRY_DELAY) {
            for key in &names {
                let entry = state.tables.entry(key.clone()).or_default();
                (entry.is_fetching, entry.is_overtaken, entry.growth) = (true, false, 0);
            }
            // A panic must not leave other statements waiting.
            found = MutexGuard::unlocked(&mut state, || catch_unwind(AssertUnwindSafe(|| fetch(&names))).ok()?);
            state.failed = found.is_none().then(Instant::now);
        }
        for (key, def) in due {
            let entry = state.tables.entry(key.clone()).or_default();
            entry.is_fetching = false;
            if found.is_some() || !entry.is_for(def) {
                entry.store(def, found.as_mut().and_then(|found| found.remove(key)));
            }
        }
        if state.tables.len() > 2 * database.tables.len() {
            state.tables.retain(|key, _| database.tables.contains_key(key));
        }
        self.fetched.notify_all();
        state
    }

    fn note_growth(&self, key: &str, rows: i64) {
        let mut state = self.state.lock();
        let Some(entry) = state.tables.get_mut(key) else { return };
        entry.growth = entry.growth.saturating_add(rows);
        let (known, growth) = (entry.summary.as_ref().map_or(0, |summary| summary.statistics.rows), entry.growth.unsigned_abs());
        if growth as f64 > DRIFT * known as f64 && (known == 0 || growth >= MIN_GROWTH) {
            (entry.fetched, entry.is_overtaken) = (None, true);
        }
    }

    fn forget(&self, key: &str) {
        let mut state = self.state.lock();
        state.failed = None;
        if let Some(entry) = state.tables.get_mut(key) {
            (entry.fetched, entry.is_overtaken) = (None, true);
        }
    }
}

impl Summaries {
    /// Notes the net number of rows that a commit added. Once these add up, the next use of the table fetches its statistics.
    pub(in crate::cluster) fn note_growth(&self, database: &str, table: &str, rows: i64) {
        if let Some(cache) = self.0.lock().get(database) {
            cache.note_growth(&table.to_lowercase(), rows);
        }
    }

    /// Makes the next use of a table fetch its statistics. `database` is a storage name.
    pub(in crate::cluster) fn forget(&self, database: &str, table: &str) {
        if let Some(cache) = self.0.lock().get(database) {
            cache.forget(&table.to_lowercase());
        }
    }
}

impl Shared {
    /// The statistics of a table, by its name in lower case.
    pub(in crate::cluster) fn summary(&self, database: &Database, key: String) -> Option<Arc<TableSummary>> {
        let (def, cache) = (database.tables.get(&key)?, self.statistics_cache(database));
        let fetch = |keys: &[String]| super::ask(database, keys, &self.leaves).ok();
        let mut state = cache.load(database, std::slice::from_ref(&key), MAX_AGE, &fetch);
        let entry = state.tables.get(&key)?;
        let found = entry.summary.clone();
        if !entry.is_fetching
            && !entry.is_fresh(def, REFRESH_AGE)
            && (!state.queued.is_empty() || self.start_refresh(database, &cache))
        {
            state.queued.insert(key);
        }
        found
    }

    /// Fetches the statistics of many tables together, unless they are recent.
    pub(in crate::cluster) fn prefetch_statistics(&self, database: &Database, keys: &[String]) {
        let fetch = |keys: &[String]| super::ask(database, keys, &self.leaves).ok();
        drop(self.statistics_cache(database).load(database, keys, REFRESH_AGE, &fetch));
    }

    fn statistics_cache(&self, database: &Database) -> Arc<Cache> {
        let mut all = self.summaries.0.lock();
        all.get(&database.name).cloned().unwrap_or_else(|| {
            let catalog = self.admin.catalog();
            all.retain(|name, _| catalog.databases.contains_key(name));
            all.entry(database.name.clone()).or_default().clone()
        })
    }

    fn start_refresh(&self, database: &Database, cache: &Arc<Cache>) -> bool {
        let (shared, name, cache) = (self.clone(), database.name.clone(), cache.clone());
        let refresh = move || {
            std::thread::sleep(BATCH_DELAY);
            let keys: Vec<String> = std::mem::take(&mut cache.state.lock().queued).into_iter().collect();
            if let Ok(database) = shared.admin.database(&name) {
                shared.prefetch_statistics(&database, &keys);
            }
        };
        crate::supervision::thread("stoa-statistics", refresh).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use stoa_plan::TableStatistics;

    use super::*;

    struct Fixture {
        cache: Cache,
        database: Database,
        requested: Mutex<Vec<String>>,
    }

    impl Fixture {
        fn new() -> Fixture {
            let tables = Arc::new(["t", "u"].map(|name| (name.to_owned(), Arc::default())).into());
            Fixture { cache: Cache::default(), database: Database { tables, ..Database::default() }, requested: Mutex::default() }
        }

        /// The cached rows of `t`, when the leaves answer with `rows`.
        fn read(&self, max_age: Duration, rows: impl Fn() -> Option<u64>) -> Option<u64> {
            let fetch = |keys: &[String]| {
                self.requested.lock().extend_from_slice(keys);
                let statistics = TableStatistics { rows: rows()?, ..TableStatistics::default() };
                Some([("t".to_owned(), TableSummary { statistics, ..TableSummary::default() })].into())
            };
            let state = self.cache.load(&self.database, &["t".to_owned()], max_age, &fetch);
            state.tables["t"].summary.as_ref().map(|summary| summary.statistics.rows)
        }
    }

    #[test]
    fn concurrent_sessions_fetch_one_table_once() {
        let fixture = Fixture::new();
        let slow = || {
            (0..100).for_each(|_| std::thread::yield_now());
            Some(7)
        };
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| assert_eq!(fixture.read(Duration::MAX, slow), Some(7)));
            }
        });
        assert_eq!(*fixture.requested.lock(), ["t"]);
    }

    #[test]
    fn small_commits_add_up_to_a_fetch() {
        let fixture = Fixture::new();
        let fetches = [0, 150, -150, 150, 150, 150].map(|rows| {
            fixture.cache.note_growth("t", rows);
            fixture.read(Duration::MAX, || Some(1000));
            fixture.requested.lock().len()
        });
        assert_eq!(fetches, [1, 1, 1, 1, 2, 2]);
    }

    #[test]
    fn a_load_during_a_fetch_causes_another() {
        let fixture = Fixture::new();
        fixture.read(Duration::MAX, || {
            fixture.cache.forget("t");
            Some(0)
        });
        assert_eq!(fixture.read(Duration::MAX, || Some(9)), Some(9));
    }

    #[test]
    fn failures_keep_old_statistics() {
        let fixture = Fixture::new();
        assert_eq!(fixture.read(Duration::MAX, || None), None);
        fixture.cache.forget("t");
        let known = fixture.read(Duration::MAX, || Some(9));
        assert_eq!(known, Some(9));
        assert_eq!(fixture.read(Duration::ZERO, || None), known);
    }
}
