//! Compiles the plan of a stream: batches from a client, a file reader or a pipeline.

use std::sync::Arc;

use stoa_columnstore::TableDef;
use stoa_plan::write::internal::Casts;
use stoa_plan::{DataType, Expr, Field, Node, Query};
use stoa_sql::internal::bind_stream;
use stoa_sql::{Dialect, OnDuplicate, Zone};

use super::steps::{Clause, SetList, check_assigned, insert_kind};
use super::{Compiler, Draft, validated_json};
use crate::names::view::table_info;
use crate::statements::Queries;
use crate::write_plan::{Source, Verb, WritePlan};
use crate::{Error, Result};

/// The batches of a stream, and what becomes of their rows.
pub(crate) struct StreamSpec<'a> {
    /// It need not be in the catalog yet.
    pub table: Arc<TableDef>,
    /// For each column of a batch, its ordinal in the table and the type of its values. The other columns get their defaults.
    pub columns: &'a [(usize, DataType)],
    pub on_duplicate: OnDuplicate,
    /// For [`OnDuplicate::Update`], the bound SET list and the columns that it assigns.
    pub set_list: Option<(Query, &'a [String])>,
    /// Those of the assignment cast.
    pub dialect: Dialect,
    pub zone: Zone,
}

/// The plan for a [`crate::writes::stream::WriteStream`]. The caller checks privileges.
pub(crate) fn compile_stream(queries: &Queries, spec: StreamSpec<'_>) -> Result<WritePlan> {
    let StreamSpec { table: def, columns, on_duplicate, set_list, dialect, zone } = spec;
    let named = column_names(&def, columns)?;
    let mut view = queries.view();
    view.view.zone = zone;
    let (bound, _) = bind_stream(&table_info(&def), columns, dialect, &view)?;
    let compiler = Compiler::new(queries, def.clone());
    let clause = Clause { kind: insert_kind(&def, on_duplicate, None)?, columns: &named };
    let mut draft = Draft { valid_json: validated_json(&bound), ..Draft::new(Verb::Insert(on_duplicate), vec![clause]) };
    draft.options.casts = casts(&bound)?;
    if let Some((bound, assigned)) = set_list {
        check_assigned(&def, assigned)?;
        draft.set_list = Some(SetList::new(&def, compiler.queries.physical(bound)?, assigned));
    }
    Ok(compiler.without_query(draft, Source::Stream(columns.iter().map(|(_, ty)| *ty).collect()))?.plan)
}

fn column_names(def: &TableDef, columns: &[(usize, DataType)]) -> Result<Vec<String>> {
    let mut names = Vec::with_capacity(columns.len());
    for (ordinal, _) in columns {
        let column = def.columns.get(*ordinal);
        let name = &column.ok_or_else(|| Error::Invalid(format!("table '{}' has no column {}", def.name, ordinal + 1)))?.name;
        if names.contains(name) {
            return Err(Error::Invalid(format!("column '{name}' specified more than once")));
        }
        names.push(name.clone());
    }
    if names.is_empty() {
        return Err(Error::Invalid(format!("rows for table '{}' need at least one column", def.name)));
    }
    Ok(names)
}

/// The expressions of a query that projects a scan. `None` if it passes the columns on as they are.
fn casts(bound: &Query) -> Result<Option<Casts>> {
    let (mut plan, mut output) = (&bound.root, Vec::from_iter(bound.output.iter().map(|field| Expr::Column(field.id, field.ty))));
    while let Node::Project { input, exprs } = &plan.node {
        output.iter_mut().for_each(|expr| inline(expr, exprs));
        plan = input;
    }
    let Node::Scan(_) = &plan.node else {
        return Err(stoa_exec::Error::Internal("an assignment cast is no projection".into()).into());
    };
    let input = plan.fields();
    let is_identity = output.iter().map(Expr::as_column).eq(input.iter().map(|field| Some(field.id)));
    Ok((!is_identity).then_some(Casts { input, output }))
}

/// Replaces the columns of a projection with their expressions.
fn inline(expr: &mut Expr, projection: &[(Field, Expr)]) {
    match projection.iter().find(|(field, _)| expr.as_column() == Some(field.id)) {
        Some((_, definition)) => *expr = definition.clone(),
        None => expr.children_mut().into_iter().for_each(|child| inline(child, projection)),
    }
}
