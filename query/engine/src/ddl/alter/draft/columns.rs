//! MySQL's column clauses: redeclaring and moving a column, dropping it from keys, and the AUTO_INCREMENT counter.

use stoa_columnstore::internal::has_global_keys;
use stoa_columnstore::{Computed, TableDef};
use stoa_error::Cause;
use stoa_sql::internal::StoredSql;
use stoa_sql::{CreateSequence, Dialect, RowValue};

use super::{Draft, Numbering, Source};
use crate::ddl::alter::{counter, keys};
use crate::ddl::{definition, distribution, series};
use crate::statements::expressions::is_generated;
use crate::{Error, Result};

impl Draft<'_> {
    /// MODIFY and CHANGE replace the whole declaration, except that a numbered column keeps its sequence.
    pub(super) fn modify(&mut self, ordinal: usize, to: &stoa_sql::ColumnDef) -> Result<()> {
        if is_generated(&self.def, ordinal) && !self.columns[ordinal].computed {
            self.edit(|def| def.with_computed(ordinal, None));
        }
        if self.def.series_timestamp() == Some(ordinal) {
            self.edit(|def| def.with_series_timestamp(None));
        }
        self.set_nullable(ordinal, to.nullable && !self.is_in_primary_key(ordinal))?;
        let declared = crate::ddl::collations::redeclared(&self.def.columns[ordinal], to, self.def.collation());
        self.set_type(ordinal, to.ty, &declared, None)?;
        let is_numbered = matches!(self.def.computed(ordinal), Some(Computed::Numbered { .. }));
        match &to.computed {
            Some(stoa_sql::Computed::Generated(text)) => self.generate(ordinal, text)?,
            _ if is_numbered && to.ty.is_numeric() => {}
            Some(stoa_sql::Computed::Numbered { sequence, zero }) => self.number(ordinal, Numbering::of(sequence), *zero)?,
            Some(stoa_sql::Computed::Default(text)) => {
                self.drop_auto_increment(ordinal)?;
                self.set_default(ordinal, Some(text.clone()))?;
            }
            None => {
                self.drop_auto_increment(ordinal)?;
                self.set_default(ordinal, to.default.as_ref().map(|value| definition::literal_text(to.ty, value)).transpose()?)?;
            }
        }
        self.set_comment(ordinal, "");
        self.rename_column(ordinal, &to.name)
    }

    pub(super) fn assign_values(&mut self, name: &str, dialect: Dialect) -> Result<()> {
        let ordinal = self.final_ordinal(name)?;
        if let RowValue::Assigned(_, _, own) = &mut self.columns[ordinal].value {
            *own = dialect;
        }
        Ok(())
    }

    /// A table with global keys may have been given any of its keys as the shard key, so another one can take over.
    pub(super) fn reshard_without(&mut self, ordinal: usize) -> Result<()> {
        if self.def.shard_key.contains(&(ordinal as u32)) && has_global_keys(&self.def) {
            self.def = distribution::choose(self.writes.cx(), TableDef { shard_key: vec![], ..self.def.clone() }, false)?;
            self.rebuilds = true;
        }
        Ok(())
    }

    fn generate(&mut self, ordinal: usize, expression: &str) -> Result<()> {
        self.drop_auto_increment(ordinal)?;
        self.set_computed(ordinal, Some(Computed::Generated(expression.to_owned())))?;
        self.reshard_without(ordinal)?;
        if self.def.shard_key.contains(&(ordinal as u32)) || self.def.ttl().is_some_and(|ttl| ttl.column as usize == ordinal) {
            let name = &self.def.columns[ordinal].name;
            return Err(Error::Invalid(format!("column '{name}' cannot be generated: the SHARD KEY or the TTL uses it")));
        }
        self.regenerates = true;
        (self.columns[ordinal].computed, self.rebuilds) = (true, true);
        self.check_references()
    }

    /// SET DEFAULT and DROP DEFAULT, which keep ON UPDATE CURRENT_TIMESTAMP.
    pub(super) fn replace_default(&mut self, ordinal: usize, default: Option<String>) -> Result<()> {
        let renews = matches!(self.def.computed(ordinal), Some(Computed::Default(text)) if StoredSql::decode(text).on_update);
        self.set_default(ordinal, default)?;
        match self
            .def
            .computed(ordinal)
            .and_then(Computed::expression)
            .filter(|_| renews)
            .map(|text| StoredSql { on_update: true, ..StoredSql::decode(text) }.encode())
        {
            Some(text) => self.set_computed(ordinal, Some(Computed::Default(text))),
            None => Ok(()),
        }
    }

    /// The column that has a name after the statement, where columns may exchange names.
    pub(super) fn final_ordinal(&self, name: &str) -> Result<usize> {
        let awaits = |source: &Source| source.awaited_name.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(name));
        self.columns.iter().position(awaits).map_or_else(|| self.ordinal(name), Ok)
    }

    pub(super) fn move_column(&mut self, name: &str, after: Option<&str>) -> Result<()> {
        let from = self.final_ordinal(name)?;
        let to = match after.map(|other| self.final_ordinal(other)).transpose()? {
            Some(other) if other == from => {
                return Err(Error::Known(Cause::NoColumn, format!("column '{name}' cannot be placed after itself")));
            }
            Some(other) => other + usize::from(other < from),
            None => 0,
        };
        if from != to {
            self.edit(|def| def.with_column_moved(from, to));
            let source = self.columns.remove(from);
            self.columns.insert(to, source);
            self.rebuilds |= self.has_old_nodes();
        }
        Ok(())
    }

    pub(super) fn set_series_timestamp(&mut self, name: &str) -> Result<()> {
        let ordinal = self.final_ordinal(name)?;
        self.def = series::designated(self.writes.cx(), self.def.clone(), Some(ordinal))?;
        Ok(())
    }

    pub(super) fn drop_keyed_column(&mut self, name: &str) -> Result<()> {
        if let Some(def) = keys::without_column(self.writes.cx(), &self.def, self.ordinal(name)? as u32)? {
            self.reduce_keys(def);
        }
        self.drop_column(name)
    }

    pub(super) fn drop_auto_increment(&mut self, ordinal: usize) -> Result<()> {
        let Some(sequence) = self.def.computed(ordinal).and_then(Computed::sequence) else { return Ok(()) };
        self.dropped_sequences.push(sequence.to_owned());
        self.columns[ordinal].sequence = None;
        self.set_computed(ordinal, None)
    }

    /// The column gets a new sequence, which also invalidates the ranges that coordinators have reserved.
    pub(super) fn restart_auto_increment(&mut self, next: i64) {
        let Some((ordinal, old)) = counter::auto_increment(&self.def) else {
            self.notices.push("AUTO_INCREMENT is ignored: the table has no AUTO_INCREMENT column".to_owned());
            return;
        };
        if !old.is_empty() {
            self.dropped_sequences.push(old.to_owned());
            self.columns[ordinal].restarted = Some(old.to_owned());
        }
        self.columns[ordinal].sequence = Some(CreateSequence { start: Some(next.max(1)), ..CreateSequence::default() });
        self.edit(|def| def.with_computed(ordinal, Some(Computed::Numbered { sequence: String::new(), zero: true })));
    }
}
