//! Table names in plans, and the databases that a plan reads.
//!
//! Names are relative to the session: only those of other databases are qualified.

#[doc(hidden)]
pub use stoa_schema::names::internal;
pub use stoa_schema::names::{DroppedName, LocalName, TableName, has_reserved_character, shown, without_tags};

use crate::{Node, Plan, Query, Scan};

/// The name of a table of another database.
#[must_use]
pub fn qualified(database: &str, table: &str) -> String {
    TableName { database: Some(&database.to_lowercase()), table }.encode()
}

/// [`TableName::decode`] as a pair.
#[must_use]
pub fn parted(name: &str) -> (Option<&str>, &str) {
    let TableName { database, table } = TableName::decode(name);
    (database, table)
}

/// The name of a table in sessions on `database`.
#[must_use]
pub fn relative<'n>(name: &'n str, database: &str) -> &'n str {
    match TableName::decode(name) {
        TableName { database: Some(own), table } if own == database => table,
        _ => name,
    }
}

/// The databases whose tables a plan reads without an exchange between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads<'p> {
    /// None.
    Nothing,
    /// One; `None`: the session's.
    One(Option<&'p str>),
    /// Several.
    Several,
}

impl<'p> Reads<'p> {
    /// Those of a plan.
    #[must_use]
    pub fn of(plan: &'p Plan) -> Reads<'p> {
        match &plan.node {
            Node::Scan(scan) => Reads::One(scan.name().database),
            Node::Exchange { .. } => Reads::Nothing,
            _ => plan.inputs().into_iter().fold(Reads::Nothing, |found, input| match (found, Reads::of(input)) {
                (Reads::Nothing, other) | (other, Reads::Nothing) => other,
                (one, other) if one == other => one,
                _ => Reads::Several,
            }),
        }
    }
}

impl Query {
    /// The scans of its tables.
    #[must_use]
    pub fn scans(&self) -> Vec<&Scan> {
        let (mut plans, mut scans) = (self.plans(), vec![]);
        while let Some(plan) = plans.pop() {
            if let Node::Scan(scan) = &plan.node {
                scans.push(scan);
            }
            plans.extend(plan.inputs());
        }
        scans
    }

    /// Whether it reads tables of other databases than the session's.
    #[must_use]
    pub fn reads_elsewhere(&self) -> bool {
        self.scans().iter().any(|scan| scan.name().database.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_released_spelling() {
        for (key, database, local, temporary) in [
            ("t", None, LocalName::Permanent("t"), false),
            ("d\u{2}t", Some("d"), LocalName::Permanent("t"), false),
            ("d\u{2}", Some("d"), LocalName::Database, false),
            ("d\u{2}t\u{1}1f", Some("d"), LocalName::Temporary { name: "t", tag: "1f" }, true),
            ("t\u{1}1f_id_seq\u{1}2a", None, LocalName::Temporary { name: "t", tag: "1f_id_seq\u{1}2a" }, true),
            ("\u{1}7", None, LocalName::Displaced("7"), true),
            ("\u{1}#dropped:7:60:a:b", None, LocalName::Dropped(DroppedName { name: "a:b", id: 7, retention: 60 }), false),
            ("d\u{2}\u{1}#pipeline:p", Some("d"), LocalName::Pipeline("p"), false),
            ("t\u{1}", None, LocalName::Given("t"), true),
        ] {
            let name = TableName::decode(key);
            assert_eq!((name.database, name.local(), name.is_temporary()), (database, local, temporary));
            assert_eq!(TableName { database, table: &local.encode() }.encode(), key);
        }
    }

    #[test]
    fn names_have_a_database_or_none() {
        let name = qualified("Shop", "T");
        assert_eq!((parted(&name), parted("T")), ((Some("shop"), "T"), (None, "T")));
        assert_eq!((relative(&name, "shop"), relative(&name, "other"), relative("a.b", "a")), ("T", &*name, "a.b"));
        assert_eq!(shown(&format!("no table '{name}'")), "no table 'shop.T'");
    }
}
