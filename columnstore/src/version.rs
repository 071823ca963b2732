//! The format versions of a data directory. A directory gets a version when it first needs it.

/// The newest format version of a data directory. A directory gets a version when it first needs it.
pub const FORMAT_VERSION: u32 = VERSION_5;
/// The version that adds the collations of version 2 and cascaded encodings.
pub(crate) const VERSION_5: u32 = 5;
/// The version that adds native types and child columns.
pub(crate) const NATIVE_VERSION: u32 = 4;
/// The version of other directories. Version 1 had no log and version 2 stored its rows as Arrow IPC; opening upgrades both.
pub(crate) const BASE_VERSION: u32 = 3;
