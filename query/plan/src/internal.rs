//! Items for the other crates of Stoa. They may change in any release.

pub use crate::codec::cached::{EncodedPlan, SmallWrite, decode_arguments, decode_cached, encode_arguments};
pub use crate::codec::write::{decode_operator, encode_operator};
pub use crate::copies::evaluate_copies_once;
pub use crate::cost::{COSTS, CostModel};
pub use crate::distribute::local::distribute_locally;
pub use crate::distribute::old_leaves::distribute_at_level;
pub use crate::message::MessageAttribute;
pub use crate::optimizer::estimate::CommonValues;
pub use crate::optimizer::estimate::sampled::{SAMPLE_ROWS, SampleRequest, Sampled};
pub use crate::optimizer::limit_pushdown::page_bounds;
pub use crate::optimizer::predicates::{into_conjuncts, operands, operands_mut};
pub use crate::optimizer::replan::{Basis, Feedback, Observed, Replanner, find as find_node};
pub use crate::repeatability::has_volatile_calls;
pub use crate::unnest::guards::guard_subqueries;
pub use crate::unnest::push::exposed_order;
pub use crate::version::needs_level_2;
