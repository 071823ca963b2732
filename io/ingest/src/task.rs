//! The description of a batch, which a session runs itself or divides among the leaves.

use stoa_functions::internal::CastDialect;
use stoa_plan::internal::MessageAttribute;
use stoa_plan::{DataType, Query};

use crate::internal::Slice;
use crate::{FieldSpec, FormatSpec, SkipErrors, SourceSpec};

/// Everything that a reader needs apart from the definition of the target table.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// The source.
    pub source: SourceSpec,
    /// How records become fields.
    pub format: FormatSpec,
    /// The member names that lead to the array of records in each JSON document; empty if the documents are the records.
    pub root: Vec<String>,
    /// What is read besides the fields, and which records delete rows.
    pub stream: StreamSpec,
    /// How fields become rows.
    pub transform: TransformSpec,
    /// The errors that reject only their record.
    pub skip: SkipErrors,
    /// The parts to read. Of two rows with the same key, the one in the later slice is newer.
    pub slices: Vec<Slice>,
    /// The value of `pipeline_batch_id()`.
    pub batch_id: u64,
    /// The dialect of the assignment cast.
    pub dialect: CastDialect,
}

/// The parts of a change stream. The fields of the key and the attributes are slots after the fields of the record.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamSpec {
    /// How the key of a message becomes fields.
    pub key: Option<FormatSpec>,
    /// The attributes that expressions read.
    pub attributes: Vec<MessageAttribute>,
    /// The slot of the DELETE WHEN condition.
    pub delete_when: Option<u32>,
    /// A message without a value deletes a row.
    pub tombstones_delete: bool,
    /// The records are Debezium's change events.
    pub is_debezium: bool,
}

impl StreamSpec {
    /// Whether a record may delete a row. The rows then have the [`stoa_exec::write::internal::change_shape`] of the table.
    #[must_use]
    pub fn deletes(&self) -> bool {
        self.delete_when.is_some() || self.marks_deletions()
    }

    /// Whether decoded records end with a boolean that is true for deletions.
    pub(crate) fn marks_deletions(&self) -> bool {
        self.tombstones_delete || self.is_debezium
    }

    /// The fields of a record, and then those of its key.
    pub fn fields<'a>(&'a self, format: &'a FormatSpec) -> impl Iterator<Item = &'a FieldSpec> {
        format.fields.iter().chain(self.key.iter().flat_map(|key| &key.fields))
    }
}

/// Computes rows from fields. The values of a record are numbered *slots*: its fields, the name of its file, the batch ID, and then
/// `values`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TransformSpec {
    /// The computed slots.
    pub values: Vec<ComputedValue>,
    /// The slot of the WHERE condition.
    pub filter: Option<u32>,
    /// The slot of each column of the table.
    pub columns: Vec<u32>,
    /// The CHECK constraints, in the order of the table's definition.
    pub checks: Vec<CheckSpec>,
}

/// A slot that is computed from earlier ones.
#[derive(Clone, Debug, PartialEq)]
pub struct ComputedValue {
    /// The column that errors name. A value that no column or other value uses is the default for records that lack this column's field.
    pub column: Option<u32>,
    /// A projection with one output, over a scan whose ordinals are slots.
    pub query: Query,
}

impl ComputedValue {
    /// The slots that it reads, with their types.
    #[must_use]
    pub fn inputs(&self) -> Vec<(usize, DataType)> {
        let scanned = self.query.scans().into_iter().flat_map(|scan| scan.columns.iter().chain(&scan.filter_columns));
        scanned.map(|column| (column.ordinal as usize, column.field.ty)).collect()
    }
}

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckSpec {
    /// The slot that is true if a row violates it.
    pub slot: u32,
    /// Its condition, as errors show it.
    pub condition: String,
}
