//! Schema changes as they travel to the leader.

use stoa_columnstore::internal::{decode_proposed, encode_proposed};
use stoa_columnstore::{SchemaChange, TableVersion};
use stoa_engine::Result;
use stoa_rpc::internal::DdlChange;

pub(crate) fn encode_change(change: &SchemaChange) -> DdlChange {
    let pair = |table: &TableVersion| (table.name.clone(), table.version);
    match change {
        SchemaChange::Drop(table) => DdlChange::DropTable(pair(table)),
        SchemaChange::DropView(name) => DdlChange::DropView(name.clone()),
        SchemaChange::CreateView { name, sql } => DdlChange::CreateView(name.clone(), sql.clone()),
        SchemaChange::Alter { table, def } => DdlChange::Alter(pair(table), encode_proposed(def)),
        SchemaChange::Replace { table, staged, def } => DdlChange::Replace(pair(table), pair(staged), encode_proposed(def)),
    }
}

pub(super) fn decode_change(change: &DdlChange) -> Result<SchemaChange> {
    let version = |(name, version): &(String, u64)| TableVersion { name: name.clone(), version: *version };
    Ok(match change {
        DdlChange::DropTable(table) => SchemaChange::Drop(version(table)),
        DdlChange::DropView(name) => SchemaChange::DropView(name.clone()),
        DdlChange::CreateView(name, sql) => SchemaChange::CreateView { name: name.clone(), sql: sql.clone() },
        DdlChange::Alter(table, def) => SchemaChange::Alter { table: version(table), def: decode_proposed(def)? },
        DdlChange::Replace(table, staged, def) => {
            SchemaChange::Replace { table: version(table), staged: version(staged), def: decode_proposed(def)? }
        }
    })
}
