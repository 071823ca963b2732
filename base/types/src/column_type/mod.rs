//! The type of a column, with what its declaration adds to the logical type.
//!
//! Table definitions store the declaration as one string, `sql_type`. Only this module, [`sql_type`], and the parsers that they call
//! know its spelling.

pub mod sql_type;

use std::fmt;

use crate::{Collation, DataType, Declaration, EnumType};

/// A parsed column type. It displays as messages name it: without the clause of its semantics, and with its collation only for `{:#}`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ColumnType<'a> {
    /// The type of its values.
    pub logical: DataType,
    /// The collation that the declaration names, which may be the binary one.
    pub collation: Option<Collation>,
    /// Its name, length, scale and flags.
    pub form: Declaration<'a>,
    /// The declaration without the collation.
    spelling: &'a str,
}

impl<'a> ColumnType<'a> {
    /// The type of a column with this declaration.
    #[must_use]
    pub fn decode(logical: DataType, sql_type: &'a str) -> Self {
        let (spelling, collation) = Collation::split(sql_type);
        ColumnType { logical, collation, form: Declaration::parse(sql_type), spelling }
    }

    /// The type of a result that has no declaration.
    #[must_use]
    pub fn undeclared(logical: DataType) -> Self {
        ColumnType::decode(logical, "")
    }

    /// The declaration that a definition stores; empty if there is none.
    #[must_use]
    pub fn encode(self) -> String {
        self.collation.map_or_else(|| self.spelling.to_owned(), |collation| collation.declare(self.spelling))
    }

    /// The same with another collation, or without one.
    #[must_use]
    pub fn with_collation(self, collation: Option<Collation>) -> Self {
        ColumnType { collation, ..self }
    }

    /// As [`ColumnType::encode`], with `T[][]` for each `T[n][m]`. The first size stays if `is_vector_element` holds for the name `T`.
    #[must_use]
    pub fn encode_without_dimension_sizes(self, is_vector_element: impl Fn(&str) -> bool) -> String {
        ColumnType { spelling: &sql_type::without_dimension_sizes(self.spelling, is_vector_element), ..self }.encode()
    }

    /// The labels of an ENUM or a SET.
    #[must_use]
    pub fn labels(self) -> Option<EnumType> {
        if let DataType::Enum(labels) = self.logical { Some(labels) } else { None }
    }

    /// Whether it is declared as CHAR rather than as a string of varying length.
    #[must_use]
    pub fn is_char(self) -> bool {
        (self.form.is("CHAR") || self.form.is("CHARACTER")) && !self.spelling.contains("VARYING")
    }

    /// Whether the declarations differ at most in case.
    #[must_use]
    pub fn is_declared_like(self, other: ColumnType<'_>) -> bool {
        self.collation == other.collation && self.spelling.eq_ignore_ascii_case(other.spelling)
    }
}

impl fmt::Display for ColumnType<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let declared = self.spelling.strip_suffix(Declaration::STRICT).map_or(self.spelling, str::trim_end);
        match self.collation.filter(|_| f.alternate()) {
            Some(collation) => f.write_str(&Collation::reported_type(&collation.declare(declared))),
            None => f.write_str(declared),
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow_schema::DataType as Arrow;

    use super::*;

    #[test]
    fn declarations_encode_to_themselves_and_display_without_suffixes() {
        for (stored, declared, shown) in [
            (Arrow::Utf8View, "VARCHAR(25)", "VARCHAR(25)"),
            (Arrow::Utf8View, "CHAR(3) MYSQL SEMANTICS COLLATE nocase", "CHAR(3)"),
            (Arrow::Utf8View, "ENUM('a COLLATE nocase', 'MYSQL SEMANTICS')", "ENUM('a COLLATE nocase', 'MYSQL SEMANTICS')"),
            (Arrow::Utf8View, "ENUM('z', 'a') MYSQL SEMANTICS", "ENUM('z', 'a')"),
            (Arrow::Float32, "FLOAT(5,2) UNSIGNED MYSQL SEMANTICS", "FLOAT(5,2) UNSIGNED"),
            (Arrow::Binary, "POINT SRID 4326", "POINT SRID 4326"),
        ] {
            let ty = ColumnType::decode(sql_type::logical_type(&stored, declared), declared);
            assert_eq!((ty.encode().as_str(), ty.to_string().as_str()), (declared, shown));
            assert_eq!(ty.labels().is_some(), ty.form.is("ENUM"));
        }
    }

    #[test]
    fn only_multidimensional_arrays_lose_their_sizes() {
        for (declared, expected) in [
            ("INT[3]", "INT[3]"),
            ("INT[2] [3]", "INT[] []"),
            ("FLOAT[2][3]", "FLOAT[2][]"),
            ("STRUCT(\"a[1][2]\" INT[][2], b INT[4])", "STRUCT(\"a[1][2]\" INT[][], b INT[4])"),
        ] {
            let ty = ColumnType::decode(DataType::Null, declared);
            assert_eq!(ty.encode_without_dimension_sizes(|name| name == "FLOAT"), expected);
        }
    }

    #[test]
    fn a_collation_can_be_replaced() {
        let ty = ColumnType::decode(DataType::Utf8, "CHAR(3) MYSQL SEMANTICS COLLATE nocase");
        assert_eq!((ty.collation, ty.form.length, ty.form.strict, ty.is_char()), (Some(Collation::NOCASE), Some(3), true, true));
        assert_eq!(format!("{ty:#}"), "CHAR(3) COLLATE nocase");
        assert_eq!(ty.with_collation(None).encode(), "CHAR(3) MYSQL SEMANTICS");
    }
}
