//! `count(t.*)`: counts the rows of `t`, including those whose columns are all NULL, but not the NULL padding of an outer join.

use sqlparser::ast::{ObjectName, SelectItemQualifiedWildcardKind};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Node, Plan, UnaryOp};

use super::keys::row_key;
use super::operators::balanced;
use super::{Expressions, Plans, Queries, boolean, column, extended};
use crate::SqlError;

/// A column that is NULL exactly where an outer join found no row of a table.
#[derive(Debug)]
pub(super) struct RowMarker {
    field: Field,
    /// The columns of the table.
    values: Vec<Expr>,
}

impl Queries<'_, '_> {
    /// Adds the markers that the query uses to the tables of its FROM clause.
    pub(super) fn add_row_markers(&mut self, from: &mut Plan) -> Result<(), SqlError> {
        for marker in std::mem::take(&mut self.scopes.current()?.row_markers) {
            let own: Vec<ColumnId> = marker.values.iter().flat_map(Expr::columns).collect();
            let visible = self.scopes.current()?.columns().iter().flat_map(|visible| visible.value.columns());
            let others: Vec<ColumnId> = visible.filter(|id| !own.contains(id)).collect();
            self.plans().add_row_marker(from, marker, &others);
        }
        Ok(())
    }
}

impl Expressions<'_, '_> {
    /// The argument of `count([DISTINCT] table.*)`.
    pub(super) fn counted_row(&mut self, table: &ObjectName, distinct: bool) -> Result<Expr, SqlError> {
        let items = super::wildcards::wildcard(self, Some(&SelectItemQualifiedWildcardKind::ObjectName(table.clone())), None)?;
        let values: Vec<Expr> = items.into_iter().map(|item| item.value).collect();
        let known =
            self.scopes.current()?.row_markers.iter().find(|marker| marker.values == values).map(|marker| column(&marker.field));
        let marker = match known {
            Some(marker) => marker,
            None => {
                let field = self.columns.field("row marker", DataType::Bool, true);
                self.scopes.current()?.row_markers.push(RowMarker { field: field.clone(), values: values.clone() });
                column(&field)
            }
        };
        if !distinct {
            return Ok(marker);
        }
        Ok(Expr::Case { branches: vec![(marker, row_key(values))], otherwise: None, ty: DataType::Binary })
    }
}

impl Plans<'_, '_> {
    /// `others` are the columns of the other tables.
    fn add_row_marker(&mut self, plan: &mut Plan, marker: RowMarker, others: &[ColumnId]) {
        let is_joined = plan.fields().iter().any(|field| others.contains(&field.id));
        let has_table = |input: &&mut Plan| {
            let fields = input.fields();
            marker.values.iter().all(|value| value.reads_only(&fields))
        };
        if is_joined && let Some(input) = plan.inputs_mut().into_iter().find(has_table) {
            let field = marker.field.clone();
            self.add_row_marker(input, marker, others);
            if let Node::Project { exprs, .. } = &mut plan.node {
                exprs.push((field.clone(), column(&field)));
            }
            return;
        }
        // A lateral function has no plan of its own.
        let tested = match &mut plan.node {
            _ if !is_joined => vec![],
            Node::Generate(generate) => {
                vec![column(generate.ordinality.get_or_insert_with(|| self.columns.field("ordinality", DataType::Int64, true)))]
            }
            _ => vec![],
        };
        let tests = tested.into_iter().map(|value| Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(value) });
        let value = match balanced(BinaryOp::Or, tests.collect()) {
            Some(exists) => Expr::Case { branches: vec![(exists, boolean(true))], otherwise: None, ty: DataType::Bool },
            None => boolean(true),
        };
        *plan = extended(plan.take(), vec![(marker.field, value)]);
    }
}
