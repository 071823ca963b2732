//! The rules of a table for a new row: first its computed defaults, then its generated columns in order, then its CHECK constraints.
//!
//! Statements and streams bind them as one program. A pipeline binds each value apart, because its reader names the column of any error.

use stoa_columnstore::{Computed, TableDef};
use stoa_exec::write::internal::runs_in_stages;
use stoa_plan::{DataType, Query};
use stoa_sql::{Catalog, RowQuery, RowSelection, RowValue, TableColumn, TableInfo};

use crate::Result;
use crate::names::view::table_info;
use crate::statements::Queries;
use crate::statements::expressions;

/// Adds the value of the column with an ordinal, or else a condition, and returns its slot.
pub(crate) type AddValue<'a> = dyn FnMut(Option<usize>, RowValue) -> Result<usize> + 'a;

/// The slots of a row to which the rules were applied.
pub(crate) struct CompleteRow {
    pub columns: Vec<usize>,
    /// For each constraint, whether the row violates it.
    pub violations: Vec<usize>,
}

/// The table that rules scan.
pub(crate) fn scanned(def: &TableDef) -> TableInfo {
    TableInfo { name: stoa_sql::CHANGED.to_owned(), shard_key: vec![], unique_keys: vec![], ..table_info(def) }
}

/// The default of a column, unless it is a constant, which the source supplies.
pub(crate) fn computed_default(def: &TableDef, ordinal: usize) -> Option<RowValue> {
    let Some(Computed::Default(text)) = def.computed(ordinal) else { return None };
    Some(expressions::default(text, def.columns[ordinal].logical_type()))
}

/// Applies the rules to the slots of a source, which lacks only computed columns.
pub(crate) fn complete(def: &TableDef, mut slots: Vec<Option<usize>>, add: &mut AddValue<'_>) -> Result<CompleteRow> {
    for (ordinal, slot) in slots.iter_mut().enumerate().filter(|(_, slot)| slot.is_none()) {
        *slot = computed_default(def, ordinal).map(|value| add(Some(ordinal), value)).transpose()?;
    }
    for (ordinal, column) in def.columns.iter().enumerate() {
        if let Some(Computed::Generated(text)) = def.computed(ordinal) {
            let visible = expressions::generation_scope(def, ordinal, text, |at| slots[at]);
            slots[ordinal] = Some(add(Some(ordinal), expressions::assigned(text, &visible, column.logical_type()))?);
        }
    }
    let all = expressions::scope(def, |ordinal| slots[ordinal]);
    let violations = def.checks.iter().map(|check| add(None, expressions::violation(&check.condition, &all)));
    Ok(CompleteRow { violations: violations.collect::<Result<_>>()?, columns: slots.into_iter().flatten().collect() })
}

/// The rules as a [`stoa_plan::write::RowRules::program`].
pub(crate) fn program(queries: &Queries, def: &TableDef, omitted: &[u32]) -> Result<Query> {
    let (mut info, catalog) = (scanned(def), queries.view());
    info.columns.insert(0, TableColumn::plain("$row", DataType::UInt64, false));
    let mut query = RowQuery::new(info.columns.len()).at(catalog.timestamp());
    let given = (0..def.columns.len()).map(|ordinal| (!omitted.contains(&(ordinal as u32))).then_some(1 + ordinal));
    let CompleteRow { columns, violations } = complete(def, given.collect(), &mut |_, value| Ok(query.push(value)))?;
    expressions::declare_columns(&mut query, def, columns.iter().copied().enumerate());
    let mut output = vec![0];
    for (column, slot) in def.columns.iter().zip(columns) {
        output.push(if column.is_interval() { query.push(RowValue::Slot(slot).cast(DataType::Utf8)) } else { slot });
    }
    output.extend(violations);
    let (bound, _) = query.bind_in(&info, &catalog, RowSelection::All, &output)?;
    if runs_in_stages(def, &bound) { Ok(bound) } else { queries.physical_over_rows(bound) }
}
