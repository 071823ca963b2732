//! COPY and LOAD DATA on the leaves: each parses its share of the files and feeds a write operator.

use stoa_columnstore::{ColumnDef, TableDef};
use stoa_exec::CancelToken;
use stoa_files::Files;
use stoa_plan::names::TableName;
use stoa_plan::{ColumnId, Field, Node, Plan, Query, Scan, ScanColumn, ScanSource};
use stoa_sql::FileOptions;

use super::Load;
use crate::Result;
use crate::file_tables::{FileTables, is_data_error};
use crate::writes::Writes;
use crate::writes::leaf_write::LeafWrite;

/// The name of the files in the plan.
const INPUT: &str = "$files";

impl Load<'_> {
    /// The number of loaded rows. `None`: nothing has changed, and the session must read the files. It also does so after an error in
    /// the data, because only a reader that starts at the beginning knows the first bad line.
    pub(super) fn run_on_leaves(&self, writes: &Writes, options: FileOptions, cancel: &CancelToken) -> Result<Option<u64>> {
        let def = self.def;
        // Which columns are computed depends on the header of each file. Only for ids does NULL mean the same as no value.
        let computes = (0..def.columns.len()).filter_map(|ordinal| def.computed(ordinal)).any(|how| how.sequence().is_none());
        let needs_session =
            computes || self.of_client.is_some() || self.column_privileges.is_some() || self.options.skip_bad_rows > 0;
        if needs_session || !writes.store().loads_on_leaves(self.casts.dialect) || TableName::decode(&def.name).database.is_some()
        {
            return Ok(None);
        }
        let files = Files::for_load_with(self.paths.clone(), &self.options, self.target()?, self.casts);
        let files = FileTables::of_load(INPUT, files, options, &writes.names().file_access()?);
        let writes = &writes.scoped(|names| names.files = files.shared_by(writes.store(), &self.options.cancel));
        let Some(write) = LeafWrite::insert(writes, def, &scan(def)) else { return Ok(None) };
        match write.insert_all(writes, def, cancel) {
            Err(error) if is_data_error(&error) => {
                tracing::info!(%error, "leaves could not load the files: reading them on the coordinator");
                writes.cx().diagnostics.forget_generated_ids();
                Ok(None)
            }
            done => done,
        }
    }
}

/// Reads all columns of the table from the files.
fn scan(def: &TableDef) -> Query {
    let field = |(ordinal, column): (u32, &ColumnDef)| Field {
        id: ColumnId(ordinal),
        name: column.name.clone(),
        ty: column.logical_type(),
        nullable: true,
    };
    let output: Vec<Field> = (0..).zip(&def.columns).map(field).collect();
    let scan = Scan {
        table: INPUT.to_owned(),
        columns: (0..).zip(output.clone()).map(|(ordinal, field)| ScanColumn { ordinal, field }).collect(),
        filters: vec![],
        filter_columns: vec![],
        runtime_filters: vec![],
        reference: false,
        shard_key: vec![],
        revision: ScanSource::Coordinator.encode(),
    };
    Query { subplans: vec![], root: Plan::new(Node::Scan(scan)), output }
}
