//! Conditions of a scan as row filters of the reader.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::buffer::BooleanBuffer;
use parking_lot::Mutex;
use stoa_files::RowFilter;

use crate::expression::Expression;
use crate::{Batch, Error};

/// The errors of conditions, such as a cancellation. They would lose their kind on the way through the reader.
pub(super) type Errors = Arc<Mutex<Vec<Error>>>;

#[derive(Debug)]
pub(super) struct Condition {
    pub expression: Expression,
    pub columns: Vec<usize>,
    pub error: Errors,
}

impl RowFilter for Condition {
    fn columns(&self) -> &[usize] {
        &self.columns
    }

    fn evaluate(&self, columns: &[ArrayRef]) -> stoa_files::Result<BooleanBuffer> {
        let passing = self.expression.filter(&Batch { columns: columns.to_vec(), rows: columns[0].len() });
        passing.map(|passing| passing.into_parts().0).map_err(|error| {
            let (what, cause) = (error.to_string(), error.cause());
            self.error.lock().push(error);
            stoa_files::Error::Content { path: "a filter".into(), what, cause }
        })
    }
}
