//! Scans of files and DataFrames, whose columns have one type with `native_types` and another without.
//!
//! The type of a scan's field tells the reader which one to produce. Without the setting, nested columns are JSON, which cannot hold
//! every value. A cast from such a column to a nested type therefore reads the column again in its native type. For JSON files it is the
//! other way round: the text is exact, so INSERT reads that instead of the inferred type.

use stoa_functions::{can_convert, drops_fields};
use stoa_plan::functions::{Function, NestedFunction, OperatorFunction};
use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, ColumnId, DataType, Expr, Field, Node, Plan, ScanColumn, SubplanKind,
    TableFunction, UnaryOp, Window, WindowFunction,
};

use super::aggregates::one_of;
use super::literals::cast;
use super::{Plans, Queries, Relation, column, extended};
use crate::{NativeColumns, TableInfo};

/// The type of a column of a file or DataFrame, given its `plain` and its `native` one. An instant is one under either setting.
#[must_use]
pub fn external_type(plain: DataType, native: DataType, native_types: bool) -> DataType {
    if native_types || native == DataType::Instant { native } else { plain }
}

impl Queries<'_, '_> {
    /// Scans a table of the catalog.
    pub(super) fn scan_named(&mut self, mut info: TableInfo) -> Relation {
        let Some(NativeColumns { types, inferred }) = self.namespace.catalog.native_columns(&info.name) else {
            return self.scan(&info, false);
        };
        for (column, ty) in info.columns.iter_mut().zip(&types) {
            column.ty = external_type(column.ty, *ty, self.settings.native_types);
        }
        let relation = self.scan(&info, false);
        let printed = relation.columns.iter().zip(types).filter(|(field, ty)| !inferred && field.ty.is_json() && ty.is_nested());
        self.columns.exact_types.extend(printed.map(|(field, ty)| (field.id, ty)));
        let parsed = relation.columns.iter().filter(|field| inferred && field.ty.is_nested());
        self.columns.exact_types.extend(parsed.map(|field| (field.id, DataType::Json)));
        let decimals = self.namespace.catalog.wide_decimals(&info.name);
        self.columns.wide_decimals.extend(decimals.into_iter().filter_map(|at| relation.columns.get(at)).map(|field| field.id));
        let instants = relation.columns.iter().filter(|field| inferred && field.ty == DataType::Instant);
        self.columns.utc_texts.extend(instants.map(|field| field.id));
        relation
    }
}

impl Plans<'_, '_> {
    /// Lets rows for columns of these types bypass the inferred types of JSON files, which add missing keys and round decimals.
    pub(super) fn without_inferred_types(&mut self, mut relation: Relation, types: &[DataType]) -> Relation {
        for (field, ty) in relation.columns.iter_mut().zip(types) {
            if (field.ty.is_json() || field.ty.is_nested() && field.ty != *ty)
                && !self.columns.exact_types.is_empty()
                && let Some(json) = self.exact_column(&mut relation.plan, field.id, DataType::Json)
            {
                *field = json;
            }
        }
        relation
    }

    /// Lets casts to nested types bypass the JSON of external columns.
    pub(super) fn cast_native_columns(&mut self, plan: &mut Plan) {
        if self.columns.exact_types.is_empty() {
            return;
        }
        plan.walk_mut(&mut |node| {
            let Node::Project { input, exprs } = &mut node.node else { return };
            for (_, expr) in exprs {
                expr.walk_mut(&mut |expr| {
                    if let Some((value, ty)) = cast_parts(expr)
                        && ty.is_nested()
                        && value.data_type().is_json()
                        && let Some(native) = value.as_column().and_then(|id| self.exact_column(input, id, ty))
                    {
                        *value = column(&native);
                    } else if let Some((value, ty)) = cast_parts(expr)
                        && self.settings.changes
                        && ty.is_nested()
                        && value.data_type().is_nested()
                        && !only_widens(value.data_type(), ty)
                        && !drops_fields(value.data_type(), ty)
                    {
                        let mut search = Search { plans: self, target: DataType::Json, reads_file: false };
                        if let Some(json) = search.value(input, value).filter(|_| search.reads_file) {
                            *value = json;
                        }
                    }
                });
            }
        });
    }

    /// Adds the exact form of a column to the output of a plan, if it comes from a file or DataFrame and can be cast to `target`.
    fn exact_column(&mut self, plan: &mut Plan, id: ColumnId, target: DataType) -> Option<Field> {
        let mut search = Search { plans: self, target, reads_file: false };
        search.column(plan, id).filter(|_| search.reads_file)
    }
}

/// Follows a value back to its scans, and computes its exact form beside it. The optimizer removes what a failed search leaves.
struct Search<'p, 'b, 'a> {
    plans: &'p mut Plans<'b, 'a>,
    /// JSON for the text of a JSON file, or else the nested type that a native column must convert to.
    target: DataType,
    reads_file: bool,
}

impl Search<'_, '_, '_> {
    fn column(&mut self, plan: &mut Plan, id: ColumnId) -> Option<Field> {
        stoa_plan::stack::recurse(|| self.of_node(plan, id))
    }

    fn of_node(&mut self, plan: &mut Plan, id: ColumnId) -> Option<Field> {
        let target = self.target;
        match &mut plan.node {
            Node::Scan(scan) => {
                let ty = self
                    .plans
                    .columns
                    .exact_types
                    .get(&id)
                    .copied()
                    .filter(|ty| ty.is_json() == target.is_json() && can_convert(*ty, target))?;
                let json = scan.columns.iter().find(|own| own.field.id == id)?;
                let (ordinal, field) = (json.ordinal, self.plans.columns.field(&json.field.name, ty, true));
                scan.columns.push(ScanColumn { ordinal, field: field.clone() });
                self.reads_file = true;
                Some(field)
            }
            Node::Project { input, exprs } => self.passed(input, exprs, id),
            Node::Aggregate(groups) if target.is_json() => {
                let (field, exact) = self.of_groups(groups, id)?;
                *plan = extended(plan.take(), vec![(field.clone(), exact)]);
                Some(field)
            }
            Node::Aggregate(groups) if groups.grouping_sets.is_empty() => self.passed(&mut groups.input, &mut groups.keys, id),
            Node::Window(window) if target.is_json() => self.of_window(window, id),
            Node::Generate(rows) if rows.field.id == id && rows.function == TableFunction::Unnest && target.is_json() => {
                let [list] = &mut rows.args[..] else { return None };
                let field = self.plans.columns.field(&rows.field.name, DataType::Json, true);
                let inferred = cast(column(&field), rows.field.ty).ok()?;
                let documents = self.value(&mut rows.input, list).filter(|_| self.reads_file)?;
                *list = cast(documents, DataType::list(DataType::Json)).ok()?;
                let own = std::mem::replace(&mut rows.field, field.clone());
                self.plans.columns.exact_types.insert(field.id, DataType::Json);
                *plan = extended(plan.take(), vec![(own, inferred)]);
                Some(field)
            }
            Node::Union { inputs, fields } => {
                let at = fields.iter().position(|field| field.id == id)?;
                let branches = inputs.iter_mut().map(|(input, ids)| self.column(input, ids[at]));
                let branches: Vec<Field> = branches.collect::<Option<_>>()?;
                let first = branches.first().filter(|first| branches.iter().all(|other| other.ty == first.ty))?;
                fields.push(self.plans.columns.field(&first.name, first.ty, true));
                inputs.iter_mut().zip(&branches).for_each(|((_, ids), native)| ids.push(native.id));
                fields.last().cloned()
            }
            Node::SubplanScan(scan) => {
                let (source, _) = scan.columns.iter().find(|(_, field)| field.id == id)?;
                let at =
                    self.plans.subplans.plans.iter().position(|subplan| subplan.kind == SubplanKind::Shared(scan.subplan))?;
                let mut shared = self.plans.subplans.plans[at].plan.take();
                let native = self.column(&mut shared, *source);
                self.plans.subplans.plans[at].plan = shared;
                let Field { id, name, ty, .. } = native?;
                let field = self.plans.columns.field(name, ty, true);
                scan.columns.push((id, field.clone()));
                Some(field)
            }
            Node::Values(_) | Node::Aggregate(_) | Node::Recursive(_) => None,
            _ => plan.inputs_mut().into_iter().find_map(|input| self.column(input, id)),
        }
    }

    fn passed(&mut self, input: &mut Plan, exprs: &mut Vec<(Field, Expr)>, id: ColumnId) -> Option<Field> {
        let (own, expr) = exprs.iter().find(|(field, _)| field.id == id)?;
        let exact = self.value(input, expr)?;
        let field = self.plans.columns.field(&own.name, exact.data_type(), true);
        exprs.push((field.clone(), exact));
        Some(field)
    }

    /// Different documents can give the same key, so one of them represents the group.
    fn of_groups(&mut self, groups: &mut Aggregate, id: ColumnId) -> Option<(Field, Expr)> {
        use AggregateFunction as F;
        let key = groups.keys.iter().find(|(field, _)| field.id == id).map(|(field, key)| (field.clone(), one_of(key)));
        let (own, call) = key.or_else(|| groups.calls.iter().find(|(field, _)| field.id == id).cloned())?;
        let ty = match call.function {
            F::AnyValue | F::FirstValue | F::LastValue => DataType::Json,
            F::ArrayAgg if !call.distinct => DataType::list(DataType::Json),
            _ => return None,
        };
        let args = vec![self.value(&mut groups.input, call.args.first()?)?];
        let exact = self.plans.columns.field(&own.name, ty, true);
        groups.calls.push((exact.clone(), AggregateCall { args, ty, ..call }));
        // A grouping set may omit the key.
        let present = Expr::Unary { op: UnaryOp::IsNotNull, input: Box::new(column(&own)) };
        let branches = vec![(present, cast(column(&exact), DataType::Json).ok()?)];
        Some((
            self.plans.columns.field(own.name, DataType::Json, true),
            Expr::Case { branches, otherwise: None, ty: DataType::Json },
        ))
    }

    fn of_window(&mut self, window: &mut Window, id: ColumnId) -> Option<Field> {
        use WindowFunction::{FirstValue, Lag, LastValue, Lead, NthValue};
        let Some((own, mut call)) = window.calls.iter().find(|(field, _)| field.id == id).cloned() else {
            return self.column(&mut window.input, id);
        };
        if !matches!(call.function, FirstValue | LastValue | NthValue | Lag | Lead) {
            return None;
        }
        // The value and the default, without the offset between them.
        for arg in call.args.iter_mut().step_by(2) {
            *arg = self.value(&mut window.input, arg)?;
        }
        let field = self.plans.columns.field(own.name, DataType::Json, true);
        window.calls.push((field.clone(), call));
        Some(field)
    }

    fn value(&mut self, input: &mut Plan, value: &Expr) -> Option<Expr> {
        use NestedFunction::{ListConcat, ListExtract, ListSlice, ListValue, StructExtract, StructPack};
        let (own, ty) = (value.data_type(), DataType::Json);
        let exact = match value {
            Expr::Column(id, _) => return self.column(input, *id).as_ref().map(column),
            _ if !self.target.is_json() => return None,
            Expr::Literal(_) if own.is_nested() || own.is_json() || own == DataType::Null => {
                cast(value.clone(), ty).ok().filter(|json| cast(json.clone(), own).is_ok_and(|back| back == *value))?
            }
            _ if let Some((_, operand)) = super::elements::as_marked(value) => self.value(input, operand)?,
            // An earlier search has made `unnest` return documents.
            Expr::Cast { input: operand, .. }
                if let Expr::Column(id, DataType::Json) = **operand
                    && self.plans.columns.exact_types.get(&id) == Some(&ty) =>
            {
                self.reads_file = true;
                Expr::Column(id, ty)
            }
            Expr::Cast { input: operand, .. } if only_widens(operand.data_type(), own) => self.value(input, operand)?,
            Expr::Case { branches, otherwise, .. } => {
                let (mut branches, mut otherwise) = (branches.clone(), otherwise.clone());
                for result in branches.iter_mut().map(|(_, result)| result).chain(otherwise.as_deref_mut()) {
                    *result = self.value(input, result)?;
                }
                Expr::Case { branches, otherwise, ty }
            }
            Expr::Function { function, args, .. } => {
                let (takes_containers, ty) = match *function {
                    Function::COALESCE => (false, ty),
                    Function::Nested(ListValue | StructPack) => (false, of_documents(own)?),
                    Function::Nested(ListExtract | StructExtract) => (true, ty),
                    Function::Nested(ListSlice | ListConcat) => (true, of_documents(own)?),
                    _ => return None,
                };
                let args = args.iter().map(|arg| match arg.data_type() {
                    _ if !takes_containers => self.value(input, arg),
                    ty if ty.is_nested() => cast(self.value(input, arg)?, of_documents(ty)?).ok(),
                    _ => Some(arg.clone()),
                });
                Expr::Function { function: *function, args: args.collect::<Option<_>>()?, ty }
            }
            _ => return None,
        };
        cast(exact, ty).ok()
    }
}

/// A list or struct type with JSON in place of its children.
fn of_documents(ty: DataType) -> Option<DataType> {
    match ty {
        DataType::List(_) => Some(DataType::list(DataType::Json)),
        DataType::Struct(own) => {
            DataType::structure(own.fields().iter().map(|(name, _)| (name.clone(), DataType::Json)).collect()).ok()
        }
        _ => None,
    }
}

/// Whether a cast only gives a value the common type of several files.
fn only_widens(from: DataType, to: DataType) -> bool {
    match (from, to) {
        (DataType::List(from), DataType::List(to)) => only_widens(from.element(), to.element()),
        (DataType::Struct(from), DataType::Struct(to)) => from
            .fields()
            .iter()
            .all(|(name, ty)| to.fields().iter().any(|(other, wider)| name == other && only_widens(*ty, *wider))),
        (DataType::Null, _) | (DataType::Int64, DataType::Float64) => true,
        _ => from == to || to.is_json() && (from.is_nested() || from.is_json()),
    }
}

/// The operand and the target type of a cast.
fn cast_parts(expr: &mut Expr) -> Option<(&mut Expr, DataType)> {
    match expr {
        Expr::Cast { input, ty, .. } => Some((input, *ty)),
        Expr::Function { function: Function::Operator(OperatorFunction::CastInZone), args, ty } => Some((args.first_mut()?, *ty)),
        _ => None,
    }
}
