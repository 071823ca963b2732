//! Items for the other crates of Stoa. They may change in any release.

pub use crate::bind::{BoundMerge, StepKind, bind_merge_steps};
pub use crate::dialect::stored::StoredSql;
pub use crate::variables::{calls_session_function, session_functions, unknown_value, without_session_functions};
