//! A file whose content is understood, and not read yet.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use stoa_functions::Zone;
use stoa_functions::internal::CastRules;
use stoa_plan::DataType;

use crate::input::{self, Input, Progress};
use crate::many::{Found, Part};
use crate::remote::without_query;
use crate::{Filters, Format, Note, Options, Result, Sink, Table, arrow_file, delimited, json, parquet};

/// An open file.
pub struct Source {
    content: Content,
    progress: Progress,
    tolerant: bool,
    /// See [`Source::with_casts`].
    casts: CastRules,
}

enum Content {
    Parquet(Box<parquet::File>),
    Arrow(Box<arrow_file::File>),
    Json(Box<json::File>),
    Delimited(Box<delimited::File>),
}

/// Whether a file is taken for one of Parquet without a look at it.
pub(crate) fn is_named_parquet(path: &Path, options: &Options) -> bool {
    options.format == Some(Format::Parquet)
        || without_query(path).extension().is_some_and(|end| end.eq_ignore_ascii_case("parquet"))
}

impl Source {
    /// Opens a file, or standard input where its name is `-`, and finds out what it holds as far as the options do not say it. `table`: the
    /// one that its rows are for, if it is there already.
    ///
    /// # Errors
    /// If it cannot be read, it holds something else, or it can be understood in two ways.
    pub fn open(path: &Path, options: &Options, table: Option<&Table>, progress: Progress) -> Result<Source> {
        let input = if is_named_parquet(path, options) { Input::Parquet } else { input::open(path, options, &progress)? };
        Source::of_input(input, path, options, table, progress)
    }

    /// As [`Source::open`], for a file that comes from elsewhere, and is read once from its beginning to its end.
    ///
    /// # Errors
    /// As [`Source::open`].
    pub fn of_stream(input: Box<dyn Read + Send>, name: &Path, options: &Options, table: Option<&Table>) -> Result<Source> {
        Source::of_input(input::stream(input, name, options)?, name, options, table, Arc::new(|_| ()))
    }

    fn of_input(input: Input, path: &Path, options: &Options, table: Option<&Table>, progress: Progress) -> Result<Source> {
        let content = match input {
            Input::Parquet => Content::Parquet(Box::new(parquet::File::open(path, &options.cancel)?)),
            Input::Arrow(input) => Content::Arrow(Box::new(arrow_file::File::open(path, input)?)),
            Input::Json(text) => Content::Json(Box::new(json::File::open(path, text, table)?)),
            Input::Text(text) => Content::Delimited(Box::new(delimited::File::open(path, text, options, table)?)),
        };
        Ok(Source { content, casts: CastRules::default(), progress, tolerant: options.skip_bad_rows > 0 })
    }

    pub(crate) fn of_parquet(file: parquet::File) -> Source {
        Source {
            content: Content::Parquet(Box::new(file)),
            casts: CastRules::default(),
            progress: Arc::new(|_| ()),
            tolerant: false,
        }
    }

    /// Names and types of the columns.
    ///
    /// # Errors
    /// If there are none, or SQL has no type for one.
    pub fn columns(&self) -> Result<Vec<(String, DataType)>> {
        match &self.content {
            Content::Parquet(file) => Ok(file.columns()),
            Content::Arrow(file) => Ok(file.columns()),
            Content::Json(file) => file.columns(),
            Content::Delimited(file) => file.columns(),
        }
    }

    /// Names and types of the columns, no type where no row has a value; none if there is nothing in the file.
    pub(crate) fn found(&self) -> Vec<Found> {
        match &self.content {
            Content::Json(file) => file.found(),
            Content::Delimited(file) => file.found(),
            Content::Parquet(_) | Content::Arrow(_) => {
                self.columns().unwrap_or_default().into_iter().map(|(name, ty)| (name, Some(ty))).collect()
            }
        }
    }

    /// As [`Source::columns`], with the types of `native_types`.
    ///
    /// # Errors
    /// As [`Source::columns`].
    pub fn native_columns(&self) -> Result<Vec<(String, DataType)>> {
        let columns = self.columns()?.into_iter().zip(crate::error::inferring(Path::new("input"), || self.found_native())?);
        Ok(columns.map(|((name, ty), (_, native))| (name, native.unwrap_or(ty))).collect())
    }

    /// As [`Source::found`], with a numeric type for the 256-bit decimals that are read as TEXT.
    pub(crate) fn found_numbers(&self) -> Vec<Found> {
        let stored = match &self.content {
            Content::Json(_) | Content::Delimited(_) => return self.found(),
            Content::Parquet(file) => &file.stored,
            Content::Arrow(file) => &file.stored,
        };
        let types = stored.iter().map(|column| if column.is_wide_decimal() { DataType::Float64 } else { column.sql_type() });
        stored.iter().zip(types).map(|(column, ty)| (column.field.name().clone(), Some(ty))).collect()
    }

    /// As [`Source::found`], with the types of `native_types`.
    pub(crate) fn found_native(&self) -> Vec<Found> {
        let stored = match &self.content {
            Content::Json(file) => return file.found_native(),
            Content::Delimited(file) => return file.found_native(),
            Content::Parquet(file) => &file.stored,
            Content::Arrow(file) => &file.stored,
        };
        stored.iter().map(|column| (column.field.name().clone(), Some(column.native_type()))).collect()
    }

    /// Whether the file declares its types.
    pub(crate) fn has_schema(&self) -> bool {
        matches!(self.content, Content::Parquet(_) | Content::Arrow(_))
    }

    /// Sets the zone of timestamps that have none and are loaded into TIMESTAMPTZ columns. The default is UTC.
    #[must_use]
    pub fn with_time_zone(self, zone: Zone) -> Source {
        self.with_casts(CastRules::in_zone(zone))
    }

    /// Converts values by the assignment cast of a session.
    #[doc(hidden)]
    #[must_use]
    pub fn with_casts(mut self, casts: CastRules) -> Source {
        match &mut self.content {
            Content::Parquet(file) => file.casts = Some(casts),
            Content::Arrow(file) => file.casts = Some(casts),
            Content::Json(_) | Content::Delimited(_) => self.casts = casts,
        }
        self
    }

    /// The options with the form of numbers and dates that this file has, for others that do not show theirs.
    pub(crate) fn forms(&self, options: &Options) -> Options {
        match &self.content {
            Content::Delimited(file) => file.forms(options),
            Content::Parquet(_) | Content::Arrow(_) | Content::Json(_) => options.clone(),
        }
    }

    /// Leaves out parts of the file that the statistics in it exclude.
    pub(crate) fn filtered(mut self, filters: &Filters) -> Source {
        if let Content::Parquet(file) = &mut self.content {
            file.filters = filters.clone();
        }
        self
    }

    /// The rows of a part of the file; `None`: it has none.
    pub(crate) fn part(mut self, part: &Part) -> Option<Source> {
        let is_split = match &mut self.content {
            Content::Parquet(file) => {
                file.part = Some(part.clone());
                true
            }
            // A reader that skips bad rows would not notice a wrong boundary.
            Content::Delimited(file) => !self.tolerant && part.text_range().is_some_and(|range| file.restrict(range)),
            Content::Arrow(_) | Content::Json(_) => false,
        };
        (is_split || part.has_middle()).then_some(self)
    }

    /// The statistics of a Parquet file.
    pub(crate) fn summary(&self) -> Option<Arc<parquet::Summary>> {
        if let Content::Parquet(file) = &self.content { Some(file.summary()) } else { None }
    }

    /// The file, if it is a Parquet file.
    pub(crate) fn into_parquet(self) -> Option<parquet::File> {
        if let Content::Parquet(file) = self.content { Some(*file) } else { None }
    }

    /// How the file is written, as options that say so; `None` if it says that itself.
    #[must_use]
    pub fn options(&self) -> Option<String> {
        match &self.content {
            Content::Delimited(file) => Some(file.options()),
            Content::Parquet(_) | Content::Arrow(_) | Content::Json(_) => None,
        }
    }

    /// Whether the options say more than the name of the file and those that were given.
    #[must_use]
    pub fn is_guessed(&self) -> bool {
        matches!(&self.content, Content::Delimited(file) if file.is_guessed())
    }

    /// What people should know of the content.
    #[must_use]
    pub fn notes(&self) -> &[Note] {
        match &self.content {
            Content::Delimited(file) => file.notes(),
            Content::Parquet(_) | Content::Arrow(_) | Content::Json(_) => &[],
        }
    }

    /// Hands all rows to the sink, in order, with up to `threads` threads.
    ///
    /// # Errors
    /// If the file cannot be read, a row does not fit, or the sink fails.
    pub fn read<S: Sink>(self, table: &Table, threads: usize, sink: &mut S) -> std::result::Result<(), S::Error> {
        match self.content {
            Content::Parquet(file) => file.read(table, threads, &self.progress, sink),
            Content::Arrow(file) => file.read(table, sink),
            Content::Json(file) => file.read(table, self.tolerant, self.casts, threads, sink),
            Content::Delimited(file) => file.read(table, self.tolerant, self.casts, threads, sink),
        }
    }
}
