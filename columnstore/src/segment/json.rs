//! Access to the paths of shredded JSON columns. Only the children that a path needs are opened.

use std::sync::Arc;

use super::Segment;
use crate::encoding::shredded::{JsonDocuments, JsonSlot, SCHEMA_CHILD, Schema, ShreddedPath};
use crate::{Datum, EncodedColumn, Encoding, Result};

/// Integers are printed once per possible value if there are this many rows for each.
const ROWS_PER_ENTRY: i128 = 8;

impl Segment {
    /// The shredded path that equals these object keys or a prefix of them.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn shredded_path(&self, ordinal: usize, keys: &[String]) -> Result<Option<ShreddedPath>> {
        Ok(self.json_schema(ordinal)?.and_then(|schema| schema.find(keys)))
    }

    /// Opens a path that [`Segment::shredded_path`] returned.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn json_slot(&self, ordinal: usize, path: &ShreddedPath) -> Result<JsonSlot> {
        let schema = self.json_schema(ordinal)?;
        let def = schema.as_ref().and_then(|schema| schema.slots.get(path.slot)).ok_or_else(|| self.no_column(ordinal))?;
        let footer = self.pin_footer(ordinal, &[path.child])?;
        let zone = footer.zone();
        let few = 0..i128::from(zone.rows) / ROWS_PER_ENTRY;
        let range = match (&zone.min, &zone.max) {
            (Some(Datum::Int(low)), Some(Datum::Int(high))) if few.contains(&high.saturating_sub(*low)) => {
                i64::try_from(*low).ok().zip(i64::try_from(*high).ok())
            }
            _ => None,
        };
        JsonSlot::open(def, self.rows(), &|child| self.json_child(ordinal, child), range)
    }

    /// The documents, pruned to the path of these object keys; `None` if the column is not shredded.
    ///
    /// # Errors
    /// As [`Segment::column`].
    pub fn pruned_documents(&self, ordinal: usize, keys: &[String]) -> Result<Option<JsonDocuments>> {
        let open = |child| self.json_child(ordinal, child);
        self.json_schema(ordinal)?.map(|schema| JsonDocuments::pruned(&schema, keys, self.rows(), &open)).transpose()
    }

    fn json_child(&self, ordinal: usize, child: usize) -> Result<Arc<EncodedColumn>> {
        Ok(Arc::clone(&self.pin_child(ordinal, &[child])?.encoded))
    }

    fn json_schema(&self, ordinal: usize) -> Result<Option<Arc<Schema>>> {
        if self.memory.is_some() || self.encoding(ordinal)? != Encoding::Shredded {
            return Ok(None);
        }
        let child = self.pin_child(ordinal, &[SCHEMA_CHILD])?;
        if let Some(schema) = child.json_schema.get() {
            return Ok(Some(Arc::clone(schema)));
        }
        let schema = Schema::read(&child.encoded)?;
        Ok(Some(Arc::clone(child.json_schema.get_or_init(|| Arc::new(schema)))))
    }
}
