//! The hidden tables of a directory's pipelines. Writes look for mirrors among them, and must not visit all tables for that.

use std::sync::Arc;

use parking_lot::Mutex;
use stoa_columnstore::{Database, TableDef};

type Definitions = Arc<[Arc<TableDef>]>;

/// The last listing, with the version of the definitions from before it.
#[derive(Default)]
pub(super) struct PipelineTables(Mutex<Option<(u64, Definitions)>>);

impl PipelineTables {
    /// Those of all databases, under their stored names.
    pub fn current(&self, database: &Database) -> Definitions {
        let (mut cached, version) = (self.0.lock(), database.plan_versions().0);
        cached.take_if(|(listed, _)| *listed != version);
        let list = || {
            let all = database.tables().into_iter().map(|table| table.def.clone());
            (version, all.filter(|def| def.pipeline().is_some() && !def.is_temporary()).collect())
        };
        cached.get_or_insert_with(list).1.clone()
    }
}
