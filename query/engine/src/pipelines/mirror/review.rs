//! Compares the tables of a mirror with the source's catalog, and decides what each needs. It changes nothing.

use stoa_ingest::internal::mirror::{Described, Settings, SourceTable};

use super::tables::is_mirrored;
use crate::Store;
use crate::pipelines::Pipeline;
use crate::pipelines::state::{Change, ErrorRow, MirroredTable, State, TableCopy};

/// See the module.
#[derive(Default)]
pub(super) struct Review {
    /// The next state of the tables that stay.
    pub tables: Vec<MirroredTable>,
    /// New in the source.
    pub added: Vec<SourceTable>,
    /// The tables that become ordinary ones.
    pub released: Vec<String>,
    /// Why the mirror cannot continue.
    pub problem: Option<String>,
    /// Whether more must change than the recorded state.
    pub needs_work: bool,
    notices: Vec<String>,
}

/// Exclusions and row policies go by name, so a rename in the source would bring in what they hide.
fn exposure(store: &dyn Store, state: &State, settings: &Settings, new: &SourceTable) -> Option<String> {
    let old = &state.tables.values().find(|old| old.source.id == new.id)?.source;
    for column in old.columns.iter().filter(|column| settings.excludes(&old.name, &column.name)) {
        if let Some(renamed) = new.mirrored().find(|renamed| renamed.number == column.number) {
            let (from, to) = (format!("{}.{}", old.name, column.name), format!("{}.{}", new.name, renamed.name));
            return Some(format!("excluded column '{from}' was renamed to '{to}' in the source: update exclude_columns"));
        }
    }
    let has_policies = |name: &str| store.table(name).is_some_and(|def| !def.row_policies().is_empty());
    (has_policies(&old.name) && !has_policies(&new.name)).then(|| {
        let what = format!("table '{}' has row policies and was renamed to '{}' in the source", old.name, new.name);
        format!("{what}: create that table with its policies, or leave it out, and list the tables in CONFIG")
    })
}

impl Review {
    pub fn of(store: &dyn Store, pipeline: &Pipeline, state: &State, settings: &Settings, found: &[Described]) -> Review {
        let (mut review, members, mut mirrored) = (Review::default(), pipeline.stored().targets(), vec![]);
        for described in found {
            let name = &described.table.name;
            let (old, is_member) = (state.tables.get(name), members.contains(name));
            let is_required = settings.tables.is_some() || (is_member && old.is_none_or(|old| !old.is_missing));
            let obstacle = || match () {
                () if !described.is_readable => Some(format!("table '{name}' cannot be read by user '{}'", settings.user)),
                () if store.table(name).is_some() || store.view(name).is_some() => {
                    Some(format!("name '{name}' is in use in Stoa"))
                }
                () => None,
            };
            match described.problem.clone().or_else(|| if is_required || is_member { None } else { obstacle() }) {
                Some(problem) if is_required => review.problem = Some(problem),
                // Somebody else's new table must not stop the mirror.
                Some(problem) => review.notices.push(format!("{problem}; it is not mirrored")),
                None => {
                    review.problem = review.problem.take().or_else(|| exposure(store, state, settings, &described.table));
                    review.notices.extend_from_slice(&described.notices);
                    if is_member {
                        review.follow(store, old, described);
                    } else {
                        review.added.push(described.table.clone());
                    }
                    mirrored.push(name);
                }
            }
        }
        let is_found = |name: &String| mirrored.contains(&name);
        for name in members.iter().filter(|name| !is_found(name)) {
            // RESYNC takes the copy from a missing table.
            match state.tables.get(name).filter(|old| settings.selects(name) && (!old.is_missing || old.copy.is_some())) {
                Some(old) => {
                    review.needs_work |= !old.is_missing;
                    let copy = old.copy.or(Some(TableCopy::default()));
                    review.tables.push(MirroredTable { source: old.source.clone(), copy, is_missing: true });
                }
                None => review.released.push(name.clone()),
            }
        }
        let absent = settings.tables.iter().flatten().filter(|name| !is_found(name) && !members.contains(name));
        review.notices.extend(absent.map(|name| format!("table '{name}' does not exist in the source")));
        review.needs_work |= review.problem.is_some() || !review.added.is_empty() || !review.released.is_empty();
        review
    }

    fn follow(&mut self, store: &dyn Store, old: Option<&MirroredTable>, described: &Described) {
        let copied = old.filter(|old| old.copy.is_some() && !old.is_missing);
        // A column of a storage key cannot be dropped in place.
        let keeps_keys = |source: &SourceTable| {
            store.table(&source.name).is_some_and(|def| {
                def.sort_key.iter().chain(&def.shard_key).all(|at| is_mirrored(source, &def.columns[*at as usize].name))
            })
        };
        let Some((old, source)) = copied.and_then(|old| Some((old, old.source.followed(described).filter(keeps_keys)?))) else {
            let source = old.map_or(&described.table, |old| &old.source).clone();
            self.tables.push(MirroredTable { source, copy: None, is_missing: false });
            self.needs_work = true;
            return;
        };
        self.needs_work |= !source.mirrored().map(|column| column.number).eq(old.source.mirrored().map(|column| column.number));
        self.tables.push(MirroredTable { source, ..old.clone() });
    }

    /// Adds the differences from a state to a change of it.
    pub fn record(&self, state: &State, change: &mut Change) {
        for table in &self.tables {
            let (name, old) = (&table.source.name, state.tables.get(&table.source.name));
            if table.is_missing && old.is_some_and(|old| !old.is_missing) {
                let what = format!("table '{name}' was dropped, renamed or unpublished in the source, and keeps its last rows");
                change.add_error(ErrorRow::of_source(None, format!("{what}: RESYNC TABLE makes it an ordinary table")));
            }
            if old != Some(table) {
                change.put_table(table.clone());
            }
        }
        change.removed_tables.extend(self.released.iter().filter_map(|name| state.tables.get(name)).cloned());
        self.notices.iter().for_each(|notice| change.add_notice(notice));
    }
}
