//! The operators at the top of a small query that only gather, project or limit the rows of its *body*. They need no pipeline.

use stoa_plan::paths::has_path;
use stoa_plan::{ExchangeKind, Expr, Field, Node, Plan, Query, ROW_ADDRESS};

use crate::batch::columns::own_bytes;
use crate::context::held::{Rows, cut};
use crate::operators::project::{Output, project};
use crate::query::executor::Executor;
use crate::query::output_columns;
use crate::query::required::Required;
use crate::{Batch, Layout, Result};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Top {
    operators: usize,
    /// The result's columns, with the ids that they have in the highest of the `projections`, or else in the body.
    pub columns: Vec<Field>,
    pub limit: Option<u64>,
    /// From the root down. Those that only rename the result's columns are left out.
    projections: Vec<Projection>,
    /// The ordinals of the columns in the table, if the body is a scan that reads them as they are stored.
    pub ordinals: Option<Vec<usize>>,
}

#[derive(Debug)]
struct Projection {
    /// The number of operators above it.
    depth: usize,
    /// The positions of the expressions that are read above it.
    wanted: Vec<usize>,
    layout: Layout,
}

impl Top {
    pub fn of(query: &Query, required: &Required) -> Top {
        let (mut top, mut body) = (Top { columns: query.output.clone(), ..Top::default() }, &query.root);
        while let Some(input) = only_input(body).filter(|_| top.absorb(body, required)) {
            (top.operators, body) = (top.operators + 1, input);
        }
        if let (Node::Scan(scan), []) = (&body.node, &top.projections[..]) {
            let ordinal = |field: &Field| {
                let column = scan.columns.iter().find(|column| column.field.id == field.id)?;
                (column.field.ty == field.ty && column.ordinal != ROW_ADDRESS).then_some(column.ordinal as usize)
            };
            top.ordinals = top.columns.iter().map(ordinal).collect();
        }
        top
    }

    /// Takes over the work of an operator, if it can.
    fn absorb(&mut self, plan: &Plan, required: &Required) -> bool {
        match &plan.node {
            Node::Exchange { kind: ExchangeKind::Gather, .. } => {}
            Node::Limit { fetch: Some(fetch @ 1..), skip: 0, .. } => self.limit = Some(self.limit.unwrap_or(*fetch).min(*fetch)),
            Node::Project { exprs, .. } if self.rename(exprs) => {}
            // A scan reads paths itself.
            Node::Project { exprs, .. } if !exprs.iter().any(|(_, expr)| has_path(expr)) => {
                let wanted = Vec::from_iter((0..exprs.len()).filter(|at| required.wants(plan, exprs[*at].0.id)));
                let layout = Layout::of(&Vec::from_iter(wanted.iter().map(|at| exprs[*at].0.clone())), &[]);
                self.projections.push(Projection { depth: self.operators, wanted, layout });
            }
            _ => return false,
        }
        true
    }

    /// Takes the result's columns from the input of a projection, if it only passes them on.
    fn rename(&mut self, exprs: &[(Field, Expr)]) -> bool {
        let source = |column: &Field| match exprs.iter().find(|(field, _)| field.id == column.id)? {
            (_, Expr::Column(id, ty)) if *ty == column.ty => Some(*id),
            _ => None,
        };
        let ids = self.columns.iter().map(source).collect::<Option<Vec<_>>>();
        let Some(ids) = ids.filter(|_| self.projections.is_empty()) else { return false };
        self.columns.iter_mut().zip(ids).for_each(|(column, id)| column.id = id);
        true
    }

    /// The plan below these operators.
    pub fn body<'q>(&self, query: &'q Query) -> &'q Plan {
        below(query, self.operators)
    }

    /// The result, from the rows of the body.
    pub fn apply(&self, query: &Query, exec: &Executor<'_>, mut rows: Rows) -> Result<Vec<Batch>> {
        if self.limit.is_some() {
            cut(&mut rows.batches, 0, self.limit);
        }
        let mut layout = &rows.layout;
        for projection in self.projections.iter().rev() {
            let Node::Project { exprs, .. } = &below(query, projection.depth).node else { continue };
            let output = |at: &usize| match &exprs[*at].1 {
                Expr::Column(id, _) => layout.position(*id).map(Output::Column),
                expr => exec.compile(expr, layout).map(Output::Computed),
            };
            let outputs = projection.wanted.iter().map(output).collect::<Result<Vec<_>>>()?;
            let mut memory = exec.ctx.memory.reserve("the result");
            for held in rows.batches.iter_mut().filter(|held| held.rows() > 0) {
                let batch = project(&outputs, &held.load()?)?;
                let computed = batch.columns.iter().zip(&outputs).filter(|(_, output)| matches!(output, Output::Computed(_)));
                memory.grow(computed.map(|(column, _)| own_bytes(column)).sum())?;
                *held = batch.into();
            }
            rows.reservations.push(memory);
            layout = &projection.layout;
        }
        output_columns(&self.columns, layout, &rows.batches, &exec.ctx.cancel)
    }
}

fn below(query: &Query, operators: usize) -> &Plan {
    (0..operators).fold(&query.root, |plan, _| only_input(plan).unwrap_or(plan))
}

fn only_input(plan: &Plan) -> Option<&Plan> {
    match &plan.node {
        Node::Exchange { input, .. } | Node::Limit { input, .. } | Node::Project { input, .. } => Some(input),
        _ => None,
    }
}
