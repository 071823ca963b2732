//! The resolution of function names, and the conversion of arguments.

use sqlparser::ast::{Expr as Ast, Function as Call, Spanned, TrimWhereField};
use stoa_plan::functions::{
    ConditionFunction as C, Function, HashFunction as H, MySqlFunction as M, NumberFunction as N, Takes, TextFunction as T,
};
use stoa_plan::{BinaryOp, DataType, Expr, Literal, Value};

use super::binary_strings::has_binary_form;
use super::{apply, convert, is_binary, is_float};
use crate::SqlError;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, is_text, is_text_literal, string};
use crate::bind::{Calls, Conversions, Expressions, Functions, cases, collations, integer, json, null, spelling};

impl Expressions<'_, '_> {
    /// Binds a call of a name that only MySQL has, or that means another function there.
    pub(in crate::bind) fn mysql_scalar_function(&mut self, call: &Call) -> Result<Option<Expr>, SqlError> {
        if !self.settings.dialect.is_mysql() {
            return Ok(None);
        }
        let name = call.name.to_string().to_ascii_lowercase();
        let function = match name.as_str() {
            "ascii" | "ord" | "char" | "quote" if !self.conversions().has_mysql_conversions() => return Ok(None),
            "regexp_replace" => return Ok(None),
            "elt" | "name_const" | "format" => None,
            _ => match Function::named(&format!("mysql {name}")) {
                Some(Function::MySql(function)) => Some(function),
                _ => return Ok(None),
            },
        };
        let Some(written) = spelling::plain_args(call) else { return Ok(None) };
        let value = match (name.as_str(), &written[..], function) {
            ("name_const", [_, value], _) => self.expr(value)?,
            ("elt", [index, values @ ..], _) if !values.is_empty() => self.calls().nth_string(index, values)?,
            ("format", [number, digits, locale], _) if crate::bind::shorthand::string(number).is_none() => {
                self.calls().localized_number(number, digits, locale)?
            }
            ("rand", [seed], _) => self.calls().seeded_random(seed)?,
            ("rand", ..) | (_, _, None) => return Ok(None),
            (_, _, Some(function)) => {
                let args = self.calls().arguments(&name, call)?;
                self.functions().call(Function::MySql(function), args)?
            }
        };
        Ok(Some(if function.is_some() { self.scopes.identified(value, call.name.span().start, self.columns) } else { value }))
    }
}

impl Calls<'_, '_> {
    fn nth_string(&mut self, index: &Ast, values: &[Ast]) -> Result<Expr, SqlError> {
        let index = self.expr(index).and_then(|index| self.conversions().integer_operand(index, M::Saturated))?;
        let (mut conditions, mut results) = (vec![], vec![]);
        for (position, value) in (1..).zip(values) {
            let index = self.functions().copied(&index)?;
            conditions.push(self.conversions().compared(BinaryOp::Eq, index, integer(position))?);
            results.push(self.expr(value)?);
        }
        cases::chosen(conditions, self.conversions().strings_beside(self.conversions().truths_beside(results, false)?)?)
    }

    fn localized_number(&mut self, number: &Ast, digits: &Ast, locale: &Ast) -> Result<Expr, SqlError> {
        let args = vec![self.expr(number)?, self.expr(digits)?];
        let text = self.functions().call(Function::Text(T::Format), args)?;
        match constant_text(&self.expr(locale)?).map(str::to_ascii_lowercase).as_deref() {
            Some("en_us" | "en_gb") => Ok(text),
            Some("de_de") => apply(Function::Text(T::Translate), vec![text, string(",."), string(".,")]),
            _ => Err(SqlError::unsupported(format!("FORMAT with the locale {locale}"))),
        }
    }

    /// A constant seeds one sequence for the statement; any other argument seeds each row.
    fn seeded_random(&mut self, seed: &Ast) -> Result<Expr, SqlError> {
        let seed = self.expr(seed).and_then(|seed| self.conversions().integer_operand(seed, M::Signed))?;
        let seed = apply(Function::COALESCE, vec![seed, integer(0)])?;
        self.functions()
            .call(Function::MySql(if matches!(seed, Expr::Literal(_)) { M::RandomSequence } else { M::Rand }), vec![seed])
    }

    /// `TRIM(side part FROM text)`, which removes a whole string and not a set of characters.
    pub(in crate::bind) fn trim_string(
        &mut self,
        side: Option<&TrimWhereField>,
        part: &Ast,
        text: &Ast,
    ) -> Result<Expr, SqlError> {
        let [leading, trailing] =
            [TrimWhereField::Trailing, TrimWhereField::Leading].map(|other| i64::from(side != Some(&other)));
        let args = vec![self.expr(text)?, self.expr(part)?, integer(leading), integer(trailing)];
        self.functions().call(Function::MySql(M::Trim), args)
    }
}

impl Functions<'_, '_> {
    /// Converts the arguments of a call. Returns the call if it differs from the default dialect's in more than that.
    pub(in crate::bind) fn mysql_scalar_call(
        &mut self,
        function: Function,
        args: &mut Vec<Expr>,
    ) -> Result<Option<Expr>, SqlError> {
        let is_own = matches!(function, Function::MySql(_));
        let is_container = |arg: &Expr| arg.data_type().is_nested() || arg.data_type() == DataType::JsonArray;
        if !self.settings.dialect.is_mysql() || !is_own && args.iter().any(is_container) {
            return Ok(None);
        }
        match function {
            Function::Condition(choice) => return self.choice_call(choice, args),
            Function::Pattern(pattern) if let Some(value) = self.conversions().pattern_call(pattern, args)? => {
                return Ok(Some(value));
            }
            Function::MySql(M::Ord) if args.iter().any(is_binary) => {
                return apply(Function::MySql(M::Ascii), args.clone()).map(Some);
            }
            Function::Hash(H::Bin) if args.len() == 1 && !args[0].data_type().is_integer() => {
                return self.call(Function::Hash(H::Convert), vec![args.remove(0), integer(10), integer(2)]).map(Some);
            }
            Function::Hash(H::Convert)
                if let Some(bits) = args.first().and_then(super::conversions::hexadecimal)
                    && args.len() == 3 =>
            {
                (args[0], args[1]) = (bits, integer(10));
            }
            Function::Text(_) | Function::Pattern(_) | Function::Number(_) | Function::Hash(_) | Function::MySql(_) => {}
            _ => return Ok(None),
        }
        self.conversions().convert_arguments(function, args)?;
        self.adjust_arguments(function, args)?;
        self.settings.note_call(function);
        match function {
            Function::Number(number) => self.numeric_call(number, std::mem::take(args)).map(Some),
            _ if has_binary_form(function) && args.iter().any(is_binary) => {
                self.conversions().binary_string_call(function, std::mem::take(args)).map(Some)
            }
            _ if is_own => {
                let collation = collations::derived(args.iter());
                Ok(Some(collations::applied(apply(function, std::mem::take(args))?, collation)))
            }
            _ => Ok(None),
        }
    }

    /// Handles the arguments for which a shared kernel would return another result than MySQL.
    fn adjust_arguments(&self, function: Function, args: &mut [Expr]) -> Result<(), SqlError> {
        match (function, args) {
            (Function::Text(T::PadStart | T::PadEnd), [_, length, ..]) => {
                *length = convert(M::Saturated, convert(M::NonNegative, length.clone())?)?;
            }
            (Function::Text(T::Left | T::Right), [_, length]) => {
                let is_negative = self.conversions().compared(BinaryOp::Lt, length.clone(), integer(0))?;
                *length = cases::chosen(vec![is_negative], vec![integer(0), length.clone()])?;
            }
            (Function::Text(T::Format), [number, digits]) if is_float(number.data_type()) => {
                let digits = apply(Function::Condition(C::Greatest), vec![digits.clone(), integer(0)])?;
                *number = apply(Function::MySql(M::RoundEven), vec![number.clone(), digits])?;
            }
            (Function::Hash(H::Convert), [digits, ..]) => {
                *digits = apply(Function::Condition(C::NullIf), vec![self.conversions().text(digits.clone())?, string("")])?;
            }
            _ => {}
        }
        Ok(())
    }

    /// COALESCE, NULLIF, GREATEST and LEAST of different types.
    fn choice_call(&mut self, choice: C, args: &mut Vec<Expr>) -> Result<Option<Expr>, SqlError> {
        if !args.iter().any(|arg| arg.data_type().is_numeric()) || args.iter().any(|arg| self.columns.is_element(arg)) {
            return Ok(None);
        }
        let is_string = |arg: &Expr| is_text(arg.data_type());
        let is_word = |arg: &Expr| is_string(arg) && constant_text(arg).and_then(stoa_functions::exact).is_none();
        let is_on = self.conversions().has_mysql_conversions();
        match (choice, &args[..]) {
            // The result has the type of the first argument.
            (C::NullIf, [value, other]) => {
                let is_zero = matches!(other, Expr::Literal(Literal { value: Value::Int(0), .. }));
                if is_string(value) || is_text_literal(other) || is_on && !is_zero && value.data_type() != other.data_type() {
                    return self.null_if(value, other).map(Some);
                }
            }
            _ if is_on || choice == C::Coalesce && args.iter().any(is_word) => {
                *args = self.conversions().strings_beside(std::mem::take(args))?;
            }
            _ => {}
        }
        Ok(None)
    }
}

impl Conversions<'_> {
    pub(super) fn convert_arguments(&self, function: Function, args: &mut [Expr]) -> Result<(), SqlError> {
        let parameters = function.signature().parameters;
        for (at, arg) in args.iter_mut().enumerate() {
            let Some(parameter) = parameters.get(at).or(parameters.last()) else { break };
            let value = std::mem::replace(arg, null(DataType::Null));
            let takes_bits = match function {
                Function::MySql(M::Char) | Function::Number(N::BitCount) | Function::Hash(H::Bin) => true,
                Function::MySql(M::MakeSet | M::ExportSet) => at == 0,
                Function::Hash(H::Hex) => value.data_type().is_numeric() || value.data_type() == DataType::Bool,
                _ => false,
            };
            *arg = match parameter.takes {
                _ if takes_bits => self.bit_operand(value, M::Signed)?,
                Takes::Integer => self.integer_operand(value, M::Saturated)?,
                Takes::Number | Takes::Fraction | Takes::Double
                    if is_text(value.data_type()) && !self.columns.is_element(&value) =>
                {
                    cast(self.numeric_operand(self.columns.record_text_as(value, DataType::Float64))?, DataType::Float64)?
                }
                Takes::Number | Takes::Fraction | Takes::Double => json::as_number(self.number(value)?),
                Takes::Text if is_binary(&value) && !has_binary_form(function) => cast(value, DataType::Utf8)?,
                // Some functions of the default dialect have overloads for JSON.
                Takes::Text if value.data_type().is_json() => value,
                Takes::Text | Takes::Bytes => self.string_operand(value)?,
                _ => value,
            };
        }
        Ok(())
    }
}
