//! Messages of the released tasks and reports.

use crate::{Report, Result, Slice, Task, internal};

/// Encodes a task with `slices` in place of its own. The message contains the credentials.
///
/// # Errors
/// If an expression or the message exceeds the limits of the protocol.
pub fn encode_task(task: &Task, slices: &[Slice]) -> Result<Vec<u8>> {
    internal::encode_task(&task.clone().current(), &Slice::all_current(slices))
}

/// Decodes a task.
///
/// # Errors
/// If the message is malformed, or comes from another release.
pub fn decode_task(bytes: &[u8]) -> Result<Task> {
    Task::of(&internal::decode_task(bytes)?)
}

/// Encodes an outcome. One that is too large for a message becomes [`crate::Error::Memory`].
#[must_use]
pub fn encode_outcome(outcome: &Result<Report>) -> Vec<u8> {
    internal::encode_outcome(&outcome.clone().map(Report::current))
}

/// Decodes the outcome of reading these slices.
///
/// # Errors
/// That of the reader, or [`crate::Error::Invalid`] if the message is malformed or its report does not match the slices.
pub fn decode_outcome(bytes: &[u8], slices: &[Slice]) -> Result<Report> {
    internal::decode_outcome(bytes, &Slice::all_current(slices)).map(Report::of)
}
