//! The join node, its kinds and its output columns.

use super::{Field, FilterId, Plan};
use crate::{BinaryOp, Expr};

/// Joins `left` and `right`.
///
/// Output columns: all of both sides, in the order left, right; for semi and anti joins those of the left (right) side only; for
/// mark joins those of the left side and the mark.
#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    /// Kind, as seen from the left.
    pub kind: JoinKind,
    /// Left input.
    pub left: Plan,
    /// Right input.
    pub right: Plan,
    /// Equalities `left expression = right expression`; of one type each.
    pub on: Vec<(Expr, Expr)>,
    /// Whether NULL equals NULL in `on` (INTERSECT, EXCEPT, IS NOT DISTINCT FROM).
    pub null_equals_null: bool,
    /// What else must hold for a pair; over columns of both sides.
    pub residual: Option<Expr>,
    /// Which side is built into a table; the other probes it. The optimizer chooses.
    pub build: Side,
    /// Run-time filters over the build side's keys that are published when the build is complete: filter and index into `on`.
    pub publishes: Vec<(FilterId, u32)>,
}

/// The kinds of join.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinKind {
    /// Matching pairs.
    Inner,
    /// Pairs, and left rows without a match.
    Left,
    /// Pairs, and right rows without a match.
    Right,
    /// Pairs, and rows of either side without a match.
    Full,
    /// Left rows with a match.
    LeftSemi,
    /// Left rows without a match.
    LeftAnti,
    /// Right rows with a match.
    RightSemi,
    /// Right rows without a match.
    RightAnti,
    /// Every left row with a boolean: whether it has a match (`IN`, `EXISTS` under `OR`). NULL where SQL's `IN` is NULL.
    LeftMark(Field),
}

impl JoinKind {
    /// The side that is only searched for a match: none of its columns is in the output.
    pub(crate) fn searched(&self) -> Option<Side> {
        match self {
            JoinKind::LeftSemi | JoinKind::LeftAnti | JoinKind::LeftMark(_) => Some(Side::Right),
            JoinKind::RightSemi | JoinKind::RightAnti => Some(Side::Left),
            JoinKind::Inner | JoinKind::Left | JoinKind::Right | JoinKind::Full => None,
        }
    }

    /// Whether the columns of a side are NULL where a row of the other one has no match.
    pub(crate) fn pads(&self, side: Side) -> bool {
        matches!((self, side), (JoinKind::Full, _) | (JoinKind::Left, Side::Right) | (JoinKind::Right, Side::Left))
    }
}

/// One side of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The left input.
    Left,
    /// The right input.
    Right,
}

impl Side {
    /// The side that this one is joined with.
    #[must_use]
    pub fn other(self) -> Side {
        match self {
            Side::Left => Side::Right,
            Side::Right => Side::Left,
        }
    }
}

impl Join {
    /// The collation of the runtime filter over an equality, which then has collation keys instead of values. That needs feature level 2.
    #[doc(hidden)]
    #[must_use]
    pub fn filter_collation(&self, equality: u32) -> Option<crate::Collation> {
        self.keys(self.build.other()).nth(equality as usize)?.as_collation_key().map(|(_, collation)| collation)
    }

    /// The residual of an ASOF join: the left value, the operator and the right value.
    #[doc(hidden)]
    #[must_use]
    pub fn asof_order(&self) -> Option<(&Expr, BinaryOp, &Expr)> {
        use BinaryOp::{Gt, GtEq, Lt, LtEq};
        let Expr::Binary { op: op @ (Lt | LtEq | Gt | GtEq), left, right, .. } = self.residual.as_ref()? else { return None };
        Some((left, *op, right))
    }

    /// One of its inputs.
    #[must_use]
    pub fn side(&self, side: Side) -> &Plan {
        if side == Side::Left { &self.left } else { &self.right }
    }

    /// The expressions of one side in its equalities.
    pub(crate) fn keys(&self, side: Side) -> impl Iterator<Item = &Expr> {
        self.on.iter().map(move |(left, right)| if side == Side::Left { left } else { right })
    }

    /// One of its inputs, mutable.
    pub fn side_mut(&mut self, side: Side) -> &mut Plan {
        if side == Side::Left { &mut self.left } else { &mut self.right }
    }

    /// The output columns, in order.
    #[must_use]
    pub fn fields(&self) -> Vec<Field> {
        let nullable = |mut fields: Vec<Field>, yes: bool| {
            fields.iter_mut().for_each(|f| f.nullable |= yes);
            fields
        };
        match &self.kind {
            JoinKind::LeftSemi | JoinKind::LeftAnti => self.left.fields(),
            JoinKind::RightSemi | JoinKind::RightAnti => self.right.fields(),
            JoinKind::LeftMark(mark) => {
                let mut fields = self.left.fields();
                fields.push(mark.clone());
                fields
            }
            JoinKind::Inner | JoinKind::Left | JoinKind::Right | JoinKind::Full => {
                let mut fields = nullable(self.left.fields(), self.kind.pads(Side::Left));
                fields.extend(nullable(self.right.fields(), self.kind.pads(Side::Right)));
                fields
            }
        }
    }
}
