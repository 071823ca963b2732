//! Expressions and literals as text, close to SQL.

use stoa_kernels::calendar::{ERA, civil};

use super::{Names, joined};
use crate::{BinaryOp, DataType, Expr, LambdaCall, LambdaFunction, Literal, UnaryOp, Value};

impl Names {
    pub(super) fn expr(&self, expr: &Expr) -> String {
        match expr {
            Expr::Column(id, _) => self.column(*id),
            Expr::Literal(literal) => text(literal),
            Expr::Parameter(id, _) => format!("${}", id.0),
            Expr::Binary { op, left, right, .. } => {
                format!("{} {} {}", self.operand(left, *op, false), symbol(*op), self.operand(right, *op, true))
            }
            Expr::Unary { op, input } => self.unary(*op, input),
            Expr::Cast { input, ty, safe } => {
                format!("{}({} AS {})", if *safe { "TRY_CAST" } else { "CAST" }, self.expr(input), type_name(*ty))
            }
            Expr::Case { branches, otherwise, .. } => {
                let mut out = "CASE".to_owned();
                for (condition, result) in branches {
                    out += &format!(" WHEN {} THEN {}", self.expr(condition), self.expr(result));
                }
                if let Some(otherwise) = otherwise {
                    out += &format!(" ELSE {}", self.expr(otherwise));
                }
                out + " END"
            }
            Expr::InList { input, list, negated } => {
                format!("{}{} IN ({})", self.atom(input), not(*negated), joined(list.iter().map(|e| self.expr(e))))
            }
            Expr::Like { input, pattern, escape, negated, case_insensitive } => {
                let like = if *case_insensitive { "ILIKE" } else { "LIKE" };
                let escape = escape.map(|c| format!(" ESCAPE '{c}'")).unwrap_or_default();
                format!("{}{} {like} {}{escape}", self.atom(input), not(*negated), self.atom(pattern))
            }
            Expr::Lambda(call) => self.lambda(call),
            Expr::Function { function, args, .. } => {
                format!("{}({})", function.name(), joined(args.iter().map(|e| self.expr(e))))
            }
        }
    }

    fn lambda(&self, call: &LambdaCall) -> String {
        // Variables are numbered by nesting height, so that an inner lambda does not hide those that it captures.
        let mut inner = 0;
        call.body.walk_with_bodies(&mut |part| inner += usize::from(matches!(part, Expr::Lambda(_))));
        let own = ["x", "i", "acc"].map(|name| if inner == 0 { name.to_owned() } else { format!("{name}{inner}") });
        let accumulator = (call.function == LambdaFunction::Reduce).then_some(&own[2]);
        let index = call.body.columns().contains(&LambdaCall::INDEX).then_some(&own[1]);
        let parameters = joined(accumulator.into_iter().chain([&own[0]]).chain(index).cloned());
        let names = own.into_iter().chain(call.captures.iter().map(|capture| self.atom(capture)));
        let body = Names { names: call.variables().map(|(id, _)| id).zip(names).collect() }.expr(&call.body);
        let initial = call.initial.as_ref().map(|initial| format!(", {}", self.expr(initial))).unwrap_or_default();
        format!("{}({}, lambda {parameters}: {body}{initial})", call.function.name(), self.expr(&call.list))
    }

    fn unary(&self, op: UnaryOp, input: &Expr) -> String {
        let after = match op {
            UnaryOp::Not => return format!("NOT {}", self.atom(input)),
            UnaryOp::Negate => return format!("-{}", self.atom(input)),
            UnaryOp::IsNull => "IS NULL",
            UnaryOp::IsNotNull => "IS NOT NULL",
            UnaryOp::IsTrue => "IS TRUE",
            UnaryOp::IsNotTrue => "IS NOT TRUE",
            UnaryOp::IsFalse => "IS FALSE",
            UnaryOp::IsNotFalse => "IS NOT FALSE",
            UnaryOp::IsUnknown => "IS UNKNOWN",
            UnaryOp::IsNotUnknown => "IS NOT UNKNOWN",
        };
        format!("{} {after}", self.atom(input))
    }

    /// In parentheses if it is an operator's result.
    fn atom(&self, expr: &Expr) -> String {
        match expr {
            Expr::Binary { .. } | Expr::Unary { .. } | Expr::InList { .. } | Expr::Like { .. } => {
                format!("({})", self.expr(expr))
            }
            _ => self.expr(expr),
        }
    }

    fn operand(&self, expr: &Expr, outer: BinaryOp, right: bool) -> String {
        let weaker = match expr {
            Expr::Binary { op, .. } => {
                let (inner, outer) = (precedence(*op), precedence(outer));
                inner < outer || (inner == outer && right)
            }
            Expr::Unary { .. } | Expr::InList { .. } | Expr::Like { .. } => precedence(outer) > precedence(BinaryOp::And),
            _ => false,
        };
        if weaker { format!("({})", self.expr(expr)) } else { self.expr(expr) }
    }
}

fn not(negated: bool) -> &'static str {
    if negated { " NOT" } else { "" }
}

fn precedence(op: BinaryOp) -> u8 {
    use BinaryOp as B;
    match op {
        B::Or => 1,
        B::And => 2,
        B::Eq | B::NotEq | B::Lt | B::LtEq | B::Gt | B::GtEq | B::IsDistinctFrom | B::IsNotDistinctFrom => 4,
        B::RegexMatch | B::RegexIMatch | B::RegexNotMatch | B::RegexNotIMatch => 4,
        B::BitOr | B::BitXor | B::BitAnd | B::ShiftLeft | B::ShiftRight | B::Concat => 5,
        B::Add | B::Sub => 6,
        B::Mul | B::Div | B::Mod => 7,
    }
}

fn symbol(op: BinaryOp) -> &'static str {
    use BinaryOp as B;
    match op {
        B::Eq => "=",
        B::NotEq => "<>",
        B::Lt => "<",
        B::LtEq => "<=",
        B::Gt => ">",
        B::GtEq => ">=",
        B::IsDistinctFrom => "IS DISTINCT FROM",
        B::IsNotDistinctFrom => "IS NOT DISTINCT FROM",
        B::And => "AND",
        B::Or => "OR",
        B::Add => "+",
        B::Sub => "-",
        B::Mul => "*",
        B::Div => "/",
        B::Mod => "%",
        B::BitAnd => "&",
        B::BitOr => "|",
        B::BitXor => "^",
        B::ShiftLeft => "<<",
        B::ShiftRight => ">>",
        B::Concat => "||",
        B::RegexMatch => "~",
        B::RegexIMatch => "~*",
        B::RegexNotMatch => "!~",
        B::RegexNotIMatch => "!~*",
    }
}

fn type_name(ty: DataType) -> String {
    match ty {
        DataType::Decimal { precision, scale } => format!("DECIMAL({precision},{scale})"),
        DataType::Int8 => "TINYINT".to_owned(),
        DataType::Int16 => "SMALLINT".to_owned(),
        DataType::Int32 => "INT".to_owned(),
        DataType::Int64 => "BIGINT".to_owned(),
        DataType::Float32 => "FLOAT".to_owned(),
        DataType::Float64 => "DOUBLE".to_owned(),
        DataType::Utf8 => "VARCHAR".to_owned(),
        other => format!("{other:?}").to_uppercase(),
    }
}

fn text(literal: &Literal) -> String {
    match (&literal.value, literal.ty) {
        (Value::Null, _) => "NULL".to_owned(),
        (Value::Bool(value), _) => if *value { "TRUE" } else { "FALSE" }.to_owned(),
        (Value::Int(days), DataType::Date) => format!("'{}'", date(*days)),
        (Value::Int(micros), DataType::Time) => {
            format!("'{}{}'", if *micros < 0 { "-" } else { "" }, clock(micros.saturating_abs()))
        }
        (Value::Int(micros), DataType::Timestamp) => {
            format!("'{} {}'", date(micros.div_euclid(MICROS_A_DAY)), clock(micros.rem_euclid(MICROS_A_DAY)))
        }
        (Value::Int(value), _) => value.to_string(),
        (Value::UInt(value), _) => value.to_string(),
        (Value::Float(value), _) => format!("{value:?}"),
        (Value::Decimal(value), DataType::Decimal { scale, .. }) if scale > 0 => decimal(*value, scale.unsigned_abs()),
        (Value::Decimal(value), _) => value.to_string(),
        (Value::Str(value), _) => format!("'{}'", value.replace('\'', "''")),
        (Value::Bytes(value), _) => format!("X'{}'", crate::types::internal::to_hex(value, true)),
        (Value::Interval { months, days, nanos }, _) => format!("INTERVAL {months} months {days} days {nanos} ns"),
        (Value::List(entries), DataType::Map(_)) => format!("MAP {{{}}}", items(entries, std::iter::repeat(literal.ty))),
        (Value::List(values), ty) => format!("[{}]", items(values, ty.element().into_iter().cycle())),
        (Value::Struct(values), ty) => format!("({})", items(values, ty.children().into_iter())),
    }
}

/// The first items of a nested constant; a query vector has hundreds.
fn items(values: &[Value], types: impl Iterator<Item = DataType>) -> String {
    const SHOWN: usize = 8;
    let shown = values.iter().zip(types).take(SHOWN).map(|(value, ty)| text(&Literal { ty: ty.stored(), value: value.clone() }));
    shown.chain((values.len() > SHOWN).then(|| "...".to_owned())).collect::<Vec<_>>().join(", ")
}

const MICROS_A_DAY: i64 = 86_400_000_000;

/// A time of day.
fn clock(micros: i64) -> String {
    let (seconds, fraction) = (micros / 1_000_000, micros % 1_000_000);
    let clock = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if fraction == 0 { clock } else { format!("{clock}.{fraction:06}") }
}

fn decimal(unscaled: i128, scale: u8) -> String {
    let digits = format!("{:0>width$}", unscaled.unsigned_abs(), width = usize::from(scale) + 1);
    let (whole, fraction) = digits.split_at(digits.len() - usize::from(scale));
    format!("{}{whole}.{fraction}", if unscaled < 0 { "-" } else { "" })
}

/// The civil date of a day number (days since 1970-01-01).
fn date(days: i64) -> String {
    // A literal may be any integer, so whole eras are counted separately.
    let (year, month, day) = civil(days.rem_euclid(ERA));
    let year = year + days.div_euclid(ERA) * 400;
    format!("{year:04}-{month:02}-{day:02}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals() {
        assert_eq!(date(0), "1970-01-01");
        assert_eq!(date(8036), "1992-01-02");
        assert_eq!(date(-1), "1969-12-31");
        assert_eq!(date(11_016), "2000-02-29");
        assert_eq!(decimal(-5, 2), "-0.05");
        assert_eq!(decimal(150, 2), "1.50");
    }
}
