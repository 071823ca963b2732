//! Scans of files and DataFrames, whose columns have one type with `native_types` and another without.
//!
//! The type of a scan's field tells the reader which one to produce. Without the setting, nested columns are JSON, which cannot hold
//! every value. A cast from such a column to a nested type therefore reads the column again in its native type. For JSON files it is the
//! other way round: the text is exact, so INSERT reads that instead of the inferred type.

use stoa_functions::{Zone, can_convert};
use stoa_plan::functions::{Function, OperatorFunction};
use stoa_plan::{ColumnId, DataType, Expr, Field, Node, Plan, ScanColumn, SubplanKind};

use super::{Binder, Relation, column};
use crate::{NativeColumns, TableInfo};

impl Binder<'_> {
    /// Scans a table of the catalog.
    pub(super) fn scan_named(&mut self, mut info: TableInfo) -> Relation {
        let Some(NativeColumns { types, inferred }) = self.catalog.native_columns(&info.name) else {
            return self.scan(&info, false);
        };
        // A TIMESTAMP in UTC means the same instant only to a session in UTC.
        let needs_zone = self.catalog.session().zone != Zone::UTC;
        for (column, ty) in info.columns.iter_mut().zip(&types) {
            if self.native_types() || needs_zone && *ty == DataType::Instant {
                column.ty = *ty;
            }
        }
        let relation = self.scan(&info, false);
        let printed = relation.columns.iter().zip(types).filter(|(field, ty)| !inferred && field.ty.is_json() && ty.is_nested());
        self.exact_types.extend(printed.map(|(field, ty)| (field.id, ty)));
        let parsed = relation.columns.iter().filter(|field| inferred && field.ty.is_nested());
        self.exact_types.extend(parsed.map(|field| (field.id, DataType::Json)));
        relation
    }

    /// Lets rows for columns of these types bypass the inferred types of JSON files, which add missing keys and round decimals.
    pub(super) fn without_inferred_types(&mut self, mut relation: Relation, types: &[DataType]) -> Relation {
        for (field, ty) in relation.columns.iter_mut().zip(types) {
            if field.ty.is_nested()
                && field.ty != *ty
                && !self.exact_types.is_empty()
                && let Some(json) = self.exact_column(&mut relation.plan, field.id, DataType::Json)
            {
                *field = json;
            }
        }
        relation
    }

    /// Lets casts to nested types bypass the JSON of external columns.
    pub(super) fn cast_native_columns(&mut self, plan: &mut Plan) {
        if self.exact_types.is_empty() {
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
                    }
                });
            }
        });
    }

    /// Adds the exact form of a column to the output of a plan, if it comes unchanged from a scan and can be cast to `target`.
    fn exact_column(&mut self, plan: &mut Plan, id: ColumnId, target: DataType) -> Option<Field> {
        match &mut plan.node {
            Node::Scan(scan) => {
                let ty = self.exact_types.get(&id).copied().filter(|ty| can_convert(*ty, target))?;
                let json = scan.columns.iter().find(|own| own.field.id == id)?;
                let (ordinal, field) = (json.ordinal, self.field(&json.field.name, ty, true));
                scan.columns.push(ScanColumn { ordinal, field: field.clone() });
                Some(field)
            }
            Node::Project { input, exprs } => self.pass_exact_column(input, exprs, id, target),
            // Different documents can give the same struct, and would split its group.
            Node::Aggregate(aggregate) if aggregate.grouping_sets.is_empty() && !target.is_json() => {
                self.pass_exact_column(&mut aggregate.input, &mut aggregate.keys, id, target)
            }
            Node::Union { inputs, fields } => {
                let at = fields.iter().position(|field| field.id == id)?;
                let branches = inputs.iter_mut().map(|(input, ids)| self.exact_column(input, ids[at], target));
                let branches: Vec<Field> = branches.collect::<Option<_>>()?;
                let first = branches.first().filter(|first| branches.iter().all(|other| other.ty == first.ty))?;
                fields.push(self.field(&first.name, first.ty, true));
                inputs.iter_mut().zip(&branches).for_each(|((_, ids), native)| ids.push(native.id));
                fields.last().cloned()
            }
            Node::SubplanScan(scan) => {
                let (source, _) = scan.columns.iter().find(|(_, field)| field.id == id)?;
                let at = self.subplans.iter().position(|subplan| subplan.kind == SubplanKind::Shared(scan.subplan))?;
                let mut shared = self.subplans[at].plan.take();
                let native = self.exact_column(&mut shared, *source, target);
                self.subplans[at].plan = shared;
                let Field { id, name, ty, .. } = native?;
                let field = self.field(name, ty, true);
                scan.columns.push((id, field.clone()));
                Some(field)
            }
            Node::Values(_) | Node::Aggregate(_) | Node::Recursive(_) => None,
            _ => plan.inputs_mut().into_iter().find_map(|input| self.exact_column(input, id, target)),
        }
    }

    fn pass_exact_column(
        &mut self,
        input: &mut Plan,
        exprs: &mut Vec<(Field, Expr)>,
        id: ColumnId,
        target: DataType,
    ) -> Option<Field> {
        let (_, expr) = exprs.iter().find(|(field, _)| field.id == id)?;
        let native = self.exact_column(input, expr.as_column()?, target)?;
        let field = self.field(&native.name, native.ty, true);
        exprs.push((field.clone(), column(&native)));
        Some(field)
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
