//! Rows of a query that are to be a table's: where a value does not fit its column, the error names column and row.
//!
//! The query casts its columns to the table's types, and fails with the first value that cannot be. It is run once more then, with NULL
//! instead of such values and their texts beside them: the first row that has one without the other is the one at fault.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use stoa_columnstore::{RowNames, TableDef};
use stoa_error::{Cause, FailureKind};
use stoa_exec::QueryResult;
use stoa_plan::{ColumnId, DataType, Expr, Field, Literal, Node, Plan, Query, Value};

use super::Writes;
use super::streamed::{self, Run, Take};
use crate::stored_values::converted;
use crate::{Error, Result};

/// Looks at rows; false: no more are wanted.
type Look<'a> = dyn FnMut(&RecordBatch) -> bool + 'a;

/// Runs another plan for its rows.
type Again<'a> = dyn Fn(&Query, &mut Look<'_>) -> Result<()> + 'a;

/// A query whose last columns are those of a table.
pub(crate) struct CastQuery {
    bound: Arc<Query>,
    plan: Arc<Query>,
}

impl CastQuery {
    /// Plans the query of a statement that changes a table.
    pub fn plan(writes: &Writes, bound: Query) -> Result<CastQuery> {
        let plan = Arc::new(writes.queries().physical(bound.clone())?);
        Ok(CastQuery { bound: Arc::new(bound), plan })
    }

    /// The plan.
    pub fn physical(&self) -> &Query {
        &self.plan
    }

    /// Runs it; `run` executes a plan.
    pub fn run(&self, writes: &Writes, def: &TableDef, run: &dyn Fn(&Query) -> Result<QueryResult>) -> Result<QueryResult> {
        let again = |query: &Query, look: &mut Look<'_>| {
            run(query)?.batches.iter().any(|batch| !look(batch));
            Ok(())
        };
        run(&self.plan).map_err(|error| self.named(error, writes, def, &again))
    }

    /// Runs it and hands its rows on as they come.
    pub fn stream(&self, writes: &Writes, def: &TableDef, run: &Run<'_>, take: &mut Take<'_>) -> Result<()> {
        streamed::each(run, &self.plan, take).map_err(|error| self.explain_error(error, writes, def, run))?
    }

    /// Names the column and the value if the query failed because one does not fit. This runs the query again.
    fn explain_error(&self, error: Error, writes: &Writes, def: &TableDef, run: &Run<'_>) -> Error {
        let again = |query: &Query, look: &mut Look<'_>| {
            let mut take = |batch: RecordBatch| if look(&batch) { Ok(()) } else { Err(stoa_exec::Error::Cancelled.into()) };
            streamed::each(run, query, &mut take)?
        };
        self.named(error, writes, def, &again)
    }

    /// The error of the query, with the first value that does not fit its column if that is why it failed.
    fn named(&self, error: Error, writes: &Writes, def: &TableDef, run: &Again<'_>) -> Error {
        // Some rows may have been delivered before the one that does not fit.
        let named = if error.kind() == FailureKind::User { self.first_cast_error(writes, def, run) } else { None };
        named.map_or(error, |(cause, what)| Error::Known(cause, what))
    }

    /// Cause and message for the first value that does not fit its column; `None` if the query fails for another reason.
    fn first_cast_error(&self, writes: &Writes, def: &TableDef, run: &Again<'_>) -> Option<(Cause, String)> {
        let mut query = Query::clone(&self.bound);
        let first = query.output.len().checked_sub(def.columns.len())?;
        let wanted: Vec<ColumnId> = query.output[first..].iter().map(|field| field.id).collect();
        let mut next = query.next_column();
        let texts = loosen(&mut query.root, &wanted, &mut next)?;
        query.output.extend(texts.iter().flatten().cloned());
        let (mut before, mut message) = (0, None);
        let mut look = |batch: &RecordBatch| {
            let mut found: Option<(usize, usize, ArrayRef)> = None;
            let cast = texts.iter().enumerate().filter(|(_, text)| text.is_some());
            for ((at, _), beside) in cast.zip(first + def.columns.len()..) {
                let (value, source) = (batch.column(first + at), batch.column(beside));
                if def.columns[at].ty.is_nested() {
                    let names = RowNames { first: before as u64 + 1, ..RowNames::default() };
                    let error = converted(&def.name, &def.columns[at], source, names).err();
                    message = message.take().or(error.map(|error| (error.cause(), error.to_string())));
                    continue;
                }
                let row = (0..batch.num_rows()).find(|row| value.is_null(*row) && source.is_valid(*row));
                if let Some(row) = row.filter(|row| found.as_ref().is_none_or(|(first, ..)| row < first)) {
                    found = Some((row, at, source.clone()));
                }
            }
            if let Some((row, at, source)) = found {
                let column = &def.columns[at];
                let text = source.as_string_view_opt().map(|texts| texts.value(row)).unwrap_or_default();
                let place = format!("table '{}', column '{}', row {}", def.name, column.name, before + row + 1);
                let cause = Cause::of_value(text, column.ty.is_numeric());
                message = Some((cause, format!("{place}: '{text}' is not a valid {}", column.column_type())));
            }
            before += batch.num_rows();
            message.is_none()
        };
        // What else is wrong with the query is its first error.
        let _ = run(&writes.queries().physical(query).ok()?, &mut look);
        message
    }
}

/// Makes NULLs of what does not fit, in the columns that are wanted; for each of them that is cast, the column with the texts of its
/// values. `None` if there is none.
fn loosen(plan: &mut Plan, wanted: &[ColumnId], next: &mut ColumnId) -> Option<Vec<Option<Field>>> {
    let mut fresh = |name: &str| {
        let id = *next;
        next.0 += 1;
        Field { id, name: format!("{name} as text"), ty: DataType::Utf8, nullable: true }
    };
    match &mut plan.node {
        Node::Project { input, exprs } => {
            let from = |id: &ColumnId| exprs.iter().position(|(field, _)| field.id == *id);
            let from: Vec<Option<usize>> = wanted.iter().map(from).collect();
            let mut texts = vec![None; wanted.len()];
            for (text, at) in texts.iter_mut().zip(&from) {
                let Some((field, expr)) = at.and_then(|at| exprs.get_mut(at)) else { continue };
                let Some(source) = loosened(expr) else { continue };
                field.nullable = true;
                let added = fresh(&field.name);
                exprs.push((added.clone(), source));
                *text = Some(added);
            }
            // Columns of literal rows are cast where the rows are.
            let below = |at: &Option<usize>| match at.map(|at| &exprs[at].1) {
                Some(Expr::Column(id, _)) => *id,
                _ => ColumnId(u32::MAX),
            };
            let below: Vec<ColumnId> = from.iter().map(below).collect();
            for (text, added) in texts.iter_mut().zip(loosen(input, &below, next).unwrap_or_default()) {
                if let Some(added) = added {
                    exprs.push((added.clone(), Expr::Column(added.id, added.ty)));
                    *text = text.take().or(Some(added));
                }
            }
            texts.iter().any(Option::is_some).then_some(texts)
        }
        Node::Sort { input, fetch: None, skip: 0, .. } => loosen(input, wanted, next),
        Node::Values(values) => {
            let mut texts = vec![None; wanted.len()];
            for (text, id) in texts.iter_mut().zip(wanted) {
                let Some(at) = values.fields.iter().position(|field| field.id == *id) else { continue };
                values.fields[at].nullable = true;
                let added = fresh(&values.fields[at].name);
                for row in &mut values.rows {
                    let source = row.get_mut(at).map(|expr| loosened(expr).unwrap_or_else(|| as_text(expr.clone())))?;
                    row.push(source);
                }
                values.fields.push(added.clone());
                *text = Some(added);
            }
            texts.iter().any(Option::is_some).then_some(texts)
        }
        _ => None,
    }
}

/// Makes a cast give NULL where it would fail; the text of what is cast. `None` if it is no such cast.
fn loosened(expr: &mut Expr) -> Option<Expr> {
    // MERGE has a branch for each clause.
    if let Expr::Case { branches, otherwise: None, .. } = expr {
        let texts: Vec<Option<Expr>> = branches.iter_mut().map(|(_, value)| loosened(value)).collect();
        texts.iter().flatten().next()?;
        let texts =
            texts.into_iter().map(|text| text.unwrap_or(Expr::Literal(Literal { ty: DataType::Utf8, value: Value::Null })));
        let branches = branches.iter().map(|(condition, _)| condition.clone()).zip(texts).collect();
        return Some(Expr::Case { branches, otherwise: None, ty: DataType::Utf8 });
    }
    let Expr::Cast { input, safe: safe @ false, ty } = expr else { return None };
    *safe = true;
    // The front end may cast twice.
    let inner = matches!(&**input, Expr::Cast { ty: inner, .. } if inner == ty);
    let source = if inner { loosened(input) } else { None };
    let source = source.unwrap_or_else(|| as_text(Expr::clone(input)));
    // A nested value is checked by converting its text, which also finds the path.
    if ty.is_nested() {
        *expr = Expr::Literal(Literal { ty: *ty, value: Value::Null });
    }
    Some(source)
}

fn as_text(expr: Expr) -> Expr {
    if expr.data_type() == DataType::Utf8 {
        return expr;
    }
    Expr::Cast { input: Box::new(expr), ty: DataType::Utf8, safe: true }
}
