//! Formatting and parsing with patterns that name a time zone.

use stoa_functions::{Zone, has_zone_field};
use stoa_plan::functions::{Function, OperatorFunction, PatternFunction, TimeFunction};
use stoa_plan::{DataType, Expr, UnaryOp};

use super::{kernel, utc};
use crate::SqlError;
use crate::bind::cases::chosen;
use crate::bind::expression::constant_text;
use crate::bind::literals::{cast, folded, string};
use crate::bind::{Functions, boolean, zones};

/// Matches the strftime patterns for which [`has_zone_field`] holds.
const ZONE_SPECIFIER: &str = "^([^%]|%.)*%[:#]*[zZs+]";

pub(super) fn may_have_zone(pattern: &Expr) -> bool {
    constant_text(pattern).is_none_or(has_zone_field)
}

impl Functions<'_, '_> {
    /// `to_char` or `strftime` of an instant.
    pub(super) fn format_instant(&mut self, function: Function, time: &Expr, pattern: &Expr) -> Result<Expr, SqlError> {
        let args = vec![utc(function.name(), time.clone())?, pattern.clone(), zones::argument()];
        let zoned = self.call(Function::Operator(OperatorFunction::InstantToChar), args)?;
        if function == Function::Time(TimeFunction::ToChar) {
            return Ok(zoned);
        }
        // The kernel would read a pattern without `%` as one of PostgreSQL.
        let args = [self.copied(time)?, self.copied(pattern)?];
        chosen(vec![self.has_zone_specifier(pattern)?], vec![zoned, self.in_local_time(function, &args)?])
    }

    /// The result is an instant if all patterns are known to have a zone, and otherwise a local time.
    pub(super) fn parse_instant(&mut self, function: Function, args: &[Expr]) -> Result<Expr, SqlError> {
        function.signature().pass(&vec![DataType::Utf8; args.len()]).map_err(SqlError::of_type)?;
        let text = |arg: &Expr| cast(self.conversions().text(arg.clone())?, DataType::Utf8);
        let args = args.iter().map(text).collect::<Result<Vec<_>, _>>()?;
        if args[1..].iter().all(|pattern| constant_text(pattern).is_some_and(has_zone_field)) {
            return Ok(kernel(function, args, DataType::Instant));
        }
        let (mut conditions, mut results) = (vec![], vec![]);
        for pattern in args[1..].iter().filter(|pattern| zones::current() != Zone::UTC && may_have_zone(pattern)) {
            let tried = vec![self.copied(&args[0])?, self.copied(pattern)?];
            let instant = kernel(Function::Time(TimeFunction::TryStrptime), tried, DataType::Instant);
            let is_match = folded(Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(self.copied(&instant)?) });
            conditions.push(chosen(vec![self.has_zone_specifier(pattern)?], vec![is_match, boolean(false)])?);
            results.push(zones::local(instant)?);
        }
        results.push(kernel(function, args, DataType::Timestamp));
        chosen(conditions, results)
    }

    fn has_zone_specifier(&mut self, pattern: &Expr) -> Result<Expr, SqlError> {
        if let Some(text) = constant_text(pattern) {
            return Ok(boolean(text.contains('%') && has_zone_field(text)));
        }
        let args = vec![cast(self.copied(pattern)?, DataType::Utf8)?, string(ZONE_SPECIFIER)];
        Ok(kernel(Function::Pattern(PatternFunction::Like), args, DataType::Bool))
    }
}
