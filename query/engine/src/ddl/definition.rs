//! Turns the clauses of CREATE TABLE into a table definition.

use arrow::array::{Array, ArrayRef};
use stoa_columnstore::{BitmapIndex, Check, ColumnDef, Computed, RowNames, TableDef, UniqueKey};
use stoa_error::Cause;
use stoa_plan::types::internal::sql_type;
use stoa_plan::{DataType, Literal};
use stoa_sql::{CreateTable, NewKey, Statement};

use super::{Ddl, declarations, indexes, ttl};
use crate::statements::expressions;
use crate::stored_values::{self, sql_type_name};
use crate::writes::Writes;
use crate::{Error, Result};

/// Clauses that are left out become notes. Those that change what texts equal are errors but for clients of MySQL.
pub(crate) fn check_ignored(writes: &Writes, create: &CreateTable) -> Result<()> {
    if writes.cx().client.mysql {
        create.ignored.iter().for_each(|ignored| writes.cx().diagnostics.warn(ignored.what.clone()));
        return Ok(());
    }
    create.ignored.iter().find(|ignored| ignored.matters).map_or(Ok(()), |first| Err(first.error.clone().into()))
}

/// The definition that a CREATE TABLE statement makes.
pub fn definition(sql: &str) -> Result<TableDef> {
    match stoa_sql::parse(sql)?.as_slice() {
        [Statement::CreateTable(create)] if create.like.is_none() => {
            ttl::with_clause(table_def(create, std::convert::identity, &mut drop)?, create.ttl.as_deref(), stoa_sql::Zone::UTC)
        }
        _ => Err(Error::Known(Cause::Syntax, "expected exactly one CREATE TABLE with columns".into())),
    }
}

/// The definition that storage keeps. `stored` completes a column before its default is checked. `notify` gets a notice for each skipped index.
pub(super) fn table_def(
    create: &CreateTable,
    stored: impl Fn(ColumnDef) -> ColumnDef,
    notify: &mut dyn FnMut(String),
) -> Result<TableDef> {
    let columns = create.columns.iter().map(column_def).map(stored);
    // As in SingleStore, a primary key without a shard key is the shard key.
    let shard_key = if create.shard_key.is_empty() { &create.primary_key } else { &create.shard_key };
    let mut unique_keys = Vec::new();
    if !create.primary_key.is_empty() {
        unique_keys.push(UniqueKey { name: "PRIMARY".into(), columns: create.ordinals("PRIMARY KEY", &create.primary_key)? });
    }
    for (at, key) in create.unique_keys.iter().enumerate() {
        let name = create.unique_names.get(at).filter(|name| !name.is_empty());
        let is_index = |name: &str| create.indexes.iter().any(|index| index.name.eq_ignore_ascii_case(name));
        let name = name.cloned().unwrap_or_else(|| indexes::free_name(&key.join("_"), is_index));
        unique_keys.push(UniqueKey { name, columns: create.ordinals("UNIQUE KEY", key)? });
    }
    let mut def = TableDef {
        name: create.name.clone(),
        columns: columns.collect(),
        shard_key: if create.reference { vec![] } else { create.ordinals("SHARD KEY", shard_key)? },
        sort_key: create.ordinals("SORT KEY", &create.sort_key)?,
        unique_keys,
        checks: vec![],
        reference: create.reference,
        partitions: 0,
        layout: Default::default(),
    };
    create.indexes.iter().filter_map(|index| indexes::declare(&mut def, index)).for_each(&mut *notify);
    for clause in &create.declared {
        if let Some(notice) = declarations::apply(&mut def, clause)? {
            notify(notice);
        }
    }
    let def = create.checks.iter().try_fold(def, |mut def, check| {
        let check = named_check(&def, check)?;
        def.checks.push(check);
        Ok::<_, Error>(def)
    })?;
    create.columns.iter().enumerate().try_fold(def, |def, (i, column)| {
        let def = def.with_computed(i, computed(column));
        match default_value(column)? {
            Some(value) => with_default(def, i, &value),
            None => Ok(def),
        }
    })
}

/// A condition with a name that the table does not have yet.
pub(super) fn named_check(def: &TableDef, check: &stoa_sql::Check) -> Result<Check> {
    let is_taken = |name: &str| def.checks.iter().any(|other| other.name.eq_ignore_ascii_case(name));
    let name = match &check.name {
        Some(name) if is_taken(name) => {
            return Err(Error::Invalid(format!("table '{}': CHECK constraint '{name}' already exists", def.name)));
        }
        Some(name) => name.clone(),
        None => {
            let plain = format!("{}_check", expressions::plain_name(def));
            let others = (1..).map(|number: u32| format!("{plain}{number}"));
            std::iter::once(plain.clone()).chain(others).find(|name| !is_taken(name)).unwrap_or(plain)
        }
    };
    Ok(Check { name, condition: check.condition.clone() })
}

/// A constant as a stored expression.
pub(super) fn literal_text(ty: DataType, value: &stoa_plan::Value) -> Result<String> {
    let value = stoa_exec::literal(&Literal { ty, value: value.clone() })?;
    if value.is_null(0) {
        return Ok("NULL".to_owned());
    }
    if let Some(text) = stoa_files::mysql_time_text(&value) {
        return Ok(stored_values::mysql_time_literal(&text, ty));
    }
    let text = stored_values::value_text(&value, 0)?;
    if ty == DataType::Binary {
        return Ok(format!("X'{text}'"));
    }
    match ty {
        DataType::Bit(_) => return Ok(text),
        DataType::Enum(_) => return Ok(format!("'{}'", text.replace('\'', "''"))),
        _ => {}
    }
    let offset = if ty == DataType::Instant { "+00:00" } else { "" };
    Ok(format!("CAST('{}{offset}' AS {})", text.replace('\'', "''"), sql_type_name(ty)))
}

/// How storage keeps what computes a column.
pub(crate) fn computed(column: &stoa_sql::ColumnDef) -> Option<Computed> {
    column.computed.as_ref().filter(|_| column.default.is_none()).map(|computed| match computed {
        stoa_sql::Computed::Default(expression) => Computed::Default(expression.clone()),
        stoa_sql::Computed::Generated(expression) => Computed::Generated(expression.clone()),
        stoa_sql::Computed::Numbered { sequence, zero } => Computed::Numbered { sequence: sequence.name.clone(), zero: *zero },
    })
}

/// The constant default of a column.
pub(crate) fn default_value(column: &stoa_sql::ColumnDef) -> Result<Option<ArrayRef>> {
    let Some(value) = &column.default else { return Ok(None) };
    Ok(Some(stoa_exec::literal(&Literal { ty: column.ty, value: value.clone() })?))
}

/// A default in a type that storage accepts for the column.
pub(super) fn stored_default(table: &str, column: &ColumnDef, value: &ArrayRef) -> Result<ArrayRef> {
    stored_values::converted(table, column, value, RowNames { unit: "DEFAULT", first: 1 })
}

/// The definition with a constant default for a column.
pub(crate) fn with_default(def: TableDef, ordinal: usize, value: &ArrayRef) -> Result<TableDef> {
    let value = stored_default(&def.name, &def.columns[ordinal], value)?;
    Ok(def.with_default(ordinal, &value)?)
}

/// How new nested and INTERVAL columns are stored.
#[derive(Clone, Copy)]
pub(crate) enum StoredForms {
    Native,
    /// As text, because the cluster may have nodes of an older release.
    Legacy,
}

impl StoredForms {
    pub fn of(writes: &Writes) -> StoredForms {
        if writes.store().deployment().stores_native_types() { StoredForms::Native } else { StoredForms::Legacy }
    }

    pub fn column(self, column: ColumnDef) -> ColumnDef {
        match self {
            StoredForms::Native => column,
            StoredForms::Legacy => column.into_legacy(),
        }
    }
}

pub(super) fn column_def(c: &stoa_sql::ColumnDef) -> ColumnDef {
    ColumnDef {
        name: c.name.clone(),
        ty: c.ty.to_arrow(),
        nullable: c.nullable,
        bitmap_index: match c.bitmap_index {
            stoa_sql::BitmapIndex::Auto => BitmapIndex::Auto,
            stoa_sql::BitmapIndex::Declared => BitmapIndex::Declared,
            stoa_sql::BitmapIndex::None => BitmapIndex::None,
        },
        sql_type: sql_type::for_storage(c.ty, &c.sql_type).to_owned(),
    }
}

impl Ddl<'_> {
    /// Refuses a new or altered table without a primary key.
    pub(super) fn check_primary_key(&self, def: &TableDef) -> Result<()> {
        if !self.writes.cx().variables.requires_primary_key() || def.unique_keys.iter().any(|key| key.name == NewKey::PRIMARY) {
            return Ok(());
        }
        let message =
            "Unable to create or change a table without a primary key, when the system variable 'sql_require_primary_key' is set";
        Err(Error::Known(Cause::NoPrimaryKey, message.to_owned()))
    }
}
