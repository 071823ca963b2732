//! `stoa sql`: statements from the command line, a file or standard input, or the shell.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stoa_exec::CancelToken;

use crate::args::{Format, SqlArgs};
use crate::connection::Connection;
use crate::engine::Outcome;
use crate::output::stdout::RawStdout;
use crate::statements::{Kind, Part, Statements};
use crate::{Error, Result, help, output, progress, shell};

/// How long a cancelled statement may take to end in order.
const GRACE: Duration = Duration::from_millis(50);

/// Runs the command.
///
/// # Errors
/// The first statement's error; the statements before it stay done.
pub fn run(args: &SqlArgs) -> Result<()> {
    let mut statements = match (&args.command, &args.file) {
        (Some(text), _) => Statements::of_file(Box::new(io::Cursor::new(text.clone())), "--command".into()),
        (None, Some(path)) if path.as_os_str() != "-" => {
            Statements::of_file(Box::new(File::open(path).map_err(Error::file(path))?), path.clone())
        }
        (None, None) if io::stdin().is_terminal() => {
            stoa_files::reserve_standard_input();
            let connection = connect(args)?;
            #[cfg(feature = "cluster")]
            let sharing = connection.share();
            let outcome = shell::run(&connection, args.format);
            #[cfg(feature = "cluster")]
            drop(sharing);
            connection.engine().iter().for_each(|engine| engine.store().finish_archive());
            return outcome;
        }
        _ => {
            stoa_files::reserve_standard_input();
            Statements::of_pipe(Box::new(io::stdin()))
        }
    };
    let mut next = statements.next()?;
    let connection = connect(args)?;
    let cancel = CancelToken::default();
    let ended = Arc::new(AtomicBool::new(false));
    let (on_interrupt, over) = (cancel.clone(), ended.clone());
    // A second handler in one process would fail; the first one serves then.
    let _ = ctrlc::set_handler(move || interrupted(&on_interrupt, &over));
    let mut out = io::BufWriter::new(Cancellable { out: RawStdout::new()?, cancel: &cancel });
    let (mut outcome, mut summary) = (Ok(()), Summary::default());
    while let (Ok(()), Some(part)) = (&outcome, &next) {
        outcome = run_part(&connection, part, args.format, &cancel, &mut out, &mut summary);
        if outcome.is_ok() {
            match statements.next() {
                Ok(part) => next = part,
                Err(error) => outcome = Err(error),
            }
        }
    }
    if ended.swap(true, Ordering::SeqCst) {
        // The handler has printed the reason, and is about to end the process.
        std::thread::park();
    }
    out.flush()?;
    // People get the message of a statement without rows; programs get rows only.
    let silent = summary.has_rows || args.command.is_none() || !io::stderr().is_terminal();
    if let (Ok(()), Some(message), false) = (&outcome, summary.message, silent) {
        crate::errln!("{message}");
    }
    outcome
}

fn connect(args: &SqlArgs) -> Result<Connection> {
    let connection = Connection::open(&args.engine)?;
    if args.native_types {
        connection.execute("SET native_types = ON")?;
    }
    // The shell speaks Stoa's dialect, so only the default for new tables applies.
    for (name, value) in args.compatibility.defaults().iter().filter(|(name, _)| *name == "collation_server") {
        connection.execute(&format!("SET {name} = '{value}'"))?;
    }
    Ok(connection)
}

/// The results of the statements so far.
#[derive(Default)]
struct Summary {
    /// The message of the last statement without rows.
    message: Option<String>,
    /// Whether any had rows.
    has_rows: bool,
}

/// Runs statements and writes their results. Those that were complete before an error are written too.
fn run_part(
    connection: &Connection,
    part: &Part,
    format: Format,
    cancel: &CancelToken,
    out: &mut dyn Write,
    summary: &mut Summary,
) -> Result<()> {
    if part.kind == Kind::Help {
        writeln!(out, "{}", help::answer(&part.text)?)?;
        return Ok(out.flush()?);
    }
    let mut printer = output::Printer::of_part(format, part.kind);
    let mut print = |outcome| {
        match &outcome {
            Outcome::Done(text) => summary.message = Some(text.clone()),
            _ => summary.has_rows = true,
        }
        let written = printer.outcome(out, &outcome);
        cancel.check()?;
        Ok(written?)
    };
    let ran = progress::watch(|progress| connection.run(&part.text, cancel, progress, &mut print));
    let ended = if ran.is_ok() { printer.finish(out) } else { printer.abort(out) };
    let written = ended.and_then(|()| out.flush());
    ran.map_err(|error| part.locate(error))?;
    cancel.check()?;
    Ok(written?)
}

/// Cancels what runs. If it does not end at once the process does: a query may be in the middle of a large allocation, or of giving one
/// back. Whatever was being written is absent then, as after any sudden end.
fn interrupted(cancel: &CancelToken, ended: &AtomicBool) {
    cancel.cancel();
    std::thread::sleep(GRACE);
    if !ended.swap(true, Ordering::SeqCst) {
        crate::errln!("error: {}", stoa_exec::Error::Cancelled);
        std::process::exit(1);
    }
}

/// An output that ends where the statement is cancelled.
struct Cancellable<'a, W> {
    out: W,
    cancel: &'a CancelToken,
}

impl<W: Write> Write for Cancellable<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.cancel.check().map_err(io::Error::other)?;
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
