//! The rules of a table, kept by the rows that a statement writes: defaults that are computed, generated columns, CHECK, and that the
//! texts of an INTERVAL column are INTERVALs.
//!
//! All of them are one projection over the rows, which are in memory. Columns of the Arrow type Null are those that the statement gives no
//! values for: they get their defaults.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, NullArray, RecordBatch, RecordBatchOptions, UInt64Array};
use arrow::compute::{SortOptions, sort_to_indices, take};
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use parking_lot::Mutex;
use stoa_columnstore::{Check, ColumnDef, Computed, RowNames, TableDef, conform};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::functions::Volatility;
use stoa_plan::{Expr, Node, Plan, Query};
use stoa_sql::TableInfo;

use super::returning::rows_table;
use super::view::column_type;
use super::{Session, ddl, numbers, table_info};
use crate::{Error, Result};

/// Numbers the rows, or has their addresses.
const ROW: &str = "$row";
/// Most columns of a row that an error shows, and characters of each.
const SHOWN: (usize, usize) = (12, 40);

/// See the module.
pub(super) struct Rules {
    /// The table, whose computed columns may be NULL until they are computed.
    def: TableDef,
    info: TableInfo,
    /// The last projection and its plan: the time in it is that of all rows of a statement.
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
            let info = TableInfo { name: stoa_sql::CHANGED.to_owned(), shard_key: vec![], ..table_info(def) };
            Rules { info, def: loose, planned: Mutex::default() }
        })
    }

    /// Rows of the table as they are to be written.
    pub fn keep(&self, session: &Session, rows: &RecordBatch, names: RowNames, cancel: &CancelToken) -> Result<RecordBatch> {
        let missing = self.missing(rows);
        let rows = numbers::fill(session, &self.def, &conform(&self.def, rows, names)?, cancel)?;
        let numbers: ArrayRef = Arc::new(UInt64Array::from_iter_values(0..rows.num_rows() as u64));
        let kept = self.computed(session, &numbers, &rows, &missing, cancel);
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
            let read = stoa_exec::cast(texts, &column_type(column).to_arrow(), true).ok()?;
            let row = (0..texts.len()).find(|row| texts.is_valid(*row) && read.is_null(*row))?;
            let place =
                format!("table '{}', column '{}', {} {}", self.def.name, column.name, names.unit, names.first + row as u64);
            Some(Error::Known(
                Cause::WrongValue,
                format!("{place}: '{}' is no INTERVAL", array_value_to_string(texts, row).ok()?),
            ))
        })
    }

    /// All rows of an INSERT that names these columns; none named: all.
    pub fn keep_all(
        &self,
        session: &Session,
        named: &[String],
        rows: &[RecordBatch],
        cancel: &CancelToken,
    ) -> Result<Vec<RecordBatch>> {
        let mut names = RowNames::default();
        let keep = |rows: &RecordBatch| self.keep_next(session, named, rows, &mut names, cancel);
        rows.iter().filter(|rows| rows.num_rows() > 0).map(keep).collect()
    }

    /// The same for the next ones of these rows.
    pub fn keep_next(
        &self,
        session: &Session,
        named: &[String],
        rows: &RecordBatch,
        names: &mut RowNames,
        cancel: &CancelToken,
    ) -> Result<RecordBatch> {
        let kept = self.keep(session, &without_missing(&self.def, named, rows)?, *names, cancel)?;
        names.first += rows.num_rows() as u64;
        Ok(kept)
    }

    /// The same for rows whose first column is their address; `numbers`: columns that are numbered get numbers in the place of NULLs.
    pub fn keep_addressed(
        &self,
        session: &Session,
        rows: &RecordBatch,
        numbers: bool,
        cancel: &CancelToken,
    ) -> Result<RecordBatch> {
        let (address, columns) = rows.columns().split_first().ok_or_else(no_columns)?;
        let address = arrow::compute::cast(address, &DataType::UInt64).map_err(stoa_exec::Error::from)?;
        let mut columns = columns.to_vec();
        for (ordinal, column) in columns.iter_mut().enumerate() {
            if matches!(self.def.computed(ordinal), Some(Computed::Generated(_))) {
                *column = Arc::new(NullArray::new(rows.num_rows()));
            }
        }
        let columns = conform(&self.def, &self.batch(columns)?, RowNames::default())?;
        let columns = if numbers { numbers::fill(session, &self.def, &columns, cancel)? } else { columns };
        let kept = self.computed(session, &address, &columns, &vec![false; columns.num_columns()], cancel)?;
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
        session: &Session,
        numbers: &ArrayRef,
        rows: &RecordBatch,
        missing: &[bool],
        cancel: &CancelToken,
    ) -> Result<Vec<ArrayRef>> {
        let given = if session.mysql { self.without_generated(session, rows)? } else { None };
        let rows = given.as_ref().unwrap_or(rows);
        self.check_generated(rows)?;
        let Some(text) = self.projection(missing).filter(|_| rows.num_rows() > 0) else {
            return Ok(std::iter::once(numbers.clone()).chain(rows.columns().iter().cloned()).collect());
        };
        let plan = self.plan(session, text)?;
        let columns = std::iter::once((ROW.to_owned(), DataType::UInt64));
        let columns = columns.chain(self.def.columns.iter().map(|column| (column.name.clone(), column.ty.clone())));
        let arrays = std::iter::once(numbers.clone()).chain(rows.columns().iter().cloned()).collect();
        let table = rows_table(&self.def, stoa_sql::CHANGED, columns.collect(), arrays)?;
        let result = session.store.execute_over(&plan, table, cancel)?;
        let computed = arrow::compute::concat_batches(&result.schema, &result.batches).map_err(stoa_exec::Error::from)?;
        let width = 1 + self.def.columns.len();
        for (check, kept) in self.def.checks.iter().zip(&computed.columns()[width..]) {
            let kept = arrow::compute::cast(kept, &DataType::Boolean).map_err(stoa_exec::Error::from)?;
            if let Some(row) = first_false(kept.as_boolean()) {
                return Err(broken(&self.def, check, &computed.columns()[1..width], row));
            }
        }
        Ok(computed.columns()[..width].to_vec())
    }

    /// Dumps of MariaDB have the values of generated columns: these are computed again, with a note. `None`: there are none.
    fn without_generated(&self, session: &Session, rows: &RecordBatch) -> Result<Option<RecordBatch>> {
        let (mut columns, mut found) = (rows.columns().to_vec(), false);
        for (ordinal, column) in columns.iter_mut().enumerate() {
            let is_generated = matches!(self.def.computed(ordinal), Some(Computed::Generated(_)));
            if is_generated && column.null_count() < rows.num_rows() {
                found = true;
                *column = arrow::array::new_null_array(column.data_type(), rows.num_rows());
                let name = &self.def.columns[ordinal].name;
                session.warn(format!("column '{name}' is generated from other columns: its values were left out"));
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

    /// The query that computes and checks: first defaults, then generated columns, then conditions. `None` if there is nothing to do.
    fn projection<'a>(&'a self, missing: &[bool]) -> Option<String> {
        let mut from = format!("{} AS {}", quoted(stoa_sql::CHANGED), quoted(&self.def.name));
        let mut changed = !self.def.checks.is_empty() || has_intervals(&self.def);
        let default = |ordinal: usize| match self.def.computed(ordinal) {
            Some(Computed::Default(text)) if missing[ordinal] => Some(text),
            _ => None,
        };
        let generated = |ordinal: usize| match self.def.computed(ordinal) {
            Some(Computed::Generated(text)) => Some(text),
            _ => None,
        };
        let steps: [&dyn Fn(usize) -> Option<&'a String>; 2] = [&default, &generated];
        for step in steps {
            if (0..self.def.columns.len()).any(|ordinal| step(ordinal).is_some()) {
                let columns = self.columns(step);
                from = format!("(SELECT {columns} FROM {from}) AS {}", quoted(&self.def.name));
                changed = true;
            }
        }
        let mut items = quoted(ROW);
        for column in &self.def.columns {
            let name = quoted(&column.name);
            items.push_str(&if column.is_interval() { format!(", CAST({name} AS TEXT) AS {name}") } else { format!(", {name}") });
        }
        for (at, check) in self.def.checks.iter().enumerate() {
            items.push_str(&format!(", ({}) IS NOT FALSE AS {}", check.condition, quoted(&format!("$check {at}"))));
        }
        changed.then(|| format!("SELECT {items} FROM {from}"))
    }

    /// A SELECT list of all columns, some of which are computed.
    fn columns<'a>(&'a self, computed: &dyn Fn(usize) -> Option<&'a String>) -> String {
        let mut items = quoted(ROW);
        for (ordinal, column) in self.def.columns.iter().enumerate() {
            let name = quoted(&column.name);
            match computed(ordinal) {
                Some(text) => items.push_str(&format!(", {} AS {name}", self.cast(ordinal, text))),
                None => items.push_str(&format!(", {name}")),
            }
        }
        items
    }

    /// An expression as a value of a column; its declared length is checked when the row is written.
    fn cast(&self, ordinal: usize, text: &str) -> String {
        format!("CAST(({text}) AS {})", ddl::sql_type_name(column_type(&self.def.columns[ordinal])))
    }

    fn plan(&self, session: &Session, text: String) -> Result<Arc<Query>> {
        let mut planned = self.planned.lock();
        if let Some((_, plan)) = planned.as_ref().filter(|(of, _)| *of == text) {
            return Ok(plan.clone());
        }
        let plan = session.kept_plan(&text, || self.bind(session, &text))?;
        *planned = Some((text, plan.clone()));
        Ok(plan)
    }

    fn bind(&self, session: &Session, text: &str) -> Result<(Query, bool)> {
        let mut info = self.info.clone();
        info.columns.insert(0, stoa_sql::TableColumn::plain(ROW, stoa_plan::DataType::UInt64, false));
        Ok(stoa_sql::bind_over(text, &info, &stoa_sql::Catalog::session(&session.view()))?)
    }

    /// Checks that the expressions of a new definition mean something, and are of one row.
    pub fn check_definition(&self, session: &Session) -> Result<()> {
        let table = quoted(&self.def.name);
        let invalid =
            |what: &str, error: Error| Error::Known(error.cause(), format!("table '{}', {what}: {error}", self.def.name));
        for (ordinal, column) in self.def.columns.iter().enumerate() {
            let (what, from) = match self.def.computed(ordinal) {
                Some(Computed::Default(text)) => (format!("DEFAULT of column '{}'", column.name), self.cast(ordinal, text)),
                Some(Computed::Generated(text)) => {
                    let from = format!("{} FROM {} AS {table}", self.cast(ordinal, text), quoted(stoa_sql::CHANGED));
                    (format!("generated column '{}'", column.name), from)
                }
                _ => continue,
            };
            let (query, timeless) = self.given_only().bind(session, &format!("SELECT {from}")).map_err(|e| invalid(&what, e))?;
            if matches!(self.def.computed(ordinal), Some(Computed::Generated(_))) && !timeless {
                let why = "its expression would not always give the same for a row";
                return Err(Error::Invalid(format!("table '{}', {what}: {why}", self.def.name)));
            }
            self.check_one_row(&what, &query)?;
        }
        for check in &self.def.checks {
            let what = format!("CHECK '{}'", check.name);
            let text = format!("SELECT ({}) IS NOT FALSE FROM {} AS {table}", check.condition, quoted(stoa_sql::CHANGED));
            let (query, _) = self.bind(session, &text).map_err(|e| invalid(&what, e))?;
            self.check_one_row(&what, &query)?;
        }
        Ok(())
    }

    /// The same without the generated columns, which do not read each other.
    fn given_only(&self) -> Rules {
        let is_given = |ordinal: &usize| !matches!(self.def.computed(*ordinal), Some(Computed::Generated(_)));
        let columns = (0..self.info.columns.len()).filter(is_given).map(|ordinal| self.info.columns[ordinal].clone()).collect();
        Rules { def: self.def.clone(), info: TableInfo { columns, ..self.info.clone() }, planned: Mutex::default() }
    }

    fn check_one_row(&self, what: &str, query: &Query) -> Result<()> {
        if query.plans().into_iter().all(is_of_one_row) {
            return Ok(());
        }
        let why = "subqueries, aggregates and window functions are not supported";
        Err(Error::Known(Cause::NotSupported, format!("table '{}', {what}: {why}", self.def.name)))
    }

    fn batch(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch> {
        let rows = columns.first().map_or(0, Array::len);
        batch(self.def.columns.iter().map(|column| column.name.clone()).zip(columns).collect(), rows)
    }
}

/// Rows of an UPDATE, behind their addresses, as they are to be written.
pub(super) fn keep_addressed(
    rules: Option<&Rules>,
    session: &Session,
    rows: Vec<RecordBatch>,
    cancel: &CancelToken,
) -> Result<Vec<RecordBatch>> {
    let Some(rules) = rules else { return Ok(rows) };
    rows.iter().filter(|rows| rows.num_rows() > 0).map(|rows| rules.keep_addressed(session, rows, false, cancel)).collect()
}

/// The error of a row for which a condition is false, with its values.
pub(super) fn broken(def: &TableDef, check: &Check, columns: &[ArrayRef], row: usize) -> Error {
    let value = |column: &ArrayRef| match column.is_null(row) {
        true => "NULL".to_owned(),
        false => {
            let text = array_value_to_string(column, row).unwrap_or_else(|_| "?".to_owned());
            match text.char_indices().nth(SHOWN.1) {
                Some((end, _)) => format!("{}...", &text[..end]),
                None => text,
            }
        }
    };
    let values = def.columns.iter().zip(columns).take(SHOWN.0);
    let mut values: Vec<String> = values.map(|(column, values)| format!("{} = {}", column.name, value(values))).collect();
    if columns.len() > SHOWN.0 {
        values.push("...".to_owned());
    }
    let (table, values) = (&def.name, values.join(", "));
    let (_, condition) = stoa_sql::Dialect::of(&check.condition);
    let what = format!("table '{table}': the row ({values}) fails CHECK '{}' ({condition})", check.name);
    Error::Known(Cause::FailedCheck, what)
}

fn has_intervals(def: &TableDef) -> bool {
    def.columns.iter().any(ColumnDef::is_interval)
}

/// The columns of an INSERT that it does not name, as those without values.
fn without_missing(def: &TableDef, named: &[String], rows: &RecordBatch) -> Result<RecordBatch> {
    let is_named = |name: &str| named.is_empty() || named.iter().any(|other| other.eq_ignore_ascii_case(name));
    let columns = def.columns.iter().enumerate().zip(rows.columns()).map(|((ordinal, column), values)| {
        let missing = def.computed(ordinal).is_some() && !is_named(&column.name);
        (column.name.clone(), if missing { Arc::new(NullArray::new(rows.num_rows())) } else { values.clone() })
    });
    batch(columns.collect(), rows.num_rows())
}

/// What a column that is added with a computed default holds in the rows that are there; `None`: another value in each.
pub(super) fn first_value(session: &Session, column: &stoa_sql::ColumnDef, expression: &str) -> Result<Option<ArrayRef>> {
    let sql = format!("SELECT CAST(({expression}) AS {})", ddl::sql_type_name(column.ty));
    let info =
        TableInfo { name: String::new(), columns: vec![], shard_key: vec![], unique_keys: vec![], reference: false, revision: 0 };
    let (query, _) = stoa_sql::bind_over(&sql, &info, &stoa_sql::Catalog::session(&session.view()))?;
    let mut volatile = false;
    let mut look = |expr: &Expr| {
        volatile |= matches!(expr, Expr::Function { function, .. } if function.signature().volatility == Volatility::Volatile);
    };
    for plan in query.plans() {
        plan.walk(&mut |plan| plan.expressions().into_iter().for_each(|expr| expr.walk(&mut look)));
    }
    if volatile {
        return Ok(None);
    }
    let rows = session.store.execute(&session.physical(query)?, &CancelToken::default())?;
    let value = rows.batches.iter().find(|rows| rows.num_rows() == 1).map(|rows| rows.column(0).clone());
    let value = value.ok_or_else(|| Error::Invalid(format!("the DEFAULT of column '{}' has no value", column.name)))?;
    ddl::as_stored(&value, column.ty).map(Some)
}

/// The error of a statement that writes a generated column.
pub(super) fn generated(def: &TableDef, column: &str) -> Error {
    let way_out = "leave it out, or write DEFAULT";
    Error::Invalid(format!("column '{column}' of table '{}' is generated from other columns: {way_out}", def.name))
}

fn is_of_one_row(plan: &Plan) -> bool {
    matches!(plan.node, Node::Project { .. } | Node::Scan(_) | Node::Values(_)) && plan.inputs().into_iter().all(is_of_one_row)
}

fn first_false(values: &BooleanArray) -> Option<usize> {
    (0..values.len()).find(|row| values.is_valid(*row) && !values.value(*row))
}

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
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
