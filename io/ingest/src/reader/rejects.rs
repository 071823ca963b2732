//! Collects the skipped records of a batch in bounded memory. A file is one slice however large it is, and all its records may be bad.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::Int64Type;
use stoa_exec::{Batch, KeptRows, MemoryBudget};

use crate::{Origin, RejectKind, Rejected, Result};

/// The size of the records that stay in memory, and of each group on disk.
const GROUP_BYTES: usize = 8 << 20;
const KINDS: [RejectKind; 3] = [RejectKind::Parser, RejectKind::Constraint, RejectKind::DuplicateKey];

/// The skipped records of a batch.
pub struct Rejects {
    first: Vec<Rejected>,
    group: Vec<Rejected>,
    bytes: usize,
    group_bytes: usize,
    spooled: SpooledRejects,
}

/// The records after those in [`crate::Report::rejected`], in a temporary file.
pub struct SpooledRejects {
    rows: KeptRows,
    count: u64,
}

/// The memory that a record takes.
pub(super) fn size(rejected: &Rejected) -> usize {
    size_of::<Rejected>() + rejected.bytes.len() + rejected.reason.len() + place(rejected).0.map_or(0, str::len)
}

/// The file, the partition, and the line or offset.
fn place(rejected: &Rejected) -> (Option<&str>, i32, Option<i64>) {
    match &rejected.origin {
        Origin::File { name, line } => (Some(name), 0, line.map(|line| line as i64)),
        Origin::Message { partition, offset } => (None, *partition, Some(*offset)),
    }
}

impl Rejects {
    /// An empty list that spools to the temporary space of a budget.
    #[must_use]
    pub fn new(memory: &MemoryBudget) -> Rejects {
        let spooled = SpooledRejects { rows: KeptRows::new(0, memory.space().cloned()), count: 0 };
        Rejects { first: vec![], group: vec![], bytes: 0, group_bytes: GROUP_BYTES.min(memory.limit() / 16), spooled }
    }

    /// Adds a record.
    ///
    /// # Errors
    /// If the temporary space is full.
    pub fn push(&mut self, rejected: Rejected) -> Result<()> {
        self.bytes += size(&rejected);
        self.group.push(rejected);
        if self.bytes >= self.group_bytes { self.end_group() } else { Ok(()) }
    }

    fn end_group(&mut self) -> Result<()> {
        let mut group = std::mem::take(&mut self.group);
        self.bytes = 0;
        // The decoder, the transform and the table each report their own records of a chunk.
        for slice in group.chunk_by_mut(|a, b| (place(a).0, place(a).1) == (place(b).0, place(b).1)) {
            slice.sort_by_key(|rejected| place(rejected).2);
        }
        if self.first.is_empty() {
            self.first = group;
        } else {
            self.spooled.rows.push(&encode(&group)?)?;
            self.spooled.count += group.len() as u64;
        }
        Ok(())
    }

    /// Takes the first records, and the rest.
    ///
    /// # Errors
    /// If the temporary space is full.
    pub fn finish(&mut self) -> Result<(Vec<Rejected>, SpooledRejects)> {
        self.end_group()?;
        Ok((std::mem::take(&mut self.first), std::mem::take(&mut self.spooled)))
    }
}

impl Default for SpooledRejects {
    fn default() -> SpooledRejects {
        SpooledRejects { rows: KeptRows::new(0, None), count: 0 }
    }
}

impl SpooledRejects {
    /// The number of records, including those that were taken.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Takes the next records.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn pop(&mut self) -> Result<Option<Vec<Rejected>>> {
        Ok(self.rows.pop()?.as_ref().map(decode))
    }
}

fn encode(group: &[Rejected]) -> stoa_exec::Result<RecordBatch> {
    let text = |of: fn(&Rejected) -> Option<&str>| Arc::new(group.iter().map(of).collect::<StringViewArray>()) as ArrayRef;
    let number = |of: fn(&Rejected) -> Option<i64>| Arc::new(group.iter().map(of).collect::<Int64Array>()) as ArrayRef;
    Ok(RecordBatch::try_from_iter([
        ("file", text(|rejected| place(rejected).0)),
        ("partition", number(|rejected| Some(place(rejected).1.into()))),
        ("position", number(|rejected| place(rejected).2)),
        ("kind", number(|rejected| KINDS.iter().position(|kind| *kind == rejected.kind).map(|at| at as i64))),
        ("column", text(|rejected| rejected.column.as_deref())),
        ("reason", text(|rejected| Some(rejected.reason.as_str()))),
        ("bytes", Arc::new(BinaryArray::from_iter_values(group.iter().map(|rejected| &rejected.bytes))) as ArrayRef),
    ])?)
}

fn decode(batch: &Batch) -> Vec<Rejected> {
    let record = |row: usize| {
        let is_valid = |at: usize| batch.columns[at].is_valid(row);
        let text = |at: usize| is_valid(at).then(|| batch.columns[at].as_string_view().value(row).to_owned());
        let number = |at: usize| batch.columns[at].as_primitive::<Int64Type>().value(row);
        let origin = match text(0) {
            Some(name) => Origin::File { name, line: is_valid(2).then(|| number(2) as u64) },
            None => Origin::Message { partition: number(1) as i32, offset: number(2) },
        };
        let bytes = batch.columns[6].as_binary::<i32>().value(row).to_vec();
        Rejected { origin, kind: KINDS[number(3) as usize], column: text(4), reason: text(5).unwrap_or_default(), bytes }
    };
    (0..batch.rows).map(record).collect()
}

#[cfg(test)]
mod tests {
    use stoa_exec::TemporarySpace;

    use super::*;

    #[test]
    fn spooled_records_come_back_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let mut rejects = Rejects::new(&MemoryBudget::with_disk(1 << 18, TemporarySpace::new(folder.path())));
        let record = |n: usize| Rejected {
            origin: match n % 3 {
                0 => Origin::Message { partition: 7, offset: n as i64 },
                other => Origin::File { name: format!("/data/file-{n}.csv"), line: (other == 1).then_some(n as u64) },
            },
            kind: KINDS[n / 3 % 3],
            column: n.is_multiple_of(2).then(|| "a".to_owned()),
            reason: format!("reason {}", n % 5),
            bytes: vec![n as u8; n % 40],
        };
        (0..1000).for_each(|n| rejects.push(record(n)).unwrap());
        let (mut all, mut spooled) = rejects.finish().unwrap();
        assert!(all.len() < 200 && spooled.count() == 1000 - all.len() as u64);
        while let Some(more) = spooled.pop().unwrap() {
            all.extend(more);
        }
        assert_eq!(all, Vec::from_iter((0..1000).map(record)));
    }
}
