//! Values of Arrow columns: the storable types, their native forms, sizes and shard hashes.

pub(crate) mod native;
pub(crate) mod nested;
pub(crate) mod normal;
pub(crate) mod sharding;
pub(crate) mod sizes;
pub(crate) mod types;
pub(crate) mod widening;
