//! Constructors for the plan nodes and expressions that the binder builds most often.

pub(super) use stoa_functions::internal::nodes::{integer, null};
use stoa_plan::{DataType, Expr, Field, Literal, Node, Plan, Value, Values};

/// A column as an expression.
pub(super) fn column(field: &Field) -> Expr {
    Expr::Column(field.id, field.ty)
}

pub(super) fn boolean(value: bool) -> Expr {
    Expr::Literal(Literal { ty: DataType::Bool, value: Value::Bool(value) })
}

pub(super) fn project(plan: Plan, exprs: Vec<(Field, Expr)>) -> Plan {
    Plan::new(Node::Project { input: Box::new(plan), exprs })
}

pub(super) fn filter(plan: Plan, predicate: Expr) -> Plan {
    match predicate {
        Expr::Literal(Literal { value: Value::Bool(true), .. }) => plan,
        predicate => Plan::new(Node::Filter { input: Box::new(plan), predicate }),
    }
}

/// One row without columns.
pub(super) fn single_row() -> Plan {
    Plan::new(Node::Values(Values { fields: vec![], rows: vec![vec![]] }))
}

/// `plan` with further columns.
pub(super) fn extended(plan: Plan, new: Vec<(Field, Expr)>) -> Plan {
    if new.is_empty() {
        return plan;
    }
    let kept = plan.fields().into_iter().map(|field| {
        let value = column(&field);
        (field, value)
    });
    let exprs = kept.chain(new).collect();
    project(plan, exprs)
}
