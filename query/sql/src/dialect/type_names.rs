//! The grammar of nested type names, and of the casts that contain them. `sqlparser` reads the scalar types at the leaves.

use sqlparser::ast::{ArrayElemTypeDef, CastKind, DataType, Expr, StructBracketKind, StructField};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use crate::token::keyword;

/// Bounds the recursion of the parser. Logical types have a lower limit.
const MAX_DEPTH: usize = 64;

/// Reads a type name.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<DataType, ParserError> {
    let mut reader = Reader { parser, pending_angle: false };
    let ty = reader.data_type(0)?;
    if reader.pending_angle { reader.parser.expected_ref(">", reader.parser.get_current_token()) } else { Ok(ty) }
}

/// Reads `CAST(value AS type)` or one of its variants, if that is next.
pub(super) fn cast(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let [name, open] = parser.peek_tokens_ref();
    let kind = match keyword(Some(name)) {
        _ if open.token != Token::LParen => return None,
        Keyword::CAST => CastKind::Cast,
        Keyword::TRY_CAST => CastKind::TryCast,
        Keyword::SAFE_CAST => CastKind::SafeCast,
        _ => return None,
    };
    parser.advance_token();
    parser.advance_token();
    Some(parser.parse_expr().and_then(|expr| {
        parser.expect_keyword_is(Keyword::AS)?;
        let (data_type, format) = (parse(parser)?, parser.parse_optional_cast_format()?);
        let cast = Expr::Cast { kind, expr: Box::new(expr), data_type, array: false, format };
        let cast = super::mysql_operators::cast_character_set(parser, cast)?;
        parser.expect_token(&Token::RParen)?;
        Ok(cast)
    }))
}

/// The cast operator of SingleStore that is next, `:>` or `!:>`, and its number of tokens.
pub(super) fn cast_operator(parser: &Parser<'_>) -> Option<(CastKind, usize)> {
    match [0, 1, 2].map(|at| &parser.peek_nth_token_ref(at).token) {
        [Token::Colon, Token::Gt, _] => Some((CastKind::Cast, 2)),
        [Token::ExclamationMark, Token::Colon, Token::Gt] => Some((CastKind::TryCast, 3)),
        _ => None,
    }
}

/// Reads a [`cast_operator`] and its type, or `::` and a nested type, if that is next.
pub(super) fn postfix_cast(parser: &mut Parser<'_>, expr: &Expr) -> Option<Result<Expr, ParserError>> {
    let is_nested_cast = parser.peek_token_ref().token == Token::DoubleColon && constructor(parser, 1).is_some();
    let (kind, tokens) = if is_nested_cast { (CastKind::DoubleColon, 1) } else { cast_operator(parser)? };
    (0..tokens).for_each(|_| parser.advance_token());
    let expr = Box::new(expr.clone());
    Some(parse(parser).map(|data_type| Expr::Cast { kind, expr, data_type, array: false, format: None }))
}

/// The keyword of the nested type that starts `at` tokens ahead.
fn constructor(parser: &Parser<'_>, at: usize) -> Option<Keyword> {
    let name = keyword(Some(parser.peek_nth_token_ref(at)));
    let is_nested = matches!(name, Keyword::STRUCT | Keyword::MAP | Keyword::ARRAY);
    (is_nested && matches!(parser.peek_nth_token_ref(at + 1).token, Token::LParen | Token::Lt)).then_some(name)
}

struct Reader<'p, 'a> {
    parser: &'p mut Parser<'a>,
    /// Only the first half of a `>>` has been used.
    pending_angle: bool,
}

impl Reader<'_, '_> {
    fn data_type(&mut self, depth: usize) -> Result<DataType, ParserError> {
        if depth > MAX_DEPTH {
            return Err(ParserError::RecursionLimitExceeded);
        }
        let mut ty = match constructor(self.parser, 0) {
            Some(name) => self.nested(name, depth + 1)?,
            None => self.parser.parse_data_type()?,
        };
        // The standard's `INT ARRAY` and `INT ARRAY[3]`.
        if !self.pending_angle
            && self.parser.parse_keyword(Keyword::ARRAY)
            && self.parser.peek_token_ref().token != Token::LBracket
        {
            return Ok(DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(ty), None)));
        }
        while self.take(&Token::LBracket) {
            #[allow(clippy::redundant_closure_for_method_calls, reason = "the method is not generic over the lifetime")]
            let size = self.parser.maybe_parse(|parser| parser.parse_literal_uint())?;
            self.parser.expect_token(&Token::RBracket)?;
            ty = DataType::Array(ArrayElemTypeDef::SquareBracket(Box::new(ty), size));
        }
        Ok(ty)
    }

    fn nested(&mut self, name: Keyword, depth: usize) -> Result<DataType, ParserError> {
        self.parser.advance_token();
        let angles = self.parser.next_token().token == Token::Lt;
        let ty = match name {
            Keyword::ARRAY => DataType::Array(ArrayElemTypeDef::AngleBracket(Box::new(self.data_type(depth)?))),
            Keyword::MAP => {
                let key = self.data_type(depth)?;
                if !self.take(&Token::Comma) {
                    return self.parser.expected_ref("a comma and the value type", self.parser.peek_token_ref());
                }
                DataType::Map(Box::new(key), Box::new(self.data_type(depth)?))
            }
            _ => {
                let mut fields = vec![self.field(depth)?];
                while self.take(&Token::Comma) && self.parser.peek_token_ref().token != Token::RParen {
                    fields.push(self.field(depth)?);
                }
                DataType::Struct(fields, if angles { StructBracketKind::AngleBrackets } else { StructBracketKind::Parentheses })
            }
        };
        if !angles {
            self.parser.expect_token(&Token::RParen)?;
        } else if self.take(&Token::ShiftRight) {
            self.pending_angle = true;
        } else if !std::mem::take(&mut self.pending_angle) {
            self.parser.expect_token(&Token::Gt)?;
        }
        Ok(ty)
    }

    fn field(&mut self, depth: usize) -> Result<StructField, ParserError> {
        let is_named = matches!(self.parser.peek_nth_token_ref(1).token, Token::Word(_) | Token::Colon);
        let field_name = is_named.then(|| self.parser.parse_identifier()).transpose()?;
        self.take(&Token::Colon);
        let field_type = self.data_type(depth)?;
        // Options in the schemas of other systems have no effect.
        let options = [Keyword::NOT, Keyword::NULL, Keyword::COMMENT, Keyword::COLLATE];
        while !self.pending_angle
            && let Some(option) = self.parser.parse_one_of_keywords(&options)
        {
            if option != Keyword::NULL {
                self.parser.advance_token();
            }
        }
        Ok(StructField { field_name, field_type, options: None })
    }

    fn take(&mut self, token: &Token) -> bool {
        !self.pending_angle && self.parser.consume_token(token)
    }
}
