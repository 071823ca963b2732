//! A key of a sort with a limit, in the terms of the columns further down in its pipeline.
//!
//! A scan computes these keys before it reads the other columns.

use arrow::array::ArrayRef;
use stoa_plan::Collation;

use crate::expression::Expression;
use crate::{Batch, Result};

/// See the module.
#[derive(Clone)]
pub(crate) enum PushedKey {
    /// The column at a position.
    Column(usize),
    /// An expression that reads columns and is not volatile, and where each of [`Expression::columns`] is.
    Computed(Expression, Vec<usize>),
}

impl PushedKey {
    /// An expression as a key over the columns that it was compiled for, if it has the same values when it is evaluated again.
    pub fn of(expression: &Expression) -> Option<PushedKey> {
        match (expression.column(), expression.columns()) {
            (Some(at), _) => Some(PushedKey::Column(at)),
            (None, []) => None,
            (None, inputs) => (!expression.is_volatile()).then(|| PushedKey::Computed(expression.clone(), inputs.to_vec())),
        }
    }

    /// The column whose zone maps bound it, and their collation.
    pub fn zoned(&self) -> Option<(usize, Option<Collation>)> {
        match self {
            PushedKey::Column(at) => Some((*at, None)),
            PushedKey::Computed(expression, inputs) => Some((*inputs.first()?, Some(expression.key_collation?))),
        }
    }

    /// The positions of the columns that it reads.
    pub fn inputs(&self) -> &[usize] {
        match self {
            PushedKey::Column(at) => std::slice::from_ref(at),
            PushedKey::Computed(_, inputs) => inputs,
        }
    }

    /// The same key where its columns have other positions; `None` if one is missing there.
    pub fn moved(&self, position: impl Fn(usize) -> Option<usize>) -> Option<PushedKey> {
        Some(match self {
            PushedKey::Column(at) => PushedKey::Column(position(*at)?),
            PushedKey::Computed(expression, inputs) => {
                PushedKey::Computed(expression.clone(), inputs.iter().map(|at| position(*at)).collect::<Option<_>>()?)
            }
        })
    }

    /// The keys of rows, of which `inputs` has the columns of [`PushedKey::inputs`].
    pub fn values(&self, inputs: &[ArrayRef]) -> Result<ArrayRef> {
        let PushedKey::Computed(expression, _) = self else { return Ok(inputs[0].clone()) };
        // The other columns are not read.
        let mut columns = vec![inputs[0].clone(); expression.columns().last().map_or(0, |last| last + 1)];
        expression.columns().iter().zip(inputs).for_each(|(at, input)| columns[*at] = input.clone());
        expression.evaluate(&Batch { columns, rows: inputs[0].len() })
    }
}
