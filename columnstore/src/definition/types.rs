//! The logical type of a column, and the limits that its declaration adds.

use arrow::datatypes::DataType as Arrow;
use stoa_types::internal::{ColumnType, sql_type};
use stoa_types::{DataType, EnumType};

use super::{ColumnDef, TableDef};
use crate::values::nested::{Shape, child_fields};

impl ColumnDef {
    /// The declared type of an array that is stored as a JSON document.
    pub const ARRAY: &str = sql_type::JSON_ARRAY;

    /// Its type in SQL. Its Arrow form is [`ColumnDef::ty`], unless [`ColumnDef::is_interval`].
    #[must_use]
    pub fn logical_type(&self) -> DataType {
        sql_type::logical_type(&self.ty, &self.sql_type)
    }

    /// Its type with the whole declaration.
    #[doc(hidden)]
    #[must_use]
    pub fn column_type(&self) -> ColumnType<'_> {
        ColumnType::decode(self.logical_type(), &self.sql_type)
    }

    /// The ENUM or SET that it is declared as.
    pub(super) fn enum_type(&self) -> Option<EnumType> {
        sql_type::labels(&self.sql_type)
    }

    /// The column as format version 3 stores it: nested values as JSON, and intervals as text.
    #[must_use]
    pub fn into_legacy(self) -> ColumnDef {
        let sql_type = match self.ty {
            Arrow::List(_) | Arrow::FixedSizeList(..) => ColumnDef::ARRAY,
            Arrow::Struct(_) | Arrow::Map(..) => "JSON",
            Arrow::Interval(_) => "INTERVAL",
            _ => return self,
        };
        ColumnDef { ty: Arrow::Utf8View, sql_type: sql_type.to_owned(), ..self }
    }

    /// The most characters of a string (bytes of a binary value) that the declared type allows, as `VARCHAR(25)` does.
    #[must_use]
    pub fn max_length(&self) -> Option<usize> {
        sql_type::parameter(&self.sql_type).filter(|_| matches!(self.ty, Arrow::Utf8View | Arrow::Binary))
    }

    /// The `n` of a list declared as `T[n]`. `T` may have a size of its own.
    pub(super) fn list_length(&self) -> Option<usize> {
        sql_type::list_length(&self.sql_type).filter(|_| matches!(self.ty, Arrow::List(_)))
    }

    /// Whether its strings are JSON documents.
    #[must_use]
    pub fn is_json(&self) -> bool {
        self.logical_type().is_json()
    }

    /// Whether its strings are JSON documents that were declared as an array.
    #[must_use]
    pub fn is_array(&self) -> bool {
        self.logical_type() == DataType::JsonArray
    }

    /// Whether its strings are UUIDs.
    #[must_use]
    pub fn is_uuid(&self) -> bool {
        self.logical_type() == DataType::Uuid
    }

    /// Whether it stores intervals as text, which the layers above check and parse.
    #[must_use]
    pub fn is_interval(&self) -> bool {
        self.ty == Arrow::Utf8View && self.logical_type() == DataType::Interval
    }

    /// Whether it is a TIMESTAMPTZ.
    #[must_use]
    pub fn is_instant(&self) -> bool {
        self.logical_type() == DataType::Instant
    }

    /// The strings that an ENUM has; `None` for other types.
    #[must_use]
    pub fn choices(&self) -> Option<Vec<String>> {
        let labels = self.enum_type().filter(|labels| self.ty == Arrow::Utf8View && !labels.is_set())?;
        Some(labels.labels().to_vec())
    }

    /// The fractional seconds precision, if the declaration has one.
    #[must_use]
    pub fn declared_second_digits(&self) -> Option<u8> {
        matches!(self.ty, Arrow::Timestamp(..) | Arrow::Time64(_))
            .then(|| sql_type::parameter(&self.sql_type))?
            .map(|digits| digits.min(6) as u8)
    }

    /// The digits of a second that the declared type keeps, as `TIMESTAMP(0)` does; `None` for all.
    #[must_use]
    pub fn second_digits(&self) -> Option<u32> {
        let digits =
            sql_type::parameter(&self.sql_type).filter(|_| matches!(self.ty, Arrow::Timestamp(..) | Arrow::Time64(_)))?;
        u32::try_from(digits).ok().filter(|digits| *digits < 6)
    }

    /// The element, the fields or the entries of a nested column, each with its part of the declaration.
    pub(super) fn children(&self) -> Vec<ColumnDef> {
        let fields = child_fields(&self.ty);
        let children =
            fields.iter().zip(sql_type::children(&self.ty, &self.sql_type, fields)).map(|(field, sql_type)| ColumnDef {
                name: field.name().clone(),
                ty: field.data_type().clone(),
                nullable: true,
                bitmap_index: self.bitmap_index,
                sql_type,
            });
        children.collect()
    }
}

impl TableDef {
    /// Whether the definition requires format version 4.
    #[must_use]
    pub fn uses_native_types(&self) -> bool {
        self.collation().is_some()
            || self
                .columns
                .iter()
                .any(|column| Shape::of(&column.ty).is_some() || column.collation().is_some() || column.domain().is_some())
    }

    /// Whether the definition requires format version 5, and feature level 2 on a cluster: it has a collation of version 2,
    /// global keys, row policies, a generated column that reads another, or keys that compare JSON by value.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_version_5(&self) -> bool {
        let declared = self.columns.iter().map(|column| column.sql_type.as_str());
        let computed = (0..self.columns.len()).filter_map(|ordinal| self.computed(ordinal)?.expression());
        let checks = self.checks.iter().map(|check| check.condition.as_str());
        self.layout.json_by_value
            || computed.clone().any(|expression| expression.contains(" stoa:chained */"))
            || self.layout.widened
            || self.layout.withheld
            || super::global_keys::has_global_keys(self)
            || matches!(self.kind(), super::kind::TableKind::GlobalKey | super::kind::TableKind::IngestKeys)
            || !self.row_policies().is_empty()
            || self.pipeline().is_some_and(super::pipeline::PipelineDef::is_mirror)
            || self.collation().is_some_and(|collation| collation.version() == 2)
            || declared.chain(computed).chain(checks).any(stoa_types::Collation::is_version_2_in)
    }
}
