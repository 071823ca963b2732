//! Hashes of group keys, by which plans count rows in buckets. Leaves of two versions must agree on them.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int32Array, StringViewArray};
use arrow::datatypes::{ArrowNativeType, DataType, Int64Type};
use arrow::error::ArrowError;
use stoa_kernels::hash::{hash_bytes, hash_one};
use stoa_kernels::{elementwise, prefetch};

use crate::Result;
use crate::arguments::Arguments;
use crate::masks::{fill_nulls, passing, rows_of};

/// The hashes of the first argument, with the second one as their seed.
pub(crate) fn of_keys(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (keys, seed) = (arguments.array(0), hash_one(arguments.values::<Int64Type>(1).at(0) as u64, 1));
    let hash = move |word: u64| hash_one(word, seed) as i32;
    let mut hashes = match (keys.data_type(), keys.data_type().primitive_width()) {
        (DataType::Utf8View, _) => elementwise::map(&of_strings(keys.as_string_view()), hash),
        (DataType::Binary, _) => {
            keys.as_binary::<i32>().iter().map(|bytes| hash(hash_bytes(bytes.unwrap_or_default()))).collect()
        }
        (DataType::Boolean, _) => keys.as_boolean().values().iter().map(|bit| hash(bit.into())).collect(),
        (_, Some(1)) => of_numbers(keys, |number: u8| hash(number.into())),
        (_, Some(2)) => of_numbers(keys, |number: u16| hash(number.into())),
        (_, Some(4)) => of_numbers(keys, |number: u32| hash(number.into())),
        (_, Some(8)) => of_numbers(keys, hash),
        (_, Some(16)) => of_numbers(keys, |number: i128| hash(hash_one((number >> 64) as u64, number as u64))),
        (ty, _) => return Err(ArrowError::InvalidArgumentError(format!("cannot hash keys of type {ty}"))),
    };
    fill_nulls(&mut hashes, keys.nulls(), hash(u64::MAX));
    Ok(Arc::new(Int32Array::from(hashes)))
}

/// The unseeded hash of each string, and 0 for empty ones.
fn of_strings(texts: &StringViewArray) -> Vec<u64> {
    /// Strings that are prefetched together. Those of a dictionary are scattered in memory.
    const CHUNK: usize = 32;
    // Many columns have empty strings at random, and a branch on them would be mispredicted.
    let rows = rows_of(&passing(texts.views(), |view| view as u32 > 0));
    let (mut hashes, mut strings) = (vec![0; texts.len()], [&[0u8][..]; CHUNK]);
    for rows in rows.chunks(CHUNK) {
        for (string, row) in strings.iter_mut().zip(rows) {
            *string = texts.value(*row as usize).as_bytes();
            prefetch::address(string.as_ptr());
            prefetch::address(string.as_ptr_range().end);
        }
        for (string, row) in strings.iter().zip(rows) {
            hashes[*row as usize] = hash_bytes(string);
        }
    }
    hashes
}

/// Of values whose bits are those of a `T`.
fn of_numbers<T: ArrowNativeType>(keys: &ArrayRef, hash: impl Fn(T) -> i32) -> Vec<i32> {
    elementwise::map(&keys.to_data().buffer::<T>(0)[..keys.len()], hash)
}
