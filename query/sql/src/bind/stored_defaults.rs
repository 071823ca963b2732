//! Evaluates stored default expressions for display.

use stoa_plan::{DataType, Value};

use super::{constant, template};
use crate::dialect::StoredSql;
use crate::token::on_deep_stack;

/// The value of a stored default in a column of this type; `None` unless it is a valid constant.
#[must_use]
pub fn stored_constant(text: &str, ty: DataType) -> Option<Value> {
    let tokens = template::stored_tokens(text).ok()?;
    on_deep_stack(&tokens, || constant(&template::expr_of_tokens(&tokens)?, ty, StoredSql::decode(text).dialect)).ok().flatten()
}
