//! What an attempt on the calling thread needs of a plan, as far as that depends on neither data nor parameter values.

use arrow::datatypes::SchemaRef;
use stoa_plan::functions::{Function, MySqlFunction};
use stoa_plan::{Node, Phase, Plan, Query};

use crate::Settings;
use crate::expression::Templates;
use crate::operators::scan::FirstRows;
use crate::query::output_schema;
use crate::query::required::Required;
use crate::query::top::Top;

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
            // Only the scan knows whether an index finds these rows. Without one it soon declines.
            _ if FirstRows::of(plan).is_some_and(|first| first.rows as f64 <= MANY_ROWS) => Outlook::Small,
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
        let required = Required::of(query);
        Setup { top: Top::of(query, &required), required, schema: output_schema(&query.output, |_| false) }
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
