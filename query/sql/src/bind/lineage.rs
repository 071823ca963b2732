//! The table columns that a query returns unchanged, for the result metadata of MySQL clients.

use std::collections::HashMap;
use std::sync::Arc;

use sqlparser::ast::Query as Ast;
use stoa_functions::mysql_time::VARYING_DIGITS;
use stoa_plan::{ColumnId, DataType, Expr, Field, Query};

use super::{Binder, Instants, Queries, Relation, column};
use crate::{Catalog, QueryText, SqlError};

/// Where a column comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The name or alias of the outermost FROM item that has it.
    pub item: Option<Arc<str>>,
    /// The catalog name of its table, and its ordinal there.
    pub stored: Option<(Arc<str>, usize)>,
    /// The same for the floating-point column that it is the SUM, MIN or MAX of.
    pub aggregated: Option<(Arc<str>, usize)>,
    /// The catalog name of the outermost view that has it, and its name there.
    pub view: Option<(Arc<str>, String)>,
}

/// A column of a result, before it is converted for the client.
#[derive(Clone, Debug, PartialEq)]
pub struct ResultColumn {
    /// Where it comes from.
    pub lineage: Lineage,
    /// Its logical type.
    pub ty: DataType,
    /// Whether it may be NULL.
    pub nullable: bool,
    /// Its fractional seconds precision, if that is fixed.
    pub second_digits: Option<u8>,
}

/// As [`super::bind_query`], with the result columns if the query is in the MySQL dialect.
///
/// # Errors
/// As [`super::bind_query`].
pub fn bind_result(query: &QueryText, catalog: &dyn Catalog) -> Result<(Query, Vec<ResultColumn>), SqlError> {
    client_result(query, catalog).map(|(query, _, columns)| (query, columns))
}

/// As [`bind_result`], and whether the plan is the same whenever it is bound.
pub(crate) fn client_result(query: &QueryText, catalog: &dyn Catalog) -> Result<(Query, bool, Vec<ResultColumn>), SqlError> {
    query.bound(|| {
        let (tree, mut binder) = (query.tree()?, Binder::of(query, catalog));
        let (relation, columns) = binder.queries().client_result(&tree)?;
        binder.finish(relation).map(|(query, is_immutable)| (query, is_immutable, columns))
    })
}

/// The lineage of a statement's columns. By default nothing is recorded.
#[derive(Default)]
pub(super) struct Lineages(Option<HashMap<ColumnId, Lineage>>);

impl Lineages {
    fn update(&mut self, name: &str, fields: &[Field], set: impl Fn(&mut Lineage, Arc<str>, usize)) {
        let Some(known) = &mut self.0 else { return };
        let name: Arc<str> = name.into();
        for (at, field) in fields.iter().enumerate() {
            set(known.entry(field.id).or_default(), name.clone(), at);
        }
    }

    pub(super) fn note_table(&mut self, name: &str, ordinals: &[usize], fields: &[Field]) {
        self.update(name, fields, |lineage, name, at| lineage.stored = Some((name, ordinals[at])));
    }

    pub(super) fn note_view(&mut self, name: &str, fields: &[Field]) {
        self.update(name, fields, |lineage, name, at| lineage.view = Some((name, fields[at].name.clone())));
    }

    pub(super) fn note_item(&mut self, name: &str, fields: &[Field]) {
        self.update(name, fields, |lineage, name, _| lineage.item = Some(name));
    }

    /// A column that repeats another one has the same lineage.
    pub(super) fn note_value(&mut self, field: &Field, value: &Expr) {
        if let Some(known) = &mut self.0
            && let Some(lineage) = value.as_column().and_then(|id| known.get(&id).cloned())
        {
            known.insert(field.id, lineage);
        }
    }

    /// An aggregate that has the declared decimals of its floating-point argument.
    pub(super) fn note_aggregate(&mut self, field: &Field, argument: &Expr) {
        let argument = if let Expr::Cast { input, .. } = argument { &**input } else { argument };
        if let Some(known) = &mut self.0
            && matches!(field.ty, DataType::Float32 | DataType::Float64)
            && let Expr::Column(id, DataType::Float32 | DataType::Float64) = argument
        {
            let aggregated = known.get(id).and_then(|lineage| lineage.stored.clone());
            known.insert(field.id, Lineage { aggregated, ..Lineage::default() });
        }
    }

    /// Makes a column count as computed.
    pub(super) fn forget(&mut self, id: ColumnId) {
        if let Some(known) = &mut self.0 {
            known.remove(&id);
        }
    }
}

impl Queries<'_, '_> {
    /// Binds a query whose rows go to the client.
    pub(super) fn client_result(&mut self, query: &Ast) -> Result<(Relation, Vec<ResultColumn>), SqlError> {
        self.columns.lineages = Lineages(self.settings.dialect.is_mysql().then(HashMap::new));
        self.lifting.iter_mut().for_each(|lifting| lifting.begin_result(query));
        let mut relation = self.query(query)?;
        super::mysql::check_result(&self.conversions(), &mut relation.plan);
        self.lifting.iter_mut().for_each(|lifting| lifting.end_result(query));
        let known = self.columns.lineages.0.take();
        let traced = |field: &Field| {
            let lineage = known.as_ref()?.get(&field.id).cloned().unwrap_or_default();
            let has_seconds = matches!(field.ty, DataType::Time | DataType::Timestamp | DataType::Instant);
            let second_digits = has_seconds
                .then(|| self.columns.second_digits(&column(field), self.settings.dialect))
                .filter(|digits| *digits < VARYING_DIGITS);
            Some(ResultColumn { lineage, ty: field.ty, nullable: field.nullable, second_digits })
        };
        let columns = relation.columns.iter().map_while(traced).collect();
        Ok((self.plans().shown(relation, Instants::Shown)?, columns))
    }
}
