//! What statements give to those that run them.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;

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
