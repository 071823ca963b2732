//! `*` and `t.*`, with what is left out, replaced or renamed, and `COLUMNS('pattern')`.

use std::ops::ControlFlow;

use sqlparser::ast::{
    ExceptSelectItem, ExcludeSelectItem, Expr as Ast, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    ObjectName, RenameSelectItem, SelectItem, SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};
use stoa_error::Cause;
use stoa_plan::{DataType, Expr, TableFunction};

use super::query::text_name;
use super::scope::{Visible, matches};
use super::select::Item;
use super::shorthand::string;
use super::{Columns, Expressions, Functions, Queries};
use crate::error::did_you_mean;
use crate::token::folded;
use crate::{SqlError, walk};

impl Queries<'_, '_> {
    /// The columns of a select item that is `unnest` of a struct; `None` for other items.
    pub(super) fn unnested_fields(&mut self, written: &SelectItem) -> Result<Option<Vec<Item>>, SqlError> {
        let (SelectItem::UnnamedExpr(Ast::Function(call)) | SelectItem::ExprWithAlias { expr: Ast::Function(call), .. }) =
            written
        else {
            return Ok(None);
        };
        if call.over.is_some() || !call.name.to_string().eq_ignore_ascii_case("unnest") {
            return Ok(None);
        }
        self.scopes.forget_volatile_calls();
        match self.expressions().listed_call("unnest", TableFunction::Elements, call) {
            // The scope keeps the call, so the item does not bind it again.
            Ok((_, 0)) => Ok(None),
            Ok((whole, levels)) => Ok(Some(self.functions().struct_columns(&whole, levels)?.into_iter().map(item).collect())),
            Err(_) if self.scopes.current()?.meets_columns => Ok(None),
            Err(error) => Err(super::placed(error, &call.name)),
        }
    }
}

pub(super) fn wildcard(
    binder: &mut Expressions<'_, '_>,
    table: Option<&SelectItemQualifiedWildcardKind>,
    options: Option<&WildcardAdditionalOptions>,
) -> Result<Vec<Item>, SqlError> {
    let items = starred(binder, table, options)?;
    items.iter().try_for_each(|item| binder.columns.check_readable(&item.value, &[]))?;
    Ok(items)
}

fn starred(
    binder: &mut Expressions<'_, '_>,
    table: Option<&SelectItemQualifiedWildcardKind>,
    options: Option<&WildcardAdditionalOptions>,
) -> Result<Vec<Item>, SqlError> {
    let qualifier = table;
    let (mut database, mut own) = (None, false);
    let table = match table {
        None => None,
        Some(SelectItemQualifiedWildcardKind::ObjectName(name)) => {
            if let [of, _] = &name.0[..] {
                database = of.as_ident().cloned();
                own = database.as_ref().is_some_and(|database| binder.namespace.is_database(database, binder.settings));
            }
            Some(last(name)?)
        }
        Some(SelectItemQualifiedWildcardKind::Expr(written)) => {
            let whole = binder.item(written)?;
            let columns = binder.functions().struct_columns(&whole, 1)?;
            return with_star_options(binder, columns, options.unwrap_or(&WildcardAdditionalOptions::default()));
        }
    };
    let scope = binder.scopes.current()?;
    let is_meant = |column: &&Visible| match &table {
        Some(table) => column.is_of(table, database.as_ref(), own),
        None => column.starred,
    };
    let mut columns: Vec<Visible> =
        scope.columns().iter().filter(is_meant).filter(|column| !binder.namespace.is_address(column)).cloned().collect();
    let is_table = !columns.is_empty();
    if let (true, Some(database), Some(table), Some(column)) = (own, &database, &table, columns.first()) {
        binder.namespace.note_own_database(database, table, column.table.as_deref().unwrap_or_default())?;
    }
    if let (false, Some(SelectItemQualifiedWildcardKind::ObjectName(name))) = (is_table, qualifier) {
        let parts: Vec<Ident> = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
        columns = binder.name(&parts).and_then(|whole| binder.functions().struct_columns(&whole, 1)).unwrap_or_default();
    }
    if columns.is_empty() {
        return Err(match &table {
            Some(table) => {
                let tables = binder.scopes.current()?.columns().iter().filter_map(|column| column.table.as_deref());
                let message = format!("table '{}' does not exist in FROM{}", folded(table), did_you_mean(&table.value, tables));
                SqlError::at(message, table.span.start).because(Cause::NoTable)
            }
            None => SqlError::new("SELECT * needs a FROM"),
        });
    }
    let Some(options) = options else { return Ok(columns.into_iter().map(item).collect()) };
    if is_table && is_plain(options) {
        let star = options.wildcard_token.0.span;
        binder.namespace.note_star(table.map_or(star, |table| table.span.union(&star)), &columns);
        return Ok(columns.into_iter().map(item).collect());
    }
    with_star_options(binder, columns, options)
}

/// Applies ILIKE, EXCLUDE, REPLACE and RENAME.
fn with_star_options(
    binder: &mut Expressions<'_, '_>,
    mut columns: Vec<Visible>,
    options: &WildcardAdditionalOptions,
) -> Result<Vec<Item>, SqlError> {
    if let Some(pattern) = &options.opt_ilike {
        let expression = stoa_functions::like_expression(&pattern.pattern, None);
        let expression = stoa_functions::regex(&expression, "i").map_err(|error| crate::error::of_arrow(&error))?;
        // Patterns must not tell the names of other columns, so those fail whether they match or not.
        columns.retain(|column| expression.is_match(&column.name) || !binder.columns.is_readable(&column.value));
    }
    for name in left_out(options)? {
        if !columns.iter().any(|column| matches(&name, &column.name)) {
            let readable = columns.iter().filter(|column| binder.columns.is_readable(&column.value));
            let near = did_you_mean(&name.value, readable.map(|column| column.name.as_str()));
            let message = format!("excluded column '{}' does not exist{near}", folded(&name));
            return Err(SqlError::at(message, name.span.start).because(Cause::NoColumn));
        }
        columns.retain(|column| !matches(&name, &column.name));
    }
    let mut items: Vec<Item> = columns.into_iter().map(item).collect();
    for replacement in options.opt_replace.iter().flat_map(|replace| &replace.items) {
        let value = binder.value(&replacement.expr)?;
        let at = find(binder.columns, &items, &replacement.column_name)?;
        items[at].value = value;
    }
    let renamed = match &options.opt_rename {
        Some(RenameSelectItem::Single(one)) => std::slice::from_ref(one),
        Some(RenameSelectItem::Multiple(all)) => &all[..],
        None => &[],
    };
    // All names refer to the columns before any renaming, so two can be swapped.
    let places = renamed.iter().map(|rename| find(binder.columns, &items, &rename.ident)).collect::<Result<Vec<_>, _>>()?;
    places.into_iter().zip(renamed).for_each(|(at, rename)| items[at].name = folded(&rename.alias));
    Ok(items)
}

impl Functions<'_, '_> {
    /// The fields of a struct. Inner structs are expanded too, down to `levels`.
    fn struct_columns(&mut self, whole: &Expr, levels: usize) -> Result<Vec<Visible>, SqlError> {
        let DataType::Struct(ty) = whole.data_type() else {
            return Err(SqlError::of_type(format!(".* requires a table or a struct, not {}", whole.data_type().name())));
        };
        let mut columns = vec![];
        for (at, (name, field)) in ty.fields().iter().enumerate() {
            let copy = self.copied(whole)?;
            let value = self.conversions().struct_field(copy, ty, at);
            match field {
                DataType::Struct(_) if levels > 1 => columns.extend(self.struct_columns(&value, levels - 1)?),
                _ => columns.push(Visible { database: None, table: None, name: name.clone(), value, starred: true, bare: true }),
            }
        }
        Ok(columns)
    }
}

/// What `COLUMNS(...)` takes, if an expression is that.
fn columns_call(written: &Ast) -> Option<&FunctionArgExpr> {
    let Ast::Function(Function { name, args: FunctionArguments::List(list), .. }) = written else { return None };
    let [part] = &name.0[..] else { return None };
    match &list.args[..] {
        [FunctionArg::Unnamed(arg)] if part.as_ident()?.value.eq_ignore_ascii_case("columns") => Some(arg),
        _ => None,
    }
}

impl Queries<'_, '_> {
    /// An item with `COLUMNS('pattern')`, `COLUMNS(*)` or `COLUMNS(['a', 'b'])` once for each column that is meant.
    pub(super) fn each_column(&mut self, item: &SelectItem) -> Result<Vec<Item>, SqlError> {
        self.scopes.current()?.meets_columns = false;
        let (SelectItem::UnnamedExpr(written) | SelectItem::ExprWithAlias { expr: written, .. }) = item else {
            return Ok(vec![]);
        };
        let found = walk::expressions(written, |expr| match columns_call(expr) {
            Some(arg) => ControlFlow::Break(arg.clone()),
            None => ControlFlow::Continue(()),
        });
        let ControlFlow::Break(meant) = found else { return Err(SqlError::new("COLUMNS requires one argument")) };
        let columns: Vec<Visible> = self.scopes.current()?.columns().iter().filter(|column| column.starred).cloned().collect();
        let mut pattern = None;
        let columns: Vec<Visible> = match &meant {
            FunctionArgExpr::Wildcard => columns,
            FunctionArgExpr::WildcardWithOptions(options) if options.opt_replace.is_none() && options.opt_rename.is_none() => {
                let kept = wildcard(&mut self.expressions(), None, Some(options))?;
                columns.into_iter().filter(|column| kept.iter().any(|item| item.value == column.value)).collect()
            }
            FunctionArgExpr::Expr(Ast::Array(names)) => {
                let is_named =
                    |column: &Visible| names.elem.iter().filter_map(string).any(|name| name.eq_ignore_ascii_case(&column.name));
                columns.into_iter().filter(is_named).collect()
            }
            FunctionArgExpr::Expr(written) if let Some(written) = string(written) => {
                let pattern = pattern.insert(stoa_functions::regex(written, "").map_err(|error| crate::error::of_arrow(&error))?);
                let is_meant = |column: &Visible| pattern.is_match(&column.name) || !self.columns.is_readable(&column.value);
                columns.into_iter().filter(is_meant).collect()
            }
            _ => return Err(SqlError::new("COLUMNS requires a regular expression, a list of names or *")),
        };
        columns.iter().try_for_each(|column| self.columns.check_readable(&column.value, &[]))?;
        if columns.is_empty() {
            return Err(SqlError::new("COLUMNS matches no column").because(Cause::NoColumn));
        }
        let each = columns.iter().map(|column| {
            let (name, written) = of_column(item, written, column);
            // In a name, `\0` is that of the column, and `\1` what the first group of the pattern matches.
            let groups = pattern.as_ref().and_then(|pattern| pattern.captures(&column.name));
            let groups = groups.iter().flat_map(|groups| groups.iter().enumerate().skip(1));
            let groups = groups.map(|(at, group)| (at, group.map_or("", |group| group.as_str())));
            let named = |name: String, (at, part): (usize, &str)| name.replace(&format!("\\{at}"), part);
            (groups.chain([(0, column.name.as_str())]).fold(name, named), written)
        });
        each.map(|(name, written)| Ok(Item::of_column(name, self.expressions().item(&written)?))).collect()
    }
}

/// An item with a column in the place of `COLUMNS(...)`.
fn of_column(item: &SelectItem, written: &Ast, column: &Visible) -> (String, Ast) {
    let with = |other: Ast| {
        let mut written = written.clone();
        // Visits never break off.
        let _ = walk::expressions_mut(&mut written, |expr| {
            if columns_call(expr).is_some() {
                *expr = other.clone();
            }
            ControlFlow::<()>::Continue(())
        });
        written
    };
    let name = match item {
        SelectItem::ExprWithAlias { alias, .. } => folded(alias),
        _ => text_name(&with(Ast::Identifier(Ident::new(column.name.clone())))),
    };
    let own = Ident::with_quote('"', column.name.clone());
    let table = column.table.as_ref().map(|table| Ident::with_quote('"', table.clone()));
    let value = table.map_or_else(|| Ast::Identifier(own.clone()), |table| Ast::CompoundIdentifier(vec![table, own.clone()]));
    (name, with(value))
}

fn is_plain(options: &WildcardAdditionalOptions) -> bool {
    let WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike,
        opt_exclude,
        opt_except,
        opt_replace,
        opt_rename,
        opt_alias: _,
    } = options;
    let others = opt_replace.is_some() || opt_rename.is_some();
    !others && opt_ilike.is_none() && opt_exclude.is_none() && opt_except.is_none()
}

fn item(column: Visible) -> Item {
    Item::of_column(column.name, column.value)
}

fn find(columns: &Columns, items: &[Item], name: &Ident) -> Result<usize, SqlError> {
    match items.iter().position(|item| matches(name, &item.name)) {
        Some(at) => Ok(at),
        None => {
            let readable = items.iter().filter(|item| columns.is_readable(&item.value));
            let near = did_you_mean(&name.value, readable.map(|item| item.name.as_str()));
            let message = format!("column '{}' does not exist in *{near}", folded(name));
            Err(SqlError::at(message, name.span.start).because(Cause::NoColumn))
        }
    }
}

fn last(name: &ObjectName) -> Result<Ident, SqlError> {
    name.0
        .last()
        .and_then(|part| part.as_ident())
        .cloned()
        .ok_or_else(|| SqlError::new(format!("'{name}' is not a simple identifier")))
}

fn left_out(options: &WildcardAdditionalOptions) -> Result<Vec<Ident>, SqlError> {
    let mut names = match &options.opt_exclude {
        Some(ExcludeSelectItem::Single(name)) => vec![last(name)?],
        Some(ExcludeSelectItem::Multiple(names)) => names.iter().map(last).collect::<Result<_, _>>()?,
        None => vec![],
    };
    if let Some(ExceptSelectItem { first_element, additional_elements }) = &options.opt_except {
        names.push(first_element.clone());
        names.extend(additional_elements.iter().cloned());
    }
    Ok(names)
}
