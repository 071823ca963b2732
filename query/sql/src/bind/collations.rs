//! `COLLATE`. Texts are compared by their bytes; with a collation that ignores case or accents, by the bytes of what is left without these.

use sqlparser::ast::Expr as Ast;
use stoa_error::Cause;
use stoa_plan::Expr;
use stoa_plan::functions::{Function, TextFunction};

use super::Binder;
use super::expression::comparison_operator;
use super::spelling::call;
use crate::SqlError;

/// The functions that leave out of a text what a collation ignores; `None` for the collations of languages.
fn folds(collation: &str) -> Option<&'static [TextFunction]> {
    use TextFunction::{Lower, StripAccents};
    let name = collation.trim_matches(['"', '`']).to_ascii_lowercase();
    Some(match name.as_str() {
        "c" | "posix" | "binary" | "ucs_basic" | "c.utf-8" | "pg_catalog.default" | "default" => &[],
        "nocase" => &[Lower],
        "noaccent" => &[StripAccents],
        "nocase.noaccent" | "noaccent.nocase" => &[StripAccents, Lower],
        name if name.ends_with("_bin") => &[],
        name if name.ends_with("_0900_as_ci") => &[Lower],
        name if ["_general_ci", "_unicode_ci", "_0900_ai_ci"].iter().any(|end| name.ends_with(end)) => &[StripAccents, Lower],
        _ => return None,
    })
}

/// A text without its collation, and the folds of that, if it has any.
fn collated(written: &Ast) -> Option<(&Ast, &'static [TextFunction])> {
    match written {
        Ast::Nested(inner) => collated(inner),
        Ast::Collate { expr, collation } => Some((&**expr, folds(&collation.to_string()).filter(|folds| !folds.is_empty())?)),
        _ => None,
    }
}

/// A comparison of folded texts in the place of one that has an operand with such a collation.
pub(super) fn compared(written: &Ast) -> Option<Ast> {
    let is_collated = |operand: &Ast| collated(operand).is_some();
    let has_one = match written {
        Ast::BinaryOp { left, op, right } => comparison_operator(op).is_some() && (is_collated(left) || is_collated(right)),
        Ast::Like { expr, pattern, .. } | Ast::IsDistinctFrom(expr, pattern) | Ast::IsNotDistinctFrom(expr, pattern) => {
            is_collated(expr) || is_collated(pattern)
        }
        Ast::Between { expr, .. } | Ast::InList { expr, .. } => is_collated(expr),
        _ => false,
    };
    let mut comparison = has_one.then(|| written.clone())?;
    let operands: Vec<&mut Ast> = match &mut comparison {
        Ast::BinaryOp { left, right, .. }
        | Ast::Like { expr: left, pattern: right, .. }
        | Ast::IsDistinctFrom(left, right)
        | Ast::IsNotDistinctFrom(left, right) => vec![left, right],
        Ast::Between { expr, low, high, .. } => vec![expr, low, high],
        Ast::InList { expr, list, .. } => std::iter::once(&mut **expr).chain(list).collect(),
        _ => return None,
    };
    let folds = operands.iter().find_map(|operand| Some(collated(operand)?.1))?;
    for operand in operands {
        // Another collation stays, and is refused.
        let text = collated(operand).filter(|(_, own)| *own == folds).map_or(&*operand, |(text, _)| text).clone();
        *operand = folds.iter().fold(text, |text, fold| call(fold.signature().name, vec![text]));
    }
    Some(comparison)
}

impl Binder<'_> {
    /// What rows are sorted by for a key of ORDER BY, whose value `bind` gives.
    pub(super) fn sorted_by(
        &mut self,
        key: &Ast,
        bind: impl FnOnce(&mut Self, &Ast) -> Result<Expr, SqlError>,
    ) -> Result<Expr, SqlError> {
        let (key, folds) = collated(key).unwrap_or((key, &[]));
        let value = bind(self, key)?;
        folds.iter().try_fold(value, |text, fold| self.call(Function::Text(*fold), vec![text]))
    }

    /// `text COLLATE collation` anywhere else.
    pub(super) fn with_collation(&mut self, text: &Ast, collation: &str) -> Result<Expr, SqlError> {
        let message = match folds(collation) {
            Some([]) => return self.expr(text).and_then(|value| self.text(value)),
            Some(_) => format!("COLLATE {collation} is only supported in comparisons and ORDER BY: use lower(x) elsewhere"),
            None => {
                format!("COLLATE {collation} is not supported: use NOCASE or NOACCENT to ignore case or accents")
            }
        };
        Err(SqlError::new(message).because(Cause::NotSupported))
    }
}
