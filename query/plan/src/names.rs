//! Names of tables of several databases, each as one text.
//!
//! A table has its plain name in sessions on its database. Elsewhere the database stands before it, parted by a character that no
//! text has by accident.

use std::borrow::Cow;

use crate::{Node, Plan, Query, Scan};

/// Stands between the database and the table.
const MARK: char = '\u{2}';

/// The name of a table of another database.
#[must_use]
pub fn qualified(database: &str, table: &str) -> String {
    format!("{}{MARK}{table}", database.to_lowercase())
}

/// The database that a name has, and the plain name.
#[must_use]
pub fn parted(name: &str) -> (Option<&str>, &str) {
    name.split_once(MARK).map_or((None, name), |(database, table)| (Some(database), table))
}

/// The name of a table in sessions on `database`.
#[must_use]
pub fn relative<'n>(name: &'n str, database: &str) -> &'n str {
    match parted(name) {
        (Some(own), table) if own == database => table,
        _ => name,
    }
}

/// A text with such names, for people.
#[must_use]
pub fn shown(text: &str) -> Cow<'_, str> {
    if text.contains(MARK) { Cow::Owned(text.replace(MARK, ".")) } else { Cow::Borrowed(text) }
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
            Node::Scan(scan) => Reads::One(parted(&scan.table).0),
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
        self.scans().iter().any(|scan| parted(&scan.table).0.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_a_database_or_none() {
        let name = qualified("Shop", "T");
        assert_eq!((parted(&name), parted("T")), ((Some("shop"), "T"), (None, "T")));
        assert_eq!((relative(&name, "shop"), relative(&name, "other"), relative("a.b", "a")), ("T", &*name, "a.b"));
        assert_eq!(shown(&format!("no table '{name}'")), "no table 'shop.T'");
    }
}
