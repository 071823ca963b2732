//! The rows of a VALUES list.

use stoa_functions::budget::{self, Mark};
use stoa_plan::{Expr, Plan, Values};

use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, own_bytes};
use crate::context::held::Rows;
use crate::context::profile::LocalCounts;
use crate::pipeline::Pipeline;
use crate::query::executor::Executor;
use crate::{Batch, Bounds, Error, Layout, Result};

/// An array of one value has a large overhead, so they are merged after this many rows.
const MERGED_ROWS: usize = 1024;

impl Executor<'_> {
    /// Evaluates the list row by row, which is the order in which sequences advance.
    pub(super) fn values(&self, plan: &Plan, values: &Values) -> Result<Pipeline> {
        self.spend_rows(values.rows.len())?;
        let (empty, one) = (Layout::default(), Batch { columns: vec![], rows: 1 });
        let _budget = self.budget().enter();
        let _mark = Mark::here();
        let mut cells = vec![vec![]; values.fields.len()];
        for (at, row) in values.rows.iter().enumerate() {
            for (i, field) in values.fields.iter().enumerate() {
                let expr = row.get(i).ok_or_else(|| Error::Internal("a row of VALUES is too short".into()))?;
                let cell = canonical(&self.compile(expr, &empty)?.evaluate(&one)?, field.ty)?;
                if !matches!(expr, Expr::Literal(_)) {
                    budget::reserve(own_bytes(&cell))?;
                }
                cells[i].push(cell);
                if at % MERGED_ROWS == MERGED_ROWS - 1 {
                    let single = cells[i].split_off(at / MERGED_ROWS);
                    cells[i].push(concat_arrays(&single, field.ty)?);
                }
            }
        }
        let columns = cells.iter().zip(&values.fields).map(|(cells, field)| concat_arrays(cells, field.ty));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let layout = Layout::of(&values.fields, &columns.iter().map(|column| Bounds::of([column])).collect::<Vec<_>>());
        let batches = vec![Batch { columns, rows: values.rows.len() }.into()];
        self.recorder.add(plan.id, &LocalCounts { rows: values.rows.len() as u64, batches: 1, nanos: 0 });
        Ok(self.rows(Rows { layout, batches, reservations: vec![] }, true))
    }
}
