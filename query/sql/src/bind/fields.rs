//! New columns for values. A column inherits how its value is presented: the scale that MySQL shows, and whether it is an element.

use stoa_plan::{AggregateFunction, Expr, Field, Node};

use super::elements::Origin;
use super::{Columns, Plans, Relation, column};
use crate::Dialect;

impl Plans<'_, '_> {
    /// A column for the value of an expression.
    pub(super) fn field_of(&mut self, name: impl Into<String>, expr: &Expr) -> Field {
        let nullable = self.columns.is_nullable(expr);
        let field = self.columns.field(name, expr.data_type(), nullable);
        self.columns.note_value(&field, expr, self.settings.dialect);
        field
    }

    /// The result of a SELECT list with all digits of its quotients, for a table. Only the target column rounds them.
    pub(super) fn with_exact_quotients(&mut self, mut relation: Relation) -> Relation {
        let Node::Project { exprs, .. } = &mut relation.plan.node else { return relation };
        for (field, value) in exprs {
            *value = super::mysql::checked_for_table(&self.conversions(), std::mem::replace(value, column(field)));
            if let Expr::Cast { input, .. } = value
                && self.columns.rounded_quotients.contains(&field.id)
            {
                let exact = self.field_of(&field.name, input);
                relation.columns.iter_mut().filter(|own| own.id == field.id).for_each(|own| own.clone_from(&exact));
                (*field, *value) = (exact, Expr::clone(input));
            }
        }
        relation
    }

    /// A column that has the values of another one.
    pub(super) fn copy_of(&mut self, field: &Field, nullable: bool) -> Field {
        let copy = self.columns.field(&field.name, field.ty, nullable);
        self.columns.note_value(&copy, &column(field), self.settings.dialect);
        copy
    }
}

impl Columns {
    /// Whether a value is that of a CASE with a constant result. If that was written as a string, programs use the whole as one.
    pub(super) fn may_be_label(&self, value: &Expr) -> bool {
        match value {
            Expr::Column(id, _) => self.labels.contains(id),
            Expr::Case { branches, otherwise, .. } => {
                branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()).any(|result| match result {
                    Expr::Literal(literal) => literal.value != stoa_plan::Value::Null,
                    other => self.may_be_label(other),
                })
            }
            _ => false,
        }
    }

    /// Whether a value is one of [`Columns::utc_texts`].
    pub(super) fn is_utc_text(&self, value: &Expr) -> bool {
        matches!(value, Expr::Column(id, stoa_plan::DataType::Instant) if self.utc_texts.contains(id))
    }

    /// Records whether a column is one of [`Columns::utc_texts`].
    pub(super) fn note_utc_text(&mut self, field: &Field, is_utc_text: bool) {
        if is_utc_text {
            self.utc_texts.insert(field.id);
        } else {
            self.utc_texts.remove(&field.id);
        }
    }

    /// Records that a column has the values of an expression, or some of them.
    pub(super) fn note_value(&mut self, field: &Field, value: &Expr, dialect: Dialect) {
        self.note_precision(field, value, dialect);
        self.note_utc_text(field, self.is_utc_text(value));
        if self.may_be_label(value) {
            self.labels.insert(field.id);
        }
        self.lineages.note_value(field, value);
        self.origins.extend(self.origin(value).map(|origin| (field.id, origin)));
        if let Some(shown) = dialect.is_mysql().then(|| self.shown_scale(value)).flatten() {
            self.quotients.insert(field.id, shown);
        }
    }

    /// Records that a column is an aggregate of `argument`.
    pub(super) fn note_aggregate(&mut self, field: &Field, function: AggregateFunction, argument: &Expr, dialect: Dialect) {
        use AggregateFunction as F;
        if matches!(function, F::Min | F::Max | F::FirstValue | F::LastValue | F::AnyValue) {
            self.note_precision(field, argument, dialect);
            self.note_utc_text(field, self.is_utc_text(argument));
        }
        if matches!(function, F::Sum | F::Min | F::Max) {
            self.lineages.note_aggregate(field, argument);
        }
        let origin = match function {
            F::Min | F::Max | F::FirstValue | F::LastValue | F::AnyValue | F::Mode | F::PercentileDisc => self.origin(argument),
            F::Sum => self.origin(argument).map(|_| Origin::Arithmetic),
            _ => None,
        };
        self.origins.extend(origin.map(|origin| (field.id, origin)));
        if dialect.is_mysql() && matches!(field.ty, stoa_plan::DataType::Decimal { .. }) {
            self.quotients.extend(self.shown_scale(argument).map(|shown| (field.id, shown)));
        }
    }
}
