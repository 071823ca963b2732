//! Hash joins of every kind.
//!
//! One side is run to its end and built into a [`table::JoinTable`], whose form is chosen once all its keys are known; the other side
//! probes it inside its own pipeline. What happens to pairs, to probe rows and to build rows is the join's [`Shape`]; it depends on
//! the kind and on which side is built, and nothing below asks for the kind again.

pub(crate) mod alternatives;
mod assemble;
pub(crate) mod band;
mod bucketing;
pub(crate) mod build;
mod ends;
pub(crate) mod extremes;
pub(crate) mod hashed;
pub(crate) mod index;
mod indexing;
pub(crate) mod keys;
pub(crate) mod members;
mod misses;
mod narrow;
pub(crate) mod nearest;
mod nearest_first;
mod outliers;
pub(crate) mod parted;
pub(crate) mod partitioning;
mod pieces;
pub(crate) mod probe;
pub(crate) mod runtime_filter;
pub(crate) mod table;
pub(crate) mod tail;
mod unique;

use stoa_plan::{Join, JoinKind, Side};

/// What becomes of pairs and of the rows of both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shape {
    /// Pairs are output.
    pub pairs: bool,
    /// What becomes of a probe row once all its pairs are known.
    pub probe: Fate,
    /// What becomes of a build row once all probe rows are seen.
    pub build: Fate,
}

/// What becomes of a row of one side, by whether it has a match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Nothing: only its pairs count.
    Drop,
    /// Output if it has none, with NULLs for the other side where that is output (outer and anti joins).
    IfUnmatched,
    /// Output if it has one (semi joins).
    IfMatched,
    /// Output with the mark.
    Mark,
}

impl Shape {
    /// The shape of a join one side of which is built.
    pub fn of(join: &Join, build: Side) -> Shape {
        let (pairs, left, right) = match &join.kind {
            JoinKind::Inner => (true, Fate::Drop, Fate::Drop),
            JoinKind::Left => (true, Fate::IfUnmatched, Fate::Drop),
            JoinKind::Right => (true, Fate::Drop, Fate::IfUnmatched),
            JoinKind::Full => (true, Fate::IfUnmatched, Fate::IfUnmatched),
            JoinKind::LeftSemi => (false, Fate::IfMatched, Fate::Drop),
            JoinKind::LeftAnti => (false, Fate::IfUnmatched, Fate::Drop),
            JoinKind::RightSemi => (false, Fate::Drop, Fate::IfMatched),
            JoinKind::RightAnti => (false, Fate::Drop, Fate::IfUnmatched),
            JoinKind::LeftMark(_) => (false, Fate::Mark, Fate::Drop),
        };
        match build {
            Side::Left => Shape { pairs, probe: right, build: left },
            Side::Right => Shape { pairs, probe: left, build: right },
        }
    }

    /// Whether one match of a probe row is as good as many: pairs are not output and no build row is.
    pub fn first_match_only(self) -> bool {
        !self.pairs && self.build == Fate::Drop
    }
}
