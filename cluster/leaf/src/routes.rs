//! Which leaf each row of a shuffle goes to.

mod frequent;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{Float32Type, Float64Type, UInt32Type};
use stoa_columnstore::{ShardHasher, partition_of};
use stoa_exec::batch::codes::{in_one_batch, rows_by_part};
use stoa_rpc::leaf::Routing;
use stoa_rpc::{Failure, FailureKind, Result};

use self::frequent::FrequentKeys;
pub(crate) use self::frequent::Sampling;

/// From a row's keys to its leaf, by the partition that their hash has.
pub(crate) struct Routes {
    keys: Vec<usize>,
    /// By partition.
    owners: Vec<u32>,
    leaves: u32,
    hasher: ShardHasher,
    rule: Rule,
}

/// A [`Routing`] with its state.
enum Rule {
    Hashed,
    Skewed { here: u32, nulls: bool, frequent: Option<Box<FrequentKeys>> },
    Addressed,
}

impl Routes {
    /// Routes by the columns at these positions.
    pub fn new(keys: &[u32], owners: &[u32], leaves: usize) -> Result<Routes> {
        let (keys, leaves): (Vec<usize>, u32) = (keys.iter().map(|key| *key as usize).collect(), leaves as u32);
        if keys.is_empty() || owners.is_empty() || owners.iter().any(|owner| *owner >= leaves) {
            return Err(malformed("it has no keys, or targets an unknown leaf"));
        }
        Ok(Routes { keys, owners: owners.to_vec(), leaves, hasher: ShardHasher::default(), rule: Rule::Hashed })
    }

    /// The same leaves with another routing. `here` is the position of this leaf.
    pub fn with_routing(self, routing: Routing, here: Option<usize>, sampling: Sampling) -> Result<Routes> {
        let rule = match routing {
            Routing::Hashed => Rule::Hashed,
            Routing::Addressed => Rule::Addressed,
            Routing::Skewed { nulls, kept_keys } => Rule::Skewed {
                here: here.ok_or_else(|| malformed("it keeps rows on a leaf that is not a receiver"))? as u32,
                nulls,
                frequent: kept_keys.map(|_| Box::new(FrequentKeys::new(sampling, self.leaves as usize))),
            },
        };
        Ok(Routes { rule, ..self })
    }

    pub fn leaves(&self) -> usize {
        self.leaves as usize
    }

    /// The frequent keys whose rows stayed, each with the position of this leaf.
    pub fn kept_keys(&self) -> Result<Vec<RecordBatch>> {
        let Rule::Skewed { here, frequent: Some(frequent), .. } = &self.rule else { return Ok(vec![]) };
        frequent.kept(*here).map_err(|error| malformed(&error))
    }

    /// The rows of some batches for each leaf.
    pub fn split(&self, batches: &[RecordBatch]) -> Result<Vec<RecordBatch>> {
        let mut all = in_one_batch(batches)?;
        let key =
            |key: &usize| all.columns().get(*key).map(with_one_nan).ok_or_else(|| malformed("its key column does not exist"));
        let keys: Vec<ArrayRef> = self.keys.iter().map(key).collect::<Result<_>>()?;
        if let Rule::Addressed = self.rule {
            let leaves = keys[0].as_primitive_opt::<UInt32Type>().map(|leaves| &leaves.values()[..]);
            let leaves = leaves.filter(|leaves| leaves.iter().all(|leaf| *leaf < self.leaves));
            all.remove_column(self.keys[0]);
            return Ok(rows_by_part(&all, leaves.ok_or_else(|| malformed("a row targets an unknown leaf"))?, self.leaves)?);
        }
        let (owners, hashes) = (&self.owners[..], self.hasher.hashes(&keys));
        let mut leaves: Vec<u32> = hashes.iter().map(|hash| owners[partition_of(*hash, owners.len())]).collect();
        if let Rule::Skewed { here, nulls, frequent } = &self.rule {
            for valid in keys.iter().filter(|_| *nulls).filter_map(Array::logical_nulls) {
                (!valid.inner()).set_indices().for_each(|row| leaves[row] = *here);
            }
            if let Some(frequent) = frequent {
                frequent.keep(&keys, &hashes, &mut leaves, *here).map_err(|error| malformed(&error))?;
            }
        }
        Ok(rows_by_part(&all, &leaves, self.leaves)?)
    }
}

/// All NaNs are one group, and floats hash by their bits.
fn with_one_nan(key: &ArrayRef) -> ArrayRef {
    let one = |value: f64| if value.is_nan() { f64::NAN } else { value };
    match (key.as_primitive_opt::<Float64Type>(), key.as_primitive_opt::<Float32Type>()) {
        (Some(doubles), _) => Arc::new(doubles.unary::<_, Float64Type>(one)),
        (_, Some(floats)) => Arc::new(floats.unary::<_, Float64Type>(|value| one(value.into()))),
        _ => key.clone(),
    }
}

pub(crate) fn malformed(why: &(impl std::fmt::Display + ?Sized)) -> Failure {
    Failure::new(FailureKind::Fatal, format!("a shuffle is malformed: {why}"))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float32Array, Float64Array, Int64Array, StringViewArray};
    use arrow::datatypes::Int64Type;

    use super::*;

    #[test]
    fn equal_keys_go_to_one_leaf_and_no_row_is_lost() {
        let batch = |from: i64| {
            let keys: Vec<i64> = (from..from + 50).map(|i| i % 10).collect();
            let texts = StringViewArray::from_iter_values(keys.iter().map(|k| format!("x{k}")));
            let columns: Vec<(&str, ArrayRef)> = vec![("k", Arc::new(Int64Array::from(keys))), ("t", Arc::new(texts))];
            RecordBatch::try_from_iter(columns).unwrap()
        };
        for keys in [&[0][..], &[1], &[1, 0]] {
            let routes = Routes::new(keys, &[0, 1, 2, 0, 1], 3).unwrap();
            let parts = routes.split(&[batch(0), batch(7)]).unwrap();
            let mut leaf_of = [None; 10];
            let mut rows = 0;
            for (leaf, part) in parts.iter().enumerate() {
                for key in part.column(0).as_primitive::<Int64Type>().values() {
                    assert_eq!(*leaf_of[*key as usize].get_or_insert(leaf), leaf);
                    rows += 1;
                }
            }
            assert_eq!(rows, 100);
        }
    }

    #[test]
    fn floats_of_one_group_go_to_one_leaf() {
        let routes = Routes::new(&[0], &[0, 1, 2, 3, 4, 5, 6], 7).unwrap();
        let doubles = Float64Array::from_iter_values((0..20).map(|n| f64::from_bits(f64::NAN.to_bits() | n << 63 | n)));
        let floats = Float32Array::from_iter_values((0..20).map(|n| f32::from_bits(f32::NAN.to_bits() | n << 31 | n)));
        for key in [Arc::new(doubles) as ArrayRef, Arc::new(floats), Arc::new(Float64Array::from(vec![0.0, -0.0]))] {
            let parts = routes.split(&[RecordBatch::try_from_iter([("k", key)]).unwrap()]).unwrap();
            assert_eq!(parts.iter().filter(|part| part.num_rows() > 0).count(), 1);
        }
    }

    #[test]
    fn routes_that_lead_nowhere_are_refused() {
        assert!(Routes::new(&[], &[0], 1).is_err());
        assert!(Routes::new(&[0], &[], 1).is_err());
        assert!(Routes::new(&[0], &[0, 1], 1).is_err());
        let routes = Routes::new(&[3], &[0], 1).unwrap();
        let batch = RecordBatch::try_from_iter([("k", Arc::new(Int64Array::from(vec![1])) as ArrayRef)]).unwrap();
        assert!(routes.split(&[batch]).is_err());
    }
}
