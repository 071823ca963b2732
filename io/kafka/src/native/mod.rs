//! Safe wrappers for the parts of librdkafka that the `rdkafka` crate does not wrap: the connect callback, fetching without a consumer
//! group, ListOffsets and topic ids. All unsafe code of this crate is in this module.

mod consumer;
mod fetch;
mod requests;

use std::ffi::{CStr, c_char, c_int};
use std::time::Duration;

use rdkafka::bindings as sys;
use stoa_ingest::source::kafka::Settings;
use stoa_ingest::{Error, Result};

pub(crate) use consumer::Consumer;
pub(crate) use fetch::{Fetch, Message};
pub(crate) use requests::{Listed, Reply, Requests};

pub(crate) type Code = sys::rd_kafka_resp_err_t;

const SUCCESS: Code = Code::RD_KAFKA_RESP_ERR_NO_ERROR;

/// The library passes on any error number that a broker sends, so it must not be read as a [`Code`].
fn known(number: c_int) -> Code {
    Code::try_from(number).unwrap_or(Code::RD_KAFKA_RESP_ERR_UNKNOWN)
}

/// An error of the library or of a broker.
pub(crate) struct Failure {
    pub code: Code,
    pub reason: String,
}

impl From<Code> for Failure {
    fn from(code: Code) -> Failure {
        // SAFETY: the library returns a static or thread-local string for every code.
        Failure { code, reason: unsafe { string(sys::rd_kafka_err2str(code)) } }
    }
}

impl Failure {
    pub fn is_end(&self) -> bool {
        self.code == Code::RD_KAFKA_RESP_ERR__PARTITION_EOF
    }

    /// Whether it only tells how far fetching has come. Brokers return an oversized message whole, but the library suspects one after ten
    /// fetches without a message, as when compaction has left only empty record batches.
    pub fn is_position(&self) -> bool {
        self.is_end() || self.code == Code::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE
    }

    pub fn is_out_of_range(&self) -> bool {
        matches!(self.code, Code::RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET | Code::RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE)
    }

    /// The library gives the cause of an offset reset only as text.
    pub fn is_truncation(&self) -> bool {
        self.reason.contains(&Failure::from(Code::RD_KAFKA_RESP_ERR__LOG_TRUNCATION).reason)
    }

    /// For a truncation, the end offset and the number of the leader's last epoch up to the one that was validated.
    pub fn epoch_end(&self) -> Option<(u64, i32)> {
        let (end, rest) = self.reason.split_once("broker end offset is ")?.1.split_once(" (offset leader epoch ")?;
        Some((end.parse().ok()?, rest.split_once(')')?.0.parse().ok()?))
    }

    /// Decides whether the batch is retried.
    pub fn into_error(self, settings: &Settings) -> Error {
        let message = settings.message(&self.reason);
        match self.code {
            Code::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED | Code::RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED => {
                Error::Denied(message)
            }
            Code::RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET
            | Code::RD_KAFKA_RESP_ERR__BAD_COMPRESSION
            | Code::RD_KAFKA_RESP_ERR__BAD_MSG
            | Code::RD_KAFKA_RESP_ERR__LOG_TRUNCATION
            | Code::RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED
            | Code::RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE
            | Code::RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION => Error::Invalid(message),
            _ => Error::Unavailable(message),
        }
    }
}

/// A non-null object of the library, which is destroyed on drop.
struct Owned<T> {
    pointer: *mut T,
    destroy: unsafe extern "C" fn(*mut T),
}

impl<T> Owned<T> {
    /// # Safety
    /// `pointer` is null, or an object that the caller owns and that `destroy` releases.
    unsafe fn new(pointer: *mut T, destroy: unsafe extern "C" fn(*mut T)) -> Option<Owned<T>> {
        if pointer.is_null() { None } else { Some(Owned { pointer, destroy }) }
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: by the contract of `new`.
        unsafe { (self.destroy)(self.pointer) }
    }
}

/// The protocol spells an unknown leader epoch as -1.
fn known_epoch(epoch: i32) -> Option<i32> {
    (epoch >= 0).then_some(epoch)
}

fn created<T>(object: Option<T>) -> Result<T> {
    object.ok_or_else(|| Error::Unavailable("the Kafka client could not prepare a request".to_owned()))
}

/// # Safety
/// `text` is null or a C string.
unsafe fn string(text: *const c_char) -> String {
    // SAFETY: by the contract.
    if text.is_null() { String::new() } else { unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned() }
}

/// # Safety
/// `first` is null, or points to `count` values that live for `'a`.
unsafe fn slice<'a, T>(first: *const T, count: usize) -> &'a [T] {
    // SAFETY: by the contract.
    if first.is_null() { &[] } else { unsafe { std::slice::from_raw_parts(first, count) } }
}

fn millis(duration: Duration) -> c_int {
    c_int::try_from(duration.as_millis()).unwrap_or(c_int::MAX)
}
