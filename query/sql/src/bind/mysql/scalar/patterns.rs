//! The arguments and match types of MySQL's `REGEXP_*` functions.

use stoa_plan::functions::{Function, MySqlFunction as M, PatternFunction as P};
use stoa_plan::{Collation, DataType, Expr};

use super::apply;
use crate::SqlError;
use crate::bind::expression::constant_text;
use crate::bind::literals::{is_text, plain_text, string};
use crate::bind::mysql::has_all_conversions;
use crate::bind::operators::concatenation;
use crate::bind::{Conversions, collations, integer, zones};

/// A match type as the flags of the kernels, which are PostgreSQL's.
fn flags(match_type: &Expr) -> Result<String, SqlError> {
    let letters = constant_text(match_type).ok_or_else(|| SqlError::unsupported("a match type that is not a string constant"))?;
    if let Some(other) = letters.chars().find(|letter| !"cimnu".contains(*letter)) {
        return Err(SqlError::new(format!("invalid regular expression match type '{other}'")));
    }
    let newlines = match (letters.contains('m'), letters.contains('n')) {
        (false, false) => 'p',
        (false, true) => 's',
        (true, false) => 'n',
        (true, true) => 'w',
    };
    Ok(letters.chars().filter(|letter| "ci".contains(*letter)).chain([newlines]).collect())
}

/// The pattern of the operator REGEXP, in which `.` matches no newline.
pub(in crate::bind) fn regex_operand(rules: &Conversions<'_>, pattern: Expr) -> Result<Expr, SqlError> {
    let (ty, text) = (pattern.data_type(), plain_text(pattern.clone()));
    if !has_all_conversions(rules) || !is_text(ty) || constant_text(&text).is_some_and(|text| !text.contains('.')) {
        return Ok(pattern);
    }
    let pattern = concatenation(string("(?-s)"), text)?;
    Ok(if matches!(ty, DataType::Collated(_)) { zones::retyped(pattern, ty) } else { pattern })
}

impl Conversions<'_> {
    /// `None` if the call, with the arguments as this leaves them, has the meaning of the default dialect.
    pub(super) fn pattern_call(&self, pattern: P, args: &mut Vec<Expr>) -> Result<Option<Expr>, SqlError> {
        let is_on = self.has_mysql_conversions();
        let (function, required, defaults): (Function, usize, &[i64]) = match pattern {
            P::Replace if args.get(3).map_or(is_on, |start| !is_text(start.data_type())) => {
                (Function::MySql(M::RegexpReplace), 3, &[1, 0])
            }
            P::Replace if args.len() == 3 => {
                args.push(string("g"));
                return Ok(None);
            }
            P::Like if is_on => (Function::Pattern(pattern), 2, &[]),
            P::Substring if is_on => (Function::Pattern(pattern), 2, &[1, 1]),
            P::Position if is_on => (Function::Pattern(pattern), 2, &[1, 1, 0]),
            _ => return Ok(None),
        };
        let before_flags = required + defaults.len();
        if !(required..=before_flags + 1).contains(&args.len()) {
            return Ok(None);
        }
        let collation = collations::common(self.coerced(&mut args[..2]).iter().map(Expr::data_type))?;
        let case = if collation.is_some_and(Collation::ignores_case) { "i" } else { "" };
        let default = has_all_conversions(self).then(|| string(""));
        let written = args.get(before_flags).or(default.as_ref()).map(flags).transpose()?.unwrap_or_default();
        args.truncate(before_flags);
        let missing = &defaults[args.len() - required..];
        args.extend(missing.iter().copied().map(integer).chain([string(&format!("{case}{written}"))]));
        self.convert_arguments(function, args)?;
        let mut args = std::mem::take(args);
        // The shared kernel is faster, and the same for a replacement without escapes.
        let is_plain = pattern == P::Replace
            && args[3..5] == [integer(1), integer(0)]
            && constant_text(&args[2]).is_some_and(|text| !text.contains(['$', '\\']));
        if is_plain {
            args.truncate(3);
            args.push(string(&format!("g{case}{written}")));
        }
        Ok(Some(collations::applied(apply(if is_plain { Function::Pattern(pattern) } else { function }, args)?, collation)))
    }
}
