//! The promotion of one of two replicas that differ. The test acts as the failed master and as the leader.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{Int64Array, RecordBatch};
use arrow::datatypes::DataType;
use stoa_columnstore::{BitmapIndex, ColumnDef, Database, Options, RowNames, TableDef};
use stoa_exec::Settings;
use stoa_rpc::leaf::{Change, LeafService};
use stoa_rpc::replication::{CopyOrder, FedState, Orders, Record, RoleOrder};
use stoa_testing::{satisfies, wait_until};

use crate::leaves::Leaves;

/// A log with a table, a segment that needs several messages, and some small commits.
fn master_log(folder: &Path) -> Arc<Database> {
    let log = Database::open(folder, Options { default_partitions: 1, flush_age: Duration::MAX, ..Options::default() }).unwrap();
    let (name, ty, sql_type) = ("a".to_owned(), DataType::Int64, "BIGINT".to_owned());
    let column = ColumnDef { name, ty, nullable: false, bitmap_index: BitmapIndex::None, sql_type };
    log.create_table(TableDef { name: "t".into(), columns: vec![column], ..TableDef::default() }).unwrap();
    let rows = |count: i64| {
        let values = (0..count).map(|row| (row * row).wrapping_mul(0x5851_F42D_4C95_7F2D));
        RecordBatch::try_new(log.table("t").unwrap().def.schema(), vec![Arc::new(Int64Array::from_iter_values(values))]).unwrap()
    };
    let mut writer = log.writer("t").unwrap();
    writer.push(&rows(600_000)).unwrap();
    writer.finish().unwrap();
    for _ in 0..3 {
        let mut transaction = log.begin();
        transaction.insert("t", &rows(1), RowNames::default()).unwrap();
        transaction.commit().unwrap();
    }
    log
}

fn orders(term: u64, role: RoleOrder) -> Arc<Orders> {
    let copy = CopyOrder { database: "d".into(), ordinal: 0, term, role, asynchronous: false };
    Arc::new(Orders { version: 1000 + term, copies: vec![copy], ..Orders::default() })
}

#[test]
fn a_promoted_replica_fetches_what_only_others_received() {
    let folder = tempfile::tempdir().unwrap();
    let leaves = Leaves::start(folder.path(), 3, 1, &Settings::default(), &Options::default());
    let log = master_log(&folder.path().join("master"));
    let records = log.records_after(0, usize::MAX).unwrap().unwrap();
    let mut old_feeds = Vec::new();
    for ((_, leaf), received) in leaves.nodes.iter().zip([1, 3, records.len()]) {
        leaf.change(Change::CreatePartitions { database: "d".into(), ordinals: vec![] }).unwrap();
        leaf.heartbeat(&orders(1, RoleOrder::Replica)).unwrap();
        let (copy, _) = leaf.feed("d", 0, 1).unwrap();
        for record in &records[..received] {
            record.files().iter().for_each(|file| copy.file(&file.name, std::fs::read(&file.path).unwrap(), true).unwrap());
            copy.write(vec![Record { lsn: record.lsn, term: record.term, body: record.body.to_vec(), more: false }]).unwrap();
        }
        old_feeds.push(copy);
    }
    let in_sync = leaves.nodes[1..].iter().map(|(address, _)| address.clone()).collect();
    let promotion = orders(2, RoleOrder::Master { in_sync, feed: vec![] });
    let master = wait_until("both replicas are in sync", || {
        let report = leaves.nodes[0].1.heartbeat(&promotion).unwrap();
        let copy = report.copies.into_iter().find(|copy| copy.database == "d" && copy.ordinal == 0).unwrap();
        satisfies(Box::new(copy), |copy| copy.fed.iter().filter(|fed| fed.state == FedState::InSync).count() == 2)
    });
    assert!(master.position.lsn > log.position().lsn, "{master:?}");
    assert!(master.fed.iter().all(|fed| fed.copied == (0, 0)), "a replica was replaced: {master:?}");
    assert!(old_feeds.iter().all(|copy| copy.write(vec![]).is_err()), "the old master is not fenced");
    leaves.nodes[0].1.heartbeat(&orders(3, RoleOrder::Replica)).unwrap();
}
