//! What statements give to those that run them.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::SchemaRef;

use crate::Result;

/// A result of text columns.
pub fn text_table<const N: usize>(names: &[&str; N], rows: &[[String; N]]) -> Result<Outcome> {
    let column = |i: usize| Arc::new(StringViewArray::from_iter_values(rows.iter().map(|r| &r[i]))) as ArrayRef;
    let batch =
        RecordBatch::try_from_iter(names.iter().enumerate().map(|(i, n)| (*n, column(i)))).map_err(stoa_exec::Error::from)?;
    Ok(Outcome::Rows { schema: batch.schema(), batches: vec![batch] })
}

/// What a statement gave.
pub enum Outcome {
    /// Rows.
    Rows {
        /// Names and types of the columns.
        schema: SchemaRef,
        /// The rows, or the first of them.
        batches: Vec<RecordBatch>,
    },
    /// More rows of the last [`Outcome::Rows`]. Without any, that result is complete, and another statement follows.
    More(Vec<RecordBatch>),
    /// A plan, a line an operator and its notes.
    Plan(String),
    /// Nothing but a word for people.
    Done(String),
}
