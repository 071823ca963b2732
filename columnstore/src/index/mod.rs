//! Data derived from columns to skip, find and estimate rows: zone maps, bitmap and key indexes, sketches.

pub(crate) mod alphabet;
pub(crate) mod bitmap_index;
pub(crate) mod collated;
mod distinct;
pub(crate) mod frequent;
pub(crate) mod key_encoding;
pub(crate) mod key_index;
pub(crate) mod ordered;
pub(crate) mod pages;
pub(crate) mod segment_index;
pub(crate) mod sketch;
pub(crate) mod summary;
pub(crate) mod zone;
