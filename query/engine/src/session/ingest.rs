//! Bulk ingestion: a stream of Arrow batches into a new or existing table, atomically.
//!
//! Appending follows the rules of INSERT, and creating those of CREATE [OR REPLACE] TABLE AS. Privileges are checked before rows are read.

use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray, RecordBatch, UInt32Array, new_null_array};
use arrow::compute::take;
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::Cause;
use stoa_exec::{CancelToken, Progress};
use stoa_plan::DataType;
use stoa_sql::internal::CastRules;
use stoa_sql::{BitmapIndex, ColumnDef, CreateTable, Statement};

use super::Dispatcher;
use crate::consumer::Out;
use crate::ddl::{create, log};
use crate::stored_values::{assigned, sql_type_name};
use crate::table_locks::WriteIntent;
use crate::transaction::implicit_commit;
use crate::transaction::limits::Workload;
use crate::visible;
use crate::{Error, Result, Rows, Session, existing};

/// The target of [`Session::ingest`].
#[derive(Clone, Debug)]
pub struct Ingest {
    /// The table, in the current database.
    pub table: String,
    /// Whether the name refers to the session's temporary tables only.
    pub temporary: bool,
    /// Names and types of the incoming columns.
    pub columns: Vec<(String, DataType)>,
    /// Whether a missing table is created.
    pub create: bool,
    /// What happens to an existing table.
    pub if_exists: IfExists,
}

/// What an [`Ingest`] does with an existing table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    /// It is an error.
    Fail,
    /// The rows are added. Columns are matched by name, and omitted ones get their defaults.
    Append,
    /// A new table replaces it.
    Replace,
}

/// Writes all incoming rows to a table. It can be called once.
type Fill<'a> = dyn FnMut(&mut dyn Rows) -> Result<()> + 'a;

impl Session {
    /// Writes `batches` to a table, and returns the number of rows.
    ///
    /// # Errors
    /// Those of the equivalent statement, or of `batches`. The table is unchanged then.
    pub fn ingest(
        &self,
        ingest: &Ingest,
        batches: &mut dyn Iterator<Item = Result<RecordBatch>>,
        cancel: &CancelToken,
    ) -> Result<u64> {
        let mut fill = |target: &mut dyn Rows| {
            let sources = ingest.sources(target.table())?;
            let (cx, mut names) = (self.dispatcher.cx(), RowNames::default());
            for batch in &mut *batches {
                cancel.check()?;
                let batch = in_table_order(target.table(), &sources, &batch?, names, cx.casts(cx.client_dialect()))?;
                names.first += batch.num_rows() as u64;
                target.push(&batch)?;
            }
            Ok(cancel.check()?)
        };
        self.dispatcher
            .transactions()
            .limits()
            .limit(Workload::Other, cancel, |cancel| self.dispatcher.here().ingest_into(ingest, &mut fill, cancel))
            .map_err(visible::visible_error)
    }
}

impl Dispatcher {
    fn ingest_into(&self, ingest: &Ingest, fill: &mut Fill<'_>, cancel: &CancelToken) -> Result<u64> {
        let table = &ingest.table;
        if table.is_empty() || stoa_plan::names::has_reserved_character(table) {
            return Err(Error::Invalid(format!("invalid table name {table:?}")));
        }
        let intent = self
            .transactions()
            .locks()
            .write_intent(self.transactions().locks().lock_scope(table).filter(|_| !ingest.temporary), cancel)?;
        let is_stored = !ingest.temporary && self.transactions().with_fresh_catalog(|| existing(self.store(), table)).is_ok();
        let _intent = if is_stored && ingest.if_exists == IfExists::Append { intent } else { intent.map(WriteIntent::of_ddl) };
        // Without a stored table of the name, an append finds a temporary one, as INSERT does.
        let may_be_temporary = ingest.temporary || !is_stored && ingest.if_exists == IfExists::Append;
        let has_temporary = may_be_temporary && self.names().temporary_name(table).is_some();
        let without_temporary = self.scoped(|names| names.temporary = names.no_temporary());
        let session = if ingest.temporary || has_temporary { self } else { &without_temporary };
        match (is_stored || has_temporary, ingest.if_exists) {
            (false, _) if ingest.create => session.create_ingested(&ingest.definition(false), fill, cancel),
            (false, _) => {
                Err(Error::Known(Cause::NoTable, format!("table '{table}' does not exist: use mode 'create' to create it")))
            }
            (true, IfExists::Append) => session.append(table, fill, cancel),
            (true, IfExists::Replace) => session.create_ingested(&ingest.definition(true), fill, cancel),
            (true, IfExists::Fail) => {
                Err(Error::Invalid(format!("table '{table}' already exists: use mode 'append' or 'replace'")))
            }
        }
    }

    fn append(&self, table: &str, fill: &mut Fill<'_>, cancel: &CancelToken) -> Result<u64> {
        let mut rows = self.writes().load(table, true, cancel)?;
        fill(&mut *rows)?;
        rows.finish()
    }

    fn create_ingested(&self, create: &CreateTable, fill: &mut Fill<'_>, cancel: &CancelToken) -> Result<u64> {
        // The rows of a new table commit with the table.
        let own = self.with_own_transaction();
        own.transactions().set_autocommit(true, cancel)?;
        let written = Statement::CreateTable(create.clone());
        let (statement, renamed) = self.ddl().with_temporary(&written)?.unwrap_or_else(|| (written, Default::default()));
        let resolved = if let Statement::CreateTable(resolved) = &statement { resolved } else { create };
        self.queries().check_privileges(&statement)?;
        self.transactions().admit(&statement, cancel)?;
        let (mut rows, text) = (0, log::create_text(create));
        let run_text =
            |sql: &str, cancel: &CancelToken| own.run_all(sql, cancel, &Progress::default(), &mut Out::new(&mut |_| Ok(())));
        let run = || {
            let forwarded = own.ddl().forward_ingest(create, cancel, &run_text, &mut |table| own.append(table, fill, cancel));
            rows = forwarded.unwrap_or_else(|| {
                let result = own.run_ddl(&statement, cancel, |session| create::create_filled(session.writes(), resolved, fill));
                self.ddl().log_ddl(&statement, &text, &result);
                result.inspect(|_| self.ddl().note_temporary(renamed))
            })?;
            Ok(())
        };
        let commits = self.transactions().in_transaction() && !create.temporary;
        if commits { implicit_commit::between(self.transactions(), &statement, cancel, run) } else { run() }?;
        Ok(rows)
    }
}

impl Ingest {
    fn definition(&self, or_replace: bool) -> CreateTable {
        let column = |(name, ty): &(String, DataType)| {
            let (name, ty, sql_type) = (name.clone(), *ty, sql_type_name(*ty));
            ColumnDef { name, ty, sql_type, nullable: true, bitmap_index: BitmapIndex::Auto, default: None, computed: None }
        };
        let columns = self.columns.iter().map(column).collect();
        CreateTable { name: self.table.clone(), or_replace, temporary: self.temporary, columns, ..CreateTable::default() }
    }

    /// For each column of the table, the position of its incoming column.
    fn sources(&self, def: &TableDef) -> Result<Vec<Option<usize>>> {
        let mut sources = vec![None; def.columns.len()];
        for (position, (name, _)) in self.columns.iter().enumerate() {
            let Some(ordinal) = def.ordinal(name) else {
                let known = def.columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ");
                return Err(Error::Invalid(format!("table '{}' has no column '{name}'; its columns are: {known}", def.name)));
            };
            if sources[ordinal].replace(position).is_some() {
                return Err(Error::Invalid(format!("column '{name}' specified more than once")));
            }
        }
        Ok(sources)
    }
}

/// A batch with all columns of the table. The Arrow type Null asks the table's rules for a computed default.
fn in_table_order(
    def: &TableDef,
    sources: &[Option<usize>],
    batch: &RecordBatch,
    names: RowNames,
    casts: CastRules,
) -> Result<RecordBatch> {
    if batch.num_columns() != sources.iter().flatten().count() {
        return Err(Error::Invalid("all batches of an ingest must have the same columns".into()));
    }
    let (rows, mut columns) = (batch.num_rows(), Vec::new());
    for (ordinal, (column, source)) in def.columns.iter().zip(sources).enumerate() {
        let values = match source.map(|position| (batch.schema_ref().field(position), batch.column(position))) {
            Some((_, values)) if values.data_type().is_null() => Ok(new_null_array(&column.ty, rows)),
            Some((field, values)) => Ok(assigned(&def.name, column, field, values, names, casts)?),
            None => match def.default_value(ordinal)? {
                Some(value) => take(&value, &UInt32Array::from_value(0, rows), None),
                None => Ok(Arc::new(NullArray::new(rows)) as ArrayRef),
            },
        };
        columns.push((&column.name, values.map_err(stoa_exec::Error::from)?, true));
    }
    Ok(RecordBatch::try_from_iter_with_nullable(columns).map_err(stoa_exec::Error::from)?)
}
