//! The part of a pipeline that runs wherever its data is read: on a leaf, or in the process of the session.
//!
//! A batch is a list of [`Slice`]s. A source reads a slice, a format decodes its records into fields, and a transform turns these into rows
//! of the target table. The [`Report`] says how far each slice was read and which records were rejected. Nothing here stores offsets.

pub mod codec;
mod compat;
mod connect;
mod error;
pub mod format;
#[doc(hidden)]
pub mod internal;
mod position;
mod reader;
mod sequential;
mod slice;
pub mod source;
mod spec;
mod stream;
mod task;
mod transform;

pub use compat::readers::{BatchReader, SliceReader};
pub use compat::types::{Report, Slice, SliceProgress, Task};
pub use error::{Error, Result};
pub use reader::{Rejects, RowSink, SpooledRejects};
pub use slice::{FileVersion, OffsetRange, Origin, RejectKind, Rejected};
pub use spec::{FieldSpec, FormatSpec, Properties, SkipErrors, SourceSpec};
pub use task::{CheckSpec, ComputedValue, TransformSpec};
