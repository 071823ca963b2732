//! The rules of a table that the writers of rows keep: computed values, and conditions. They are SQL, which the storage does not read.

use stoa_schema::manifest_capnp;

use super::TableDef;
use super::alter::StoredColumn;

/// How a column gets its value in rows that are added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Computed {
    /// `DEFAULT expression`: where a statement gives none.
    Default(String),
    /// `GENERATED ALWAYS AS (expression)`: always, from the other columns of the row.
    Generated(String),
    /// The next number of a sequence, where a statement gives none.
    Numbered {
        /// Its name.
        sequence: String,
        /// Also where a statement gives 0, as MySQL does.
        zero: bool,
    },
}

/// A condition that is not false for any row of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// Its name.
    pub name: String,
    /// The condition, in SQL.
    pub condition: String,
}

impl Computed {
    pub(crate) fn stored(&self) -> (manifest_capnp::Computed, &str) {
        match self {
            Computed::Default(expression) => (manifest_capnp::Computed::Default, expression),
            Computed::Generated(expression) => (manifest_capnp::Computed::Generated, expression),
            Computed::Numbered { sequence, zero: false } => (manifest_capnp::Computed::Numbered, sequence),
            Computed::Numbered { sequence, zero: true } => (manifest_capnp::Computed::NumberedZero, sequence),
        }
    }

    pub(crate) fn read(kind: manifest_capnp::Computed, expression: String) -> Option<Computed> {
        match kind {
            manifest_capnp::Computed::No => None,
            manifest_capnp::Computed::Default => Some(Computed::Default(expression)),
            manifest_capnp::Computed::Generated => Some(Computed::Generated(expression)),
            manifest_capnp::Computed::Numbered => Some(Computed::Numbered { sequence: expression, zero: false }),
            manifest_capnp::Computed::NumberedZero => Some(Computed::Numbered { sequence: expression, zero: true }),
        }
    }

    /// As text, for the metadata of a field.
    pub(crate) fn described(&self) -> String {
        match self {
            Computed::Default(expression) => format!("default {expression}"),
            Computed::Generated(expression) => format!("generated {expression}"),
            Computed::Numbered { sequence, .. } => format!("numbered {sequence}"),
        }
    }

    /// The inverse of [`Computed::described`].
    pub(crate) fn from_described(text: &str) -> Option<Computed> {
        let (kind, expression) = text.split_once(' ')?;
        let expression = expression.to_owned();
        match kind {
            "default" => Some(Computed::Default(expression)),
            "generated" => Some(Computed::Generated(expression)),
            "numbered" => Some(Computed::Numbered { sequence: expression, zero: false }),
            _ => None,
        }
    }

    fn text_mut(&mut self) -> Option<&mut String> {
        match self {
            Computed::Default(expression) | Computed::Generated(expression) => Some(expression),
            Computed::Numbered { .. } => None,
        }
    }

    /// The expression, in SQL.
    #[must_use]
    pub fn expression(&self) -> Option<&str> {
        match self {
            Computed::Default(expression) | Computed::Generated(expression) => Some(expression),
            Computed::Numbered { .. } => None,
        }
    }

    /// The sequence that numbers the column.
    #[must_use]
    pub fn sequence(&self) -> Option<&str> {
        if let Computed::Numbered { sequence, .. } = self { Some(sequence) } else { None }
    }
}

impl TableDef {
    /// How a column gets its value in rows that are added; `None`: [`TableDef::default_value`].
    #[must_use]
    pub fn computed(&self, ordinal: usize) -> Option<&Computed> {
        self.layout.columns.get(ordinal)?.computed.as_ref()
    }

    /// The same definition with another way for a column to get its value.
    #[must_use]
    pub fn with_computed(mut self, ordinal: usize, computed: Option<Computed>) -> TableDef {
        if computed.is_some() {
            self.number_columns();
        }
        if let Some(column) = self.layout.columns.get_mut(ordinal) {
            column.computed = computed;
        }
        self
    }

    /// Whether the writers of rows have something to compute or to check.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        !self.checks.is_empty() || self.layout.columns.iter().any(|column| column.computed.is_some())
    }

    /// About the bytes of its rules in a message.
    pub(crate) fn bytes_of_rules(&self) -> usize {
        const FIXED: usize = 32;
        let computed = self.layout.columns.iter().filter_map(|column| Some(column.computed.as_ref()?.stored().1.len()));
        computed.chain(self.checks.iter().map(|check| check.name.len() + check.condition.len())).map(|bytes| FIXED + bytes).sum()
    }

    /// Puts other expressions in the place of some.
    pub(crate) fn replace_expressions(&mut self, replaced: &[(String, String)]) {
        let computed = self.layout.columns.iter_mut().filter_map(|StoredColumn { computed, .. }| computed.as_mut()?.text_mut());
        for text in computed.chain(self.checks.iter_mut().map(|check| &mut check.condition)) {
            if let Some((_, new)) = replaced.iter().find(|(old, _)| old == text) {
                text.clone_from(new);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use capnp::message::ReaderOptions;
    use stoa_schema::manifest_capnp::{BitmapIndex as Stored, table};

    use super::*;
    use crate::{BitmapIndex, ColumnDef, decode_definition, encode_definition};

    fn indexes(def: &TableDef) -> Vec<Stored> {
        let bytes = encode_definition(def);
        let message = capnp::serialize::read_message(&*bytes, ReaderOptions::new()).expect("a message");
        let table = message.get_root::<table::Reader<'_>>().expect("a table");
        table.get_columns().expect("columns").iter().map(|column| column.get_bitmap_index().expect("an index")).collect()
    }

    #[test]
    fn readers_that_do_not_know_the_rules_of_a_table_refuse_it() {
        let column = |name: &str, bitmap_index| {
            let (name, sql_type) = (name.to_owned(), "BIGINT".to_owned());
            ColumnDef { name, ty: DataType::Int64, nullable: true, bitmap_index, sql_type }
        };
        let columns = vec![column("a", BitmapIndex::Declared), column("b", BitmapIndex::Auto)];
        let plain = TableDef { name: "t".into(), columns, ..TableDef::default() };
        assert!(indexes(&plain) == [Stored::Declared, Stored::Auto]);
        let check = Check { name: "positive".into(), condition: "a > 0".into() };
        let computed = [
            Computed::Default("now()".into()),
            Computed::Generated("a + 1".into()),
            Computed::Numbered { sequence: "s".into(), zero: true },
        ];
        let ruled = computed.map(|computed| plain.clone().with_computed(1, Some(computed)));
        for def in ruled.into_iter().chain([TableDef { checks: vec![check], ..plain.clone() }]) {
            // Another value than those of earlier versions, whose readers stop there.
            assert!(indexes(&def) == [Stored::Extended, Stored::Extended]);
            assert_eq!(decode_definition(&encode_definition(&def)).expect("read"), def);
        }
    }
}
