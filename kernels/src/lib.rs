//! SIMD kernels of Stoa: slices in, slices out.
//!
//! This crate is the only home of intrinsics and of the choice between instruction sets. It knows no files, no Arrow and
//! no SQL, and nothing in it allocates per value.
//!
//! Conventions that hold for every kernel:
//!
//! - A *mask* is a `&[u64]`: bit `i % 64` of word `i / 64` stands for row `i`, least significant bit first. Bits past the
//!   last row are 0 in every mask that a kernel writes, and have to be 0 in every mask that a kernel reads.
//! - A *selection* is a `&[u32]` of ascending row numbers.
//! - Each kernel has a dispatching form (`mask::popcount`) and a `_with` form that takes the [`Isa`] (`mask::popcount_with`),
//!   so that one process can test every level that the CPU has.
//! - The scalar body is the specification. Most kernels are that body compiled once for each level ([`isa`] explains
//!   how), so that LLVM vectorizes it. x86 intrinsics are used where a benchmark in `benches/` shows a gain, and NEON
//!   intrinsics where LLVM leaves a loop scalar. NEON is part of aarch64's only level, [`Isa::Scalar`].
//! - Wrong lengths (for example a mask that is too short for its values) are errors of the caller and panic, like indexing. What can come
//!   from a file, such as dictionary codes, is checked and reported as a value.

pub mod bitpack;
pub mod buckets;
pub mod calendar;
pub mod compare;
pub mod distance;
pub mod divide;
pub mod elementwise;
pub mod filter;
pub mod grouped;
pub mod hash;
pub mod hybrid;
#[doc(hidden)]
pub mod internal;
pub mod isa;
pub mod lanes;
pub mod mask;
pub mod prefetch;
pub mod probe;
pub mod runs;
pub mod scatter;
pub mod search;
pub mod snappy;
pub mod views;
pub mod window;

pub use isa::{Isa, isa};
