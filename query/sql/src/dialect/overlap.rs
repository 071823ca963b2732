//! `&&`, which is array overlap in PostgreSQL and AND in MySQL.

use sqlparser::ast::{BinaryOperator, Expr};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

/// Whether PostgreSQL's `&&` is next, which compares arrays; otherwise it is MySQL's AND.
pub(super) fn is_overlap(parser: &Parser<'_>) -> bool {
    parser.peek_token_ref().token == Token::Overlap
        && match &parser.peek_nth_token_ref(1).token {
            Token::Word(word) => word.keyword == Keyword::ARRAY,
            Token::SingleQuotedString(text) => text.trim_start().starts_with('{'),
            other => *other == Token::LBracket,
        }
}

/// `left && right` with the precedence of AND. Between two operands that may be arrays, the binder decides by their types.
pub(super) fn conjunction_or_overlap(left: Expr, right: Expr) -> Expr {
    let binary = |left, op, right| Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) };
    match left {
        Expr::BinaryOp { left, op: BinaryOperator::And, right: last } if may_be_array(&last) && may_be_array(&right) => {
            binary(*left, BinaryOperator::And, binary(*last, BinaryOperator::PGOverlap, right))
        }
        _ if may_be_array(&left) && may_be_array(&right) => binary(left, BinaryOperator::PGOverlap, right),
        _ => binary(left, BinaryOperator::And, right),
    }
}

fn may_be_array(operand: &Expr) -> bool {
    match operand {
        Expr::Nested(inner) => may_be_array(inner),
        Expr::Identifier(_)
        | Expr::CompoundIdentifier(_)
        | Expr::CompoundFieldAccess { .. }
        | Expr::Array(_)
        | Expr::Cast { .. }
        | Expr::Case { .. }
        | Expr::BinaryOp { op: BinaryOperator::StringConcat, .. }
        | Expr::Function(_)
        | Expr::Subquery(_) => true,
        _ => false,
    }
}
