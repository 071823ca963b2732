//! Decides whether the write operator of a statement runs on the leaves, and plans it there.
//!
//! It stays in the session for point writes, reference tables and most sequence functions, and if the coordinator computes its input.

use std::cell::Cell;

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use stoa_columnstore::{Computed, TableDef, TableKind};
use stoa_error::{Cause, FailureKind};
use stoa_exec::write::{IdDemand, IdRange, RowProgram, WriteCounts, id_columns};
use stoa_exec::{CancelToken, QueryResult};
use stoa_plan::Query;
use stoa_plan::write::{
    DistributedWrite, IdRule, LeafOperator, RowRules, WriteKind, WriteStep, defer_nextval, is_point_write, leaf_input,
};
use stoa_sql::Insert;

use super::cast_errors::CastQuery;
use super::returning::{Returned, Returning};
use super::rules::{Rules, is_named};
use super::upsert::OnKey;
use super::write::{input, insert_kind, may_change};
use super::{Writes, numbers};
use crate::stored_values::needs_cast;
use crate::{Error, LeafBatch, Result, Rows, Transaction, WriteSession};

/// One input of a statement.
pub(crate) struct Input<'a> {
    pub kind: &'a WriteKind,
    pub query: &'a Query,
    /// The columns that an INSERT names or an UPDATE assigns.
    pub columns: &'a [String],
    /// The statement has a RETURNING clause.
    pub returning: bool,
}

impl Input<'_> {
    /// Whether the order of the rows has no effect. An insert stores them in that order unless the table has a sort key.
    fn ignores_order(&self, def: &TableDef) -> bool {
        match self.kind {
            WriteKind::Insert => !def.sort_key.is_empty() && id_columns(def).next().is_none() && !self.returning,
            WriteKind::Update { joined, .. } => *joined,
            WriteKind::Upsert(_) | WriteKind::Delete => false,
        }
    }

    fn id_rules(&self, writes: &Writes, def: &TableDef) -> Vec<IdRule> {
        let rule =
            |at: usize| if is_named(self.columns, &def.columns[at]) { numbers::rule(writes, def, at) } else { IdRule::Always };
        id_columns(def).filter(|_| matches!(self.kind, WriteKind::Insert | WriteKind::Upsert(_))).map(rule).collect()
    }
}

/// A write operator that runs on the leaves.
#[derive(Clone)]
pub(crate) struct LeafWrite {
    pub plan: DistributedWrite,
    /// The sequence of each column in [`LeafOperator::nextval`].
    sequences: Vec<String>,
}

impl LeafWrite {
    /// `None` if the operator must run in the session, which then also reports any planning error.
    pub fn plan(writes: &Writes, def: &TableDef, inputs: &[Input<'_>]) -> Option<LeafWrite> {
        let cluster = writes.store().cluster().filter(|_| !def.reference && def.kind() == TableKind::Table)?;
        if inputs.iter().all(|input| is_point_write(input.query)) || !cluster.writes_on_leaves() {
            return None;
        }
        let queries = inputs.iter().map(|input| leaf_input(input.query, input.ignores_order(def))).collect::<Option<_>>()?;
        let step = |input: &Input<'_>| {
            let rules = match input.kind {
                WriteKind::Delete => None,
                WriteKind::Update { .. } => rules(writes, def, input.query, None).ok()?,
                WriteKind::Insert | WriteKind::Upsert(_) => rules(writes, def, input.query, Some(input.columns)).ok()?,
            };
            Some(WriteStep { kind: input.kind.clone(), rules, assignments: None, ids: input.id_rules(writes, def) })
        };
        let operator = LeafOperator { steps: inputs.iter().map(step).collect::<Option<_>>()?, ..LeafOperator::default() };
        // A leaf cannot tell the rows that a MERGE deletes from the old versions of those that it updates.
        if !operator.only_deletes() && inputs.iter().any(|input| input.returning && *input.kind == WriteKind::Delete) {
            return None;
        }
        let in_place = inputs.iter().all(|input| match input.kind {
            WriteKind::Delete => true,
            WriteKind::Update { .. } => !may_change(def, input.columns, &def.shard_key),
            WriteKind::Insert | WriteKind::Upsert(_) => false,
        });
        let plan = DistributedWrite { table: def.name.clone(), operator, inputs: queries, in_place };
        Some(LeafWrite { plan, sequences: vec![] })
    }

    /// As [`LeafWrite::plan`], for an INSERT or upsert. Without a statement, the query has all columns.
    pub fn insert(
        writes: &Writes,
        def: &TableDef,
        query: &Query,
        statement: Option<&Insert>,
        on_key: Option<&OnKey>,
    ) -> Option<LeafWrite> {
        let (columns, returning) = statement.map_or((&[][..], false), |insert| (&insert.columns[..], insert.returning));
        let deferred = writes.store().cluster().and_then(|_| defer_nextval(query));
        let (query, calls) = deferred.as_ref().map_or((query, &[][..]), |(query, calls)| (query, &calls[..]));
        if !calls.iter().all(|(ordinal, _)| takes_nextval(def, query, *ordinal as usize)) {
            return None;
        }
        // Upserts and RETURNING follow the order of a file's rows, which the leaves keep only until they have assigned ids.
        let is_unordered = on_key.is_none() && !returning;
        let lifted = is_unordered.then(|| query.with_files_on_leaves(&|name| writes.names().files.is_shared(name))).flatten();
        let query = lifted.as_ref().unwrap_or(query);
        let mut write = LeafWrite::plan(writes, def, &[Input { kind: &insert_kind(on_key), query, columns, returning }])?;
        (write.plan.operator.nextval, write.sequences) = calls.iter().cloned().unzip();
        write.with_set_list(writes, def, on_key)
    }

    /// The operator for the complete rows of a pipeline's batch. An upsert has a step for each share, which keeps the shares in order.
    pub fn pipeline(writes: &Writes, def: &TableDef, on_key: Option<&OnKey>, shares: usize) -> Option<LeafWrite> {
        writes
            .store()
            .cluster()
            .filter(|cluster| !def.reference && def.kind() == TableKind::Table && cluster.writes_on_leaves())?;
        let on_key = on_key.filter(|_| !def.unique_keys.is_empty());
        let ids = id_columns(def).map(|ordinal| numbers::rule(writes, def, ordinal)).collect();
        let step = WriteStep { kind: insert_kind(on_key), rules: None, assignments: None, ids };
        let bulk = on_key.is_none();
        let operator = LeafOperator { steps: vec![step; if bulk { 1 } else { shares }], bulk, ..LeafOperator::default() };
        let plan = DistributedWrite { table: def.name.clone(), operator, inputs: vec![], in_place: false };
        LeafWrite { plan, sequences: vec![] }.with_set_list(writes, def, on_key)
    }

    fn with_set_list(mut self, writes: &Writes, def: &TableDef, on_key: Option<&OnKey>) -> Option<LeafWrite> {
        if let Some(on_key) = on_key
            && let Some(set_list) = on_key.set_list()
        {
            // A later input row could conflict with a row that has moved to another leaf. Only the session can pass assigned ids.
            if on_key.moves_rows || !on_key.assigned_ids.is_empty() || !RowProgram::supports(set_list) {
                return None;
            }
            let rules = rules(writes, def, set_list, None).ok()?;
            for step in &mut self.plan.operator.steps {
                step.assignments = Some((set_list.clone(), rules.clone()));
            }
        }
        Some(self)
    }

    /// Runs the operator of [`LeafWrite::pipeline`], as [`Transaction::ingest_on_leaves`] does.
    pub fn ingest(
        &self,
        writes: &Writes,
        transaction: &mut dyn Transaction,
        def: &TableDef,
        batch: LeafBatch<'_>,
        cancel: &CancelToken,
    ) -> Result<Option<WriteCounts>> {
        let ctx = writes.store().write_context(cancel);
        let mut host = Host::new(self, writes, def, Returned::new(None, writes, def, &ctx), cancel);
        transaction.ingest_on_leaves(batch, &mut host, cancel).inspect_err(|error| host.prepare_restart(error))
    }

    /// The same INSERT as the last statement of its transaction, which lets it write segments directly.
    pub fn in_bulk(mut self) -> LeafWrite {
        self.plan.operator.bulk = true;
        self
    }

    /// Runs an INSERT as the only input of a load. False: nothing has changed, and the session must push the rows.
    /// Sets `must_stream` if the load has failed, but a new one may succeed with rows from the session.
    pub fn load(self, writes: &Writes, rows: &mut dyn Rows, must_stream: &Cell<bool>, cancel: &CancelToken) -> Result<bool> {
        let (write, def, ctx) = (self.in_bulk(), rows.table().clone(), writes.store().write_context(cancel));
        let mut host = Host::new(&write, writes, &def, Returned::new(None, writes, &def, &ctx), cancel);
        let progress = writes.names().authorizer().visible_progress(&write.plan.inputs, &writes.cx().progress());
        let written = rows.write_on_leaves(&write.plan, &mut host, &writes.names().files.feeding_insert(), cancel, &progress);
        host.report_ids(false);
        written.inspect_err(|error| must_stream.set(host.must_stream(error)))
    }

    fn moves_joined_rows(&self) -> bool {
        !self.plan.in_place
            && self.plan.operator.steps.iter().any(|step| matches!(step.kind, WriteKind::Update { joined: true, .. }))
    }

    /// Runs it, and returns its counts and the result of RETURNING. `None`: nothing has changed, and the session must run the operator.
    /// `queries` are the inputs that yield new rows.
    pub fn run(
        mut self,
        writes: &Writes,
        transaction: &mut dyn Transaction,
        def: &TableDef,
        queries: &[&CastQuery],
        returning: Option<&Returning>,
        cancel: &CancelToken,
    ) -> Result<Option<(WriteCounts, Option<QueryResult>)>> {
        self.plan.operator.returned = returning.map(Returning::columns).unwrap_or_default();
        let ctx = writes.store().write_context(cancel);
        let mut host = Host::new(&self, writes, def, Returned::new(returning, writes, def, &ctx), cancel);
        if self.plan.operator.steps.iter().all(|step| step.kind == WriteKind::Insert) {
            transaction.see_files(&writes.names().files.feeding_insert());
        }
        let progress = writes.names().authorizer().visible_progress(&self.plan.inputs, &writes.cx().progress());
        let written = transaction.write_on_leaves(&self.plan, &mut host, cancel, &progress);
        transaction.see_files(&writes.names().files);
        let error = match written.inspect_err(|error| host.prepare_restart(error)) {
            Ok(None) => return Ok(None),
            Ok(Some(counts)) => {
                host.report_ids(self.plan.operator.steps.iter().any(|step| matches!(step.kind, WriteKind::Upsert(_))));
                return Ok(Some((counts, host.returned.finish()?)));
            }
            Err(error) if host.must_stream(&error) => {
                transaction.undo();
                return Ok(None);
            }
            Err(error) if may_be_failed_cast(&error) => error,
            // The cause may be a join that gave one row several shard keys, which no single partition can see.
            Err(error) if error.kind() == FailureKind::DuplicateKey && self.moves_joined_rows() => {
                transaction.undo();
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        transaction.undo();
        if self.plan.operator.steps.iter().any(|step| step.assignments.is_some()) {
            // Only the session can find the column of a SET list that a value does not fit.
            writes.cx().diagnostics.forget_generated_ids();
            return Ok(None);
        }
        let run = input(writes, transaction, cancel);
        Err(queries.iter().fold(error, |error, query| query.explain_error(error, writes, def, &run)))
    }
}

/// Serves one run of an operator.
struct Host<'a> {
    write: &'a LeafWrite,
    writes: &'a Writes,
    def: &'a TableDef,
    cancel: &'a CancelToken,
    returned: Returned<'a>,
    /// Of the first auto-increment column, once its values are allocated.
    ids: Option<(IdDemand, IdRange)>,
    has_allocated: bool,
    upserted: Vec<i64>,
}

impl<'a> Host<'a> {
    fn new(write: &'a LeafWrite, writes: &'a Writes, def: &'a TableDef, returned: Returned<'a>, cancel: &'a CancelToken) -> Self {
        Host { write, writes, def, cancel, returned, ids: None, has_allocated: false, upserted: vec![] }
    }

    /// Rows that wait for their ids need temporary space, whereas the session streams them.
    fn must_stream(&self, error: &Error) -> bool {
        let operator = &self.write.plan.operator;
        error.kind() == FailureKind::Memory && operator.bulk && operator.needs_ids() && !self.has_allocated
    }

    /// The conflict may be a generated id that is in use.
    fn prepare_restart(&self, error: &Error) {
        if error.cause() == Cause::RowChanged {
            let allocated = self.writes.cx().diagnostics.current().allocated.clone();
            for (ordinal, _) in allocated {
                numbers::discard(self.writes, self.def, ordinal);
            }
        }
    }

    /// Sets the insert id. Values that an upsert generated but did not write do not count.
    fn report_ids(&self, is_upsert: bool) {
        let Some((demand, range)) = self.ids else { return };
        let mut diagnostics = self.writes.cx().diagnostics.current();
        diagnostics.explicit_id = demand.largest;
        if is_upsert {
            let id = range.insert_id(self.upserted.iter().copied());
            diagnostics.generated = Vec::from_iter(id.filter(|id| range.contains(*id)).map(|id| id..=id));
            diagnostics.explicit_id = id;
        }
    }
}

impl WriteSession for Host<'_> {
    fn allocate_ids(&mut self, demands: &[IdDemand]) -> Result<Vec<IdRange>> {
        self.writes.cx().diagnostics.forget_generated_ids();
        self.has_allocated = true;
        let (mut ranges, mut called) = (vec![], vec![]);
        // The query's calls come first, as they do in the session.
        let calls = self.write.plan.operator.nextval.iter().zip(&self.write.sequences);
        for ((ordinal, sequence), demand) in calls.zip(demands.iter().skip(id_columns(self.def).count())) {
            let ty = &self.def.columns[*ordinal as usize].ty;
            called.push(numbers::next_values(self.writes, sequence, ty, demand.missing, self.cancel)?);
        }
        for (ordinal, demand) in id_columns(self.def).zip(demands) {
            let range = numbers::allocate(self.writes, self.def, ordinal, *demand, self.cancel)?;
            self.ids.get_or_insert((*demand, range));
            ranges.push(range);
        }
        Ok([ranges, called].concat())
    }

    fn note_upserted_ids(&mut self, ids: Vec<i64>) {
        self.upserted = ids;
    }

    fn take_returned(&mut self, rows: &RecordBatch) -> Result<()> {
        self.returned.push_projected(rows)
    }
}

/// Whether a column stores the result of `nextval` unchanged, and has no sequence of its own that must pass it.
fn takes_nextval(def: &TableDef, query: &Query, ordinal: usize) -> bool {
    let given = query.output[ordinal].ty.to_arrow();
    def.columns.get(ordinal).is_some_and(|column| column.ty.is_integer() && (given == column.ty || given == DataType::Int64))
        && matches!(def.computed(ordinal), None | Some(Computed::Default(_)))
}

fn may_be_failed_cast(error: &Error) -> bool {
    let is_explained = matches!(error.cause(), Cause::FailedCheck | Cause::NullValue | Cause::TooLong | Cause::DivisionByZero);
    error.kind() == FailureKind::User && !is_explained
}

/// Only the session can complete the rows.
pub(crate) struct NeedsSession;

/// The rules for the rows of a query. `named` has the columns of an INSERT.
fn rules(
    writes: &Writes,
    def: &TableDef,
    query: &Query,
    named: Option<&[String]>,
) -> std::result::Result<Option<RowRules>, NeedsSession> {
    let types: Vec<DataType> = query.output.iter().skip(usize::from(named.is_none())).map(|field| field.ty.to_arrow()).collect();
    if types.len() != def.columns.len() || def.columns.iter().zip(&types).any(|(column, ty)| needs_cast(column, ty)) {
        return Err(NeedsSession);
    }
    Rules::of(def).map_or(Ok(None), |rules| rules.for_leaves(writes, &types, named))
}
