//! Items for the other crates of Stoa. They may change in any release.

pub use crate::cast_rules::{CastDialect, CastRules, Misfit, json, labels, mysql, nodes, vectors};
pub use crate::number::round::POWERS_OF_TEN;
