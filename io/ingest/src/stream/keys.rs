//! KAFKA KEY: the decoded keys of a chunk of messages.

use std::collections::HashMap;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;

use super::{MessageDecoder, key_messages, position_of, positions};
use crate::format::{Locate, Misfit, RecordSink};
use crate::internal::Attributes;
use crate::{Rejected, Result};

pub(super) struct Keys {
    pub fields: RecordBatch,
    /// In row order.
    pub misfits: Vec<Misfit>,
    /// The row of each message; `None` if its key is NULL or empty.
    pub rows: Vec<Option<u32>>,
    /// The column and the reason for each message whose key cannot be decoded.
    pub malformed: HashMap<usize, (Option<String>, String)>,
}

impl Keys {
    pub fn decode(decoder: &MessageDecoder, partition: i32, attributes: &Attributes) -> Result<Keys> {
        let (schema, rows) = (decoder.decoder.schema(), vec![None; attributes.messages.len()]);
        let keys = Keys { fields: RecordBatch::new_empty(schema.clone()), misfits: vec![], rows, malformed: HashMap::new() };
        let mut sink = Collector { attributes, keys, batches: vec![], count: 0 };
        decoder.read(&key_messages(partition, attributes, |_| true), &mut sink)?;
        Ok(Keys { fields: concat_batches(schema, &sink.batches).map_err(stoa_exec::Error::from)?, ..sink.keys })
    }
}

struct Collector<'a> {
    attributes: &'a Attributes,
    keys: Keys,
    batches: Vec<RecordBatch>,
    count: usize,
}

impl RecordSink for Collector<'_> {
    fn records(&mut self, fields: RecordBatch, misfits: Vec<Misfit>, locate: Locate<'_>) -> Result<()> {
        self.keys.misfits.extend(misfits.into_iter().map(|misfit| Misfit { row: self.count + misfit.row, ..misfit }));
        for message in positions(self.attributes, fields.num_rows(), locate)? {
            if self.keys.rows[message].replace(self.count as u32).is_some() {
                self.keys.malformed.insert(message, (None, "it has more than one record".to_owned()));
            }
            self.count += 1;
        }
        self.batches.push(fields);
        Ok(())
    }

    fn reject(&mut self, Rejected { origin, column, reason, .. }: Rejected) -> Result<()> {
        self.keys.malformed.insert(position_of(self.attributes, &origin)?, (column, reason));
        Ok(())
    }
}
