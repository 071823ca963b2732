//! Collation keys in plans. Operators compare bytes, so the binder wraps collated strings in these calls.

use crate::functions::{Function, OperatorFunction};
use crate::{Collation, DataType, Expr, Literal, Value};

impl Expr {
    /// The key of a string, whose byte order is the order of the collation.
    #[must_use]
    pub fn collation_key(self, collation: Collation) -> Expr {
        if collation.is_binary() { self } else { call(OperatorFunction::CollationKey, self, collation, None) }
    }

    /// A string in the form in which LIKE and searches match it.
    #[must_use]
    pub fn collation_fold(self, collation: Collation) -> Expr {
        let folds = collation.ignores_case() || collation.ignores_accents();
        if folds { call(OperatorFunction::CollationFold, self, collation, None) } else { self }
    }

    /// A LIKE pattern for the result of [`Expr::collation_fold`]. Its escape character becomes the backslash.
    #[doc(hidden)]
    #[must_use]
    pub fn collation_pattern(self, collation: Collation, escape: char) -> Expr {
        call(OperatorFunction::CollationFold, self, collation, Some(escape))
    }

    /// A string that has `1` at the positions where `part` is found. The collation must [expand](Collation::expands).
    #[doc(hidden)]
    #[must_use]
    pub fn collation_matches(self, collation: Collation, part: Expr) -> Expr {
        let mut marks = self.collation_pattern(collation, '\\');
        if let Expr::Function { args, .. } = &mut marks {
            args.push(part);
        }
        marks
    }

    /// A comma-separated list with a key in place of each item.
    #[doc(hidden)]
    #[must_use]
    pub fn collation_items(self, collation: Collation) -> Expr {
        call(OperatorFunction::CollationKey, self, collation, Some(','))
    }

    /// The inverse of [`Expr::collation_key`].
    #[must_use]
    pub fn as_collation_key(&self) -> Option<(&Expr, Collation)> {
        self.collated_operand(OperatorFunction::CollationKey)
    }

    fn collated_operand(&self, of: OperatorFunction) -> Option<(&Expr, Collation)> {
        let args = match self {
            Expr::Function { function, args, .. } if *function == Function::Operator(of) => args,
            _ => return None,
        };
        let [text, Expr::Literal(Literal { value: Value::Str(name), .. })] = &args[..] else { return None };
        Some((text, Collation::named(name)?))
    }

    /// The inverse of [`Expr::collation_fold`].
    #[doc(hidden)]
    #[must_use]
    pub fn as_collation_fold(&self) -> Option<(&Expr, Collation)> {
        self.collated_operand(OperatorFunction::CollationFold)
    }

    /// The string of a collation key, or else the expression itself.
    #[doc(hidden)]
    #[must_use]
    pub fn without_collation_key(&self) -> &Expr {
        self.as_collation_key().map_or(self, |(text, _)| text)
    }
}

fn call(function: OperatorFunction, text: Expr, collation: Collation, special: Option<char>) -> Expr {
    let string = |value| Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Str(value) });
    let args = [text, string(collation.name().to_owned())].into_iter().chain(special.map(String::from).map(string)).collect();
    Expr::Function { function: Function::Operator(function), args, ty: DataType::Utf8 }
}
