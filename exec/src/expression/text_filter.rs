//! Recognizes the conjuncts that storage can evaluate on the bytes of strings.

use stoa_columnstore::predicate::{LikePattern, TextFilter, TextTest};
use stoa_plan::functions::{Function, PatternFunction, TextFunction};
use stoa_plan::{BinaryOp, DataType, Expr, UnaryOp, Value};

use super::Parameters;
use super::pattern::{ESCAPE, regex_prefilter};

/// The depth of NOT and OR that is followed.
const MAX_DEPTH: usize = 16;

/// The text filter of a conjunct over one column: IN, LIKE, ILIKE, regular expressions and substring tests with constants, their
/// negations, and disjunctions of patterns.
pub(crate) fn text_filter(expr: &Expr, parameters: &Parameters) -> Option<TextFilter> {
    recognize(expr, parameters, MAX_DEPTH)
}

fn recognize(expr: &Expr, parameters: &Parameters, depth: usize) -> Option<TextFilter> {
    let is_column = |expr: &Expr| matches!(expr, Expr::Column(_, DataType::Utf8));
    let below = |expr: &Expr| recognize(expr, parameters, depth.checked_sub(1)?);
    let like = |patterns, negated| Some(TextFilter { test: TextTest::Like(patterns), negated });
    match expr {
        Expr::Unary { op: UnaryOp::Not, input } => below(input).map(|own| TextFilter { negated: !own.negated, ..own }),
        Expr::Binary { op: BinaryOp::Or, left, right, .. } => {
            let patterns = |expr: &Expr| match below(expr)? {
                TextFilter { test: TextTest::Like(patterns), negated: false } => Some(patterns),
                _ => None,
            };
            like(patterns(left)?.into_iter().chain(patterns(right)?).collect(), false)
        }
        Expr::Binary { op: op @ (BinaryOp::RegexMatch | BinaryOp::RegexNotMatch), left, right, .. } if is_column(left) => {
            like(vec![regex_prefilter(constant(right, parameters)?)?], *op == BinaryOp::RegexNotMatch)
        }
        Expr::Function { function: Function::Pattern(PatternFunction::Like), args, .. }
            if args.len() == 2 && is_column(&args[0]) =>
        {
            like(vec![regex_prefilter(constant(&args[1], parameters)?)?], false)
        }
        Expr::InList { input, list, negated } if is_column(input) => {
            let values = list.iter().map(|item| constant(item, parameters).map(|text| text.as_bytes().to_vec()));
            Some(TextFilter { test: TextTest::OneOf(values.collect::<Option<_>>()?), negated: *negated })
        }
        Expr::Like { input, pattern, escape, negated, case_insensitive } if is_column(input) => {
            like(vec![LikePattern::parse(constant(pattern, parameters)?, escape.unwrap_or(ESCAPE), *case_insensitive)?], *negated)
        }
        Expr::Function { function: Function::Text(function), args, .. } if args.len() == 2 && is_column(&args[0]) => {
            let (before, after) = match function {
                TextFunction::Contains => ("%", "%"),
                TextFunction::StartsWith => ("", "%"),
                TextFunction::EndsWith => ("%", ""),
                _ => return None,
            };
            let escaped: String = constant(&args[1], parameters)?.chars().flat_map(|own| [ESCAPE, own]).collect();
            like(vec![LikePattern::parse(&format!("{before}{escaped}{after}"), ESCAPE, false)?], false)
        }
        _ => None,
    }
}

/// A string constant that is not NULL.
fn constant<'a>(expr: &'a Expr, parameters: &'a Parameters) -> Option<&'a str> {
    let literal = match expr {
        Expr::Literal(literal) => literal,
        Expr::Parameter(id, DataType::Utf8) => parameters.get(id)?,
        _ => return None,
    };
    if let (DataType::Utf8, Value::Str(text)) = (literal.ty, &literal.value) { Some(text) } else { None }
}
