//! Upserts of complete rows, for pipelines.

use std::sync::Arc;

use arrow::array::RecordBatch;
use stoa_columnstore::TableDef;
use stoa_exec::QueryContext;
use stoa_exec::write::UpsertCounts;
use stoa_plan::Query;
use stoa_plan::write::WriteKind;
use stoa_sql::OnDuplicate;

use super::Writes;
use super::compile::{SetList, check_assigned, compile_stream};
use super::host::SessionHost;
use super::target::Target;
use crate::Result;
use crate::write_plan::WritePlan;

/// The write plan of an upsert, of which only the sink runs.
pub(crate) struct OnKey {
    plan: WritePlan,
    pub set_list: Option<SetList>,
}

impl OnKey {
    /// `update` is the bound SET list of [`OnDuplicate::Update`], with the columns that it assigns.
    pub fn new(writes: &Writes, def: &Arc<TableDef>, action: OnDuplicate, update: Option<(Query, Vec<String>)>) -> Result<OnKey> {
        let set_list = update.map(|(bound, assigned)| -> Result<SetList> {
            check_assigned(def, &assigned)?;
            Ok(SetList::new(def, writes.queries().physical(bound)?, &assigned))
        });
        let set_list = set_list.transpose()?;
        Ok(OnKey { plan: compile_stream(writes.queries(), def.clone(), &[], action, set_list.clone())?, set_list })
    }

    pub fn kind(&self) -> WriteKind {
        self.plan.program.kinds().next().cloned().unwrap_or(WriteKind::Insert)
    }

    /// Upserts rows as they come. `written` receives those that it inserts or updates.
    pub fn run(
        &self,
        writes: &Writes,
        mut target: Target<'_>,
        ctx: &QueryContext,
        input: &mut dyn Iterator<Item = stoa_exec::Result<RecordBatch>>,
        written: &mut dyn FnMut(RecordBatch) -> Result<()>,
    ) -> Result<UpsertCounts> {
        let host = SessionHost { writes, def: target.def, values: &[], ctx };
        self.plan.program.upsert(0, &mut target, &host, input, written)
    }
}
