//! Avro unions in Arrow. Metadata identifies them, so that a path can name a branch, as in `payload::string`.

use arrow::array::{Array, ArrayRef, RecordBatch, StructArray};
use arrow::compute::interleave;
use arrow::datatypes::{DataType, Field};
use arrow::error::ArrowError;

/// Field metadata of an optional value: the name of its branch, as a JSON string.
pub(super) const BRANCH: &str = "stoa.avro.branch";
/// Field metadata of a struct that has a member for each branch.
pub(super) const UNION: &str = "stoa.avro.union";
/// Schema metadata of a batch whose values are not records.
pub(super) const ROOT: &str = "stoa.avro.root";

/// Whether the only column of the batch holds the whole values.
pub(crate) fn is_root(batch: &RecordBatch) -> bool {
    batch.schema_ref().metadata().contains_key(ROOT) && batch.num_columns() == 1
}

/// Whether `name` is the branch of an optional value. A member of that name takes precedence.
pub(crate) fn is_branch(field: &Field, name: &str) -> bool {
    let is_member = matches!(field.data_type(), DataType::Struct(members) if members.find(name).is_some());
    !is_member && field.metadata().get(BRANCH).is_some_and(|branch| branch.trim_matches('"') == name)
}

pub(crate) fn is_union(field: &Field) -> bool {
    field.metadata().contains_key(UNION)
}

/// The value of each row's selected branch. `converted` has the members of `branches`, converted to one type.
pub(crate) fn selected(branches: &StructArray, converted: &[ArrayRef]) -> Result<ArrayRef, ArrowError> {
    let branch = |row: usize| branches.columns().iter().position(|branch| branch.is_valid(row)).unwrap_or(0);
    let indices: Vec<(usize, usize)> = (0..branches.len()).map(|row| (branch(row), row)).collect();
    let converted: Vec<&dyn Array> = converted.iter().map(|values| &**values).collect();
    interleave(&converted, &indices)
}
