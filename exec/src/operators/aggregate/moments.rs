//! Means, variances and covariances: one pass, mergeable (Chan, Golub, LeVeque).

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::datatypes::Float64Type;
use stoa_functions::masks::rows_of;

use super::slot::Ids;
use super::values::{Cursor, damaged, put_float, put_int};
use super::wide::picked;
use crate::Result;

/// Groups whose moments fit the cache.
const CACHED: usize = 16 * 1024;

/// After this many values, a group's mean is a good origin for the deviations of further ones.
const SETTLED: usize = 64;
/// Rows per group from which a batch is summed first.
const ROWS_A_GROUP: usize = 8;
/// Rows that are summed around one mean. With [`SETTLED`], this bounds the cancellation.
const SUMMED: usize = 4096;

/// The moments of pairs `(x, y)`; for one variable both are the same.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moments {
    pub(crate) n: f64,
    pub(crate) mean_x: f64,
    pub(crate) mean_y: f64,
    pub(crate) xx: f64,
    pub(crate) yy: f64,
    pub(crate) xy: f64,
}

impl Moments {
    fn add(&mut self, x: f64, y: f64) {
        self.n += 1.0;
        let (dx, dy) = (x - self.mean_x, y - self.mean_y);
        self.mean_x += dx / self.n;
        self.mean_y += dy / self.n;
        self.xx += dx * (x - self.mean_x);
        self.yy += dy * (y - self.mean_y);
        self.xy += dx * (y - self.mean_y);
    }

    /// As `add(x, x)`.
    fn add_one(&mut self, x: f64) {
        self.n += 1.0;
        let dx = x - self.mean_x;
        self.mean_x += dx / self.n;
        self.xx += dx * (x - self.mean_x);
        (self.mean_y, self.yy, self.xy) = (self.mean_x, self.xx, self.xx);
    }

    /// Adds values of one variable by their count, and the sums of their deviations from the current mean and of the squares.
    fn add_deviations(&mut self, [count, sum, squares]: [f64; 3]) {
        if count > 0.0 {
            self.n += count;
            let shift = sum / self.n;
            self.mean_x += shift;
            self.xx += if squares.is_infinite() && sum.is_finite() { squares } else { (squares - sum * shift).abs() };
            (self.mean_y, self.yy, self.xy) = (self.mean_x, self.xx, self.xx);
        }
    }

    /// Adds values of one variable, in lanes that vectorize.
    fn add_all(&mut self, values: &[f64]) {
        let (first, values) = values.split_at(SETTLED.saturating_sub(self.n as usize).min(values.len()));
        let (chunks, rest) = values.as_chunks::<8>();
        first.iter().chain(rest).for_each(|x| self.add_one(*x));
        let (mut sums, mut squares, mean) = ([0.0; 8], [0.0; 8], self.mean_x);
        for chunk in chunks {
            for ((sum, square), x) in sums.iter_mut().zip(&mut squares).zip(chunk) {
                *sum += x - mean;
                *square += (x - mean) * (x - mean);
            }
        }
        self.add_deviations([(8 * chunks.len()) as f64, sums.iter().sum(), squares.iter().sum()]);
    }

    pub(crate) fn merge(&mut self, other: &Moments) {
        if other.n == 0.0 {
            return;
        }
        if self.n == 0.0 {
            *self = *other;
            return;
        }
        let n = self.n + other.n;
        let (dx, dy) = (other.mean_x - self.mean_x, other.mean_y - self.mean_y);
        let weight = self.n * other.n / n;
        self.mean_x += dx * other.n / n;
        self.mean_y += dy * other.n / n;
        self.xx += other.xx + dx * dx * weight;
        self.yy += other.yy + dy * dy * weight;
        self.xy += other.xy + dx * dy * weight;
        self.n = n;
    }
}

/// Moments per group.
#[derive(Debug, Default)]
pub(crate) struct MomentFold(pub(crate) Vec<Moments>);

impl MomentFold {
    /// Adds the rows where all arguments are valid floats.
    pub(crate) fn update(&mut self, ids: &Ids<'_>, args: &[ArrayRef]) {
        let Some(x) = args.first().and_then(|a| a.as_primitive_opt::<Float64Type>()) else { return };
        if let (Ids::Many(ids), CACHED..) = (ids, self.0.len()) {
            // Nothing waits for one of these loads, where a division would.
            let moments = ids.iter().map(|id| &self.0[*id as usize]);
            std::hint::black_box(moments.fold(0, |all, moments| all ^ moments.n.to_bits() ^ moments.xy.to_bits()));
        }
        let Some(y) = args.get(1).and_then(|a| a.as_primitive_opt::<Float64Type>()) else {
            let add = |row: usize| self.0[ids.at(row)].add_one(x.values()[row]);
            return match x.nulls().filter(|nulls| nulls.null_count() > 0) {
                None => (0..x.len()).for_each(add),
                Some(nulls) => nulls.valid_indices().for_each(add),
            };
        };
        for row in 0..x.len() {
            if x.is_valid(row) && y.is_valid(row) {
                self.0[ids.at(row)].add(x.value(row), y.value(row));
            }
        }
    }

    /// The fast path of [`MomentFold::update`]. Declines unless there is one variable and few groups.
    pub(crate) fn update_batched(&mut self, ids: &Ids<'_>, args: &[ArrayRef]) -> bool {
        let [x] = args else { return false };
        let x = x.as_primitive_opt::<Float64Type>().filter(|x| x.len() >= SETTLED.max(ROWS_A_GROUP * self.0.len()));
        x.inspect(|x| self.update_few(ids, x)).is_some()
    }

    /// One variable over few groups: a division per group instead of one per row.
    fn update_few(&mut self, ids: &Ids<'_>, x: &Float64Array) {
        let valid = x.nulls().filter(|nulls| nulls.null_count() > 0).map(|nulls| rows_of(nulls.inner()));
        let values = picked(x.values(), valid.as_deref());
        let Ids::Many(ids) = ids else { return values.chunks(SUMMED).for_each(|values| self.0[0].add_all(values)) };
        let (groups, rows) = (self.0.len(), SUMMED.max(self.0.len()));
        for (ids, values) in picked(ids, valid.as_deref()).chunks(rows).zip(values.chunks(rows)) {
            let (all, mut sums) = (&mut self.0[..groups], vec![[0.0; 3]; groups]);
            for (id, x) in ids.iter().zip(values) {
                let (moments, sums) = (&mut all[*id as usize], &mut sums[*id as usize]);
                if moments.n < SETTLED as f64 {
                    moments.add_one(*x);
                } else {
                    let deviation = x - moments.mean_x;
                    *sums = [sums[0] + 1.0, sums[1] + deviation, sums[2] + deviation * deviation];
                }
            }
            all.iter_mut().zip(sums).for_each(|(moments, sums)| moments.add_deviations(sums));
        }
    }

    pub(crate) fn merge(&mut self, other: &MomentFold, pairs: &[(u32, u32)]) {
        for (from, to) in pairs {
            self.0[*to as usize].merge(&other.0[*from as usize]);
        }
    }

    pub(crate) fn write(&self, group: usize, out: &mut Vec<u8>) {
        let m = &self.0[group];
        [m.n, m.mean_x, m.mean_y, m.xx, m.yy, m.xy].iter().for_each(|v| put_float(*v, out));
    }

    pub(crate) fn read(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        let (n, mean_x, mean_y) = (from.float()?, from.float()?, from.float()?);
        let (xx, yy, xy) = (from.float()?, from.float()?, from.float()?);
        self.0[group].merge(&Moments { n, mean_x, mean_y, xx, yy, xy });
        Ok(())
    }

    /// The stored form: the count, the number of variables, and only the moments that these need.
    pub(crate) fn write_compact(&self, group: usize, out: &mut Vec<u8>) {
        let m = &self.0[group];
        let is_one = [m.mean_y, m.yy, m.xy].map(f64::to_bits) == [m.mean_x, m.xx, m.xx].map(f64::to_bits);
        put_int((m.n as u64).into(), out);
        out.push(if is_one { 1 } else { 2 });
        [m.mean_x, m.xx, m.mean_y, m.yy, m.xy].iter().take(if is_one { 2 } else { 5 }).for_each(|v| put_float(*v, out));
    }

    pub(crate) fn read_compact(&mut self, group: usize, from: &mut Cursor<'_>) -> Result<()> {
        let n = u64::try_from(from.int()?).map_err(|_| damaged())? as f64;
        let (variables, mean_x, xx) = (from.byte()?, from.float()?, from.float()?);
        let (mean_y, yy, xy) = match variables {
            1 => (mean_x, xx, xx),
            2 => (from.float()?, from.float()?, from.float()?),
            _ => return Err(damaged()),
        };
        self.0[group].merge(&Moments { n, mean_x, mean_y, xx, yy, xy });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summed_deviations_match_single_updates() {
        let shapes: [fn(u32) -> f64; 6] = [
            |_| 0.1,
            |row| 1e9 + f64::from(row * 7919 % 1000),
            |row| if row < 200 { 0.0 } else { 1e12 },
            |row| if row < 500 { 0.0 } else { 1e200 },
            |row| if row == 701 { f64::INFINITY } else { 1.0 },
            |row| if row == 701 { f64::NAN } else { 1.0 },
        ];
        for (shape, groups) in shapes.into_iter().flat_map(|shape| [(shape, 1), (shape, 3)]) {
            let values: Float64Array = (0..9000).map(|row| (row % 7 > 0).then(|| shape(row))).collect();
            let ids: Vec<u32> = (0..9000).map(|row| row % groups).collect();
            let mut expected = vec![Moments::default(); groups as usize];
            let mut fold = MomentFold(expected.clone());
            fold.update_few(&if groups == 1 { Ids::One(9000) } else { Ids::Many(&ids) }, &values);
            ids.iter().zip(&values).filter_map(|(id, x)| Some((*id, x?))).for_each(|(id, x)| expected[id as usize].add_one(x));
            for (a, b) in fold.0.iter().zip(expected) {
                let is_close = a.xx == b.xx || (a.xx / b.xx - 1.0).abs() < 1e-8 || a.xx.is_nan() && b.xx.is_nan();
                assert!(a.n == b.n && is_close, "{a:?} {b:?}");
            }
        }
    }
}
