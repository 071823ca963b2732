//! The conversion of an operand to a parameter of a cached plan.
//!
//! A conversion reruns the binder's own code for each new value. If that fails, or produces anything but the cached expression with
//! another value, the cache misses and the statement is bound as usual. So a hit raises no error and hides none.

use sqlparser::ast::{Expr as Ast, UnaryOperator};
use sqlparser::tokenizer::{Location, TokenWithSpan};
use stoa_functions::Zone;
use stoa_functions::internal::mysql::is_zero_for_2000;
use stoa_plan::functions::{Function, MySqlTimeFunction};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Literal, Value};

use super::common_type::converted;
use super::scope::{Clause, Scope};
use super::{Binder, NoTables, collations, numbers, template};
use crate::parameters::{Conversion, Operand, Prefix, Read, Usage};
use crate::{Catalog, SessionNames, SqlError, TableInfo, Variable, literal_tokens};

/// The binder computes the collation key of any string of up to this many bytes.
const SHORT_TEXT: usize = 256;

/// The position of the literal that an expression consists of, and its prefixes from the innermost.
pub(super) fn prefixed_literal(written: &Ast) -> Option<(Location, Vec<Prefix>)> {
    match written {
        Ast::Value(value) => Some((value.span.start, vec![])),
        Ast::TypedString(typed) => Some((typed.value.span.start, vec![Prefix::Type(Box::new(typed.data_type.clone()))])),
        Ast::Nested(inner) => prefixed_literal(inner),
        Ast::UnaryOp { op: UnaryOperator::Minus, expr } => {
            let (place, mut prefixes) = prefixed_literal(expr)?;
            prefixes.push(Prefix::Minus);
            Some((place, prefixes))
        }
        _ => None,
    }
}

/// The prefixes that belong to the statement. Those that spell a negative or typed value do not.
pub(super) fn own_prefixes(literal: &Literal, written: &[Prefix]) -> Option<Vec<Prefix>> {
    if written.is_empty() && !is_negative(literal) {
        return Some(vec![]);
    }
    written.strip_prefix(&prefixed_literal(&syntax(literal)?)?.1[..]).map(<[Prefix]>::to_vec)
}

fn is_negative(literal: &Literal) -> bool {
    literal.ty.is_numeric() && matches!(literal.value, Value::Int(..0) | Value::Decimal(..0) | Value::Float(..0.0))
}

/// The literal that a constant consists of, inside the call that records its precision if there is one.
pub(super) fn constant_mut(value: &mut Expr) -> Option<&mut Expr> {
    match value {
        Expr::Literal(_) => Some(value),
        Expr::Function { function: Function::MySqlTime(MySqlTimeFunction::Precision), args, .. } => {
            constant_mut(args.first_mut()?)
        }
        _ => None,
    }
}

/// The value of [`constant_mut`].
pub(super) fn constant(value: &Expr) -> Option<&Literal> {
    match value {
        Expr::Literal(literal) => Some(literal),
        Expr::Function { function: Function::MySqlTime(MySqlTimeFunction::Precision), args, .. } => constant(args.first()?),
        _ => None,
    }
}

/// Whether a LIKE pattern begins with text. `None` if it lacks text or wildcards, and so matches far more or fewer rows than others.
pub(super) fn pattern_has_prefix(pattern: &Expr) -> Option<bool> {
    const WILDCARDS: [char; 2] = ['%', '_'];
    let Expr::Literal(Literal { value: Value::Str(text), .. }) = pattern else { return None };
    (text.contains(WILDCARDS) && !text.trim_matches(WILDCARDS).is_empty()).then(|| !text.starts_with(WILDCARDS))
}

/// A session at one point in time, without tables.
#[derive(Clone, Copy)]
pub(super) struct Moment<'a> {
    pub session: &'a dyn Catalog,
    pub now: i64,
}

impl Moment<'_> {
    /// For conversions of literals.
    pub const NONE: Moment<'static> = Moment { session: &NoTables, now: 0 };
}

struct Replay<'a> {
    moment: Moment<'a>,
    zone: Zone,
}

impl Catalog for Replay<'_> {
    fn table(&self, _name: &str) -> Option<TableInfo> {
        None
    }

    fn view(&self, _name: &str) -> Option<String> {
        None
    }

    fn names(&self) -> Vec<String> {
        vec![]
    }

    fn variable(&self, variable: &Variable) -> Result<Literal, SqlError> {
        self.moment.session.variable(variable)
    }

    fn last_insert_id(&self) -> Option<i64> {
        self.moment.session.last_insert_id()
    }

    fn account_name(&self) -> Option<String> {
        self.moment.session.account_name()
    }

    fn current_role(&self) -> String {
        self.moment.session.current_role()
    }

    fn timestamp(&self) -> Option<i64> {
        Some(self.moment.now)
    }

    fn session(&self) -> SessionNames {
        SessionNames { zone: self.zone, ..self.moment.session.session() }
    }
}

impl Conversion {
    /// The inputs that it reads, if it yields what the binder has made of the operand.
    pub(super) fn reproduces(&self, bound: &Literal, literals: &[Literal], moment: Moment<'_>) -> Option<Vec<Read>> {
        let check = |conversion: &Conversion| {
            conversion.rebind(literals, moment).filter(|(value, _)| value.value.is_identical(&bound.value))
        };
        // Only a value that the column can equal leaves the operator as it was written: `n >= 1.5` is bound as `n > 1`.
        if let Usage::Compared(column, op) = self.usage
            && op != BinaryOp::Eq
        {
            check(&Conversion { usage: Usage::Compared(column, BinaryOp::Eq), ..self.clone() })?;
        }
        check(self).map(|(_, reads)| reads)
    }

    /// The value of the parameter; `None` if the operand needs another plan.
    pub(super) fn apply(&self, literals: &[Literal], moment: Moment<'_>) -> Option<Literal> {
        if let (Operand::Literal(at, _), Some(kind)) = (&self.operand, self.kind) {
            (std::mem::discriminant(&literals.get(*at)?.ty) == kind).then_some(())?;
        }
        if let Some(value) = self.shortcut(literals) {
            debug_assert_eq!(Some(&value), self.rebind(literals, moment).map(|(value, _)| value).as_ref());
            return Some(value);
        }
        self.rebind(literals, moment).map(|(value, _)| value)
    }

    /// Most keys and assigned values need no binder.
    fn shortcut(&self, literals: &[Literal]) -> Option<Literal> {
        let Operand::Literal(at, prefixes) = &self.operand else { return None };
        let literal = literals.get(*at).filter(|_| prefixes.is_empty())?;
        match (self.usage, &literal.value) {
            (Usage::Pattern { .. }, _) => None,
            (Usage::Compared(DataType::Collated(collation), _), Value::Str(text))
                if literal.ty == DataType::Utf8 && !collation.is_binary() && text.len() <= SHORT_TEXT =>
            {
                let mut key = String::with_capacity(text.len());
                collation.write_key(text, &mut key);
                self.typed(&Literal { ty: DataType::Utf8, value: Value::Str(key) })
            }
            (Usage::Compared(column, _) | Usage::Stored(column), _) if column != self.ty => None,
            _ if is_bound_unchanged(literal)
                && let Some(value) = self.typed(literal) =>
            {
                Some(value)
            }
            (Usage::Compared(..) | Usage::Stored(_), Value::Int(_)) if literal.ty.is_integer() && self.ty.is_integer() => {
                converted(literal, self.ty)
            }
            _ => None,
        }
    }

    /// A bound value in the type of the parameter.
    fn typed(&self, literal: &Literal) -> Option<Literal> {
        let fits = match (literal.ty, self.ty) {
            (DataType::Decimal { precision, scale }, DataType::Decimal { precision: most, scale: own })
                if self.usage == Usage::Widened =>
            {
                scale == own && precision <= most
            }
            (ty, own) => ty == own,
        };
        (fits && literal.value != Value::Null).then(|| Literal { ty: self.ty.stored(), value: literal.value.clone() })
    }

    fn rebind(&self, literals: &[Literal], moment: Moment<'_>) -> Option<(Literal, Vec<Read>)> {
        let catalog = Replay { moment, zone: self.zone };
        let mut binder = Binder::new(&catalog, self.dialect);
        // The statement may modify rows, so a string that is only partly a number must miss the cache.
        (binder.settings.changes, binder.settings.native_types) = (true, self.native_types);
        binder.settings.in_policy = self.in_policy;
        let mut value = match &self.operand {
            Operand::Literal(at, prefixes) => binder.prefixed(literals.get(*at)?, prefixes)?,
            Operand::Session(written, digits) => {
                binder.scopes.push(Scope::new(vec![], Clause::Items));
                let value = binder.queries().expressions().expr(written).ok()?;
                let keeps_digits = self.usage != Usage::Value || binder.conversions().digits(&value) == *digits;
                keeps_digits.then_some(value)?
            }
        };
        if let Usage::Stored(ty) = self.usage {
            // The type does not tell a YEAR from a SMALLINT.
            if ty == DataType::Int16 && super::expression::constant_text(&value).is_some_and(is_zero_for_2000) {
                return None;
            }
            value = binder.conversions().stored_later(value, ty);
        }
        if let Usage::Pattern { column, escape, has_prefix } = self.usage {
            (value.data_type() == DataType::Utf8).then_some(())?;
            let [column, pattern] = binder.conversions().like_arguments(Expr::Column(ColumnId(0), column), value).ok()?;
            value = collations::like_operands(column, pattern, escape).ok()?.1;
            (pattern_has_prefix(&value)? == has_prefix).then_some(())?;
        }
        if let Usage::Compared(ty, cached) = self.usage {
            let column = Expr::Column(ColumnId(0), ty);
            value = match binder.conversions().compared(cached, column.clone(), value).ok()? {
                Expr::Binary { op, left, right, .. }
                    if op == cached && *left.as_collation_key().map_or(&*left, |(text, _)| text) == column =>
                {
                    *right
                }
                _ => return None,
            };
        }
        Some((self.typed(constant(&value)?)?, binder.settings.into_reads()?))
    }
}

impl Binder<'_> {
    fn prefixed(&mut self, literal: &Literal, prefixes: &[Prefix]) -> Option<Expr> {
        // The binder reads the least BIGINT together with its sign.
        if !prefixes.is_empty() && literal.value == Value::UInt(i64::MIN.unsigned_abs()) {
            return None;
        }
        let mut value = if is_bound_unchanged(literal) {
            Expr::Literal(literal.clone())
        } else {
            self.queries().expressions().expr(&syntax(literal)?).ok()?
        };
        for prefix in prefixes {
            value = match prefix {
                Prefix::Minus => numbers::negated(value).ok()?,
                Prefix::Type(ty) if value.data_type() == DataType::Utf8 => self.conversions().typed_literal(value, ty).ok()?,
                Prefix::Type(_) => return None,
                Prefix::Argument(ty, dialect) => {
                    let outside = std::mem::replace(&mut self.settings.dialect, *dialect);
                    let value = super::sql_functions::converted(&mut self.plans(), value, ty, "");
                    self.settings.dialect = outside;
                    value.ok().filter(|value| constant(value).is_some())?
                }
            };
        }
        Some(value)
    }
}

/// The expression that stands for a value in a prepared statement.
fn syntax(literal: &Literal) -> Option<Ast> {
    let tokens: Vec<TokenWithSpan> = literal_tokens::literal(literal)?.into_iter().map(TokenWithSpan::wrap).collect();
    template::expr_of_tokens(&tokens).ok()
}

/// Whether binding [`syntax`] is known to return the same type and value.
fn is_bound_unchanged(literal: &Literal) -> bool {
    /// The years 1 to 9999, in days since 1970.
    const DAYS: std::ops::Range<i64> = -719_162..2_932_897;
    match (literal.ty, &literal.value) {
        (DataType::Int64, Value::Int(_)) | (DataType::Utf8, Value::Str(_)) => true,
        (DataType::Bool, Value::Bool(_)) | (DataType::Binary, Value::Bytes(_)) => true,
        (DataType::Float64, Value::Float(value)) => value.is_finite(),
        (DataType::Decimal { precision, scale: scale @ 1.. }, Value::Decimal(value @ 1..)) => {
            u32::from(precision) == (value.ilog10() + 1).max(scale.unsigned_abs().into())
        }
        (DataType::Date, Value::Int(days)) => DAYS.contains(days),
        (DataType::Timestamp, Value::Int(micros)) => DAYS.contains(&micros.div_euclid(stoa_functions::calendar::DAY)),
        _ => false,
    }
}
