//! Writes random page views to JSON files.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arrow::temporal_conversions::timestamp_ms_to_datetime;
use rand::RngExt;
use serde_json::json;

use crate::{Error, Result};

const PERIOD: Duration = Duration::from_secs(1);
const EVENTS_PER_FILE: u64 = 1000;
/// Older files are deleted.
const KEPT_FILES: u64 = 600;
/// One event in so many is invalid, which gives the errors table something to show.
const INVALID_EVERY: u64 = 20_000;
const PAGES: [&str; 6] = ["/", "/search", "/product", "/cart", "/checkout", "/help"];
const COUNTRIES: [&str; 6] = ["US", "IN", "DE", "BR", "JP", "NG"];

/// Writes a file in each period until it is dropped.
pub(super) struct Generator(Option<(Sender<()>, JoinHandle<()>)>);

impl Generator {
    pub fn start(folder: PathBuf) -> Result<Generator> {
        let (stop, stopped) = mpsc::channel();
        let generate = move || {
            for number in 0.. {
                if let Err(error) = write_file(&folder, number) {
                    tracing::warn!(%error, "cannot write events");
                }
                if stopped.recv_timeout(PERIOD) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        };
        let thread = std::thread::Builder::new().name("stoa-demo".to_owned()).spawn(generate);
        Ok(Generator(Some((stop, thread.map_err(|error| Error::Invalid(format!("cannot start a thread: {error}")))?))))
    }
}

impl Drop for Generator {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

fn write_file(folder: &Path, number: u64) -> std::io::Result<()> {
    let path = |number: u64| folder.join(format!("{number:08}.json"));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
    let time = timestamp_ms_to_datetime(now).unwrap_or_default().to_string();
    let lines: String = (0..EVENTS_PER_FILE).map(|at| event(number * EVENTS_PER_FILE + at, &time) + "\n").collect();
    // Pipelines ignore hidden files, so the rename publishes a complete one.
    let hidden = folder.join(".next");
    std::fs::write(&hidden, lines)?;
    std::fs::rename(hidden, path(number))?;
    number.checked_sub(KEPT_FILES).map_or(Ok(()), |old| std::fs::remove_file(path(old)))
}

fn event(id: u64, time: &str) -> String {
    let mut random = rand::rng();
    let mut skewed = |count: usize| random.random_range(0..count).min(random.random_range(0..count));
    let (page, country) = (skewed(PAGES.len()), skewed(COUNTRIES.len()));
    let ms = if id.is_multiple_of(INVALID_EVERY) { json!("timeout") } else { json!(20 * (page + 1) + skewed(300)) };
    json!({"id": id, "ts": time, "visitor": {"country": COUNTRIES[country]}, "page": PAGES[page], "ms": ms}).to_string()
}
