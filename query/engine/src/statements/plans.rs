//! A session's use of the plan cache.

#[cfg(test)]
mod differential_tests;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use stoa_plan::{Query, optimizer};
use stoa_sql::{Shape, Sharing, Zone};

use super::Queries;
use crate::context::variables::Effective;
use crate::plan_cache::{Kept, PlanBasis};
use crate::{Result, Store};

impl Queries {
    /// What kept plans hang on; `None`: the names of this session mean something else than those of others.
    pub(crate) fn plan_basis(&self) -> Option<PlanBasis> {
        self.plan_basis_in(self.store())
    }

    pub(super) fn plan_basis_in(&self, store: &dyn Store) -> Option<PlanBasis> {
        let has_own =
            self.names().temporary.is_used() || self.names().temporary_sources.is_some() || !self.names().files.is_empty();
        let Effective { zone, optimizer, native_types, .. } = self.cx().variables.effective();
        let has_settings = zone != Zone::UTC || optimizer != optimizer::Options::default();
        let mut basis =
            if has_own || has_settings || !self.transactions().has_default_modes() { None } else { store.plan_basis() }?;
        if native_types {
            basis.scope.push_str("\0native_types");
        }
        if self.keeps_result_types {
            basis.scope.push_str("\0keeps_result_types");
        }
        Some(basis)
    }

    /// As [`Plans::get`], unless a cluster has found significantly different statistics for one of its tables since.
    pub(crate) fn cached_plan(&self, shape: &Shape, basis: &PlanBasis) -> Option<Arc<Query>> {
        self.cached_query(shape, basis).map(|(plan, _)| plan)
    }

    /// The same with its cache entry.
    pub(super) fn cached_query(&self, shape: &Shape, basis: &PlanBasis) -> Option<(Arc<Query>, Arc<Kept>)> {
        let (kept, values) = self.store().plans().find(shape, shape.literals(), basis)?;
        if let Some(cluster) = self.store().cluster()
            && kept.plan.scans().iter().any(|scan| cluster.statistics_changed(&scan.table) > Some(kept.began))
        {
            kept.stale.store(true, Ordering::Relaxed);
            return None;
        }
        self.transactions().locks().can_read_now(self.store(), &kept.plan).then(|| (kept.with_values(&values), kept))
    }

    /// The plan of a part of a statement, kept under a text that has all that it depends on. `bind` also gives whether it is the same whenever
    /// it is bound.
    pub(crate) fn kept_plan(&self, text: &str, bind: impl FnOnce() -> Result<(Query, bool)>) -> Result<Arc<Query>> {
        let (basis, shape) = (self.plan_basis(), Shape::of(text).under("PART"));
        if let Some(plan) = basis.as_ref().and_then(|basis| self.cached_plan(&shape, basis)) {
            return Ok(plan);
        }
        let began = Instant::now();
        let (bound, timeless) = bind()?;
        let plan = Arc::new(self.physical(bound)?);
        if let (true, Some(basis)) = (timeless, basis) {
            self.store().plans().put(&shape, Sharing::only(&shape), basis, began, plan.clone());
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
    use crate::{Embedded, Error, Outcome, Session, Store};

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
