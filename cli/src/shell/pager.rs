//! Results that do not fit the terminal go to a pager.
//!
//! The pager starts when the statements have ended. A reader therefore keeps no query open, and quitting cancels nothing.

use std::fmt;
use std::io::{self, BufWriter, Stdout, Write};
use std::process::{Command, Stdio};

use crate::output::width;

const DEFAULT: &str = "less -FRSX";
/// The most output that is kept for the pager.
const MAX_MIB: usize = 64;
/// The lines after a result: its time and the prompt.
const TRAILING_LINES: usize = 2;

/// The user's choice of a pager.
pub(super) struct Pager {
    command: String,
    is_on: bool,
}

impl Pager {
    pub fn from_environment() -> Pager {
        let mut pager = Pager { command: DEFAULT.to_owned(), is_on: true };
        if let Ok(setting) = std::env::var("STOA_PAGER").or_else(|_| std::env::var("PAGER")) {
            pager.set(if setting.trim().is_empty() { "off" } else { setting.trim() });
        }
        pager
    }

    /// Applies the argument of `\pager`.
    pub fn set(&mut self, setting: &str) {
        match setting {
            "" => {}
            "on" | "off" => self.is_on = setting == "on",
            command => *self = Pager { command: command.to_owned(), is_on: true },
        }
    }

    /// Returns false if the pager is missing or fails.
    fn page(&self, text: &[u8]) -> bool {
        // Without a shell in between, a missing `less` causes no message.
        let words = if self.command == DEFAULT { DEFAULT.split(' ').collect() } else { vec!["/bin/sh", "-c", &self.command] };
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).stdin(Stdio::piped());
        // Frames are UTF-8 in every locale, and unreadable if lines wrap.
        let defaults = [("LESSCHARSET", "utf-8"), ("LESS", "FRSX")];
        command.envs(defaults.into_iter().filter(|(name, _)| std::env::var_os(name).is_none()));
        let Ok(mut child) = command.spawn() else { return false };
        if let Some(mut input) = child.stdin.take() {
            // The reader may quit before the end.
            let _ = input.write_all(text);
        }
        // Higher codes stand for signals, such as that of Ctrl-C.
        child.wait().is_ok_and(|status| !matches!(status.code(), Some(1..=127)))
    }
}

impl fmt::Display for Pager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_on { &self.command } else { "off" })
    }
}

/// Standard output. With a pager it holds each result back, and everything from the first one that does not fit.
pub(super) struct Held<'a> {
    pager: &'a Pager,
    /// The columns and rows of the terminal; `None`: nothing is held.
    screen: Option<(u16, u16)>,
    text: Vec<u8>,
    needs_pager: bool,
    is_full: bool,
    out: BufWriter<Stdout>,
}

impl<'a> Held<'a> {
    pub fn new(pager: &'a Pager, screen: Option<(u16, u16)>) -> Held<'a> {
        let (screen, out) = (screen.filter(|_| pager.is_on), BufWriter::new(io::stdout()));
        Held { pager, screen, text: vec![], needs_pager: false, is_full: false, out }
    }

    /// Whether further output is dropped.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Prints the held result if it fits.
    pub fn end_result(&mut self) -> io::Result<()> {
        let Some((columns, rows)) = self.screen.filter(|_| !self.needs_pager && !self.text.is_empty()) else { return Ok(()) };
        let text = String::from_utf8_lossy(&self.text);
        self.needs_pager = self.is_full || text.lines().count() + TRAILING_LINES > usize::from(rows) || width(&text) > columns;
        if self.needs_pager { Ok(()) } else { self.out.write_all(&std::mem::take(&mut self.text)) }
    }

    /// Writes a message, which alone never needs the pager.
    pub fn message(&mut self, message: &str) -> io::Result<()> {
        if self.text.is_empty() { writeln!(self.out, "{message}") } else { writeln!(self, "{message}") }
    }

    /// Shows all that is held, and waits for the pager.
    pub fn show(mut self) -> io::Result<()> {
        self.end_result()?;
        self.out.flush()?;
        if self.needs_pager && !self.pager.page(&self.text) {
            self.out.write_all(&self.text)?;
        }
        if self.is_full {
            writeln!(self.out, "\nonly the first {MAX_MIB} MiB of the output were shown (\\pager off prints all)")?;
        }
        self.out.flush()
    }
}

impl Write for Held<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.screen.is_none() {
            return self.out.write(bytes);
        }
        let room = (MAX_MIB << 20) - self.text.len();
        self.is_full |= bytes.len() > room;
        self.text.extend_from_slice(&bytes[..bytes.len().min(room)]);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
