//! The steps of a write plan: what each does with its rows, and the defaults, generated columns and constraints that apply to them.

use std::collections::HashSet;

use stoa_columnstore::{Check, ColumnDef, Computed, TableDef};
use stoa_exec::write::{generated_column_message, id_columns};
use stoa_plan::write::{ConflictAction, IdRule, OnConflict, RowRules, WriteKind, WriteStep};
use stoa_plan::{ColumnId, Node, Plan, Query};
use stoa_sql::OnDuplicate;
use stoa_sql::internal::StoredSql;

use super::{Compiler, Draft};
use crate::statements::expressions::is_generated;
use crate::statements::expressions::zones::affected_rules;
use crate::writes::{numbers, rules};
use crate::{Error, Result};

/// A statement, or a clause of MERGE that changes rows.
pub(super) struct Clause<'a> {
    pub kind: WriteKind,
    /// The columns that an INSERT names or an UPDATE assigns.
    pub columns: &'a [String],
}

impl Clause<'_> {
    pub fn inserts(&self) -> bool {
        matches!(self.kind, WriteKind::Insert | WriteKind::Upsert(_))
    }
}

/// The SET list of an upsert.
#[derive(Clone)]
pub(crate) struct SetList {
    pub query: Query,
    /// The columns that it may change.
    changed: Vec<usize>,
    /// It may change the shard key.
    moves_rows: bool,
    /// The auto-increment columns to which it may assign new values.
    pub assigned_ids: Vec<usize>,
}

impl SetList {
    pub fn new(def: &TableDef, query: Query, assigned: &[String]) -> SetList {
        let source = |ordinal: usize| query.output.get(1 + ordinal).and_then(|field| copied_column(&query.root, field.id));
        // `assigned` lacks the columns in `c = excluded.c`.
        let changed = Vec::from_iter((0..def.columns.len()).filter(|ordinal| source(*ordinal) != Some(1 + *ordinal)));
        // `k = k` and `k = excluded.k` cannot change a shard key, which conflicting rows share.
        let is_kept = |ordinal: usize| [Some(1 + ordinal), Some(1 + def.columns.len() + ordinal)].contains(&source(ordinal));
        let computed = Vec::from_iter(assigned.iter().filter(|name| !def.ordinal(name).is_some_and(is_kept)).cloned());
        SetList {
            moves_rows: may_change(def, &computed, &def.shard_key),
            assigned_ids: numbers::assigned_ids(def, &computed),
            changed,
            query,
        }
    }

    /// A later input row could conflict with a row that has moved to another leaf. Only the session can pass assigned ids.
    pub fn needs_session(&self) -> bool {
        self.moves_rows || !self.assigned_ids.is_empty()
    }
}

/// The ordinal of the scanned column that a plan passes on unchanged.
fn copied_column(plan: &Plan, id: ColumnId) -> Option<usize> {
    match &plan.node {
        Node::Scan(scan) => scan.columns.iter().find(|column| column.field.id == id).map(|column| column.ordinal as usize),
        Node::Project { input, exprs } => copied_column(input, exprs.iter().find(|(field, _)| field.id == id)?.1.as_column()?),
        Node::Filter { input, .. } | Node::Exchange { input, .. } => copied_column(input, id),
        _ => None,
    }
}

/// The step of an INSERT or REPLACE. `target` has the columns that ON CONFLICT names.
pub(super) fn insert_kind(def: &TableDef, on_duplicate: OnDuplicate, target: Option<&[String]>) -> Result<WriteKind> {
    let action = match on_duplicate {
        OnDuplicate::Refuse => return Ok(WriteKind::Insert),
        OnDuplicate::Replace => ConflictAction::Replace,
        OnDuplicate::Skip => ConflictAction::Skip,
        OnDuplicate::Update if target.is_some() => ConflictAction::UpdateOnce,
        OnDuplicate::Update => ConflictAction::Update,
    };
    let key = target.filter(|names| !names.is_empty()).map(|names| unique_key(def, names)).transpose()?;
    Ok(WriteKind::Upsert(OnConflict { action, key }))
}

fn unique_key(def: &TableDef, names: &[String]) -> Result<usize> {
    let named: Option<HashSet<u32>> = names.iter().map(|name| def.ordinal(name).map(|ordinal| ordinal as u32)).collect();
    let no_key = || Error::Invalid(format!("ON CONFLICT ({}) matches no unique key of table '{}'", names.join(", "), def.name));
    def.unique_keys.iter().position(|key| Some(key.columns.iter().copied().collect()) == named).ok_or_else(no_key)
}

/// The step of an UPDATE that assigns these columns.
pub(super) fn update_kind(def: &TableDef, assigned: &[String], joined: bool) -> WriteKind {
    WriteKind::Update { joined, keeps_keys: !def.unique_keys.iter().any(|key| may_change(def, assigned, &key.columns)) }
}

/// Whether an update that assigns these columns can change a key.
pub(crate) fn may_change(def: &TableDef, assigned: &[String], key: &[u32]) -> bool {
    key.iter().any(|ordinal| match def.computed(*ordinal as usize) {
        Some(Computed::Generated(_)) => true,
        Some(Computed::Default(text)) if StoredSql::decode(text).on_update => true,
        _ => assigned.iter().any(|name| name.to_lowercase() == def.columns[*ordinal as usize].name.to_lowercase()),
    })
}

/// Generated columns are not written.
pub(crate) fn check_assigned(def: &TableDef, assigned: &[String]) -> Result<()> {
    let generated = assigned.iter().find(|name| def.ordinal(name).is_some_and(|ordinal| is_generated(def, ordinal)));
    generated.map_or(Ok(()), |column| Err(Error::Invalid(generated_column_message(def, column))))
}

/// Whether an INSERT with this column list supplies a column.
pub(crate) fn is_named(named: &[String], column: &ColumnDef) -> bool {
    named.is_empty() || named.iter().any(|name| stoa_plan::types::declarations::is_same_column(name, &column.name))
}

/// The condition of a constraint as the user wrote it.
pub(crate) fn condition(check: &Check) -> &str {
    StoredSql::decode(&check.condition).text
}

impl Compiler<'_> {
    pub(super) fn steps(&self, draft: &Draft<'_>) -> Result<Vec<WriteStep>> {
        let def = self.def.clone();
        let step = |clause: &Clause<'_>| -> Result<WriteStep> {
            let rules = match clause.kind {
                WriteKind::Delete => None,
                WriteKind::Update { .. } => {
                    self.update_rules(|at| !is_generated(&def, at) && may_change(&def, clause.columns, &[at as u32]))?
                }
                WriteKind::Insert | WriteKind::Upsert(_) => self.rules(&def, Some(clause.columns))?,
            };
            let assignments = match &draft.set_list {
                Some(set_list) => Some((set_list.query.clone(), self.update_rules(|at| set_list.changed.contains(&at))?)),
                None => None,
            };
            let rule = |at: usize| {
                if is_named(clause.columns, &def.columns[at]) { numbers::declared_rule(&def, at) } else { IdRule::Always }
            };
            let ids = id_columns(&def).filter(|_| clause.inserts()).map(rule).collect();
            Ok(WriteStep { kind: clause.kind.clone(), rules, assignments, ids })
        };
        draft.clauses.iter().map(step).collect()
    }

    fn update_rules(&self, changes: impl Fn(usize) -> bool) -> Result<Option<RowRules>> {
        let def = &*self.def;
        if def.checks.is_empty() && !(0..def.columns.len()).any(|ordinal| is_generated(def, ordinal)) {
            return self.rules(def, None);
        }
        self.rules(&affected_rules(def, changes, |_| false), None)
    }

    /// `named` has the columns of an INSERT. `None` if there is nothing to compute or check.
    fn rules(&self, def: &TableDef, named: Option<&[String]>) -> Result<Option<RowRules>> {
        let is_omitted = |ordinal: &usize| match def.computed(*ordinal) {
            Some(Computed::Generated(_)) => named.is_none_or(|named| !is_named(named, &def.columns[*ordinal])),
            Some(Computed::Default(_)) => named.is_some_and(|named| !is_named(named, &def.columns[*ordinal])),
            Some(Computed::Numbered { .. }) | None => false,
        };
        let omitted = Vec::from_iter((0..def.columns.len()).filter(is_omitted).map(|ordinal| ordinal as u32));
        let has_work = def.columns.iter().enumerate().any(|(ordinal, column)| is_generated(def, ordinal) || column.is_interval());
        if !has_work && omitted.is_empty() && def.checks.is_empty() {
            return Ok(None);
        }
        let program = rules::program(self.queries, def, &omitted)?;
        let conditions = def.checks.iter().map(|check| condition(check).to_owned()).collect();
        Ok(Some(RowRules { omitted, program, conditions }))
    }
}
