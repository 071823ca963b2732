//! A JSON scanner that reads documents in place. Storage and SQL functions share it, so they agree on the value at a path.

#![forbid(unsafe_code)]

mod keys;
mod normal;
mod number;
mod scan;
mod template;
mod valid;

pub use scan::{Elements, Kind, Members, Value, quote, skip_whitespace, string_end, unescape_into, unescaped, value_end};
pub use template::{MISMATCH, Template};
pub use valid::{is_valid, special};

/// Items for the other crates of Stoa. They may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::normal::{MAX_DEPTH, is_too_deep, normal, sorted};
    pub use crate::number::Number;
}
