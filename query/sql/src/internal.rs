//! Items for the other crates of Stoa. They may change in any release.

pub use crate::bind::{BoundMerge, StepKind, bind_merge_steps, bind_stream, literal_bytes};
pub use crate::literals::LiteralRows;
pub use crate::parameters::Parameters;
pub use crate::variables::{calls_session_function, session_functions, unknown_value, without_session_functions};
