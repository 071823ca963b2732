//! Default collations in DDL. A column takes its collation when it is declared, so later changes of a default do not affect it.

use stoa_columnstore::{ColumnDef, Computed, TableDef, UniqueKey};
use stoa_plan::names::TableName;
use stoa_plan::types::internal::ColumnType;
use stoa_plan::{Collation, DataType};

use crate::Result;
use crate::context::Context;

/// Whether a column has a type that can have a collation.
pub(super) fn is_collatable(column: &ColumnDef) -> bool {
    let ty = column.logical_type();
    matches!(ty, DataType::Utf8 | DataType::Collated(_)) || ty.has_numbered_labels()
}

/// A newly declared column with its own collation, or else the default. The binary collation is not recorded.
pub(crate) fn resolved(cx: &Context, column: ColumnDef, default: Option<Collation>) -> ColumnDef {
    let declared = column.column_type();
    let collation = available(cx, declared.collation.or(default).filter(|_| is_collatable(&column)));
    let sql_type = declared.with_collation(collation).encode();
    ColumnDef { sql_type, ..column }
}

/// The declared type of a column after MODIFY or CHANGE. These repeat the whole declaration, which does not upgrade its collation.
pub(super) fn redeclared(old: &ColumnDef, new: &stoa_sql::ColumnDef, default: Option<Collation>) -> String {
    let (declared, current) =
        (ColumnType::decode(new.ty, &new.sql_type), old.column_type().collation.filter(|own| own.is_superseded()));
    // Version 1 recorded `latin1_general_ci` and `latin1_bin` under the names of `utf8mb4`.
    let name = |collation: Option<Collation>| collation.map(|own| own.in_version_1().name());
    let is_repeated = name(declared.collation.or(default)) == name(current);
    if is_repeated { declared.with_collation(current).encode() } else { new.sql_type.clone() }
}

/// The default collation of a table. That of a character set applies only if `collation_server` ignores case, as it does in MySQL.
pub(crate) fn of_table(cx: &Context, table: &str, declared: Option<Collation>) -> Result<Option<Collation>> {
    let elsewhere = TableName::decode(table).database.map(|name| cx.store.in_database(name)).transpose()?;
    let server = cx.variables.effective().server_collation;
    let declared =
        declared.filter(|own| !own.is_coercible() || (!own.is_binary() && server.is_some_and(Collation::ignores_case)));
    let inherited = || elsewhere.as_ref().unwrap_or(&cx.store).collation().or(server);
    Ok(available(cx, declared.map(Collation::implicit).or_else(inherited)))
}

/// A table whose expressions name only the versions of collations that all nodes have.
pub(super) fn supported_in_expressions(cx: &Context, mut def: TableDef) -> TableDef {
    if !cx.store.deployment().lacks_collation_weights() || !def.needs_version_5() {
        return def;
    }
    cx.diagnostics.warn("COLLATE uses version 1 of its collation because not all nodes are upgraded".to_owned());
    // In a catalog, the reported name means version 1.
    for check in &mut def.checks {
        check.condition = Collation::reported_type(&check.condition);
    }
    for ordinal in 0..def.columns.len() {
        let computed = match def.computed(ordinal) {
            Some(Computed::Default(text)) => Computed::Default(Collation::reported_type(text)),
            Some(Computed::Generated(text)) => Computed::Generated(Collation::reported_type(text)),
            Some(Computed::Numbered { .. }) | None => continue,
        };
        def = def.with_computed(ordinal, Some(computed));
    }
    def
}

/// Makes a table that is being created or rebuilt compare JSON by value, if a unique key that `is_new` contains any.
pub(super) fn resolve_json_keys(cx: &Context, def: &mut TableDef, is_new: impl Fn(&UniqueKey) -> bool) {
    let has_json = |key: &UniqueKey| key.columns.iter().any(|ordinal| def.columns[*ordinal as usize].contains_json());
    if !def.unique_keys.iter().any(|key| is_new(key) && has_json(key)) {
        return;
    }
    if cx.store.deployment().lacks_collation_weights() {
        cx.diagnostics.warn("unique keys compare JSON by its text because not all nodes are upgraded".to_owned());
    } else {
        def.key_json_by_value();
    }
}

/// Makes all NaNs equal in the keys of a table that is being created or rebuilt, if a unique key that `is_new` has a float column.
pub(super) fn resolve_float_keys(cx: &Context, def: &mut TableDef, is_new: impl Fn(&UniqueKey) -> bool) {
    let has_float = |key: &UniqueKey| key.columns.iter().any(|ordinal| def.columns[*ordinal as usize].ty.is_floating());
    if !def.unique_keys.iter().any(|key| is_new(key) && has_float(key)) {
        return;
    }
    if cx.store.deployment().lacks_collation_weights() {
        cx.diagnostics.warn("unique keys compare NaNs by their bits because not all nodes are upgraded".to_owned());
    } else {
        def.key_nans_by_value();
    }
}

/// Earlier releases accept and ignore collations, and so does a cluster that still has such nodes.
fn available(cx: &Context, collation: Option<Collation>) -> Option<Collation> {
    let collation = collation.filter(|collation| !collation.is_binary())?;
    if cx.has_level_0_nodes() {
        let collation = collation.reported_name();
        cx.diagnostics.warn(format!("strings use binary collation until all nodes are upgraded: {collation} is ignored"));
        return None;
    }
    let supported = cx.supported_version(collation);
    if supported.is_binary() {
        cx.diagnostics.warn(format!("{supported} yields to other collations because not all nodes are upgraded"));
        return None;
    }
    if supported != collation {
        cx.diagnostics.warn(format!("strings use {} because not all nodes are upgraded", supported.written_name()));
    }
    Some(supported)
}
