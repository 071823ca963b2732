//! Conjuncts that combine several tests, evaluated on encoded data: OR, NOT, short NOT IN lists and comparisons of two columns.
//!
//! Negations are pushed to the leaves, so NULL can count as false everywhere. Such a conjunct is also part of the residual, which
//! evaluates it for the segments whose encodings do not suit.

use stoa_columnstore::encoding::{PairFilter, Relation};
use stoa_columnstore::{Encoding, FilterCounters, Predicate, PreparedFilter, Result, Segment, Table};
use stoa_plan::{BinaryOp, DataType, Expr, Scan, ScanColumn, UnaryOp};

use super::piece::Pins;
use super::{Paths, ScanInput, only_column};
use crate::context::fast_paths::FastPath;
use crate::expression::{in_sql_order, native_predicate};

/// Each leaf is a pass over its column, so decoding once is faster for larger trees.
const MAX_NODES: usize = 24;
/// The longest NOT IN list.
const MAX_EXCLUDED: usize = 8;

/// A condition on stored columns, which are given by their ordinals.
pub(super) enum Tree<L, P> {
    All(Vec<Self>),
    Any(Vec<Self>),
    Leaf(usize, Box<L>),
    Pair([usize; 2], P),
}

/// A predicate, and whether its column holds strings.
pub(super) type Leaf = (Predicate, bool);
pub(super) type Compound = Tree<Leaf, Relation>;
/// The same in the terms of a segment.
pub(super) type PreparedCompound = Tree<PreparedFilter, PairFilter>;

struct Builder<'a> {
    scan: &'a Scan,
    input: &'a ScanInput<'a>,
    paths: &'a Paths,
    nodes: usize,
}

impl<'a> Builder<'a> {
    fn column(&self, expr: &Expr) -> Option<&'a ScanColumn> {
        only_column(self.scan, expr).filter(|column| self.paths.get(column.ordinal as usize).is_none())
    }

    fn leaf(&self, expr: &Expr) -> Option<Compound> {
        let column = self.column(expr)?;
        // The residual reports an error.
        let predicate = native_predicate(expr, column, self.input.parameters, self.input.settings).ok()??;
        Some(Tree::Leaf(column.ordinal as usize, Box::new((predicate, holds_strings(column)))))
    }

    fn tree(&mut self, expr: &Expr, negated: bool) -> Option<Compound> {
        self.nodes = self.nodes.checked_sub(1)?;
        if !negated && let Some(leaf) = self.leaf(expr) {
            return Some(leaf);
        }
        match expr {
            Expr::Unary { op: UnaryOp::Not, input } => self.tree(input, !negated),
            Expr::Binary { op: op @ (BinaryOp::And | BinaryOp::Or), left, right, .. } => {
                let both = vec![self.tree(left, negated)?, self.tree(right, negated)?];
                Some(if (*op == BinaryOp::And) == negated { Tree::Any(both) } else { Tree::All(both) })
            }
            Expr::Binary { op, left, right, .. } if negated => self.tree(&comparison(opposite(*op)?, left, right), false),
            Expr::Binary { op, left, right, .. } => self.pair(*op, left, right),
            Expr::InList { input, list, negated: own } if *own != negated && (1..=MAX_EXCLUDED).contains(&list.len()) => {
                let excluded = list.iter().map(|item| self.tree(&comparison(BinaryOp::NotEq, input, item), false));
                excluded.collect::<Option<_>>().map(Tree::All)
            }
            _ => None,
        }
    }

    fn pair(&self, op: BinaryOp, left: &Expr, right: &Expr) -> Option<Compound> {
        if !matches!((left, right), (Expr::Column(_, a), Expr::Column(_, b)) if a == b) {
            return None;
        }
        let (left, right) = (self.column(left)?.ordinal as usize, self.column(right)?.ordinal as usize);
        Some(match op {
            BinaryOp::Eq => Tree::Pair([left, right], Relation::Equal),
            BinaryOp::NotEq => Tree::Pair([left, right], Relation::NotEqual),
            BinaryOp::Gt => Tree::Pair([left, right], Relation::Greater),
            BinaryOp::GtEq => Tree::Pair([left, right], Relation::AtLeast),
            BinaryOp::Lt => Tree::Pair([right, left], Relation::Greater),
            BinaryOp::LtEq => Tree::Pair([right, left], Relation::AtLeast),
            _ => return None,
        })
    }
}

fn holds_strings(column: &ScanColumn) -> bool {
    matches!(column.field.ty, DataType::Utf8 | DataType::Binary)
}

/// Whether a condition on only this column is faster as one expression, evaluated once per string, run or dictionary entry.
fn prefers_one_pass(table: &Table, column: &ScanColumn) -> bool {
    let largest = table.segments().max_by_key(|segment| segment.rows());
    let encoding = largest.map(|segment| segment.encoding(column.ordinal as usize));
    holds_strings(column) || matches!(encoding, Some(Ok(Encoding::Dictionary | Encoding::RunLength)))
}

fn comparison(op: BinaryOp, left: &Expr, right: &Expr) -> Expr {
    Expr::Binary { op, left: Box::new(left.clone()), right: Box::new(right.clone()), ty: DataType::Bool }
}

fn opposite(op: BinaryOp) -> Option<BinaryOp> {
    Some(match op {
        BinaryOp::Eq => BinaryOp::NotEq,
        BinaryOp::NotEq => BinaryOp::Eq,
        BinaryOp::Lt => BinaryOp::GtEq,
        BinaryOp::LtEq => BinaryOp::Gt,
        BinaryOp::Gt => BinaryOp::LtEq,
        BinaryOp::GtEq => BinaryOp::Lt,
        _ => return None,
    })
}

impl Compound {
    /// The tree of a conjunct that is not a single predicate.
    pub fn new(filter: &Expr, scan: &Scan, input: &ScanInput<'_>, paths: &Paths) -> Option<Compound> {
        let is_list = matches!(filter, Expr::InList { negated: false, .. });
        if is_list || input.selective || input.may_fail(filter) {
            return None;
        }
        let mut builder = Builder { scan, input, paths, nodes: MAX_NODES };
        let tree = builder.tree(filter, false).filter(|tree| !matches!(tree, Tree::Leaf(..)))?;
        let pays = builder.column(filter).is_none_or(|column| !prefers_one_pass(&input.table, column));
        (pays && input.settings.uses(FastPath::CompoundPredicates)).then_some(tree)
    }

    /// Declines if a test would have to decode its columns.
    pub fn prepare(&self, segment: &Segment) -> Result<Option<PreparedCompound>> {
        let each = |parts: &[Compound]| parts.iter().map(|part| part.prepare(segment)).collect::<Result<Option<Vec<_>>>>();
        Ok(match self {
            Tree::All(parts) => each(parts)?.map(Tree::All),
            Tree::Any(parts) => each(parts)?.map(Tree::Any),
            Tree::Leaf(ordinal, leaf) => {
                let (column, (predicate, is_text)) = (segment.pin(*ordinal)?, &**leaf);
                let suits = !is_text || matches!(column.encoded().encoding(), Encoding::Dictionary | Encoding::Constant);
                suits.then(|| Tree::Leaf(*ordinal, Box::new(column.prepare(&in_sql_order(predicate, column.zone())))))
            }
            Tree::Pair([left, right], relation) => {
                let columns = [segment.pin(*left)?, segment.pin(*right)?];
                PairFilter::new(*relation, [columns[0].encoded(), columns[1].encoded()])
                    .map(|filter| Tree::Pair([*left, *right], filter))
            }
        })
    }
}

impl PreparedCompound {
    /// Clears the bits of the rows for which the condition is not true.
    pub fn apply(&self, segment: &Segment, pins: &Pins, first_row: usize, rows: usize, mask: &mut [u64]) -> Result<()> {
        match self {
            Tree::All(parts) => parts.iter().try_for_each(|part| part.apply(segment, pins, first_row, rows, mask)),
            Tree::Any(parts) => {
                let (mut failed, mut passed) = (mask.to_vec(), Vec::new());
                for part in parts {
                    passed.clone_from(&failed);
                    part.apply(segment, pins, first_row, rows, &mut passed)?;
                    remove(&mut failed, &passed);
                }
                remove(mask, &failed);
                Ok(())
            }
            Tree::Leaf(ordinal, filter) => {
                // A block that one leaf skips is not skipped by the scan.
                pins.column(segment, *ordinal)?.filter_prepared(filter, first_row, rows, mask, &mut FilterCounters::default())
            }
            Tree::Pair([left, right], filter) => {
                let (left, right) = (pins.column(segment, *left)?, pins.column(segment, *right)?);
                filter.apply([left.encoded(), right.encoded()], first_row, rows, mask)
            }
        }
    }
}

fn remove(mask: &mut [u64], rows: &[u64]) {
    stoa_kernels::elementwise::update_by(mask, rows, |word, removed| word & !removed);
}
