//! Records that delete a row. They leave their chunk before the rules of the table apply, get only their primary key, and return to their
//! places among the other rows.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::interleave;
use arrow::datatypes::SchemaRef;
use stoa_exec::write::internal::change_shape;
use stoa_exec::{Error, Result};

use super::frame::Frame;
use super::{BadField, BadRecord, Condition, Transform, Transformed, malformed};
use crate::RejectKind;
use crate::internal::Task;
use crate::stream::is_metadata;

pub(super) struct Deletions {
    condition: Option<Condition>,
    /// The ordinals of the primary key.
    key: Vec<usize>,
    /// For each slot, whether the key depends on it.
    key_slots: Vec<bool>,
    schema: SchemaRef,
}

impl Transform {
    /// For each slot, whether a deletion needs it. Empty if no record deletes.
    pub fn key_slots(&self) -> &[bool] {
        self.deletions.as_ref().map_or(&[], |deletions| &deletions.key_slots)
    }

    /// The number of deletions among its rows.
    pub fn count_deletions(&self, rows: &RecordBatch) -> u64 {
        rows.columns().get(self.columns.len()).map_or(0, |deletes| deletes.as_boolean().true_count() as u64)
    }
}

impl Deletions {
    /// Refuses a pipeline whose deletions lack a value that it needs.
    pub fn new(transform: &Transform, task: &Task) -> Result<Deletions> {
        let (def, stream) = (&transform.def, &task.stream);
        let key = Vec::from_iter(def.unique_keys.first().ok_or_else(malformed)?.columns.iter().map(|at| *at as usize));
        let key_slots = transform.dependencies(key.iter().map(|ordinal| transform.columns[*ordinal]));
        // The slot after the inputs is the name of the file.
        if !key_slots[..=transform.inputs].contains(&true) {
            return Err(Error::User(format!("a pipeline that deletes rows must load the primary key of table '{}'", def.name)));
        }
        for (slot, field) in task.format.fields.iter().enumerate().filter(|_| stream.marks_deletions()) {
            let (reader, hint) = match &transform.filter {
                _ if key_slots[slot] => ("the primary key", "use KAFKA KEY or pipeline_message_key()"),
                Some(filter) if filter.reads[slot] => ("WHERE", "use DELETE WHEN to keep rows out of the table"),
                _ => continue,
            };
            let (record, hint) = if !stream.is_debezium {
                ("tombstone", hint)
            } else if is_metadata(field) && stream.tombstones_delete && field.default.is_none() {
                ("tombstone", "give the field a DEFAULT, or add ON TOMBSTONE IGNORE")
            } else if is_metadata(field) || key_slots[slot] {
                continue;
            } else {
                ("delete event", hint)
            };
            return Err(Error::User(format!("{reader} depends on field '{}', which a {record} lacks: {hint}", field.name)));
        }
        let condition = stream.delete_when.map(|slot| transform.condition(slot));
        Ok(Deletions { condition, key, key_slots, schema: change_shape(def).schema() })
    }

    /// Takes the records that the decoder has marked, and those that satisfy DELETE WHEN.
    pub fn split_off(
        &self,
        transform: &Transform,
        frame: &mut Frame,
        fields: &RecordBatch,
        bad: &[BadField],
    ) -> Result<Vec<Frame>> {
        let mut deleting = vec![];
        if let Some(marks) = fields.columns().get(transform.inputs).map(AsArray::as_boolean) {
            let mask = frame.records.iter().map(|record| Some(marks.value(*record))).collect();
            deleting.push(frame.split_off(&mask)?);
        }
        if let Some(condition) = &self.condition {
            let mask = transform.test(condition, frame, bad)?;
            deleting.push(frame.split_off(&mask)?);
        }
        Ok(deleting)
    }

    /// Combines complete rows and deleting records in the order of the records.
    pub fn merge(&self, transform: &Transform, upserts: Frame, mut frames: Vec<Frame>, bad: &[BadField]) -> Result<Transformed> {
        frames.iter_mut().try_for_each(|frame| self.complete_key(transform, frame, bad))?;
        frames.insert(0, upserts);
        let places = frames.iter().enumerate().flat_map(|(at, frame)| (0..frame.records.len()).map(move |row| (at, row)));
        let (mut places, record) = (Vec::from_iter(places), |(at, row): &(usize, usize)| frames[*at].records[*row]);
        places.sort_by_key(record);
        let mut columns: Vec<ArrayRef> = vec![];
        for (ordinal, slot) in transform.columns.iter().enumerate() {
            let parts = Vec::from_iter(frames.iter().enumerate().map(|(at, frame)| {
                if !frame.records.is_empty() && (at == 0 || self.key.contains(&ordinal)) {
                    frame.slot(*slot)
                } else {
                    new_null_array(self.schema.field(ordinal).data_type(), frame.records.len())
                }
            }));
            columns.push(match parts.iter().find(|part| part.len() == places.len()) {
                Some(only) => only.clone(),
                None => interleave(&Vec::from_iter(parts.iter().map(AsRef::as_ref)), &places)?,
            });
        }
        columns.push(Arc::new(places.iter().map(|(at, _)| Some(*at > 0)).collect::<BooleanArray>()));
        Ok(Transformed {
            rows: transform.batch(self.schema.clone(), columns)?,
            records: places.iter().map(record).collect(),
            bad: frames.into_iter().flat_map(|frame| frame.bad).collect(),
        })
    }

    fn complete_key(&self, transform: &Transform, frame: &mut Frame, bad: &[BadField]) -> Result<()> {
        transform.complete(frame, &self.key_slots, bad, &mut |_, ids| Ok(ids))?;
        // An auto-increment column has passed with NULL.
        for ordinal in &self.key {
            let values = frame.slot(transform.columns[*ordinal]);
            let bad = (0..values.len()).filter(|row| values.is_null(*row)).map(|row| BadRecord {
                record: frame.records[row],
                kind: RejectKind::Constraint,
                column: Some(transform.def.columns[*ordinal].name.clone()),
                reason: "NULL in the primary key of a deleting record".to_owned(),
            });
            frame.reject(bad.collect())?;
        }
        Ok(())
    }
}
