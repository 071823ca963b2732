//! The cache of compiled statements, which all sessions and users of a store share.
//!
//! It only stores: `statements::cache` decides whether an entry is right for a session. Entries are immutable, apart from the notes on
//! when they were last found valid. The least recently used shape is evicted once the entries exceed a limit in bytes.

use std::borrow::Cow;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use lru::LruCache;
use parking_lot::Mutex;
use stoa_columnstore::TableDef;
use stoa_exec::internal::PreparedQuery;
use stoa_plan::internal::Feedback;
use stoa_plan::{Expr, Field, Literal, ParameterId, Plan, Query, optimizer};
use stoa_sql::{Dialect, LockingQuery, Sharing, Statement, Zone};

use crate::samples::{Samples, Selectivity};
use crate::write_plan::{Source, WritePlan};

/// The default limit.
const MAX_BYTES: usize = 64 << 20;

/// The most entries for one text. They differ in settings, in selectivity, or in values that are not parameters.
const MAX_VARIANTS: usize = 32;

/// A longer text is seldom repeated.
const MAX_TEXT: usize = 1 << 16;

/// The values that the parameters of a plan have.
pub(crate) type Values = Vec<(ParameterId, Literal)>;

/// What a plan hangs on besides its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanBasis {
    /// Whose queries on what: the same text means something else to others.
    pub scope: String,
    /// The version of the definitions.
    pub definitions: u64,
    /// The version of the statistics.
    pub statistics: u64,
}

/// What a plan assumes about the nodes that run it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlanTarget {
    /// The number of leaves.
    pub leaves: usize,
    /// The feature level of the cluster.
    pub feature_level: u16,
}

/// The settings that the binder and the optimizer read. They get no others, so none can be missing from a [`Key`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BindSettings {
    pub zone: Zone,
    pub native_types: bool,
    /// See [`stoa_sql::Catalog::keeps_result_types`].
    pub keeps_result_types: bool,
    pub optimizer: optimizer::Options,
    /// A statement that was compiled under `sql_safe_updates` has passed its check.
    pub safe_updates: bool,
}

/// Everything that gives a text its meaning, apart from the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Key<'a> {
    /// Of its shape.
    pub text: Cow<'a, str>,
    pub dialect: Dialect,
    /// See [`stoa_sql::Shape::is_internal`].
    pub is_internal: bool,
    pub database: Cow<'a, str>,
    pub settings: BindSettings,
    /// Identifies the session while it has temporary objects.
    pub owner: Option<u64>,
}

impl Key<'_> {
    pub fn into_owned(self) -> Key<'static> {
        Key { text: self.text.into_owned().into(), database: self.database.into_owned().into(), ..self }
    }
}

/// What a name resolved to.
#[derive(Debug, PartialEq)]
pub(crate) struct Resolution {
    /// The internal name of a temporary table, and the text of a temporary view.
    pub temporary: [Option<String>; 2],
    pub table: Option<Arc<TableDef>>,
    pub view: Option<String>,
}

/// What compiling a statement read from the catalog.
pub(crate) struct Dependencies {
    pub names: Vec<(String, Resolution)>,
    /// The answers of [`stoa_sql::Catalog::is_default_schema`].
    pub schemas: Vec<(String, bool)>,
    /// Present if it is valid for one [`PlanBasis::scope`] only.
    pub scope: Option<String>,
    pub target: PlanTarget,
    /// The sizes of the tables that estimates were based on.
    pub rows: Vec<(String, u64)>,
    /// The last [`PlanBasis::definitions`] for which they held.
    pub version: AtomicU64,
}

/// What is checked of the user for each execution.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Requirement {
    Read(String),
    /// SELECT on at least these columns of a table.
    Columns(String, Vec<String>),
    /// The result of [`stoa_sql::Catalog::hides`].
    Hidden(Option<String>, bool),
    Lock(String),
    /// The positions of the row policies of a table that apply, unless the user bypasses them.
    Policies(String, Option<Vec<usize>>),
}

/// The descriptions of the columns of one plan.
#[derive(Default)]
pub(crate) struct ResultMetadata {
    pub entries: Vec<(String, String)>,
    /// The plan's schema with the entries. The server reuses an encoded header while it gets the same allocation.
    pub schema: OnceLock<SchemaRef>,
}

/// The row locks of FOR UPDATE.
pub(crate) struct RowLocks {
    /// With its query before optimization, from which plans for more rows are made.
    pub bound: LockingQuery,
    /// The plan for the first rows, with its set-up.
    pub prepared: PreparedQuery<'static>,
    /// It was written as FOR SHARE.
    pub is_shared: bool,
}

/// Changes a distributed plan as the first one of its statement was changed. False if the two then differ for their reader.
pub(crate) type Adjust = dyn Fn(&mut Query) -> bool + Send + Sync;

/// What a query with joins needs to be planned again while it runs.
pub(crate) struct Adaptable {
    /// Before optimization. Subplans define its parameters as they were then.
    pub bound: Query,
    pub adjust: Option<Box<Adjust>>,
    /// The rows of its tables.
    pub rows: u64,
    /// What the last execution that met a wrong estimate has learned, for the next one with the same values.
    pub learned: Mutex<Option<(Values, Feedback)>>,
}

/// A query that is ready to run.
pub(crate) struct CompiledQuery {
    pub plan: Arc<Query>,
    /// The same with its set-up, if it may start on the calling thread.
    pub small: Option<PreparedQuery<'static>>,
    pub adaptable: Option<Arc<Adaptable>>,
    pub metadata: ResultMetadata,
    pub locks: Option<RowLocks>,
}

impl CompiledQuery {
    pub fn with_values(&self, values: &Values) -> Arc<Query> {
        if values.is_empty() { self.plan.clone() } else { Arc::new(self.plan.with_values(values)) }
    }

    /// About how much memory it takes.
    fn bytes(&self) -> usize {
        let metadata: usize = self.metadata.entries.iter().map(|(name, value)| 2 * (name.len() + value.len()) + 256).sum();
        // A prepared query has a plan and templates, which are about as large.
        let copies =
            1 + 2 * usize::from(self.small.is_some() || self.locks.is_some()) + 2 * usize::from(self.adaptable.is_some());
        copies * plan_bytes(&self.plan) + metadata
    }
}

/// What a statement compiles to.
#[expect(clippy::large_enum_variant, reason = "it is only ever behind an Arc")]
pub(crate) enum Body {
    Query(CompiledQuery),
    Write(WritePlan),
}

impl Body {
    /// The plan that reads stored tables.
    pub fn source(&self) -> Option<&Query> {
        match self {
            Body::Query(query) => Some(&query.plan),
            Body::Write(WritePlan { source: Source::Query(query), .. }) => Some(query.plan()),
            Body::Write(_) => None,
        }
    }

    fn bytes(&self) -> usize {
        /// For each column of a write: its cast, its field and its decoder.
        const COLUMN: usize = 512;
        match self {
            Body::Query(query) => query.bytes(),
            Body::Write(plan) => {
                3 * plan.queries().into_iter().map(plan_bytes).sum::<usize>() + COLUMN * plan.def().columns.len()
            }
        }
    }
}

/// A compiled statement with the arguments of one execution.
pub(crate) struct Invocation {
    pub body: Arc<Body>,
    pub values: Values,
    /// Of a [`Source::Literals`].
    pub rows: Option<RecordBatch>,
}

/// About how much memory a plan takes.
fn plan_bytes(query: &Query) -> usize {
    let fields = |fields: &[Field]| fields.iter().map(|field| size_of::<Field>() + field.name.len()).sum::<usize>();
    let mut bytes = size_of::<Query>() + fields(&query.output);
    for plan in query.plans() {
        plan.walk(&mut |node| {
            bytes += size_of::<Plan>() + node.defines().len() * (size_of::<Field>() + 32);
            for expr in node.expressions() {
                expr.walk_with_bodies(&mut |part| {
                    bytes += size_of::<Expr>();
                    if let Expr::Literal(literal) = part {
                        bytes += stoa_sql::internal::literal_bytes(literal);
                    }
                });
            }
        });
    }
    bytes
}

/// A cached statement.
pub(crate) struct Compiled {
    pub key: Key<'static>,
    /// See [`Statement::outline`].
    pub outline: Statement,
    pub sharing: Sharing,
    pub selectivities: Vec<Selectivity>,
    pub dependencies: Dependencies,
    pub requirements: Vec<Requirement>,
    pub body: Arc<Body>,
    /// It was found invalid or outgrown, and goes when its text is compiled again.
    pub is_stale: AtomicBool,
}

impl Compiled {
    /// Whether its estimates hold for these values.
    pub fn suits(&self, values: &Values) -> bool {
        self.selectivities.iter().all(|selectivity| {
            selectivity.is_similar(values).unwrap_or_else(|| {
                self.is_stale.store(true, Ordering::Relaxed);
                false
            })
        })
    }

    fn bytes(&self) -> usize {
        // A definition may be a copy, or outlive its table.
        let resolution = |(name, found): &(String, Resolution)| {
            let columns = found.table.as_ref().map_or(0, |def| size_of::<TableDef>() + 2 * size_of_val(&def.columns[..]));
            size_of::<Resolution>() + 3 * name.len() + found.view.as_ref().map_or(0, String::len) + columns
        };
        let names: usize = self.dependencies.names.iter().map(resolution).sum();
        size_of::<Compiled>() + size_of::<Body>() + self.key.text.len() + self.sharing.bytes() + names + self.body.bytes()
    }
}

/// The entries for one text, the newest first, each with its size.
pub(crate) type Variants = Arc<[(Arc<Compiled>, usize)]>;

/// See the module.
pub struct Plans {
    entries: Mutex<Entries>,
    hasher: RandomState,
    max_bytes: usize,
    compilations: AtomicU64,
    pub(crate) samples: Samples,
}

struct Entries {
    /// By a hash of the text, the database and the owner.
    shapes: LruCache<u64, Variants>,
    bytes: usize,
}

fn total(variants: &[(Arc<Compiled>, usize)]) -> usize {
    variants.iter().map(|(_, bytes)| bytes).sum()
}

impl Default for Plans {
    fn default() -> Plans {
        Plans::for_memory(usize::MAX)
    }
}

impl Plans {
    /// A cache for a process with this memory limit.
    #[doc(hidden)]
    #[must_use]
    pub fn for_memory(limit: usize) -> Plans {
        let entries = Mutex::new(Entries { shapes: LruCache::unbounded(), bytes: 0 });
        let max_bytes = MAX_BYTES.min(limit / 16);
        let samples = Samples::new(max_bytes / 2);
        Plans { entries, hasher: RandomState::new(), max_bytes, compilations: AtomicU64::new(0), samples }
    }

    /// How many statements were compiled because they were not found.
    #[doc(hidden)]
    #[must_use]
    pub fn compilations(&self) -> u64 {
        self.compilations.load(Ordering::Relaxed)
    }

    pub(crate) fn count_compilation(&self) {
        self.compilations.fetch_add(1, Ordering::Relaxed);
    }

    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.entries.lock().bytes
    }

    fn hash(&self, key: &Key<'_>) -> Option<u64> {
        (key.text.len() <= MAX_TEXT).then(|| self.hasher.hash_one((&*key.text, &*key.database, key.owner)))
    }

    /// The entries that may have a key.
    pub(crate) fn get(&self, key: &Key<'_>) -> Option<Variants> {
        let hash = self.hash(key)?;
        self.entries.lock().shapes.get(&hash).cloned()
    }

    /// Adds an entry, in place of the stale ones and of one for the same executions.
    pub(crate) fn put(&self, new: Compiled) {
        let (Some(hash), bytes) = (self.hash(&new.key), new.bytes()) else { return };
        if bytes > self.max_bytes / 8 {
            return;
        }
        let new = Arc::new(new);
        let stays = |(old, _): &&(Arc<Compiled>, usize)| {
            let is_same = old.key == new.key && old.sharing == new.sharing && old.dependencies.scope == new.dependencies.scope;
            let is_same = is_same && old.requirements == new.requirements;
            (!is_same || !old.selectivities.is_empty()) && !old.is_stale.load(Ordering::Relaxed)
        };
        let mut entries = self.entries.lock();
        let old = entries.shapes.pop(&hash).unwrap_or_default();
        let mut room = self.max_bytes / 4 - bytes;
        let fits = |(_, bytes): &&(Arc<Compiled>, usize)| room.checked_sub(*bytes).map(|left| room = left).is_some();
        let others = old.iter().filter(stays).take(MAX_VARIANTS - 1).take_while(fits).cloned();
        let variants: Variants = std::iter::once((new.clone(), bytes)).chain(others).collect();
        entries.bytes = entries.bytes - total(&old) + total(&variants);
        entries.shapes.put(hash, variants);
        let mut evicted = vec![];
        while entries.bytes > self.max_bytes
            && let Some((_, variants)) = entries.shapes.pop_lru()
        {
            entries.bytes -= total(&variants);
            evicted.push(variants);
        }
        // Freeing plans takes a while.
        drop(entries);
    }
}
