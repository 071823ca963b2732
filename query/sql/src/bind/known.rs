//! What the binder knows of a column beside its type, and hands on to columns that have its values: whether it is an array of SQL, or a part of
//! a document that was named as a column, and how many digits MySQL shows of it.

use stoa_plan::functions::{Function, JsonFunction};
use stoa_plan::{DataType, Expr, Field};

use super::{Binder, Relation, column, json, project};

impl Binder<'_> {
    /// A column for the value of an expression.
    pub(super) fn field_of(&mut self, name: impl Into<String>, expr: &Expr) -> Field {
        let nullable = self.is_nullable(expr);
        let field = self.field(name, expr.data_type(), nullable);
        self.note_value(&field, expr);
        field
    }

    /// A column that has the values of another one.
    pub(super) fn copy_of(&mut self, field: &Field, nullable: bool) -> Field {
        let copy = self.field(&field.name, field.ty, nullable);
        self.note_value(&copy, &column(field));
        copy
    }

    /// Remembers that a column has the values of an expression, or some of them.
    pub(super) fn note_value(&mut self, field: &Field, value: &Expr) {
        if field.ty == DataType::Json {
            if self.is_list(value) {
                self.lists.insert(field.id);
            }
            if self.is_part(value) {
                self.unquoted.insert(field.id);
            }
        }
        if let Some(shown) = self.dialect.is_mysql().then(|| self.shown_scale(value)).flatten() {
            self.quotients.insert(field.id, shown);
        }
    }

    /// Whether a value is a part of a document that was named as a column, or an element of an array: where a text is asked for it is one
    /// without quotes.
    pub(super) fn is_part(&self, value: &Expr) -> bool {
        if value.data_type() != DataType::Json {
            return false;
        }
        match value {
            Expr::Column(id, _) => self.unquoted.contains(id),
            Expr::Case { branches, otherwise, .. } => {
                branches.iter().map(|(_, result)| result).chain(otherwise.as_deref()).any(|result| self.is_part(result))
            }
            Expr::Function { function: Function::Condition(_), args, .. } => args.iter().any(|arg| self.is_part(arg)),
            Expr::Function { function: Function::Json(JsonFunction::Part), .. } => true,
            other => self.parts.contains(other),
        }
    }

    /// Parts of documents that were named as columns are texts in a result.
    pub(super) fn without_quotes(&mut self, relation: Relation) -> Relation {
        if !relation.columns.iter().any(|field| self.unquoted.contains(&field.id)) {
            return relation;
        }
        let exprs = relation.columns.iter().map(|own| {
            let value = match self.unquoted.contains(&own.id) {
                true => json::call(JsonFunction::ExtractText, vec![column(own)]),
                false => column(own),
            };
            (self.field_of(&own.name, &value), value)
        });
        let exprs: Vec<(Field, Expr)> = exprs.collect();
        let columns = exprs.iter().map(|(field, _)| field.clone()).collect();
        Relation { plan: project(relation.plan, exprs), columns }
    }
}
