//! A sum of many terms, evaluated from left to right in a loop. Only the running total and one term are in memory at a time.

use stoa_functions::budget::Mark;

use super::node::Compiled;
use super::value::Evaluated;
use crate::{Batch, Result};

/// `first + a - b ...`
#[derive(Debug)]
pub(crate) struct LongSum {
    /// The first term, and then one for each operator.
    pub(crate) terms: Vec<Compiled>,
    /// Each reads the total so far as column 0, and its term as column 1.
    pub(crate) operators: Vec<Compiled>,
}

impl LongSum {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let rows = batch.rows;
        let mut total = self.terms[0].evaluate(batch)?.into_array(rows)?;
        for (term, operator) in self.terms[1..].iter().zip(&self.operators) {
            let _scratch = Mark::here();
            let columns = vec![total, term.evaluate(batch)?.into_array(rows)?];
            total = operator.evaluate(&Batch { columns, rows })?.into_array(rows)?;
        }
        Ok(Evaluated::Array(total))
    }
}
