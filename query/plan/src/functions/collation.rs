//! Collation keys in plans. Operators compare bytes, so the binder wraps collated strings in these calls.

use crate::functions::{Function, OperatorFunction};
use crate::{Collation, DataType, Expr, Literal, Value};

impl Expr {
    /// The key of a string, whose byte order is the order of the collation.
    #[must_use]
    pub fn collation_key(self, collation: Collation) -> Expr {
        if collation.is_binary() { self } else { call(OperatorFunction::CollationKey, self, collation) }
    }

    /// A string in the form in which LIKE and searches match it.
    #[must_use]
    pub fn collation_fold(self, collation: Collation) -> Expr {
        let folds = collation.ignores_case() || collation.ignores_accents();
        if folds { call(OperatorFunction::CollationFold, self, collation) } else { self }
    }

    /// The inverse of [`Expr::collation_key`].
    #[must_use]
    pub fn as_collation_key(&self) -> Option<(&Expr, Collation)> {
        let Expr::Function { function: Function::Operator(OperatorFunction::CollationKey), args, .. } = self else { return None };
        let [text, Expr::Literal(Literal { value: Value::Str(name), .. })] = &args[..] else { return None };
        Some((text, Collation::named(name)?))
    }
}

fn call(function: OperatorFunction, text: Expr, collation: Collation) -> Expr {
    let name = Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(collation.name().to_owned()) });
    Expr::Function { function: Function::Operator(function), args: vec![text, name], ty: DataType::Utf8 }
}
