//! The arguments of `stoa load`.

use std::path::PathBuf;

use clap::Args;
use stoa_files::Options;

use super::EngineArgs;

/// `stoa load`.
#[derive(Debug, Args)]
pub struct LoadArgs {
    /// Engine options.
    #[command(flatten)]
    pub engine: EngineArgs,
    /// Target table
    pub table: String,
    /// Input files: CSV, TSV, .tbl or JSON (optionally .gz or .zst), Parquet, Arrow or .xlsx; `-` reads standard input
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
    /// Create the table, inferring column names and types from the files
    #[arg(long)]
    pub create: bool,
    /// With --create, keep lists, structs, maps, UUIDs, intervals and time zones as native types
    #[arg(long, env = "STOA_NATIVE_TYPES")]
    pub native_types: bool,
    /// How the files are written.
    #[command(flatten)]
    pub form: FileArgs,
}

/// How files are written. What no option names is found out, and shown.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "File format options (override automatic detection)")]
pub struct FileArgs {
    /// Field delimiter, e.g. `;` or `\t`; `none` reads each line as one field
    #[arg(long, value_name = "C", value_parser = |text: &str| Options::check("delimiter", text))]
    pub delimiter: Option<String>,
    /// Quote character, or `none`
    #[arg(long, value_name = "C", value_parser = |text: &str| Options::check("quote", text))]
    pub quote: Option<String>,
    /// Escape character, for files that escape quotes instead of doubling them
    #[arg(long, value_name = "C", value_parser = |text: &str| Options::check("escape", text))]
    pub escape: Option<String>,
    /// Unquoted string to read as NULL; can be repeated
    #[arg(long, value_name = "TEXT")]
    pub null: Vec<String>,
    /// Read the first line of each file as a header; columns are matched by name, or by position if no name matches
    #[arg(long)]
    pub header: bool,
    /// Read the first line as data
    #[arg(long, conflicts_with = "header")]
    pub no_header: bool,
    /// Number of lines to skip before the header or first row
    #[arg(long, value_name = "N")]
    pub skip: Option<u64>,
    /// Skip lines starting with this character
    #[arg(long, value_name = "C", value_parser = |text: &str| Options::check("comment", text))]
    pub comment: Option<String>,
    /// Also allow comments after the last field of a row
    #[arg(long)]
    pub inline_comments: bool,
    /// Trim spaces around fields
    #[arg(long)]
    pub trim: bool,
    /// Excel worksheet to read [default: the first visible sheet with more than one column]
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// Character encoding, e.g. windows-1252 [default: UTF-8, or UTF-16 if detected]
    #[arg(long, value_name = "NAME", value_parser = |text: &str| Options::check("encoding", text))]
    pub encoding: Option<String>,
    /// Decimal separator: `.` or `,`
    #[arg(long, value_name = "C", value_parser = |text: &str| Options::check("decimal", text))]
    pub decimal: Option<String>,
    /// Thousands separator, or `none`
    #[arg(long, value_name = "C", value_parser = |text: &str| Options::check("thousands", text))]
    pub thousands: Option<String>,
    /// Date format: `dmy`, `mdy`, `ymd`, a pattern such as DD/MM/YYYY, or `text` to keep dates as strings
    #[arg(long, value_name = "ORDER", value_parser = |text: &str| Options::check("date_format", text))]
    pub date_format: Option<String>,
    /// File format: csv, tsv, json, jsonl, parquet or arrow [default: detected from the content]
    #[arg(long, value_name = "FORMAT", value_parser = |text: &str| Options::check("format", text))]
    pub format: Option<String>,
    /// Fill missing trailing columns with NULL
    #[arg(long)]
    pub null_padding: bool,
    /// Skip up to N invalid rows and write them, with the reason, to FILE.rejected
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    pub skip_bad_rows: u64,
    /// With --create, infer types from all rows instead of a sample
    #[arg(long)]
    pub all_rows: bool,
}

impl FileArgs {
    /// The options that were given.
    ///
    /// # Errors
    /// If a value is none of its option.
    pub fn options(&self) -> Result<Options, String> {
        let mut options = Options::default();
        let given = [
            ("delimiter", &self.delimiter),
            ("quote", &self.quote),
            ("escape", &self.escape),
            ("comment", &self.comment),
            ("encoding", &self.encoding),
            ("decimal", &self.decimal),
            ("thousands", &self.thousands),
            ("date_format", &self.date_format),
            ("format", &self.format),
        ];
        for (name, value) in given {
            value.iter().try_for_each(|value| options.set(name, value))?;
        }
        options.nulls.clone_from(&self.null);
        options.header = (self.header || self.no_header).then_some(self.header);
        options.skip = self.skip;
        options.inline_comments = self.inline_comments;
        options.trim = self.trim.then_some(true);
        options.sheet.clone_from(&self.sheet);
        options.null_padding = self.null_padding;
        options.skip_bad_rows = self.skip_bad_rows;
        options.all_rows = self.all_rows;
        Ok(options)
    }
}
