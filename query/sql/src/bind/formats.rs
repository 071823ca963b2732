//! `format` and `printf` with a constant format string, bound as a concatenation of formatted fields.

mod syntax;

use sqlparser::ast::{Expr as Ast, Function as Call};
use stoa_plan::functions::{Function, HashFunction, OperatorFunction, TextFunction};
use stoa_plan::{DataType, Expr, Literal, Value};

use super::expression::constant_text;
use super::literals::{cast, literal, string};
use super::{Calls, Functions, integer, spelling};
use crate::SqlError;
use syntax::{Count, Part, Specifier};

/// The precision of `%f`, `%e` and `%g` if none is given.
const DEFAULT_PRECISION: i64 = 6;

impl Calls<'_, '_> {
    /// Binds the call if it is `format` or `printf` with a format string.
    pub(super) fn formatted(&mut self, name: &str, call: &Call) -> Result<Option<Expr>, SqlError> {
        let args = matches!(name, "format" | "printf").then(|| spelling::plain_args(call)).flatten().unwrap_or_default();
        let Some((first, args)) = args.split_first() else { return Ok(None) };
        let format = match first {
            _ if name == "printf" => self.expr(first)?,
            Ast::Value(value) => literal(value)?,
            _ => return Ok(None),
        };
        let parts = match constant_text(&format) {
            Some(format) if name == "printf" => syntax::parse(format, false)?,
            Some(format) if args.len() != 1 || stoa_functions::exact(format).is_none() => parse_either(format)?,
            _ if format.data_type() == DataType::Null => return cast(format, DataType::Utf8).map(Some),
            _ if name == "printf" => return Err(SqlError::unsupported("printf with a format string that is not a constant")),
            // MySQL's `format(number, digits)`.
            _ => return Ok(None),
        };
        let bind = |part: &Part<'_>| match part {
            Part::Text(text) => Ok(string(text)),
            Part::Field(specifier, text) => self.format_field(specifier, text, args),
        };
        let parts = parts.iter().map(bind).collect::<Result<_, _>>()?;
        self.functions().call(Function::Text(TextFunction::Concat), parts).map(Some)
    }

    fn format_field(&mut self, specifier: &Specifier, text: &str, args: &[Ast]) -> Result<Expr, SqlError> {
        let argument =
            |at: usize| args.get(at).ok_or_else(|| SqlError::new(format!("too few arguments for the format specifier '{text}'")));
        let mut count = |count: Count| match count {
            Count::Constant(count) => Ok(integer(count)),
            Count::Argument(at) => self.expr(argument(at)?),
        };
        let (width, precision) = (specifier.width.map(&mut count).transpose()?, specifier.precision.map(count).transpose()?);
        let value = match specifier.conversion {
            Some('I') => self.expr(&spelling::call("quote_ident", vec![argument(specifier.argument)?.clone()]))?,
            _ => self.expr(argument(specifier.argument)?)?,
        };
        let ty = value.data_type();
        let is_number =
            specifier.conversion.map_or(ty.is_numeric() || ty == DataType::Null, |conversion| !"scIL".contains(conversion));
        let field = self.functions().format_value(specifier, value, precision)?.filter(|_| is_number || specifier.sign.is_none());
        let mut field = field.ok_or_else(|| SqlError::unsupported(format!("the format specifier '{text}' for {}", ty.name())))?;
        if matches!(specifier.conversion, Some('X' | 'E' | 'G')) {
            field = self.functions().call(Function::Text(TextFunction::Upper), vec![field])?;
        }
        if width.is_none() && specifier.sign.is_none() {
            return Ok(field);
        }
        let (fill, alignment) = match specifier.alignment {
            None | Some('>') if specifier.zeros => ('0', '='),
            Some(alignment) => (specifier.fill.unwrap_or(' '), alignment),
            None => (' ', if specifier.in_braces && !is_number { '<' } else { '>' }),
        };
        self.functions().padded(field, width.unwrap_or_else(|| integer(0)), [Some(fill), Some(alignment), specifier.sign])
    }
}

impl Functions<'_, '_> {
    /// `style`: the fill character, the alignment and the sign.
    fn padded(&mut self, field: Expr, width: Expr, style: [Option<char>; 3]) -> Result<Expr, SqlError> {
        let style = style.map(|character| string(&String::from_iter(character)));
        self.call(Function::Operator(OperatorFunction::PadField), [field, width].into_iter().chain(style).collect())
    }

    /// Applies the conversion and the precision. `None` if the combination is not supported.
    fn format_value(&mut self, specifier: &Specifier, value: Expr, precision: Option<Expr>) -> Result<Option<Expr>, SqlError> {
        let ty = value.data_type();
        let conversion = specifier.conversion.unwrap_or(if ty.is_numeric() && precision.is_some() { 'g' } else { 's' });
        let digits = precision.clone().unwrap_or_else(|| integer(DEFAULT_PRECISION));
        let scale =
            if let Expr::Literal(Literal { value: Value::Int(scale @ 0..=30), .. }) = digits { Some(scale as i8) } else { None };
        let (function, args) = match (conversion, precision) {
            ('d' | 'i' | 'u' | 's', None) if specifier.thousands => match ty {
                DataType::Float32 | DataType::Float64 if conversion == 's' => return Ok(None),
                DataType::Decimal { scale, .. } if conversion == 's' => {
                    (Function::Text(TextFunction::Format), vec![value, integer(scale.into())])
                }
                _ => (Function::Text(TextFunction::Format), vec![value, integer(0)]),
            },
            ('f' | 'F', _) if specifier.thousands && scale.is_some() => {
                (Function::Text(TextFunction::Format), vec![value, digits])
            }
            _ if specifier.thousands => return Ok(None),
            ('d' | 'i' | 'u' | 's' | 'I', None) => return Ok(Some(value)),
            ('d' | 'i' | 'u', Some(digits)) if ty.is_integer() && !specifier.zeros => {
                return self.padded(value, digits, [Some('0'), Some('.'), None]).map(Some);
            }
            ('s', Some(length)) => (Function::Text(TextFunction::Left), vec![value, length]),
            ('f' | 'F', _) => return scale.map(|scale| cast(value, DataType::Decimal { precision: 38, scale })).transpose(),
            ('e' | 'E', _) => (Function::Operator(OperatorFunction::ScientificField), vec![value, digits]),
            ('g' | 'G', _) => (Function::Operator(OperatorFunction::GeneralField), vec![value, digits]),
            ('x' | 'X', None) => (Function::Hash(HashFunction::ToHex), vec![value]),
            ('b', None) => (Function::Hash(HashFunction::Bin), vec![value]),
            ('o', None) if ty.is_integer() => (Function::Hash(HashFunction::Convert), vec![value, integer(10), integer(8)]),
            ('c', None) => (Function::Text(TextFunction::Chr), vec![value]),
            ('L', None) => {
                (Function::COALESCE, vec![self.call(Function::Text(TextFunction::QuoteLiteral), vec![value])?, string("NULL")])
            }
            _ => return Ok(None),
        };
        self.call(function, args).map(Some)
    }
}

/// `format` takes both syntaxes. Braces are text if the string has valid `%` specifiers.
fn parse_either(format: &str) -> Result<Vec<Part<'_>>, SqlError> {
    let percents = syntax::parse(format, false);
    // The `% d` in `{}% done` is not meant as a specifier.
    let is_field = |part: &Part<'_>| matches!(part, Part::Field(specifier, _) if specifier.sign != Some(' '));
    if !format.contains('{') || percents.as_ref().is_ok_and(|parts| parts.iter().any(is_field)) {
        return percents;
    }
    syntax::parse(format, true)
}
