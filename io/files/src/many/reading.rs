//! Rows of several files, in the order of the files: workers read the next ones while the rows of the first are taken.

use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::DataType;
use parking_lot::Mutex;

use super::Files;
use super::narrowing::without_loss;
use crate::filter::{Bounds, Filters};
use crate::{BadRow, Column, Error, Place, Result, Sink, Source, Table};

/// Batches of a file that wait to be taken.
const WAITING: usize = 2;

/// What a worker hands on.
enum Part {
    Rows(RecordBatch, Place),
    Bad(BadRow),
    Failed(Error),
    /// All rows of the file have come.
    End,
}

/// Why a worker stops.
enum Stop {
    /// The reader of the rows has stopped.
    Gone,
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

/// Sends the rows of a file.
struct Queue(SyncSender<Part>);

impl Sink for Queue {
    type Error = Stop;

    fn rows(&mut self, rows: &RecordBatch, place: Place) -> std::result::Result<(), Stop> {
        self.0.send(Part::Rows(rows.clone(), place)).map_err(|_| Stop::Gone)
    }

    fn bad_row(&mut self, _: &Path, bad: &BadRow) -> std::result::Result<(), Stop> {
        self.0.send(Part::Bad(bad.clone())).map_err(|_| Stop::Gone)
    }
}

/// Hands rows on in the types of the table.
struct Fitted<'a, S> {
    table: &'a Table,
    path: &'a Path,
    sink: &'a mut S,
}

impl<S: Sink> Sink for Fitted<'_, S> {
    type Error = S::Error;

    fn rows(&mut self, rows: &RecordBatch, place: Place) -> std::result::Result<(), S::Error> {
        self.sink.rows(&in_types_of(self.table, rows, self.path, place.row)?, place)
    }

    fn bad_row(&mut self, path: &Path, bad: &BadRow) -> std::result::Result<(), S::Error> {
        self.sink.bad_row(path, bad)
    }
}

/// Rows of a file, from the one with the number `first` on, in the types of a table. Codes of a dictionary are strings too.
pub(crate) fn in_types_of(table: &Table, rows: &RecordBatch, path: &Path, first: u64) -> Result<RecordBatch> {
    let fits = |(array, column): (&ArrayRef, &Column)| match array.data_type() {
        DataType::Dictionary(_, entries) => **entries == DataType::Utf8View && column.ty == DataType::Utf8View,
        ty => *ty == column.ty,
    };
    if rows.columns().iter().zip(&table.columns).all(fits) {
        return Ok(rows.clone());
    }
    let column = |(array, column): (&ArrayRef, &Column)| {
        let what = |error| Error::content(path, format!("column '{}', starting at row {first}: {error}", column.name));
        Ok((
            column.name.clone(),
            if fits((array, column)) { array.clone() } else { without_loss(array, &column.ty).map_err(what)? },
            true,
        ))
    };
    let columns = rows.columns().iter().zip(&table.columns).map(column).collect::<Result<Vec<_>>>()?;
    RecordBatch::try_from_iter_with_nullable(columns).map_err(|error| Error::content(path, error.to_string()))
}

impl Files {
    /// Hands the rows of some columns to the sink, by their positions among all. Files and parts of files that the filters exclude are not read;
    /// other rows that do not pass them may come.
    ///
    /// # Errors
    /// If a file cannot be read, a row does not fit, or the sink fails.
    pub fn read<S: Sink>(
        &self,
        columns: &[u32],
        filters: &Filters,
        threads: usize,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        if let Some(selected) = self.select(columns, filters)? {
            return selected.read(columns, filters, threads, sink);
        }
        let wanted = self.wanted(filters);
        if let [file] = wanted[..] {
            return self.read_one(file, columns, filters, threads, sink);
        }
        let (senders, receivers): (Vec<_>, Vec<_>) = wanted.iter().map(|_| sync_channel(WAITING)).unzip();
        // They are taken in order, so that the file whose rows are wanted next is always being read.
        let waiting = Mutex::new(wanted.iter().copied().zip(senders));
        let each = (threads / wanted.len().max(1)).max(1);
        let task = stoa_scheduler::Task::current();
        let work = || {
            let _scope = task.enter();
            let next = || waiting.lock().next();
            while let Some((file, sender)) = next() {
                let last = match self.read_one(file, columns, filters, each, &mut Queue(sender.clone())) {
                    Ok(()) => Part::End,
                    Err(Stop::Failed(error)) => Part::Failed(error),
                    Err(Stop::Gone) => return,
                };
                if sender.send(last).is_err() {
                    return;
                }
            }
        };
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..threads.clamp(1, wanted.len().max(1))).map(|_| scope.spawn(work)).collect();
            let taken = wanted.iter().zip(receivers).try_for_each(|(file, parts)| {
                let path = &self.paths[*file];
                for part in parts {
                    match part {
                        Part::Rows(rows, place) => sink.rows(&rows, place)?,
                        Part::Bad(bad) => sink.bad_row(path, &bad)?,
                        Part::Failed(error) => return Err(error.into()),
                        Part::End => return Ok(()),
                    }
                }
                Err(Error::content(path, "the file was not read completely").into())
            });
            // A defect of a worker has shown as a file without an end.
            workers.into_iter().for_each(|worker| drop(worker.join()));
            taken
        })
    }

    /// The files that the filters do not exclude by the columns that each has one value of.
    pub(super) fn wanted(&self, filters: &Filters) -> Vec<usize> {
        let bounds = |name: &str| {
            let at = self.columns[self.own()..].iter().position(|(known, _)| known == name)?;
            let values = &self.constants[at];
            Some(Bounds { min: values.clone(), max: values.clone(), nulls: None })
        };
        let kept = filters.keep(self.paths.len(), &bounds);
        (0..self.paths.len()).filter(|file| kept[*file]).collect()
    }

    /// What is read of a file, and the table that its rows are for; `None`: nothing.
    pub(super) fn wanted_of(&self, file: usize, columns: &[u32], filters: &Filters) -> Result<Option<(Source, Table)>> {
        if let Some(selected) = &self.selected {
            return selected.open(self, file, columns, filters).map(Some);
        }
        let source = self.own_part(file, self.source(file)?.filtered(filters))?;
        Ok(source.map(|source| (source, self.table(columns.iter().map(|at| *at as usize), &filters.requests, file))))
    }

    /// Restricts an open file to the part of this share.
    pub(super) fn own_part(&self, file: usize, source: Source) -> Result<Option<Source>> {
        let Some((seen, part)) = self.parts.get(file) else { return Ok(Some(source)) };
        if seen.is_versioned() {
            seen.check(&self.paths[file], &self.options.cancel)?;
        }
        Ok(source.part(part))
    }

    pub(super) fn read_one<S: Sink>(
        &self,
        file: usize,
        columns: &[u32],
        filters: &Filters,
        threads: usize,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        if let Some(target) = &self.target {
            return self.load_one(file, target, threads, sink);
        }
        let Some((source, table)) = self.wanted_of(file, columns, filters)? else { return Ok(()) };
        source.read(&table, threads, &mut Fitted { table: &table, path: &self.paths[file], sink })
    }
}
