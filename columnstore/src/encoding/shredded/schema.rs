//! The slots of a shredded column, stored as a binary child with one row per slot.
//!
//! ```text
//! slot = type:u8 format:u8 flags:u8 prefix:text { key:text }
//! text = length:u8 bytes
//! ```

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::{DataType, TimeUnit};

use crate::Result;
use crate::encoding::EncodedColumn;
use crate::encoding::values::damaged;

pub(crate) const SCHEMA_CHILD: usize = 0;
pub(super) const TEMPLATE_CHILD: usize = 1;
pub(super) const MAX_SLOTS: usize = 256;
/// The longest key or prefix.
pub(super) const MAX_TEXT: usize = u8::MAX as usize;
/// A marker starts with a byte below this, which valid JSON cannot contain.
pub(super) const MARKER_LIMIT: u8 = 4;

/// Flags for the optional children of a slot, in their stored order. The values follow the first.
pub(super) const SPARSE: u8 = 1;
pub(super) const SPARSE_FORMATS: u8 = 1 << 1;
pub(super) const FORMATS: u8 = 1 << 2;
pub(super) const SPARSE_EXCEPTIONS: u8 = 1 << 3;
pub(super) const EXCEPTIONS: u8 = 1 << 4;
/// Some value is JSON `null`.
pub(super) const JSON_NULLS: u8 = 1 << 5;
/// Some double has more than 15 digits.
pub(super) const LONG_DOUBLES: u8 = 1 << 6;

/// Opens a child of the column by its index.
pub(crate) type OpenChild<'a> = &'a dyn Fn(usize) -> Result<Arc<EncodedColumn>>;

/// The type in which a segment stores the values at a JSON path. The discriminant is the tag on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonType {
    /// Any value, as the result of `->>`.
    Text = 0,
    /// Integers of 64 bits.
    Integer = 1,
    /// Numbers without an exponent.
    Double = 2,
    /// `true` and `false`.
    Boolean = 3,
    /// Strings with an ISO 8601 date and time, in UTC or without a zone.
    Timestamp = 4,
}

impl JsonType {
    /// All types, in the order of their tags.
    pub const ALL: [JsonType; 5] = [JsonType::Text, JsonType::Integer, JsonType::Double, JsonType::Boolean, JsonType::Timestamp];

    pub(super) fn to_arrow(self) -> DataType {
        match self {
            JsonType::Text => DataType::Utf8View,
            JsonType::Integer => DataType::Int64,
            JsonType::Double => DataType::Float64,
            JsonType::Boolean => DataType::Boolean,
            JsonType::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
        }
    }
}

/// A path that a segment stores as a typed child column.
#[derive(Clone, Copy, Debug)]
pub struct ShreddedPath {
    pub(crate) slot: usize,
    /// The number of its keys.
    pub depth: usize,
    /// The type of the child.
    pub ty: JsonType,
    /// The number of the child, for [`crate::Segment::child`].
    pub child: usize,
    /// The child has rows only for the documents that contain the path.
    pub is_sparse: bool,
    /// Some values do not fit the type, and are NULL in the child.
    pub has_untyped: bool,
    /// Some values are JSON `null`.
    pub has_json_nulls: bool,
    /// Some doubles were written with more than 15 digits.
    pub has_long_doubles: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct SlotDef {
    pub(crate) keys: Vec<String>,
    pub(crate) ty: JsonType,
    /// The format of the values that have no stored format.
    pub(super) format: u8,
    pub(super) flags: u8,
    /// The text that usually precedes the value, such as `,"name":`. A marker can include it.
    pub(super) prefix: Vec<u8>,
    pub(super) first_child: usize,
}

impl SlotDef {
    pub(super) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    pub(crate) fn is_sparse(&self) -> bool {
        self.has(SPARSE)
    }

    pub(crate) fn values_child(&self) -> usize {
        self.first_child + usize::from(self.is_sparse())
    }

    /// The index of the optional child with this flag.
    pub(super) fn child(&self, flag: u8) -> Option<usize> {
        self.has(flag).then(|| self.first_child + usize::from(flag > SPARSE) + (self.flags & (flag - 1)).count_ones() as usize)
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut out = vec![self.ty as u8, self.format, self.flags];
        for text in std::iter::once(&self.prefix[..]).chain(self.keys.iter().map(String::as_bytes)) {
            out.push(text.len() as u8);
            out.extend_from_slice(text);
        }
        out
    }

    fn from_bytes(bytes: &[u8], first_child: usize) -> Option<SlotDef> {
        let (&[ty, format, flags], mut rest) = bytes.split_first_chunk()?;
        let mut texts = vec![];
        while let Some(length) = rest.split_off_first() {
            texts.push(rest.split_off(..usize::from(*length))?.to_vec());
        }
        let mut texts = texts.into_iter();
        let (prefix, keys) = (texts.next()?, texts.map(|key| String::from_utf8(key).ok()).collect::<Option<_>>()?);
        Some(SlotDef { keys, ty: *JsonType::ALL.get(usize::from(ty))?, format, flags, prefix, first_child })
    }
}

/// No path of a slot is a prefix of another's.
#[derive(Debug)]
pub(crate) struct Schema {
    pub(crate) slots: Vec<SlotDef>,
}

impl Schema {
    /// The slot at these keys or at a prefix of them.
    pub(crate) fn find(&self, keys: &[String]) -> Option<ShreddedPath> {
        let (slot, def) = self.slots.iter().enumerate().find(|(_, def)| !def.keys.is_empty() && keys.starts_with(&def.keys))?;
        Some(ShreddedPath {
            slot,
            depth: def.keys.len(),
            ty: def.ty,
            child: def.values_child(),
            is_sparse: def.is_sparse(),
            // A text child has all values, whatever their spelling.
            has_untyped: def.has(EXCEPTIONS) && def.ty != JsonType::Text,
            has_json_nulls: def.has(JSON_NULLS),
            has_long_doubles: def.has(LONG_DOUBLES),
        })
    }

    pub(crate) fn read(child: &EncodedColumn) -> Result<Schema> {
        let invalid = || damaged("invalid schema of a shredded column");
        let rows = child.read(0, child.rows().min(MAX_SLOTS), None)?;
        let (mut slots, mut next_child) = (vec![], TEMPLATE_CHILD + 1);
        for bytes in rows.as_binary_opt::<i32>().ok_or_else(invalid)? {
            let slot = bytes.and_then(|bytes| SlotDef::from_bytes(bytes, next_child)).ok_or_else(invalid)?;
            next_child += 1 + (slot.flags & (JSON_NULLS - 1)).count_ones() as usize;
            slots.push(slot);
        }
        Ok(Schema { slots })
    }
}

/// The two bytes that replace a value, and optionally its prefix, in a template. Both are ASCII.
pub(super) fn marker(slot: usize, with_prefix: bool) -> [u8; 2] {
    [u8::from(with_prefix) << 1 | (slot >> 7) as u8, slot as u8 & 0x7f]
}

/// The arguments of [`marker`].
pub(super) fn read_marker(first: u8, second: u8) -> (usize, bool) {
    (usize::from(first & 1) << 7 | usize::from(second), first & 2 != 0)
}

/// Checks that a child has the expected type and length.
pub(super) fn expect(child: Arc<EncodedColumn>, ty: &DataType, rows: usize) -> Result<Arc<EncodedColumn>> {
    if child.ty == *ty && child.rows() == rows { Ok(child) } else { Err(damaged("unexpected child of a shredded column")) }
}
