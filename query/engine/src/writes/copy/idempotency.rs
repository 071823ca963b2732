//! The idempotency keys of uploads: rows of one hidden table per database.
//!
//! A key commits with the rows of its upload, and the table's unique key decides between concurrent retries. Because the keys are a
//! table, replicas, splits and backups carry them together with those rows.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringViewArray, TimestampMicrosecondArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use stoa_columnstore::{BitmapIndex, ColumnDef, TableDef, TableKind, Ttl, UniqueKey};
use stoa_error::Cause;
use stoa_exec::CancelToken;
use stoa_plan::names::LocalName;

use super::KEY_RETENTION_DAYS;
use crate::authorization::identity::Identity;
use crate::context::upload::Uploaded;
use crate::ddl_locks::DdlGuard;
use crate::recycle_bin::wall_clock;
use crate::transaction::lock_waits::within;
use crate::writes::Writes;
use crate::writes::target::table_batch;
use crate::{Error, Result, Store, Transaction, existing};

const KEY: u32 = 0;
const USER: u32 = 1;
const TABLE: u32 = 2;
const DIGEST: usize = 3;
const ROWS: usize = 4;
const LOADED_AT: u32 = 5;

/// A key of the session's user for one table.
pub(super) struct IdempotencyKey {
    keys: Arc<TableDef>,
    key: String,
    user: String,
    table: String,
}

/// What is stored with a key.
#[derive(Default)]
pub(super) struct Receipt {
    /// Of the request's options and decompressed body.
    pub digest: String,
    pub rows: u64,
}

impl Receipt {
    /// The outcome of a later request with the same key.
    pub fn outcome(&self, digest: &str) -> Uploaded {
        if self.digest == digest { Uploaded::Duplicate(self.rows) } else { Uploaded::KeyReused }
    }
}

impl IdempotencyKey {
    /// Creates the table of keys if this is the first one of the database. That needs no privilege.
    pub fn new(writes: &Writes, table: &str, key: &str, cancel: &CancelToken) -> Result<IdempotencyKey> {
        let (store, name) = (writes.store(), LocalName::IngestKeys.encode());
        if store.table(&name).is_none() {
            create(store, &name, cancel)?;
        }
        let keys = writes.transactions().with_fresh_catalog(|| existing(store, &name))?;
        let user = Identity::of(store.deployment()).key();
        Ok(IdempotencyKey { keys, key: key.to_owned(), user, table: table.to_lowercase() })
    }

    /// The receipt of the upload that has committed with this key.
    pub fn committed(&self, writes: &Writes, cancel: &CancelToken) -> Result<Option<Receipt>> {
        within(writes.transactions(), &self.keys.name, cancel, &|transaction| self.find(transaction))
    }

    /// The same, as a transaction sees it.
    pub fn find(&self, transaction: &dyn Transaction) -> Result<Option<Receipt>> {
        let found = transaction.duplicates(&self.keys.name, &self.row(&Receipt::default())?)?;
        let Some((_, address)) = found.first() else { return Ok(None) };
        let receipt = decode(&transaction.read(&self.keys.name, &[*address])?);
        receipt.map(Some).ok_or_else(|| Error::Invalid("the stored idempotency key is malformed".into()))
    }

    pub fn insert(&self, transaction: &mut dyn Transaction, receipt: &Receipt) -> Result<()> {
        transaction.insert(&self.keys.name, &self.row(receipt)?).map(drop)
    }

    fn row(&self, receipt: &Receipt) -> Result<RecordBatch> {
        let text = |text: &String| Arc::new(StringViewArray::from_iter_values([text])) as ArrayRef;
        let mut columns = Vec::from([&self.key, &self.user, &self.table, &receipt.digest].map(text));
        columns.push(Arc::new(Int64Array::from(vec![receipt.rows.cast_signed()])));
        columns.push(Arc::new(TimestampMicrosecondArray::from(vec![wall_clock().cast_signed()])));
        table_batch(&self.keys, columns)
    }
}

fn decode(columns: &[ArrayRef]) -> Option<Receipt> {
    let digests = cast(columns.get(DIGEST)?, &DataType::Utf8View).ok()?;
    let rows = columns.get(ROWS)?.as_primitive_opt::<Int64Type>()?.iter().next()??;
    Some(Receipt { digest: digests.as_string_view().iter().next()??.to_owned(), rows: rows.cast_unsigned() })
}

fn create(store: &dyn Store, name: &str, cancel: &CancelToken) -> Result<()> {
    let deployment = store.deployment();
    if deployment.has_leaves() && !deployment.has_typed_ddl() {
        let what = "idempotency keys require feature level 2: upgrade and start all nodes (see SHOW CLUSTER NODES)";
        return Err(Error::Known(Cause::NotSupported, what.into()));
    }
    let leader = store.begin_ddl(cancel)?;
    let store = leader.as_deref().unwrap_or(store);
    let _exclusive = DdlGuard::acquire(store, &[name], cancel)?;
    if store.table(name).is_some() { Ok(()) } else { store.create_table(definition(name)?) }
}

fn definition(name: &str) -> Result<TableDef> {
    let columns = [
        ("idempotency_key", DataType::Utf8View, "VARCHAR"),
        ("user_name", DataType::Utf8View, "VARCHAR"),
        ("table_name", DataType::Utf8View, "VARCHAR"),
        ("digest", DataType::Utf8View, "VARCHAR"),
        ("loaded_rows", DataType::Int64, "BIGINT"),
        ("loaded_at", DataType::Timestamp(TimeUnit::Microsecond, None), "TIMESTAMP"),
    ];
    let column = |(name, ty, sql_type): (&str, DataType, &str)| ColumnDef {
        name: name.to_owned(),
        ty,
        nullable: false,
        bitmap_index: BitmapIndex::None,
        sql_type: sql_type.to_owned(),
    };
    let def = TableDef {
        name: name.to_owned(),
        columns: columns.map(column).into(),
        shard_key: vec![KEY],
        unique_keys: vec![UniqueKey { name: "PRIMARY".to_owned(), columns: vec![KEY, USER, TABLE] }],
        partitions: 1,
        ..TableDef::default()
    };
    let ttl = Ttl { column: LOADED_AT, count: KEY_RETENTION_DAYS, unit: "DAY".to_owned(), since: wall_clock(), ..Ttl::default() };
    Ok(def.with_kind(TableKind::IngestKeys).with_ttl(Some(ttl))?)
}
