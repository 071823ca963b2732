//! Decides whether the write operator of a statement runs on the leaves, and plans it there.
//!
//! It stays in the session for point writes, reference tables, RETURNING and sequences, and if the coordinator computes its input.

use arrow::datatypes::DataType;
use stoa_columnstore::{TableDef, TableKind};
use stoa_error::{Cause, FailureKind};
use stoa_exec::CancelToken;
use stoa_exec::write::{RowProgram, WriteCounts};
use stoa_plan::Query;
use stoa_plan::write::{DistributedWrite, LeafOperator, RowRules, WriteKind, WriteStep, is_point_write, leaf_input};

use super::Session;
use super::cast_errors::CastQuery;
use super::rules::Rules;
use super::upsert::OnKey;
use super::write::{input, insert_kind, may_change};
use crate::stored_values::needs_cast;
use crate::{Error, Result, Transaction};

/// One input of a statement.
pub(super) struct Input<'a> {
    pub kind: &'a WriteKind,
    pub query: &'a Query,
    /// The columns that an INSERT names or an UPDATE assigns.
    pub columns: &'a [String],
}

/// A write operator that runs on the leaves.
pub(super) struct LeafWrite(pub DistributedWrite);

impl LeafWrite {
    /// `None` if the operator must run in the session, which then also reports any planning error.
    pub fn plan(session: &Session, def: &TableDef, inputs: &[Input<'_>]) -> Option<LeafWrite> {
        let cluster = session.store.cluster().filter(|_| !def.reference && def.kind() == TableKind::Table)?;
        if inputs.iter().all(|input| is_point_write(input.query)) || !cluster.writes_on_leaves() {
            return None;
        }
        let queries = inputs.iter().map(|input| leaf_input(input.query, input.kind)).collect::<Option<_>>()?;
        let step = |input: &Input<'_>| {
            let rules = match input.kind {
                WriteKind::Delete => None,
                WriteKind::Update { .. } => rules(session, def, input.query, None).ok()?,
                WriteKind::Insert | WriteKind::Upsert(_) => rules(session, def, input.query, Some(input.columns)).ok()?,
            };
            Some(WriteStep { kind: input.kind.clone(), rules, assignments: None })
        };
        let operator = LeafOperator { steps: inputs.iter().map(step).collect::<Option<_>>()?, ..LeafOperator::default() };
        let in_place = inputs.iter().all(|input| match input.kind {
            WriteKind::Delete => true,
            WriteKind::Update { .. } => !may_change(def, input.columns, &def.shard_key),
            WriteKind::Insert | WriteKind::Upsert(_) => false,
        });
        Some(LeafWrite(DistributedWrite { table: def.name.clone(), operator, inputs: queries, in_place }))
    }

    /// As [`LeafWrite::plan`], for an INSERT or upsert that names these columns.
    pub fn insert(
        session: &Session,
        def: &TableDef,
        query: &Query,
        columns: &[String],
        on_key: Option<&OnKey>,
    ) -> Option<LeafWrite> {
        // An upsert depends on the order of a file's rows.
        let lifted = on_key.is_none().then(|| query.with_files_on_leaves(&|name| session.files.is_shared(name))).flatten();
        let query = lifted.as_ref().unwrap_or(query);
        let mut write = LeafWrite::plan(session, def, &[Input { kind: &insert_kind(on_key), query, columns }])?;
        if let Some(on_key) = on_key
            && let Some(set_list) = on_key.set_list()
        {
            // A later input row could conflict with a row that has moved to another leaf.
            if on_key.moves_rows || !RowProgram::supports(set_list) {
                return None;
            }
            write.0.operator.steps[0].assignments = Some((set_list.clone(), rules(session, def, set_list, None).ok()?));
        }
        Some(write)
    }

    /// The same INSERT as the last statement of its transaction, which lets it write segments directly.
    pub fn in_bulk(mut self) -> LeafWrite {
        self.0.operator.bulk = true;
        self
    }

    fn moves_joined_rows(&self) -> bool {
        !self.0.in_place && self.0.operator.steps.iter().any(|step| matches!(step.kind, WriteKind::Update { joined: true, .. }))
    }

    /// Runs it. `None`: nothing has changed, and the session must run the operator. `queries` are the inputs that yield new rows.
    pub fn run(
        &self,
        session: &Session,
        transaction: &mut dyn Transaction,
        def: &TableDef,
        queries: &[&CastQuery],
        cancel: &CancelToken,
    ) -> Result<Option<WriteCounts>> {
        if self.0.operator.steps.iter().all(|step| step.kind == WriteKind::Insert) {
            transaction.see_files(&session.files.feeding_insert());
        }
        let written = transaction.write_on_leaves(&self.0, cancel, &session.progress());
        transaction.see_files(&session.files);
        let error = match written {
            Err(error) if may_be_failed_cast(&error) => error,
            // The cause may be a join that gave one row several shard keys, which no single partition can see.
            Err(error) if error.kind() == FailureKind::DuplicateKey && self.moves_joined_rows() => {
                transaction.undo();
                return Ok(None);
            }
            done => return done,
        };
        transaction.undo();
        if self.0.operator.steps.iter().any(|step| step.assignments.is_some()) {
            // Only the session can find the column of a SET list that a value does not fit.
            return Ok(None);
        }
        let run = input(session, transaction, cancel);
        Err(queries.iter().fold(error, |error, query| query.explain_error(error, session, def, &run)))
    }
}

fn may_be_failed_cast(error: &Error) -> bool {
    let is_explained = matches!(error.cause(), Cause::FailedCheck | Cause::NullValue | Cause::TooLong | Cause::DivisionByZero);
    error.kind() == FailureKind::User && !is_explained
}

/// Only the session can complete the rows.
pub(super) struct NeedsSession;

/// The rules for the rows of a query. `named` has the columns of an INSERT.
fn rules(
    session: &Session,
    def: &TableDef,
    query: &Query,
    named: Option<&[String]>,
) -> std::result::Result<Option<RowRules>, NeedsSession> {
    let types: Vec<DataType> = query.output.iter().skip(usize::from(named.is_none())).map(|field| field.ty.to_arrow()).collect();
    if types.len() != def.columns.len() || def.columns.iter().zip(&types).any(|(column, ty)| needs_cast(column, ty)) {
        return Err(NeedsSession);
    }
    Rules::of(def).map_or(Ok(None), |rules| rules.for_leaves(session, &types, named))
}
