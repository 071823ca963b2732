//! Retention clauses.

/// `TTL column + INTERVAL count unit [TIME ZONE 'zone']`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TtlClause {
    /// The column's name.
    pub column: String,
    /// The number of units.
    pub count: u32,
    /// The unit, singular and in upper case.
    pub unit: String,
    /// `None`: the session's time zone.
    pub zone: Option<String>,
}

/// A clause of ALTER TABLE about the TTL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterTtl {
    /// `MODIFY TTL`.
    Modify(TtlClause),
    /// `REMOVE TTL`.
    Remove,
    /// `PAUSE TTL`.
    Pause,
    /// `RESUME TTL`.
    Resume,
}
