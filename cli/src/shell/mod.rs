//! The interactive shell: history, statements over several lines, completion, backslash commands, a pager, a progress bar, Ctrl-C.

mod input;
mod pager;

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config, Editor};
use stoa_exec::CancelToken;
use stoa_sql::backquote_identifier;

use self::input::{Input, is_exit};
use self::pager::{Held, Pager};
use crate::args::Format;
use crate::connection::Connection;
use crate::engine::Outcome;
use crate::output::Printer;
use crate::statements::{Kind, Part, Statements};
use crate::{Result, help, progress};

/// What the user has set.
struct Shell<'a> {
    connection: &'a Connection,
    format: Format,
    timing: bool,
    pager: Pager,
    /// The columns and rows of the terminal, if standard output is one.
    screen: Option<(u16, u16)>,
    running: Arc<Mutex<Option<CancelToken>>>,
}

/// Runs the shell until the user leaves.
///
/// # Errors
/// If the terminal fails; errors of statements are printed and the shell goes on.
pub(crate) fn run(connection: &Connection, format: Format) -> Result<()> {
    let mut shell =
        Shell { connection, format, timing: true, pager: Pager::from_environment(), screen: None, running: Arc::default() };
    let running = shell.running.clone();
    // While a line is edited the editor sees Ctrl-C itself; this handler acts while a query runs.
    let _ = ctrlc::set_handler(move || {
        if let Some(token) = running.lock().as_ref() {
            token.cancel();
        }
    });
    let config = Config::builder().completion_type(CompletionType::List).build();
    let mut editor = Editor::<Input<'_>, DefaultHistory>::with_config(config).map_err(io::Error::other)?;
    editor.set_helper(Some(Input::new(connection)));
    let history = history_file();
    if let Some(path) = &history {
        // No history yet is no error.
        let _ = editor.load_history(path);
    }
    crate::outln!("stoa {} on {}. Type help or \\? for help.", env!("CARGO_PKG_VERSION"), connection.describe());
    loop {
        match editor.readline("stoa> ") {
            Ok(line) => {
                if !stoa_engine::has_password(&line) {
                    let _ = editor.add_history_entry(&line);
                }
                shell.screen = editor.dimensions();
                if shell.execute(line.trim()).is_break() {
                    break;
                }
            }
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(io::Error::other(error).into()),
        }
    }
    if let Some(path) = &history {
        // A history that cannot be kept is not worth an error on leaving.
        let _ = editor.save_history(path);
    }
    Ok(())
}

fn history_file() -> Option<PathBuf> {
    std::env::var_os("STOA_HISTORY").map(PathBuf::from).or_else(|| std::env::home_dir().map(|home| home.join(".stoa_history")))
}

impl Shell<'_> {
    fn execute(&mut self, line: &str) -> std::ops::ControlFlow<()> {
        if line.is_empty() {
            return std::ops::ControlFlow::Continue(());
        }
        if is_exit(line) {
            return std::ops::ControlFlow::Break(());
        }
        let outcome = match line.strip_prefix('\\') {
            Some(command) if !help::is_command(line.as_bytes()) => self.backslash(command),
            _ => self.statements(line),
        };
        if let Err(error) = outcome {
            crate::errln!("error: {error}");
        }
        std::ops::ControlFlow::Continue(())
    }

    fn backslash(&mut self, command: &str) -> Result<()> {
        let (name, argument) = command.split_once(char::is_whitespace).unwrap_or((command, ""));
        let argument = argument.trim().trim_end_matches(';');
        match name {
            "pager" => {
                self.pager.set(argument);
                crate::outln!("pager is {}", self.pager);
            }
            "timing" => {
                self.timing = !self.timing;
                crate::outln!("timing is {}", if self.timing { "on" } else { "off" });
            }
            "d" if argument.is_empty() => self.statements("SHOW TABLES")?,
            "d" => self.statements(&format!("DESCRIBE {}", backquote_identifier(argument)))?,
            "format" => match <Format as clap::ValueEnum>::from_str(argument, true) {
                Ok(format) => self.format = format,
                Err(_) => crate::outln!("available formats: table, csv, json, tsv, arrow, none"),
            },
            "i" => {
                let file = std::fs::File::open(argument).map_err(crate::Error::file(argument))?;
                self.script(Statements::of_file(Box::new(file), argument.into()))?;
            }
            _ => crate::outln!("unknown command \\{name}\n{}", help::COMMANDS),
        }
        Ok(())
    }

    fn statements(&self, text: &str) -> Result<()> {
        self.script(Statements::of_entry(text))
    }

    fn script(&self, mut statements: Statements) -> Result<()> {
        while let Some(part) = statements.next()? {
            self.part(&part).map_err(|error| part.locate(error))?;
        }
        Ok(())
    }

    fn part(&self, part: &Part) -> Result<()> {
        if part.kind == Kind::Help {
            // Prose may wrap, so only its height counts.
            let mut out = Held::new(&self.pager, self.screen.map(|(_, rows)| (u16::MAX, rows)));
            writeln!(out, "{}", help::answer(&part.text)?)?;
            return Ok(out.show()?);
        }
        let is_text = self.format != Format::Arrow || part.kind == Kind::Vertical;
        let mut out = Held::new(&self.pager, self.screen.filter(|_| is_text));
        let cancel = CancelToken::default();
        *self.running.lock() = Some(cancel.clone());
        let start = Instant::now();
        let mut printer = Printer::of_part(self.format, part.kind);
        let mut has_run = false;
        let mut print = |outcome| {
            has_run = true;
            print(&mut printer, &mut out, &outcome)
        };
        let outcome = progress::watch(|progress| self.connection.run(&part.text, &cancel, progress, &mut print));
        let ended = if outcome.is_ok() { printer.finish(&mut out) } else { printer.abort(&mut out) };
        *self.running.lock() = None;
        let time = start.elapsed();
        let shown = ended.and_then(|()| out.show());
        // The semicolon of `\G;` is no statement.
        if self.timing && (has_run || outcome.is_err()) {
            crate::outln!("{:.1} ms", time.as_secs_f64() * 1e3);
        }
        outcome.and(shown.map_err(Into::into))
    }
}

fn print(printer: &mut Printer, out: &mut Held<'_>, outcome: &Outcome) -> Result<()> {
    if out.is_full() {
        return Ok(());
    }
    if !matches!(outcome, Outcome::More(batches) if !batches.is_empty()) {
        printer.finish(out)?;
        out.end_result()?;
    }
    printer.outcome(out, outcome)?;
    if let Outcome::Done(message) = outcome {
        out.message(message)?;
    }
    Ok(out.flush()?)
}
