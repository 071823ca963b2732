//! Adds the key and the attributes of its message to each record, and puts tombstones among the records in the order of their offsets.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt32Array, new_null_array};
use arrow::compute::take;
use arrow::datatypes::SchemaRef;

use super::keys::Keys;
use super::{attributes, batch, positions, unknown_message};
use crate::format::{Locate, Misfit, RecordSink};
use crate::internal::{Attributes, StreamSpec};
use crate::{Origin, RejectKind, Rejected, Result};

/// Every record of a message gets a copy of its attributes. Records are passed on when these copies reach this size.
const COPIED_BYTES: usize = 1 << 20;

/// The position of a message, and the row of one of its records unless it is a tombstone.
type Entry = (usize, Option<u32>);

pub(super) struct Join<'a> {
    spec: &'a StreamSpec,
    partition: i32,
    attributes: &'a Attributes,
    keys: Option<Keys>,
    sink: &'a mut dyn RecordSink,
    /// The tombstones before this position were passed on.
    next: usize,
}

impl<'a> Join<'a> {
    pub fn new(
        spec: &'a StreamSpec,
        partition: i32,
        attributes: &'a Attributes,
        keys: Option<Keys>,
        sink: &'a mut dyn RecordSink,
    ) -> Self {
        Join { spec, partition, attributes, keys, sink, next: 0 }
    }

    /// Passes on the tombstones after the last record.
    pub fn finish(mut self, fields: &SchemaRef) -> Result<()> {
        let mut entries = vec![];
        self.add_tombstones(self.attributes.messages.len(), &mut entries);
        self.deliver(&entries, &RecordBatch::new_empty(fields.clone()), &[], &|_| Err(unknown_message()))
    }

    fn add_tombstones(&mut self, end: usize, entries: &mut Vec<Entry>) {
        // An envelope has turned them into records.
        if self.spec.tombstones_delete && !self.spec.is_debezium {
            entries.extend((self.next..end).filter(|at| self.attributes.messages[*at].is_tombstone).map(|at| (at, None)));
            self.next = end;
        }
    }

    fn deliver(&mut self, entries: &[Entry], fields: &RecordBatch, misfits: &[Misfit], locate: Locate<'_>) -> Result<()> {
        let (all, partition) = (self.attributes, self.partition);
        let locate = |(at, row): Entry| {
            let message = &all.messages[at];
            let key = || attributes::key(all, message).unwrap_or_default().to_vec();
            row.map_or_else(|| Ok((Origin::Message { partition, offset: message.offset }, key())), |row| locate(row as usize))
        };
        let (mut rest, malformed) = (entries, |at: &usize| self.keys.as_ref()?.malformed.get(at));
        while let Some(first) = rest.first() {
            let mut bytes = 0;
            let fits = |(at, _): &&Entry| {
                bytes += attributes::size(all, &all.messages[*at]);
                malformed(at).is_none() && bytes <= COPIED_BYTES
            };
            let (run, later) = rest.split_at(rest.iter().take_while(fits).count().max(1));
            rest = later;
            if let Some((column, reason)) = malformed(&first.0) {
                let ((origin, bytes), reason) = (locate(*first)?, format!("invalid message key: {reason}"));
                self.sink.reject(Rejected { origin, kind: RejectKind::Parser, column: column.clone(), reason, bytes })?;
            } else {
                let (joined, misfits) = self.joined(run, fields, misfits)?;
                self.sink.records(joined, misfits, &|row| locate(run[row]))?;
            }
        }
        Ok(())
    }

    fn joined(&self, entries: &[Entry], fields: &RecordBatch, misfits: &[Misfit]) -> Result<(RecordBatch, Vec<Misfit>)> {
        let (mut joined, messages) = (Joined::default(), Vec::from_iter(entries.iter().map(|(at, _)| *at)));
        joined.append(fields, misfits, &entries.iter().map(|(_, row)| *row).collect())?;
        let marks = if self.spec.is_debezium {
            joined.columns.pop()
        } else {
            let tombstones = entries.iter().map(|(_, row)| Some(row.is_none()));
            self.spec.tombstones_delete.then(|| Arc::new(tombstones.collect::<BooleanArray>()) as ArrayRef)
        };
        if let Some(keys) = &self.keys {
            joined.append(&keys.fields, &keys.misfits, &messages.iter().map(|at| keys.rows[*at]).collect())?;
        }
        let attributes =
            self.spec.attributes.iter().map(|own| attributes::column(own, self.partition, self.attributes, &messages));
        joined.columns.extend(attributes.chain(marks));
        joined.misfits.sort_by_key(|misfit| misfit.row);
        Ok((batch(joined.columns)?, joined.misfits))
    }
}

impl RecordSink for Join<'_> {
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        let mut entries = Vec::with_capacity(fields.num_rows());
        for (row, message) in (0..).zip(positions(self.attributes, fields.num_rows(), locate)?) {
            self.add_tombstones(message, &mut entries);
            entries.push((message, Some(row)));
        }
        self.deliver(&entries, &fields, &misfits, locate)
    }

    fn reject(&mut self, rejected: Rejected) -> Result<()> {
        self.sink.reject(rejected)
    }
}

#[derive(Default)]
struct Joined {
    columns: Vec<ArrayRef>,
    misfits: Vec<Misfit>,
}

impl Joined {
    /// Adds the fields of some rows, and NULL where there is no row.
    fn append(&mut self, fields: &RecordBatch, misfits: &[Misfit], rows: &UInt32Array) -> stoa_exec::Result<()> {
        for (row, source) in rows.iter().enumerate().filter_map(|(row, source)| Some((row, source? as usize))) {
            let own = misfits[misfits.partition_point(|misfit| misfit.row < source)..].iter();
            for Misfit { field, reason, .. } in own.take_while(|misfit| misfit.row == source) {
                self.misfits.push(Misfit { row, field: self.columns.len() + field, reason: reason.clone() });
            }
        }
        for values in fields.columns() {
            self.columns.push(if values.is_empty() {
                new_null_array(values.data_type(), rows.len())
            } else {
                take(values, rows, None)?
            });
        }
        Ok(())
    }
}
