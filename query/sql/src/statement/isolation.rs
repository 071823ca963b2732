//! Transaction isolation levels.

/// How a transaction is isolated from concurrent ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IsolationLevel {
    /// No level was chosen: snapshot isolation from BEGIN or, with autocommit off, from the first write.
    #[default]
    Auto,
    /// A snapshot per statement. Writers lock rows and wait for each other.
    ReadCommitted,
    /// Snapshot isolation from the first read or write.
    RepeatableRead,
    /// Snapshot isolation, and a commit fails if a table that was read has changed.
    Serializable,
}

impl IsolationLevel {
    /// The level of a name such as `READ-COMMITTED` or `read committed`. READ UNCOMMITTED is READ COMMITTED, as in PostgreSQL.
    #[must_use]
    pub fn named(name: &str) -> Option<IsolationLevel> {
        Some(match name.to_ascii_uppercase().replace([' ', '_'], "-").as_str() {
            "AUTO" => IsolationLevel::Auto,
            "READ-UNCOMMITTED" | "READ-COMMITTED" => IsolationLevel::ReadCommitted,
            "REPEATABLE-READ" | "SNAPSHOT" => IsolationLevel::RepeatableRead,
            "SERIALIZABLE" => IsolationLevel::Serializable,
            _ => return None,
        })
    }

    /// Its name as the value of a variable.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            IsolationLevel::Auto => "AUTO",
            IsolationLevel::ReadCommitted => "READ-COMMITTED",
            IsolationLevel::RepeatableRead => "REPEATABLE-READ",
            IsolationLevel::Serializable => "SERIALIZABLE",
        }
    }
}
