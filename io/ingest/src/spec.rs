//! What a pipeline reads, and in which format.

use std::collections::BTreeMap;
use std::fmt;

use crate::RejectKind;

/// The members of CONFIG or CREDENTIALS. `Debug` omits the values.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Properties(pub BTreeMap<String, String>);

impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// The source of a pipeline.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SourceSpec {
    /// Its kind.
    pub kind: stoa_plan::pipeline::SourceKind,
    /// `dir/*.csv`, `bucket/prefix` or `host:port,host:port/topic`.
    pub location: String,
    /// CONFIG.
    pub config: Properties,
    /// CREDENTIALS.
    pub credentials: Properties,
}

/// How records are decoded.
#[derive(Clone, Debug, PartialEq)]
pub struct FormatSpec {
    /// The format.
    pub format: stoa_plan::pipeline::RecordFormat,
    /// The fields to extract, in the order of the decoded columns.
    pub fields: Vec<FieldSpec>,
    /// The statement has no field list, so `fields` are the columns of the table. Names match without regard to case, and a CSV header
    /// may reorder them.
    pub implicit: bool,
    /// The time zone of timestamps without an offset.
    pub zone: String,
}

/// A field of a record.
#[derive(Clone, Debug, PartialEq)]
pub struct FieldSpec {
    /// The column or the `@variable` that receives it.
    pub name: String,
    /// The ordinal of that column, which gives the type. A variable is text.
    pub column: Option<u32>,
    /// The member names of `a::b`; empty for the whole record. CSV fields match by position instead.
    pub path: Vec<String>,
    /// The DEFAULT for a missing path, as text or NULL. Without one, an explicitly mapped path must exist.
    pub default: Option<Option<String>>,
}

/// The errors that reject one record instead of failing the batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SkipErrors {
    /// [`RejectKind::Parser`].
    pub parser: bool,
    /// [`RejectKind::Constraint`].
    pub constraint: bool,
    /// [`RejectKind::DuplicateKey`].
    pub duplicate_key: bool,
}

impl SkipErrors {
    /// Whether such a record is skipped.
    #[must_use]
    pub fn covers(self, kind: RejectKind) -> bool {
        match kind {
            RejectKind::Parser => self.parser,
            RejectKind::Constraint => self.constraint,
            RejectKind::DuplicateKey => self.duplicate_key,
        }
    }
}
