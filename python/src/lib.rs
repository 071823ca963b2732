//! The native module of the Python package: sessions, and their rows as objects, for numpy and as Arrow.
//!
//! `stoa/` beside this folder has what people use. Invariants:
//! - The interpreter is free while a statement runs: every wait detaches from it.
//! - No lock is held while the interpreter is waited for, nor the other way round.
//! - A forked process has copies of all values here, but no threads: it uses none of them, and opens its places again.
//!
//! The crate is a workspace member in order to share the lock file, lints and build directory. With `abi3` and `extension-module`
//! it needs no Python headers or library. It has no Rust tests, which would have to link to Python. It is the only user of the
//! `ffi` feature of `arrow`, which a workspace build enables for all crates.

mod columns;
mod errors;
mod export;
mod flow;
mod frames;
mod native;
mod nested_blobs;
mod numpy;
mod objects;
mod place;
mod read_only;
mod rows;
mod session;
mod state;
mod statement;
mod table;
mod values;

use pyo3::prelude::*;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[pymodule]
fn _stoa(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<session::Session>()?;
    module.add_class::<rows::Rows>()?;
    module.add_class::<table::Table>()?;
    module.add_class::<numpy::Buffer>()?;
    module.add_function(wrap_pyfunction!(state::forked, module)?)?;
    module.add_function(wrap_pyfunction!(table_names, module)?)?;
    module.add("__version__", env!("CARGO_PKG_VERSION"))
}

/// Names in a text that stand where tables do.
#[pyfunction]
fn table_names(sql: &str) -> Vec<String> {
    stoa_sql::table_names(sql)
}
