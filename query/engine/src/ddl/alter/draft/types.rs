//! Changes of a column's type. Those that keep every stored value change only the definition, and the others rebuild the table.

use arrow::array::ArrayRef;
use arrow::datatypes::Field;
use stoa_columnstore::internal::{global_keys, widen_column, widens};
use stoa_columnstore::{AlterTable as Change, ColumnDef};
use stoa_error::Cause;
use stoa_exec::Conversion;
use stoa_plan::DataType;
use stoa_plan::names::LocalName;
use stoa_plan::types::internal::sql_type;
use stoa_sql::{Catalog, Dialect, RowValue};

use super::{Draft, Source};
use crate::ddl::alter::keys;
use crate::ddl::collations;
use crate::ddl::definition::{self, StoredForms};
use crate::names::view::table_info;
use crate::statements::expressions::{self, is_generated};
use crate::{Error, Result};

impl Draft<'_> {
    /// ALTER COLUMN TYPE, which keeps the rest of the declaration.
    pub(super) fn alter_type(&mut self, ordinal: usize, ty: DataType, declared: &str, using: Option<&str>) -> Result<()> {
        let (before, default) = (self.def.clone(), self.def.default_value(ordinal)?);
        self.set_type(ordinal, ty, declared, using)?;
        if self.columns[ordinal].is_converted() {
            keys::check_conversion(&before, ordinal, &self.def.columns[ordinal], using.is_some())?;
        }
        default.map_or(Ok(()), |value| self.convert_default(ordinal, &value, &before.columns[ordinal]))
    }

    /// If the values are rewritten, the column loses its constant default.
    pub(super) fn set_type(&mut self, ordinal: usize, ty: DataType, declared: &str, using: Option<&str>) -> Result<()> {
        let old = &self.def.columns[ordinal].clone();
        if is_generated(&self.def, ordinal) {
            let way_out = "DROP it and ADD it with the new type";
            return Err(Error::Invalid(format!("generated column '{}' cannot change its type: {way_out}", old.name)));
        }
        let sql_type = sql_type::for_storage(ty, declared);
        let new =
            StoredForms::of(self.writes).column(ColumnDef { ty: ty.to_arrow(), sql_type: sql_type.to_owned(), ..old.clone() });
        let new = collations::resolved(self.writes.cx(), new, self.def.collation());
        if using.is_some() || old.collation() != new.collation() || !keeps_values(old, &new) {
            // Converted values could expire early.
            if self.def.ttl().is_some_and(|ttl| ttl.column as usize == ordinal) {
                return Err(Error::Invalid(format!(
                    "column '{}' cannot be converted: the TTL uses it; REMOVE TTL first",
                    new.name
                )));
            }
            keys::check_type(&self.def, ordinal, &new)?;
            self.drop_needless_prefixes(&new);
            self.convert_values(ordinal, new.logical_type(), using)?;
            if using.is_some() || !is_widening(old, &new) || self.has_old_nodes() || self.is_in_key_table(ordinal) {
                (self.columns[ordinal].nullable, self.rebuilds) = (true, true);
                let name = LocalName::Displaced(&ordinal.to_string()).encode();
                let column = ColumnDef { name, nullable: true, ..new.clone() };
                self.change(&Change::AddColumn { column, default: None, computed: self.def.computed(ordinal).cloned() })?;
                self.change(&Change::ReplaceColumn(new.name.clone()))?;
            } else if old.ty != new.ty {
                widen_column(&mut self.def, ordinal, &new.ty)?;
            }
        }
        self.redeclare(ordinal, old, new);
        Ok(())
    }

    /// Whether the table of a global key has a copy of the column, whose type cannot change.
    fn is_in_key_table(&self, ordinal: usize) -> bool {
        self.writes.store().deployment().has_leaves()
            && global_keys(&self.def).any(|global| global.key.columns.contains(&(ordinal as u32)))
    }

    /// As in PostgreSQL, USING reads the row as it was before any conversion.
    fn convert_values(&mut self, ordinal: usize, ty: DataType, using: Option<&str>) -> Result<()> {
        let scope = expressions::scope(&self.def, |at| {
            Some(&self.columns[at]).filter(|source| !source.computed).map(|source| source.slot)
        });
        let source = &mut self.columns[ordinal];
        if source.is_converted() || source.computed {
            return Err(Error::Invalid(format!("cannot alter the type of column '{}' twice", self.def.columns[ordinal].name)));
        }
        let value = using.map_or(RowValue::Slot(source.slot), |text| RowValue::Expression(text.to_owned(), scope));
        // Unlike an assignment, ALTER TABLE may remove the fields of a struct.
        source.value = if ty.is_nested() { value.cast(ty) } else { RowValue::Assigned(Box::new(value), ty, Dialect::Stoa) };
        Ok(())
    }

    /// Whether a CHECK constraint or a generated column reads a converted column. Its result can depend on the type, as that of `~a` does.
    pub(super) fn retypes_expressions(&self) -> bool {
        if !self.columns.iter().any(Source::is_converted) {
            return false;
        }
        let (def, view) = (&self.def, self.writes.queries().view());
        let (scope, table, session) = (expressions::scope(def, Some), table_info(def), view.session());
        let is_retyped = |text: &str| match stoa_sql::column_references(text, &scope, &table, &session) {
            Ok(read) => read.iter().any(|column| self.columns[column.ordinal].is_converted()),
            Err(_) => true,
        };
        let generated =
            (0..def.columns.len()).filter(|at| is_generated(def, *at)).filter_map(|at| def.computed(at)?.expression());
        generated.chain(def.checks.iter().map(|check| check.condition.as_str())).any(is_retyped)
    }

    fn convert_default(&mut self, ordinal: usize, value: &ArrayRef, old: &ColumnDef) -> Result<()> {
        let (column, cx) = (&self.def.columns[ordinal], self.writes.cx());
        let (from, to) = (old.logical_type(), column.logical_type());
        let value = stoa_exec::cast(value, &from.to_arrow(), false).map_err(stoa_exec::Error::from)?;
        let value = crate::stored_values::with_years(column, &Field::new("", from.to_arrow(), true), &value);
        let value = if from.is_nested() && to.is_nested() {
            let conversion = Conversion { zone: cx.variables.zone(), ..Conversion::default() };
            conversion.apply(&value, from, to).map_err(|error| (Cause::WrongValue, error.to_string()))
        } else {
            let value =
                cx.casts(cx.client_dialect()).assign_array(&value, from, to, (&column.name, &column.column_type().to_string()));
            value.map_err(|misfit| (misfit.cause, misfit.what))
        };
        let value = value.map_err(|(cause, what)| {
            Error::Known(
                cause,
                format!("the default of column '{}' cannot be cast to {}: {what}", column.name, column.column_type()),
            )
        })?;
        self.def = definition::with_default(self.def.clone(), ordinal, &value)?;
        Ok(())
    }
}

/// Whether every stored value of one declaration is a stored value of the other.
fn keeps_values(old: &ColumnDef, new: &ColumnDef) -> bool {
    let wider = new.max_length().is_none_or(|after| old.max_length().is_some_and(|before| before <= after));
    let finer = new.second_digits().is_none_or(|after| old.second_digits().is_some_and(|before| before <= after));
    let is_free = matches!(new.logical_type(), DataType::Utf8 | DataType::Collated(_)) || old.is_json() && new.is_json();
    // The declaration of a nested type may limit its elements.
    let is_same = old.logical_type() == new.logical_type()
        && (!new.ty.is_nested() || old.column_type().is_declared_like(new.column_type()));
    new.ty == old.ty && wider && finer && !new.restricts(old) && (is_free || is_same)
}

/// Whether a conversion only extends the range of a number, or appends labels to an ENUM or SET.
fn is_widening(old: &ColumnDef, new: &ColumnDef) -> bool {
    if let (Some(before), Some(after)) = (old.column_type().labels(), new.column_type().labels()) {
        let form = |column: &ColumnDef| (column.column_type().collation, column.declaration().strict);
        return form(old) == form(new) && before.kind() == after.kind() && after.labels().starts_with(before.labels());
    }
    let is_number = |column: &ColumnDef| column.logical_type().is_integer() || column.ty.is_decimal();
    is_number(old) && is_number(new) && widens(&old.ty, &new.ty) && !new.restricts(old)
}
