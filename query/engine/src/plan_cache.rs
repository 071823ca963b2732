//! Cached plans, by the shape of their text. A plan is valid while its [`PlanBasis`] is unchanged.

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use arrow::datatypes::SchemaRef;
use lru::LruCache;
use parking_lot::Mutex;
use stoa_columnstore::Database;
use stoa_exec::internal::PreparedQuery;
use stoa_plan::names::TableName;
use stoa_plan::{Literal, ParameterId, Query};
use stoa_sql::{Dialect, Shape, Sharing};

/// The descriptions of the columns of one plan.
#[derive(Default)]
pub(crate) struct ResultMetadata {
    pub entries: Vec<(String, String)>,
    /// The plan's schema with the entries. The server reuses an encoded header while it gets the same allocation.
    pub schema: OnceLock<SchemaRef>,
}

/// The values that the parameters of a plan have.
pub(crate) type Values = Vec<(ParameterId, Literal)>;

/// Shapes whose plans are kept; those that were not asked for the longest go first.
pub(crate) const SHAPES: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// Plans of one shape, which differ in literals that are part of them.
pub(crate) const PLANS: usize = 16;

/// A longer text is seldom asked twice.
pub(crate) const MAX_TEXT: usize = 1 << 16;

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

/// See the module.
pub struct Plans {
    pub(crate) shapes: Mutex<LruCache<String, Vec<Arc<Kept>>>>,
    /// The version of a data directory's segments that the plans were last checked against,
    segments_version: AtomicU64,
    /// and a fingerprint of each table's segments at that time.
    segments: Mutex<Fingerprints>,
}

#[derive(Default)]
pub(crate) struct Fingerprints {
    /// See [`Database::changed_tables`].
    stamp: u64,
    /// The number of segments and the sum of their IDs, by table ID.
    tables: HashMap<u64, (usize, u64)>,
    /// The size of `tables` from which it is rebuilt without the dropped ones.
    max_tables: usize,
}

impl Fingerprints {
    /// Returns the names of the tables whose segments have changed since the last call.
    fn update(&mut self, database: &Database) -> HashSet<String> {
        let mut changed = HashSet::new();
        for table in database.changed_tables(&mut self.stamp) {
            let fingerprint = (table.segments().count(), table.segments().map(|segment| segment.id()).sum());
            if self.tables.insert(table.id, fingerprint).unwrap_or_default() != fingerprint {
                changed.insert(TableName::decode(table.name()).table.to_lowercase());
            }
        }
        if self.tables.len() > self.max_tables {
            self.tables = database.tables().iter().filter_map(|table| self.tables.remove_entry(&table.id)).collect();
            self.max_tables = 2 * self.tables.len();
        }
        changed
    }
}

/// A plan for texts of one shape.
pub(crate) struct Kept {
    basis: PlanBasis,
    sharing: Sharing,
    dialect: Dialect,
    /// Whether it is the plan of a part of a statement.
    internal: bool,
    /// The segments of one of its tables have changed.
    pub stale: AtomicBool,
    /// When planning began.
    pub began: Instant,
    pub plan: Arc<Query>,
    /// The same with its set-up.
    pub prepared: PreparedQuery<'static>,
    pub metadata: Arc<ResultMetadata>,
}

impl Kept {
    fn is_valid(&self, basis: &PlanBasis) -> bool {
        self.basis == *basis && !self.stale.load(Ordering::Relaxed)
    }

    pub fn with_values(&self, values: &Values) -> Arc<Query> {
        if values.is_empty() { self.plan.clone() } else { Arc::new(self.plan.with_values(values)) }
    }

    /// The values of its parameters, if it is right for these literals on this basis.
    pub fn values(&self, literals: &[Literal], basis: &PlanBasis) -> Option<Values> {
        if self.is_valid(basis) { self.sharing.values(literals) } else { None }
    }
}

impl Default for Plans {
    fn default() -> Plans {
        Plans {
            shapes: Mutex::new(LruCache::new(SHAPES)),
            segments_version: AtomicU64::new(u64::MAX),
            segments: Mutex::default(),
        }
    }
}

impl Plans {
    /// Invalidates the plans that read a table whose segments, and thus statistics, have changed. `version` changes with any of them.
    pub(crate) fn invalidate_changed(&self, version: u64, database: &Database) {
        if self.segments_version.load(Ordering::Relaxed) == version {
            return;
        }
        let Some(mut known) = self.segments.try_lock() else { return };
        let changed = known.update(database);
        for kept in self.shapes.lock().iter().flat_map(|(_, plans)| plans) {
            if kept.plan.scans().iter().any(|scan| changed.contains(&scan.name().table.to_lowercase())) {
                kept.stale.store(true, Ordering::Relaxed);
            }
        }
        self.segments_version.store(version, Ordering::Relaxed);
    }

    /// The plan of a text, if one was made on this basis that is right for its literals.
    pub(crate) fn get(&self, shape: &Shape, basis: &PlanBasis) -> Option<Arc<Query>> {
        let (kept, values) = self.find(shape, shape.literals(), basis)?;
        Some(kept.with_values(&values))
    }

    /// The plan for a text of this shape with these literals, and the values of its parameters.
    pub(crate) fn find(&self, shape: &Shape, literals: &[Literal], basis: &PlanBasis) -> Option<(Arc<Kept>, Values)> {
        let is_for_shape = |kept: &&Arc<Kept>| {
            kept.dialect == shape.dialect() && kept.internal == shape.is_internal() && kept.sharing.has_spellings_of(shape)
        };
        self.shapes
            .lock()
            .get(shape.key())?
            .iter()
            .filter(is_for_shape)
            .find_map(|kept| kept.values(literals, basis).map(|values| (kept.clone(), values)))
    }

    /// Keeps a plan for the texts of a shape that it is right for.
    pub(crate) fn put(&self, shape: &Shape, sharing: Sharing, basis: PlanBasis, began: Instant, plan: Arc<Query>) {
        self.put_described(shape, sharing, basis, began, plan, Arc::default());
    }

    /// The same with the metadata of its result.
    pub(crate) fn put_described(
        &self,
        shape: &Shape,
        sharing: Sharing,
        basis: PlanBasis,
        began: Instant,
        plan: Arc<Query>,
        metadata: Arc<ResultMetadata>,
    ) {
        if shape.key().len() > MAX_TEXT {
            return;
        }
        let mut all = self.shapes.lock();
        let kept = all.get_or_insert_mut(shape.key().to_owned(), Vec::new);
        let dialect = shape.dialect();
        let is_other = |kept: &Kept| kept.dialect != dialect || kept.sharing != sharing;
        let is_right = |kept: &Arc<Kept>| kept.basis.scope != basis.scope || (kept.is_valid(&basis) && is_other(kept));
        kept.retain(is_right);
        if kept.len() == PLANS {
            kept.remove(0);
        }
        kept.push(Arc::new(Kept {
            basis,
            sharing,
            dialect,
            internal: shape.is_internal(),
            stale: false.into(),
            began,
            prepared: PreparedQuery::shared(plan.clone()),
            metadata,
            plan,
        }));
    }
}
