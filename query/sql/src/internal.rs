//! Items for the other crates of Stoa. They may change in any release.

pub use crate::bind::{BoundMerge, StepKind, bind_merge_steps};
pub use crate::variables::{
    calls_session_function, capture_variables, session_functions, unknown_value, without_session_functions,
};
