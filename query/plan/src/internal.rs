//! Items for the other crates of Stoa. They may change in any release.

pub use crate::copies::evaluate_copies_once;
pub use crate::repeatability::{Repeatability, has_volatile_calls};
pub use crate::unnest::guards::guard_subqueries;
