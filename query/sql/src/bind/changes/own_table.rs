//! The table that only one statement has: the rows that it changes, returns or finds in conflict.
//!
//! [`TARGET`] and the names of the extra columns contain a reserved character, so they neither hide a user's name nor are hidden by one.
//! The other names need none, because their plans read no other table.

use stoa_plan::DataType;

use crate::bind::{Queries, Relation};
use crate::statement::ROW_COLUMN;
use crate::{SqlError, TableColumn, TableInfo};

/// The table that the plans of RETURNING scan: it has the columns of the changed one.
pub const CHANGED: &str = "$changed";

/// The table that the plan of [`crate::bind_duplicate_update`] scans.
pub const DUPLICATES: &str = "$duplicates";

/// The table that the values of a pipeline scan.
pub(super) const RECORDS: &str = "$records";

/// The changed table, with the address of each row after its columns.
pub(super) const TARGET: &str = "\u{1}target";

/// The name by which expressions read the address of a row.
pub(in crate::bind) const ADDRESS: &str = "\u{1}row";

/// The name by which expressions read a column of the row that was to be inserted.
pub(super) fn proposed(ordinal: usize) -> String {
    format!("\u{1}{ordinal}")
}

/// See the module.
#[derive(Clone)]
pub(in crate::bind) struct OwnTable {
    /// [`TARGET`], [`CHANGED`] or [`DUPLICATES`].
    pub name: &'static str,
    /// The table that the statement changes.
    pub info: TableInfo,
}

impl OwnTable {
    pub fn scan(self, binder: &mut Queries<'_, '_>) -> Result<Relation, SqlError> {
        let (table, readable) = (self.info.name.clone(), binder.namespace.catalog.readable_columns(&self.info.name));
        let rows = self.scan_all(binder)?;
        if let Some(readable) = readable {
            binder.columns.restrict(&table, &rows.columns, &readable);
        }
        Ok(rows)
    }

    fn scan_all(self, binder: &mut Queries<'_, '_>) -> Result<Relation, SqlError> {
        let OwnTable { name, mut info } = self;
        let (width, address) = (info.columns.len(), TableColumn::plain(ROW_COLUMN, DataType::UInt64, false));
        if name == TARGET {
            info.columns.push(address);
            let mut rows = binder.scan(&info, true);
            ADDRESS.clone_into(&mut rows.columns[width].name);
            return match binder.namespace.catalog.row_filter(&info.name)? {
                Some(filter) => crate::bind::row_policies::visible_rows(binder, &info.name, rows, &filter),
                None => Ok(rows),
            };
        }
        let mut digits = binder.namespace.catalog.second_digits(&info.name);
        digits.resize(width, None);
        name.clone_into(&mut info.name);
        (info.shard_key, info.unique_keys, info.reference) = (vec![], vec![], false);
        if name == CHANGED {
            let rows = binder.scan(&info, false);
            binder.columns.declare_precisions(rows.columns.iter().zip(digits), binder.settings.dialect);
            return Ok(rows);
        }
        // Whether a new row may have its NULLs is not checked yet.
        let new = |c: &TableColumn| TableColumn {
            interval: c.interval,
            ..TableColumn::plain(&format!("values${}", c.name), c.ty, true)
        };
        info.columns = std::iter::once(address).chain(info.columns.iter().cloned()).chain(info.columns.iter().map(new)).collect();
        let mut rows = binder.scan(&info, false);
        ADDRESS.clone_into(&mut rows.columns[0].name);
        rows.columns[1 + width..].iter_mut().enumerate().for_each(|(ordinal, field)| field.name = proposed(ordinal));
        binder.columns.declare_precisions(rows.columns[1..].iter().zip(digits.repeat(2)), binder.settings.dialect);
        Ok(rows)
    }
}
