//! The compiled stages of a write plan, from the assignment cast to the constraints. They are immutable, and executions share them.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, new_null_array};
use arrow::datatypes::DataType;
use stoa_columnstore::internal::ColumnRules;
use stoa_columnstore::{BitmapIndex, ColumnDef, RowNames, TableDef};
use stoa_plan::Query;
use stoa_plan::write::internal::{Casts, ChangedColumns, split_casts};
use stoa_plan::write::{ConflictAction, IdRule, RowRules, WriteKind, WriteStep};

use super::bad_row::{Piece, Stop, conformed, through};
use super::cast::AssignmentCast;
use super::checked_target::CheckedTarget;
use super::host::{RowMap, WriteError, WriteHost};
use super::rules::CompiledRules;
use super::{Upsert, UpsertCounts, WriteTarget, id_columns, malformed, unnamed};
use crate::QueryContext;

/// What a write plan has besides its steps.
#[derive(Default)]
pub struct ProgramOptions {
    /// `None` if the source has the columns that the steps read.
    pub casts: Option<Casts>,
    /// Changing a row twice is an error, as in MERGE.
    pub affects_once: bool,
    /// The auto-increment columns to which updates may assign values that their sequences must pass.
    pub assigned_ids: Vec<usize>,
    /// The columns that an UPDATE may change, if its source ends with their old values.
    pub old_columns: Vec<usize>,
    /// Of the updates.
    pub changed: ChangedColumns,
}

/// See the module.
pub struct WriteProgram {
    pub(super) def: Arc<TableDef>,
    /// The columns that its rows have: see [`input_shape`].
    pub(super) shape: Arc<TableDef>,
    pub(super) changed: ChangedColumns,
    /// The table, whose computed columns may be NULL until they are computed. `None` if it has no such stage.
    loose: Option<TableDef>,
    cast: Option<AssignmentCast>,
    pub(super) steps: Vec<Step>,
    pub(super) affects_once: bool,
    assigned_ids: Vec<usize>,
    pub(super) old_columns: Vec<(usize, ColumnRules)>,
}

/// The columns of the rows that an operator on a table receives.
#[must_use]
pub fn input_shape(def: &Arc<TableDef>, changed: &ChangedColumns) -> Arc<TableDef> {
    if changed.has_deletions {
        return Arc::new(change_shape(def));
    }
    if !changed.is_projected {
        return def.clone();
    }
    let columns = changed.ordinals.iter().map(|at| def.columns[*at as usize].clone()).collect();
    Arc::new(TableDef { name: def.name.clone(), columns, ..TableDef::default() })
}

/// The columns of rows that are upserted or, if the last column is true, deleted by their primary key.
#[must_use]
pub fn change_shape(def: &TableDef) -> TableDef {
    let mut columns = Vec::from_iter(def.columns.iter().map(|column| ColumnDef { nullable: true, ..column.clone() }));
    let (name, sql_type) = ("$deletes".to_owned(), "BOOLEAN".to_owned());
    columns.push(ColumnDef { name, ty: DataType::Boolean, nullable: false, bitmap_index: BitmapIndex::default(), sql_type });
    TableDef { name: def.name.clone(), columns, shard_key: def.shard_key.clone(), ..TableDef::default() }
}

/// A compiled [`WriteStep`].
pub(super) struct Step {
    pub kind: WriteKind,
    /// The columns that the host fills.
    pub ids: Vec<(usize, IdRule)>,
    rules: Option<CompiledRules>,
    set_list: Option<SetList>,
}

struct SetList {
    values: RowMap,
    cast: Option<AssignmentCast>,
    rules: Option<CompiledRules>,
}

impl Step {
    fn compile(step: &WriteStep, def: &TableDef, ctx: &QueryContext) -> crate::Result<Step> {
        if matches!(step.kind, WriteKind::Upsert(on) if on.key.is_some_and(|key| key >= def.unique_keys.len())) {
            return Err(malformed("an unknown unique key"));
        }
        let compile = |rules: &Option<RowRules>| rules.as_ref().map(|rules| CompiledRules::new(rules, def, ctx)).transpose();
        let set_list = |(query, rules): &(Query, Option<RowRules>)| {
            if query.output.len() != 1 + def.columns.len() {
                return Err(malformed("a SET list that does not match its table"));
            }
            let mut query = query.clone();
            let cast =
                split_casts(&mut query, def.columns.len()).map(|casts| AssignmentCast::compile(&casts, ctx)).transpose()?;
            Ok(SetList { values: RowMap::compile(Arc::new(query), ctx), cast, rules: compile(rules)? })
        };
        Ok(Step {
            kind: step.kind.clone(),
            ids: id_columns(def).zip(step.ids.iter().copied()).collect(),
            rules: compile(&step.rules)?,
            set_list: step.assignments.as_ref().map(set_list).transpose()?,
        })
    }

    /// The number of columns before those of the table.
    pub fn prefix(&self) -> usize {
        usize::from(matches!(self.kind, WriteKind::Update { .. } | WriteKind::Delete))
    }
}

impl WriteProgram {
    /// Compiles the steps of a plan. It keeps nothing of the context.
    ///
    /// # Errors
    /// If they do not fit the table, or a cast is not supported.
    pub fn compile(
        def: Arc<TableDef>,
        steps: &[WriteStep],
        options: ProgramOptions,
        ctx: &QueryContext,
    ) -> crate::Result<WriteProgram> {
        let ProgramOptions { casts, affects_once, assigned_ids, old_columns, changed } = options;
        let is_plain_update = matches!(steps, [WriteStep { kind: WriteKind::Update { keeps_keys: true, .. }, rules: None, .. }]);
        let are_columns =
            changed.ordinals.is_sorted_by(|a, b| a < b) && changed.ordinals.last() < Some(&(def.columns.len() as u32));
        if !are_columns || (changed.is_projected && !(is_plain_update && assigned_ids.is_empty() && old_columns.is_empty())) {
            return Err(malformed("changed columns that do not match its table"));
        }
        let takes_deletions = |step: &WriteStep| {
            matches!(step.kind, WriteKind::Upsert(on) if on.action != ConflictAction::UpdateOnce) && step.rules.is_none()
        };
        if changed.has_deletions && (def.unique_keys.is_empty() || !steps.iter().all(takes_deletions)) {
            return Err(malformed("deletions that do not match its steps"));
        }
        let shape = input_shape(&def, &changed);
        let steps = steps.iter().map(|step| Step::compile(step, &def, ctx)).collect::<crate::Result<Vec<_>>>()?;
        let computes = |step: &Step| step.rules.is_some() || step.set_list.as_ref().is_some_and(|set| set.rules.is_some());
        let loose = (!assigned_ids.is_empty() || steps.iter().any(|step| computes(step) || !step.ids.is_empty())).then(|| {
            let mut loose = TableDef { name: def.name.clone(), columns: def.columns.clone(), ..TableDef::default() };
            loose.columns.iter_mut().enumerate().for_each(|(ordinal, column)| column.nullable |= def.computed(ordinal).is_some());
            loose
        });
        let cast = casts.map(|casts| AssignmentCast::compile(&casts, ctx)).transpose()?;
        let old_columns = old_columns.into_iter().map(|at| (at, ColumnRules::of(&def.columns[at]))).collect();
        Ok(WriteProgram { def, shape, changed, loose, cast, steps, affects_once, assigned_ids, old_columns })
    }

    /// The table.
    #[must_use]
    pub fn def(&self) -> &Arc<TableDef> {
        &self.def
    }

    /// The columns that its updates may change.
    #[must_use]
    pub fn changed(&self) -> &ChangedColumns {
        &self.changed
    }

    /// The positions of the address and of those columns in the rows of an update.
    pub(super) fn changed_positions(&self) -> Vec<usize> {
        let ChangedColumns { ordinals, is_projected, .. } = &self.changed;
        if *is_projected || ordinals.is_empty() {
            return (0..=self.shape.columns.len()).collect();
        }
        std::iter::once(0).chain(ordinals.iter().map(|at| 1 + *at as usize)).collect()
    }

    /// What the rows of each step mean.
    pub fn kinds(&self) -> impl Iterator<Item = &WriteKind> {
        self.steps.iter().map(|step| &step.kind)
    }

    /// Whether it casts values.
    #[must_use]
    pub fn has_casts(&self) -> bool {
        self.cast.is_some() || self.steps.iter().any(|step| step.set_list.as_ref().is_some_and(|set| set.cast.is_some()))
    }

    /// The plans of its rules and SET lists.
    pub fn queries(&self) -> impl Iterator<Item = &Arc<Query>> {
        let maps = self.steps.iter().flat_map(|Step { rules, set_list, .. }| {
            let rules = rules.iter().chain(set_list.iter().flat_map(|set| &set.rules)).map(|rules| &rules.program);
            rules.chain(set_list.iter().map(|set| &set.values))
        });
        maps.map(RowMap::query)
    }

    /// The rows that an INSERT or upsert proposes, for a sink that checks NOT NULL and lengths itself. `None` if there are none.
    ///
    /// # Errors
    /// For a bad row; those of the host.
    pub fn new_rows<E: WriteError>(&self, rows: Piece, host: &dyn WriteHost<E>) -> Result<Option<Piece>, E> {
        let [step] = &self.steps[..] else { return Err(malformed("a stream for several steps").into()) };
        self.convert(rows, host)?.map(|rows| self.complete(step, rows, host)).transpose()
    }

    /// Checks NOT NULL, lengths and domains, and normalizes values as the table stores them.
    ///
    /// # Errors
    /// For a bad row.
    pub fn conform<E: WriteError>(&self, rows: &Piece) -> Result<Piece, E> {
        through(rows, |rows| conformed(&self.shape, &rows.columns, rows.names))
    }

    /// The assignment cast; `None` if there are no rows.
    pub(super) fn convert<E: WriteError>(&self, rows: Piece, host: &dyn WriteHost<E>) -> Result<Option<Piece>, E> {
        match &self.cast {
            _ if rows.rows() == 0 => Ok(None),
            Some(cast) => through(&rows, |rows| cast.convert(&self.shape, rows, host.values(), host.context())).map(Some),
            None => Ok(Some(rows)),
        }
    }

    /// Adds ids, defaults and generated columns to the rows of a step, and tests their CHECK constraints.
    pub(super) fn complete<E: WriteError>(&self, step: &Step, mut rows: Piece, host: &dyn WriteHost<E>) -> Result<Piece, E> {
        let passed = if step.prefix() > 0 { &self.assigned_ids[..] } else { &[] };
        if rows.columns.len() != step.prefix() + self.shape.columns.len() {
            return Err(malformed("unexpected columns").into());
        }
        // A refused row must not advance a sequence.
        if !self.changed.has_deletions && (step.rules.is_some() || !step.ids.is_empty() || !passed.is_empty()) {
            rows = through(&rows, |rows| self.given::<E>(step.rules.as_ref(), &step.ids, rows))?;
        }
        for &(ordinal, _) in &step.ids {
            rows.columns[ordinal] = host.fill_ids(ordinal, &rows.columns[ordinal])?;
        }
        if let Some(rules) = &step.rules {
            rows = through(&rows, |rows| rules.apply(&self.def, rows, host))?;
        }
        if !matches!(step.kind, WriteKind::Update { keeps_keys: true, .. }) {
            self.def.unify_key_nans(&mut rows.columns[step.prefix()..]);
        }
        passed.iter().try_for_each(|ordinal| host.pass_ids(*ordinal, &rows.columns[1 + ordinal]))?;
        Ok(rows)
    }

    /// The values that the source supplies, as the table stores them. The omitted columns are NULL.
    fn given<E: WriteError>(
        &self,
        rules: Option<&CompiledRules>,
        ids: &[(usize, IdRule)],
        rows: &Piece,
    ) -> Result<Vec<ArrayRef>, Stop<E>> {
        let (mut columns, first) = (rows.columns.clone(), rows.columns.len() - self.def.columns.len());
        let generated = ids.iter().filter(|(_, rule)| *rule == IdRule::Always).map(|(ordinal, _)| *ordinal);
        for ordinal in rules.iter().flat_map(|rules| &rules.omitted).map(|ordinal| *ordinal as usize).chain(generated) {
            columns[first + ordinal] = new_null_array(&self.def.columns[ordinal].ty, rows.rows());
        }
        conformed(self.loose.as_ref().unwrap_or(&self.def), &columns, rows.names)
    }

    /// The sink of the upsert step with a number. It consumes complete rows as they come, and passes those that it writes on.
    ///
    /// # Errors
    /// Those of the input, the SET list, the target and the host.
    pub fn upsert<E: WriteError>(
        &self,
        step: usize,
        target: &mut dyn WriteTarget<Error = E>,
        host: &dyn WriteHost<E>,
        input: &mut dyn Iterator<Item = crate::Result<RecordBatch>>,
        written: &mut dyn FnMut(RecordBatch) -> Result<(), E>,
    ) -> Result<UpsertCounts, E> {
        let Some(step @ &Step { kind: WriteKind::Upsert(on_conflict), .. }) = self.steps.get(step) else {
            return Err(malformed("no upsert step").into());
        };
        let assign = |columns: Vec<ArrayRef>| -> Result<RecordBatch, E> {
            let mut columns = self.assign(step, &columns, host)?;
            self.def.unify_key_nans(&mut columns[1..]);
            Ok(unnamed(columns)?)
        };
        let (allocated, collided) = (|| host.allocated_ids(), |ordinal: usize, id: i64| host.id_collision(ordinal, id));
        let mut target = CheckedTarget::new(target, &allocated, &collided);
        Upsert { on_conflict, assign: &assign, ctx: host.context() }.run_shaped(
            &mut target,
            (&self.def, &self.shape),
            input,
            written,
        )
    }

    /// Evaluates the SET list of an upsert, as [`super::Assign`] describes.
    fn assign<E: WriteError>(&self, step: &Step, input: &[ArrayRef], host: &dyn WriteHost<E>) -> Result<Vec<ArrayRef>, E> {
        let SetList { values, cast, rules } = step.set_list.as_ref().ok_or_else(|| malformed("no SET list"))?;
        let mut rows = Piece { columns: values.run(input, host)?, names: RowNames::default() };
        let numbers = rows.columns[0].clone();
        let in_source = |stop: Stop<E>| stop.renumbered(&numbers);
        if let Some(cast) = cast {
            rows.columns = cast.convert(&self.def, &rows, &[], host.context()).map_err(in_source)?;
        }
        if rows.rows() == 0 || (rules.is_none() && self.assigned_ids.is_empty()) {
            return Ok(rows.columns);
        }
        rows.columns = self.given(rules.as_ref(), &[], &rows).map_err(in_source)?;
        if let Some(rules) = rules {
            rows.columns = rules.apply(&self.def, &rows, host).map_err(in_source)?;
        }
        // The common `id = last_insert_id(id)` changes nothing.
        for &ordinal in self.assigned_ids.iter().filter(|at| *rows.columns[1 + **at] != *input[1 + **at]) {
            host.pass_ids(ordinal, &rows.columns[1 + ordinal])?;
        }
        Ok(rows.columns)
    }
}
