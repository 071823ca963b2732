//! Prunes Hive partitions, row groups and pages as segments are pruned: [`native_predicate`] translates a condition, and the zone maps of
//! the column store decide it. This module only presents the statistics of files as zone maps.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt64Array};
use stoa_columnstore::{Datum, Predicate, Verdict, Zone};
use stoa_files::internal::{Pruning, keeps_order};
use stoa_files::{BoundsFilter, Files, Filters};
use stoa_plan::{BinaryOp, ColumnId, DataType, Expr, Field, Literal, Scan, ScanColumn};

use crate::expression::{Expression, Parameters, datum, native_predicate};
use crate::operators::scan::statistics::value;
use crate::{Batch, Layout, Settings};

/// A column with all of its values that can pass a condition, if they can be listed.
type Keys = Option<(ColumnId, Vec<Literal>)>;

/// The filters with which a scan skips parts of files.
pub(crate) fn pruning_filters(scan: &Scan, files: &Files, parameters: &Parameters, settings: &Settings) -> Filters {
    let mut filters = Filters::of(scan, &files.columns().iter().map(|(name, _)| name.clone()).collect::<Vec<_>>());
    let builder = Builder { scan, parameters, settings };
    for (conjunct, keys) in scan.filters.iter().filter_map(|filter| builder.tree(filter)) {
        filters.add_conjunct(conjunct, keys);
    }
    filters
}

struct Builder<'a> {
    scan: &'a Scan,
    parameters: &'a Parameters,
    settings: &'a Settings,
}

impl Builder<'_> {
    fn tree(&self, condition: &Expr) -> Option<(Pruning, Keys)> {
        match condition {
            Expr::Binary { op: BinaryOp::And, left, right, .. } => match (self.tree(left), self.tree(right)) {
                (Some((left, keys)), Some((right, others))) => Some((Pruning::Both(Box::new([left, right])), keys.or(others))),
                (left, right) => left.or(right),
            },
            Expr::Binary { op: BinaryOp::Or, left, right, .. } => {
                let ((left, keys), (right, others)) = (self.tree(left)?, self.tree(right)?);
                let keys = keys.zip(others).filter(|(a, b)| a.0 == b.0).map(|(a, b)| (a.0, a.1.into_iter().chain(b.1).collect()));
                Some((Pruning::Either(Box::new([left, right])), keys))
            }
            _ => {
                let [id] = condition.columns()[..] else { return None };
                let column = self.scan.columns.iter().chain(&self.scan.filter_columns).find(|column| column.field.id == id)?;
                let filter = self.on_column(condition, column).or_else(|| self.on_casts(condition, column))?;
                let keys = filter.keys().map(|keys| (id, keys));
                Some((Pruning::Column(Expr::Column(id, column.field.ty), Arc::new(filter)), keys))
            }
        }
    }

    fn on_column(&self, condition: &Expr, column: &ScanColumn) -> Option<ZoneFilter> {
        // The filter on the rows reports an error.
        let predicate = native_predicate(condition, column, self.parameters, self.settings).ok()??;
        Some(ZoneFilter::new(predicate, column.field.ty))
    }

    /// A predicate on casts of the column that preserve its order.
    fn on_casts(&self, condition: &Expr, column: &ScanColumn) -> Option<ZoneFilter> {
        let operands: Vec<&Expr> = condition.children().into_iter().filter(|child| !child.columns().is_empty()).collect();
        let [operand @ Expr::Cast { ty, .. }] = operands[..] else { return None };
        let (mut inner, mut adds_nulls) = (operand, false);
        while let Expr::Cast { input, ty, safe } = inner
            && keeps_order(input.data_type(), *ty)
        {
            (inner, adds_nulls) = (&**input, adds_nulls || *safe);
        }
        let (id, mut condition) = (inner.as_column()?, condition.clone());
        condition.walk_mut(&mut |part| {
            if *part == *operand {
                *part = Expr::Column(id, *ty);
            }
        });
        let field = |ty| Field { ty, nullable: true, ..column.field.clone() };
        let filter = self.on_column(&condition, &ScanColumn { ordinal: column.ordinal, field: field(*ty) })?;
        let casts =
            Expression::compile(operand, &Layout::of(&[field(column.field.ty)], &[]), self.parameters, self.settings).ok()?;
        Some(ZoneFilter { casts: Some(casts), adds_nulls, ..filter })
    }
}

/// A predicate on the statistics of a column.
#[derive(Debug)]
pub(super) struct ZoneFilter {
    predicate: Predicate,
    /// The type of the predicate's values.
    ty: DataType,
    /// Converts bounds to that type, as it does rows.
    casts: Option<Expression>,
    /// TRY_CAST can add NULLs even if it succeeds for both bounds, as it does for NaN.
    adds_nulls: bool,
}

impl ZoneFilter {
    pub fn new(mut predicate: Predicate, ty: DataType) -> ZoneFilter {
        // Zone maps treat the bounds of a float range as included.
        if let Predicate::Range { high: Some((Datum::Float(high), included @ false)), .. } = &mut predicate
            && high.is_finite()
        {
            (*high, *included) = (high.next_down(), true);
        }
        ZoneFilter { predicate, ty, casts: None, adds_nulls: false }
    }

    /// The values of the column that pass, if the predicate lists them.
    pub fn keys(&self) -> Option<Vec<Literal>> {
        let keys = self.predicate.points().filter(|_| self.casts.is_none())?;
        keys.iter().map(|key| Some(Literal { ty: self.ty, value: value(key.clone(), &self.ty.to_arrow())? })).collect()
    }

    /// The known bounds, in the predicate's domain.
    fn data(&self, bounds: &ArrayRef) -> Option<Vec<Option<Datum>>> {
        let bounds = match &self.casts {
            Some(casts) => casts.evaluate(&Batch { columns: vec![bounds.clone()], rows: bounds.len() }).ok()?,
            None => bounds.clone(),
        };
        let bound = |at: usize| {
            let bound = Some(bounds.slice(at, 1)).filter(|bound| bound.logical_null_count() == 0)?;
            datum(&bound, self.ty).ok()?.filter(|bound| !matches!(bound, Datum::Float(value) if value.is_nan()))
        };
        Some((0..bounds.len()).map(bound).collect())
    }
}

impl BoundsFilter for ZoneFilter {
    fn may_pass(&self, min: &ArrayRef, max: &ArrayRef, nulls: Option<&UInt64Array>) -> Option<Vec<bool>> {
        // The row count is unknown, so no zone counts as all NULL.
        let zone = |min, max, has_nulls: bool| Zone { min, max, exact: false, nulls: has_nulls.into(), rows: u64::MAX };
        // Statistics omit NaN, so any part may have one.
        let (nan, has_floats) = (Some(Datum::Float(f64::NAN)), min.data_type().is_floating() && self.ty.to_arrow().is_floating());
        if has_floats && self.predicate.verdicts(&[zone(nan.clone(), nan, false)]) != [Verdict::None] {
            return None;
        }
        let has_nulls = |at: usize| self.adds_nulls || nulls.is_none_or(|nulls| nulls.is_null(at) || nulls.value(at) > 0);
        let bounds = self.data(min)?.into_iter().zip(self.data(max)?).enumerate();
        let zones: Vec<Zone> = bounds.map(|(at, (min, max))| zone(min, max, has_nulls(at))).collect();
        Some(self.predicate.verdicts(&zones).into_iter().map(|verdict| verdict != Verdict::None).collect())
    }
}
