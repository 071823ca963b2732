//! Predicate pushdown into tables that are made when they are read: what WHERE demands of a column, if the table is all of a FROM.

use sqlparser::ast::{BinaryOperator, Expr as Ast, FunctionArguments, Ident, Select, TableFactor, Value as Written};
use stoa_plan::Value;

use crate::Wanted;
use crate::token::folded;

/// Gives the value of `database()`, if that is known.
type Database<'a> = &'a dyn Fn() -> Option<String>;

/// The values that the WHERE of a query lets pass, by column. Only conjuncts that compare a column with literals or `database()` count.
pub(super) fn of_select(select: &Select, database: Database<'_>) -> Wanted {
    let (Some(condition), [table]) = (&select.selection, &select.from[..]) else { return Wanted::default() };
    let TableFactor::Table { name, alias, .. } = &table.relation else { return Wanted::default() };
    // Under other names its columns would be mistaken for each other.
    if !table.joins.is_empty() || alias.as_ref().is_some_and(|alias| !alias.columns.is_empty()) {
        return Wanted::default();
    }
    let last = name.0.last().and_then(|part| part.as_ident());
    let shown = alias.as_ref().map(|alias| &alias.name).or(last).map(folded).unwrap_or_default();
    let mut wanted = Wanted::default();
    add(condition, &shown, database, &mut wanted);
    wanted
}

fn add(condition: &Ast, table: &str, database: Database<'_>, wanted: &mut Wanted) {
    match condition {
        Ast::Nested(inner) => add(inner, table, database, wanted),
        Ast::BinaryOp { left, op: BinaryOperator::And, right } => {
            add(left, table, database, wanted);
            add(right, table, database, wanted);
        }
        Ast::BinaryOp { left, op: BinaryOperator::Eq, right } => {
            let (column, value) = if column(left, table).is_some() { (left, right) } else { (right, left) };
            put(column, std::slice::from_ref(value), table, database, wanted);
        }
        Ast::InList { expr, list, negated: false } => put(expr, list, table, database, wanted),
        _ => {}
    }
}

fn put(of: &Ast, values: &[Ast], table: &str, database: Database<'_>, wanted: &mut Wanted) {
    let values: Option<Vec<Value>> = values.iter().map(|value| literal(value, database)).collect();
    if let (Some(column), Some(values)) = (column(of, table), values) {
        wanted.0.push((column, values));
    }
}

/// The column of the table that an expression is.
fn column(expr: &Ast, table: &str) -> Option<String> {
    let of_table = |qualifier: &Ident| folded(qualifier) == table;
    match expr {
        Ast::Identifier(name) => Some(name.value.to_lowercase()),
        Ast::CompoundIdentifier(parts) => match &parts[..] {
            [qualifier, name] if of_table(qualifier) => Some(name.value.to_lowercase()),
            _ => None,
        },
        Ast::Nested(inner) => column(inner, table),
        _ => None,
    }
}

fn literal(expr: &Ast, database: Database<'_>) -> Option<Value> {
    if let Ast::Function(call) = expr
        && let [name] = &call.name.0[..]
        && matches!(&call.args, FunctionArguments::List(list) if list.args.is_empty())
        && name.as_ident().is_some_and(|name| ["database", "schema", "current_database"].contains(&folded(name).as_str()))
    {
        return database().map(Value::Str);
    }
    let Ast::Value(value) = expr else { return None };
    match &value.value {
        Written::SingleQuotedString(text) => Some(Value::Str(text.clone())),
        Written::Number(digits, _) => digits.parse().ok().map(Value::Int),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_surely_holds_is_pushed_down() {
        let of = |condition: &str| {
            let sql = format!("SELECT * FROM information_schema.t {condition}");
            let tokens = crate::rewrite::tokenize(&sql).unwrap();
            let query = crate::parse::tree::parse_query(&tokens).unwrap();
            let sqlparser::ast::SetExpr::Select(select) = &*query.body else { panic!("{sql}") };
            of_select(select, &|| Some("shop".to_owned()))
        };
        let found = of("WHERE (TABLE_NAME = 'a' AND 7 = t.partition) AND x IN ('b', 'c') AND y > 3");
        assert_eq!((found.texts("Table_Name"), found.numbers("PARTITION")), (vec!["a".to_owned()], Some(vec![7])));
        assert_eq!((found.texts("x").len(), found.texts("y"), found.numbers("x")), (2, vec![], None));
        assert_eq!(of("AS s WHERE s.a = 'x' AND t.b = 'x'").0.len(), 1);
        for all in ["", "WHERE a = 'x' OR TRUE", "WHERE NOT a = 'x'", "WHERE a NOT IN ('x')", "WHERE a IN ('x', b)"] {
            assert_eq!(of(all), Wanted::default(), "{all}");
        }
        assert_eq!(of("AS t (a, b) WHERE a = 'x'"), Wanted::default());
        assert_eq!(of("LEFT JOIN u ON TRUE WHERE a = 'x'"), Wanted::default());
        assert_eq!(of("WHERE a = DATABASE()").texts("a"), ["shop"]);
        // A text is compared with a number as a number.
        assert_eq!(of("WHERE a = 5").texts("a"), Vec::<String>::new());
    }
}
