//! The JSON scanner, with cancellation.

pub(crate) use stoa_json::{Elements, Kind, Value, quote};

/// [`Value::member`], or `None` if the query is cancelled: callers that look up every key of another object are quadratic.
#[inline]
pub(super) fn member_of<'a>(object: Value<'a>, key: &str) -> Option<Value<'a>> {
    if crate::budget::is_interrupted(object.range().len()) { None } else { object.member(key) }
}
