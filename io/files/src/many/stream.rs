//! Rows of files for readers that ask for them: in order, which a thread reads meanwhile, or in any order.

use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};

use arrow::array::RecordBatch;
use parking_lot::Mutex;

use super::Files;
use super::row_groups::RowGroups;
use crate::row_filter::RowFilters;
use crate::source::is_named_parquet;
use crate::{BadRow, Error, Filters, Place, Result, Sink};

/// Batches that wait to be taken.
const WAITING: usize = 4;

/// Rows that several threads may take. The first call decides how the files are read.
pub struct Stream {
    wanted: Arc<Wanted>,
    threads: usize,
    /// The row filters, unless all files are Parquet, whose reader applies them itself.
    late_filters: Option<RowFilters>,
    reading: OnceLock<Reading>,
    /// Why the files of a snapshot could not be selected. The first reader gets it.
    error: Option<Mutex<Option<Error>>>,
}

struct Wanted {
    files: Arc<Files>,
    columns: Vec<u32>,
    filters: Filters,
}

enum Reading {
    /// What threads have read, and how many of them have not ended.
    Threads(Mutex<(Receiver<Part>, usize)>),
    RowGroups(RowGroups),
}

/// What the thread hands on.
enum Part {
    Rows(RecordBatch),
    Failed(Error),
    /// All rows have come.
    End,
}

/// Why files are not read to their end.
enum Stop {
    /// The reader wants no more rows.
    Gone,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

struct Out {
    sender: SyncSender<Part>,
}

impl Sink for Out {
    type Error = Stop;

    fn rows(&mut self, rows: &RecordBatch, _: Place) -> std::result::Result<(), Stop> {
        self.sender.send(Part::Rows(rows.clone())).map_err(|_| Stop::Gone)
    }

    /// Queries leave out the rows that an option allows to.
    fn bad_row(&mut self, _: &Path, _: &BadRow) -> std::result::Result<(), Stop> {
        Ok(())
    }
}

impl Files {
    /// Whether all are Parquet files, by their names or by the options.
    #[must_use]
    pub fn are_parquet(&self) -> bool {
        self.target.is_none() && self.paths.iter().all(|path| is_named_parquet(path, &self.options))
    }

    /// The rows of some columns, by their positions, read with so many threads; see [`Files::read`].
    #[must_use]
    pub fn stream(self: &Arc<Self>, columns: &[u32], mut filters: Filters, threads: usize) -> Stream {
        let late_filters = filters.rows.take_if(|_| !self.are_parquet());
        let (files, error) = match self.select(columns, &filters) {
            Ok(selected) => (selected.map_or_else(|| self.clone(), Arc::new), None),
            Err(error) => (self.clone(), Some(Mutex::new(Some(error)))),
        };
        let wanted = Arc::new(Wanted { files, columns: columns.to_vec(), filters });
        Stream { wanted, threads, late_filters, reading: OnceLock::new(), error }
    }
}

impl Stream {
    /// The next rows; `None`: there are no more.
    ///
    /// # Errors
    /// Those of [`Files::read`].
    pub fn next(&self) -> Result<Option<RecordBatch>> {
        let threads = self.threads;
        let rows =
            self.take(|| self.spawn(1, move |wanted, out| wanted.files.read(&wanted.columns, &wanted.filters, threads, out)))?;
        Ok(rows.map(|(_, rows)| rows))
    }

    /// Rows in any order, whose strings may be codes of a dictionary. Each thread that asks goes on until it gets `None`.
    ///
    /// # Errors
    /// Those of [`Files::read`].
    pub fn any(&self) -> Result<Option<RecordBatch>> {
        Ok(self.numbered(false)?.map(|(_, rows)| rows))
    }

    /// As [`Stream::any`]. If [`Files::are_parquet`], the numbers of the batches give their order in the files.
    /// With `may_split`, several threads share a large row group.
    ///
    /// # Errors
    /// Those of [`Files::read`].
    pub fn numbered(&self, may_split: bool) -> Result<Option<(usize, RecordBatch)>> {
        self.take(|| {
            let Wanted { files, filters, .. } = &*self.wanted;
            let numbers = files.wanted(filters);
            if numbers.iter().all(|file| files.target.is_none() && is_named_parquet(&files.paths[*file], &files.options)) {
                return Reading::RowGroups(RowGroups::new(numbers, if may_split { self.threads } else { 1 }));
            }
            let readers = self.threads.clamp(1, numbers.len());
            let (each, left) = (self.threads.div_ceil(readers), Arc::new(Mutex::new(numbers.into_iter())));
            self.spawn(readers, move |Wanted { files, columns, filters }, out| {
                std::iter::from_fn(|| left.lock().next()).try_for_each(|file| files.read_one(file, columns, filters, each, out))
            })
        })
    }

    /// Starts threads, which end with their last file or when the stream is dropped.
    fn spawn(
        &self,
        threads: usize,
        read: impl Fn(&Wanted, &mut Out) -> std::result::Result<(), Stop> + Clone + Send + 'static,
    ) -> Reading {
        let (sender, receiver) = sync_channel(WAITING);
        for _ in 0..threads {
            let (wanted, read, mut out) = (self.wanted.clone(), read.clone(), Out { sender: sender.clone() });
            let task = stoa_scheduler::Task::current();
            std::thread::spawn(move || {
                let _scope = task.enter();
                let last = match read(&wanted, &mut out) {
                    Ok(()) => Part::End,
                    Err(Stop::Gone) => return,
                    Err(Stop::Failed(error)) => Part::Failed(error),
                };
                // The receiver may be gone.
                let _ = out.sender.send(last);
            });
        }
        Reading::Threads(Mutex::new((receiver, threads)))
    }

    fn take(&self, begin: impl FnOnce() -> Reading) -> Result<Option<(usize, RecordBatch)>> {
        if let Some(error) = &self.error {
            return error.lock().take().map_or(Ok(None), Err);
        }
        let Wanted { files, columns, filters } = &*self.wanted;
        let rows = match self.reading.get_or_init(begin) {
            Reading::RowGroups(groups) => groups.any(files, columns, filters)?,
            Reading::Threads(threads) => Self::receive(threads)?.map(|rows| (0, rows)),
        };
        match &self.late_filters {
            Some(filters) => rows.map(|(number, rows)| Ok((number, filters.apply(&rows)?))).transpose(),
            None => Ok(rows),
        }
    }

    fn receive(threads: &Mutex<(Receiver<Part>, usize)>) -> Result<Option<RecordBatch>> {
        // The threads that parse need the slot.
        stoa_scheduler::release();
        let (parts, running) = &mut *threads.lock();
        while *running > 0 {
            match parts.recv() {
                Ok(Part::Rows(rows)) => return Ok(Some(rows)),
                Ok(Part::End) => *running -= 1,
                Ok(Part::Failed(error)) => {
                    // The reader that gets the error ends the query with it; the others must not find one of their own first.
                    *running = 0;
                    return Err(error);
                }
                Err(_) => return Err(Error::content(Path::new("a file"), "it was not read completely")),
            }
        }
        Ok(None)
    }
}
