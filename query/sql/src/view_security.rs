//! `SQL SECURITY INVOKER` in the stored text of a view: a comment after the query, as for [`crate::native_types`].

use crate::NATIVE_TYPES_MARK;

const INVOKER_MARK: &str = " /* stoa:invoker */";

/// The clauses that determine whose privileges a view reads with.
#[derive(Clone, Copy, Debug, Default)]
pub struct ViewSecurity {
    /// `SQL SECURITY INVOKER`. `None` keeps the setting of the existing view, as ALTER VIEW does without the clause.
    pub as_invoker: Option<bool>,
    /// `DEFINER` is followed by an account rather than by `CURRENT_USER`.
    pub names_definer: bool,
}

/// The stored text of a view without the comment, if the view reads with the privileges of its invoker.
#[must_use]
pub fn invoker_view(text: &str) -> Option<String> {
    let query = text.trim_end_matches(NATIVE_TYPES_MARK);
    Some(query.strip_suffix(INVOKER_MARK)?.to_owned() + &text[query.len()..])
}

pub(crate) fn mark(text: &mut String) {
    text.insert_str(text.trim_end_matches(NATIVE_TYPES_MARK).len(), INVOKER_MARK);
}
