//! Result metadata for MySQL connections. It is computed when a query is bound, and cached with the plan.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use arrow::datatypes::{Schema, SchemaRef};
use stoa_exec::{CancelToken, Progress};
use stoa_plan::Query;
use stoa_sql::ResultColumn;

use super::Queries;
use crate::consumer::Out;
use crate::information_schema::describe_result;
use crate::plan_cache::ResultMetadata;
use crate::{Outcome, Result};

impl Queries {
    pub(crate) fn result_metadata(&self, columns: &[ResultColumn]) -> ResultMetadata {
        ResultMetadata { entries: describe_result(self.store(), columns), schema: OnceLock::new() }
    }

    /// The schema of a plan's result, as the session's client gets it.
    pub(crate) fn client_schema<'s>(&self, schema: &'s SchemaRef, metadata: &'s ResultMetadata) -> Cow<'s, SchemaRef> {
        if self.cx().client.connection.is_none() || metadata.entries.len() != schema.fields().len() {
            return Cow::Borrowed(schema);
        }
        let describe = || {
            let fields = schema.fields().iter().zip(&metadata.entries).map(|(field, entry)| {
                let mut field = field.as_ref().clone();
                field.metadata_mut().extend([entry.clone()]);
                field
            });
            Arc::new(Schema::new(fields.collect::<Vec<_>>()))
        };
        // A column becomes nullable if the executor finds a NULL in it.
        let cached = metadata.schema.get_or_init(describe);
        let is_same = cached.fields().iter().zip(schema.fields()).all(|(old, new)| old.is_nullable() == new.is_nullable());
        if is_same { Cow::Borrowed(cached) } else { Cow::Owned(describe()) }
    }

    /// As [`Session::rows`], with metadata.
    pub(super) fn described_rows(
        &self,
        plan: &Query,
        metadata: &ResultMetadata,
        cancel: &CancelToken,
        progress: &Progress,
        out: &mut Out<'_>,
    ) -> Result<()> {
        if self.cx().client.connection.is_none() {
            return self.rows(plan, cancel, progress, out);
        }
        let mut send = |mut outcome: Outcome| {
            if let Outcome::Rows { schema, .. } = &mut outcome {
                let described = self.client_schema(schema, metadata).into_owned();
                *schema = described;
            }
            out.send(outcome)
        };
        self.rows(plan, cancel, progress, &mut Out::new(&mut send))
    }
}
