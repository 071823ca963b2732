//! The order of an ASOF join. Its table is a [band](super::band) in which a probe row takes the last entry up to its own value.
//!
//! Values become integers that grow toward the nearest row. Types that do not fit 64 bits become their rank among the build values.

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::row::{Row, RowConverter, SortField};
use stoa_plan::{BinaryOp, DataType};

use super::band::{Band, Span, ordered};
use super::index::Index;
use super::keys::Integers;
use crate::batch::canonical;
use crate::operators::sort::order::{OrderKeys, Prefixed};
use crate::{Batch, CancelToken, Error, Result};

/// The comparison `probe value op build value`.
#[derive(Clone, Copy)]
pub(crate) struct AsofOrder {
    /// The position of the value among the build columns. It is never NULL there.
    pub column: usize,
    pub ty: DataType,
    pub op: BinaryOp,
}

impl AsofOrder {
    /// Whether a larger build value is nearer.
    fn looks_back(self) -> bool {
        matches!(self.op, BinaryOp::Gt | BinaryOp::GtEq)
    }

    /// Makes keys that grow toward the nearest row.
    pub fn converter(self) -> Result<RowConverter> {
        let options = SortOptions { descending: !self.looks_back(), nulls_first: true };
        Ok(RowConverter::new(vec![SortField::new_with_options(self.ty.to_arrow(), options)])?)
    }

    /// The keys of values.
    pub fn keys(self, converter: &RowConverter, values: &ArrayRef, cancel: &CancelToken) -> Result<OrderKeys> {
        OrderKeys::new(converter, &[canonical(values, self.ty)?], values.len(), cancel)
    }

    fn fits_64_bits(self) -> bool {
        use DataType as T;
        let is_time = matches!(self.ty, T::Date | T::Time | T::Timestamp | T::Instant);
        let is_number = matches!(self.ty, T::Float32 | T::Float64 | T::Decimal { precision: ..=18, .. });
        is_time || is_number || self.ty.is_integer() && self.ty != T::UInt64
    }
}

/// The build values in order.
struct Ranks {
    converter: RowConverter,
    keys: OrderKeys,
    sorted: Vec<Prefixed>,
}

impl Ranks {
    fn new(order: AsofOrder, values: &ArrayRef, cancel: &CancelToken) -> Result<Ranks> {
        let converter = order.converter()?;
        let keys = order.keys(&converter, values, cancel)?;
        let mut sorted = keys.all();
        keys.sort(&mut sorted, cancel)?;
        Ok(Ranks { converter, keys, sorted })
    }

    /// The code of a value. Build values have odd ones, and the values between them even ones.
    fn code(&self, key: Row<'_>) -> i64 {
        let rank = self.sorted.partition_point(|(_, row)| self.keys.row(*row) < key);
        2 * rank as i64 + i64::from(self.sorted.get(rank).is_some_and(|(_, row)| self.keys.row(*row) == key))
    }

    /// Those of the build values, by row.
    fn own_codes(&self) -> Vec<i64> {
        let (mut codes, mut rank) = (vec![0; self.sorted.len()], 0);
        for equal in self.sorted.chunk_by(|a, b| self.keys.row(a.1) == self.keys.row(b.1)) {
            equal.iter().for_each(|(_, row)| codes[*row as usize] = 2 * rank + 1);
            rank += equal.len() as i64;
        }
        codes
    }
}

/// Turns the values of both sides into the integers of a band.
pub(crate) struct Nearest {
    order: AsofOrder,
    ranks: Option<Ranks>,
    /// The bytes that it holds, about.
    pub memory: usize,
}

impl Nearest {
    /// Orders the rows of each key of an index. `None` if keys are unique: the comparison is then an ordinary residual.
    pub fn new(index: &mut Index, order: AsofOrder, rows: &Batch, cancel: &CancelToken) -> Result<Option<(Band, Nearest)>> {
        let Some((starts, entries)) = (!index.is_unique()).then(|| index.entries()).flatten() else { return Ok(None) };
        let (values, mut nearest) = (&rows.columns[order.column], Nearest { order, ranks: None, memory: 0 });
        let codes = if order.fits_64_bits() {
            nearest.codes(values, cancel)?.values
        } else {
            let ranks = Ranks::new(order, values, cancel)?;
            nearest.memory = ranks.sorted.iter().map(|(_, row)| ranks.keys.row(*row).data().len() + 3 * size_of::<u64>()).sum();
            nearest.ranks.insert(ranks).own_codes().into()
        };
        Ok(Some((Band::sorted(&starts, entries, |row| codes[row as usize], cancel)?, nearest)))
    }

    /// The entries among which each probe value takes the last.
    pub fn spans(&self, values: &ArrayRef, cancel: &CancelToken) -> Result<Vec<Span>> {
        let Integers { values, valid } = self.codes(values, cancel)?;
        let step = i64::from(matches!(self.order.op, BinaryOp::Lt | BinaryOp::Gt));
        let is_valid = |row: usize| valid.as_ref().is_none_or(|valid| valid.is_valid(row));
        Ok(values.iter().enumerate().map(|(row, code)| Span::up_to(code.checked_sub(step).filter(|_| is_valid(row)))).collect())
    }

    fn codes(&self, values: &ArrayRef, cancel: &CancelToken) -> Result<Integers<'static>> {
        let values = canonical(values, self.order.ty)?;
        let Some(ranks) = &self.ranks else {
            let own = ordered(&values).ok_or_else(|| Error::Internal("the values of an ASOF join have no order".into()))?;
            let flip = if self.order.looks_back() { 0 } else { !0 };
            return Ok(Integers { values: own.values.iter().map(|value| value ^ flip).collect(), valid: own.valid });
        };
        let (own, mut codes) = (self.order.keys(&ranks.converter, &values, cancel)?, Vec::with_capacity(values.len()));
        for rows in cancel.pieces(values.len()) {
            codes.extend(rows?.map(|row| ranks.code(own.row(row as u32))));
        }
        Ok(Integers { values: codes.into(), valid: values.logical_nulls() })
    }
}
