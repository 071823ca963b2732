//! Write operators that run on the leaves.
//!
//! The operator replaces the gather at the root of its input. It routes each row by the table's definition after it has computed
//! defaults and generated columns, so the plan needs no shuffle, and a row that is on the right leaf does not move.

use super::WriteKind;
use crate::cost::COSTS;
use crate::distribute::{runs_per_partition, sorted_below};
use crate::{BinaryOp, ExchangeKind, Expr, Node, Query, Scan};

/// A statement whose rows go from the fragments that produce them to the partitions that store them.
#[derive(Clone, Debug, PartialEq)]
pub struct DistributedWrite {
    /// A sharded table.
    pub table: String,
    /// What the leaves do with the rows.
    pub operator: LeafOperator,
    /// The [`leaf_input`] of each step, or a single one whose first column names the step of each row. All of them read the table as it
    /// was before the statement.
    pub inputs: Vec<Query>,
    /// Only partitions that the inputs read can change.
    pub in_place: bool,
}

/// The part of a [`DistributedWrite`] that every leaf receives.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LeafOperator {
    /// One step, or one for each clause of a MERGE.
    pub steps: Vec<WriteStep>,
    /// Changing a row twice is an error, as in MERGE.
    pub affects_once: bool,
    /// Compares updated rows with their old values, for MySQL's count of affected rows.
    pub counts_unchanged: bool,
    /// Inserted rows may go straight to segments.
    pub bulk: bool,
    /// The columns whose input is a call of `nextval`. They are filled like auto-increment columns, and listed after them.
    pub nextval: Vec<u32>,
    /// The columns that RETURNING reads, of the deleted rows if all steps delete, and otherwise of the new ones.
    pub returned: Vec<u32>,
}

/// What happens to the rows of one input.
#[derive(Clone, Debug, PartialEq)]
pub struct WriteStep {
    /// What the rows mean. Those of an UPDATE with joins need no order here.
    pub kind: WriteKind,
    /// Completes and checks new rows.
    pub rules: Option<RowRules>,
    /// The SET list of an upsert, and the rules for its results.
    pub assignments: Option<(Query, Option<RowRules>)>,
    /// For an insert or upsert, the rule of each auto-increment column.
    pub ids: Vec<IdRule>,
}

/// When an auto-increment column gets a generated value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdRule {
    /// The statement omits the column.
    Always,
    /// In place of NULL.
    IfNull,
    /// In place of NULL or 0.
    IfNullOrZero,
}

impl LeafOperator {
    /// Whether it may need values of a sequence.
    #[must_use]
    pub fn needs_ids(&self) -> bool {
        !self.nextval.is_empty() || self.steps.iter().any(|step| !step.ids.is_empty())
    }

    /// Whether it writes no new rows.
    #[must_use]
    pub fn only_deletes(&self) -> bool {
        self.steps.iter().all(|step| step.kind == WriteKind::Delete)
    }
}

/// The computed defaults, generated columns and CHECK constraints of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct RowRules {
    /// The columns whose input is ignored.
    pub omitted: Vec<u32>,
    /// Maps a row number and a row to the same, followed by a violation flag for each constraint.
    pub program: Query,
    /// The constraints, as errors show them.
    pub conditions: Vec<String>,
}

/// The input of a write operator on the leaves: a query whose root is a gather. `None` if the coordinator computes or orders the rows.
/// `ignores_order` drops a final sort.
#[must_use]
pub fn leaf_input(query: &Query, ignores_order: bool) -> Option<Query> {
    let (gather, fragment) = match &query.root.node {
        Node::Exchange { input, kind: ExchangeKind::Gather } => (&query.root, &**input),
        Node::Sort { input, keys, fetch: None, skip: 0 } if ignores_order => {
            (&**input, *sorted_below(input, keys)?.inputs().first()?)
        }
        _ => return None,
    };
    (runs_per_partition(fragment) && !query.uses_sequences()).then(|| {
        let node = Node::Exchange { input: Box::new(fragment.clone()), kind: ExchangeKind::Gather };
        let root = crate::Plan { id: gather.id, rows: gather.rows, node };
        Query { subplans: query.subplans.clone(), root, output: query.output.clone() }
    })
}

/// Whether a query looks up a few rows, which the coordinator writes in fewer calls. A low estimate alone is not enough, because the
/// statistics of a table lag behind a load.
#[must_use]
pub fn is_point_write(input: &Query) -> bool {
    let is_lookup = |scan: &Scan| scan.reference || scan.filters.iter().any(is_equality);
    input.root.rows <= COSTS.max_gathered_write && input.scans().into_iter().all(is_lookup)
}

fn is_equality(filter: &Expr) -> bool {
    match filter {
        Expr::Binary { op: BinaryOp::Eq, left, right, .. } => left.columns().is_empty() || right.columns().is_empty(),
        Expr::InList { negated, .. } => !negated,
        _ => false,
    }
}
