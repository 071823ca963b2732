//! Set-returning functions: `generate_series(1, 10) AS g(i)` in FROM, where they may read the tables to their left, and in a SELECT list.

pub(super) mod unnest;

use sqlparser::ast::{
    Array, Expr as Ast, Function as Call, FunctionArg, FunctionArgExpr, FunctionArguments, ObjectName, Spanned, TableAlias,
};
use stoa_error::Cause;
use stoa_plan::functions::{JsonFunction, common_type};
use stoa_plan::{DataType, Expr, Field, Generate, Literal, Plan, TableFunction, Value};

use super::literals::cast;
use super::scope::{Clause, Visible};
use super::{Expressions, Functions, column, json};
use crate::SqlError;
use crate::error::nearest;
use crate::token::folded;

const FUNCTIONS: [(&str, TableFunction); 23] = [
    ("generate_series", TableFunction::Series),
    ("generate_subscripts", TableFunction::Series),
    ("range", TableFunction::Range),
    ("unnest", TableFunction::Elements),
    ("string_to_table", TableFunction::StringToTable),
    ("string_to_array", TableFunction::StringToTable),
    ("string_split", TableFunction::StringSplit),
    ("str_split", TableFunction::StringSplit),
    ("split", TableFunction::StringSplit),
    ("regexp_split_to_table", TableFunction::RegexpSplitToTable),
    ("regexp_split_to_array", TableFunction::RegexpSplitToTable),
    ("string_split_regex", TableFunction::RegexpSplitToTable),
    ("str_split_regex", TableFunction::RegexpSplitToTable),
    ("json_array_elements", TableFunction::JsonElements),
    ("json_array_elements_text", TableFunction::JsonElements),
    ("jsonb_array_elements", TableFunction::JsonElements),
    ("jsonb_array_elements_text", TableFunction::JsonElements),
    ("json_to_array", TableFunction::JsonElements),
    ("json_each", TableFunction::JsonEntries),
    ("json_each_text", TableFunction::JsonEntries),
    ("jsonb_each", TableFunction::JsonEntries),
    ("json_object_keys", TableFunction::JsonEntries),
    ("jsonb_object_keys", TableFunction::JsonEntries),
];

pub(super) fn named(name: &str) -> Option<TableFunction> {
    FUNCTIONS.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
}

/// A function and its arguments as they are written.
pub(super) struct Written<'w> {
    name: String,
    function: TableFunction,
    args: Vec<&'w Ast>,
}

/// The function of a name, with what it is called with.
pub(super) fn written<'w>(name: &ObjectName, args: &'w [FunctionArg]) -> Result<Written<'w>, SqlError> {
    let place = name.span().start;
    let called = match &name.0[..] {
        [part] => part.as_ident().map(folded),
        _ => None,
    };
    let called = called.unwrap_or_else(|| name.to_string());
    let Some(function) = named(&called) else {
        let near = nearest(&called, FUNCTIONS.iter().map(|(name, _)| *name)).map(|near| format!("; did you mean '{near}'?"));
        let message = format!("table function '{called}' does not exist{}", near.unwrap_or_default());
        return Err(SqlError::at(message, place).because(Cause::NoFunction));
    };
    let expr = |arg: &'w FunctionArg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        other => Err(SqlError::at(format!("{called}() has no argument {other}"), place)),
    };
    let args = args.iter().map(expr).collect::<Result<Vec<_>, _>>()?;
    elements(Written { name: called, function, args })
}

/// `unnest` of a list of values, or of a function that makes one.
pub(super) fn elements(call: Written<'_>) -> Result<Written<'_>, SqlError> {
    let list = match (call.function, &call.args[..]) {
        (TableFunction::Elements, [list]) => list,
        // Several arrays go side by side.
        (TableFunction::Elements, [_, ..]) => return Ok(Written { function: TableFunction::Unnest, ..call }),
        _ => return Ok(call),
    };
    match list {
        Ast::Array(Array { elem, .. }) => Ok(Written { args: elem.iter().collect(), ..call }),
        Ast::Function(Call { name, args: FunctionArguments::List(list), .. })
            if named(&name.to_string().to_lowercase()).is_some_and(|inner| inner != TableFunction::Elements) =>
        {
            written(name, &list.args)
        }
        _ => Ok(Written { function: TableFunction::Unnest, ..call }),
    }
}

/// `UNNEST(...)` in FROM, which the parser knows.
pub(super) fn unnest(args: &[Ast]) -> Result<Written<'_>, SqlError> {
    elements(Written { name: "unnest".to_owned(), function: TableFunction::Elements, args: args.iter().collect() })
}

impl Expressions<'_, '_> {
    /// The function over the rows of a plan, and the table that it gives.
    pub(super) fn generate(
        &mut self,
        input: Plan,
        call: &Written<'_>,
        numbered: bool,
        alias: Option<&TableAlias>,
    ) -> Result<(Generate, Vec<Visible>), SqlError> {
        self.scopes.forget_volatile_calls();
        let args = call.args.iter().map(|arg| self.value(arg)).collect::<Result<_, _>>()?;
        let (mut generate, values) = self.functions().set_returning_call(call, args)?;
        // The entries of a map are two columns. A struct is expanded if the alias names its fields.
        let is_map = call.function == TableFunction::Unnest
            && matches!(&generate.args[..], [map] if matches!(map.data_type(), DataType::Map(_)));
        let names_fields = alias.is_some_and(|alias| alias.columns.len() > 1 + usize::from(numbered));
        let (values, own) = match (generate.field.ty, &values[..]) {
            (DataType::Struct(row), [value]) if is_map || names_fields => (unnest::fields_of(value), row.fields()),
            _ => (values, &[][..]),
        };
        let Names { table, columns: named, number } = names(call, own, alias, numbered)?;
        generate.field.name.clone_from(&named[0]);
        let ordinality = numbered.then(|| self.columns.field(number, DataType::Int64, false));
        let visible = |name: &str, value| Visible {
            database: None,
            table: Some(table.clone()),
            name: name.to_owned(),
            value,
            starred: true,
            bare: true,
        };
        let mut columns: Vec<Visible> = named.iter().zip(&values).map(|(name, value)| visible(name, value.clone())).collect();
        columns.extend(ordinality.iter().map(|number| visible(&number.name, column(number))));
        // `FROM json_array_elements(j) AS e` has `e` and `e.value`.
        if named.len() == 1 && named[0] != table {
            columns.push(Visible { starred: false, ..visible(&table, values[0].clone()) });
        }
        Ok((Generate { input, ordinality, ..generate }, columns))
    }

    /// A function of a SELECT list: a row of the result for each of its values.
    pub(super) fn rows_of(&mut self, name: &str, function: TableFunction, call: &Call) -> Result<Expr, SqlError> {
        match self.listed_call(name, function, call)? {
            (value, 0) => Ok(value),
            _ => Err(SqlError::new("unnest() of a struct returns multiple columns and must be a whole select item")),
        }
    }

    /// The value of such a function. If it is a struct that `unnest` expands into columns, also the number of levels to expand.
    pub(super) fn listed_call(&mut self, name: &str, function: TableFunction, call: &Call) -> Result<(Expr, usize), SqlError> {
        let scope = self.scopes.current()?;
        // GROUP BY and ORDER BY may repeat it. Within the SELECT list, volatile calls at different places are separate.
        let written = Ast::Function(call.clone());
        let is_shared = scope.after_items || super::with::volatile(call).is_none();
        let is_same = |listed: &Ast| matches!(listed, Ast::Function(known) if known == call && (is_shared || known.name.span() == call.name.span()));
        if let Some((_, value)) = scope.listed.iter().find(|(listed, _)| is_same(listed)) {
            return Ok((value.clone(), 0));
        }
        if scope.clause != Clause::Items || scope.in_aggregate {
            return Err(SqlError::new(format!("set-returning function {name}() is only allowed in FROM or the SELECT list")));
        }
        let (args, mut levels) =
            if name == "unnest" { unnest::with_levels(call)? } else { (super::calls::plain_arguments(name, call)?, 1) };
        let call = elements(Written { name: name.to_owned(), function, args })?;
        let mut args = call.args.iter().map(|arg| self.value(arg)).collect::<Result<Vec<_>, _>>()?;
        let is_struct = |value: &Expr| matches!(value.data_type(), DataType::Struct(_));
        if call.function == TableFunction::Unnest && matches!(&args[..], [only] if is_struct(only)) {
            return Ok((args.swap_remove(0), levels));
        }
        let mut value = self.generated_value(&call, args)?;
        let inner = Written { function: TableFunction::Unnest, ..call };
        while levels > 1 && value.data_type().element().is_some() {
            value = self.generated_value(&inner, vec![value])?;
            levels -= 1;
        }
        if levels > 1 && is_struct(&value) {
            return Ok((value, levels - 1));
        }
        self.scopes.current()?.listed.push((written, value.clone()));
        Ok((value, 0))
    }

    /// Adds a function of the SELECT list to the scope, and returns its only column.
    fn generated_value(&mut self, call: &Written<'_>, args: Vec<Expr>) -> Result<Expr, SqlError> {
        let (mut generate, mut parts) = self.functions().set_returning_call(call, args)?;
        // Beside a function with more values, it is padded with NULL.
        generate.field.nullable = true;
        self.columns.pad(std::slice::from_ref(&generate.field));
        let value = parts.swap_remove(0);
        if !parts.is_empty() {
            return Err(SqlError::new(format!("{}() returns multiple columns and is only allowed in FROM", call.name)));
        }
        self.scopes.current()?.generated.push(generate);
        Ok(value)
    }
}

impl Functions<'_, '_> {
    /// The node of a call, without an input, and the columns that the call returns.
    fn set_returning_call(&mut self, call: &Written<'_>, mut args: Vec<Expr>) -> Result<(Generate, Vec<Expr>), SqlError> {
        let mut function = call.function;
        if call.name == "generate_subscripts" {
            args = self.subscript_bounds(&args)?;
        } else if function == TableFunction::Elements {
            args = super::string_constants::resolved_elements(self.settings, args, call.args.iter().copied());
            (function, args) = self.literal_elements(args)?;
        } else if function == TableFunction::Unnest && matches!(&args[..], [array] if array.data_type().is_json()) {
            function = TableFunction::JsonElements;
        }
        let (args, ty) = typed(function, &call.name, args)?;
        let field = self.columns.field(&call.name, ty, matches!(function, TableFunction::Elements | TableFunction::Unnest));
        let values = match function {
            TableFunction::Unnest if args.len() == 1 => vec![self.conversions().element(column(&field))],
            TableFunction::Unnest => {
                unnest::fields_of(&column(&field)).into_iter().map(|value| self.conversions().element(value)).collect()
            }
            _ => parts(function, &call.name, &field),
        };
        Ok((Generate { input: Plan::empty(), function, args, field, ordinality: None, outer: false }, values))
    }
}

/// The columns that a function gives, of the value that its node has.
fn parts(function: TableFunction, name: &str, field: &Field) -> Vec<Expr> {
    let value = column(field);
    let (as_text, keys) = (name.ends_with("_text"), name.ends_with("_keys"));
    let part = |at: Option<&str>, as_text: bool| {
        let function = if as_text { JsonFunction::ExtractText } else { JsonFunction::Extract };
        let place = at.map(|at| Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(at.to_owned()) }));
        json::call(function, std::iter::once(value.clone()).chain(place).collect())
    };
    match function {
        TableFunction::JsonEntries if keys => vec![part(Some("0"), true)],
        TableFunction::JsonEntries => vec![part(Some("0"), true), part(Some("1"), as_text)],
        TableFunction::JsonElements if as_text => vec![part(None, true)],
        // Elements of arrays are values of SQL, and null is NULL.
        TableFunction::JsonElements if name == "unnest" => vec![json::call(JsonFunction::Part, vec![value])],
        _ => vec![value],
    }
}

/// What the table of a function and its columns are called.
struct Names {
    table: String,
    columns: Vec<String>,
    /// That of the numbers of the values.
    number: String,
}

/// The names that an alias gives, and those that a function has by itself.
fn names(
    call: &Written<'_>,
    fields: &[(String, DataType)],
    alias: Option<&TableAlias>,
    numbered: bool,
) -> Result<Names, SqlError> {
    let table = alias.map_or_else(|| call.name.clone(), |alias| folded(&alias.name));
    let own: &[&str] = match call.function {
        _ if !fields.is_empty() => &fields.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(),
        TableFunction::JsonEntries if !call.name.ends_with("_keys") => &["key", "value"],
        TableFunction::JsonElements if call.name == "json_to_array" => &["table_col"],
        TableFunction::JsonElements if call.name.starts_with("json") => &["value"],
        TableFunction::Unnest => &vec![table.as_str(); call.args.len().max(1)],
        _ => &[&table],
    };
    let mut columns: Vec<String> = own.iter().map(|name| (*name).to_owned()).collect();
    let Some(alias) = alias else { return Ok(Names { table, columns, number: "ordinality".to_owned() }) };
    let most = columns.len() + usize::from(numbered);
    if let Some(column) = alias.columns.get(most) {
        let message = format!("too many column aliases: '{table}' has {most} column{}", if most > 1 { "s" } else { "" });
        return Err(SqlError::at(format!("{message} {}", column.name), column.name.span.start));
    }
    if let Some(column) = alias.columns.iter().find(|column| column.data_type.is_some()) {
        return Err(SqlError::unsupported("a type in the column alias list of a function").placed(column.name.span.start));
    }
    let named = |at: usize| alias.columns.get(at).map(|column| folded(&column.name));
    let number = named(columns.len()).unwrap_or_else(|| "ordinality".to_owned());
    for (at, column) in columns.iter_mut().enumerate() {
        *column = named(at).unwrap_or_else(|| std::mem::take(column));
    }
    Ok(Names { table, columns, number })
}

/// The arguments with their types, and the type of the values.
pub(super) fn typed(function: TableFunction, name: &str, args: Vec<Expr>) -> Result<(Vec<Expr>, DataType), SqlError> {
    let as_texts = |args: Vec<Expr>| args.into_iter().map(|arg| cast(arg, DataType::Utf8)).collect::<Result<Vec<_>, _>>();
    match function {
        TableFunction::Series | TableFunction::Range => series(name, args),
        TableFunction::Unnest => unnest::arguments(args),
        TableFunction::Elements => {
            let types: Vec<DataType> = args.iter().map(Expr::data_type).collect();
            let texts = types.contains(&DataType::Utf8);
            let ty = if texts { Some(DataType::Utf8) } else { common_type(&types) };
            let ty = ty.filter(|ty| *ty != DataType::Interval);
            let ty = ty.ok_or_else(|| SqlError::new("the values of unnest() have no common type"))?;
            Ok((args.into_iter().map(|arg| cast(arg, ty)).collect::<Result<_, _>>()?, ty))
        }
        TableFunction::StringToTable | TableFunction::StringSplit | TableFunction::RegexpSplitToTable => {
            let mut args = as_texts(args)?;
            let pattern = function == TableFunction::RegexpSplitToTable;
            if pattern && args.len() == 2 {
                args.push(Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(String::new()) }));
            }
            if args.len() == if pattern { 3 } else { 2 } {
                return Ok((args, DataType::Utf8));
            }
            Err(SqlError::new(format!("{name}() requires a string and a delimiter")))
        }
        TableFunction::JsonElements | TableFunction::JsonEntries => match <[Expr; 1]>::try_from(args) {
            Ok([document]) => Ok((vec![cast(document, DataType::Json)?], DataType::Json)),
            Err(_) => Err(SqlError::new(format!("{name}() requires one JSON document"))),
        },
    }
}

/// The first value, the last one and the step: whole numbers, or times and an INTERVAL.
fn series(name: &str, mut args: Vec<Expr>) -> Result<(Vec<Expr>, DataType), SqlError> {
    let types: Vec<DataType> = args.iter().map(Expr::data_type).collect();
    let whole = |ty: &DataType| ty.is_integer() || *ty == DataType::Null;
    if (1..=3).contains(&args.len()) && types.iter().all(whole) {
        if args.len() == 1 {
            args.insert(0, super::integer(0));
        }
        if args.len() == 2 {
            args.push(super::integer(1));
        }
        return Ok((args.into_iter().map(|arg| cast(arg, DataType::Int64)).collect::<Result<_, _>>()?, DataType::Int64));
    }
    let text = |ty: &DataType| super::literals::is_text(*ty) || *ty == DataType::Null;
    let is_time = |ty: &DataType| matches!(ty, DataType::Date | DataType::Timestamp | DataType::Instant);
    if let [start, stop, step] = &types[..]
        && (is_time(start) || is_time(stop))
        && [start, stop].iter().all(|ty| is_time(ty) || text(ty))
        && (*step == DataType::Interval || text(step))
    {
        let step = cast(args.remove(2), DataType::Interval)?;
        return super::zones::series(args, step);
    }
    Err(SqlError::new(format!(
        "{name}() requires start, stop and step as integers, or as two dates or timestamps and an INTERVAL"
    )))
}
