//! The definition of a source's table. The log has no DDL, so a mirror compares these definitions to find out what has happened.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A table, as far as its mirror depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceTable {
    /// Distinguishes it from earlier tables of its name.
    pub id: u32,
    /// Its name without the schema.
    pub name: String,
    /// By number. Columns that were dropped since the copy stay, because the log may still have them.
    pub columns: Vec<SourceColumn>,
    /// The largest number that a column has had.
    pub last_number: i16,
    /// The columns that identify a row in the log. If there are none, all of them do.
    pub key: Vec<String>,
    /// The version of the storage of the table, or of each partition. A rewrite or a truncation changes it.
    pub files: BTreeMap<u32, String>,
    /// Whether it has partitions instead of rows of its own.
    pub is_partitioned: bool,
    /// The version of its membership in the publication; empty if it has none.
    pub publication: String,
}

/// A column of a [`SourceTable`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceColumn {
    /// Its position, which no other column has had.
    pub number: i16,
    /// Its name.
    pub name: String,
    /// Its type in Stoa, or that of its innermost elements.
    pub base_type: String,
    /// How deeply its lists are nested.
    pub dimensions: usize,
    /// Changes with any change of the column.
    pub version: String,
    /// What the text of its values depends on, such as the labels of an enum. More may be added without effect on existing values.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub labels: BTreeSet<String>,
    /// Whether the rows in the log have it.
    pub presence: Presence,
}

/// Whether the rows in the log have a column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// All do.
    #[default]
    Always,
    /// It was added after the copy. Earlier rows have this value.
    Added(Option<String>),
    /// It is excluded, generated or dropped, so that does not matter.
    Ignored,
}

/// A table with the facts that are only true of this moment.
#[derive(Clone, Debug, Default)]
pub struct Described {
    /// The table.
    pub table: SourceTable,
    /// By column number, the value in the rows that precede the column, if that is the same for all.
    pub initial: BTreeMap<i16, Option<String>>,
    /// The partitions that have never had a row.
    pub unused: BTreeSet<u32>,
    /// The source's estimate of its rows.
    pub rows: Option<u64>,
    /// Whether the user can copy it.
    pub is_readable: bool,
    /// Why it cannot be mirrored.
    pub problem: Option<String>,
    /// Warnings about it.
    pub notices: Vec<String>,
}

/// Where a mirrored column is in a row of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Slot {
    /// At this position.
    Field(usize),
    /// The row precedes the column, and has this value.
    Initial(Option<String>),
}

impl SourceColumn {
    /// Its type in Stoa.
    #[must_use]
    pub fn declared(&self) -> String {
        format!("{}{}", self.base_type, "[]".repeat(self.dimensions))
    }

    fn is_ignored(&self) -> bool {
        self.presence == Presence::Ignored
    }

    /// Whether its values are still those that the mirror has.
    fn continues_as(&self, new: &SourceColumn, is_rewritten: bool) -> bool {
        let is_converted = self.declared() != new.declared() || (is_rewritten && self.version != new.version);
        let has_values = self.is_ignored() || (!is_converted && self.labels.is_subset(&new.labels));
        self.name == new.name && self.is_ignored() == new.is_ignored() && has_values
    }
}

impl SourceTable {
    /// The columns that the mirror has.
    pub fn mirrored(&self) -> impl Iterator<Item = &SourceColumn> {
        self.columns.iter().filter(|column| !column.is_ignored())
    }

    /// The positions of the key among those.
    #[must_use]
    pub fn key_positions(&self) -> Vec<usize> {
        self.key.iter().filter_map(|name| self.mirrored().position(|column| column.name == *name)).collect()
    }

    /// The definition to continue with; `None` if rows may have changed outside the log, so that the table must be copied again.
    #[must_use]
    pub fn followed(&self, described: &Described) -> Option<SourceTable> {
        let new = &described.table;
        let is_rewritten = self.files.iter().any(|(id, version)| new.files.get(id) != Some(version));
        let has_new_rows = new.files.keys().any(|id| !self.files.contains_key(id) && !described.unused.contains(id));
        let is_same = (self.id, &self.key, &self.publication) == (new.id, &new.key, &new.publication);
        if !is_same || has_new_rows || (self.is_partitioned && is_rewritten) {
            return None;
        }
        let numbered = |number: i16| new.columns.iter().find(|column| column.number == number);
        let mut columns = vec![];
        for old in &self.columns {
            columns.push(match numbered(old.number) {
                None => SourceColumn { presence: Presence::Ignored, ..old.clone() },
                Some(new) if old.continues_as(new, is_rewritten) => {
                    SourceColumn { presence: old.presence.clone(), ..new.clone() }
                }
                Some(_) => return None,
            });
        }
        // The log names columns, so a name must never have meant another one. A missing number is a column that came and went unseen.
        for number in self.last_number + 1..=new.last_number {
            let is_new = |added: &&SourceColumn| columns.iter().all(|old| old.name.to_lowercase() != added.name.to_lowercase());
            let mut added = numbered(number).filter(is_new)?.clone();
            if !added.is_ignored() {
                added.presence = Presence::Added(described.initial.get(&number).filter(|_| !is_rewritten)?.clone());
            }
            columns.push(added);
        }
        Some(SourceTable { columns, ..new.clone() })
    }

    /// The slot of each mirrored column in rows that have these columns; `None` if the table is not known to have had them.
    #[must_use]
    pub fn slots(&self, names: &[&str]) -> Option<Vec<Slot>> {
        let (mut slots, mut next) = (vec![], 0);
        for column in &self.columns {
            let is_next = names.get(next) == Some(&column.name.as_str());
            match &column.presence {
                Presence::Ignored => {}
                _ if is_next => slots.push(Slot::Field(next)),
                Presence::Added(value) if next == names.len() => slots.push(Slot::Initial(value.clone())),
                _ => return None,
            }
            next += usize::from(is_next);
        }
        (next == names.len()).then_some(slots)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A dash stands for a dropped column. Added columns start with 7.
    fn described(names: &str, file: &str) -> Described {
        let all = Vec::from_iter((1..).zip(names.split(' ')));
        let column = |(number, name): &(i16, &str)| SourceColumn { number: *number, name: (*name).into(), ..Default::default() };
        let columns = all.iter().filter(|(_, name)| *name != "-").map(column).collect();
        let files = [(1, file.to_owned())].into();
        let table = SourceTable { columns, last_number: all.len() as i16, files, ..Default::default() };
        Described { table, initial: all.iter().map(|(number, _)| (*number, Some("7".into()))).collect(), ..Default::default() }
    }

    #[test]
    fn only_unambiguous_changes_are_followed() {
        let old = described("a b", "1").table;
        for (names, file, is_followed) in [
            ("a b", "2", true),
            ("a - c", "1", true),
            ("a b c", "2", false),
            ("a - b", "1", false),
            ("a b - c", "1", false),
            ("b a", "1", false),
        ] {
            assert_eq!(old.followed(&described(names, file)).is_some(), is_followed, "{names}");
        }
        let mut converted = described("a b", "2");
        converted.table.columns[1].version = "new".into();
        assert_eq!(old.followed(&converted), None);
    }

    #[test]
    fn rows_of_each_earlier_definition_fit() {
        let table = described("a b", "1").table.followed(&described("a - c d", "1")).unwrap();
        let (field, initial) = (Slot::Field, || Slot::Initial(Some("7".into())));
        assert_eq!(table.slots(&["a", "b"]), Some(vec![field(0), initial(), initial()]));
        assert_eq!(table.slots(&["a", "b", "c"]), Some(vec![field(0), field(2), initial()]));
        assert_eq!(table.slots(&["a", "c", "d"]), Some(vec![field(0), field(1), field(2)]));
        for names in [&["a", "d"][..], &["b", "a"], &["a", "x"], &[]] {
            assert_eq!(table.slots(names), None, "{names:?}");
        }
    }
}
