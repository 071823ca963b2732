//! Materialized views: an aggregation in [`stoa_plan::Phase::View`] reads the states of segments in place of their rows.
//!
//! ```text
//! groups = states, filtered and regrouped
//!        + rows that no state has: in memory, in segments without a state, or deleted after the snapshot
//!        - rows deleted after their state was built        (counts and exact sums)
//! ```
//! Groups that cannot be corrected by subtraction, or that a range filter cuts, are rescanned ([`region`]). Each term is an ordinary plan
//! ([`plans`]). All of them finish before a row leaves, so that any failure can fall back to the plain aggregation.

mod build;
mod plans;
mod reader;
mod region;
mod run;
mod segments;
mod shapes;
mod subtract;

use stoa_error::FailureKind;
use stoa_plan::{Aggregate, Field, Plan};

use crate::context::held::Rows;
use crate::context::profile::ViewSegments;
use crate::pipeline::Pipeline;
use crate::query::executor::{Executor, Scope};
use crate::{Error, Layout, Result};

pub use build::StateBuilder;
use reader::ViewReader;
use segments::Base;
pub use shapes::view_shape;

impl Executor<'_> {
    /// The pipeline over the groups of an aggregation that may use the states of a view. A group may come several times.
    pub fn view_aggregate(&self, plan: &Plan, aggregate: &Aggregate, view: u64, scope: &Scope) -> Result<Pipeline> {
        if let Some(Rows { batches, reservations, .. }) = self.view_groups(plan, view, scope)? {
            let mut layout = Layout::of(&aggregate.fields(), &[]);
            let keep = self.narrow(plan, &mut layout);
            let batches: Vec<_> = batches.iter().map(|batch| batch.columns_at(&keep)).collect();
            self.count(plan, &batches);
            return Ok(self.rows(Rows { layout, batches, reservations }, false));
        }
        let mut pipeline = self.aggregate(plan, aggregate, scope)?;
        // Operators above are compiled once for all partitions, so both paths must have the same layout.
        let fields: Vec<Field> = pipeline.layout.columns.iter().map(|column| column.field.clone()).collect();
        pipeline.layout = Layout::of(&fields, &[]);
        Ok(pipeline)
    }

    /// `None` if the plain aggregation has to run. That also reports the errors of the query and of its table.
    fn view_groups(&self, plan: &Plan, view: u64, scope: &Scope) -> Result<Option<Rows>> {
        let Some(base) = Base::of(self, plan, scope) else { return Ok(None) };
        // Reading states has a high fixed cost.
        let reader = if self.inline.is_some() { None } else { ViewReader::new(self, plan, &base, view) };
        match reader.map_or(Ok(None), |reader| reader.read(scope)) {
            Ok(Some((rows, segments))) => {
                self.recorder.view_segments(plan.id, segments);
                return Ok(Some(rows));
            }
            Ok(None) => {}
            Err(Error::Cancelled) => return Err(Error::Cancelled),
            // The message could show a value of a row that the query does not see.
            Err(error) if error.kind() == FailureKind::User => {
                self.recorder.note(plan.id, "states not used: an expression failed".into());
            }
            Err(error) => self.recorder.note(plan.id, format!("states not used: {error}")),
        }
        let scanned = base.segments().count() as u64;
        self.recorder.view_segments(plan.id, ViewSegments { from_states: 0, corrected: 0, scanned });
        Ok(None)
    }
}
