//! Plans of queries that were asked lately, by the shapes of their texts: asked again, also with other literals, a query is run at once.
//!
//! A plan is used as long as its basis in the store is the same: definitions, statistics, and what users may
//! read. Plans with functions of time are not kept.

#[cfg(test)]
mod differential_tests;

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use lru::LruCache;
use parking_lot::Mutex;
use stoa_columnstore::Database;
use stoa_exec::SmallQuery;
use stoa_plan::names::TableName;
use stoa_plan::{Literal, ParameterId, Query};
use stoa_sql::{Dialect, Shape, Sharing};

use super::Session;
use super::metadata::ResultMetadata;
use crate::Result;

/// The values that the parameters of a plan have.
pub(super) type Values = Vec<(ParameterId, Literal)>;

/// Shapes whose plans are kept; those that were not asked for the longest go first.
const SHAPES: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// Plans of one shape, which differ in literals that are part of them.
const PLANS: usize = 16;
/// A longer text is seldom asked twice.
const MAX_TEXT: usize = 1 << 16;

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
    shapes: Mutex<LruCache<String, Vec<Arc<Kept>>>>,
    /// The version of a data directory's segments that the plans were last checked against,
    segments_version: AtomicU64,
    /// and a fingerprint of each table's segments at that time.
    segments: Mutex<Fingerprints>,
}

#[derive(Default)]
struct Fingerprints {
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
pub(super) struct Kept {
    basis: PlanBasis,
    sharing: Sharing,
    dialect: Dialect,
    /// Whether it is the plan of a part of a statement.
    internal: bool,
    /// The segments of one of its tables have changed.
    stale: AtomicBool,
    /// When planning began.
    began: Instant,
    plan: Arc<Query>,
    /// The same, if it may read no more than a few rows.
    pub small: Option<SmallQuery>,
    pub metadata: Arc<ResultMetadata>,
}

impl Kept {
    fn is_valid(&self, basis: &PlanBasis) -> bool {
        self.basis == *basis && !self.stale.load(Ordering::Relaxed)
    }

    fn with_values(&self, values: &Values) -> Arc<Query> {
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
    pub(super) fn get(&self, shape: &Shape, basis: &PlanBasis) -> Option<Arc<Query>> {
        let (kept, values) = self.find(shape, shape.literals(), basis)?;
        Some(kept.with_values(&values))
    }

    /// The plan for a text of this shape with these literals, and the values of its parameters.
    pub(super) fn find(&self, shape: &Shape, literals: &[Literal], basis: &PlanBasis) -> Option<(Arc<Kept>, Values)> {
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
    pub(super) fn put(&self, shape: &Shape, sharing: Sharing, basis: PlanBasis, began: Instant, plan: Arc<Query>) {
        self.put_described(shape, sharing, basis, began, plan, Arc::default());
    }

    /// The same with the metadata of its result.
    pub(super) fn put_described(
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
            small: SmallQuery::new(&plan),
            metadata,
            plan,
        }));
    }
}

impl Session {
    /// As [`Plans::get`], unless a cluster has found significantly different statistics for one of its tables since.
    pub(super) fn cached_plan(&self, shape: &Shape, basis: &PlanBasis) -> Option<Arc<Query>> {
        self.cached_query(shape, basis).map(|(plan, _)| plan)
    }

    /// The same with its cache entry.
    pub(super) fn cached_query(&self, shape: &Shape, basis: &PlanBasis) -> Option<(Arc<Query>, Arc<Kept>)> {
        let (kept, values) = self.store.plans().find(shape, shape.literals(), basis)?;
        if let Some(cluster) = self.store.cluster()
            && kept.plan.scans().iter().any(|scan| cluster.statistics_changed(&scan.table) > Some(kept.began))
        {
            kept.stale.store(true, Ordering::Relaxed);
            return None;
        }
        self.can_read_now(&*self.store, &kept.plan).then(|| (kept.with_values(&values), kept))
    }

    /// The plan of a part of a statement, kept under a text that has all that it depends on. `bind` also gives whether it is the same whenever
    /// it is bound.
    pub(super) fn kept_plan(&self, text: &str, bind: impl FnOnce() -> Result<(Query, bool)>) -> Result<Arc<Query>> {
        let (basis, shape) = (self.plan_basis(), Shape::of(text).under("PART"));
        if let Some(plan) = basis.as_ref().and_then(|basis| self.cached_plan(&shape, basis)) {
            return Ok(plan);
        }
        let began = Instant::now();
        let (bound, timeless) = bind()?;
        let plan = Arc::new(self.physical(bound)?);
        if let (true, Some(basis)) = (timeless, basis) {
            self.store.plans().put(&shape, Sharing::only(&shape), basis, began, plan.clone());
        }
        Ok(plan)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::datatypes::Int64Type;
    use stoa_columnstore::Options;
    use stoa_exec::{CancelToken, Progress, Settings};

    use super::*;
    use crate::{Embedded, Error, Outcome, Store};

    /// What a query reads twice is made once, also where its literals are parameters of the plan that is kept.
    #[test]
    fn kept_plans_share_what_is_read_twice() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 2, 1 << 26).unwrap());
        let session = Session::new(store.clone());
        number(&session, "CREATE TABLE t (a BIGINT, b BIGINT); INSERT INTO t VALUES (1, 1), (1, 2), (2, 5)");
        let sql = |a: u32| {
            format!(
                "WITH s AS (SELECT b, count(*) AS n FROM t WHERE a = {a} GROUP BY b) SELECT sum(x.n + y.n) FROM s x, s y WHERE x.b = y.b"
            )
        };
        assert_eq!([number(&session, &sql(1)), number(&session, &sql(2))], [4, 2]);
        let plan = store.plans().get(&Shape::of(&sql(7)), &store.plan_basis().unwrap()).unwrap();
        assert!(plan.subplans.iter().any(|subplan| matches!(subplan.kind, stoa_plan::SubplanKind::Shared(_))));
    }

    /// The last value that statements give, cast to a number.
    fn number(session: &Session, sql: &str) -> i64 {
        let mut last = 0;
        let mut each = |outcome| {
            if let Outcome::Rows { batches, .. } = outcome {
                let column = batches[0].column(0);
                let column = arrow::compute::cast(column, &arrow::datatypes::DataType::Int64).unwrap();
                last = column.as_primitive::<Int64Type>().value(0);
            }
            Ok::<(), Error>(())
        };
        session.run(sql, &CancelToken::default(), &Progress::default(), &mut each).unwrap();
        last
    }

    #[test]
    fn plans_last_as_long_as_what_they_hang_on() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
        let store: Arc<dyn Store> = Arc::new(store);
        let session = Session::new(store.clone());
        let kept = |sql: &str| store.plans().get(&Shape::of(sql), &store.plan_basis().unwrap());
        number(
            &session,
            "CREATE TABLE t (a BIGINT); CREATE TABLE u (a INT); CREATE VIEW v AS SELECT a FROM t; INSERT INTO t VALUES (1)",
        );

        let sum = "SELECT CAST(sum(a) AS BIGINT) FROM v";
        assert!(kept(sum).is_none());
        assert_eq!(number(&session, sum), 1);
        let first = kept(sum).unwrap();
        assert_eq!(number(&session, sum), 1);
        assert!(Arc::ptr_eq(&first, &kept(sum).unwrap()));
        number(&session, "INSERT INTO t VALUES (2); INSERT INTO u VALUES (2); OPTIMIZE TABLE u FLUSH");
        assert_eq!(number(&session, sum), 3);
        assert!(Arc::ptr_eq(&first, &kept(sum).unwrap()));
        number(&session, "OPTIMIZE TABLE t FLUSH");
        assert!(kept(sum).is_none());
        assert_eq!(number(&session, sum), 3);
        number(&session, "CREATE OR REPLACE VIEW v AS SELECT a * 10 AS a FROM t");
        assert_eq!(number(&session, sum), 30);

        let (now, early) = ("SELECT now()", number(&session, "SELECT now()"));
        assert!(kept(now).is_none());
        stoa_testing::let_time_pass("the clock advances", std::time::Duration::from_millis(2));
        assert!(number(&session, now) > early);

        let basis = |scope: &str| PlanBasis { scope: scope.to_owned(), ..store.plan_basis().unwrap() };
        assert!(store.plans().get(&Shape::of(sum), &basis("")).is_some());
        assert!(store.plans().get(&Shape::of(sum), &basis("another user")).is_none());
    }

    #[test]
    fn cached_plans_use_the_materialized_views_that_their_literals_match() {
        let folder = tempfile::tempdir().unwrap();
        let store = Arc::new(Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap());
        let session = Session::new(store.clone());
        number(&session, "CREATE TABLE t AS SELECT x % 2 AS kind, x % 5 AS site FROM generate_series(1, 1000) g(x)");
        let sql = |kind: u32, site: u32| format!("SELECT count(*) FROM t WHERE kind = {kind} AND site = {site}");
        let uses_view = |kind: u32| {
            assert_eq!(number(&session, &sql(kind, 1)), 100);
            let plan = store.plans().get(&Shape::of(&sql(kind, 2)), &store.plan_basis().unwrap()).unwrap();
            let mut found = false;
            plan.root.walk(&mut |plan| {
                found |= matches!(&plan.node, stoa_plan::Node::Aggregate(own) if matches!(own.phase, stoa_plan::Phase::View(_)));
            });
            found
        };
        assert!(!uses_view(1));
        number(&session, "CREATE MATERIALIZED VIEW odd AS SELECT site, count(*) AS n FROM t WHERE kind = 1 GROUP BY site");
        assert_eq!([0, 1, 0, 1].map(uses_view), [false, true, false, true]);
        number(&session, "DROP MATERIALIZED VIEW odd");
        assert!(!uses_view(1));
    }

    #[test]
    fn changes_of_one_shape_share_a_plan() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
        let store: Arc<dyn Store> = Arc::new(store);
        let session = Session::new(store.clone());
        number(&session, "CREATE TABLE t (a INT PRIMARY KEY, n BIGINT, d DECIMAL(9,2), s TEXT)");
        number(&session, "INSERT INTO t SELECT x, x, 0, 'none' FROM generate_series(0, 9) g(x)");
        let plans =
            |sql: &str| store.plans().shapes.lock().peek(Shape::of_change(sql).under("PLANNED").key()).map_or(0, Vec::len);
        let update = "UPDATE t SET n = n + ?, d = ?, s = ? WHERE a = ?";
        let prepared = session.prepare(update).unwrap();
        let literal = |ty, value| stoa_plan::Literal { ty, value };
        for a in 0..5 {
            let int = |value| literal(stoa_plan::DataType::Int64, stoa_plan::Value::Int(value));
            let text = literal(stoa_plan::DataType::Utf8, stoa_plan::Value::Str(format!("s{a}")));
            let values = [int(a * 100), int(-a), text, int(a)];
            let none = &mut |_: Outcome| Ok::<(), Error>(());
            session.run_prepared(&prepared, &values, &CancelToken::default(), &Progress::default(), none).unwrap();
        }
        assert_eq!(plans(update), 1);
        assert_eq!(number(&session, "SELECT sum(n) FROM t"), 45 + 1000);
        assert_eq!(number(&session, "SELECT sum(d) FROM t"), -10);
        assert_eq!(number(&session, "SELECT count(*) FROM t WHERE s = 's' || a"), 5);
        number(&session, "UPDATE t SET n = n + 1, d = NULL, s = 'x' WHERE a = 9");
        assert_eq!(number(&session, "SELECT n FROM t WHERE s = 'x' AND d IS NULL"), 10);
        for a in 1..4 {
            number(&session, &format!("DELETE FROM t WHERE a = {a}"));
        }
        assert_eq!((plans("DELETE FROM t WHERE a = 0"), number(&session, "SELECT count(*) FROM t")), (1, 7));
    }

    #[test]
    fn texts_of_one_shape_share_a_plan_where_it_is_right_for_both() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
        let store: Arc<dyn Store> = Arc::new(store);
        let session = Session::new(store.clone());
        number(&session, "CREATE TABLE t (a INT PRIMARY KEY, s TEXT, d DECIMAL(9,2), day DATE)");
        number(&session, "INSERT INTO t SELECT x, 'n' || x, x / 2.0, DATE '2024-01-01' + x FROM generate_series(-50, 50) g(x)");
        let plans = |sql: &str| store.plans().shapes.lock().peek(Shape::of(sql).key()).map_or(0, Vec::len);
        // Text, its result, and how many plans there are for its shape then.
        let cases = [
            ("SELECT a + 1 FROM t WHERE a = 17", 18, 1),
            ("SELECT a + 1 FROM t WHERE a = 18", 19, 1),
            ("SELECT a + 1 FROM t WHERE a = '19'", 20, 1),
            ("SELECT a + 2 FROM t WHERE a = 17", 19, 2),
            ("SELECT count(*) FROM t WHERE a = 3000000000", 0, 1),
            ("SELECT count(*) FROM t WHERE a = 3", 1, 2),
            ("SELECT count(*) FROM t WHERE a = 4", 1, 2),
            ("SELECT count(*) FROM t WHERE a = 4.5", 0, 3),
            ("SELECT count(*) FROM t WHERE a > 40 OR a = -7 AND s = 'n-7'", 11, 1),
            ("SELECT count(*) FROM t WHERE a > 48 OR a = -8 AND s = 'n-8'", 3, 1),
            ("SELECT count(*) FROM t WHERE day >= DATE '2024-02-01' AND d < 20.5", 10, 1),
            ("SELECT count(*) FROM t WHERE day >= DATE '2024-02-10' AND d < 20.25", 1, 1),
            ("SELECT count(*) FROM t WHERE a BETWEEN 1 AND 5", 5, 1),
            ("SELECT count(*) FROM t WHERE a BETWEEN 1 AND 6", 6, 1),
            ("SELECT count(*) FROM t WHERE a = 1 OR a = 2 OR a = 99", 2, 1),
            ("SELECT count(*) FROM t WHERE a = 1 OR a = 2 OR a = 3", 3, 1),
            ("SELECT count(*) FROM t WHERE 1 = 1", 101, 1),
            ("SELECT count(*) FROM t WHERE 1 = 2", 0, 2),
            ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a + 1 WHERE x.a = 5", 1, 1),
            ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a + 1 WHERE x.a = 50", 0, 1),
            ("SELECT count(*) + (SELECT count(*) FROM t WHERE a = 3) AS n FROM t WHERE a = 3", 2, 1),
            ("SELECT count(*) + (SELECT count(*) FROM t WHERE a = 3) AS n FROM t WHERE a = 99", 1, 1),
            ("SELECT (SELECT count(*) FROM t WHERE a = 3) + (SELECT count(*) FROM t WHERE a = 3)", 2, 1),
            ("SELECT (SELECT count(*) FROM t WHERE a = 3) + (SELECT count(*) FROM t WHERE a = 99)", 1, 2),
            ("SELECT count(*) FROM t WHERE (a, s) > (48, 'a')", 3, 1),
            ("SELECT count(*) FROM t WHERE (a, s) > (49, 'a')", 2, 1),
            ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a WHERE (x.a, x.s) > (48, 'a')", 3, 1),
            ("SELECT count(*) FROM t x JOIN t y ON y.a = x.a WHERE (x.a, x.s) > (49, 'a')", 2, 2),
            ("SELECT a FROM t WHERE a > 5 ORDER BY a LIMIT 1", 6, 1),
            ("SELECT a FROM t WHERE a > 7 ORDER BY a LIMIT 1", 8, 1),
            ("SELECT greatest(5, 3) FROM t WHERE a = greatest(5, 3)", 5, 1),
            ("SELECT greatest(5, 3) FROM t WHERE a = greatest(2, 3)", 5, 2),
        ];
        for (sql, expected, count) in cases {
            for _ in 0..2 {
                assert_eq!((number(&session, sql), plans(sql)), (expected, count), "{sql}");
            }
        }
        number(&session, "ALTER TABLE t ADD COLUMN more INT");
        assert_eq!(number(&session, "SELECT a + 1 FROM t WHERE a = 20"), 21);
    }
}
