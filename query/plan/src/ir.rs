//! The nodes of a plan.
//!
//! One tree serves all stages. The front end emits the logical nodes; the optimizer fills the physical fields (build side, run-time
//! filters, estimates); [`crate::distribute`] adds [`Node::Exchange`] and splits aggregates into [`Phase`]s.

mod join;
mod scan;

use crate::{AggregateCall, DataType, Expr, Generate, Window};

pub use crate::codec::scan_source::{EXTERNAL, ON_LEAVES};
pub use join::{Join, JoinKind, Side};
pub use scan::{ROW_ADDRESS, Scan, ScanColumn, ScanSource};

/// Names a column within one [`Query`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ColumnId(pub u32);

/// Names the result of a scalar [`Subplan`] in expressions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ParameterId(pub u32);

/// Names a run-time filter within one [`Query`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FilterId(pub u32);

/// Names a node within one [`Query`]; profiles refer to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct NodeId(pub u32);

/// An output column of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// Its identity.
    pub id: ColumnId,
    /// Its name, for people.
    pub name: String,
    /// Its type.
    pub ty: DataType,
    /// Whether it may hold NULLs.
    pub nullable: bool,
}

/// A whole query: subplans that run first, in order, then the root.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// Run before the root, in this order; each may use the ones before it.
    pub subplans: Vec<Subplan>,
    /// The plan whose rows are the result.
    pub root: Plan,
    /// Names and order of the result's columns: ids of the root's fields.
    pub output: Vec<Field>,
}

/// A plan that runs before the root.
#[derive(Clone, Debug, PartialEq)]
pub struct Subplan {
    /// How its rows are used.
    pub kind: SubplanKind,
    /// The plan.
    pub plan: Plan,
}

/// How the rows of a [`Subplan`] are used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubplanKind {
    /// A scalar subquery: one column; no row gives NULL, more than one row is a user error.
    Scalar(ParameterId),
    /// A common table expression used more than once: its rows are kept and read by [`Node::SubplanScan`] with this number.
    Shared(u32),
    /// Rows that other fragments sent here under this number, read as those of a shared subplan. The plan only names their columns.
    Received(u32),
    /// The keys of a run-time filter that another fragment published. The plan only names their column.
    Filter(FilterId),
}

/// A node of the plan with its estimate.
#[derive(Debug, PartialEq)]
pub struct Plan {
    /// Unique within the query once the optimizer has numbered it; 0 before.
    pub id: NodeId,
    /// Estimated output rows; 0 before optimization.
    pub rows: f64,
    /// What it does.
    pub node: Node,
}

impl Clone for Plan {
    fn clone(&self) -> Plan {
        Plan { id: self.id, rows: self.rows, node: crate::stack::recurse(|| self.node.clone()) }
    }
}

/// What a plan node does.
#[derive(Clone, Debug, PartialEq)]
pub enum Node {
    /// Reads a table.
    Scan(Scan),
    /// Literal rows.
    Values(Values),
    /// Reads the rows of a shared subplan.
    SubplanScan(SubplanScan),
    /// Keeps the rows for which `predicate` is true.
    Filter {
        /// Input.
        input: Box<Plan>,
        /// Boolean expression.
        predicate: Expr,
    },
    /// Computes expressions; outputs exactly these.
    Project {
        /// Input.
        input: Box<Plan>,
        /// New columns. An expression that is a bare column may keep its id.
        exprs: Vec<(Field, Expr)>,
    },
    /// Joins two inputs.
    Join(Box<Join>),
    /// Groups and aggregates.
    Aggregate(Box<Aggregate>),
    /// Sorts, optionally keeping only the first rows (top-k).
    Sort {
        /// Input.
        input: Box<Plan>,
        /// Keys, most significant first.
        keys: Vec<SortKey>,
        /// Rows to keep after `skip`; all if absent.
        fetch: Option<u64>,
        /// Rows to drop first.
        skip: u64,
    },
    /// Skips and limits.
    Limit {
        /// Input.
        input: Box<Plan>,
        /// Rows to keep after `skip`; all if absent.
        fetch: Option<u64>,
        /// Rows to drop first.
        skip: u64,
    },
    /// All rows of all inputs. Column `i` of each input becomes output column `i`.
    Union {
        /// Inputs; each lists the ids of its columns in output order.
        inputs: Vec<(Plan, Vec<ColumnId>)>,
        /// Output columns.
        fields: Vec<Field>,
    },
    /// A recursive query.
    Recursive(Box<Recursive>),
    /// Every row `times` times, a BIGINT; not at all where that is NULL or below 1.
    Repeat {
        /// Input.
        input: Box<Plan>,
        /// How often.
        times: Expr,
    },
    /// A set-returning function for each row of its input.
    Generate(Box<Generate>),
    /// Window functions.
    Window(Box<Window>),
    /// Moves rows between the fragments below and above it.
    Exchange {
        /// The fragment below: it runs once a partition.
        input: Box<Plan>,
        /// Where its rows go.
        kind: ExchangeKind,
    },
    /// Joins each left row with the nearest right row among those that match; with any one of them if several are equally near.
    ///
    /// The kind is inner or left, and the right side is built. The residual is `left value op right value` with `<`, `<=`, `>` or `>=`, and
    /// defines which row is nearest. Needs feature level 2.
    AsofJoin(Box<Join>),
}

/// Literal rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Values {
    /// Columns.
    pub fields: Vec<Field>,
    /// Rows of constant expressions (no columns).
    pub rows: Vec<Vec<Expr>>,
}

/// Reads a shared subplan.
#[derive(Clone, Debug, PartialEq)]
pub struct SubplanScan {
    /// The number in [`SubplanKind::Shared`].
    pub subplan: u32,
    /// Output columns, with the id each has inside the subplan.
    pub columns: Vec<(ColumnId, Field)>,
}

/// A recursive query: the rows of the seed, then what the step makes of these, then what it makes of those, until that is nothing.
/// It runs in the merging fragment.
#[derive(Clone, Debug, PartialEq)]
pub struct Recursive {
    /// The first rows, with the ids of their columns in output order.
    pub seed: (Plan, Vec<ColumnId>),
    /// Makes rows of those of the round before, which [`Node::SubplanScan`] reads.
    pub step: (Plan, Vec<ColumnId>),
    /// The number of those for [`Node::SubplanScan`]. No shared subplan has it.
    pub number: u32,
    /// Output columns.
    pub fields: Vec<Field>,
    /// `UNION`: a row that has been there is left out.
    pub distinct: bool,
}

/// Groups and aggregates. Output columns: the keys, the grouping id if any, then the aggregates (in [`Phase::Partial`]: the keys
/// and one opaque `Binary` state column per aggregate, in memory an executor may keep better forms).
#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    /// Input.
    pub input: Plan,
    /// Group keys; none: one group, also over no rows.
    pub keys: Vec<(Field, Expr)>,
    /// `GROUPING SETS`: each set lists the keys that it keeps, by index; the others are NULL. Empty: one set of all keys.
    pub grouping_sets: Vec<Vec<u32>>,
    /// With grouping sets: the output column (`UInt32`) whose bit `n - 1 - i` is set where key `i` of `n` is rolled up.
    pub grouping_id: Option<Field>,
    /// Aggregates.
    pub calls: Vec<(Field, AggregateCall)>,
    /// Which step this is.
    pub phase: Phase,
}

/// The steps of an aggregation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// Input rows to final values, in one node.
    Single,
    /// As `Single`, below another aggregation that puts together what it gives: a group may come several times, so that each fragment
    /// groups its own rows. [`crate::distribute`] makes `Single` of those of the optimizer. In a distributed plan it is below a shuffle,
    /// and may hand on rows as groups of their own ([`AggregateCall::of_one_row`]).
    Local,
    /// As `Single`, with perhaps far fewer groups than estimated. Where [`crate::distribute`] would shuffle its rows, it puts a `Local`
    /// one below the shuffle.
    Unsure,
    /// Input rows to states; runs in a fragment.
    Partial,
    /// States to final values; the input is an [`ExchangeKind::Gather`] over a `Partial` with the same keys and calls.
    Final,
    /// As `Local`, directly over a scan, and the executor may read the states of the materialized view with this id instead of rows.
    /// A group may come several times even within one partition.
    View(u64),
}

/// A sort key.
#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    /// What to sort by.
    pub expr: Expr,
    /// `DESC`.
    pub descending: bool,
    /// `NULLS FIRST`.
    pub nulls_first: bool,
}

/// Where the rows of a fragment go.
#[derive(Clone, Debug, PartialEq)]
pub enum ExchangeKind {
    /// To the one merging fragment above.
    Gather,
    /// Whole, to every partition's fragment above.
    Broadcast,
    /// By hash of the expressions to the partitions' fragments above.
    Shuffle(Vec<Expr>),
    /// A shuffle of a join input that leaves some rows where they are. The join's other input is shuffled too.
    SkewedShuffle(Vec<Expr>, Skew),
}

/// The rows that stay on their leaf in an [`ExchangeKind::SkewedShuffle`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Skew {
    /// Rows with a NULL key, which match nothing.
    pub nulls: bool,
    /// Rows with a key that their leaf finds to be frequent. At least one row of each key is still shuffled.
    pub frequent: bool,
}

impl ExchangeKind {
    /// The keys of either kind of shuffle.
    #[must_use]
    pub fn shuffle_keys(&self) -> Option<&[Expr]> {
        match self {
            ExchangeKind::Shuffle(keys) | ExchangeKind::SkewedShuffle(keys, _) => Some(keys),
            ExchangeKind::Gather | ExchangeKind::Broadcast => None,
        }
    }
}

impl Plan {
    /// A node without number and estimate.
    #[must_use]
    pub fn new(node: Node) -> Plan {
        Plan { id: NodeId::default(), rows: 0.0, node }
    }

    /// A plan without rows or columns.
    #[must_use]
    pub fn empty() -> Plan {
        Plan::new(Node::Values(Values { fields: vec![], rows: vec![] }))
    }

    /// Takes the plan out of its place and leaves an empty one.
    #[must_use]
    pub fn take(&mut self) -> Plan {
        std::mem::replace(self, Plan::empty())
    }

    /// The inputs, left to right.
    #[must_use]
    pub fn inputs(&self) -> Vec<&Plan> {
        match &self.node {
            Node::Scan(_) | Node::Values(_) | Node::SubplanScan(_) => vec![],
            Node::Filter { input, .. }
            | Node::Project { input, .. }
            | Node::Sort { input, .. }
            | Node::Limit { input, .. }
            | Node::Repeat { input, .. }
            | Node::Exchange { input, .. } => vec![input],
            Node::Window(window) => vec![&window.input],
            Node::Join(join) | Node::AsofJoin(join) => vec![&join.left, &join.right],
            Node::Generate(generate) => vec![&generate.input],
            Node::Recursive(recursive) => vec![&recursive.seed.0, &recursive.step.0],
            Node::Aggregate(aggregate) => vec![&aggregate.input],
            Node::Union { inputs, .. } => inputs.iter().map(|(plan, _)| plan).collect(),
        }
    }

    /// The inputs, left to right, mutable.
    pub fn inputs_mut(&mut self) -> Vec<&mut Plan> {
        match &mut self.node {
            Node::Scan(_) | Node::Values(_) | Node::SubplanScan(_) => vec![],
            Node::Filter { input, .. }
            | Node::Project { input, .. }
            | Node::Sort { input, .. }
            | Node::Limit { input, .. }
            | Node::Repeat { input, .. }
            | Node::Exchange { input, .. } => vec![input],
            Node::Window(window) => vec![&mut window.input],
            Node::Join(join) | Node::AsofJoin(join) => vec![&mut join.left, &mut join.right],
            Node::Generate(generate) => vec![&mut generate.input],
            Node::Recursive(recursive) => vec![&mut recursive.seed.0, &mut recursive.step.0],
            Node::Aggregate(aggregate) => vec![&mut aggregate.input],
            Node::Union { inputs, .. } => inputs.iter_mut().map(|(plan, _)| plan).collect(),
        }
    }

    /// The output columns, in order.
    #[must_use]
    pub fn fields(&self) -> Vec<Field> {
        crate::stack::recurse(|| self.output_fields())
    }

    fn output_fields(&self) -> Vec<Field> {
        match &self.node {
            Node::Scan(scan) => scan.columns.iter().map(|c| c.field.clone()).collect(),
            Node::Values(values) => values.fields.clone(),
            Node::SubplanScan(scan) => scan.columns.iter().map(|(_, f)| f.clone()).collect(),
            Node::Filter { input, .. }
            | Node::Sort { input, .. }
            | Node::Limit { input, .. }
            | Node::Repeat { input, .. }
            | Node::Exchange { input, .. } => input.fields(),
            Node::Project { exprs, .. } => exprs.iter().map(|(f, _)| f.clone()).collect(),
            Node::Join(join) | Node::AsofJoin(join) => join.fields(),
            Node::Generate(generate) => generate.input.fields().into_iter().chain(generate.defines().cloned()).collect(),
            Node::Aggregate(aggregate) => aggregate.fields(),
            Node::Recursive(recursive) => recursive.fields.clone(),
            Node::Union { fields, .. } => fields.clone(),
            Node::Window(window) => window.fields(),
        }
    }
}

impl Aggregate {
    /// The output columns, in order.
    #[must_use]
    pub fn fields(&self) -> Vec<Field> {
        let mut fields: Vec<Field> = self.keys.iter().map(|(f, _)| f.clone()).collect();
        if !self.grouping_sets.is_empty() {
            fields.iter_mut().for_each(|f| f.nullable = true);
        }
        fields.extend(self.grouping_id.clone());
        for (field, _) in &self.calls {
            let mut field = field.clone();
            if self.phase == Phase::Partial {
                field.ty = DataType::Binary;
            }
            fields.push(field);
        }
        fields
    }
}
