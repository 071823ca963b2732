//! Definitions of columns, as programs see them: by type, length and flags they choose the form of values.

use arrow::datatypes::{DataType, Field};
use stoa_types::internal::sql_type;
use stoa_types::{Charset, ColumnDescription};

use crate::greeting::UTF8;
use crate::wire::{NULL, put_bytes};

/// `latin1_swedish_ci`.
const LATIN1: u16 = 8;
/// The character set of what is no text.
const BINARY: u16 = 63;
/// The longest text that a definition promises, in bytes of four a character.
const TEXT_BYTES: u32 = 65_535 * 4;
/// Decimals of a float: as many as it takes.
const FLOATING: u8 = 31;

const NOT_NULL: u16 = ColumnDescription::NOT_NULL;
const BLOB: u16 = 16;
const UNSIGNED: u16 = ColumnDescription::UNSIGNED;
const IS_BINARY: u16 = 128;
const ENUM: u16 = 256;
const SET: u16 = 2048;

/// Types of the protocol whose values are encoded as those of a [`ColumnType`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Subtype {
    Timestamp = 7,
    MediumInt = 9,
    Year = 13,
    Bit = 16,
    Blob = 252,
    Char = 254,
    Geometry = 255,
}

/// Types of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ColumnType {
    /// TINYINT, and BOOL with a length of 1.
    Tiny = 1,
    /// SMALLINT.
    Short = 2,
    /// INT.
    Long = 3,
    /// FLOAT.
    Float = 4,
    /// DOUBLE.
    Double = 5,
    /// A column of NULLs.
    Null = 6,
    /// BIGINT.
    LongLong = 8,
    /// DATE.
    Date = 10,
    /// TIME.
    Time = 11,
    /// DATETIME: a time without a zone.
    DateTime = 12,
    /// JSON.
    Json = 245,
    /// DECIMAL.
    Decimal = 246,
    /// VARCHAR, and VARBINARY with the character set of bytes.
    Text = 253,
}

/// The definition of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column<'a> {
    /// Its name.
    pub name: &'a str,
    /// The table that it is of, if that is known.
    pub table: &'a str,
    /// The database of the table.
    pub database: &'a str,
    /// Its type.
    pub ty: ColumnType,
    pub(crate) subtype: Option<Subtype>,
    pub(crate) original_table: &'a str,
    pub(crate) original_name: &'a str,
    pub(crate) character_set: u16,
    pub(crate) length: u32,
    pub(crate) flags: u16,
    pub(crate) decimals: u8,
}

impl Column<'_> {
    /// The definition for a column of a result.
    #[must_use]
    pub fn of(field: &Field) -> Column<'_> {
        let is_json = field.metadata().get("ARROW:extension:name").is_some_and(|name| name == "arrow.json");
        // As MySQL has it: bytes, though they are UTF-8.
        let (ty, length, decimals, flags) =
            if is_json { (ColumnType::Json, u32::MAX, 0, BLOB | IS_BINARY) } else { form(field.data_type()) };
        let is_text = ty == ColumnType::Text && flags & IS_BINARY == 0;
        let description =
            ColumnDescription::of(field).unwrap_or(ColumnDescription { original_name: field.name(), ..Default::default() });
        let mut column = Column {
            name: field.name(),
            table: description.table,
            database: description.database,
            original_table: description.original_table,
            original_name: description.original_name,
            subtype: None,
            ty,
            character_set: if is_text { UTF8.into() } else { BINARY },
            length,
            flags: if field.is_nullable() { flags } else { flags | NOT_NULL },
            decimals: description.decimals.unwrap_or(decimals),
        };
        column.declare_size(&description, is_text);
        column.declare_type(description.type_name);
        column.flags |= description.flags;
        column
    }

    fn declare_size(&mut self, description: &ColumnDescription<'_>, is_text: bool) {
        let fraction = u32::from(self.decimals) + u32::from(self.decimals > 0);
        self.length = match (self.ty, description.length) {
            (ColumnType::Time, _) => 10 + fraction,
            (ColumnType::DateTime, _) => 19 + fraction,
            (_, Some(length)) => length.saturating_mul(if is_text { 4 } else { 1 }),
            (_, None) => self.length,
        };
    }

    /// A declared type applies only where it leaves the encoding of the values as it is.
    fn declare_type(&mut self, name: &str) {
        use ColumnType::{DateTime, Decimal, Double, Float, Long, LongLong, Short, Text, Tiny};
        if name.is_empty() {
            return;
        }
        // MySQL marks only computed numbers as binary.
        if name == "bit" || matches!(self.ty, Tiny | Short | Long | LongLong | Float | Double | Decimal) {
            self.flags &= !IS_BINARY;
        }
        let (subtype, length, flags) = match (self.ty, name) {
            (DateTime, "timestamp") => (Subtype::Timestamp, self.length, 0),
            (Long, "mediumint") => (Subtype::MediumInt, self.length, 0),
            (Short, "year") => (Subtype::Year, 4, 0),
            (Text, "bit") => (Subtype::Bit, self.length, UNSIGNED),
            (Text, "char" | "binary") => (Subtype::Char, self.length, 0),
            (Text, "enum") => (Subtype::Char, self.length, ENUM),
            (Text, "set") => (Subtype::Char, self.length, SET),
            (Text, _) if name.ends_with("text") || name.ends_with("blob") => (Subtype::Blob, self.length, BLOB),
            (Text, _) if self.character_set == BINARY && sql_type::is_geometry(name) => (Subtype::Geometry, u32::MAX, BLOB),
            _ => return,
        };
        (self.subtype, self.length, self.flags) = (Some(subtype), length, self.flags | flags);
    }

    /// Writes the definition.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        self.write_in(Charset::Utf8, out);
    }

    /// The same for results in a character set.
    pub(crate) fn write_in(&self, charset: Charset, out: &mut Vec<u8>) {
        let is_converted = charset == Charset::Latin1 && self.character_set != BINARY;
        let (character_set, length) = if is_converted { (LATIN1, self.length / 4) } else { (self.character_set, self.length) };
        put_bytes(out, b"def");
        for text in [self.database, self.table, self.original_table, self.name, self.original_name] {
            put_bytes(out, &charset.encode(text.as_bytes()));
        }
        let ty = self.subtype.map_or(self.ty as u8, |subtype| subtype as u8);
        // Its first byte is the length of the rest; more than 12 would announce a type of SingleStore.
        let mut fixed = [12, 0, 0, 0, 0, 0, 0, ty, 0, 0, self.decimals, 0, 0];
        fixed[1..3].copy_from_slice(&character_set.to_le_bytes());
        fixed[3..7].copy_from_slice(&length.to_le_bytes());
        fixed[8..10].copy_from_slice(&self.flags.to_le_bytes());
        out.extend_from_slice(&fixed);
    }

    /// Writes it for a list of fields, which has defaults too: here none.
    pub(crate) fn write_listed(&self, out: &mut Vec<u8>) {
        self.write(out);
        out.push(NULL);
    }
}

/// Type, length, decimals and flags.
fn form(ty: &DataType) -> (ColumnType, u32, u8, u16) {
    use ColumnType::{Date, DateTime, Decimal, Double, Float, Long, LongLong, Null, Short, Text, Time, Tiny};
    match ty {
        DataType::Null => (Null, 0, 0, IS_BINARY),
        DataType::Boolean => (Tiny, 1, 0, IS_BINARY),
        DataType::Int8 => (Tiny, 4, 0, IS_BINARY),
        DataType::Int16 => (Short, 6, 0, IS_BINARY),
        DataType::Int32 => (Long, 11, 0, IS_BINARY),
        DataType::Int64 => (LongLong, 20, 0, IS_BINARY),
        DataType::UInt8 => (Tiny, 3, 0, UNSIGNED | IS_BINARY),
        DataType::UInt16 => (Short, 5, 0, UNSIGNED | IS_BINARY),
        DataType::UInt32 => (Long, 10, 0, UNSIGNED | IS_BINARY),
        DataType::UInt64 => (LongLong, 20, 0, UNSIGNED | IS_BINARY),
        DataType::Float16 | DataType::Float32 => (Float, 12, FLOATING, IS_BINARY),
        DataType::Float64 => (Double, 22, FLOATING, IS_BINARY),
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale) => {
            let scale = u8::try_from(*scale).unwrap_or(0);
            (Decimal, u32::from(*precision) + 1 + u32::from(scale > 0), scale, IS_BINARY)
        }
        DataType::Date32 | DataType::Date64 => (Date, 10, 0, IS_BINARY),
        DataType::Time32(_) | DataType::Time64(_) => (Time, 17, 6, IS_BINARY),
        DataType::Timestamp(..) => (DateTime, 26, 6, IS_BINARY),
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            (Text, TEXT_BYTES, 0, IS_BINARY)
        }
        DataType::Dictionary(_, values) => form(values),
        _ => (Text, TEXT_BYTES, 0, 0),
    }
}
