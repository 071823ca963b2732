//! Waiting in tests. This crate is only a dev-dependency, and is not part of the Rust API.
//!
//! A test waits for a condition with [`wait_until`], so that it is fast on an idle machine and still passes on a busy one.
//! [`let_time_pass`] is for the few cases in which time itself is the subject.

#![forbid(unsafe_code)]

use std::fmt::Debug;
use std::io::Write;
use std::thread;
use std::time::{Duration, Instant};

/// Only a failing test waits this long.
const DEADLINE: Duration = Duration::from_secs(120);
const FIRST_DELAY: Duration = Duration::from_micros(200);
const MAX_DELAY: Duration = Duration::from_millis(100);

/// The result of a probe: `bool`, `Option<T>` or `Result<T, E>`.
pub trait Outcome {
    /// The value of a successful probe.
    type Value;

    /// Returns the value, or the state to show after a timeout.
    fn into_result(self) -> Result<Self::Value, impl Debug>;
}

impl Outcome for bool {
    type Value = ();

    fn into_result(self) -> Result<(), impl Debug> {
        self.then_some(()).ok_or(false)
    }
}

impl<T> Outcome for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, impl Debug> {
        self.ok_or(None::<()>)
    }
}

impl<T, E: Debug> Outcome for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, impl Debug> {
        self
    }
}

/// Calls `probe` until it returns `true`, `Some` or `Ok`, and returns the value.
///
/// # Panics
/// After two minutes, with `what` and the last result.
#[track_caller]
pub fn wait_until<O: Outcome>(what: &str, probe: impl FnMut() -> O) -> O::Value {
    poll(DEADLINE, what, probe)
}

#[track_caller]
fn poll<O: Outcome>(deadline: Duration, what: &str, mut probe: impl FnMut() -> O) -> O::Value {
    let began = Instant::now();
    loop {
        match probe().into_result() {
            Ok(value) => return value,
            Err(last) => assert!(began.elapsed() < deadline, "timed out waiting until {what}; last result: {last:?}"),
        }
        // The delay grows with the wait, so short waits end promptly and long ones leave the CPU to the system under test.
        thread::sleep((began.elapsed() / 4).clamp(FIRST_DELAY, MAX_DELAY));
    }
}

/// Tests a value in a probe, so that [`wait_until`] returns it or shows it after a timeout.
pub fn satisfies<T>(value: T, condition: impl FnOnce(&T) -> bool) -> Result<T, T> {
    if condition(&value) { Ok(value) } else { Err(value) }
}

/// Sleeps where time itself is the subject: a random delay before a fault, a slow mock, or a period in which nothing may happen.
///
/// The reason is for the reader. To wait for another thread or process, use [`wait_until`].
pub fn let_time_pass(_reason: &'static str, time: Duration) {
    thread::sleep(time);
}

/// Reports that the machine lacks something that a test needs, and returns `None`.
///
/// # Panics
/// If `STOA_REQUIRE_ALL_TESTS` is set.
#[track_caller]
pub fn not_tested<T>(reason: &str) -> Option<T> {
    assert!(std::env::var_os("STOA_REQUIRE_ALL_TESTS").is_none(), "NOT TESTED: {reason}");
    // The test harness would capture the output of `eprintln!`.
    let _ = writeln!(std::io::stderr(), "NOT TESTED: {}: {reason}", thread::current().name().unwrap_or_default());
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_success_is_returned() {
        let mut numbers = 0..;
        wait_until("2", || numbers.next() == Some(2));
        assert_eq!(wait_until("5", || numbers.next().filter(|number| *number > 4)), 5);
        assert_eq!(wait_until("8", || satisfies(numbers.next().unwrap(), |number| *number > 7)), 8);
    }

    #[test]
    #[should_panic(expected = "timed out waiting until the leaf is online; last result: \"offline\"")]
    fn a_timeout_shows_the_last_result() {
        poll(Duration::from_millis(1), "the leaf is online", || satisfies("offline", |state| *state == "online"));
    }
}
