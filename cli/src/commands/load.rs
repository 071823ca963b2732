//! `stoa load`: files into a table. All rows of all files, or none.

use std::collections::HashSet;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use indicatif::ProgressBar;
use stoa_columnstore::TableDef;
use stoa_engine::{FileRows, Rows, file_table, with_folders};
use stoa_error::count;
use stoa_files::{Files, Options, Rejected, Source};
use stoa_plan::DataType;
use stoa_sql::backquote_identifier;

use crate::args::LoadArgs;
use crate::connection::Connection;
use crate::engine::{definition, sql_type_name};
use crate::{Error, Result, progress};

/// Runs the command.
///
/// # Errors
/// If a file cannot be read, a row does not fit, or the table is missing. Nothing of the load stays then.
pub fn run(args: &LoadArgs) -> Result<()> {
    let connection = Connection::open(&args.engine)?;
    let mut shown = Shown::default();
    let (rows, seconds) = loop {
        let known = stoa_files::evidence(&args.files);
        match load(&connection, args, &mut shown) {
            // A row did not fit the types that others have: the files are read again, in those that it shows.
            Err(_) if args.create && stoa_files::evidence(&args.files) > known => {}
            done => break done?,
        }
    };
    writeln!(std::io::stdout(), "{} loaded into {} in {seconds:.2} s", count(rows, "row"), args.table)?;
    Ok(())
}

fn load(connection: &Connection, args: &LoadArgs, shown: &mut Shown) -> Result<(u64, f64)> {
    let start = Instant::now();
    let mut options = args.form.options().map_err(Error::Invalid)?;
    let bytes = args.files.iter().filter_map(|f| std::fs::metadata(f).ok()).map(|m| m.len()).sum();
    let bar = if bytes > 0 { progress::bar(bytes, &args.table, "bytes") } else { progress::spinner(&args.table) };
    // With --create the first file is open before its table is there.
    let mut first = None;
    let mut writer = if args.create {
        let (mut columns, native) = if args.files.len() > 1 || options.all_rows {
            let files = Files::open(args.files.clone(), &options)?;
            options = files.forms().clone();
            (files.columns().to_vec(), files.native_columns())
        } else {
            let source = open(&args.files[0], &options, None, &bar)?;
            shown.explain(&args.files[0], &source, true, &bar);
            let columns = (source.columns()?, source.native_columns()?);
            first = Some(source);
            columns
        };
        for ((_, ty), (_, native)) in columns.iter_mut().zip(native) {
            *ty = stoa_sql::internal::external_type(*ty, native, args.native_types);
        }
        connection.create_table_rows(table(&args.table, &columns)?)?
    } else {
        writer(connection, &args.table)?
    };
    let table = file_table(writer.table(), args.create)?;
    let mut rejected = Rejected::new(&args.table, options.skip_bad_rows);
    for (path, folders) in Files::constants(&args.files, &options) {
        let table = with_folders(&table, folders)?;
        let source = match first.take() {
            Some(source) => source,
            None => {
                let source = open(path, &options, Some(&table), &bar)?;
                shown.explain(path, &source, false, &bar);
                source
            }
        };
        let mut sink = FileRows { rows: &mut *writer, path, rejected: &mut rejected };
        source.with_time_zone(stoa_sql::Zone::UTC).read(&table, connection.pool().current_num_threads(), &mut sink)?;
    }
    let rows = writer.finish()?;
    bar.finish_and_clear();
    if let Some((left_out, path)) = rejected.finish()? {
        crate::errln!("{} left out, with the reasons in {}", count(left_out, "row"), path.display());
    }
    Ok((rows, start.elapsed().as_secs_f64()))
}

fn open(path: &Path, options: &Options, table: Option<&stoa_files::Table>, bar: &ProgressBar) -> Result<Source> {
    let bar = bar.clone();
    Ok(Source::open(path, options, table, Arc::new(move |bytes| bar.inc(bytes)))?)
}

/// Lines that were printed about files.
#[derive(Default)]
struct Shown(HashSet<String>);

impl Shown {
    /// Shows what was understood of a file, as options that can be copied. `created`: its columns become those of a new table.
    fn explain(&mut self, path: &Path, source: &Source, created: bool, bar: &ProgressBar) {
        let name = if path.as_os_str() == "-" { "standard input".into() } else { path.display().to_string() };
        let options = source.options().filter(|_| created || source.is_guessed());
        let notes = source.notes().iter().filter(|note| created || matches!(note, stoa_files::Note::Skipped(_)));
        let lines = options.map(|options| format!("read with {options}")).into_iter().chain(notes.map(ToString::to_string));
        for line in lines.map(|line| format!("{name}: {line}")) {
            if self.0.insert(line.clone()) {
                bar.suspend(|| crate::errln!("{line}"));
            }
        }
    }
}

/// Takes rows for a table that must be there.
fn writer(connection: &Connection, table: &str) -> Result<Box<dyn Rows>> {
    if !connection.has_table(table)? {
        let what = "create it first, or use --create to infer it from the file";
        return Err(Error::Invalid(format!("table '{table}' does not exist: {what}")));
    }
    connection.rows(table)
}

/// A table of these columns, all of which may be NULL.
fn table(name: &str, columns: &[(String, DataType)]) -> Result<TableDef> {
    let columns: Vec<String> =
        columns.iter().map(|(name, ty)| format!("{} {}", backquote_identifier(name), sql_type_name(*ty))).collect();
    Ok(definition(&format!("CREATE TABLE {} ({})", backquote_identifier(name), columns.join(", ")))?)
}
