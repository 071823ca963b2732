//! COLLATE, and collations in string functions and patterns. A collation is part of a string's type; `keys` applies it to comparisons.

use sqlparser::ast::{Expr as Ast, ObjectName};
use stoa_error::Cause;
use stoa_plan::functions::{ConditionFunction, Function, NestedFunction, TextFunction};
use stoa_plan::{BinaryOp, Collation, DataType, Expr};

use super::literals::{cast, folded, is_text, plain_text, string};
use super::{Conversions, Expressions, Functions, common_type, constructors, zones};
use crate::SqlError;

/// The collation of an operation on values of these types, if any has one. A binary operand makes it compare bytes.
pub(super) fn common(types: impl IntoIterator<Item = DataType>) -> Result<Option<Collation>, SqlError> {
    let types: Vec<DataType> = types.into_iter().collect();
    if types.contains(&DataType::Binary) {
        return Ok(None);
    }
    let all: Vec<Collation> = types.into_iter().filter_map(DataType::text_collation).collect();
    // A third collation may settle the conflict of two others.
    let Some(winner) = all.iter().copied().reduce(|a, b| a.combine(b).unwrap_or(a)) else { return Ok(None) };
    match all.iter().find(|other| winner.combine(**other).is_none()) {
        Some(other) => {
            let (winner, other) = (winner.reported_name(), other.reported_name());
            Err(SqlError::new(format!("illegal mix of collations {winner} and {other}: choose one with COLLATE")))
        }
        None => Ok(Some(winner)),
    }
}

/// The collation of a string that is computed from these operands. As in MySQL, it is binary if theirs conflict.
pub(super) fn derived<'a>(operands: impl IntoIterator<Item = &'a Expr>) -> Option<Collation> {
    common(operands.into_iter().map(Expr::data_type)).ok().flatten()
}

/// The type of a mix of strings with other values, which become strings. JSON compares bytes.
pub(super) fn of_mixed(types: &[DataType]) -> DataType {
    let has_json = types.iter().any(|ty| ty.is_json() || ty.is_nested());
    common(types.iter().copied()).ok().flatten().filter(|_| !has_json).map_or(DataType::Utf8, DataType::Collated)
}

/// Gives a collation to a value, if that is a plain string.
pub(super) fn applied(value: Expr, collation: Option<Collation>) -> Expr {
    match collation {
        Some(collation) if value.data_type() == DataType::Utf8 => zones::retyped(value, DataType::Collated(collation)),
        _ => value,
    }
}

/// `x` and its value in a group, if the key is `x COLLATE name`: such a query may select `x` itself.
pub(super) fn grouped_operand(key: &Expr, value: &Expr) -> Option<(Expr, Expr)> {
    let Expr::Cast { input, ty: DataType::Collated(_), .. } = key else { return None };
    let operand = match &**input {
        Expr::Cast { input, .. } if is_text(input.data_type()) => (**input).clone(),
        other => super::elements::unmarked(other.clone()),
    };
    let value = zones::retyped(value.clone(), operand.data_type());
    Some((operand, value))
}

/// The input, pattern and escape character with which a bytewise LIKE matches under the collation of its operands.
pub(super) fn like_operands(input: Expr, pattern: Expr, escape: Option<char>) -> Result<(Expr, Expr, Option<char>), SqlError> {
    let collation = common([input.data_type(), pattern.data_type()])?;
    let (input, pattern) = (cast(input, DataType::Utf8)?, cast(pattern, DataType::Utf8)?);
    let Some(collation) = collation.filter(|collation| collation.ignores_case() || collation.ignores_accents()) else {
        return Ok((input, pattern, escape));
    };
    let input = folded(input.collation_fold(collation));
    // Version 1 folds only letters, and leaves of all releases can do that.
    if collation.version() == 1 && !escape.is_some_and(char::is_alphabetic) {
        return Ok((input, folded(pattern.collation_fold(collation)), escape));
    }
    Ok((input, folded(pattern.collation_pattern(collation, escape.unwrap_or('\\'))), None))
}

/// A regular expression operator under the collation of its operands.
pub(super) fn regex_operator(op: BinaryOp, input: &Expr, pattern: &Expr) -> Result<BinaryOp, SqlError> {
    let ignores_case = common([input.data_type(), pattern.data_type()])?.is_some_and(Collation::ignores_case);
    Ok(match op {
        BinaryOp::RegexMatch if ignores_case => BinaryOp::RegexIMatch,
        BinaryOp::RegexNotMatch if ignores_case => BinaryOp::RegexNotIMatch,
        _ => op,
    })
}

impl Expressions<'_, '_> {
    /// A key of ORDER BY, where COLLATE may follow a position or an alias. `bind` resolves those.
    pub(super) fn sorted_by(
        &mut self,
        key: &Ast,
        bind: impl FnOnce(&mut Self, &Ast) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        match key {
            Ast::Nested(inner) if matches!(**inner, Ast::Collate { .. }) => self.sorted_by(inner, bind),
            Ast::Collate { expr, collation } => bind(self, expr).and_then(|value| self.conversions().collate(value, collation)),
            _ => bind(self, key).map(|value| self.conversions().coerced_value(value)),
        }
    }
}

impl Functions<'_, '_> {
    /// A call of which some arguments have a collation.
    pub(super) fn collated_call(&mut self, function: Function, args: &[Expr]) -> Result<Expr, SqlError> {
        use {ConditionFunction as C, TextFunction as T};
        let are_strings = args.iter().all(|arg| is_text(arg.data_type()) || arg.data_type() == DataType::Null);
        let (required, derived) = (common(args.iter().map(Expr::data_type)), derived(args));
        let mut plain: Vec<Expr> = args.iter().cloned().map(plain_text).collect();
        match (function, args) {
            (Function::Condition(extreme @ (C::Greatest | C::Least)), _) if are_strings => {
                // The type of a list keeps the collation of its elements in the plan.
                let ty = required?.map_or(DataType::Utf8, |collation| DataType::Collated(collation.implicit()));
                let list = constructors::typed_list(plain.into_iter().map(|arg| cast(arg, ty)).collect::<Result<_, _>>()?, ty)?;
                let function =
                    Function::Nested(if extreme == C::Least { NestedFunction::ListMin } else { NestedFunction::ListMax });
                return cast(folded(Expr::Function { function, args: vec![list], ty }), common_type::result_type(args)?);
            }
            (Function::Text(search @ (T::Position | T::Locate | T::Contains)), [_, _, ..])
                if let Some(collation) = derived.filter(|collation| collation.expands()) =>
            {
                let (text, part) = if search == T::Locate { (1, 0) } else { (0, 1) };
                let wanted = self.conversions().text(std::mem::replace(&mut plain[part], string("1")))?;
                plain[text] = folded(self.conversions().text(plain[text].clone())?.collation_matches(collation, wanted));
            }
            (
                Function::Text(
                    search @ (T::Compare | T::Position | T::Locate | T::Contains | T::StartsWith | T::EndsWith | T::FindInSet),
                ),
                _,
            ) => {
                let collation = required?.unwrap_or(Collation::BINARY);
                let form = match search {
                    T::Compare => Expr::collation_key,
                    T::FindInSet if collation.version() == 2 && collation.ignores_case() => Expr::collation_items,
                    _ => Expr::collation_fold,
                };
                for arg in plain.iter_mut().take(2) {
                    *arg = folded(form(self.conversions().text(arg.clone())?, collation));
                }
            }
            _ => {}
        }
        let inherits = matches!(function, Function::Text(_) | Function::Pattern(_) | Function::Condition(_));
        Ok(applied(self.bytewise_call(function, plain)?, derived.filter(|_| inherits)))
    }
}

impl Conversions<'_> {
    /// `value COLLATE name`.
    pub(super) fn collate(&self, value: Expr, name: &ObjectName) -> Result<Expr, SqlError> {
        let name = name.to_string();
        let stored = Collation::named(&name).filter(|_| self.columns.of_stored_expressions);
        let collation = stored.or_else(|| Collation::written(&name)).ok_or_else(|| {
            let message = format!("COLLATE {name} is not supported: use NOCASE or NOACCENT to ignore case or accents");
            SqlError::new(message).because(Cause::NotSupported)
        })?;
        Ok(applied(self.text(value)?, Some(collation.explicit())))
    }
}
