//! Items for the other crates of Stoa. They may change in any release.

pub use crate::bind::literal_bytes;
pub use crate::bind::{BoundMerge, StepKind, bind_merge_steps};
pub use crate::parameters::Parameters;
pub use crate::variables::{calls_session_function, session_functions, unknown_value, without_session_functions};
