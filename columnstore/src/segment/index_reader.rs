//! Reads the ordered index of a segment, together with the columns that hold its keys.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::ArrayRef;
use stoa_types::Collation;

use super::{Column, Segment};
use crate::Datum;
use crate::definition::indexes::ordered_column;
use crate::encoding::value_at;
use crate::index::key_encoding::{KeyRanges, MAX_KEY_BYTES, push_bytes, push_value};
use crate::index::ordered::Search;

/// The rows of a segment in key order, deleted ones included. A *position* counts rows in that order.
///
/// Methods return `None` if something is unreadable. The caller then scans the segment, which repairs or reports a damaged column.
/// A damaged index is rebuilt in the background.
pub struct IndexReader<'a> {
    segment: &'a Segment,
    owner: u64,
    search: Search,
    columns: KeyColumns<'a>,
}

enum Values<'a> {
    InMemory(&'a ArrayRef),
    Stored(Arc<Column>),
}

struct KeyColumns<'a> {
    columns: Vec<(Values<'a>, Option<Collation>)>,
    collated: String,
}

impl KeyColumns<'_> {
    fn write(&mut self, row: u32, columns: Range<usize>, key: &mut Vec<u8>) -> Option<()> {
        key.clear();
        for (values, collation) in &self.columns[columns] {
            let value = match values {
                Values::InMemory(values) => value_at(values, row as usize),
                Values::Stored(column) => column.encoded().value(row as usize),
            };
            match (value.ok()?, collation) {
                (Some(Datum::Bytes(text)), Some(collation)) => {
                    self.collated.clear();
                    collation.write_key(std::str::from_utf8(&text).ok()?, &mut self.collated);
                    push_bytes(self.collated.as_bytes(), key);
                }
                (value, _) => push_value(value.as_ref(), key),
            }
        }
        key.truncate(MAX_KEY_BYTES);
        Some(())
    }

    fn write_all(&mut self, row: u32, key: &mut Vec<u8>) -> Option<()> {
        self.write(row, 0..self.columns.len(), key)
    }
}

impl<'a> IndexReader<'a> {
    /// Opens the index on the columns `key`, of which the first `used` are compared. `None` if it is not built.
    pub fn open(segment: &'a Segment, key: &[u32], used: usize) -> Option<IndexReader<'a>> {
        let column = |&ordinal: &u32| {
            let values = match segment.unencoded(ordinal as usize) {
                Some(values) => Values::InMemory(values),
                None => Values::Stored(segment.pin(ordinal as usize).ok()?),
            };
            Some((values, ordered_column(&segment.def, ordinal).collation))
        };
        let columns = key.get(..used)?.iter().map(column).collect::<Option<_>>()?;
        let segment = segment.index_part(key);
        let (owner, search) = segment.search_ordered(key)?;
        Some(IndexReader { segment, owner, search, columns: KeyColumns { columns, collated: String::new() } })
    }

    /// Whether the segment itself is in key order.
    #[must_use]
    pub fn is_in_row_order(&self) -> bool {
        self.search.is_in_row_order()
    }

    /// Ascending ranges of positions that include those of the keys. Also `None` if there are more than `most` positions.
    pub fn positions(&mut self, keys: &KeyRanges, most: usize) -> Option<Vec<Range<usize>>> {
        self.search.positions(keys, most, &mut |row, key| self.columns.write_all(row, key))
    }

    /// The first position at or after `from` whose key is not below one of integers.
    pub(crate) fn seek_integers(&mut self, values: impl Iterator<Item = i64>, from: usize) -> Option<usize> {
        let mut bound = vec![];
        values.for_each(|value| push_value(Some(&Datum::Int(value.into())), &mut bound));
        self.search.seek(&bound, from, &mut |row, key| self.columns.write_all(row, key))
    }

    /// The row at a position.
    pub fn row(&mut self, position: usize) -> Option<u32> {
        self.search.row(position)
    }

    /// Replaces `key` with the key that a row has in some of the compared columns, up to [`MAX_KEY_BYTES`].
    pub fn key(&mut self, row: u32, columns: Range<usize>, key: &mut Vec<u8>) -> Option<()> {
        self.columns.write(row, columns, key)
    }

    /// The first of some positions that has the same key as the last.
    pub fn start_of_last_key(&mut self, positions: Range<usize>) -> Option<usize> {
        let (last, mut bound) = (positions.end - 1, vec![]);
        self.columns.write_all(self.search.row(last)?, &mut bound)?;
        let mut key_of = |row: u32, key: &mut Vec<u8>| self.columns.write_all(row, key);
        if last == positions.start || self.search.is_below(last - 1, &bound, &mut key_of)? {
            return Some(last);
        }
        Some(self.search.seek(&bound, positions.start, &mut key_of)?.min(last))
    }
}

impl Drop for IndexReader<'_> {
    fn drop(&mut self) {
        if self.search.is_damaged {
            self.segment.stored.discard_index(self.owner);
        }
    }
}
