//! The thread of one pipeline. It loads batches if the pipeline is running, and otherwise only measures the lag.

use std::sync::Arc;
use std::time::{Duration, Instant};

use stoa_columnstore::PipelineState;
use stoa_exec::CancelToken;

use super::Pipeline;
use super::backoff::{Backoff, Fault};
use super::planner::Mode;
use super::runner::Runner;
use crate::writes::Writes;
use crate::{Error, Store};

/// The shortest time between polls of an idle source.
const IDLE_INTERVAL: Duration = Duration::from_millis(10);
/// The longest time between polls, which keeps deadlines from overflowing.
const MAX_INTERVAL: Duration = Duration::from_secs(365 * 24 * 3600);
/// The time between polls for a stopped pipeline grows from the first to the second.
const SURVEY_INTERVALS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// The pause before another attempt to store the Error state.
const STOP_PAUSE: Duration = Duration::from_millis(500);

/// Returns when the definition changes, or when the token is cancelled and the thread unparked.
pub(super) fn run(store: Arc<dyn Store>, pipeline: &Pipeline, cancel: &CancelToken) {
    let name = format!("{}.{}", store.database_name(), pipeline.name);
    let mode = if matches!(pipeline.state(), PipelineState::Running) { Mode::Background } else { Mode::Inspect };
    let mut worker = Worker { runner: Runner::new(&Writes::internal(store), pipeline, mode), name, cancel };
    if mode == Mode::Inspect {
        worker.watch();
    } else if let Some(error) = worker.load() {
        worker.stop(&error);
    }
}

/// Messages quote file names and records, which must not start a line of the log.
fn one_line(message: &dyn std::fmt::Display) -> String {
    let escape = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    message.to_string().chars().map(escape).collect()
}

struct Worker<'a> {
    runner: Runner,
    name: String,
    cancel: &'a CancelToken,
}

impl Worker<'_> {
    fn has_ended(&self) -> bool {
        self.cancel.check().is_err() || self.runner.is_superseded()
    }

    fn sleep_until(&self, end: Instant) {
        while let Some(left) = end.checked_duration_since(Instant::now()).filter(|_| self.cancel.check().is_ok()) {
            std::thread::park_timeout(left);
        }
    }

    fn watch(&mut self) {
        let began = Instant::now();
        while !self.has_ended() {
            if let Err(error) = self.runner.survey(self.cancel) {
                tracing::debug!(pipeline = %self.name, error = %one_line(&error), "cannot measure the lag of a stopped pipeline");
            }
            let pause = (began.elapsed() / 8).clamp(SURVEY_INTERVALS.0, SURVEY_INTERVALS.1);
            self.sleep_until(self.runner.planner.next_poll(Instant::now() + pause));
        }
    }

    /// Returns the error that stops the pipeline, if any.
    fn load(&mut self) -> Option<Error> {
        let interval = self.runner.pipeline.definition.batch_interval.min(MAX_INTERVAL);
        let mut backoff = Backoff::default();
        while !self.has_ended() {
            let began = Instant::now();
            match self.runner.step(self.cancel) {
                Ok(step) => {
                    for warning in &step.warnings {
                        tracing::warn!(pipeline = %self.name, "{}", one_line(warning));
                    }
                    let Runner { planner, state, monitor, .. } = &self.runner;
                    let unreadable = planner.files.unreadable().next().cloned();
                    match unreadable.map_or_else(|| planner.topic.check_complete(state), Err) {
                        Ok(()) if self.runner.is_resuming() => {}
                        Ok(()) => monitor.clear_retries(),
                        Err(error) => self.note_retry(&error.into()),
                    }
                    if !self.runner.is_resuming() {
                        backoff = Backoff::default();
                    }
                    if !step.has_backlog {
                        let pause = if step.batches == 0 { interval.max(IDLE_INTERVAL) } else { interval };
                        self.sleep_until(planner.next_poll(began + pause));
                    }
                }
                Err(_) if self.has_ended() => break,
                Err(error) => {
                    let Some(pause) = backoff.pause(self.runner.fault(&error), began.elapsed()) else { return Some(error) };
                    self.note_retry(&error);
                    self.sleep_until(Instant::now() + pause);
                }
            }
        }
        None
    }

    fn note_retry(&self, error: &Error) {
        let retries = self.runner.note_failure(error);
        // Occasional conflicts are normal, and a long outage must not flood the log.
        if retries.is_power_of_two() && (retries >= 8 || retries == 1 && Fault::of(error) != Fault::Race) {
            tracing::warn!(pipeline = %self.name, retries, error = %one_line(&error), "a pipeline batch failed and will be retried");
        }
    }

    /// Stores the error first, so that it is there once the state is Error.
    fn stop(&mut self, error: &Error) {
        tracing::error!(pipeline = %self.name, error = %one_line(&error), "a pipeline has stopped");
        self.runner.note_failure(error);
        while let Err(failure) = self.runner.record_stop(error, self.cancel) {
            if self.has_ended() || !failure.is_retryable() {
                break;
            }
            self.sleep_until(Instant::now() + STOP_PAUSE);
        }
        while !self.has_ended() {
            let state = PipelineState::Error(error.to_string());
            if self.runner.adopt_table().and_then(|()| self.runner.pipeline.set_state(&*self.runner.store, state)).is_err() {
                self.sleep_until(Instant::now() + STOP_PAUSE);
            }
        }
    }
}
