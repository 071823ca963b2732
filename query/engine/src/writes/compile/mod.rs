//! Compiles INSERT, UPDATE, DELETE, MERGE and streams into a [`WritePlan`].
//!
//! It reads the session only through the binder's catalog and [`Queries::physical`]. All else that depends on the session is read when
//! the plan runs.

mod assigned_ids;
mod old_values;
mod placement;
mod projection;
mod row_check;
mod steps;
mod stream;

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use stoa_columnstore::TableDef;
use stoa_exec::internal::PreparedQuery;
use stoa_exec::write::id_columns;
use stoa_exec::write::internal::{ProgramOptions, RowMap, WriteProgram, input_shape};
use stoa_exec::{CancelToken, QueryContext};
use stoa_plan::functions::{Function, JsonFunction, MySqlFunction};
use stoa_plan::write::internal::{Casts, split_casts};
use stoa_plan::write::{Write, WriteKind, WriteStep, is_point_write, ordered_by_address};
use stoa_plan::{ColumnId, Expr, Node, Plan, Query};
use stoa_sql::internal::{BoundMerge, LiteralRows, StepKind, bind_merge_steps};
use stoa_sql::{Catalog, Delete, Insert, Merge, OnDuplicate, Statement, Update};

use self::steps::{Clause, update_kind};
use super::numbers;
use crate::plan_cache::Adaptable;
use crate::statements::Queries;
use crate::write_plan::{Placement, Returning, Source, Verb, WritePlan};
use crate::{Error, Result};

pub(crate) use placement::leaves_run;
pub(crate) use steps::{SetList, check_assigned, condition, is_named, may_change};
pub(crate) use stream::{compile_batches, compile_stream};

/// The result of [`compile`].
pub(crate) struct Compiled {
    pub plan: WritePlan,
    /// The rows of the statement, if the plan's source is [`Source::Literals`].
    pub rows: Option<RecordBatch>,
}

/// Optimizes and distributes the source of a plan.
pub(crate) type Optimize<'a> = dyn FnMut(Query) -> Result<Query> + 'a;

/// Compiles a statement whose names are resolved.
pub(crate) fn compile(queries: &Queries, statement: &Statement) -> Result<Compiled> {
    Compiler::of_statement(queries, statement)?.statement(statement)
}

/// As [`compile`], for EXPLAIN. The source is a query even if it has only literals.
pub(crate) fn compile_explained(queries: &Queries, statement: &Statement, optimize: &mut Optimize<'_>) -> Result<WritePlan> {
    let optimize = &mut |bound| optimize(bound);
    Ok(Compiler { optimize: Some(optimize), ..Compiler::of_statement(queries, statement)? }.statement(statement)?.plan)
}

/// An UPDATE of a table of any kind.
pub(crate) fn compile_update(queries: &Queries, def: Arc<TableDef>, update: &Update) -> Result<WritePlan> {
    Ok(Compiler::new(queries, def).update(update)?.plan)
}

/// Deletes the rows whose addresses a bound query yields.
pub(crate) fn compile_delete(queries: &Queries, def: Arc<TableDef>, addresses: Query) -> Result<WritePlan> {
    Ok(Compiler::new(queries, def).delete_rows(addresses, None)?.plan)
}

/// Inserts the rows of a distributed query that has all columns of the table. It supplies those that are `named`, or else all.
pub(crate) fn compile_insert(
    queries: &Queries,
    def: Arc<TableDef>,
    (rows, adaptable): (Query, Option<Adaptable>),
    named: &[String],
) -> Result<WritePlan> {
    let draft = Draft::new(Verb::Insert(OnDuplicate::Refuse), vec![Clause { kind: WriteKind::Insert, columns: named }]);
    Ok(Compiler::new(queries, def).with_query(Draft { adaptable, ..draft }, rows, None)?.plan)
}

struct Compiler<'a> {
    queries: &'a Queries,
    def: Arc<TableDef>,
    optimize: Option<&'a mut Optimize<'a>>,
    ctx: QueryContext,
}

/// The parts of a plan besides its source.
struct Draft<'a> {
    verb: Verb,
    clauses: Vec<Clause<'a>>,
    set_list: Option<SetList>,
    options: ProgramOptions,
    valid_json: Vec<usize>,
    returning: Option<Returning>,
    /// Of the source of an INSERT.
    adaptable: Option<Adaptable>,
}

impl<'a> Draft<'a> {
    fn new(verb: Verb, clauses: Vec<Clause<'a>>) -> Draft<'a> {
        Draft {
            verb,
            clauses,
            set_list: None,
            options: ProgramOptions::default(),
            valid_json: vec![],
            returning: None,
            adaptable: None,
        }
    }
}

fn not_a_write() -> Error {
    Error::Invalid("expected INSERT, UPDATE, DELETE or MERGE".into())
}

impl<'a> Compiler<'a> {
    fn new(queries: &'a Queries, def: Arc<TableDef>) -> Compiler<'a> {
        let ctx = queries.store().write_context(&CancelToken::default());
        Compiler { queries, def, optimize: None, ctx }
    }

    fn of_statement(queries: &'a Queries, statement: &Statement) -> Result<Compiler<'a>> {
        let table = match statement {
            Statement::Insert(insert) => &insert.table,
            Statement::Update(update) => &update.table,
            Statement::Delete(delete) => &delete.table,
            Statement::Merge(merge) => &merge.table,
            _ => return Err(not_a_write()),
        };
        Ok(Compiler::new(queries, queries.names().existing(table)?))
    }

    fn statement(self, statement: &Statement) -> Result<Compiled> {
        match statement {
            Statement::Insert(insert) => {
                let by_name = insert.with_names(&self.queries.view())?;
                self.insert(by_name.as_ref().unwrap_or(insert))
            }
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            Statement::Merge(merge) => self.merge(merge),
            _ => Err(not_a_write()),
        }
    }

    fn insert(mut self, insert: &Insert) -> Result<Compiled> {
        let view = self.queries.view();
        if let Some((decoder, rows)) = self.optimize.is_none().then(|| LiteralRows::of(insert, &view)).flatten() {
            view.parameters().inspect(|parameters| parameters.take_cells());
            let draft = self.insert_draft(insert)?;
            return Ok(Compiled { rows: Some(rows), ..self.without_query(draft, Source::Literals(decoder))? });
        }
        let bound = stoa_sql::bind_insert(insert, &view)?;
        let valid_json = validated_json(&bound);
        let (query, adaptable) =
            if self.optimize.is_some() { (self.source(bound)?, None) } else { self.queries.adaptable(bound, None)? };
        let draft = Draft { valid_json, adaptable, ..self.insert_draft(insert)? };
        self.with_query(draft, query, None)
    }

    fn insert_draft<'i>(&self, insert: &'i Insert) -> Result<Draft<'i>> {
        let view = self.queries.view();
        // The rows are of the definition that was there before and is there now.
        self.queries.names().unlocked(&insert.table)?.check_revision(self.def.revision())?;
        let mut set_list = None;
        if insert.on_duplicate == OnDuplicate::Update {
            check_assigned(&self.def, &insert.assigned)?;
            let bound = stoa_sql::bind_duplicate_update(insert, &view)?.0;
            set_list = Some(SetList::new(&self.def, self.queries.physical_over_rows(bound)?, &insert.assigned));
        }
        let kind = steps::insert_kind(&self.def, insert.on_duplicate, insert.conflict_key.as_deref())?;
        let returning = self.returning(insert.returning.then(|| insert.bind_returning(&view)).transpose()?)?;
        let clauses = vec![Clause { kind, columns: &insert.columns }];
        Ok(Draft { set_list, returning, ..Draft::new(Verb::Insert(insert.on_duplicate), clauses) })
    }

    fn update(mut self, update: &Update) -> Result<Compiled> {
        let view = self.queries.view();
        check_assigned(&self.def, &update.assigned)?;
        let bound = stoa_sql::bind_update(update, &view)?;
        let bound = if update.joined { ordered_by_address(bound) } else { bound };
        let mut query = self.queries.physical(bound.clone())?;
        let kind = update_kind(&self.def, &update.assigned, update.joined);
        let mut draft = Draft::new(Verb::Update, vec![Clause { kind, columns: &update.assigned }]);
        if assigned_ids::may_be_new(&self.def, &update.assigned, &query, None) {
            draft.options.assigned_ids = numbers::assigned_ids(&self.def, &update.assigned);
        }
        draft.returning = self.returning(update.returning.then(|| update.bind_returning(&view)).transpose()?)?;
        draft.options.changed = projection::changed_columns(&self.def, &update.assigned);
        let steps = self.steps(&draft)?;
        // The rows of a point write are stored whole, and its lookup reads them fastest.
        if !is_point_write(&query)
            && projection::is_possible(self.queries.store(), &self.def, &draft, &steps)
            && self.row_check(&draft)?.is_none()
        {
            draft.options.changed.is_projected = true;
            query = self.source(projection::projected(bound, &draft.options.changed.ordinals))?;
        } else if self.optimize.is_some() {
            query = self.source(bound)?;
        }
        self.with_steps(draft, &steps, query, None)
    }

    fn delete(self, delete: &Delete) -> Result<Compiled> {
        let view = self.queries.view();
        let bound = stoa_sql::bind_delete(delete, &view)?;
        let returning = self.returning(delete.returning.then(|| delete.bind_returning(&view)).transpose()?)?;
        self.delete_rows(bound, returning)
    }

    fn delete_rows(mut self, addresses: Query, returning: Option<Returning>) -> Result<Compiled> {
        let write = Write { table: self.def.name.clone(), kind: WriteKind::Delete, input: Arc::new(self.source(addresses)?) };
        let Write { kind, input, .. } = if self.queries.store().scans_bitmaps() { write.with_bitmap_scan() } else { write };
        let draft = Draft { returning, ..Draft::new(Verb::Delete, vec![Clause { kind, columns: &[] }]) };
        self.with_query(draft, Arc::unwrap_or_clone(input), None)
    }

    fn merge(mut self, merge: &Merge) -> Result<Compiled> {
        let (view, def) = (self.queries.view(), self.def.clone());
        check_assigned(&def, &merge.assigned)?;
        let bound = bind_merge_steps(merge, None, &view)?;
        let returning = self.returning(merge.returning.then(|| merge.bind_returning(&view)).transpose()?)?;
        let mut draft = Draft { returning, ..Draft::new(Verb::Merge, vec![]) };
        let Some(BoundMerge { steps, query: bound }) = bound else { return self.without_query(draft, Source::Empty) };
        let mut inserted = merge.inserted.iter();
        draft.clauses.extend(steps.iter().map(|kind| match kind {
            StepKind::Update => Clause { kind: update_kind(&def, &merge.assigned, false), columns: &merge.assigned },
            StepKind::Delete => Clause { kind: WriteKind::Delete, columns: &[] },
            StepKind::Insert => Clause { kind: WriteKind::Insert, columns: inserted.next().map_or(&[][..], Vec::as_slice) },
        }));
        let assigns_new_ids = steps.iter().enumerate().any(|(at, kind)| {
            *kind == StepKind::Update && assigned_ids::may_be_new(&def, &merge.assigned, &bound, (steps.len() > 1).then_some(at))
        });
        draft.options.affects_once = true;
        draft.options.changed = projection::changed_columns(&def, &merge.assigned);
        if assigns_new_ids {
            draft.options.assigned_ids = numbers::assigned_ids(&def, &merge.assigned);
        }
        let inserts = steps.iter().filter(|kind| **kind == StepKind::Insert).count();
        // In the session, one step must not generate an id that an earlier one is yet to write. The tag is the first column, as an address is.
        let shares_ids = id_columns(&def).next().is_some() && inserts + usize::from(assigns_new_ids) > 1;
        let by_step = shares_ids.then(|| self.source(ordered_by_address(bound.clone()))).transpose()?;
        let query = self.source(bound)?;
        self.with_query(draft, query, by_step)
    }

    fn returning(&self, bound: Option<(Query, bool)>) -> Result<Option<Returning>> {
        let Some((bound, _)) = bound else { return Ok(None) };
        let query = self.queries.physical_over_rows(bound)?;
        let fields = Vec::from_iter(query.output.iter().map(|field| field.ty.to_field(&field.name).with_nullable(true)));
        Ok(Some(Returning { schema: Arc::new(Schema::new(fields)), rows: RowMap::compile(Arc::new(query), &self.ctx) }))
    }

    fn source(&mut self, bound: Query) -> Result<Query> {
        match &mut self.optimize {
            Some(optimize) => optimize(bound),
            None => self.queries.physical(bound),
        }
    }

    /// Finishes a plan whose source is a distributed query. The session runs `own` instead, if there is one.
    fn with_query(self, draft: Draft<'_>, query: Query, own: Option<Query>) -> Result<Compiled> {
        let steps = self.steps(&draft)?;
        self.with_steps(draft, &steps, query, own)
    }

    fn with_steps(self, mut draft: Draft<'_>, steps: &[WriteStep], query: Query, own: Option<Query>) -> Result<Compiled> {
        let placement = placement::choose(self.queries, &self.def, &draft, steps, &query);
        let mut query = own.unwrap_or(query);
        if draft.clauses.iter().any(|clause| clause.kind != WriteKind::Delete) {
            let columns = input_shape(&self.def, &draft.options.changed).columns.len();
            draft.options.casts = split_casts(&mut query, columns);
            if let Some(adaptable) = &mut draft.adaptable {
                let first = by_position(draft.options.casts.clone());
                adaptable.adjust = Some(Box::new(move |query| by_position(split_casts(query, columns)) == first));
            }
        }
        if let [Clause { kind: WriteKind::Update { joined: false, .. }, columns }] = draft.clauses[..]
            && draft.verb == Verb::Update
            && !draft.options.changed.is_projected
        {
            draft.options.old_columns = old_values::append(&mut query, &self.def, columns).unwrap_or_default();
        }
        self.finish(draft, steps, Source::Query(Box::new(PreparedQuery::shared(Arc::new(query)))), placement)
    }

    fn without_query(self, draft: Draft<'_>, source: Source) -> Result<Compiled> {
        let steps = self.steps(&draft)?;
        self.finish(draft, &steps, source, Placement::Session)
    }

    fn finish(self, draft: Draft<'_>, steps: &[WriteStep], source: Source, placement: Placement) -> Result<Compiled> {
        let row_check = self.row_check(&draft)?;
        let (placement, small) = match row_check {
            Some(_) => (Placement::Session, None),
            None => (placement, placement::small_plan(self.queries.store(), &self.def, &draft, steps, &source)),
        };
        let keeps_entries = placement::keeps_entries(&self.def, &draft);
        let Draft { verb, set_list, mut options, mut valid_json, returning, adaptable, .. } = draft;
        options.assigned_ids.extend(set_list.into_iter().flat_map(|set_list| set_list.assigned_ids));
        // Rules may replace the values of the source.
        valid_json.retain(|ordinal| self.def.computed(*ordinal).is_none());
        let program = Arc::new(WriteProgram::compile(self.def, steps, options, &self.ctx)?);
        let adaptable = adaptable.map(Arc::new);
        let plan =
            WritePlan { verb, source, adaptable, program, valid_json, returning, placement, small, keeps_entries, row_check };
        if plan.queries().into_iter().any(has_generator) {
            self.queries.mark_single_use();
        }
        Ok(Compiled { plan, rows: None })
    }
}

/// The casts of a source, over the positions of its columns instead of their IDs, which differ between plans.
fn by_position(casts: Option<Casts>) -> Option<Vec<Expr>> {
    let Casts { input, mut output } = casts?;
    let mut rename = |expr: &mut Expr| {
        if let Expr::Column(id, _) = expr {
            *id = ColumnId(input.iter().position(|field| field.id == *id).unwrap_or(input.len()) as u32);
        }
    };
    output.iter_mut().for_each(|cast| cast.walk_mut(&mut rename));
    Some(output)
}

/// Whether a query calls `RAND(seed)`. A compiled call holds its generator, which each statement must start anew.
fn has_generator(query: &Query) -> bool {
    let mut found = false;
    query.root.walk(&mut |plan| found |= plan.calls(|function| function == Function::MySql(MySqlFunction::RandomSequence)));
    found
}

/// The positions of the output columns that a bound query validates as JSON. The type alone is no proof: a file can declare it.
fn validated_json(Query { root, output, .. }: &Query) -> Vec<usize> {
    (0..output.len()).filter(|at| is_parsed_json(root, output[*at].id)).collect()
}

/// Whether a column is the result of a cast from text to JSON.
fn is_parsed_json(plan: &Plan, column: ColumnId) -> bool {
    match &plan.node {
        Node::Project { input, exprs } => match exprs.iter().find(|(field, _)| field.id == column) {
            Some((_, Expr::Column(source, _))) => is_parsed_json(input, *source),
            Some((_, Expr::Function { function, .. })) => *function == Function::Json(JsonFunction::Parse),
            _ => false,
        },
        Node::Sort { input, .. } => is_parsed_json(input, column),
        _ => false,
    }
}
