//! The rules of a table, kept by the rows that a statement writes: defaults that are computed, generated columns, CHECK, and that the
//! values of an INTERVAL column that is stored as text are valid.
//!
//! All of them are one projection over the rows, which are in memory. Columns of the Arrow type Null are those that the statement gives no
//! values for: they get their defaults.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, NullArray, RecordBatch, RecordBatchOptions, UInt64Array};
use arrow::compute::{SortOptions, sort_to_indices, take};
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use parking_lot::Mutex;
use stoa_columnstore::{Check, ColumnDef, Computed, RowNames, TableDef};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_exec::write::{check_violation_message, generated_column_message};
use stoa_plan::Query;
use stoa_sql::{RowQuery, RowSelection, RowValue, TableInfo, quote_identifier};

pub(crate) use super::compile::condition;
use super::compile::is_named;
use super::returning::rows_table;
use super::{Writes, numbers};
use crate::names::view::table_info;
use crate::statements::expressions;
use crate::{Error, Result, conform};

/// Numbers the rows, or has their addresses.
const ROW: &str = "$row";

/// See the module.
pub(crate) struct Rules {
    /// The table, whose computed columns may be NULL until they are computed.
    def: TableDef,
    info: TableInfo,
    /// The last plan with its cache key: the time in it is that of all rows of a statement.
    planned: Mutex<Option<(String, Arc<Query>)>>,
}

impl Rules {
    /// Those of a table; `None` if it has none.
    pub fn of(def: &TableDef) -> Option<Rules> {
        (def.has_rules() || has_intervals(def)).then(|| {
            let mut loose = def.clone();
            for (ordinal, column) in loose.columns.iter_mut().enumerate() {
                column.nullable |= def.computed(ordinal).is_some();
            }
            let info =
                TableInfo { name: stoa_sql::CHANGED.to_owned(), shard_key: vec![], unique_keys: vec![], ..table_info(def) };
            Rules { info, def: loose, planned: Mutex::default() }
        })
    }

    /// Rows of the table as they are to be written.
    pub fn keep(&self, writes: &Writes, rows: &RecordBatch, names: RowNames, cancel: &CancelToken) -> Result<RecordBatch> {
        let missing = self.missing(rows);
        let rows = numbers::fill(writes, &self.def, &conform(&self.def, rows, names)?, cancel)?;
        let numbers: ArrayRef = Arc::new(UInt64Array::from_iter_values(0..rows.num_rows() as u64));
        let kept = self.computed(writes, &numbers, &rows, &missing, cancel);
        let kept = kept.map_err(|error| self.no_interval(&rows, names).unwrap_or(error))?;
        let (numbers, rows) = kept.split_first().ok_or_else(no_columns)?;
        // Threads may give their rows in another order.
        let ascending = numbers.as_primitive::<arrow::datatypes::UInt64Type>().values().is_sorted();
        if ascending {
            return self.batch(rows.to_vec());
        }
        let order = sort_to_indices(numbers, Some(SortOptions::default()), None).map_err(stoa_exec::Error::from)?;
        self.batch(
            rows.iter().map(|column| Ok(take(column, &order, None).map_err(stoa_exec::Error::from)?)).collect::<Result<_>>()?,
        )
    }

    /// The error for the first text of an INTERVAL column that is none, with its place, which the projection does not know.
    fn no_interval(&self, rows: &RecordBatch, names: RowNames) -> Option<Error> {
        let mut intervals = self.def.columns.iter().zip(rows.columns()).filter(|(column, _)| column.is_interval());
        intervals.find_map(|(column, texts)| {
            let read = stoa_exec::cast(texts, &column.logical_type().to_arrow(), true).ok()?;
            let row = (0..texts.len()).find(|row| texts.is_valid(*row) && read.is_null(*row))?;
            let place =
                format!("table '{}', column '{}', {} {}", self.def.name, column.name, names.unit, names.first + row as u64);
            Some(Error::Known(
                Cause::WrongValue,
                format!("{place}: '{}' is not a valid INTERVAL", array_value_to_string(texts, row).ok()?),
            ))
        })
    }

    /// The next rows of an INSERT that names these columns; none named: all.
    pub fn keep_next(
        &self,
        writes: &Writes,
        named: &[String],
        rows: &RecordBatch,
        names: &mut RowNames,
        cancel: &CancelToken,
    ) -> Result<RecordBatch> {
        let kept = self.keep(writes, &without_missing(&self.def, named, rows)?, *names, cancel)?;
        names.first += rows.num_rows() as u64;
        Ok(kept)
    }

    /// The same for rows whose first column is their address.
    pub fn keep_addressed(&self, writes: &Writes, rows: &RecordBatch, cancel: &CancelToken) -> Result<RecordBatch> {
        let (address, columns) = rows.columns().split_first().ok_or_else(no_columns)?;
        let address = arrow::compute::cast(address, &DataType::UInt64).map_err(stoa_exec::Error::from)?;
        let mut columns = columns.to_vec();
        for (ordinal, column) in columns.iter_mut().enumerate() {
            if matches!(self.def.computed(ordinal), Some(Computed::Generated(_))) {
                *column = Arc::new(NullArray::new(rows.num_rows()));
            }
        }
        let columns = conform(&self.def, &self.batch(columns)?, RowNames::default())?;
        let kept = self.computed(writes, &address, &columns, &vec![false; columns.num_columns()], cancel)?;
        let names = std::iter::once(ROW).chain(self.def.columns.iter().map(|column| column.name.as_str()));
        batch(names.map(str::to_owned).zip(kept).collect(), rows.num_rows())
    }

    /// The columns that a statement gives no values for.
    fn missing(&self, rows: &RecordBatch) -> Vec<bool> {
        rows.columns().iter().map(|column| column.data_type() == &DataType::Null).collect()
    }

    /// The computed columns behind the numbers of the rows.
    fn computed(
        &self,
        writes: &Writes,
        numbers: &ArrayRef,
        rows: &RecordBatch,
        missing: &[bool],
        cancel: &CancelToken,
    ) -> Result<Vec<ArrayRef>> {
        let given = if writes.cx().client.mysql { self.without_generated(writes, rows)? } else { None };
        let rows = given.as_ref().unwrap_or(rows);
        self.check_generated(rows)?;
        if rows.num_rows() == 0 || !self.has_work(missing) {
            return Ok(std::iter::once(numbers.clone()).chain(rows.columns().iter().cloned()).collect());
        }
        let plan = self.plan(writes, missing)?;
        let columns = std::iter::once((ROW.to_owned(), DataType::UInt64));
        let columns = columns.chain(self.def.columns.iter().map(|column| (column.name.clone(), column.ty.clone())));
        let arrays = std::iter::once(numbers.clone()).chain(rows.columns().iter().cloned()).collect();
        let table = rows_table(&self.def, stoa_sql::CHANGED, columns.collect(), arrays)?;
        let result = writes.store().execute_over(&plan, table, cancel)?;
        let computed = arrow::compute::concat_batches(&result.schema, &result.batches).map_err(stoa_exec::Error::from)?;
        let width = 1 + self.def.columns.len();
        for (check, violated) in self.def.checks.iter().zip(&computed.columns()[width..]) {
            let violated = arrow::compute::cast(violated, &DataType::Boolean).map_err(stoa_exec::Error::from)?;
            if let Some(row) = violated.as_boolean().iter().position(|violated| violated == Some(true)) {
                return Err(broken(&self.def, check, &computed.columns()[1..width], row));
            }
        }
        Ok(computed.columns()[..width].to_vec())
    }

    /// Dumps of MariaDB have the values of generated columns: these are computed again, with a note. `None`: there are none.
    fn without_generated(&self, writes: &Writes, rows: &RecordBatch) -> Result<Option<RecordBatch>> {
        let (mut columns, mut found) = (rows.columns().to_vec(), false);
        for (ordinal, column) in columns.iter_mut().enumerate() {
            let is_generated = matches!(self.def.computed(ordinal), Some(Computed::Generated(_)));
            if is_generated && column.null_count() < rows.num_rows() {
                found = true;
                *column = arrow::array::new_null_array(column.data_type(), rows.num_rows());
                let name = &self.def.columns[ordinal].name;
                writes.cx().diagnostics.warn(format!("column '{name}' is a generated column: the supplied values were ignored"));
            }
        }
        found.then(|| self.batch(columns)).transpose()
    }

    /// No statement writes a generated column.
    fn check_generated(&self, rows: &RecordBatch) -> Result<()> {
        for (ordinal, column) in self.def.columns.iter().enumerate() {
            if matches!(self.def.computed(ordinal), Some(Computed::Generated(_)))
                && rows.column(ordinal).null_count() < rows.num_rows()
            {
                return Err(generated(&self.def, &column.name));
            }
        }
        Ok(())
    }

    /// Whether anything has to be computed or checked for rows that lack these columns.
    fn has_work(&self, missing: &[bool]) -> bool {
        let is_computed = |(ordinal, missing): (usize, &bool)| match self.def.computed(ordinal) {
            Some(Computed::Default(_)) => *missing,
            Some(Computed::Generated(_)) => true,
            Some(Computed::Numbered { .. }) | None => false,
        };
        !self.def.checks.is_empty() || has_intervals(&self.def) || missing.iter().enumerate().any(is_computed)
    }

    fn plan(&self, writes: &Writes, missing: &[bool]) -> Result<Arc<Query>> {
        let pattern: String = missing.iter().map(|missing| if *missing { 'm' } else { 'g' }).collect();
        let key = format!("RULES {pattern}{} {}", self.def.revision(), quote_identifier(&self.def.name));
        let mut planned = self.planned.lock();
        if let Some((_, plan)) = planned.as_ref().filter(|(of, _)| *of == key) {
            return Ok(plan.clone());
        }
        let plan = Arc::new(writes.queries().physical(self.bind(writes, missing)?.0)?);
        *planned = Some((key, plan.clone()));
        Ok(plan)
    }

    /// Computes defaults, then generated columns, then which CHECK constraints are violated. The row number comes first.
    fn bind(&self, writes: &Writes, missing: &[bool]) -> Result<(Query, bool)> {
        let (def, mut info) = (&self.def, self.info.clone());
        info.columns.insert(0, stoa_sql::TableColumn::plain(ROW, stoa_plan::DataType::UInt64, false));
        let mut query = RowQuery::new(info.columns.len()).at(writes.cx().variables.timestamp());
        let mut slots: Vec<usize> = (1..info.columns.len()).collect();
        for (ordinal, column) in def.columns.iter().enumerate() {
            if let Some(Computed::Default(text)) = def.computed(ordinal).filter(|_| missing[ordinal]) {
                slots[ordinal] = query.push(expressions::default(text, column.logical_type()));
            }
        }
        let given = expressions::scope(def, |ordinal| Some(slots[ordinal]));
        for (ordinal, column) in def.columns.iter().enumerate() {
            if let Some(Computed::Generated(text)) = def.computed(ordinal) {
                slots[ordinal] = query.push(expressions::assigned(text, &given, column.logical_type()));
            }
        }
        let (all, mut output) = (expressions::scope(def, |ordinal| Some(slots[ordinal])), vec![0]);
        for (column, slot) in def.columns.iter().zip(slots) {
            output.push(if column.is_interval() {
                query.push(RowValue::Slot(slot).cast(stoa_plan::DataType::Utf8))
            } else {
                slot
            });
        }
        output.extend(def.checks.iter().map(|check| query.push(expressions::violation(&check.condition, &all))));
        Ok(query.bind_in(&info, &writes.queries().view(), RowSelection::All, &output)?)
    }

    fn batch(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch> {
        let rows = columns.first().map_or(0, Array::len);
        batch(self.def.columns.iter().map(|column| column.name.clone()).zip(columns).collect(), rows)
    }
}

/// The error of a row for which a condition is false, with its values.
pub(crate) fn broken(def: &TableDef, check: &Check, columns: &[ArrayRef], row: usize) -> Error {
    Error::Known(Cause::FailedCheck, check_violation_message(def, (&check.name, condition(check)), columns, row))
}

fn has_intervals(def: &TableDef) -> bool {
    def.columns.iter().any(ColumnDef::is_interval)
}

/// The columns of an INSERT that it does not name, as those without values.
fn without_missing(def: &TableDef, named: &[String], rows: &RecordBatch) -> Result<RecordBatch> {
    let columns = def.columns.iter().enumerate().zip(rows.columns()).map(|((ordinal, column), values)| {
        let missing = def.computed(ordinal).is_some() && !is_named(named, column);
        (column.name.clone(), if missing { Arc::new(NullArray::new(rows.num_rows())) } else { values.clone() })
    });
    batch(columns.collect(), rows.num_rows())
}

/// The error of a statement that writes a generated column.
pub(crate) fn generated(def: &TableDef, column: &str) -> Error {
    Error::Invalid(generated_column_message(def, column))
}

fn batch(columns: Vec<(String, ArrayRef)>, rows: usize) -> Result<RecordBatch> {
    let fields = columns.iter().map(|(name, column)| arrow::datatypes::Field::new(name, column.data_type().clone(), true));
    let schema = Arc::new(arrow::datatypes::Schema::new(fields.collect::<Vec<_>>()));
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    let columns = columns.into_iter().map(|(_, column)| column).collect();
    Ok(RecordBatch::try_new_with_options(schema, columns, &options).map_err(stoa_exec::Error::from)?)
}

fn no_columns() -> Error {
    Error::Invalid("rows without columns".to_owned())
}
