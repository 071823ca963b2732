//! A statement that runs on a thread of its own, and what it has given so far.
//!
//! It waits while more than [`WAITING_BYTES`] of its rows are not read yet, so that a result may be larger than memory. What is smaller
//! has ended before its caller goes on, and so have its errors.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, SchemaRef};
use parking_lot::{Condvar, Mutex, MutexGuard};
use pyo3::prelude::*;
use stoa_engine::Outcome;
use stoa_error::{Cause, Failure, FailureKind};
use stoa_exec::{CancelToken, Progress};

/// Estimated bytes of rows that wait to be read.
const WAITING_BYTES: usize = 64 << 20;
/// How often a thread that waits looks for signals, Ctrl-C for example.
const SIGNALS: Duration = Duration::from_millis(50);

/// See the module.
#[derive(Default)]
pub struct Flow {
    state: Mutex<State>,
    changed: Condvar,
    /// Ends the statement.
    pub cancel: CancelToken,
    /// How far it is.
    pub progress: Progress,
    readers: AtomicUsize,
}

/// Reads a flow. Its statement ends when the last reader is dropped.
pub struct Reader(Arc<Flow>);

impl Reader {
    pub fn new(flow: Arc<Flow>) -> Reader {
        flow.readers.fetch_add(1, Ordering::Relaxed);
        Reader(flow)
    }
}

impl Clone for Reader {
    fn clone(&self) -> Reader {
        Reader::new(self.0.clone())
    }
}

impl Deref for Reader {
    type Target = Flow;

    fn deref(&self) -> &Flow {
        &self.0
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if self.readers.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.cancel();
        }
    }
}

/// What the last statement of a text has given.
#[derive(Default)]
struct State {
    /// The columns of its rows, if it gives rows.
    schema: Option<SchemaRef>,
    waiting: VecDeque<RecordBatch>,
    /// Estimated, of `waiting`.
    bytes: usize,
    /// All rows so far.
    rows: u64,
    /// Rows may wait without a limit: something else needs what the statement holds.
    unlimited: bool,
    message: Option<String>,
    /// How many rows the statement of the message changed, if it is one that does.
    changed: Option<u64>,
    end: Option<Result<(), Failure>>,
}

/// What a statement gives: rows with these columns, or a message.
pub struct Summary {
    pub schema: Option<SchemaRef>,
    pub message: Option<String>,
    /// How many rows the statement changed, if it is one that does.
    pub changed: Option<u64>,
}

impl Flow {
    /// Starts `run` on a thread.
    pub fn start(unlimited: bool, run: impl FnOnce(&Flow) -> Result<(), Failure> + Send + 'static) -> Result<Arc<Flow>, Failure> {
        let flow = Arc::new(Flow { state: Mutex::new(State { unlimited, ..State::default() }), ..Flow::default() });
        let there = flow.clone();
        let work = move || {
            let what = "internal error in this statement; please report it with the statement text";
            let defect = |_| Err(Failure::new(FailureKind::Fatal, what).because(Cause::Defect));
            let end = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run(&there))).unwrap_or_else(defect);
            there.state.lock().end = Some(end);
            there.changed.notify_all();
        };
        let thread =
            std::thread::Builder::new().name("stoa-statement".to_owned()).stack_size(stoa_plan::stack::THREAD_BYTES).spawn(work);
        thread.map_err(|e| Failure::new(FailureKind::Fatal, format!("cannot start a thread: {e}")))?;
        Ok(flow)
    }

    /// Rows that are there already.
    pub fn of(schema: SchemaRef, batches: Vec<RecordBatch>) -> Arc<Flow> {
        let rows = batches.iter().map(|batch| batch.num_rows() as u64).sum();
        let state = State { schema: Some(schema), waiting: batches.into(), rows, end: Some(Ok(())), ..State::default() };
        Arc::new(Flow { state: Mutex::new(state), ..Flow::default() })
    }

    /// Takes what a statement gives, and waits if too much of it was not read. `changed`: how many rows it changed, if it gives a message.
    pub fn take(&self, outcome: Outcome, changed: Option<u64>) -> Result<(), Failure> {
        let mut state = self.state.lock();
        match outcome {
            Outcome::Rows { schema, batches } => {
                state.begin();
                state.schema = Some(schema);
                state.add(batches);
            }
            Outcome::More(batches) => state.add(batches),
            Outcome::Plan(text) => {
                let lines: ArrayRef = Arc::new(StringViewArray::from_iter_values(text.lines()));
                let batch = RecordBatch::try_from_iter([("plan", lines)]).map_err(internal)?;
                state.begin();
                state.schema = Some(batch.schema());
                state.add(vec![batch]);
            }
            Outcome::Done(message) => {
                state.begin();
                (state.message, state.changed) = (Some(message), changed);
            }
        }
        self.changed.notify_all();
        while state.is_full() && self.cancel.check().is_ok() {
            self.changed.wait_for(&mut state, SIGNALS);
        }
        self.cancel.check().map_err(|_| Failure::cancelled())
    }

    /// Waits without the interpreter until `ready`, and looks for signals meanwhile: one that raises an error ends the statement. `watch`
    /// is called from time to time.
    fn wait<T: Send>(
        &self,
        py: Python<'_>,
        watch: &mut dyn FnMut() -> PyResult<()>,
        mut ready: impl FnMut(&mut State) -> Option<T> + Send,
    ) -> PyResult<T> {
        // The other threads of the interpreter need no turn for what is there.
        if let Some(found) = ready(&mut self.state.lock()) {
            return Ok(found);
        }
        loop {
            let found = py.detach(|| {
                let mut state = self.state.lock();
                let found = ready(&mut state);
                if found.is_some() {
                    return found;
                }
                self.changed.wait_for(&mut state, SIGNALS);
                ready(&mut state)
            });
            if let Some(found) = found {
                return Ok(found);
            }
            if let Err(error) = py.check_signals().and_then(|()| watch()) {
                self.cancel();
                py.detach(|| self.join());
                return Err(error);
            }
        }
    }

    /// Waits until the statement has ended, or more of its rows wait than may.
    pub fn begun(&self, py: Python<'_>, watch: &mut dyn FnMut() -> PyResult<()>) -> PyResult<Result<Summary, Failure>> {
        self.wait(py, watch, |state| {
            let (schema, message) = (&state.schema, &state.message);
            let summary = || Summary { schema: schema.clone(), message: message.clone(), changed: state.changed };
            match &state.end {
                // Its rows come first where some were read already.
                Some(Err(failure)) => Some(Err(failure.clone())),
                Some(Ok(())) => Some(Ok(summary())),
                None => state.is_full().then(|| Ok(summary())),
            }
        })
    }

    /// The next rows; `None`: there are no more.
    pub fn next(&self, py: Python<'_>) -> PyResult<Result<Option<RecordBatch>, Failure>> {
        let next = self.wait(py, &mut || Ok(()), |state| match state.waiting.pop_front() {
            Some(batch) => {
                state.bytes = state.bytes.saturating_sub(bytes(&batch));
                Some(Ok(Some(batch)))
            }
            None => state.end.clone().map(|end| end.map(|()| None)),
        });
        self.changed.notify_all();
        next
    }

    /// Gives rows back, which are the next ones then.
    pub fn put_back(&self, batch: RecordBatch) {
        let mut state = self.state.lock();
        state.bytes += bytes(&batch);
        state.waiting.push_front(batch);
    }

    /// The rows that wait, and whether they are all that there are.
    pub fn waiting(&self) -> (Vec<RecordBatch>, bool) {
        let state = self.state.lock();
        (state.waiting.iter().cloned().collect(), state.end.is_some())
    }

    /// All rows, if they are known to have come.
    pub fn rows(&self) -> Option<u64> {
        let state = self.state.lock();
        state.end.is_some().then_some(state.rows)
    }

    /// The rest of the rows may wait in memory: the statement ends without a reader.
    pub fn lift(&self) {
        self.state.lock().unlimited = true;
        self.changed.notify_all();
    }

    /// Asks the statement to end.
    pub fn cancel(&self) {
        self.cancel.cancel();
        self.changed.notify_all();
    }

    /// Waits for its end.
    pub fn join(&self) {
        let mut state: MutexGuard<'_, State> = self.state.lock();
        while state.end.is_none() {
            self.changed.wait(&mut state);
        }
    }
}

impl State {
    /// Another statement of the text gives something.
    fn begin(&mut self) {
        *self = State { unlimited: self.unlimited, ..State::default() };
    }

    fn add(&mut self, batches: Vec<RecordBatch>) {
        for batch in batches.into_iter().filter(|batch| batch.num_rows() > 0) {
            self.bytes += bytes(&batch);
            self.rows += batch.num_rows() as u64;
            self.waiting.push_back(batch);
        }
    }

    fn is_full(&self) -> bool {
        !self.unlimited && self.bytes >= WAITING_BYTES
    }
}

/// Rows times a usual width: batches share buffers, so that their sizes say little.
fn bytes(batch: &RecordBatch) -> usize {
    let width = |ty: &DataType| ty.primitive_width().unwrap_or(32);
    let schema = batch.schema_ref();
    batch.num_rows() * schema.fields().iter().map(|field| width(field.data_type())).sum::<usize>().max(1)
}

fn internal(error: impl std::fmt::Display) -> Failure {
    Failure::new(FailureKind::Fatal, error.to_string())
}
