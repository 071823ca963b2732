//! SQL functions in ROUTINES, PARAMETERS and SHOW CREATE FUNCTION.

use std::collections::BTreeMap;

use stoa_plan::names::TableName;
use stoa_plan::{Collation, Value};
use stoa_sql::internal::{FunctionDefinition, StoredSql, ValueType, function_name};
use stoa_sql::{Dialect, backquote_identifier, in_backquotes};

use super::create::ours;
use super::types::{MySqlType, type_option};
use super::{CATALOG, CHARACTERS, Row, Rows, Source, collation_name, columns, create_keys, number, text, texts, yes_no};
use crate::names::view::View;
use crate::outcome::text_table;
use crate::{Outcome, Result, Store};

/// A function that the user may see.
struct Routine {
    database: String,
    database_collation: &'static str,
    name: String,
    function: FunctionDefinition,
    /// SHOW CREATE FUNCTION is allowed.
    shows_body: bool,
}

fn database_collation(view: &View<'_>, store: &dyn Store) -> &'static str {
    collation_name(store.collation().or(view.server_collation).filter(|collation| !collation.is_binary()))
}

fn listed(source: &Source<'_>) -> Result<Vec<Routine>> {
    let mut all = vec![];
    for (database, store) in source.databases()? {
        let mut functions = BTreeMap::new();
        for (key, stored) in store.views() {
            if let Some(name) = function_name(&key).filter(|_| store.deployment().lists(&key)) {
                let (function, database_collation) =
                    (FunctionDefinition::decode(&stored)?, database_collation(source.view, &*store));
                let shows_body = store.deployment().check_read(&key).is_ok();
                let routine =
                    Routine { database: database.clone(), database_collation, name: name.to_owned(), function, shows_body };
                functions.insert(name.to_lowercase(), routine);
            }
        }
        all.extend(in_creation_order(functions));
    }
    Ok(all)
}

/// Functions by name, except that each follows the table functions that it names. A dump creates them in this order.
fn in_creation_order(mut functions: BTreeMap<String, Routine>) -> Vec<Routine> {
    let (mut ordered, mut open) = (vec![], vec![]);
    while let Some(routine) = open.pop().or_else(|| functions.pop_first().map(|(_, routine)| routine)) {
        let names = stoa_sql::identifiers(&routine.function.body).unwrap_or_default();
        let is_table = |name: &String| functions.get(name).is_some_and(|other| other.function.returns.is_none());
        match names.iter().map(|name| name.to_lowercase()).find(is_table).and_then(|name| functions.remove(&name)) {
            Some(called) => open.extend([routine, called]),
            None => ordered.push(routine),
        }
    }
    ordered
}

/// The values from DATA_TYPE to DTD_IDENTIFIER.
fn type_values(source: &Source<'_>, ty: Option<&ValueType>) -> Row {
    let table = || [vec![text("table")], vec![Value::Null; 7], vec![text("table")]].concat();
    ty.map_or_else(table, |ty| columns::type_values(source, ty.column_type()))
}

/// The mode in which a dump creates the function. Its conversions are always strict.
fn sql_mode(function: &FunctionDefinition) -> String {
    [function.dialect.sql_mode_flags(), vec!["STRICT_TRANS_TABLES"]].concat().join(",")
}

fn connection_collation(function: &FunctionDefinition) -> &'static str {
    collation_name(function.dialect.collation())
}

pub(super) fn routines(source: &Source<'_>) -> Rows {
    let row = |Routine { database, database_collation, name, function, shows_body }: Routine| {
        let mut row = texts([&name, CATALOG, &database, &name, "FUNCTION"]).to_vec();
        row.extend(type_values(source, function.returns.as_ref()));
        let body = if shows_body { text(format!("RETURN {}", in_backquotes(&function.body, false))) } else { Value::Null };
        row.extend([text("SQL"), body, Value::Null, text("SQL"), text("SQL"), yes_no(function.is_deterministic)]);
        let security = if function.as_invoker { "INVOKER" } else { "DEFINER" };
        row.extend([text(function.data_access.unwrap_or("CONTAINS SQL")), Value::Null, text(security), Value::Null, Value::Null]);
        let collation = connection_collation(&function);
        row.extend(texts([&sql_mode(&function), &function.comment, "root@%", CHARACTERS, collation, database_collation]));
        row
    };
    Ok(listed(source)?.into_iter().map(row).collect())
}

/// The result of a scalar function has position 0.
pub(super) fn parameters(source: &Source<'_>) -> Rows {
    let mut all = vec![];
    for Routine { database, name, function, .. } in listed(source)? {
        let result = function.returns.iter().map(|ty| (0, Value::Null, Value::Null, ty));
        let parameters = (1..).zip(&function.parameters).map(|(at, own)| (at, text("IN"), text(own.name.as_str()), &*own.ty));
        for (at, mode, parameter, ty) in result.chain(parameters) {
            let head = [text(CATALOG), text(database.as_str()), text(name.as_str()), number(at), mode, parameter];
            all.push([head.to_vec(), type_values(source, Some(ty)), vec![text("FUNCTION")]].concat());
        }
    }
    Ok(all)
}

/// SHOW CREATE FUNCTION, for a MySQL client or for any other.
pub(crate) fn show_create_function(view: &View<'_>, key: &str, function: &FunctionDefinition, mysql: bool) -> Result<Outcome> {
    let elsewhere = TableName::decode(key).database.map(|name| view.store.in_database(name)).transpose()?;
    let name = function_name(key).unwrap_or(key);
    let row = [
        name,
        &sql_mode(function),
        &Writer { mysql, function }.statement(name),
        CHARACTERS,
        connection_collation(function),
        database_collation(view, elsewhere.as_deref().unwrap_or(view.store)),
    ];
    let names = ["Function", "sql_mode", "Create Function", "character_set_client", "collation_connection", "Database Collation"];
    text_table(&names, &[row.map(str::to_owned)])
}

/// Writes the statement that creates a function again.
struct Writer<'a> {
    mysql: bool,
    function: &'a FunctionDefinition,
}

impl Writer<'_> {
    /// Whether the reader takes a backslash in a string for an escape. A dump sets the function's `sql_mode` first.
    fn escapes(&self) -> bool {
        self.mysql && !self.function.dialect.sql_mode_flags().contains(&"NO_BACKSLASH_ESCAPES")
    }

    /// A clause that only Stoa knows.
    fn own(&self, clause: &str) -> String {
        if self.mysql { ours(clause) } else { format!(" {clause}") }
    }

    fn statement(&self, name: &str) -> String {
        let function = self.function;
        let parameters = function.parameters.iter().map(|parameter| {
            let default = parameter.default.as_ref().map(|value| format!(" DEFAULT {}", in_backquotes(value, self.escapes())));
            format!("{} {}{}", backquote_identifier(&parameter.name), self.declared(&parameter.ty), default.unwrap_or_default())
        });
        let parameters = parameters.collect::<Vec<_>>().join(", ");
        let returns = function.returns.as_ref().map_or_else(|| "TABLE".to_owned(), |ty| self.declared(ty));
        let characteristics = [
            function.data_access.map(|access| format!(" {access}")),
            function.is_deterministic.then(|| " DETERMINISTIC".to_owned()),
            function.as_invoker.then(|| " SQL SECURITY INVOKER".to_owned()),
            (!function.comment.is_empty()).then(|| create_keys::comment("COMMENT ", &function.comment, self.escapes())),
            (self.mysql && function.dialect == Dialect::Stoa).then(|| ours("DIALECT STOA")),
        ];
        let characteristics: String = characteristics.into_iter().flatten().flat_map(|line| ["\n   ".to_owned(), line]).collect();
        let text = &in_backquotes(&function.body, self.escapes());
        let body =
            StoredSql { text, dialect: if self.mysql { Dialect::Stoa } else { function.dialect }, ..function.stored_body() };
        let keyword = if function.returns.is_some() { "RETURN" } else { "AS RETURN" };
        format!(
            "CREATE FUNCTION {}({parameters}) RETURNS {returns}{characteristics}\n{keyword} {}",
            backquote_identifier(name),
            body.encode()
        )
    }

    fn declared(&self, ty: &ValueType) -> String {
        let column = ty.column_type();
        let name = in_backquotes(&MySqlType::of(column.with_collation(None)).declared, self.escapes());
        let collation = column.collation.map(|collation: Collation| match collation {
            _ if collation == Collation::BINARY => self.own("COLLATE `binary`"),
            _ if collation.is_binary() || collation.is_superseded() => self.own(&format!("COLLATE {}", collation.written_name())),
            _ if self.mysql => format!(" CHARSET {} COLLATE {}", collation.character_set(), collation.reported_name()),
            _ => format!(" COLLATE {}", collation.reported_name()),
        });
        let options = [type_option(column, self.mysql), (!ty.nullable).then(|| "NOT NULL".to_owned())];
        [name].into_iter().chain(collation).chain(options.iter().flatten().map(|option| self.own(option))).collect()
    }
}
