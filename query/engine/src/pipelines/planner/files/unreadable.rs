//! Sets aside the files that cannot be read although their source can be listed, so that the others load. They are never skipped.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use stoa_ingest::internal::Found;
use stoa_ingest::{Error, Result};

use super::Context;
use crate::pipelines::state::{Change, ErrorRow};

/// The failures of a batch after which its files are tried one by one: if it was refused, and if it met an outage.
const ATTEMPTS: (u32, u32) = (2, 8);
/// The pause between attempts grows from the first to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_mins(5));
/// Bounds the time of a poll.
const MAX_FAILED_RETRIES: usize = 16;

struct Entry {
    found: Found,
    error: Error,
    since: Instant,
    retry_at: Instant,
    is_reported: bool,
}

#[derive(Default)]
pub(super) struct Unreadable {
    entries: BTreeMap<String, Entry>,
    /// Consecutive failed batches.
    failures: u32,
    suspects: Vec<Found>,
}

impl Unreadable {
    pub fn contains(&self, name: &str) -> bool {
        self.entries.contains_key(name)
    }

    pub fn errors(&self) -> impl Iterator<Item = &Error> {
        self.entries.values().map(|entry| &entry.error)
    }

    pub fn note_failure(&mut self, error: &Error, files: impl Iterator<Item = Found>) {
        let attempts = match error {
            Error::Denied(_) | Error::Invalid(_) => ATTEMPTS.0,
            Error::Unavailable(_) => ATTEMPTS.1,
            _ => return,
        };
        self.failures += 1;
        if self.failures >= attempts {
            (self.suspects, self.failures) = (files.collect(), 0);
        }
    }

    /// Sets a file aside, unless the error only means that the listing is out of date.
    pub fn add(&mut self, found: &Found, error: Error) -> Result<()> {
        match error {
            Error::Cancelled => return Err(error),
            Error::Changed(_) => return Ok(()),
            _ => {}
        }
        let (now, name) = (Instant::now(), found.file.name.clone());
        let (since, is_reported) = self.entries.get(&name).map_or((now, false), |entry| (entry.since, entry.is_reported));
        let retry_at = now + ((now - since) / 4).clamp(PAUSES.0, PAUSES.1);
        self.entries.insert(name, Entry { found: found.clone(), error, since, retry_at, is_reported });
        Ok(())
    }

    /// Follows a successful listing. `pending` finds the current version of a file with unread bytes.
    pub fn review<'f>(&mut self, cx: &Context<'_>, pending: &dyn Fn(&str) -> Option<&'f Found>) -> Result<()> {
        self.entries.retain(|name, entry| pending(name).is_some_and(|found| found.id == entry.found.id));
        let mut due = Vec::from_iter(self.entries.values().filter(|entry| entry.retry_at <= Instant::now()));
        due.sort_by_key(|entry| entry.retry_at);
        let mut files = std::mem::take(&mut self.suspects);
        let mut failures_left = files.len() + MAX_FAILED_RETRIES;
        files.extend(due.into_iter().map(|entry| entry.found.clone()));
        for found in files.iter().filter_map(|found| pending(&found.file.name)) {
            let Err(error) = cx.probe(found).head().map(drop) else {
                self.entries.remove(&found.file.name);
                continue;
            };
            // An outage makes each attempt slow.
            failures_left = if matches!(error, Error::Unavailable(_)) { 0 } else { failures_left - 1 };
            self.add(found, error)?;
            if failures_left == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Outages are only shown in the status, as for a whole source.
    pub fn report(&self, change: &mut Change) {
        for (name, entry) in
            self.entries.iter().filter(|(_, entry)| !entry.is_reported && !matches!(entry.error, Error::Unavailable(_)))
        {
            change
                .add_error(ErrorRow::of_file(name, format!("{}; it is retried until ALTER PIPELINE ... SKIP FILE", entry.error)));
        }
    }

    pub fn committed(&mut self) {
        self.failures = 0;
        self.entries.values_mut().for_each(|entry| entry.is_reported |= !matches!(entry.error, Error::Unavailable(_)));
    }
}
