//! `collation_connection`: the collation of strings that come from no string column, such as literals and formatted dates.
//!
//! Such a string has the same type as a binary column, so its expression tells them apart. It gets a coercible collation when it is
//! compared with its like, or becomes a column of a query. Comparisons with stored columns are bound as without the variable.

use stoa_plan::functions::{ConditionFunction as C, Function, TextFunction as T};
use stoa_plan::types::Charset;
use stoa_plan::{Collation, DataType, Expr, Literal, Value};

use super::literals::{is_text, plain_text, string};
use super::{Conversions, collations, integer};
use crate::SqlError;
use crate::dialect::SqlMode;

fn has_coercible_collation(ty: DataType) -> bool {
    matches!(ty, DataType::Collated(collation) if collation.is_coercible())
}

/// Whether a plain string is computed from a column that compares bytes.
fn derives_from_bytes(value: &Expr) -> bool {
    match (value, value.data_type()) {
        (_, DataType::Collated(collation)) => !collation.ignores_case(),
        (Expr::Column(..) | Expr::Parameter(..), DataType::Utf8) => true,
        (_, DataType::Utf8) => value.children().into_iter().any(derives_from_bytes),
        (_, ty) => ty.is_json() || ty.is_nested(),
    }
}

/// The types of a column in the inputs of a set operation, where a binary column beats a literal.
pub(super) fn in_set_operation(columns: &[Expr]) -> Vec<DataType> {
    let has_binary = columns.iter().any(|column| column.data_type() == DataType::Utf8);
    columns
        .iter()
        .map(Expr::data_type)
        .map(|ty| if has_binary && has_coercible_collation(ty) { DataType::Utf8 } else { ty })
        .collect()
}

/// The type of a column of VALUES, given the common type of its values.
pub(super) fn in_values<'e>(conversions: &Conversions<'_>, ty: DataType, mut values: impl Iterator<Item = &'e Expr>) -> DataType {
    let is_coercible =
        ty == DataType::Utf8 && !values.any(|value| derives_from_bytes(value) || conversions.columns.is_element(value));
    if is_coercible { conversions.connection_text() } else { ty }
}

/// Removes coercible collations beside a binary column.
pub(super) fn yield_to_binary(operands: &mut [Expr]) {
    if operands.iter().any(|value| has_coercible_collation(value.data_type()))
        && operands.iter().any(|value| value.data_type() == DataType::Utf8 && derives_from_bytes(value))
    {
        for operand in operands.iter_mut().filter(|value| has_coercible_collation(value.data_type())) {
            *operand = plain_text(operand.clone());
        }
    }
}

impl Conversions<'_> {
    /// The type of the strings in system tables.
    pub(super) fn connection_text(&self) -> DataType {
        self.settings.dialect.collation().map(Collation::coercible).map_or(DataType::Utf8, DataType::Collated)
    }

    /// Operands that are compared, with the collation of the connection if all are coercible strings.
    pub(super) fn coerced<O: AsMut<[Expr]>>(&self, mut operands: O) -> O {
        let (all, collation) = (operands.as_mut(), self.settings.dialect.collation().map(Collation::coercible));
        // A view may have a collation although the connection has none.
        yield_to_binary(all);
        let is_plain =
            |value: &Expr| matches!(value.data_type(), DataType::Utf8 | DataType::Null) && !self.columns.is_element(value);
        if collation.is_some()
            && all.iter().all(is_plain)
            && !all.iter().any(derives_from_bytes)
            && let Some(first) = all.iter_mut().find(|value| value.data_type() == DataType::Utf8)
        {
            *first = collations::applied(first.clone(), collation);
        }
        operands
    }

    /// `COLLATION(x)`, `COLLATION_VERSION(x)`, `CHARSET(x)` or `COERCIBILITY(x)`, which depend only on the type and origin of the value.
    pub(super) fn collation_property(&self, name: &str, args: Vec<Expr>) -> Result<Expr, SqlError> {
        let Ok([value]) = <[Expr; 1]>::try_from(args) else { return Err(SqlError::new(format!("{name} requires one argument"))) };
        let value = self.coerced_value(value);
        let ty = value.data_type();
        let (collation, is_string) = (ty.text_collation(), is_text(ty) || ty.is_json());
        Ok(match name {
            "coercibility" => integer(match collation {
                Some(collation) if collation == collation.explicit() => 0,
                _ if ty == DataType::Null => 6,
                _ if !is_string && ty != DataType::Binary => 5,
                _ if has_coercible_collation(ty) || matches!(value, Expr::Literal(_)) => 4,
                _ => 2,
            }),
            "collation_version" => integer(collation.map_or(1, Collation::version).into()),
            _ if !is_string => string("binary"),
            "charset" => string(collation.unwrap_or(Collation::BINARY).character_set()),
            _ => string(collation.map_or("utf8mb4_bin", Collation::reported_name)),
        })
    }

    /// A string literal that is stored in a binary column has the bytes that the client sent.
    pub(super) fn as_sent(&self, value: Expr, ty: DataType) -> Expr {
        match value {
            Expr::Literal(Literal { value: Value::Str(text), ty: DataType::Utf8 })
                if ty == DataType::Binary && self.settings.dialect.has(SqlMode::LATIN1) =>
            {
                Expr::Literal(Literal { ty, value: Value::Bytes(Charset::Latin1.encode(text.as_bytes()).into_owned()) })
            }
            value => value,
        }
    }

    /// An output column or a sort key.
    pub(super) fn coerced_value(&self, value: Expr) -> Expr {
        let [value] = self.coerced([value]);
        value
    }

    /// Applies [`Conversions::coerced`] to the arguments that a function compares.
    pub(super) fn coerce_arguments(&self, function: Function, args: &mut [Expr]) {
        let compared = match function {
            Function::Condition(C::NullIf | C::Greatest | C::Least) => args.len(),
            Function::Text(T::Compare | T::Position | T::Locate | T::Contains | T::StartsWith | T::EndsWith | T::FindInSet) => {
                args.len().min(2)
            }
            _ => 0,
        };
        self.coerced(&mut args[..compared]);
        yield_to_binary(args);
    }
}
