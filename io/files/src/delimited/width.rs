//! Fits a record to the number of fields of its file.

use super::records::{Kind, Records, is_blank};

/// The meaning of a delimiter at the end of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trailing {
    /// It is ignored after the last field.
    Allowed,
    /// It must follow the last field, as in `.tbl` files.
    Required,
    /// It is part of the line terminator, so it never starts a field.
    Terminator,
}

/// The fields that records must have.
#[derive(Clone, Copy, Debug)]
pub struct Width {
    /// Their number.
    pub fields: usize,
    /// Missing fields at the end are NULL.
    pub null_padding: bool,
    /// See [`Trailing`].
    pub trailing: Trailing,
}

/// The result of [`Width::fit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    /// The record now has the width.
    Record,
    /// It was a blank line, and is removed.
    Blank,
    /// It has another number of fields. The caller must remove it.
    Mismatch,
}

impl Width {
    /// Fits the last record, whose fields start at `first`.
    #[inline]
    pub fn fit(self, records: &mut Records, first: usize) -> Fit {
        let (mut found, is_required) = (records.fields() - first, self.trailing == Trailing::Required);
        if found == self.fields && self.trailing == Trailing::Allowed {
            return Fit::Record;
        }
        // A blank line is a record only in files with one column.
        if found == 1 && (self.fields != 1 || is_required) && is_blank(records.text(records.rows() - 1)) {
            records.drop_record(first);
            return Fit::Blank;
        }
        let is_surplus = found == self.fields + 1 || (found > 1 && self.trailing == Trailing::Terminator);
        if is_surplus && matches!(records.field(first + found - 1), ([], Kind::Plain | Kind::Null)) {
            records.drop_field();
            found -= 1;
        } else if is_required {
            return Fit::Mismatch;
        }
        if !self.accepts(found) {
            return Fit::Mismatch;
        }
        records.pad(self.fields - found);
        Fit::Record
    }

    /// Whether a record may have so many fields.
    pub fn accepts(self, found: usize) -> bool {
        found == self.fields || (found < self.fields && self.null_padding)
    }

    /// The reason for a [`Fit::Mismatch`].
    pub fn mismatch(self, found: usize) -> String {
        format!("{} field{} expected, found {found}", self.fields, if self.fields == 1 { "" } else { "s" })
    }
}
