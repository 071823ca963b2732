//! Aggregates whose arguments or results differ in MySQL: GROUP_CONCAT, the bitwise ones and SUM.

use stoa_plan::functions::{Function, NestedFunction, OperatorFunction};
use stoa_plan::{AggregateFunction as F, BinaryOp, Collation, DataType, Expr, Literal, UnaryOp, Value};

use crate::bind::aggregates::Parts;
use crate::bind::cases::chosen;
use crate::bind::literals::{cast, plain_text};
use crate::bind::operators::balanced;
use crate::bind::table_functions::unnest::fields_of;
use crate::bind::windows::Over;
use crate::bind::zones::retyped;
use crate::bind::{Aggregates, Conversions, collations, common_type, integer, numbers, order, template};
use crate::dialect::SqlMode;
use crate::{SqlError, Variable};

/// Holds every 64-bit integer.
const WIDE: DataType = DataType::Decimal { precision: 20, scale: 0 };

fn missing_argument() -> SqlError {
    SqlError::new("group_concat requires an argument")
}

/// Whether equal values can differ in their text, collations aside. A quotient counts with the digits that are shown.
fn has_several_texts(rules: &Conversions<'_>, value: &Expr) -> bool {
    match value.data_type() {
        DataType::Float32 | DataType::Float64 => rules.as_shown(value.clone()) == *value,
        ty => ty.is_json() || ty == DataType::Interval,
    }
}

fn concatenated(rules: &Conversions<'_>, values: Vec<Expr>) -> Result<Expr, SqlError> {
    let pieces = values.into_iter().map(|value| rules.text(value).map(plain_text)).collect::<Result<Vec<_>, _>>()?;
    let concat =
        |left, right| Expr::Binary { op: BinaryOp::Concat, left: Box::new(left), right: Box::new(right), ty: DataType::Utf8 };
    template::balanced(pieces, &concat).ok_or_else(missing_argument)
}

impl Aggregates<'_, '_> {
    /// GROUP_CONCAT. The last argument is the separator.
    pub(in crate::bind) fn group_concat(&mut self, mut parts: Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        let separator = parts.args.pop().ok_or_else(missing_argument)?;
        for key in &mut parts.order_by {
            if let Expr::Literal(Literal { value: Value::Int(position), .. }) = key.expr {
                key.expr = order::at(&position.to_string(), &parts.args, "ORDER BY")?.clone();
            }
        }
        // MySQL removes duplicates by sorting, and applications rely on that order.
        if parts.distinct && parts.order_by.is_empty() && over.is_none() {
            let keys = parts.args.iter().filter(|arg| !matches!(arg, Expr::Literal(_)));
            parts.order_by = keys.map(|key| self.conversions().sort_key(key.clone(), &Default::default())).collect();
        }
        if parts.distinct && matches!(&parts.args[..], [value] if has_several_texts(&self.conversions(), value)) {
            parts.args.push(separator);
            let joined = self.aggregate_value("string_agg", F::StringAgg, parts, over)?;
            return Ok(self.within_max_length(joined));
        }
        let collation = collations::derived(&parts.args);
        let compares_rows = parts.distinct
            && (parts.args.iter().filter(|arg| !matches!(arg, Expr::Literal(_))).count() > 1
                || parts.args.iter().any(|arg| has_several_texts(&self.conversions(), arg)));
        let joined = if compares_rows {
            self.distinct_rows_joined(parts, separator, over)?
        } else {
            let row = concatenated(&self.conversions(), std::mem::take(&mut parts.args))?;
            parts.args = vec![collations::applied(row, collation), separator];
            self.aggregate_value("string_agg", F::StringAgg, parts, over)?
        };
        Ok(collations::applied(self.within_max_length(plain_text(joined)), collation))
    }

    /// DISTINCT compares each argument by its own type and collation, so ('1', '11') and ('11', '1') both remain.
    fn distinct_rows_joined(&mut self, mut parts: Parts, separator: Expr, over: Option<&Over>) -> Result<Expr, SqlError> {
        let mut values = Vec::with_capacity(parts.args.len());
        for arg in std::mem::take(&mut parts.args) {
            let (rules, collation) = (self.conversions(), collations::derived([&arg]).map(Collation::implicit));
            values.push(if has_several_texts(&rules, &arg) {
                arg
            } else {
                collations::applied(plain_text(rules.text(arg)?), collation)
            });
        }
        let present = values.iter().map(|value| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value.clone()) });
        parts.filter = balanced(BinaryOp::And, parts.filter.take().into_iter().chain(present).collect());
        let types: Vec<DataType> = values.iter().map(Expr::data_type).collect();
        let row = self.functions().structure((1..=types.len()).map(|at| format!("f{at}")).zip(values).collect())?;
        if !row.data_type().is_nested() {
            return Err(SqlError::new("group_concat with DISTINCT has too many arguments or distinct types"));
        }
        parts.args = vec![row];
        let rows = self.aggregate_value("array_agg", F::ArrayAgg, parts, over)?;
        let texts = self.functions().transform_list(rows, |binder, row| {
            let fields = fields_of(&row).into_iter().zip(types).map(|(field, ty)| retyped(field, ty));
            concatenated(&binder.conversions(), fields.collect())
        })?;
        self.functions().call(Function::Nested(NestedFunction::ListToString), vec![texts, separator])
    }

    /// Applies `group_concat_max_len`. The plan then depends on the session.
    fn within_max_length(&mut self, text: Expr) -> Expr {
        match self.settings.variable(&Variable::System("group_concat_max_len".to_owned())) {
            Ok(Literal { value: Value::Int(bytes), .. }) => {
                // As in strict mode, a statement that modifies rows must not store a cut result.
                let strict = self.settings.changes.then(|| crate::bind::boolean(true));
                let args = [text, integer(bytes.max(4))].into_iter().chain(strict).collect();
                Expr::Function { function: Function::Operator(OperatorFunction::CutText), args, ty: DataType::Utf8 }
            }
            _ => text,
        }
    }

    /// BIT_AND, BIT_OR and BIT_XOR return 64 unsigned bits, and their identity element for no rows.
    pub(in crate::bind) fn bit_aggregate(
        &mut self,
        name: &str,
        function: F,
        mut parts: Parts,
        over: Option<&Over>,
    ) -> Result<Expr, SqlError> {
        let is_unsigned = parts.args[0].data_type() == DataType::UInt64;
        if !is_unsigned {
            parts.args[0] = self.conversions().stored(parts.args[0].clone(), DataType::Int64, false)?;
        }
        let mut bits = self.primitive(name, function, parts, over)?;
        if !is_unsigned {
            let is_negative = common_type::comparison(BinaryOp::Lt, bits.clone(), integer(0))?;
            let offsets = [1 << 64, 0].map(|offset| Expr::Literal(Literal { ty: WIDE, value: Value::Decimal(offset) }));
            let wrapped = numbers::arithmetic(BinaryOp::Add, cast(bits, WIDE)?, chosen(vec![is_negative], offsets.into())?)?;
            bits = cast(wrapped, DataType::UInt64)?;
        }
        let identity = Literal { ty: DataType::UInt64, value: Value::UInt(if function == F::BitAnd { u64::MAX } else { 0 }) };
        Ok(Expr::Function { function: Function::COALESCE, args: vec![bits, Expr::Literal(identity)], ty: DataType::UInt64 })
    }

    /// The sum of integers, which `mysql_conversions` makes a DECIMAL.
    pub(in crate::bind) fn integer_sum(&mut self, name: &str, mut parts: Parts, over: Option<&Over>) -> Result<Expr, SqlError> {
        if !self.settings.dialect.has(SqlMode::CONVERSIONS) {
            return self.primitive(name, F::Sum, parts, over);
        }
        // Narrower types keep the faster integer sum.
        if !matches!(parts.args[0].data_type(), DataType::Int64 | DataType::UInt64) {
            return cast(self.primitive(name, F::Sum, parts, over)?, WIDE);
        }
        parts.args[0] = cast(parts.args[0].clone(), WIDE)?;
        self.primitive(name, F::Sum, parts, over)
    }
}
