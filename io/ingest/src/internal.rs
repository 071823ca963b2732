//! Items for the other crates of Stoa. They may change in any release.

pub use crate::codec::outcome::{decode_outcome, encode_outcome};
pub use crate::codec::task::{decode_task, encode_task};
pub use crate::format::avro::value::{AvroValue, read_avro_values};
pub use crate::position::{Edges, FilePosition, Fingerprint, RecordPosition, Resume, State};
pub use crate::reader::{BatchReader, SliceReader};
pub use crate::slice::{FileSlice, Report, Slice, SliceProgress};
pub use crate::source::kafka::fetch::*;
pub use crate::source::tracking::*;
pub use crate::task::{StreamSpec, Task};

/// The source of a mirror.
pub mod mirror {
    pub use crate::source::mirror::*;
}
