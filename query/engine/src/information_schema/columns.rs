//! Columns of tables, views and of `information_schema` itself.

use stoa_columnstore::{Computed, TableDef};
use stoa_plan::types::internal::ColumnType;
use stoa_plan::{DataType, Value};
use stoa_sql::Dialect;
use stoa_sql::internal::{StoredSql, external_type};

use super::types::MySqlType;
use super::{CATALOG, CHARACTERS, NAME, Row, Rows, Source, TABLES, collation_name, defaults, number, text, texts, typed, yes_no};
use crate::Result;
use crate::authorization::Authorizer;

pub(super) const COLUMNS: &str = "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME #ORDINAL_POSITION COLUMN_DEFAULT IS_NULLABLE \
    DATA_TYPE #CHARACTER_MAXIMUM_LENGTH #CHARACTER_OCTET_LENGTH #NUMERIC_PRECISION #NUMERIC_SCALE #DATETIME_PRECISION \
    CHARACTER_SET_NAME COLLATION_NAME COLUMN_TYPE COLUMN_KEY EXTRA PRIVILEGES COLUMN_COMMENT GENERATION_EXPRESSION \
    #SRS_ID";

/// What a column has besides its type.
#[derive(Default)]
struct Column<'a> {
    name: &'a str,
    nullable: bool,
    default: Option<String>,
    key: &'static str,
    extra: String,
    generation: String,
    comment: &'a str,
}

pub(super) fn columns(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for (name, columns, _) in TABLES.iter().filter(|(name, ..)| source.may_want(name)) {
        for (at, (column, ty)) in (1..).zip(typed(columns)) {
            all.push(row(
                source,
                (NAME, name),
                at,
                ColumnType::undeclared(ty),
                &Column { name: column, nullable: true, ..Column::default() },
            ));
        }
    }
    for table in source.tables()? {
        let keys = table.def.declared_keys();
        for (at, column) in table.def.columns.iter().enumerate().filter(|(_, column)| table.columns.has(&column.name)) {
            let mut described =
                of_table(&table.def, at, super::keys::column_key(&keys, &column.name), source.view.shows_mysql8_metadata)?;
            if !table.columns.has_all() {
                described.generation.clear();
            }
            all.push(row(source, (&table.database, &table.def.name), at as u64 + 1, column.column_type(), &described));
        }
    }
    for table in super::catalogs::tables(source)? {
        let Some(loaded) = super::catalogs::load(source, &table)? else { continue };
        let listed = Authorizer { store: &*table.store }.listed_columns(&table.name);
        for (at, (name, plain, native)) in (1..).zip(&loaded.columns).filter(|(_, (name, ..))| listed.has(name)) {
            let ty = ColumnType::undeclared(external_type(*plain, *native, source.view.native_types));
            all.push(row(source, (&table.database, &table.name), at, ty, &Column { name, nullable: true, ..Column::default() }));
        }
    }
    // Binding a view may take a request to a catalog.
    let databases = source.wanted.texts("TABLE_SCHEMA");
    for (database, name, definition) in
        source.views()?.into_iter().filter(|(database, ..)| super::may_match(&databases, database))
    {
        let store = source.view.store.in_database(&database)?;
        // One whose tables are gone has no columns.
        let Ok(fields) = crate::names::view::view_columns(&definition, &source.view.on(&*store)) else { continue };
        let listed = Authorizer { store: &*store }.listed_columns(&name);
        for (at, field) in (1..).zip(fields).filter(|(_, field)| listed.has(&field.name)) {
            let column = Column { name: &field.name, nullable: field.nullable, ..Column::default() };
            all.push(row(source, (&database, &name), at, ColumnType::undeclared(field.ty), &column));
        }
    }
    Ok(all)
}

fn of_table<'d>(def: &'d TableDef, at: usize, key: &'static str, marks_defaults: bool) -> Result<Column<'d>> {
    let column = &def.columns[at];
    let (default, extra, generation) = match def.computed(at) {
        Some(Computed::Numbered { .. }) => (None, Some("auto_increment".to_owned()), String::new()),
        Some(Computed::Generated(expression)) => {
            (None, Some(format!("{} GENERATED", super::create::storage(expression))), stoa_sql::in_backquotes(expression, true))
        }
        Some(Computed::Default(_)) | None => {
            let (default, is_marked) = reported_default(def, at, marks_defaults)?;
            (default, is_marked.then(|| "DEFAULT_GENERATED".to_owned()), String::new())
        }
    };
    let extra: Vec<String> =
        extra.into_iter().chain(defaults::on_update(def, at, false).map(|now| format!("on update {now}"))).collect();
    let comment = def.declarations().column_comment(&column.name);
    Ok(Column { name: &column.name, nullable: column.nullable, default, key, extra: extra.join(" "), generation, comment })
}

/// `COLUMN_DEFAULT`, and whether EXTRA marks it as an expression, as that of MySQL 8 does. That is opt-in, because mydumper 0.10 takes
/// any column whose EXTRA contains GENERATED for a generated one, and leaves it out of the dump.
fn reported_default(def: &TableDef, at: usize, marks_defaults: bool) -> Result<(Option<String>, bool)> {
    if let Some(default) = defaults::expression(def, at) {
        let now = defaults::current_timestamp(default).filter(|_| default.dialect != Dialect::Stoa);
        let text = if marks_defaults { super::create::unenclosed(default.text) } else { default.text };
        return Ok((Some(now.unwrap_or_else(|| StoredSql { text, dialect: Dialect::Stoa, ..default }.encode())), marks_defaults));
    }
    let Some(text) = super::create::default_text(def, at)? else { return Ok((None, false)) };
    let of = MySqlType::of(def.columns[at].column_type());
    Ok(match of.name.as_str() {
        "float" | "double" => (Some(float_text(&text, def.columns[at].declaration().scale)), false),
        // In MySQL 8 these types have no other defaults than expressions.
        "json" | "tinytext" | "text" | "mediumtext" | "longtext" if marks_defaults => {
            (Some(format!("'{}'", text.replace('\'', "''").replace('\\', "\\\\"))), true)
        }
        _ => (Some(text), false),
    })
}

/// A float as MySQL writes it: with at least the declared decimals, and otherwise without a zero fraction.
fn float_text(text: &str, scale: Option<u64>) -> String {
    let Some((whole, fraction)) = text.split_once('.').filter(|_| !text.contains('e')) else { return text.to_owned() };
    let fraction = format!("{:0<digits$}", fraction.trim_end_matches('0'), digits = scale.unwrap_or(0).min(30) as usize);
    if fraction.is_empty() { whole.to_owned() } else { format!("{whole}.{fraction}") }
}

fn row(source: &Source<'_>, (database, table): (&str, &str), at: u64, declared: ColumnType<'_>, column: &Column<'_>) -> Row {
    let (ty, mut of) = (declared.logical, MySqlType::reported(declared, source.view.is_mysql_8));
    if ty.is_nested() && source.view.native_types {
        (of.name, of.shown) = (ty.name(), of.declared.clone());
    }
    let optional = |value: Option<u64>| value.map_or(Value::Null, number);
    let collation = ty.text_collation();
    let is_text = matches!(ty, DataType::Utf8 | DataType::Enum(_) | DataType::Collated(_));
    let characters = |name: &str| if is_text { text(name) } else { Value::Null };
    let bytes = of.length.map(|length| if is_text && !of.name.ends_with("text") { length * 4 } else { length });
    let mut row = texts([CATALOG, database, table, column.name]).to_vec();
    row.extend([
        number(at),
        column.default.clone().map_or(Value::Null, Value::Str),
        yes_no(column.nullable),
        text(of.name.as_str()),
        optional(of.length),
        optional(bytes),
        optional(of.precision.map(|(digits, _)| digits)),
        optional(
            of.precision.map(|(_, scale)| scale).filter(|_| ty.is_integer() || ty == DataType::Bool || of.declared.contains(',')),
        ),
        optional(of.seconds),
        characters(collation.map_or(CHARACTERS, stoa_plan::Collation::character_set)),
        characters(collation_name(collation)),
        text(of.shown),
        text(column.key),
        text(column.extra.as_str()),
        text("select,insert,update,references"),
        text(column.comment),
        text(column.generation.as_str()),
        Value::Null,
    ]);
    row
}

/// The values from DATA_TYPE to COLUMN_TYPE, by which ROUTINES and PARAMETERS describe a type too.
pub(super) fn type_values(source: &Source<'_>, declared: ColumnType<'_>) -> Row {
    row(source, ("", ""), 0, declared, &Column::default()).drain(7..16).collect()
}
