//! The effect of the clauses of an ALTER TABLE: the new definition, and the value of each column in the existing rows. Nothing is stored here.

mod columns;
mod constraints;
mod types;

use stoa_columnstore::{AlterTable as Change, ColumnDef, Computed, TableDef};
use stoa_error::Cause;
use stoa_error::internal::Part;
use stoa_exec::write::generated_column_message;
use stoa_plan::names::LocalName;
use stoa_plan::{Collation, DataType, Literal, Value};
use stoa_sql::internal::StoredSql;
use stoa_sql::{AlterTable, CreateSequence, NewKey, RowQuery, RowValue};

use crate::ddl::definition::{self, StoredForms};
use crate::ddl::{collations, indexes, ttl};
use crate::names::kinds;
use crate::statements::expressions::{self, is_generated};
use crate::writes::Writes;
use crate::{Error, Result};

/// See the module.
#[derive(Clone)]
pub(crate) struct Draft<'s> {
    writes: &'s Writes,
    pub def: TableDef,
    /// The stored columns and the initial values of added ones.
    pub query: RowQuery,
    /// One for each column of `def`.
    pub columns: Vec<Source>,
    /// The names of the CHECK constraints that existing rows have yet to pass.
    pub new_checks: Vec<String>,
    /// The sequences of dropped columns.
    pub dropped_sequences: Vec<String>,
    /// Whether the rows are copied into a new table.
    pub rebuilds: bool,
    /// Whether an existing column gets a new generation expression.
    pub regenerates: bool,
    /// Warnings about clauses that were skipped.
    pub notices: Vec<String>,
    /// `AUTO_INCREMENT = n`, which applies after all other clauses.
    next_id: Option<i64>,
    /// `ALGORITHM = INSTANT` or `NOCOPY`.
    expects_instant: bool,
}

/// Where a column gets its value in existing rows.
#[derive(Clone)]
pub(crate) struct Source {
    /// The slot of its value before any conversion.
    pub slot: usize,
    pub value: RowValue,
    /// It is a new generated or numbered column, which is filled in as for an INSERT.
    pub computed: bool,
    /// Existing rows may have NULL.
    pub nullable: bool,
    /// The sequence that is to be created for it.
    pub sequence: Option<CreateSequence>,
    /// The sequence that the new one replaces.
    pub restarted: Option<String>,
    /// Its new name, which another column still has.
    awaited_name: Option<String>,
}

impl Source {
    fn new(slot: usize, nullable: bool) -> Source {
        Source {
            slot,
            value: RowValue::Slot(slot),
            computed: false,
            nullable,
            sequence: None,
            restarted: None,
            awaited_name: None,
        }
    }

    pub fn is_converted(&self) -> bool {
        !matches!(self.value, RowValue::Slot(_))
    }
}

impl<'s> Draft<'s> {
    /// Applies clauses in order. One that needs a later clause, such as a CHECK on a column that is yet to be added, is retried at the end.
    pub fn of(writes: &'s Writes, table: &TableDef, clauses: &[&AlterTable]) -> Result<Draft<'s>> {
        let columns = table.columns.iter().enumerate().map(|(slot, column)| Source::new(slot, column.nullable)).collect();
        let (def, query) = (table.clone(), expressions::row_query(table));
        let mut draft = Draft {
            writes,
            def,
            query,
            columns,
            new_checks: vec![],
            dropped_sequences: vec![],
            rebuilds: false,
            regenerates: false,
            notices: vec![],
            next_id: None,
            expects_instant: clauses.iter().any(|clause| matches!(clause, AlterTable::ExpectOnline)),
        };
        let mut deferred = vec![];
        for clause in clauses {
            writes.cx().activity.cancel().check()?;
            let mut next = draft.clone();
            match next.apply(clause) {
                Ok(()) => draft = next,
                Err(error) if error.cause() == Cause::NoColumn && draft.may_defer(clause) => deferred.push(clause),
                Err(error) => return Err(error),
            }
        }
        draft.give_awaited_names(|def, name| def.ordinal(name).is_none())?;
        deferred.into_iter().try_for_each(|clause| draft.apply(clause))?;
        draft.give_awaited_names(|_, _| true)?;
        let is_new_check = |name: &str| draft.new_checks.iter().any(|new| new == name);
        draft.def =
            expressions::with_query_rules(writes.queries(), draft.def.clone(), |at| draft.columns[at].computed, is_new_check);
        draft.def = expressions::with_chain_marks(draft.def.clone());
        if let Some(next) = draft.next_id {
            draft.restart_auto_increment(next);
        }
        draft.rebuilds = draft.rebuilds || draft.retypes_expressions();
        Ok(draft)
    }

    /// Warns or fails if the statement asks for an instant change, and is none.
    pub fn check_algorithm(&mut self) -> Result<()> {
        if !self.expects_instant || !self.reads_rows() {
            return Ok(());
        }
        let work = if self.rebuilds { "rebuilds" } else { "scans" };
        if self.writes.cx().variables.effective().strict_alter_algorithm {
            let message = format!("ALGORITHM=INSTANT and NOCOPY are not supported for this change, which {work} the table");
            return Err(Error::Known(Cause::NotSupported, message));
        }
        self.notices.push(format!("ALGORITHM is ignored: this change {work} the table"));
        Ok(())
    }

    /// Whether the cluster is below feature level 2, where moving or widening a column and dropping a key rebuild the table.
    fn has_old_nodes(&self) -> bool {
        self.writes.store().deployment().lacks_collation_weights()
    }

    fn give_awaited_names(&mut self, is_due: impl Fn(&TableDef, &str) -> bool) -> Result<()> {
        for ordinal in 0..self.columns.len() {
            if let Some(name) = self.columns[ordinal].awaited_name.take_if(|name| is_due(&self.def, name)) {
                self.def = expressions::rename_column(self.writes.queries(), &self.def, ordinal, &name)?;
            }
        }
        Ok(())
    }

    /// A clause must not drop or rename a column that is added after it.
    fn may_defer(&self, clause: &AlterTable) -> bool {
        match clause {
            AlterTable::DropColumn(name) | AlterTable::DropKeyedColumn(name) | AlterTable::RenameColumn { from: name, .. } => {
                self.def.ordinal(name).is_some()
            }
            _ => true,
        }
    }

    /// Whether the statement depends on the existing rows.
    pub fn reads_rows(&self) -> bool {
        self.rebuilds
            || !self.new_checks.is_empty()
            || self.new_not_null().next().is_some()
            || self.columns.iter().any(|column| column.sequence.is_some())
    }

    /// The NOT NULL columns in which existing rows may have NULL.
    pub fn new_not_null(&self) -> impl Iterator<Item = usize> {
        let columns = self.columns.iter().zip(&self.def.columns).enumerate();
        columns
            .filter(|(_, (source, column))| source.nullable && !source.computed && !column.nullable)
            .map(|(ordinal, _)| ordinal)
    }

    /// Whether IF EXISTS or IF NOT EXISTS skips a clause.
    fn is_needless(&self, clause: &AlterTable) -> bool {
        match clause {
            AlterTable::Compound(clauses) => clauses.first().is_none_or(|first| self.is_needless(first)),
            AlterTable::AddColumn(column) => self.def.ordinal(&column.name).is_some(),
            AlterTable::DropColumn(name)
            | AlterTable::DropKeyedColumn(name)
            | AlterTable::DropAutoIncrement(name)
            | AlterTable::RenameColumn { from: name, .. }
            | AlterTable::Modify { column: name, .. } => self.def.ordinal(name).is_none(),
            AlterTable::AddIndex(index) | AlterTable::Declare(stoa_sql::Declare::UniqueKey { key: index, .. }) => {
                indexes::is_taken(&self.def, &index.name)
            }
            AlterTable::DropIndex(name) => !indexes::is_taken(&self.def, name),
            _ => false,
        }
    }

    fn apply(&mut self, clause: &AlterTable) -> Result<()> {
        match clause {
            AlterTable::IfNeeded(clause) if self.is_needless(clause) => Ok(()),
            AlterTable::IfNeeded(clause) => self.apply(clause),
            AlterTable::Compound(clauses) => clauses.iter().try_for_each(|clause| self.apply(clause)),
            AlterTable::DropKeyedColumn(name) => self.drop_keyed_column(name),
            AlterTable::MoveColumn { column, after } => self.move_column(column, after.as_deref()),
            AlterTable::DropAutoIncrement(name) => self.drop_auto_increment(self.ordinal(name)?),
            AlterTable::AssignValues(name, dialect) => self.assign_values(name, *dialect),
            AlterTable::SetSeriesTimestamp(name) => self.set_series_timestamp(name),
            AlterTable::RestartAutoIncrement(next) => {
                self.next_id = Some(*next);
                Ok(())
            }
            AlterTable::Notice(notice) => {
                self.notices.push(notice.clone());
                Ok(())
            }
            AlterTable::Ttl(change) => ttl::altered(self.writes, self.def.clone(), change).map(|def| self.def = def),
            AlterTable::SetCollation { collation, convert } => self.set_collation(*collation, *convert),
            AlterTable::AddColumn(column) => self.add_column(column),
            AlterTable::DropColumn(name) => self.drop_column(name),
            AlterTable::RenameColumn { from, to } => self.rename_column(self.ordinal(from)?, to),
            // The other clauses use the old name.
            AlterTable::RenameTable(_) | AlterTable::ExpectOnline => Ok(()),
            AlterTable::AddKeys(new) => self.add_keys(new),
            AlterTable::AddIndex(index) => indexes::add(&mut self.def, index).map(|notice| self.notices.extend(notice)),
            AlterTable::DropIndex(name) => self.drop_index(name),
            AlterTable::Declare(clause) => self.declare(clause),
            AlterTable::DropConstraint { name, if_exists } => self.drop_constraint(name, *if_exists),
            AlterTable::AddCheck(check) => {
                let check = definition::named_check(&self.def, check)?;
                self.new_checks.push(check.name.clone());
                self.change(&Change::AddCheck(check))?;
                self.check_references()
            }
            AlterTable::DropCheck { name, if_exists } => {
                match self.def.checks.iter().any(|check| check.name.eq_ignore_ascii_case(name)) {
                    true => self.change(&Change::DropCheck(name.clone())),
                    false if *if_exists => Ok(()),
                    false => Err(Error::Invalid(format!("table '{}': CHECK constraint '{name}' does not exist", self.def.name))),
                }
            }
            AlterTable::SetDefault { column, default } => match default.as_deref().and_then(stoa_sql::sequence_of) {
                Some(sequence) => self.number(self.ordinal(column)?, Numbering::Existing(&sequence), false),
                None => self.replace_default(self.ordinal(column)?, default.clone()),
            },
            AlterTable::Number { column, sequence } => self.number(self.ordinal(column)?, Numbering::New(sequence), false),
            AlterTable::SetNullable { column, nullable } => self.set_nullable(self.ordinal(column)?, *nullable),
            AlterTable::SetType { column, ty, sql_type, using } => {
                self.alter_type(self.ordinal(column)?, *ty, sql_type, using.as_deref())
            }
            AlterTable::Modify { column, to } => self.modify(self.ordinal(column)?, to),
        }
    }

    fn ordinal(&self, column: &str) -> Result<usize> {
        let missing = || Error::missing_part(&self.def.name, Part::Column, column);
        self.def.ordinal(column).ok_or_else(missing)
    }

    fn change(&mut self, change: &Change) -> Result<()> {
        self.def = self.def.altered(change)?;
        Ok(())
    }

    fn edit(&mut self, edit: impl FnOnce(TableDef) -> TableDef) {
        self.def = edit(std::mem::take(&mut self.def));
    }

    /// Fails if an expression names a missing column, before another column can take that name. Types are checked after the last clause.
    fn check_references(&self) -> Result<()> {
        expressions::check(self.writes.queries(), &self.def)
            .or_else(|error| if error.cause() == Cause::NoColumn { Err(error) } else { Ok(()) })
    }

    fn add_column(&mut self, column: &stoa_sql::ColumnDef) -> Result<()> {
        let column = &expressions::with_resolved_default(self.writes.queries(), column)?;
        let constant = RowValue::Literal(Literal { ty: column.ty, value: column.default.clone().unwrap_or(Value::Null) });
        let (value, initial) = match &column.computed {
            Some(stoa_sql::Computed::Default(text)) => {
                let initial = expressions::initial_value(self.writes.queries(), column.ty, &column.sql_type, text)?;
                (expressions::default(text, column.ty), initial)
            }
            _ => (constant, definition::default_value(column)?),
        };
        // A NOT NULL column without a value fails at the first row, so an empty table can get one.
        let lacks_value = !column.nullable && initial.as_ref().is_none_or(|value| value.logical_null_count() > 0);
        let per_row = lacks_value || column.computed.is_some() && initial.is_none();
        let mut source = Source::new(self.query.push(value), column.nullable || per_row);
        source.computed = matches!(column.computed, Some(stoa_sql::Computed::Generated(_) | stoa_sql::Computed::Numbered { .. }));
        if let Some(stoa_sql::Computed::Numbered { sequence, .. }) = &column.computed {
            source.sequence = Numbering::of(sequence).resolve(self.writes)?.1;
        }
        let (ordinal, stored) = (self.columns.len(), ColumnDef { nullable: source.nullable, ..definition::column_def(column) });
        let stored = collations::resolved(self.writes.cx(), stored, self.def.collation());
        let stored = StoredForms::of(self.writes).column(stored);
        let initial = initial.map(|value| definition::stored_default(&self.def.name, &stored, &value)).transpose()?;
        self.change(&Change::AddColumn { column: stored, default: initial, computed: definition::computed(column) })?;
        self.def.columns[ordinal].nullable = column.nullable;
        self.columns.push(source);
        self.rebuilds |= per_row;
        if is_generated(&self.def, ordinal) { self.check_references() } else { Ok(()) }
    }

    fn drop_column(&mut self, name: &str) -> Result<()> {
        let ordinal = self.ordinal(name)?;
        self.dropped_sequences.extend(self.def.computed(ordinal).and_then(Computed::sequence).map(str::to_owned));
        self.reshard_without(ordinal)?;
        self.change(&Change::DropColumn(name.to_owned()))?;
        self.columns.remove(ordinal);
        self.check_references()
    }

    /// As in MySQL, columns can exchange names: one whose new name is taken gets it after the last clause.
    fn rename_column(&mut self, ordinal: usize, to: &str) -> Result<()> {
        if self.def.ordinal(to).is_some_and(|other| other != ordinal) {
            self.columns[ordinal].awaited_name = Some(to.to_owned());
            let placeholder = LocalName::Temporary { name: to, tag: &self.columns[ordinal].slot.to_string() }.encode();
            self.def = expressions::rename_column(self.writes.queries(), &self.def, ordinal, &placeholder)?;
        } else if self.def.columns[ordinal].name != to {
            self.def = expressions::rename_column(self.writes.queries(), &self.def, ordinal, to)?;
        }
        Ok(())
    }

    fn set_computed(&mut self, ordinal: usize, computed: Option<Computed>) -> Result<()> {
        let name = &self.def.columns[ordinal].name;
        if is_generated(&self.def, ordinal) {
            return Err(Error::Invalid(generated_column_message(&self.def, name)));
        }
        if self.columns[ordinal].computed {
            return Err(Error::Invalid(format!(
                "cannot change the default of column '{name}' in the statement that makes it auto-increment"
            )));
        }
        self.edit(|def| def.with_computed(ordinal, computed));
        Ok(())
    }

    /// A constant default is also the value of rows that predate the column, so it stays and an expression overrides it.
    fn set_default(&mut self, ordinal: usize, default: Option<String>) -> Result<()> {
        let (ty, declared) = (self.def.columns[ordinal].logical_type(), &self.def.columns[ordinal].sql_type);
        let constant = default.as_deref().filter(|text| !StoredSql::decode(text).on_update);
        if let Some(text) = constant.filter(|_| ty.has_numbered_labels() || matches!(ty, DataType::Bit(_)))
            && let Some(value) = expressions::initial_value(self.writes.queries(), ty, declared, text)?
        {
            // Otherwise an invalid default would fail only the first INSERT that uses it.
            definition::with_default(self.def.clone(), ordinal, &value)?;
        }
        let resolved =
            constant.map(|text| expressions::resolved_constant(self.writes.queries(), ty, declared, text)).transpose()?.flatten();
        let default = resolved.map(|value| definition::literal_text(ty, &value)).transpose()?.or(default);
        let has_default = self.def.computed(ordinal).is_some() || self.def.default_value(ordinal)?.is_some();
        self.set_computed(ordinal, default.or_else(|| has_default.then(|| "NULL".to_owned())).map(Computed::Default))
    }

    fn number(&mut self, ordinal: usize, numbering: Numbering<'_>, zero: bool) -> Result<()> {
        let column = &self.def.columns[ordinal];
        if !column.ty.is_integer() || column.nullable {
            let what =
                format!("auto-increment column '{}' of table '{}' must be an integer and NOT NULL", column.name, self.def.name);
            return Err(Error::Invalid(what));
        }
        let (sequence, options) = numbering.resolve(self.writes)?;
        self.columns[ordinal].sequence = options;
        self.set_computed(ordinal, Some(Computed::Numbered { sequence, zero }))
    }

    fn is_in_primary_key(&self, ordinal: usize) -> bool {
        self.def.unique_keys.iter().any(|key| key.name == NewKey::PRIMARY && key.columns.contains(&(ordinal as u32)))
    }

    fn set_nullable(&mut self, ordinal: usize, nullable: bool) -> Result<()> {
        if nullable && self.is_in_primary_key(ordinal) {
            let column = &self.def.columns[ordinal].name;
            return Err(Error::Invalid(format!("column '{column}' is part of the PRIMARY KEY and must be NOT NULL")));
        }
        self.def.columns[ordinal].nullable = nullable;
        Ok(())
    }

    fn set_collation(&mut self, collation: Collation, convert: bool) -> Result<()> {
        let collation = collations::of_table(self.writes.cx(), &self.def.name, Some(collation))?;
        self.edit(|def| def.with_collation(collation));
        for (ordinal, column) in self.def.columns.clone().into_iter().enumerate() {
            if !convert || !collations::is_collatable(&column) || column.logical_type().text_collation() == collation {
                continue;
            }
            let sql_type = column.column_type().with_collation(None).encode();
            self.def.columns[ordinal] = collations::resolved(self.writes.cx(), ColumnDef { sql_type, ..column }, collation);
            // The cast makes the copy check constraints and compute generated columns again.
            let source = &mut self.columns[ordinal];
            (source.value, self.rebuilds) = (source.value.clone().cast(DataType::Utf8), true);
        }
        Ok(())
    }
}

/// The sequence of a numbered column.
#[derive(Clone, Copy)]
enum Numbering<'a> {
    Existing(&'a str),
    New(&'a CreateSequence),
}

impl<'a> Numbering<'a> {
    /// In a column declaration, only `DEFAULT nextval('s')` names its sequence.
    fn of(sequence: &'a CreateSequence) -> Numbering<'a> {
        if sequence.name.is_empty() { Numbering::New(sequence) } else { Numbering::Existing(&sequence.name) }
    }

    /// The name of the sequence, or the options with which it is to be created.
    fn resolve(self, writes: &Writes) -> Result<(String, Option<CreateSequence>)> {
        match self {
            Numbering::Existing(name) => kinds::check_exists(writes.store(), name).map(|()| (name.to_owned(), None)),
            Numbering::New(options) => Ok((String::new(), Some(options.clone()))),
        }
    }
}
