//! The cache of table samples, and the check that a cached plan suits the selectivity of new values.
//!
//! Samples are derived data: they affect only estimates.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;
use stoa_exec::Parameters;
use stoa_exec::internal::TableSample;
use stoa_plan::internal::SampleRequest;
use stoa_plan::{Literal, ParameterId};

/// An older sample is drawn again, because updates do not change the number of rows.
const MAX_AGE: Duration = Duration::from_mins(5);
/// The pause after a sample could not be drawn.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The change of a table's row count, as a fraction, after which its sample is drawn again.
const MAX_DRIFT: f64 = 0.1;
/// The size of an entry without its rows, about.
const ENTRY_BYTES: usize = 512;
/// A plan serves values that keep up to this many times more or fewer rows.
const SIMILAR: usize = 8;

/// Identifies a sample.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct SampleKey {
    pub database: String,
    pub table: String,
    pub ordinals: Vec<u32>,
    /// The requested size.
    pub rows: u64,
}

/// A sample with the state of its table.
#[derive(Clone)]
pub(crate) struct Drawn {
    /// `None` if it could not be drawn.
    pub sample: Option<Arc<TableSample>>,
    pub table_rows: u64,
    /// The version of the catalog.
    pub definitions: u64,
    pub time: Instant,
}

impl Drawn {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.sample.as_ref().map_or(0, |sample| sample.bytes())
    }
}

/// The samples of a store. The least recently used are evicted once all exceed a limit in bytes.
pub(crate) struct Samples {
    entries: Mutex<(LruCache<SampleKey, Drawn>, usize)>,
    max_bytes: usize,
}

impl Samples {
    pub fn new(max_bytes: usize) -> Samples {
        Samples { entries: Mutex::new((LruCache::unbounded(), 0)), max_bytes }
    }

    /// The sample of a table with so many rows, unless it is out of date.
    pub fn get(&self, key: &SampleKey, table_rows: u64, definitions: u64) -> Option<Drawn> {
        self.entries.lock().0.get(key).cloned().filter(|drawn| {
            let is_recent = drawn.time.elapsed() < if drawn.sample.is_some() { MAX_AGE } else { RETRY_DELAY };
            let has_drifted = drawn.table_rows.abs_diff(table_rows) as f64 > MAX_DRIFT * drawn.table_rows as f64;
            is_recent && !has_drifted && drawn.definitions == definitions
        })
    }

    /// Adds a sample. One that would displace many others counts as not drawn.
    pub fn put(&self, key: SampleKey, drawn: &mut Drawn) {
        drawn.sample.take_if(|sample| sample.bytes() > self.max_bytes / 4);
        let (entries, bytes) = &mut *self.entries.lock();
        *bytes += drawn.bytes();
        *bytes -= entries.put(key, drawn.clone()).map_or(0, |old| old.bytes());
        while *bytes > self.max_bytes
            && let Some((_, old)) = entries.pop_lru()
        {
            *bytes -= old.bytes();
        }
    }
}

/// The sampled rows that filters with parameters kept when a plan was made.
pub(crate) struct Selectivity {
    sample: Weak<TableSample>,
    request: SampleRequest,
    /// The parameters of the filters.
    values: Parameters,
    kept: usize,
    time: Instant,
}

impl Selectivity {
    /// That of the filters of a request that have some of these parameters.
    pub fn of(sample: Option<&Arc<TableSample>>, request: &SampleRequest, values: Parameters) -> Selectivity {
        let filters =
            request.filters.iter().filter(|filter| filter.has_parameter(|id| values.contains_key(&id))).cloned().collect();
        let request = SampleRequest { columns: request.columns.clone(), filters, keys: vec![] };
        let kept = sample.and_then(|sample| sample.answer(&request, &values)).map_or(0, |answer| answer.kept);
        Selectivity { sample: sample.map(Arc::downgrade).unwrap_or_default(), request, values, kept, time: Instant::now() }
    }

    /// Whether these values keep a similar number of rows; `None` if there is no sample, and it is time to draw one again.
    pub fn is_similar(&self, values: &[(ParameterId, Literal)]) -> Option<bool> {
        let own = || values.iter().filter(|(id, _)| self.values.contains_key(id));
        if own().all(|(id, value)| self.values.get(id) == Some(value)) {
            return Some(true);
        }
        match self.sample.upgrade().and_then(|sample| sample.answer(&self.request, &own().cloned().collect())) {
            Some(answer) => Some(answer.kept.max(self.kept) <= SIMILAR * answer.kept.min(self.kept).max(1)),
            None => (self.time.elapsed() < RETRY_DELAY).then_some(true),
        }
    }
}
