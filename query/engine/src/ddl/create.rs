//! CREATE [OR REPLACE] TABLE [AS]. The table appears in one commit with its rows and sequences.

use std::cell::Cell;
use std::sync::Arc;

use stoa_columnstore::internal::RowPolicy;
use stoa_columnstore::{Computed, TableDef, TableState};
use stoa_error::Cause;
use stoa_exec::{CancelToken, ResultSink};
use stoa_plan::{Collation, DataType, Field, Query};
use stoa_sql::internal::bind_table_rows;
use stoa_sql::{ColumnDef, CreateSequence, CreateTable, Like, QueryText, TableColumn};

use super::definition::{self, StoredForms};
use super::drop::Disposal;
use super::schema::SchemaTransaction;
use super::{collations, declarations, distribution, indexes, pipeline_guards, row_policies, series, ttl};
use crate::ddl::Ddl;
use crate::names::kinds::{self, Operation};
use crate::names::{same_name, view};
use crate::statements::expressions;
use crate::stored_values::sql_type_name;
use crate::write_plan::WritePlan;
use crate::writes::compile::compile_insert;
use crate::writes::leaf_write::LeafWrite;
use crate::writes::stream::WriteStream;
use crate::writes::{Writes, load};
use crate::{Error, Result, Rows, count, is_sequence};

/// Writes the first rows of a table into a bulk load of the store, and finishes that.
type Fill<'a> = dyn FnMut(Box<dyn Rows>) -> Result<u64> + 'a;

pub(crate) fn create_table(writes: &Writes, create: &CreateTable, cancel: &CancelToken) -> Result<String> {
    create_table_with(writes, create, vec![], cancel)
}

pub(super) fn create_table_with(
    writes: &Writes,
    create: &CreateTable,
    policies: Vec<RowPolicy>,
    cancel: &CancelToken,
) -> Result<String> {
    let transaction = SchemaTransaction::begin(writes.store(), &[&create.name], cancel)?;
    // MySQL clients already have these as warnings.
    let mut notices: Vec<_> =
        create.ignored.iter().filter(|_| !writes.cx().client.mysql).map(|ignored| ignored.what.clone()).collect();
    let outcome = if is_skipped(writes, create) {
        "already exists, skipping"
    } else {
        publish(writes, transaction, (create, policies), None, &mut notices)?;
        let implicit = writes.store().deployment().has_leaves()
            && writes.store().table(&create.name).is_some_and(|def| is_implicit_reference(create, &def));
        if implicit { "created as a REFERENCE table, since its unique keys have no column in common" } else { "created" }
    };
    Ok(with_notices(format!("table {} {outcome}", create.name), &notices))
}

fn is_implicit_reference(create: &CreateTable, def: &TableDef) -> bool {
    def.reference && !create.reference && create.like.is_none()
}

fn with_notices(message: String, notices: &[String]) -> String {
    notices.iter().fold(message, |message, notice| message + "; " + notice)
}

/// Creates or replaces a table with the rows that `fill` writes, and returns their number. `fill` runs at most once.
pub(crate) fn create_filled(
    writes: &Writes,
    create: &CreateTable,
    fill: &mut dyn FnMut(&mut dyn Rows) -> Result<()>,
) -> Result<u64> {
    let fill = &mut |load| {
        let mut rows = Box::new(WriteStream::of_load(writes, load, &writes.cx().cancel_token()));
        fill(&mut *rows)?;
        rows.finish().map_err(Error::after_delivery)
    };
    let transaction = SchemaTransaction::begin(writes.store(), &[&create.name], &writes.cx().activity.cancel())?;
    publish(writes, transaction, (create, vec![]), Some(fill), &mut vec![])
}

pub(crate) fn create_table_as(writes: &Writes, table: &CreateTable, query: &QueryText, cancel: &CancelToken) -> Result<String> {
    with_retries(writes, cancel, |must_stream| {
        let mut transaction = SchemaTransaction::begin_online(writes.cx(), &[&table.name], cancel)?;
        if is_skipped(writes, table) {
            return Ok(format!("table {} already exists, skipping", table.name));
        }
        let bind = || stoa_sql::bind_table_query(query, &writes.queries().view()).map(|(bound, _)| bound);
        let mut bound = bind()?;
        // Otherwise planning would stop the statement after its table has been staged.
        writes.names().check_opened(&bound)?;
        // A write between the query and the commit would be lost.
        if let Some(replaced) = writes.store().table(&table.name).filter(|def| table.or_replace && !is_sequence(def))
            && bound.scans().iter().any(|scan| same_name(&scan.table, &replaced.name))
        {
            transaction.lock(&replaced, TableState::Locked)?;
            bound = bind()?;
        }
        // The leader runs every forwarded statement in a MySQL session.
        let mysql = writes.cx().client.mysql && query.dialect() != stoa_sql::Dialect::Stoa;
        let columns =
            if query.dialect().has_mysql_column_types() && table.columns.iter().all(|column| column.ty != DataType::Null) {
                merged_columns(writes, table, query, &bound.output, mysql)?
            } else {
                columns(table, &bound.output, mysql)?
            };
        let table = CreateTable { columns, ..table.clone() };
        let fill = &mut |load| write_query(writes, (query, &bound), load, must_stream, cancel);
        let mut notices = vec![];
        let rows = publish(writes, transaction, (&table, vec![]), Some(fill), &mut notices)?;
        Ok(with_notices(created_with(writes, &table.name, rows), &notices))
    })
}

/// Fills a temporary table that the leader has created for CREATE TABLE AS.
pub(crate) fn fill_created(writes: &Writes, table: &str, query: &QueryText, cancel: &CancelToken) -> Result<String> {
    let (bound, _) = stoa_sql::bind_table_query(query, &writes.queries().view())?;
    let fill = |must_stream: &Cell<bool>| write_query(writes, (query, &bound), writes.store().rows(table)?, must_stream, cancel);
    let rows = with_retries(writes, cancel, fill)?;
    Ok(created_with(writes, table, rows))
}

/// The write plan of CREATE TABLE AS. Unless `bound` has the types of the table, the query is bound again as that of an INSERT.
fn filling_plan(writes: &Writes, (query, bound): (&QueryText, &Query), def: &TableDef) -> Result<WritePlan> {
    let (queries, info) = (writes.queries(), view::table_info(def));
    let is_string = |ty| matches!(ty, DataType::Utf8 | DataType::Collated(_));
    let fits = |(field, column): (&Field, &TableColumn)| field.ty == column.ty || is_string(field.ty) && is_string(column.ty);
    let leading = def.columns.len().saturating_sub(bound.output.len());
    let rows = match leading == 0 && bound.output.iter().zip(&info.columns).all(fits) {
        true => bound.clone(),
        false => bind_table_rows(query, &info, &queries.view())?,
    };
    let named = Vec::from_iter(def.columns[leading..].iter().map(|column| column.name.clone()));
    compile_insert(queries, Arc::new(def.clone()), queries.adaptable(rows, None)?, &named)
}

/// Repeats a load after a failover, or if it sets the flag of [`LeafWrite::load`].
fn with_retries<T>(writes: &Writes, cancel: &CancelToken, attempt: impl Fn(&Cell<bool>) -> Result<T>) -> Result<T> {
    let must_stream = Cell::new(false);
    let run = || writes.rewriting(cancel, || attempt(&must_stream));
    run().or_else(|error| if must_stream.get() { run() } else { Err(error) })
}

fn created_with(writes: &Writes, table: &str, rows: u64) -> String {
    writes.cx().diagnostics.set_changed_rows(rows);
    format!("table {table} created, {} inserted", count(rows, "row"))
}

fn is_skipped(writes: &Writes, create: &CreateTable) -> bool {
    create.if_not_exists && !create.or_replace && writes.store().table(&create.name).is_some()
}

/// The query of a temporary table runs in the open transaction, if there is one. It must not begin one, which would not see the table.
fn write_query(
    writes: &Writes,
    query: (&QueryText, &Query),
    mut rows: Box<dyn Rows>,
    must_stream: &Cell<bool>,
    cancel: &CancelToken,
) -> Result<u64> {
    rows.set_cancel_token(cancel);
    let plan = filling_plan(writes, query, rows.table())?;
    let on_leaves =
        LeafWrite::of(writes, &plan, &[]).filter(|_| writes.transactions().open.lock().is_none() && !must_stream.get());
    let loaded = on_leaves.map_or(Ok(false), |write| write.load(writes, &mut *rows, must_stream, cancel));
    if !loaded.map_err(Error::after_delivery)? {
        let run = |query: &Query, sink: &mut ResultSink<'_>| {
            writes.adapting(&plan, &[], |progress| writes.queries().read_admitted(query, true, cancel, progress, sink))
        };
        load::fill(writes, &plan, &run, cancel, &mut |batch| rows.push(&batch).map_err(Error::after_delivery))?;
    }
    rows.finish().map_err(Error::after_delivery)
}

pub(crate) fn checked_definition(writes: &Writes, create: &CreateTable, notices: &mut Vec<String>) -> Result<TableDef> {
    let mut of_clauses: Vec<String> = vec![];
    let mut def = match &create.like {
        Some(like) => {
            let source = writes.names().clone().with_temporary_targets().described(&like.table)?;
            distribution::inherit(
                writes.cx(),
                copied(create, like, &expressions::unqualified(writes.queries(), &source)?)?,
                &source,
            )?
        }
        None => {
            let notify = &mut |notice| of_clauses.push(notice);
            let (forms, collation) =
                (StoredForms::of(writes), collations::of_table(writes.cx(), &create.name, create.collation)?);
            let stored = |column| collations::resolved(writes.cx(), forms.column(column), collation);
            let def = definition::table_def(create, stored, notify)?.with_collation(collation);
            let def = distribution::choose(writes.cx(), def, !create.shard_key.is_empty())?;
            expressions::with_query_rules(writes.queries(), def, |_| true, |_| true)
        }
    };
    if is_implicit_reference(create, &def) && writes.cx().client.mysql {
        let what = "its unique keys have no column in common: it is a REFERENCE table, replicated to every leaf";
        writes.cx().diagnostics.warn(format!("table {}: {what}", create.name));
    }
    notices.extend(declarations::finish(writes.queries(), &mut def, of_clauses)?);
    notices.extend(indexes::remove_unavailable(writes.queries(), &mut def));
    let series = create.series_timestamp.as_ref().and_then(|name| def.ordinal(name));
    def = series::designated(writes.cx(), def, series)?;
    def = ttl::created(writes, def, create)?;
    def = collations::supported_in_expressions(writes.cx(), def);
    collations::resolve_json_keys(writes.cx(), &mut def, |_| true);
    collations::resolve_float_keys(writes.cx(), &mut def, |_| true);
    Ddl { writes }.check_primary_key(&def)?;
    expressions::check(writes.queries(), &def)?;
    def = expressions::with_chain_marks(def);
    def = super::zones::recorded(writes.queries(), &def, |_, _| false)?;
    notices.extend(ttl::zone_warning(&def).map(|warning| indexes::warned(writes.queries(), warning)));
    Ok(def)
}

fn publish(
    writes: &Writes,
    mut transaction: SchemaTransaction<'_>,
    (create, policies): (&CreateTable, Vec<RowPolicy>),
    fill: Option<&mut Fill<'_>>,
    notices: &mut Vec<String>,
) -> Result<u64> {
    let store = writes.store();
    let columns = create.columns.iter().map(|column| expressions::with_resolved_default(writes.queries(), column));
    let create = &CreateTable { columns: columns.collect::<Result<_>>()?, ..create.clone() };
    let mut def = checked_definition(writes, create, notices)?.with_row_policies(policies);
    if def.row_policies().is_empty() {
        notices.extend(row_policies::loss_notices(writes, create));
    }
    kinds::sequences_of(&def).filter(|name| !name.is_empty()).try_for_each(|name| kinds::check_exists(store, name))?;
    let replaced = store.table(&create.name).filter(|_| create.or_replace);
    if let Some(replaced) = &replaced {
        Operation::Drop.check(replaced)?;
        pipeline_guards::check_unreferenced(store, replaced, "replace")?;
        let is_unused = |name: &&str| !kinds::sequences_of(&def).any(|used| same_name(used, name));
        kinds::sequences_of(replaced).filter(is_unused).try_for_each(|name| transaction.drop_owned_sequence(replaced, name))?;
    } else if kinds::sequences_of(&def).any(str::is_empty) {
        transaction.check_free(&def.name)?;
    } else {
        // Nothing else changes, so the table needs no staging.
        return match fill {
            Some(fill) => fill(store.create_table_rows(def)?),
            None => store.create_table(def).map(|()| 0),
        };
    }
    for ordinal in 0..def.columns.len() {
        let Some(&Computed::Numbered { zero, .. }) = def.computed(ordinal).filter(|computed| computed.sequence() == Some(""))
        else {
            continue;
        };
        let options = match create.columns.get(ordinal).and_then(|column| column.computed.as_ref()) {
            Some(stoa_sql::Computed::Numbered { sequence, .. }) => sequence.clone(),
            _ => CreateSequence::default(),
        };
        let sequence = transaction.stage_sequence(&def, ordinal, &options)?;
        def = def.with_computed(ordinal, Some(Computed::Numbered { sequence, zero }));
    }
    let staged = transaction.stage_table(&def, replaced.as_deref())?;
    let open = || store.retry_limit().retry(&writes.cx().cancel_token(), || store.rows(&staged));
    let rows = fill.map_or(Ok(0), |fill| fill(open()?))?;
    transaction.commit_with(Disposal::Recycle)?;
    Ok(rows)
}

/// The definition of CREATE TABLE ... LIKE.
fn copied(create: &CreateTable, like: &Like, other: &TableDef) -> Result<TableDef> {
    let unique_keys = if like.all { other.unique_keys.clone() } else { vec![] };
    let (name, reference) = (create.name.clone(), create.reference || other.reference);
    let shard_key = if reference { vec![] } else { other.shard_key.clone() };
    let copy = TableDef { name, reference, shard_key, unique_keys, partitions: 0, layout: Default::default(), ..other.clone() };
    let mut copy = if like.all { copy.with_indexes(other.indexes().to_vec()) } else { TableDef { checks: vec![], ..copy } };
    if like.all {
        // As in MySQL and PostgreSQL, foreign keys are not copied.
        copy.declarations_mut().clone_from(other.declarations());
        copy.declarations_mut().foreign_keys.clear();
    }
    let ttl = other.ttl().filter(|_| like.all && !copy.is_temporary()).cloned();
    let copy = copy.with_collation(other.collation()).with_series_timestamp(other.series_timestamp()).with_ttl(ttl)?;
    (0..other.columns.len()).filter(|_| like.all).try_fold(copy, |copy, column| {
        let computed = match other.computed(column).cloned() {
            // The copy has a sequence of its own.
            Some(Computed::Numbered { zero, .. }) => Some(Computed::Numbered { sequence: String::new(), zero }),
            computed => computed,
        };
        let copy = copy.with_computed(column, computed);
        match other.default_value(column)? {
            Some(value) => Ok(copy.with_default(column, &value)?),
            None => Ok(copy),
        }
    })
}

/// The columns of the new table: as declared, with names or types taken from the query where they are not. In MySQL those without NULLs are
/// NOT NULL, and declarations match by name if the query returns them all.
fn columns(table: &CreateTable, output: &[Field], mysql: bool) -> Result<Vec<ColumnDef>> {
    let is_same = |column: &ColumnDef, field: &Field| column.name.to_lowercase() == field.name.to_lowercase();
    let is_returned = |column: &ColumnDef| column.ty != DataType::Null && output.iter().any(|field| is_same(column, field));
    let by_name = mysql && table.columns.iter().all(is_returned);
    if !by_name && !table.columns.is_empty() && table.columns.len() != output.len() {
        let (has, gives) = (table.columns.len(), output.len());
        let what = format!("table '{}' has {has} columns, but the query returns {gives}", table.name);
        return Err(Error::Known(Cause::ValueCount, what));
    }
    let column = |(i, field): (usize, &Field)| {
        let ty = inferred_type(field.ty);
        let inferred = ColumnDef {
            name: field.name.clone(),
            ty,
            sql_type: sql_type_name(ty),
            nullable: field.nullable || !mysql && !table.primary_key.iter().any(|key| key.eq_ignore_ascii_case(&field.name)),
            bitmap_index: stoa_sql::BitmapIndex::Auto,
            default: None,
            computed: None,
        };
        let declared = if by_name { table.columns.iter().find(|column| is_same(column, field)) } else { table.columns.get(i) };
        match declared {
            None => inferred,
            Some(declared) if declared.ty == DataType::Null => ColumnDef { name: declared.name.clone(), ..inferred },
            Some(declared) => declared.clone(),
        }
    };
    Ok(stoa_plan::types::internal::declared(|| output.iter().enumerate().map(column).collect())
        .map_err(stoa_sql::SqlError::from)?)
}

/// MySQL's columns: first those that are only declared, then those of the query, which a declaration of the same name overrides.
fn merged_columns(
    writes: &Writes,
    table: &CreateTable,
    query: &QueryText,
    output: &[Field],
    mysql: bool,
) -> Result<Vec<ColumnDef>> {
    let mut returned = columns(&CreateTable { columns: vec![], ..table.clone() }, output, mysql)?;
    keep_declared_types(writes, query, &mut returned)?;
    let mut merged = table.columns.clone();
    for column in &mut returned {
        let name = column.name.to_lowercase();
        if let Some(at) = merged.iter().position(|declared| declared.name.to_lowercase() == name) {
            *column = merged.remove(at);
        }
    }
    merged.extend(returned);
    Ok(merged)
}

/// As in MySQL, a column that the query returns unchanged keeps its declared type and collation.
fn keep_declared_types(writes: &Writes, query: &QueryText, columns: &mut [ColumnDef]) -> Result<()> {
    for (column, result) in columns.iter_mut().zip(stoa_sql::bind_result(query, &writes.queries().view())?.1) {
        if let Some((table, at)) = result.lineage.stored
            && let Some(def) = writes.store().table(&table)
            && let Some(source) = def.columns.get(at).filter(|source| source.logical_type() == column.ty)
        {
            let is_binary = collations::is_collatable(source) && column.ty.text_collation().is_none();
            column.sql_type = if is_binary {
                source.column_type().with_collation(Some(Collation::BINARY)).encode()
            } else {
                source.sql_type.clone()
            };
        }
    }
    Ok(())
}

/// The type of a column that is created for a query's result. Elements of an unknown type, as in `[]`, accept any JSON.
fn inferred_type(ty: DataType) -> DataType {
    let leaf = |leaf| if matches!(leaf, DataType::Null | DataType::JsonMember) { DataType::Json } else { leaf };
    match ty {
        DataType::Null => DataType::Utf8,
        ty if ty.element() == Some(DataType::Null) => DataType::JsonArray,
        ty => ty.map_leaves(&leaf).unwrap_or(ty),
    }
}
