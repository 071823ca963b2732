//! A JSON scanner that reads documents in place. Storage and SQL functions share it, so they agree on the value at a path.

#![forbid(unsafe_code)]

mod keys;
mod scan;
mod template;
mod valid;

pub use scan::{Elements, Kind, Members, Value, quote, skip_whitespace, string_end, unescape_into, unescaped, value_end};
pub use template::{MISMATCH, Template};
pub use valid::{is_valid, special};
