//! ALTER TABLE.
//!
//! Most changes leave stored rows as they are. Where the rows must get other values, the table has a generated column for these meanwhile,
//! an update of all rows fills it, and one last change of the definition puts it in its place: others can go on writing, and until that
//! change the table is as it was.

use arrow::array::ArrayRef;
use arrow::compute::{CastOptions, cast_with_options};
use stoa_columnstore::{AlterTable, Check, ColumnDef, Computed, TableDef};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::DataType;
use stoa_sql::{Alter, CreateSequence, Statement};

use super::rules::{self, quoted};
use super::{Session, change, ddl, keys, numbering, sequences};
use crate::{Error, Result};

pub(super) fn alter_table(session: &Session, alter: &Alter, cancel: &CancelToken) -> Result<String> {
    if alter.if_exists && session.existing(&alter.table).is_err() {
        return Ok(format!("there is no table {}: nothing altered", alter.table));
    }
    let table = Altered { session, name: &alter.table, cancel };
    if sequences::is_sequence(&*table.def()?) {
        return Err(Error::Invalid(format!("'{}' is a sequence, which cannot be altered", alter.table)));
    }
    if alter.more.is_empty() {
        one_change(&table, &alter.change)?;
    } else {
        several_changes(&table, std::iter::once(&alter.change).chain(&alter.more))?;
    }
    Ok(format!("table {} altered", alter.table))
}

/// How a change of several is undone when a later one fails.
enum Undone {
    /// So.
    By(stoa_sql::AlterTable),
    /// Not at all: it looks at the rows, and is the last one that can fail.
    Never,
    /// It need not be: it comes last, and does not fail.
    Last,
}

fn undone(change: &stoa_sql::AlterTable) -> Undone {
    use stoa_sql::AlterTable as A;
    match change {
        A::AddColumn(column) => Undone::By(A::DropColumn(column.name.clone())),
        A::RenameColumn { from, to } => Undone::By(A::RenameColumn { from: to.clone(), to: from.clone() }),
        A::IfNeeded(change) => undone(change),
        A::DropColumn(_) | A::DropCheck { .. } | A::RenameTable(_) | A::SetDefault { .. } => Undone::Last,
        A::AddKeys(_) | A::Number { .. } | A::AddCheck(_) | A::SetNullable { .. } | A::SetType { .. } | A::Modify { .. } => {
            Undone::Never
        }
    }
}

/// All changes of one statement or none: those that can be undone first, and what cannot fail behind the one that looks at rows.
fn several_changes<'c>(table: &Altered<'_>, changes: impl Iterator<Item = &'c stoa_sql::AlterTable>) -> Result<()> {
    let (mut first, mut rows, mut last) = (vec![], vec![], vec![]);
    for change in changes {
        match undone(change) {
            Undone::By(undo) => first.push((change, undo)),
            Undone::Never => rows.push(change),
            Undone::Last => last.push(change),
        }
    }
    if rows.len() > 1 {
        let message = "an ALTER TABLE changes the type, NULLs or a CHECK of one column, or adds keys: write a statement for each";
        return Err(Error::Invalid(message.to_owned()));
    }
    // Behind it the table has another name.
    last.sort_by_key(|change| matches!(change, stoa_sql::AlterTable::RenameTable(_)));
    let def = table.def()?;
    for change in &last {
        if let stoa_sql::AlterTable::DropColumn(name) | stoa_sql::AlterTable::SetDefault { column: name, .. } = change {
            ordinal(&def, name)?;
        }
    }
    let mut undo: Vec<stoa_sql::AlterTable> = vec![];
    let mut all = || {
        for (change, back) in &first {
            let before = table.def()?.columns.len();
            one_change(table, change)?;
            // A column that was there already stays.
            if matches!(change, stoa_sql::AlterTable::RenameColumn { .. }) || table.def()?.columns.len() > before {
                undo.push(back.clone());
            }
        }
        rows.iter().chain(&last).try_for_each(|change| one_change(table, change))
    };
    let done = all();
    if done.is_err() {
        // The error that counts is the first.
        undo.iter().rev().for_each(|change| drop(one_change(table, change)));
    }
    done
}

fn one_change(table: &Altered<'_>, change: &stoa_sql::AlterTable) -> Result<()> {
    let def = table.def()?;
    match change {
        stoa_sql::AlterTable::IfNeeded(change) => {
            let is_so = match &**change {
                stoa_sql::AlterTable::AddColumn(column) => def.ordinal(&column.name).is_some(),
                stoa_sql::AlterTable::DropColumn(name) => def.ordinal(name).is_none(),
                _ => false,
            };
            return if is_so { Ok(()) } else { one_change(table, change) };
        }
        stoa_sql::AlterTable::AddColumn(column) => table.add_column(&def, column)?,
        stoa_sql::AlterTable::DropColumn(name) => {
            table.change(&def, AlterTable::DropColumn(name.clone()))?;
            if let Some(sequence) = def.ordinal(name).and_then(|ordinal| def.computed(ordinal)?.sequence()) {
                sequences::drop_one_owned(&*table.session.store, sequence)?;
            }
        }
        stoa_sql::AlterTable::RenameColumn { from, to } => table.rename_column(&def, from, to)?,
        stoa_sql::AlterTable::RenameTable(name) => {
            table.session.store.alter_table(table.name, AlterTable::RenameTable(name.clone()))?;
        }
        stoa_sql::AlterTable::AddKeys(new) => keys::add(table.session, table.name, new, table.cancel)?,
        stoa_sql::AlterTable::AddCheck(check) => {
            let check = ddl::named_check(&def, check)?;
            table.change(&def, AlterTable::AddCheck(check.clone()))?;
            table.or_undo(table.check_rows(&def, &check), AlterTable::DropCheck(check.name.clone()))?;
        }
        stoa_sql::AlterTable::DropCheck { name, if_exists } => {
            if !def.checks.iter().any(|check| check.name.eq_ignore_ascii_case(name)) && !if_exists {
                return Err(Error::Invalid(format!("table '{}' has no CHECK '{name}'", def.name)));
            }
            table.change(&def, AlterTable::DropCheck(name.clone()))?;
        }
        stoa_sql::AlterTable::SetDefault { column, default } => {
            let (ordinal, given) = (ordinal(&def, column)?, &def);
            if matches!(def.computed(ordinal), Some(Computed::Generated(_))) {
                return Err(rules::generated(&def, column));
            }
            let computed = match default.as_deref().and_then(stoa_sql::sequence_of) {
                Some(sequence) => Some(numbering::by_sequence(table.session, &def, ordinal, &sequence)?),
                None => {
                    default.clone().or_else(|| default_is_set(given, ordinal).then(|| "NULL".to_owned())).map(Computed::Default)
                }
            };
            table.change(&def, altered(&def, ordinal, None, None, computed))?;
        }
        stoa_sql::AlterTable::Number { column, sequence } => {
            let ordinal = ordinal(&def, column)?;
            let numbered = numbering::by_own(table.session, &def, ordinal, sequence, table.cancel)?;
            table.change(&def, altered(&def, ordinal, None, None, Some(numbered)))?;
        }
        stoa_sql::AlterTable::SetNullable { column, nullable } => table.set_nullable(&def, column, *nullable)?,
        stoa_sql::AlterTable::SetType { column, ty, sql_type, using } => {
            let ordinal = ordinal(&def, column)?;
            let to = Type { ty: *ty, sql_type, using: using.as_deref() };
            table.set_type(&def, ordinal, &to)?;
        }
        stoa_sql::AlterTable::Modify { column, to } => table.modify(&def, column, to)?,
    }
    Ok(())
}

/// A type that a column gets.
struct Type<'a> {
    ty: DataType,
    sql_type: &'a str,
    /// What its values become; otherwise they are cast.
    using: Option<&'a str>,
}

/// A table that is altered.
struct Altered<'a> {
    session: &'a Session,
    name: &'a str,
    cancel: &'a CancelToken,
}

impl Altered<'_> {
    fn def(&self) -> Result<std::sync::Arc<TableDef>> {
        self.session.existing(self.name)
    }

    /// Makes a change after which all expressions of the definition still mean something.
    fn change(&self, def: &TableDef, change: AlterTable) -> Result<()> {
        ddl::checked(self.session, def.altered(&change)?)?;
        self.session.store.alter_table(self.name, change)
    }

    /// Undoes a change if what follows it failed.
    fn or_undo<T>(&self, done: Result<T>, undo: AlterTable) -> Result<T> {
        // The error that counts is the first.
        done.inspect_err(|_| drop(self.session.store.alter_table(self.name, undo)))
    }

    /// Runs an UPDATE that gives every row its values again, those of generated columns and numbers too.
    fn rewrite(&self) -> Result<()> {
        change::rewrite(self.session, &*self.def()?, self.cancel)
    }

    fn add_column(&self, def: &TableDef, column: &stoa_sql::ColumnDef) -> Result<()> {
        let added = |default, computed| AlterTable::AddColumn { column: ddl::column_def(column), default, computed };
        let undo = || AlterTable::DropColumn(column.name.clone());
        let computed = ddl::computed(column);
        // Until all rows have it.
        let nullable = |computed: Option<Computed>| AlterTable::AddColumn {
            column: ColumnDef { nullable: true, ..ddl::column_def(column) },
            default: None,
            computed,
        };
        let first = match &computed {
            None => return self.change(def, added(ddl::default_value(column)?, None)),
            Some(Computed::Default(expression)) => match rules::first_value(self.session, column, expression)? {
                Some(value) => return self.change(def, added(Some(value), computed)),
                None => Computed::Generated(expression.clone()),
            },
            Some(Computed::Generated(expression)) => {
                let last = altered_to(column, computed.clone());
                ddl::checked(self.session, def.altered(&nullable(None))?.altered(&last)?)?;
                Computed::Generated(expression.clone())
            }
            Some(Computed::Numbered { sequence, zero }) => {
                let sequence = match sequence.as_str() {
                    "" => self.own_sequence(def, column)?,
                    name => name.to_owned(),
                };
                Computed::Numbered { sequence, zero: *zero }
            }
        };
        let last = if first.sequence().is_some() { Some(first.clone()) } else { computed };
        self.session.store.alter_table(self.name, nullable(Some(first)))?;
        let filled = self.rewrite().and_then(|()| {
            self.session.store.alter_table(self.name, altered_to(column, last))?;
            if column.nullable { Ok(()) } else { self.set_nullable(&*self.def()?, &column.name, false) }
        });
        self.or_undo(filled, undo())
    }

    fn own_sequence(&self, def: &TableDef, column: &stoa_sql::ColumnDef) -> Result<String> {
        let name = sequences::name_for(&*self.session.store, &def.name, &column.name);
        let options = match &column.computed {
            Some(stoa_sql::Computed::Numbered { sequence, .. }) => sequence.clone(),
            _ => CreateSequence::default(),
        };
        sequences::create(self.session, &CreateSequence { name: name.clone(), ..options }, true)?;
        Ok(name)
    }

    fn rename_column(&self, def: &TableDef, from: &str, to: &str) -> Result<()> {
        let computed = (0..def.columns.len()).filter_map(|ordinal| def.computed(ordinal)?.expression());
        let mut expressions = Vec::new();
        for text in computed.chain(def.checks.iter().map(|check| check.condition.as_str())) {
            if let Some(renamed) = stoa_sql::rename_column(text, from, to)? {
                expressions.push((text.to_owned(), renamed));
            }
        }
        self.change(def, AlterTable::RenameColumn { from: from.to_owned(), to: to.to_owned(), expressions })
    }

    fn set_nullable(&self, def: &TableDef, column: &str, nullable: bool) -> Result<()> {
        let ordinal = ordinal(def, column)?;
        let in_key = |key: &stoa_columnstore::UniqueKey| key.name == "PRIMARY" && key.columns.contains(&(ordinal as u32));
        if nullable && def.unique_keys.iter().any(in_key) {
            return Err(Error::Invalid(format!("column '{column}' is part of the PRIMARY KEY, which has no NULLs")));
        }
        let declared = altered(def, ordinal, Some(nullable), None, def.computed(ordinal).cloned());
        if nullable {
            return self.change(def, declared);
        }
        // New rows have none from here on; the optimizer does not look for NULLs once the column is NOT NULL.
        let name = format!("{column} is not null");
        let condition = format!("{} IS NOT NULL", quoted(&def.columns[ordinal].name));
        let undo = || AlterTable::DropCheck(name.clone());
        self.change(def, AlterTable::AddCheck(Check { name: name.clone(), condition }))?;
        let declared = self.check_no_null(column).and_then(|()| self.session.store.alter_table(self.name, declared));
        self.or_undo(declared, undo())?;
        self.session.store.alter_table(self.name, undo())
    }

    /// Gives a column another type: in its place, if all values stay as they are stored.
    fn set_type(&self, def: &TableDef, ordinal: usize, to: &Type<'_>) -> Result<()> {
        let column = &def.columns[ordinal];
        if matches!(def.computed(ordinal), Some(Computed::Generated(_))) {
            let way_out = "DROP it, and ADD it with the other type";
            return Err(Error::Invalid(format!("generated column '{}' cannot change its type: {way_out}", column.name)));
        }
        let new = ColumnDef { ty: ddl::stored_type(to.ty), sql_type: to.sql_type.to_owned(), ..column.clone() };
        let wider = match (column.max_length(), new.max_length()) {
            (_, None) => true,
            (Some(before), Some(after)) => after >= before,
            (None, Some(_)) => false,
        };
        let finer = new.second_digits().is_none_or(|digits| column.second_digits().is_some_and(|before| before <= digits));
        let form = |column: &ColumnDef| (column.is_json(), column.is_uuid(), column.is_interval(), column.choices());
        let is_free = form(&new) == (false, false, false, None);
        let valid = (is_free || form(column) == form(&new)) && column.is_instant() == new.is_instant();
        if new.ty == column.ty && wider && finer && valid && to.using.is_none() {
            let computed = def.computed(ordinal).cloned();
            return self.change(def, altered(def, ordinal, None, Some(to.sql_type), computed));
        }
        check_keys(def, ordinal, to)?;
        self.convert(def, ordinal, to, &new)
    }

    fn convert(&self, def: &TableDef, ordinal: usize, to: &Type<'_>, new: &ColumnDef) -> Result<()> {
        let column = &def.columns[ordinal];
        let meanwhile = format!("{}$new", column.name);
        if def.ordinal(&meanwhile).is_some() {
            // An earlier try ended half way.
            self.session.store.alter_table(self.name, AlterTable::DropColumn(meanwhile.clone()))?;
        }
        let def = self.def()?;
        let column = &def.columns[ordinal];
        let cast = || format!("CAST({} AS {})", quoted(&column.name), ddl::sql_type_name(to.ty));
        let expression = to.using.map_or_else(cast, str::to_owned);
        let add = AlterTable::AddColumn {
            column: ColumnDef { name: meanwhile.clone(), nullable: true, ..new.clone() },
            default: None,
            computed: Some(Computed::Generated(expression)),
        };
        let replace = AlterTable::ReplaceColumn(column.name.clone());
        let declared = AlterTable::AlterColumn {
            name: column.name.clone(),
            nullable: column.nullable,
            sql_type: to.sql_type.to_owned(),
            computed: self.converted_default(&def, ordinal, to)?,
        };
        // What else names the column must do so afterwards too.
        let during = ddl::checked(self.session, def.altered(&add)?)?;
        ddl::checked(self.session, during.altered(&replace)?.altered(&declared)?)?;
        self.session.store.alter_table(self.name, add)?;
        let converted = self.rewrite().and_then(|()| {
            if column.nullable { Ok(()) } else { self.check_no_null(&meanwhile) }?;
            self.session.store.alter_table(self.name, replace)
        });
        self.or_undo(converted, AlterTable::DropColumn(meanwhile))?;
        self.session.store.alter_table(self.name, declared)
    }

    /// How the column gets its value when it has the other type.
    fn converted_default(&self, def: &TableDef, ordinal: usize, to: &Type<'_>) -> Result<Option<Computed>> {
        if def.computed(ordinal).is_some() {
            return Ok(def.computed(ordinal).cloned());
        }
        let Some(value) = def.default_value(ordinal)? else { return Ok(None) };
        let checked = CastOptions { safe: false, ..CastOptions::default() };
        let text: ArrayRef =
            cast_with_options(&value, &arrow::datatypes::DataType::Utf8, &checked).map_err(stoa_exec::Error::from)?;
        let text = arrow::util::display::array_value_to_string(&text, 0).map_err(stoa_exec::Error::from)?;
        Ok(Some(Computed::Default(format!("CAST('{}' AS {})", text.replace('\'', "''"), ddl::sql_type_name(to.ty)))))
    }

    /// MODIFY and CHANGE: the column is as the new definition has it.
    fn modify(&self, def: &TableDef, name: &str, to: &stoa_sql::ColumnDef) -> Result<()> {
        let place = ordinal(def, name)?;
        if matches!(to.computed, Some(stoa_sql::Computed::Generated(_))) && def.computed(place).is_none() {
            return Err(Error::Invalid(format!("column '{name}' cannot become a generated one: ADD a new one")));
        }
        let nullable =
            to.nullable && !def.unique_keys.iter().any(|key| key.name == "PRIMARY" && key.columns.contains(&(place as u32)));
        let before = def.columns[place].nullable;
        if before != nullable {
            self.set_nullable(def, name, nullable)?;
        }
        let now = self.def()?;
        let undo = altered(&now, place, Some(before), None, now.computed(place).cloned());
        self.or_undo(self.set_type(&now, place, &Type { ty: to.ty, sql_type: &to.sql_type, using: None }), undo)?;
        let now = self.def()?;
        if let (Some(stoa_sql::Computed::Numbered { sequence, .. }), None) = (&to.computed, def.computed(place)) {
            let numbered = match sequence.name.as_str() {
                "" => numbering::by_own(self.session, &now, place, sequence, self.cancel)?,
                name => numbering::by_sequence(self.session, &now, place, name)?,
            };
            self.change(&now, altered(&now, place, None, None, Some(numbered)))?;
        } else if !matches!(def.computed(place), Some(Computed::Generated(_) | Computed::Numbered { .. })) {
            let default = match (&to.computed, &to.default) {
                (Some(stoa_sql::Computed::Default(text)), _) => Some(text.clone()),
                (_, Some(value)) => Some(ddl::literal_text(to.ty, value)?),
                _ => default_is_set(&now, place).then(|| "NULL".to_owned()),
            };
            self.change(&now, altered(&now, place, None, None, default.map(Computed::Default)))?;
        }
        if name.eq_ignore_ascii_case(&to.name) && name == to.name {
            return Ok(());
        }
        self.rename_column(&*self.def()?, name, &to.name)
    }

    /// No row that is there fails a condition.
    fn check_rows(&self, def: &TableDef, check: &Check) -> Result<()> {
        let text = format!("SELECT * FROM {} WHERE ({}) IS FALSE LIMIT 1", quoted(&def.name), check.condition);
        match self.first_row(&text)? {
            Some(rows) => Err(rules::broken(def, check, rows.columns(), 0)),
            None => Ok(()),
        }
    }

    fn check_no_null(&self, column: &str) -> Result<()> {
        let text = format!("SELECT 1 FROM {} WHERE {} IS NULL LIMIT 1", quoted(&self.def()?.name), quoted(column));
        match self.first_row(&text)? {
            Some(_) => Err(Error::Known(Cause::NullValue, format!("column '{column}' of table '{}' has NULLs", self.name))),
            None => Ok(()),
        }
    }

    fn first_row(&self, text: &str) -> Result<Option<arrow::array::RecordBatch>> {
        let [Statement::Query(query)] = &stoa_sql::parse(text)?[..] else { return Ok(None) };
        let found =
            self.session.with_replan(self.cancel, || self.session.store.execute(&self.session.plan(query)?, self.cancel))?;
        Ok(found.batches.into_iter().find(|rows| rows.num_rows() > 0))
    }
}

fn ordinal(def: &TableDef, column: &str) -> Result<usize> {
    let missing = || Error::Known(Cause::NoColumn, format!("table '{}': there is no column '{column}'", def.name));
    def.ordinal(column).ok_or_else(missing)
}

fn default_is_set(def: &TableDef, ordinal: usize) -> bool {
    def.default_value(ordinal).ok().flatten().is_some() || def.computed(ordinal).is_some()
}

/// Another declaration of a column; what is not given stays.
fn altered(
    def: &TableDef,
    ordinal: usize,
    nullable: Option<bool>,
    sql_type: Option<&str>,
    computed: Option<Computed>,
) -> AlterTable {
    let column = &def.columns[ordinal];
    AlterTable::AlterColumn {
        name: column.name.clone(),
        nullable: nullable.unwrap_or(column.nullable),
        sql_type: sql_type.unwrap_or(&column.sql_type).to_owned(),
        computed,
    }
}

/// The declaration of a new column once all rows have it.
fn altered_to(column: &stoa_sql::ColumnDef, computed: Option<Computed>) -> AlterTable {
    AlterTable::AlterColumn { name: column.name.clone(), nullable: true, sql_type: column.sql_type.clone(), computed }
}

/// Columns of keys become integers of another width at most: everything else would be in another order, or another partition.
fn check_keys(def: &TableDef, ordinal: usize, to: &Type<'_>) -> Result<()> {
    let column = &def.columns[ordinal];
    let is_integer = DataType::from_arrow(&column.ty).is_some_and(DataType::is_integer);
    let unique = def.unique_keys.iter().flat_map(|key| &key.columns);
    if (is_integer && to.ty.is_integer() && to.using.is_none())
        || !def.shard_key.iter().chain(&def.sort_key).chain(unique).any(|key| *key == ordinal as u32)
    {
        return Ok(());
    }
    let way_out = "CREATE a new TABLE with it, and INSERT the rows there";
    Err(Error::Invalid(format!("column '{}' is part of a key, and cannot become {}: {way_out}", column.name, to.sql_type)))
}
