//! Which leaf each row of a shuffle goes to.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{Float32Type, Float64Type};
use stoa_columnstore::{ShardHasher, partition_of};
use stoa_exec::batch::codes::{in_one_batch, rows_by_part};
use stoa_rpc::{Failure, FailureKind, Result};

/// From a row's keys to its leaf, by the partition that their hash has.
pub(crate) struct Routes {
    keys: Vec<usize>,
    /// By partition.
    owners: Vec<u32>,
    leaves: u32,
    hasher: ShardHasher,
}

impl Routes {
    /// Routes by the columns at these positions.
    pub fn new(keys: &[u32], owners: &[u32], leaves: usize) -> Result<Routes> {
        let (keys, leaves): (Vec<usize>, u32) = (keys.iter().map(|key| *key as usize).collect(), leaves as u32);
        if keys.is_empty() || owners.is_empty() || owners.iter().any(|owner| *owner >= leaves) {
            return Err(malformed("it has no keys, or targets an unknown leaf"));
        }
        Ok(Routes { keys, owners: owners.to_vec(), leaves, hasher: ShardHasher::default() })
    }

    /// The rows of some batches for each leaf.
    pub fn split(&self, batches: &[RecordBatch]) -> Result<Vec<RecordBatch>> {
        let all = in_one_batch(batches)?;
        let key =
            |key: &usize| all.columns().get(*key).map(with_one_nan).ok_or_else(|| malformed("its key column does not exist"));
        let keys: Vec<ArrayRef> = self.keys.iter().map(key).collect::<Result<_>>()?;
        let owners = &self.owners[..];
        let leaves: Vec<u32> = self.hasher.hashes(&keys).iter().map(|hash| owners[partition_of(*hash, owners.len())]).collect();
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

fn malformed(why: &(impl std::fmt::Display + ?Sized)) -> Failure {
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
