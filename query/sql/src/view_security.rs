//! The security clauses of CREATE VIEW and ALTER VIEW.

/// The clauses that determine whose privileges a view reads with.
#[derive(Clone, Copy, Debug, Default)]
pub struct ViewSecurity {
    /// `SQL SECURITY INVOKER`. `None` keeps the setting of the existing view, as ALTER VIEW does without the clause.
    pub as_invoker: Option<bool>,
    /// `DEFINER` is followed by an account rather than by `CURRENT_USER`.
    pub names_definer: bool,
}
