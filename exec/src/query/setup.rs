//! What an attempt on the calling thread needs of a plan, as far as that depends on neither data nor parameter values.

use arrow::datatypes::SchemaRef;
use stoa_plan::functions::{Function, MySqlFunction};
use stoa_plan::{ExchangeKind, Expr, Field, Node, Phase, Plan, Query, ROW_ADDRESS};

use crate::Settings;
use crate::expression::Templates;
use crate::query::output_schema;
use crate::query::required::Required;

/// Twice the default budget of rows, since estimates are rough.
const MANY_ROWS: f64 = 8192.0;

/// Whether an attempt is worth making.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outlook {
    /// It is estimated to fit the budget.
    Small,
    /// It is not, but the estimates may be wrong.
    Large,
    /// It cannot be started again, or nothing bounds its work.
    Excluded,
}

impl Outlook {
    pub fn of(query: &Query) -> Outlook {
        let mut outlook = Outlook::Small;
        for part in query.plans() {
            outlook = outlook.max(Outlook::of_rows(part));
            part.walk(&mut |plan| outlook = outlook.max(Outlook::of_node(plan)));
        }
        outlook
    }

    /// The estimates of scans count only through their readers, because limits and run-time filters can make them small.
    fn of_node(plan: &Plan) -> Outlook {
        match &plan.node {
            _ if plan.calls(has_effects) => Outlook::Excluded,
            Node::Scan(scan) if scan.is_external() => Outlook::Excluded,
            Node::Recursive(_) | Node::Repeat { .. } | Node::Generate(_) => Outlook::Excluded,
            // The optimizer has found the states of a view cheaper than the rows.
            Node::Aggregate(aggregate) if matches!(aggregate.phase, Phase::View(_)) => Outlook::Large,
            Node::Aggregate(aggregate) => Outlook::of_rows(&aggregate.input),
            Node::Window(window) => Outlook::of_rows(&window.input),
            Node::Sort { input, .. } => Outlook::of_rows(input),
            _ => Outlook::Small,
        }
    }

    fn of_rows(plan: &Plan) -> Outlook {
        if plan.rows > MANY_ROWS { Outlook::Large } else { Outlook::Small }
    }
}

fn has_effects(function: Function) -> bool {
    function.uses_sequence() || function == Function::MySql(MySqlFunction::Sleep)
}

/// The set-up of a plan.
#[derive(Debug)]
pub(super) struct Setup {
    pub required: Required,
    /// The schema of a result whose NOT NULL columns have no NULL.
    pub schema: SchemaRef,
    pub top: Top,
}

impl Setup {
    pub fn of(query: &Query) -> Setup {
        Setup { required: Required::of(query), schema: output_schema(&query.output, |_| false), top: Top::of(query) }
    }
}

/// Compiles the filters, projections and constant rows of a plan.
pub(super) fn templates(query: &Query, settings: &Settings) -> Templates {
    let mut templates = Templates::default();
    for part in query.plans() {
        part.walk(&mut |plan| {
            if matches!(plan.node, Node::Scan(_) | Node::Filter { .. } | Node::Project { .. } | Node::Values(_)) {
                plan.expressions().into_iter().for_each(|expr| templates.add(expr, settings));
            }
        });
    }
    templates
}

/// The operators at the top of a plan that only gather, rename or limit the rows of its *body*, and so need no pipeline.
#[derive(Debug)]
pub(super) struct Top {
    operators: usize,
    /// The result's columns, with the ids that they have in the body.
    pub columns: Vec<Field>,
    pub limit: Option<u64>,
    /// Their ordinals in the table, if the body is a scan that reads them as they are stored.
    pub ordinals: Option<Vec<usize>>,
}

impl Top {
    fn of(query: &Query) -> Top {
        let (mut top, mut body) = (Top { operators: 0, columns: query.output.clone(), limit: None, ordinals: None }, &query.root);
        while let Some(input) = only_input(body).filter(|_| top.absorb(body)) {
            (top.operators, body) = (top.operators + 1, input);
        }
        if let Node::Scan(scan) = &body.node {
            let ordinal = |field: &Field| {
                let column = scan.columns.iter().find(|column| column.field.id == field.id)?;
                (column.field.ty == field.ty && column.ordinal != ROW_ADDRESS).then_some(column.ordinal as usize)
            };
            top.ordinals = top.columns.iter().map(ordinal).collect();
        }
        top
    }

    /// Takes over the work of an operator, if it can.
    fn absorb(&mut self, plan: &Plan) -> bool {
        match &plan.node {
            Node::Exchange { kind: ExchangeKind::Gather, .. } => {}
            Node::Limit { fetch: Some(fetch @ 1..), skip: 0, .. } => self.limit = Some(self.limit.unwrap_or(*fetch).min(*fetch)),
            Node::Project { exprs, .. } => {
                let source = |column: &Field| match exprs.iter().find(|(field, _)| field.id == column.id)? {
                    (_, Expr::Column(id, ty)) if *ty == column.ty => Some(*id),
                    _ => None,
                };
                let Some(ids) = self.columns.iter().map(source).collect::<Option<Vec<_>>>() else { return false };
                self.columns.iter_mut().zip(ids).for_each(|(column, id)| column.id = id);
            }
            _ => return false,
        }
        true
    }

    /// The plan below these operators.
    pub fn body<'q>(&self, query: &'q Query) -> &'q Plan {
        (0..self.operators).fold(&query.root, |plan, _| only_input(plan).unwrap_or(plan))
    }
}

fn only_input(plan: &Plan) -> Option<&Plan> {
    match &plan.node {
        Node::Exchange { input, .. } | Node::Limit { input, .. } | Node::Project { input, .. } => Some(input),
        _ => None,
    }
}
