//! Moves the assignment casts from the input of a write operator into the operator, which knows the position of each row.

use crate::optimizer::is_volatile;
use crate::{ColumnId, DataType, ExchangeKind, Expr, Field, Literal, Node, Plan, Query, UnaryOp, Value};

/// The assignment cast of a write plan.
#[derive(Clone, Debug, PartialEq)]
pub struct Casts {
    /// The columns of the source.
    pub input: Vec<Field>,
    /// The columns that the steps read; those of the table come last. The value that one converts is the first of its inputs that is
    /// not NULL.
    pub output: Vec<Expr>,
}

/// Makes a query yield the operands of the casts that compute its last `columns` columns. `None` if it has none that can fail.
pub fn split_casts(query: &mut Query, columns: usize) -> Option<Casts> {
    let first = query.output.len().checked_sub(columns)?;
    let (mut next, mut input, mut output) = (query.next_column(), vec![], vec![]);
    let mut has_casts = false;
    for (at, field) in query.output.iter().enumerate() {
        let is_read = query.output.iter().filter(|other| other.id == field.id).count() > 1;
        let moved = if at < first { None } else { split(&mut query.root, field.id, is_read, &mut next) };
        has_casts |= moved.is_some();
        let Moved { cast, operands } = moved.unwrap_or_else(|| Moved { cast: column(field), operands: vec![field.clone()] });
        output.push(cast);
        input.extend(operands);
    }
    has_casts.then(|| {
        query.output.clone_from(&input);
        Casts { input, output }
    })
}

/// A cast, and the new columns that it reads.
struct Moved {
    cast: Expr,
    operands: Vec<Field>,
}

/// Replaces a column of a plan with the operands of its cast. One that `is_read` by something else stays, and is NULL where the cast
/// fails: the operator rejects that row anyway.
fn split(plan: &mut Plan, id: ColumnId, is_read: bool, next: &mut ColumnId) -> Option<Moved> {
    let reads = |expr: &Expr, id: ColumnId| expr.columns().contains(&id);
    crate::stack::recurse(|| match &mut plan.node {
        Node::Exchange { input, kind: ExchangeKind::Gather } => split(input, id, is_read, next),
        Node::Sort { input, keys, fetch: None, skip: 0 } => {
            split(input, id, is_read || keys.iter().any(|key| reads(&key.expr, id)), next)
        }
        Node::Project { input, exprs } => {
            let at = exprs.iter().position(|(field, _)| field.id == id)?;
            let (moved, values) = if let Some(below) = exprs[at].1.as_column() {
                let is_read = is_read || exprs.iter().filter(|(_, expr)| reads(expr, below)).count() > 1;
                let moved = split(input, below, is_read, next)?;
                let values: Vec<Expr> = moved.operands.iter().map(column).collect();
                (moved, values)
            } else {
                let variants = Variants::of(&exprs[at].0, &[&exprs[at].1], is_read)?;
                (variants.moved(&exprs[at].0, next), variants.take(&mut exprs[at].1))
            };
            exprs[at].0.nullable = true;
            exprs.splice(at..at + usize::from(!is_read), moved.operands.iter().cloned().zip(values));
            Some(moved)
        }
        Node::Values(values) => {
            let at = values.fields.iter().position(|field| field.id == id)?;
            let cells: Vec<&Expr> = values.rows.iter().map(|row| row.get(at)).collect::<Option<_>>()?;
            let variants = Variants::of(&values.fields[at], &cells, is_read)?;
            let (moved, replaced) = (variants.moved(&values.fields[at], next), at..at + usize::from(!is_read));
            for row in &mut values.rows {
                let operands = variants.take(&mut row[at]);
                row.splice(replaced.clone(), operands);
            }
            values.fields[at].nullable = true;
            values.fields.splice(replaced, moved.operands.iter().cloned());
            Some(moved)
        }
        _ => None,
    })
}

/// The types that the cells of a column are cast from. Each gets a column that is NULL in the other cells. A cell is a row of VALUES, a
/// branch of the CASE that MERGE has for its clauses, or else the whole expression.
struct Variants {
    /// `None` stands for the cells that are not cast.
    from: Vec<Option<DataType>>,
    to: DataType,
}

impl Variants {
    /// `None` if no cell is cast, or if something volatile would be evaluated twice.
    fn of(field: &Field, exprs: &[&Expr], is_read: bool) -> Option<Variants> {
        let mut from = vec![];
        for cell in exprs.iter().flat_map(|expr| cells(expr)) {
            let ty = operand(cell).map(Expr::data_type);
            if !from.contains(&ty) && !matches!(cell, Expr::Literal(Literal { value: Value::Null, .. })) {
                from.push(ty);
            }
        }
        from.iter().flatten().next()?;
        let is_repeatable = |expr: &&Expr| match expr {
            _ if is_read => !is_volatile(expr),
            Expr::Case { branches, .. } => from.len() == 1 || !branches.iter().any(|(condition, _)| is_volatile(condition)),
            _ => true,
        };
        exprs.iter().all(is_repeatable).then_some(Variants { from, to: field.ty.stored() })
    }

    fn moved(&self, field: &Field, next: &mut ColumnId) -> Moved {
        let (mut operands, mut branches) = (vec![], vec![]);
        for from in &self.from {
            let operand = Field { id: *next, name: field.name.clone(), ty: from.unwrap_or(self.to), nullable: true };
            next.0 += 1;
            let input = Box::new(column(&operand));
            let value =
                if from.is_some() { Expr::Cast { input: input.clone(), ty: self.to, safe: false } } else { column(&operand) };
            branches.push((Expr::Unary { op: UnaryOp::IsNotNull, input }, value));
            operands.push(operand);
        }
        let cast = if branches.len() == 1 { branches.remove(0).1 } else { Expr::Case { branches, otherwise: None, ty: self.to } };
        Moved { cast, operands }
    }

    /// The value of each variant. The casts of `expr` no longer fail.
    fn take(&self, expr: &mut Expr) -> Vec<Expr> {
        let variant = |from: &Option<DataType>| {
            let (mut copy, ty) = (expr.clone(), from.unwrap_or(self.to));
            if let Expr::Case { ty: own, .. } = &mut copy {
                *own = ty;
            }
            for cell in cells_mut(&mut copy) {
                *cell = match operand(cell) {
                    own if own.map(Expr::data_type) != *from => Expr::Literal(Literal { ty, value: Value::Null }),
                    own => own.unwrap_or(cell).clone(),
                };
            }
            copy
        };
        let variants = self.from.iter().map(variant).collect();
        for cell in cells_mut(expr).into_iter().filter(|cell| operand(cell).is_some()) {
            if let Expr::Cast { safe, .. } = cell {
                *safe = true;
            }
        }
        variants
    }
}

fn cells(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Case { branches, otherwise: None, .. } => branches.iter().map(|(_, value)| value).collect(),
        _ => vec![expr],
    }
}

fn cells_mut(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::Case { branches, otherwise: None, .. } => branches.iter_mut().map(|(_, value)| value).collect(),
        _ => vec![expr],
    }
}

/// The operand of a cast that can fail. Other casts stay in the query, which runs them in parallel.
fn operand(cell: &Expr) -> Option<&Expr> {
    let Expr::Cast { input, ty, safe: false } = cell else { return None };
    let from = input.data_type();
    let always_fits = match ty {
        DataType::Utf8 => from != DataType::Binary && !from.is_nested(),
        DataType::Float64 => from.is_numeric(),
        _ => false,
    };
    (!always_fits && from != DataType::Null).then_some(&**input)
}

fn column(field: &Field) -> Expr {
    Expr::Column(field.id, field.ty.stored())
}
