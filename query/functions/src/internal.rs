//! Items for the other crates of Stoa. They may change in any release.

pub use crate::cast::detached;
pub use crate::cast_rules::{CastDialect, CastRules, Misfit, json, labels, mysql, nodes};
