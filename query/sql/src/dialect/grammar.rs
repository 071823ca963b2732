//! The grammar that texts are parsed in: the parser's generic one, with operators that bind as in PostgreSQL and MySQL where these agree.

use std::any::TypeId;

use sqlparser::ast::{BinaryOperator, DateTimeField, Expr, Ident, Interval, ObjectName, UnaryOperator, Value};
use sqlparser::dialect::{Dialect, GenericDialect, MySqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::in_lists::{in_array, list_after_subquery};
use super::overlap::{conjunction_or_overlap, is_overlap};
use super::{element_targets, fuel, lambdas, mysql_operators, type_names};
use crate::token::is_word;

use crate::token::keyword;

/// The grammar.
#[derive(Debug)]
pub(crate) enum StoaGrammar {
    General,
    /// In an INSERT, ON after a CROSS JOIN begins the upsert clause.
    Insert,
    /// `INSERT INTO t () VALUES ()`, which the parser allows for its MySQL dialect only.
    EmptyInsert,
}

// How tightly operators bind, where the generic dialect has another order.

/// `!a`, which takes less than any other sign.
const BANG: u8 = 46;
/// `^`, above `*` and `/`, and as much as a sign takes: `-2 ^ 2` is `(-2) ^ 2`.
const CARET: u8 = 45;
/// `->` and `->>`, above casts: `j->>'a'::INT` is `(j->>'a')::INT`.
const ARROW: u8 = 51;
/// `||` and then `<<` and `>>`, below `+` and above `&`.
const CONCAT: u8 = 26;
const SHIFT: u8 = 25;
/// `LIKE`, `IN`, `BETWEEN` and regular expressions: `a = b LIKE c` is `a = (b LIKE c)`.
const MATCH: u8 = 20;
const COMPARISON: u8 = 18;
const XOR: u8 = 7;

impl StoaGrammar {
    /// Operators that the generic dialect lacks. The parser would take everything behind `IS DISTINCT FROM` for its right side, a following
    /// `AND` and `OR` too.
    fn own_infix(&self, parser: &mut Parser<'_>, expr: &Expr, precedence: u8) -> Option<Result<Expr, ParserError>> {
        let op = match parser.peek_token_ref().token {
            Token::Overlap if is_overlap(parser) => Some(BinaryOperator::PGOverlap),
            Token::Overlap => {
                parser.advance_token();
                return Some(parser.parse_subexpr(precedence).map(|right| conjunction_or_overlap(expr.clone(), right)));
            }
            Token::Word(_) if is_mod(parser) => Some(BinaryOperator::Modulo),
            Token::Word(ref word) if word.keyword == Keyword::DIV => Some(BinaryOperator::MyIntegerDivide),
            _ => None,
        };
        if let Some(op) = op {
            parser.next_token();
            let left = Box::new(expr.clone());
            return Some(parser.parse_subexpr(precedence).map(|right| Expr::BinaryOp { left, op, right: Box::new(right) }));
        }
        if let Some(call) = as_call(parser, expr, precedence).or_else(|| type_names::postfix_cast(parser, expr)) {
            return Some(call);
        }
        if let Some(test) = mysql_operators::infix(parser, expr, precedence) {
            return Some(test);
        }
        if let Some((function, tokens)) = distance(parser) {
            (0..tokens).for_each(|_| parser.advance_token());
            return Some(parser.parse_subexpr(precedence).map(|right| crate::syntax::call(function, vec![expr.clone(), right])));
        }
        if let Some(list) = list_after_subquery(parser, expr) {
            return Some(list);
        }
        if let Some(test) = is_json(parser, expr) {
            return Some(Ok(test));
        }
        if let Some(test) = null_test(parser) {
            parser.advance_token();
            return Some(Ok(test(Box::new(expr.clone()))));
        }
        let outside = parser.parse_keywords(&[Keyword::NOT, Keyword::BETWEEN, Keyword::SYMMETRIC]);
        if outside || parser.parse_keywords(&[Keyword::BETWEEN, Keyword::SYMMETRIC]) {
            return Some(self.between_symmetric(parser, expr, outside));
        }
        let negated = parser.parse_keywords(&[Keyword::IS, Keyword::NOT, Keyword::DISTINCT, Keyword::FROM]);
        if !negated && !parser.parse_keywords(&[Keyword::IS, Keyword::DISTINCT, Keyword::FROM]) {
            return None;
        }
        let left = Box::new(expr.clone());
        let right = parser.parse_subexpr(precedence.max(self.prec_value(Precedence::Is))).map(Box::new);
        Some(right.map(|right| if negated { Expr::IsNotDistinctFrom(left, right) } else { Expr::IsDistinctFrom(left, right) }))
    }

    /// `x BETWEEN SYMMETRIC a AND b`, whichever of the bounds is the lower one.
    fn between_symmetric(&self, parser: &mut Parser<'_>, expr: &Expr, negated: bool) -> Result<Expr, ParserError> {
        let precedence = self.prec_value(Precedence::Between);
        let first = parser.parse_subexpr(precedence)?;
        parser.expect_keyword(Keyword::AND)?;
        let second = parser.parse_subexpr(precedence)?;
        let between =
            |expr, low, high| Box::new(Expr::Between { expr: Box::new(expr), negated, low: Box::new(low), high: Box::new(high) });
        let op = if negated { BinaryOperator::And } else { BinaryOperator::Or };
        let left = between(fuel::copy(expr)?, fuel::copy(&first)?, fuel::copy(&second)?);
        let both = Expr::BinaryOp { left, op, right: between(expr.clone(), second, first) };
        Ok(Expr::Nested(Box::new(both)))
    }
}

/// Whether an operand begins at a token, counted from the next one.
fn is_operand(parser: &Parser<'_>, at: usize) -> bool {
    match &parser.peek_nth_token_ref(at).token {
        Token::Word(word) => {
            let is_name = word.keyword == Keyword::NoKeyword || word.quote_style.is_some();
            is_name || matches!(parser.peek_nth_token_ref(at + 1).token, Token::LParen | Token::Period)
        }
        Token::Number(..) | Token::LParen | Token::Placeholder(_) => true,
        _ => false,
    }
}

/// Whether the word MOD is an operator here, and not the name of a column.
fn is_mod(parser: &Parser<'_>) -> bool {
    parser.peek_keyword(Keyword::MOD)
        && (is_operand(parser, 1)
            || matches!(parser.peek_nth_token_ref(1).token, Token::Minus | Token::Plus | Token::SingleQuotedString(_)))
}

/// Whether a token is one of MySQL's units that are several at once, such as MINUTE_SECOND.
fn is_compound(token: &Token) -> bool {
    let units = ["YEAR_MONTH", "DAY_HOUR", "DAY_MINUTE", "DAY_SECOND", "DAY_MICROSECOND", "HOUR_MINUTE", "HOUR_SECOND"];
    let more = ["HOUR_MICROSECOND", "MINUTE_SECOND", "MINUTE_MICROSECOND", "SECOND_MICROSECOND"];
    matches!(token, Token::Word(word) if units.iter().chain(&more).any(|unit| word.value.eq_ignore_ascii_case(unit)))
}

/// A unit that the parser knows in the singular only, and would take for an alias.
fn plural_unit(token: &Token) -> Option<DateTimeField> {
    use DateTimeField::{Century, Decade, Millennium, Quarter};
    let units = [("QUARTERS", Quarter), ("DECADES", Decade), ("CENTURIES", Century), ("MILLENNIA", Millennium)];
    units.into_iter().find_map(|(plural, unit)| is_word(Some(token), plural).then_some(unit))
}

/// Whether the INTERVAL that is next has a value or a unit that the parser does not take.
fn is_own_interval(parser: &Parser<'_>) -> bool {
    let unit = parser.peek_nth_token_ref(2);
    let starts_arithmetic = match &parser.peek_nth_token_ref(1).token {
        Token::Minus | Token::Plus => is_operand(parser, 2),
        // A column that is named like a keyword, as in `INTERVAL days - 1 DAY`.
        Token::Word(_) => {
            matches!(unit.token, Token::Plus | Token::Minus | Token::Mul | Token::Div)
                && ["SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "QUARTER", "YEAR"]
                    .iter()
                    .any(|name| is_word(Some(&parser.peek_nth_token_ref(4).token), name))
        }
        _ => false,
    };
    starts_arithmetic || is_operand(parser, 1) || is_compound(&unit.token) || plural_unit(&unit.token).is_some()
}

/// `INTERVAL a + 1 DAY`; the parser takes a single value before the unit.
fn interval(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.next_token();
    let first = parser.peek_token_ref().span;
    let value = Box::new(parser.parse_expr()?);
    // After a longer value a plural is an alias. The tokens of a parameter's value share one position.
    let is_single = parser.get_current_token().span == first;
    let leading_field = if is_compound(&parser.peek_token_ref().token) {
        Some(DateTimeField::Custom(parser.parse_identifier()?))
    } else if is_single && let Some(unit) = plural_unit(&parser.peek_token_ref().token) {
        parser.advance_token();
        Some(unit)
    } else if parser.next_token_is_temporal_unit() {
        Some(parser.parse_date_time_field()?)
    } else {
        None
    };
    Ok(Expr::Interval(Interval {
        value,
        leading_field,
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    }))
}

/// `IS [NOT] JSON [VALUE | OBJECT | ARRAY | SCALAR]`.
fn is_json(parser: &mut Parser<'_>, expr: &Expr) -> Option<Expr> {
    let negated = parser.parse_keywords(&[Keyword::IS, Keyword::NOT, Keyword::JSON]);
    if !negated && !parser.parse_keywords(&[Keyword::IS, Keyword::JSON]) {
        return None;
    }
    let kinds = ["object", "array", "scalar", "value"];
    let is = |parser: &Parser<'_>, kind: &str| matches!(&parser.peek_token_ref().token, Token::Word(word) if word.value.eq_ignore_ascii_case(kind));
    let kind = kinds.into_iter().find(|kind| is(parser, kind));
    if kind.is_some() {
        parser.next_token();
    }
    let kind = Expr::value(Value::SingleQuotedString(kind.unwrap_or("value").to_owned()));
    let test = crate::syntax::call("is json", vec![expr.clone(), kind]);
    Some(if negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(test) } } else { test })
}

/// The node for a postfix ISNULL or NOTNULL that is next. These words are names wherever an alias is likely.
fn null_test(parser: &Parser<'_>) -> Option<fn(Box<Expr>) -> Expr> {
    use Keyword::{AND, GROUP, LIMIT, OR, ORDER, THEN};
    let [word, next] = parser.peek_tokens_ref();
    let test = match Some(&word.token) {
        word if is_word(word, "ISNULL") => Expr::IsNull,
        word if is_word(word, "NOTNULL") => Expr::IsNotNull,
        _ => return None,
    };
    let ends = matches!(next.token, Token::RParen | Token::SemiColon | Token::EOF)
        || matches!(keyword(Some(next)), AND | OR | GROUP | ORDER | LIMIT | THEN);
    (ends && keyword(Some(parser.get_current_token())) == Keyword::NoKeyword).then_some(test)
}

/// The function of the vector operator that is next, and its number of tokens.
fn distance(parser: &Parser<'_>) -> Option<(&'static str, usize)> {
    match [0, 1, 2].map(|at| &parser.token_at(parser.index() + at).token) {
        [Token::Lt, Token::Arrow, _] => Some(("l2_distance", 2)),
        [Token::Lt, Token::HashArrow, _] => Some(("array_negative_dot_product", 2)),
        [Token::Lt, Token::Plus, Token::Gt] => Some(("l1_distance", 3)),
        [Token::Lt, Token::Mul, Token::Gt] => Some(("dot_product", 3)),
        _ => None,
    }
}

/// Whether `**` is next.
fn is_power(parser: &Parser<'_>) -> bool {
    let (first, second) = (parser.peek_token_ref(), parser.peek_nth_token_ref(1));
    first.token == Token::Mul && second.token == Token::Mul && first.span.end == second.span.start
}

/// The tokens of `[NOT] word` if that is next, and `follows` holds of the token behind it.
pub(super) fn operator(parser: &Parser<'_>, word: &str, follows: impl Fn(&Token) -> bool) -> Option<usize> {
    let is = |at: usize, wanted: &str| is_word(Some(&parser.peek_nth_token_ref(at).token), wanted);
    let at = usize::from(is(0, "NOT"));
    (is(at, word) && follows(&parser.peek_nth_token_ref(at + 1).token)).then_some(at + 1)
}

fn glob(parser: &Parser<'_>) -> Option<usize> {
    operator(parser, "GLOB", |pattern| matches!(pattern, Token::SingleQuotedString(_)))
}

/// `a ** b`, `x [NOT] GLOB 'pattern'` and `x [NOT] IN array`.
fn as_call(parser: &mut Parser<'_>, left: &Expr, precedence: u8) -> Option<Result<Expr, ParserError>> {
    let (is_power, is_glob) = (is_power(parser), glob(parser).is_some());
    let tokens = if is_power { 2 } else { glob(parser).or_else(|| in_array(parser))? };
    (0..tokens).for_each(|_| parser.advance_token());
    let negated = tokens == 2 && !is_power;
    Some(parser.parse_subexpr(precedence).map(|right| {
        let value = match right {
            right if is_power => crate::syntax::call("power", vec![left.clone(), right]),
            right if is_glob => crate::syntax::call("glob", vec![right, left.clone()]),
            right => Expr::AnyOp {
                left: Box::new(left.clone()),
                compare_op: BinaryOperator::Eq,
                right: Box::new(right),
                is_some: false,
            },
        };
        let value = if is_power { value } else { Expr::Nested(Box::new(value)) };
        if negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(value) } } else { value }
    }))
}

/// Whether the TRIM that is next has a side but no characters: `trim(LEADING FROM x)`.
fn is_trim_from(parser: &Parser<'_>) -> bool {
    let [_, open, side, from] = parser.peek_tokens_ref();
    open.token == Token::LParen
        && matches!(keyword(Some(side)), Keyword::LEADING | Keyword::TRAILING | Keyword::BOTH)
        && keyword(Some(from)) == Keyword::FROM
}

fn trim_from(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.advance_token();
    parser.expect_token(&Token::LParen)?;
    let side = parser.parse_trim_where()?;
    parser.expect_keyword(Keyword::FROM)?;
    let expr = Box::new(parser.parse_expr()?);
    let trim_characters =
        parser.consume_token(&Token::Comma).then(|| parser.parse_comma_separated(Parser::parse_expr)).transpose()?;
    parser.expect_token(&Token::RParen)?;
    // As in the parser's `trim(LEADING x, 'a')`, a list of characters overrides the side.
    Ok(Expr::Trim { expr, trim_where: trim_characters.is_none().then_some(side), trim_what: None, trim_characters })
}

/// A constant or a name, which the parser would first try to read as a type.
fn plain(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let token = parser.peek_token_ref();
    let is_qualifier = parser.peek_nth_token_ref(1).token == Token::Period;
    let name = match &token.token {
        Token::Number(..) | Token::SingleQuotedString(_) => return Some(parser.parse_value().map(Expr::Value)),
        Token::Word(word) if word.keyword == Keyword::NoKeyword || word.keyword == Keyword::USER && is_qualifier => {
            Ident { value: word.value.clone(), quote_style: word.quote_style, span: token.span }
        }
        _ => return None,
    };
    match parser.peek_nth_token_ref(1).token {
        // `_utf8'...'`.
        Token::SingleQuotedString(_) | Token::DoubleQuotedString(_) | Token::HexStringLiteral(_) => None,
        Token::LParen => {
            parser.next_token();
            Some(parser.parse_function(ObjectName::from(vec![name])))
        }
        _ => {
            parser.next_token();
            Some(Ok(Expr::Identifier(name)))
        }
    }
}

/// What the generic dialect answers with yes, as far as queries and changes of rows see it.
macro_rules! supports {
    ($($name:ident)*) => {
        $(fn $name(&self) -> bool {
            GenericDialect.$name()
        })*
    };
}

impl Dialect for StoaGrammar {
    /// The parser asks in places which of its own dialects this is.
    fn dialect(&self) -> TypeId {
        if matches!(self, StoaGrammar::EmptyInsert) { TypeId::of::<MySqlDialect>() } else { TypeId::of::<GenericDialect>() }
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        GenericDialect.is_delimited_identifier_start(ch)
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        GenericDialect.is_identifier_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        GenericDialect.is_identifier_part(ch)
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        Some(Ok(match parser.peek_token_ref().token {
            Token::Caret => CARET,
            Token::Colon | Token::ExclamationMark if type_names::cast_operator(parser).is_some() => {
                self.prec_value(Precedence::DoubleColon)
            }
            Token::Mul if is_power(parser) => CARET,
            Token::Word(_) if glob(parser).is_some() || mysql_operators::is_sounds_like(parser) => MATCH,
            Token::Word(_) if null_test(parser).is_some() => self.prec_value(Precedence::Is),
            Token::StringConcat => CONCAT,
            Token::Lt if distance(parser).is_some() => CONCAT,
            Token::ShiftLeft | Token::ShiftRight => SHIFT,
            Token::Arrow | Token::LongArrow | Token::HashArrow | Token::HashLongArrow => ARROW,
            Token::AtArrow | Token::ArrowAt | Token::HashMinus => CONCAT,
            Token::Tilde | Token::TildeAsterisk | Token::ExclamationMarkTilde | Token::ExclamationMarkTildeAsterisk => MATCH,
            Token::DoubleTilde | Token::DoubleTildeAsterisk => MATCH,
            Token::ExclamationMarkDoubleTilde | Token::ExclamationMarkDoubleTildeAsterisk => MATCH,
            Token::Question | Token::QuestionAnd | Token::QuestionPipe => CONCAT,
            Token::Overlap if is_overlap(parser) => CONCAT,
            Token::Overlap => self.prec_value(Precedence::And),
            Token::Word(_) if is_mod(parser) => self.prec_value(Precedence::MulDivModOp),
            _ => return None,
        }))
    }

    fn prec_value(&self, of: Precedence) -> u8 {
        match of {
            Precedence::Between | Precedence::Like => MATCH,
            Precedence::Eq => COMPARISON,
            Precedence::Xor => XOR,
            of => GenericDialect.prec_value(of),
        }
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        if let Err(error) = fuel::burn() {
            return Some(Err(error));
        }
        if let Some(value) = mysql_operators::prefix(parser, BANG) {
            return Some(value);
        }
        let (op, precedence) = match &parser.peek_token_ref().token {
            Token::Minus => (UnaryOperator::Minus, CARET),
            Token::Plus => (UnaryOperator::Plus, CARET),
            Token::Tilde => (UnaryOperator::BitwiseNot, CARET),
            Token::ExclamationMark => (UnaryOperator::BangNot, BANG),
            Token::Word(word) if word.keyword == Keyword::INTERVAL && is_own_interval(parser) => {
                return Some(interval(parser));
            }
            Token::Word(word) if word.keyword == Keyword::INTERVAL => return fuel::interval(parser),
            Token::Word(word) if word.keyword == Keyword::TRIM && is_trim_from(parser) => return Some(trim_from(parser)),
            Token::Word(word) if word.keyword == Keyword::LAMBDA && lambdas::is_lambda(parser) => {
                return Some(lambdas::lambda(parser));
            }
            Token::Word(word) if word.quote_style.is_none() && word.value == element_targets::SET_ELEMENT => {
                return Some(element_targets::parse(parser));
            }
            Token::LParen if super::subqueries::is_set_operation(parser) => {
                return Some(parser.parse_query().map(Expr::Subquery));
            }
            Token::LBracket => return Some(lambdas::list(parser)),
            // The parser knows these only without parentheses.
            Token::Word(word)
                if matches!(word.keyword, Keyword::USER | Keyword::CURRENT_USER | Keyword::SESSION_USER)
                    && parser.peek_nth_token_ref(1).token == Token::LParen =>
            {
                return Some(parser.parse_object_name(false).and_then(|name| parser.parse_function(name)));
            }
            _ => return plain(parser).or_else(|| type_names::cast(parser)),
        };
        parser.next_token();
        Some(parser.parse_subexpr(precedence).map(|expr| Expr::UnaryOp { op, expr: Box::new(expr) }))
    }

    fn parse_infix(&self, parser: &mut Parser<'_>, expr: &Expr, precedence: u8) -> Option<Result<Expr, ParserError>> {
        self.own_infix(parser, expr, precedence).map(|parsed| fuel::cloned(expr).and(parsed))
    }

    fn is_column_alias(&self, word: &Keyword, parser: &mut Parser<'_>) -> bool {
        super::names::is_column_alias(*word, parser)
    }

    fn is_table_alias(&self, word: &Keyword, parser: &mut Parser<'_>) -> bool {
        super::names::is_table_alias(*word, parser)
    }

    fn supports_cross_join_constraint(&self) -> bool {
        matches!(self, StoaGrammar::General)
    }

    fn supports_insert_set(&self) -> bool {
        true
    }

    fn supports_select_expr_star(&self) -> bool {
        true
    }

    fn supports_order_by_all(&self) -> bool {
        true
    }

    supports! {
        supports_unicode_string_literal
        supports_partition_by_after_order_by
        supports_array_join_syntax
        supports_group_by_expr
        supports_group_by_with_modifier
        supports_left_associative_joins_without_parens
        supports_connect_by
        supports_match_recognize
        supports_pipe_operator
        supports_window_function_null_treatment_arg
        supports_window_clause_named_window_reference
        supports_select_wildcard_except
        support_map_literal_syntax
        allow_extract_custom
        allow_extract_single_quotes
        supports_extract_comma_syntax
        supports_parens_around_table_factor
        supports_values_as_table_factor
        supports_limit_comma
        supports_update_order_by
        supports_from_first_select
        supports_projection_trailing_commas
        supports_try_convert
        supports_bitwise_shift_operators
        supports_named_fn_args_with_assignment_operator
        supports_struct_literal
        supports_dictionary_syntax
        supports_empty_projections
        supports_nested_comments
        supports_multiline_comment_hints
        supports_string_escape_constant
        supports_array_typedef_with_brackets
        supports_match_against
        supports_filter_during_aggregation
        supports_select_wildcard_exclude
        supports_data_type_signed_suffix
        supports_interval_options
        supports_quote_delimited_string
        supports_select_wildcard_replace
        supports_select_wildcard_ilike
        supports_select_wildcard_rename
        supports_prewhere
        supports_with_fill
        supports_limit_by
        supports_interpolate
        supports_comment_optimizer_hint
        supports_comma_separated_trim
        supports_cte_without_as
        supports_select_item_multi_column_alias
    }
}
