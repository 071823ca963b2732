//! Writes the changes of one mirrored table, with the write plan of other pipelines.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{cast, interleave, take_record_batch};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use stoa_columnstore::{RowNames, RowSet, TableDef};
use stoa_exec::{QueryContext, row_bytes};
use stoa_ingest::internal::mirror::{ChangeRows, Changes, RowDecoder, SourceTable, TextRows};
use stoa_plan::ROW_ADDRESS;
use stoa_sql::OnDuplicate;

use super::{Attempt, tables};
use crate::session::pipelines::run::addresses;
use crate::session::pipelines::write::upsert;
use crate::write_plan::WritePlan;
use crate::writes::compile::compile_batches;
use crate::writes::host::SessionHost;
use crate::writes::target::{Target, check_same, table_batch};
use crate::{Error, Result, Transaction, conform};

/// The most rows whose omitted values are read at once.
const MAX_GAPS: usize = 16 << 10;

/// See the module. It is valid for one definition of the table.
pub(super) struct TableWriter {
    def: Arc<TableDef>,
    decoder: RowDecoder,
    /// `None` if the table has no key.
    plan: Option<WritePlan>,
    gap_limit: usize,
}

fn failed(error: ArrowError) -> Error {
    stoa_exec::Error::from(error).into()
}

/// Stored values in the types of decoded ones.
fn like(stored: &[ArrayRef], decoded: &RecordBatch) -> Result<Vec<ArrayRef>> {
    stored.iter().zip(decoded.columns()).map(|(stored, decoded)| cast(stored, decoded.data_type()).map_err(failed)).collect()
}

fn pick(rows: &RecordBatch, picked: impl IntoIterator<Item = usize>) -> Result<RecordBatch> {
    take_record_batch(rows, &UInt32Array::from_iter_values(picked.into_iter().map(|row| row as u32))).map_err(failed)
}

impl TableWriter {
    pub fn new(attempt: &Attempt<'_>, source: &SourceTable, def: Arc<TableDef>) -> Result<TableWriter> {
        let writes = &attempt.mirror.writes;
        let decoder = tables::decoder(writes, source, &def, attempt.mirror.settings.nulls_invalid)?;
        let compile = || compile_batches(writes.queries(), def.clone(), OnDuplicate::Replace, None, true);
        Ok(TableWriter { plan: (!source.key.is_empty()).then(compile).transpose()?, def, decoder, gap_limit: 1 })
    }

    pub fn def(&self) -> &Arc<TableDef> {
        &self.def
    }

    /// How many rows with omitted values fit a buffer, judging by the last ones.
    pub fn gap_limit(&self) -> usize {
        self.gap_limit
    }

    /// Rows of a copy, as the table stores them.
    pub fn decode(&self, rows: &TextRows, names: RowNames) -> Result<RecordBatch> {
        conform(&self.def, &self.decoder.decode(rows)?, names)
    }

    /// Returns the number of rows.
    pub fn delete_all(&self, attempt: &Attempt<'_>, transaction: &mut dyn Transaction) -> Result<u64> {
        check_same(transaction, &self.def)?;
        attempt.mirror.writes.delete_rows(&self.def, &[], transaction, attempt.cancel)
    }

    /// Writes and discards the changes. Returns false if one refers to a row that the table lacks.
    pub fn apply(&mut self, attempt: &Attempt<'_>, transaction: &mut dyn Transaction, changes: &mut ChangeRows) -> Result<bool> {
        check_same(transaction, &self.def)?;
        let (writes, def) = (&attempt.mirror.writes, &*self.def.clone());
        let ctx: QueryContext = writes.store().write_context(attempt.cancel);
        let mut memory = ctx.memory.reserve("changes of a mirror");
        memory.grow(2 * changes.bytes())?;
        let Changes { rows, deletes, gaps } = changes.take(&self.decoder)?;
        let Some(rows) = self.fill_gaps(attempt, transaction, rows, &gaps)? else { return Ok(false) };
        let Some(plan) = &self.plan else { return self.apply_without_key(attempt, transaction, &rows, &deletes) };
        let flags: ArrayRef = Arc::new(BooleanArray::from(deletes));
        let columns =
            def.columns.iter().map(|column| column.name.as_str()).chain(["$deletes"]).zip(rows.columns().iter().chain([&flags]));
        let rows = RecordBatch::try_from_iter(columns.map(|(name, values)| (name, values.clone()))).map_err(failed)?;
        // The rows of all tenants are the mirror's, so no row policy applies.
        let (host, target) = (SessionHost { writes, def, values: &[], ctx: &ctx }, Target { transaction, def, policies: None });
        upsert(&plan.program, &host, target, &mut std::iter::once(Ok(rows))).map(|_| true)
    }

    /// Takes the values that updates omit from the stored rows. `None` if one of those is missing.
    fn fill_gaps(
        &mut self,
        attempt: &Attempt<'_>,
        transaction: &dyn Transaction,
        rows: RecordBatch,
        gaps: &[(usize, usize, usize)],
    ) -> Result<Option<RecordBatch>> {
        if gaps.is_empty() {
            return Ok(Some(rows));
        }
        let mut keyed = Vec::from_iter(gaps.iter().map(|(.., keyed)| *keyed));
        keyed.sort_unstable();
        keyed.dedup();
        let mut found = transaction.duplicates(&self.def.name, &pick(&rows, keyed.iter().copied())?)?;
        if found.len() != keyed.len() {
            return Ok(None);
        }
        found.sort_unstable();
        let stored = like(&transaction.read(&self.def.name, &Vec::from_iter(found.iter().map(|(_, address)| *address)))?, &rows)?;
        let mut sources = HashMap::<usize, Vec<(usize, usize)>>::new();
        for &(row, ordinal, key) in gaps {
            let own = sources.entry(ordinal).or_insert_with(|| (0..rows.num_rows()).map(|row| (0, row)).collect());
            own[row] = (1, keyed.partition_point(|other| *other < key));
        }
        let mut columns = rows.columns().to_vec();
        for (ordinal, sources) in sources {
            columns[ordinal] = interleave(&[&*columns[ordinal], &*stored[ordinal]], &sources).map_err(failed)?;
        }
        let per_row = row_bytes(&table_batch(&self.def, stored)?) / keyed.len();
        self.gap_limit = (attempt.buffer_bytes() / per_row.max(1)).clamp(1, MAX_GAPS).min(4 * self.gap_limit);
        table_batch(&self.def, columns).map(Some)
    }

    /// Equal rows are interchangeable, so only the difference in their number is written. Deletions scan the table.
    fn apply_without_key(
        &self,
        attempt: &Attempt<'_>,
        transaction: &mut dyn Transaction,
        rows: &RecordBatch,
        deletes: &[bool],
    ) -> Result<bool> {
        let (def, rows) = (&*self.def, &conform(&self.def, rows, RowNames::default())?);
        if !deletes.contains(&true) {
            return transaction.insert(&def.name, rows).map(|_| true);
        }
        let fields = rows.columns().iter().map(|column| SortField::new(column.data_type().clone()));
        let converter = RowConverter::new(fields.collect()).map_err(failed)?;
        let (encoded, mut balances) = (converter.convert_columns(rows.columns()).map_err(failed)?, HashMap::<&[u8], i64>::new());
        for (row, deletes) in encoded.iter().zip(deletes) {
            *balances.entry(row.data()).or_default() += if *deletes { -1 } else { 1 };
        }
        let (needs_scan, mut deleted) = (balances.values().any(|balance| *balance < 0), RowSet::default());
        let mut settle = |row: &[u8], sign: i64| {
            balances.get_mut(row).filter(|balance| balance.signum() == sign).map(|balance| *balance -= sign).is_some()
        };
        if needs_scan {
            let ordinals = Vec::from_iter((0..def.columns.len() as u32).chain([ROW_ADDRESS]));
            attempt.mirror.writes.scan_state(def, &[], &ordinals, Some(&*transaction), attempt.cancel, &mut |stored| {
                let encoded = converter.convert_columns(&like(stored.columns(), rows)?).map_err(failed)?;
                let matches = encoded.iter().zip(addresses(&stored)?).filter(|(row, _)| settle(row.data(), -1));
                deleted.extend(matches.map(|(_, address)| *address));
                Ok(())
            })?;
            transaction.delete_set(&def.name, &deleted)?;
        }
        let inserted = pick(rows, (0..rows.num_rows()).filter(|row| settle(encoded.row(*row).data(), 1)))?;
        if inserted.num_rows() > 0 {
            transaction.insert(&def.name, &inserted)?;
        }
        Ok(balances.values().all(|balance| *balance == 0))
    }
}
