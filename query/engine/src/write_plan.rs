//! A compiled statement that changes a table. It is immutable, and sessions may share it.
//!
//! ```text
//! source ─▶ assignment cast ─▶ ids, defaults, generated columns ─▶ constraints ─▶ sink ─▶ RETURNING
//! ```
//!
//! `writes::compile` makes it, and `writes::run` and `writes::stream` run it. All its queries take the same parameter values.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use stoa_columnstore::TableDef;
use stoa_exec::internal::PreparedQuery;
use stoa_exec::write::internal::{RowMap, WriteProgram};
use stoa_plan::Query;
use stoa_plan::write::DistributedWrite;
use stoa_sql::OnDuplicate;
use stoa_sql::internal::LiteralRows;

use crate::plan_cache::Adaptable;
use crate::store::small_write::SmallPlan;

/// See the module.
pub(crate) struct WritePlan {
    pub verb: Verb,
    /// The input of the operator when it runs in the session.
    pub source: Source,
    /// Present if the source is a query that may change its plan.
    pub adaptable: Option<Arc<Adaptable>>,
    /// The stages from the assignment cast to the sink.
    pub program: Arc<WriteProgram>,
    /// The JSON columns whose values the plan has validated when they reach the sink.
    pub valid_json: Vec<usize>,
    pub returning: Option<Returning>,
    pub placement: Placement,
    /// Tried before the placement, if leaves can run the plan in one call.
    pub small: Option<SmallPlan>,
    /// It changes no entry of a global key.
    pub keeps_entries: bool,
    /// Present if the plan could write rows that row policies hide from the session. It then runs in the session.
    pub row_check: Option<RowCheck>,
}

/// The row policies of the session, as a constraint.
pub(crate) struct RowCheck {
    pub test: RowTest,
    /// The ordinals of the columns that it reads.
    pub read: Vec<u32>,
    /// The plan replaces or updates the rows that have its keys, so those must pass too.
    pub changes_conflicts: bool,
}

/// A result of [`stoa_sql::internal::bind_row_check`].
pub(crate) enum RowTest {
    /// It only filters its rows.
    Program(RowMap),
    /// It has subqueries, and is optimized once its rows are known.
    Query(Query),
}

/// The statement, which decides how its counts are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Insert(OnDuplicate),
    Update,
    Delete,
    Merge,
}

/// Where the rows come from.
pub(crate) enum Source {
    /// A distributed query, which reads the table as it was before the statement.
    Query(Box<PreparedQuery<'static>>),
    /// A VALUES list of literals. Each execution brings its rows, which this decodes.
    Literals(LiteralRows),
    /// Batches in the types of the table.
    Stream,
    /// A MERGE whose clauses all do nothing.
    Empty,
}

/// A compiled RETURNING clause.
pub(crate) struct Returning {
    /// Reads the columns of the table.
    pub rows: RowMap,
    /// Of its result, with all columns nullable.
    pub schema: SchemaRef,
}

/// Where the operator runs.
pub(crate) enum Placement {
    /// On the session's transaction. On a coordinator, that sends the rows to the leaves.
    Session,
    /// At the end of the fragments that produce the rows. The session takes over if a partition is offline.
    Leaves(Box<LeafPlan>),
}

/// A plan in the form that leaves receive.
#[derive(Clone)]
pub(crate) struct LeafPlan {
    pub write: DistributedWrite,
    /// The sequence of each column in [`stoa_plan::write::LeafOperator::nextval`].
    pub sequences: Vec<String>,
    /// An INSERT supplies values for a generated column.
    pub writes_generated: bool,
}

impl WritePlan {
    /// The table, as the plan was compiled for it.
    pub fn def(&self) -> &Arc<TableDef> {
        self.program.def()
    }

    /// Its source query, rules, SET list, RETURNING and row check, followed by their copies for the leaves.
    pub fn queries(&self) -> Vec<&Query> {
        let source = if let Source::Query(query) = &self.source { Some(query.plan()) } else { None };
        let returning = self.returning.iter().map(|returning| returning.rows.query());
        let mut all = Vec::from_iter(source.into_iter().chain(self.program.queries().chain(returning).map(|query| &**query)));
        all.extend(self.row_check.iter().map(|check| match &check.test {
            RowTest::Program(program) => &**program.query(),
            RowTest::Query(query) => query,
        }));
        if let Placement::Leaves(leaves) = &self.placement {
            all.extend(&leaves.write.inputs);
            for step in &leaves.write.operator.steps {
                let rules = step.rules.iter().chain(step.assignments.iter().flat_map(|(_, rules)| rules));
                all.extend(rules.map(|rules| &rules.program).chain(step.assignments.iter().map(|(query, _)| query)));
            }
        }
        all
    }
}

const _: () = {
    const fn is_shareable<T: Send + Sync>() {}
    is_shareable::<WritePlan>();
};
