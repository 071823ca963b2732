//! Hashes.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use md5::{Digest, Md5};
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512};
use stoa_plan::types::internal::push_hex;

use crate::arguments::Arguments;
use crate::{Result, refused};

#[derive(Clone, Copy)]
pub(super) enum Algorithm {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    Blake2s,
    Blake2b,
    Blake3,
}

impl Algorithm {
    fn named(name: &str) -> Result<Algorithm> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "md5" => Algorithm::Md5,
            "sha1" => Algorithm::Sha1,
            "sha224" => Algorithm::Sha224,
            "sha256" => Algorithm::Sha256,
            "sha384" => Algorithm::Sha384,
            "sha512" => Algorithm::Sha512,
            "blake2s" => Algorithm::Blake2s,
            "blake2b" => Algorithm::Blake2b,
            "blake3" => Algorithm::Blake3,
            _ => return refused(format!("digest: unknown algorithm '{name}'")),
        })
    }

    /// Calls `run` with the hash of a value.
    fn hash<T>(self, value: &[u8], run: impl FnOnce(&[u8]) -> T) -> T {
        match self {
            Algorithm::Md5 => run(&Md5::digest(value)),
            Algorithm::Sha1 => run(&Sha1::digest(value)),
            Algorithm::Sha224 => run(&Sha224::digest(value)),
            Algorithm::Sha256 => run(&Sha256::digest(value)),
            Algorithm::Sha384 => run(&Sha384::digest(value)),
            Algorithm::Sha512 => run(&Sha512::digest(value)),
            Algorithm::Blake2s => run(&blake2::Blake2s256::digest(value)),
            Algorithm::Blake2b => run(&blake2::Blake2b512::digest(value)),
            Algorithm::Blake3 => run(blake3::hash(value).as_bytes()),
        }
    }
}

pub(super) fn written(arguments: &Arguments<'_>, algorithm: Algorithm) -> Result<ArrayRef> {
    let values = arguments.bytes(0);
    arguments.write_texts(|row, out| {
        algorithm.hash(values.at(row), |hash| push_hex(hash, false, out));
        Ok(())
    })
}

/// MySQL's: 0 bits are 256, and other numbers than those of the algorithms give NULL.
pub(super) fn sha2(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, lengths) = (arguments.bytes(0), arguments.values::<Int64Type>(1));
    arguments.write_some_texts(|row, out| {
        let algorithm = match lengths.at(row) {
            224 => Algorithm::Sha224,
            0 | 256 => Algorithm::Sha256,
            384 => Algorithm::Sha384,
            512 => Algorithm::Sha512,
            _ => return Ok(false),
        };
        algorithm.hash(values.at(row), |hash| push_hex(hash, false, out));
        Ok(true)
    })
}

pub(super) fn digest(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (values, names) = (arguments.bytes(0), arguments.texts(1));
    arguments.write_bytes(|row, out| {
        Algorithm::named(names.at(row))?.hash(values.at(row), |hash| out.extend_from_slice(hash));
        Ok(true)
    })
}
