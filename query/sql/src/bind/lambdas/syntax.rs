//! Recognizes lambdas and the functions that take them.

use sqlparser::ast::{BinaryOperator, Expr as Ast, Ident};
use stoa_plan::LambdaFunction;

use crate::bind::spelling::plain_args;

/// A lambda as it is written.
pub(super) struct Lambda {
    pub(super) names: Vec<Ident>,
    pub(super) body: Ast,
}

pub(super) fn function_named(name: &str) -> Option<LambdaFunction> {
    Some(match name {
        "list_transform" | "array_transform" | "list_apply" | "array_apply" | "apply" | "transform" => LambdaFunction::Transform,
        "list_filter" | "array_filter" | "filter" => LambdaFunction::Filter,
        "list_reduce" | "array_reduce" | "reduce" => LambdaFunction::Reduce,
        _ => return None,
    })
}

/// The operand that an expression begins with.
fn leftmost(written: &mut Ast) -> Option<&mut Ast> {
    match written {
        Ast::BinaryOp { left: inner, .. }
        | Ast::Cast { expr: inner, .. }
        | Ast::IsNull(inner)
        | Ast::IsNotNull(inner)
        | Ast::IsTrue(inner)
        | Ast::IsNotTrue(inner)
        | Ast::IsFalse(inner)
        | Ast::IsNotFalse(inner)
        | Ast::IsDistinctFrom(inner, _)
        | Ast::IsNotDistinctFrom(inner, _)
        | Ast::InList { expr: inner, .. }
        | Ast::InSubquery { expr: inner, .. }
        | Ast::Between { expr: inner, .. }
        | Ast::Like { expr: inner, .. }
        | Ast::ILike { expr: inner, .. }
        | Ast::SimilarTo { expr: inner, .. }
        | Ast::RLike { expr: inner, .. }
        | Ast::CompoundFieldAccess { root: inner, .. }
        | Ast::AtTimeZone { timestamp: inner, .. } => Some(inner),
        _ => None,
    }
}

fn names(written: &Ast) -> Option<Vec<Ident>> {
    let name = |written: &Ast| match written {
        Ast::Identifier(name) => Some(name.clone()),
        _ => None,
    };
    match written {
        Ast::Identifier(_) => Some(vec![name(written)?]),
        Ast::Nested(inner) => Some(vec![name(inner)?]),
        Ast::Tuple(all) => all.iter().map(name).collect(),
        _ => None,
    }
}

/// `x -> x + 1`, where the parser takes the arrow for the operator of JSON, which binds tighter than others: `(x -> x) + 1`.
pub(super) fn lambda(mut written: Ast) -> Option<Lambda> {
    let mut at = &mut written;
    loop {
        let found = match &*at {
            Ast::BinaryOp { left, op: BinaryOperator::Arrow, .. } => names(left),
            _ => None,
        };
        if let (Some(names), Ast::BinaryOp { right, .. }) = (found, &mut *at) {
            let body =
                std::mem::replace(&mut **right, Ast::Wildcard(sqlparser::ast::helpers::attached_token::AttachedToken::empty()));
            *at = body;
            return Some(Lambda { names, body: written });
        }
        at = leftmost(at)?;
    }
}

/// Whether a list is a literal, a series, or the filter of a comprehension over one. Their elements are plain values even when
/// `native_types` is off.
pub(super) fn has_plain_elements(list: &Ast, names: &[Ident]) -> bool {
    match list {
        Ast::Nested(inner) => has_plain_elements(inner, names),
        Ast::Array(_) => true,
        Ast::Function(call) => match call.name.to_string().to_ascii_lowercase().as_str() {
            "range" | "generate_series" => true,
            "list_filter" if let Some(Ok([list, each])) = plain_args(call).map(<[Ast; 2]>::try_from) => {
                lambda(each).is_some_and(|each| each.names == names) && has_plain_elements(&list, &[])
            }
            _ => false,
        },
        _ => false,
    }
}
