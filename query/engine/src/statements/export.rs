//! The result edge under `native_types`. Without the setting, the binder has already converted results, except the instants of a file.

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use stoa_sql::Zone;

use crate::context::Context;
use crate::{Error, Outcome, Result};

/// The conversion of one result.
#[derive(Clone, Copy)]
pub(crate) enum Export {
    Unchanged,
    Arrow(Zone),
    MySql(Zone),
    /// In UTC, since other offsets make a column of a text file TEXT.
    Instants,
}

impl Export {
    fn batch(self, batch: RecordBatch) -> Result<RecordBatch> {
        let exported = match self {
            Export::Unchanged => Ok(batch),
            Export::Arrow(zone) => stoa_files::export(&batch, zone),
            Export::MySql(zone) => stoa_files::export_for_mysql(&batch, zone),
            Export::Instants => stoa_files::internal::export_instants(&batch, Zone::UTC),
        };
        Ok(exported.map_err(stoa_exec::Error::from)?)
    }

    pub fn batches(self, batches: Vec<RecordBatch>) -> Result<Vec<RecordBatch>> {
        batches.into_iter().map(|batch| self.batch(batch)).collect()
    }

    pub fn schema(self, schema: SchemaRef) -> Result<SchemaRef> {
        if matches!(self, Export::Unchanged) { Ok(schema) } else { Ok(self.batch(RecordBatch::new_empty(schema))?.schema()) }
    }
}

impl Context {
    /// The conversion of a result for a file.
    pub(crate) fn file_export(&self, schema: &Schema) -> Export {
        match self.client_export(schema) {
            _ if !self.variables.native_types() => Export::Instants,
            Export::MySql(zone) => Export::Arrow(zone),
            export => export,
        }
    }

    /// The conversion of a result for the session's client.
    pub(crate) fn client_export(&self, schema: &Schema) -> Export {
        let is_needed = schema.fields().iter().any(|field| stoa_files::needs_export(field)) && self.variables.native_types();
        match self.client.connection {
            _ if !is_needed => Export::Unchanged,
            Some(_) => Export::MySql(self.variables.zone()),
            None => Export::Arrow(self.variables.zone()),
        }
    }

    /// A consumer that converts results for the client before `each` gets them.
    pub(crate) fn exporting<E: From<Error>>(
        &self,
        mut each: impl FnMut(Outcome) -> std::result::Result<(), E>,
    ) -> impl FnMut(Outcome) -> std::result::Result<(), E> {
        let mut export = Export::Unchanged;
        move |outcome| {
            each(match outcome {
                Outcome::Rows { schema, batches } => {
                    export = self.client_export(&schema);
                    Outcome::Rows { schema: export.schema(schema)?, batches: export.batches(batches)? }
                }
                Outcome::More(batches) => Outcome::More(export.batches(batches)?),
                other => other,
            })
        }
    }
}
